"""Kills a process for real (SIGKILL) at the n-th moment of its work, such as at every write.

The process is forked from the test, so that it starts at once. What is killed leaves no chance to clean up:
no `finally`, no released lock. What it does leave is its files; so one life is enough to see what a death at
each of its moments would leave.
"""

import gc
import os
import signal
import threading
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

from state_storage.backend import Backend

KILLED = -signal.SIGKILL


class Moments:
    """Counts the moments at which the process could end, and ends it at one; None lets it live."""

    def __init__(self, last: int | None) -> None:
        self.changing = threading.Lock()
        """Held while files change: the engine records steps beside running calls, from another thread."""
        self._last = last
        self._passed = 0

    def passed(self) -> None:
        """Be at one more moment."""
        if self._passed == self._last:
            os.kill(os.getpid(), signal.SIGKILL)
        self._passed += 1


class Remains(Moments):
    """Lets the process live, and keeps what is in its folder at each moment; only once if nothing changed."""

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


class MortalBackend:
    """A backend with a moment before each of its changes."""

    def __init__(self, backend: Backend, moments: Moments) -> None:
        self._backend = backend
        self._moments = moments

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._backend, name)
        if name not in ("write", "replace", "create", "copy", "delete"):
            return found

        def change(*arguments: Any, **options: Any) -> None:
            self._moments.passed()
            with self._moments.changing:
                found(*arguments, **options)

        return change


def in_a_process(work: Callable[[], object]) -> int:
    """Do some work in a forked process; return how it ended: 0, or the negative number of a signal.

    An exception of the work is an AssertionError here, with its traceback.
    """
    reader, writer = os.pipe()
    pid = os.fork()
    if pid == 0:
        gc.disable()  # a collection would copy all that the tests have in memory
        status = 1
        try:
            work()
            status = 0
        except BaseException:  # whatever it is, it must not get into the test's own frames
            os.write(writer, traceback.format_exc()[-4000:].encode())
        finally:
            os._exit(status)
    os.close(writer)
    _, status = os.waitpid(pid, 0)
    with os.fdopen(reader, "rb") as pipe:  # the report is shorter than what a pipe holds
        report = pipe.read().decode()
    ended = os.waitstatus_to_exitcode(status)
    assert ended in (0, KILLED), report or f"ended with {ended}"
    return ended
