"""A small process that kills the platform's process groups after the platform exits.

The launcher writes one line per group to its standard input: `+<pid>` when it starts, and `-<pid>` when it
exits. The kernel closes this pipe when the platform exits, even after `kill -9`. The watchdog then kills the
remaining groups. It is started by path and imports only the standard library, so it starts fast and uses
little memory.
"""

import contextlib
import os
import signal
import sys


def main() -> None:
    """Track process groups until standard input closes, then kill them."""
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
