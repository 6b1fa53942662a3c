"""A small process that kills the platform's process groups after the platform has ended.

The launcher writes the groups to its standard input, one per line: `+<pid>` for a new one, `-<pid>` for an
ended one. The kernel closes this pipe whenever the platform ends, also by `kill -9`; then the watchdog kills
the remaining groups. It is started by its path and imports only the standard library, so it starts fast and
stays small.
"""

import contextlib
import os
import signal
import sys


def main() -> None:
    """Keep the list until standard input ends, then kill every group in it."""
    for ignored in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(ignored, signal.SIG_IGN)
    groups: set[int] = set()
    for line in sys.stdin.buffer:
        change = groups.add if line.startswith(b"+") else groups.discard
        change(int(line[1:]))
    for group in groups:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(group, signal.SIGKILL)


if __name__ == "__main__":
    main()
