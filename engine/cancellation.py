"""Cancels operations gracefully or immediately, even if the program or a provider call hangs."""

import contextvars
import queue
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from kn_common.interruptible_waits import wait_for_item

GRACE_SECONDS: Final = 5.0
"""Seconds that a canceled program may continue after its last provider call."""

_POLL_SECONDS: Final = 0.05
"""Polling interval for a canceled operation. Nothing signals that its last call has returned."""


class Cancellation:
    """A request to stop, passed to operations in their options.

    One object may serve several operations. An operation that begins after the request changes nothing. The
    methods take no lock, so that any thread and any signal handler may call them.
    """

    def __init__(self) -> None:
        self._cancelled = False
        self._terminated = False
        self._listeners: list[Callable[[], None]] = []

    @property
    def cancelled(self) -> bool:
        """Whether operations must not begin new steps."""
        return self._cancelled

    @property
    def terminated(self) -> bool:
        """Whether operations must not wait for running steps either."""
        return self._terminated

    def cancel(self) -> None:
        """Begin no new steps. Running steps finish and are recorded."""
        self._cancelled = True
        self._notify()

    def terminate(self) -> None:
        """Stop immediately.

        Calls in progress stay in the state as pending operations, and the stack's lock is released.
        """
        self._terminated = True
        self.cancel()

    @contextmanager
    def heard_by(self, listener: Callable[[], None]) -> Iterator[None]:
        """Call the listener on each request to stop, and immediately if there already was one.

        The listener must be safe to call from a signal handler, like `SimpleQueue.put`.
        """
        self._listeners.append(listener)
        try:
            if self._cancelled:
                listener()
            yield
        finally:
            self._listeners.remove(listener)

    def _notify(self) -> None:
        for listener in tuple(self._listeners):
            listener()


class Supervision:
    """Runs an operation so that it can be canceled even if a provider call or the program hangs.

    The work runs on another thread while the caller's thread waits for a cancellation. Work that does not
    finish is abandoned: it may continue, but its results are neither recorded nor reported. `start` runs work
    on a thread. `calling` returns whether provider calls are in progress.
    """

    def __init__(
        self,
        cancellation: Cancellation,
        start: Callable[[Callable[[], None]], None],
        calling: Callable[[], object],
    ) -> None:
        self._cancellation = cancellation
        self._start = start
        self._has_calls_in_progress = calling
        self._wakeups: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._finished = False
        self._error: BaseException | None = None

    def run(
        self, work: Callable[[], None], *, cancel: Callable[[], None], abandon: Callable[[], None]
    ) -> None:
        """Run the work, and raise its error.

        `cancel` is called when no new steps may begin, `abandon` if the work is abandoned.
        """
        context = contextvars.copy_context()
        try:
            with self._cancellation.heard_by(self._wake):
                self._start(lambda: context.run(self._work, work))
                while not (self._finished or self._cancellation.cancelled):
                    wait_for_item(self._wakeups)
                if not self._finished:
                    cancel()
                    self._wait()
        finally:
            if not self._finished:
                abandon()
        if self._error is not None:
            raise self._error

    def _work(self, work: Callable[[], None]) -> None:
        try:
            work()
        # The calling thread re-raises any error.
        except BaseException as error:
            self._error = error
        self._finished = True
        self._wake()

    def _wake(self) -> None:
        self._wakeups.put(None)

    def _wait(self) -> None:
        """Wait until the work has finished or must be abandoned."""
        deadline = time.monotonic() + GRACE_SECONDS
        while not (self._finished or self._cancellation.terminated):
            if self._has_calls_in_progress():
                deadline = time.monotonic() + GRACE_SECONDS
            elif time.monotonic() > deadline:
                return
            time.sleep(_POLL_SECONDS)
