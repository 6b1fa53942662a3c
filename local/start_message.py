"""The startup message of the local platform: addresses and commands to copy."""

import os
import shlex
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from kn_lambda.platform_code import IS_CHECKOUT, ROOT
from kn_lambda.terminal import hints
from local.api_tokens import tokens_file
from local.client import TENANT
from local.emulator.addresses import ACCESS_KEY, Addresses, provide_storage_key
from service.auth import sign_in_links

GATED_EXAMPLE: Final = "four-eyes"
"""The example whose changes require approval. Users deploy it themselves to see the gate."""
FRESH_COMMAND: Final = "make run FRESH=1" if IS_CHECKOUT else "kn-lambda run --fresh"
"""The command that starts an empty platform."""
TRUST_NOTICE: Final = (
    "Functions and builds are processes of your user, and can read your files and this platform's. Run only "
    "code that you trust."
)
_SAMPLE_FOLDER: Final = "mine"
"""The folder that README.md and the next steps tell users to create."""


def labeled_addresses(addresses: Addresses) -> dict[str, str]:
    """Return the addresses and keys with their labels."""
    return {
        "Broker (events)": addresses.broker,
        "control plane": addresses.service,
        "console (browser)": f"{addresses.service}/console",
        "functions (gateway)": addresses.gateway,
        **({"dead-letter queue": addresses.dead_letter_api} if addresses.dead_letter_api else {}),
        "object storage (S3)": addresses.storage,
        "S3 access key": ACCESS_KEY,
        "S3 secret key": provide_storage_key(Path(addresses.data)),
        "Kubernetes API": addresses.api,
        "logs and state": addresses.data,
    }


def command() -> str:
    """Return a `kn-lambda` command that works in any folder of another terminal.

    The virtual environment of this terminal may not be active there, so its programs need a full path.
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
    """Yield tasks with their link or command, in the order a new user needs them."""
    program, token = command(), tokens_file(addresses).read_text()
    yield (
        f"open the console (single-use sign-in link, valid for {sign_in_links.VALID_MINUTES} minutes)",
        sign_in_links.create_link(f"{addresses.service}/console?third_party_id={TENANT}", token, time.time()),
    )
    yield "get a new sign-in link", f"{program} console"
    yield "invoke a function", f"""{program} invoke hello '{{"name": "you"}}'"""
    if Path(_SAMPLE_FOLDER).exists():
        yield (
            f"deploy your changes in {_SAMPLE_FOLDER}",
            f"{program} deploy {shlex.quote(str(Path(_SAMPLE_FOLDER).resolve()))}",
        )
    else:
        yield (
            "create and deploy a function",
            f"{program} init {_SAMPLE_FOLDER} && {program} deploy {_SAMPLE_FOLDER}",
        )
    gated = shlex.quote(str(ROOT / "examples" / GATED_EXAMPLE))
    yield "deploy a change that requires a second person's approval", f"{program} deploy {gated}"
    yield "print the API token, for curl and scripts", f"cat {shlex.quote(str(tokens_file(addresses)))}"
    yield "list all functions", f"{program} ls"
    yield "list all commands", f"{program} --help"
