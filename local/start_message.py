"""Text for the user when the platform runs: addresses and commands to copy."""

import os
import shlex
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from emulator.addresses import Addresses
from kn_lambda import hints
from kn_lambda.platform_code import IS_CHECKOUT, ROOT
from local.api_tokens import tokens_file
from service import sign_in_links

GATED: Final = "four-eyes"
"""The example whose changes wait for approval. People deploy it themselves, to see that."""
FRESH: Final = "make run FRESH=1" if IS_CHECKOUT else "kn-lambda run --fresh"
"""The command that begins with an empty platform."""
_NEW: Final = "mine"
"""The folder that README.md and the next steps have people make."""


def addresses_of(addresses: Addresses) -> dict[str, str]:
    """Return the addresses with their labels."""
    return {
        "Broker (events)": addresses.broker,
        "control plane": addresses.service,
        "console (browser)": f"{addresses.service}/console",
        "functions (gateway)": addresses.gateway,
        **({"dead-letter queue": addresses.dead_letter_api} if addresses.dead_letter_api else {}),
        "object storage (S3)": addresses.storage,
        "Kubernetes API": addresses.api,
        "logs and state": addresses.data,
    }


def command() -> str:
    """Return `kn-lambda` as it can be typed in another terminal, whichever folder that is in.

    An environment that is active in this terminal may not be there, so its programs count as not found.
    """
    path = Path(sys.executable).with_name(hints.NAME)
    if not path.exists():
        return hints.NAME
    return (
        shlex.quote(str(path))
        if sys.prefix == os.environ.get("VIRTUAL_ENV")
        else hints.program_name(str(path))
    )


def next_steps(addresses: Addresses) -> Iterator[tuple[str, str]]:
    """Return pairs of a task and its link or command, in the order of a first visit."""
    typed, token = command(), tokens_file(addresses).read_text()
    yield (
        f"open the console (single-use sign-in link, valid for {sign_in_links.MINUTES} minutes)",
        sign_in_links.link(f"{addresses.service}/console", token, time.time()),
    )
    yield "get a new sign-in link", f"{typed} console"
    yield "invoke a function", f"""{typed} invoke hello '{{"name": "you"}}'"""
    if Path(_NEW).exists():
        yield f"deploy your changes in {_NEW}", f"{typed} deploy {shlex.quote(str(Path(_NEW).resolve()))}"
    else:
        yield "create and deploy a function", f"{typed} init {_NEW} && {typed} deploy {_NEW}"
    gated = shlex.quote(str(ROOT / "examples" / GATED))
    yield "deploy a change that requires a second person's approval", f"{typed} deploy {gated}"
    yield "print the API token, for curl and scripts", f"cat {shlex.quote(str(tokens_file(addresses)))}"
    yield "list all functions", f"{typed} ls"
    yield "list all commands", f"{typed} --help"
