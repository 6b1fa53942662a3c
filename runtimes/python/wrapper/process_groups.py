"""Runs a start command in a process group of its own, which never outlives the wrapper."""

import contextlib
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Mapping

_AFTER_GUARD = 'read -r _ && exec "$0" -c "$1" </dev/null'
"""Delays the command until its guard runs. A wrapper that is killed in between would leave it behind."""
_GUARD = 'read -r _; kill -s KILL -- "-$0" 2>/dev/null'
"""Kills a group when the wrapper's pipe closes. It runs outside the group, which can then become empty."""
_POLL_SECONDS = 0.02


class ProcessGroup:
    """A shell command, and the processes that it starts."""

    def __init__(self, command: str, environ: Mapping[str, str]) -> None:
        # Procfiles are written for bash. In dash, `source` and `[[` fail without ending the command.
        shell = shutil.which("bash") or "/bin/sh"
        self.shell = subprocess.Popen(
            [shell, "-c", _AFTER_GUARD, shell, command],
            stdin=subprocess.PIPE,
            bufsize=0,
            env=environ,
            start_new_session=True,
        )
        self.id = self.shell.pid
        self._guard = subprocess.Popen(
            ["/bin/sh", "-c", _GUARD, str(self.id)], stdin=subprocess.PIPE, start_new_session=True
        )
        assert self.shell.stdin
        with self.shell.stdin as pipe:
            pipe.write(b"\n")

    def members(self) -> list[int]:
        """Return the IDs of the running processes. Without Linux's /proc, the group's ID stands for all."""
        if os.path.exists("/proc/self/stat"):
            return [int(name) for name in os.listdir("/proc") if name.isdigit() and self.contains(int(name))]
        try:
            os.killpg(self.id, 0)
        except OSError:
            return []
        return [self.id]

    def contains(self, process: int) -> bool:
        """Return whether a process is running in the group. A zombie may not be reaped yet."""
        try:
            with open(f"/proc/{process}/stat", "rb") as file:
                state, _parent, group, *_ = file.read().rpartition(b")")[2].split()
        except (OSError, ValueError):
            return process == self.id and self.shell.returncode is None
        return state != b"Z" and int(group) == self.id

    def terminate(self, seconds: float) -> None:
        """Send SIGTERM to all processes, and wait for them. A server may outlive its script."""
        deadline = time.monotonic() + seconds
        with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS raises the latter.
            os.killpg(self.id, signal.SIGTERM)
        while self.members() and time.monotonic() < deadline:
            time.sleep(_POLL_SECONDS)
