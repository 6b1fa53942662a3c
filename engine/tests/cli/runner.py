"""The command line as a process of its own, with the tests' provider: `python -m engine.tests.cli.runner`.

HANG names a resource whose creation waits until the process is interrupted twice.
"""

import os
import sys
import threading
from collections.abc import Mapping

from engine.cli import main
from engine.provider import Properties
from engine.tests.fake import World
from tests.support import salts


def world(env: Mapping[str, str]) -> World:
    fake_world = World()
    if "HANG" in env:
        fake_world.faults["create", env["HANG"]] = _hang
    return fake_world


def _hang(_: str, __: Properties) -> None:
    os.write(2, b"\nthe provider call hangs\n")  # tests wait for this line before they interrupt
    threading.Event().wait(30)


if __name__ == "__main__":
    salts.preload_known_keys()
    sys.exit(main(providers={"fake": world(os.environ).provider}))
