"""Kills a process with SIGKILL at its n-th crash point, such as before a write.

The process is forked from the test, so it starts immediately. A killed process runs no `finally` and releases
no lock. Only its files remain, so one run can show what a crash at each point would leave.
"""

import gc
import os
import signal
import threading
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

from kn_common.state_storage.backend import Backend

KILLED = -signal.SIGKILL


class CrashPoints:
    """Counts crash points and kills the process at the given one, or never if it is None."""

    def __init__(self, last: int | None) -> None:
        self.changing = threading.Lock()
        """Held while files change, because the engine records steps from another thread."""
        self._last = last
        self._passed = 0

    def passed(self) -> None:
        """Pass one crash point."""
        if self._passed == self._last:
            os.kill(os.getpid(), signal.SIGKILL)
        self._passed += 1


class CrashSnapshots(CrashPoints):
    """Snapshots the folder at each crash point instead of killing. Skips unchanged snapshots."""

    def __init__(self, folder: Path) -> None:
        super().__init__(None)
        self.found: list[dict[Path, bytes]] = []
        self._folder = folder

    def passed(self) -> None:
        with self.changing:
            files = {
                path.relative_to(self._folder): path.read_bytes()
                for path in self._folder.rglob("*")
                if path.is_file()
            }
            if files not in self.found[-1:]:
                self.found.append(files)


class CrashingBackend:
    """A backend with a crash point before each write."""

    def __init__(self, backend: Backend, moments: CrashPoints) -> None:
        self._backend = backend
        self._moments = moments

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._backend, name)
        if name not in ("write", "replace", "create", "copy", "delete"):
            return attribute

        def change(*arguments: Any, **options: Any) -> None:
            self._moments.passed()
            with self._moments.changing:
                attribute(*arguments, **options)

        return change


def run_forked(work: Callable[[], object]) -> int:
    """Run `work` in a forked process, and return 0 or the negated signal number.

    An exception in the child becomes an AssertionError with its traceback.
    """
    reader, writer = os.pipe()
    pid = os.fork()
    if pid == 0:
        gc.disable()  # a collection would copy all of the parent's memory
        status = 1
        try:
            work()
            status = 0
        except BaseException:  # no exception may unwind into the test's frames
            os.write(writer, traceback.format_exc()[-4000:].encode())
        finally:
            os._exit(status)
    os.close(writer)
    _, status = os.waitpid(pid, 0)
    with os.fdopen(reader, "rb") as pipe:  # the report is shorter than what a pipe holds
        report = pipe.read().decode()
    exit_code = os.waitstatus_to_exitcode(status)
    assert exit_code in (0, KILLED), report or f"ended with {exit_code}"
    return exit_code
