"""`python -m local.emulator.builder`, the executor's process.

Exits with 0 on success. On failure, it prints the reason as the last line and exits with 1.
"""

import os
import signal
import sys
from types import FrameType

from local.emulator.builder.arguments import parse
from local.emulator.builder.build import Settings, build
from local.emulator.builder.errors import BuildError, Terminated


def main(arguments: list[str]) -> int:
    """Run the build and return the exit status."""
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, _terminate)
    # The digest covers file modes, so they must not depend on the user's umask.
    os.umask(0o022)
    try:
        build(parse(arguments), Settings.read(os.environ))
    except BuildError as error:
        return _fail(str(error))
    except OSError as error:
        return _fail(f"error building image: {error}")
    except Terminated as reason:
        _fail(f"error building image: {reason}")
        return 128 + signal.SIGTERM
    return 0


def _fail(text: str) -> int:
    sys.stderr.write(f"{text}\n")
    return 1


def _terminate(number: int, _frame: FrameType | None) -> None:
    for signal_number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(signal_number, signal.SIG_IGN)
    raise Terminated(f"context canceled: {signal.strsignal(number)}")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
