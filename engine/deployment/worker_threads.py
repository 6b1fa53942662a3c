"""Worker threads that all operations share.

Starting a thread would add about 10% to the duration of a small update.
"""

import contextlib
import queue
import threading
from collections import deque
from collections.abc import Callable, Iterator
from concurrent import futures
from typing import Any, Final, ParamSpec, TypeVar

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")
_Queue = queue.SimpleQueue[Callable[[], None]]

IDLE_SECONDS: Final = 30.0
"""Seconds until an idle thread exits."""


class Workers:
    """An engine's thread pool. It grows with the load, and idle threads exit."""

    def __init__(self) -> None:
        self._idle: list[_Queue] = []
        self._lock = threading.Lock()

    def executor(self, limit: int) -> "Executor":
        """Return an executor that uses at most `limit` threads. Shut it down after use."""
        return Executor(self, limit)

    def run(self, work: Callable[[], None]) -> None:
        """Run the work on a thread. It must not raise."""
        with self._lock:
            inbox = self._idle.pop() if self._idle else None
        if inbox is None:
            inbox = queue.SimpleQueue()
            threading.Thread(target=self._serve, args=(inbox,), name="engine-worker", daemon=True).start()
        inbox.put(work)

    def _serve(self, inbox: _Queue) -> None:
        while True:
            try:
                work = inbox.get(timeout=IDLE_SECONDS)
            except queue.Empty:
                if self._retire(inbox):
                    return
                continue
            work()
            del work  # a waiting thread must not keep an operation's objects alive
            with self._lock:
                self._idle.append(inbox)

    def _retire(self, inbox: _Queue) -> bool:
        """Remove a thread from the idle list. Return False if it is about to receive work."""
        with self._lock:
            if inbox not in self._idle:
                return False
            self._idle.remove(inbox)
            return True


class Executor(futures.Executor):
    """An operation's share of the workers. It starts no threads of its own."""

    def __init__(self, workers: Workers, limit: int) -> None:
        self._workers = workers
        self._limit = limit
        self._waiting: deque[Callable[[], None]] = deque()
        self._running = 0
        self._closed = False
        self._changed = threading.Condition()

    def submit(
        self, fn: Callable[Arguments, Result], /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> futures.Future[Result]:
        """Run the call when a thread is free."""
        future: futures.Future[Result] = futures.Future()
        self.start(lambda: _resolve_future(future, lambda: fn(*args, **kwargs)))
        return future

    def start(self, work: Callable[[], None]) -> None:
        """Run the work when a thread is free. It must not raise."""
        with self._changed:
            if self._closed:
                raise RuntimeError("the executor was shut down")
            self._waiting.append(work)
        self._start()

    @contextlib.contextmanager
    def blocking(self) -> Iterator[None]:
        """Raise the thread limit by one while this thread waits for work that may need a thread."""
        with self._changed:
            self._limit += 1
        self._start()
        try:
            yield
        finally:
            with self._changed:
                self._limit -= 1

    def shutdown_within(self, seconds: float) -> bool:
        """Stop accepting calls, and return whether all calls finish within `seconds`."""
        with self._changed:
            self._closed = True
            return self._changed.wait_for(lambda: not self._running, seconds)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Stop accepting calls. With `wait`, block until all calls have finished."""
        with self._changed:
            self._closed = True
            if cancel_futures:
                self._waiting.clear()
            if wait:
                self._changed.wait_for(lambda: not self._running)

    def _start(self) -> None:
        """Start one more thread if there is work and the limit allows it."""
        with self._changed:
            starting = bool(self._waiting) and self._running < self._limit
            self._running += starting
        if starting:
            self._workers.run(self._drain)

    def _drain(self) -> None:
        while True:
            with self._changed:
                if not self._waiting or self._running > self._limit:
                    self._running -= 1
                    self._changed.notify_all()
                    return
                work = self._waiting.popleft()
            work()


def _resolve_future(future: futures.Future[Any], call: Callable[[], Any]) -> None:
    if not future.set_running_or_notify_cancel():
        return
    try:
        result = call()
    # The future re-raises any error from the call.
    except BaseException as error:
        future.set_exception(error)
    else:
        future.set_result(result)
