"""Calls in the main thread, where the parser's module was imported: for functions with one call at a time.

Signals, alarms, event loops and SQLite connections then work as in a program of one's own. Handing a call
over costs half as much as all else that the wrapper does for it, so other functions do without.
"""

import collections
import os
import threading
from collections.abc import Callable

from . import logs

END_SECONDS = 1.0
"""How long a call may go on after its caller has gone."""

SIGNAL_SECONDS = 0.5
"""How late a handler of a signal may run. Python calls it when the main thread wakes up, which a signal does
not see to if another thread gets it, or just before the main thread falls asleep."""


class MainThread:
    """Runs functions of other threads, one after the other."""

    def __init__(self) -> None:
        self._calls: collections.deque[tuple[Callable[[], None], threading.Lock] | None] = collections.deque()
        self._waiting = threading.Semaphore(0)

    def run(self, function: Callable[[], None]) -> None:
        """Run a function in the main thread; return when it has ended."""
        ended = threading.Lock()
        ended.acquire()
        self._put((function, ended))
        ended.acquire()

    def _put(self, call: tuple[Callable[[], None], threading.Lock] | None) -> None:
        self._calls.append(call)
        self._waiting.release()

    def serve(self, beside: Callable[[], int]) -> int:
        """Run functions while `beside` runs in another thread; return what that returns."""
        free = threading.Event()
        status = 1

        def run_beside() -> None:
            nonlocal status
            status = beside()
            self._put(None)
            if not free.wait(END_SECONDS):
                logs.flush()
                os._exit(status or 1)

        threading.Thread(target=run_beside, name="server", daemon=True).start()
        while self._serve_next():
            pass
        free.set()
        return status

    def _serve_next(self) -> bool:
        try:
            while not self._waiting.acquire(timeout=SIGNAL_SECONDS):
                pass
            call = self._calls.popleft()
            if call is None:
                return False
            function, ended = call
            try:
                function()
            finally:
                ended.release()
        except BaseException as error:  # of a signal's handler, which may come at any moment
            logs.log_late_error(None, "a signal handler", error)
        return True
