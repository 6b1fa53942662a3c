"""Runs invocations in the main thread, for functions with a concurrency of 1.

The function's module was imported there, so signals, alarms, event loops and SQLite connections work as in a
standalone program. The handoff increases the wrapper's overhead by 50%, so other functions do not use it.
"""

import collections
import os
import sys
import threading
from collections.abc import Callable
from typing import Any

from . import logs

EXIT_GRACE_SECONDS = 1.0
"""How long an invocation may continue after the server has stopped."""


class MainThread:
    """Runs other threads' functions in the main thread, one at a time."""

    def __init__(self) -> None:
        self._calls: collections.deque[tuple[Callable[[], None], threading.Lock] | None] = collections.deque()
        self._waiting = threading.Semaphore(0)

    def run(self, function: Callable[[], None]) -> None:
        """Run a function in the main thread, and wait for it to finish."""
        finished = threading.Lock()
        finished.acquire()
        self._put((function, finished))
        finished.acquire()

    def wake(self) -> None:
        """Let Python run the handlers of a signal that has arrived.

        A signal does not wake the main thread if another thread receives it, or if it arrives just before the
        thread sleeps.
        """
        finished = threading.Lock()
        finished.acquire()
        self._put((lambda: None, finished))

    def _put(self, call: tuple[Callable[[], None], threading.Lock] | None) -> None:
        self._calls.append(call)
        self._waiting.release()

    def serve(self, background: Callable[[], int]) -> int:
        """Run functions while `background` runs in another thread, and return its result."""
        is_idle = threading.Event()
        status = 1

        def run_background() -> None:
            nonlocal status
            status = background()
            self._put(None)
            if not is_idle.wait(EXIT_GRACE_SECONDS):
                logs.flush()
                os._exit(status or 1)

        threading.Thread(target=run_background, name="server", daemon=True).start()
        while self._serve_next():
            pass
        is_idle.set()
        return status

    def _serve_next(self) -> bool:
        try:
            self._waiting.acquire()
            call = self._calls.popleft()
            if call is None:
                return False
            function, finished = call
            try:
                function()
            finally:
                finished.release()
        except BaseException as error:  # A signal handler can raise at any time.
            logs.log_background_error(None, "a signal handler", error)
        return True


def provide_event_loop() -> None:
    """Make `asyncio.get_event_loop()` create the main thread's loop whenever that thread has none.

    Python raises an error instead since 3.14, and in any version after `asyncio.run`. Importing asyncio would
    double the startup time, so it is patched only once the function imports it.
    """
    if "asyncio" in sys.modules:
        _patch_loop_policy()
    else:
        sys.meta_path.insert(0, _AsyncioWatcher())


class _AsyncioWatcher:
    """An import hook that finds nothing. It waits for the last module that asyncio imports."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> None:
        if name == "asyncio.unix_events":
            _patch_loop_policy()


def _patch_loop_policy() -> None:
    """Patch the policy, because asyncio's C code also asks it for the loop, as in `asyncio.Future()`."""
    events = vars(sys.modules["asyncio.events"])
    policy = events.get("_BaseDefaultEventLoopPolicy") or events.get("BaseDefaultEventLoopPolicy")
    if policy is None:  # Policies are deprecated, so a later Python may lack them.
        return
    get_loop = policy.get_event_loop

    def get_or_create_loop(self: Any) -> Any:
        if self._local._loop is None and threading.current_thread() is threading.main_thread():
            self.set_event_loop(self.new_event_loop())
        return get_loop(self)

    policy.get_event_loop = get_or_create_loop
