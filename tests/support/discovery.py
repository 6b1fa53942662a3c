"""Lets the CLI find a local platform that a test has started."""

import contextlib
import json
import os
from collections.abc import Iterator
from pathlib import Path

from kn_lambda.config import local_platforms
from kn_lambda.config.settings import state_folder


@contextlib.contextmanager
def make_discoverable(work: Path) -> Iterator[None]:
    """Register and advertise a running platform in the current home, as `make run` does."""
    state, addresses = state_folder(os.environ), json.loads((work / "run" / "addresses.json").read_text())
    trusted = local_platforms.Addresses(addresses["service"], addresses.get("api") or "")
    local_platforms.register(work / "run", trusted, state)
    with local_platforms.advertise(work, state):
        yield
