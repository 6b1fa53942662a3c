"""Sends independent requests in parallel."""

import contextlib
from collections.abc import Callable
from concurrent.futures import Future
from typing import Final

from kn_common.system import REAL, System

_THREADS: Final = 32


class ParallelRequests:
    """Runs backend requests in parallel or sequentially. Thread-safe.

    A request to a bucket takes 20 to 50 ms. A request to a folder is faster than dispatching it to a thread.
    """

    def __init__(self, *, is_parallel: bool, system: System = REAL) -> None:
        self.is_parallel = is_parallel
        self._threads = system.executor(_THREADS, "engine-storage") if is_parallel else None

    def submit(self, request: Callable[[], object]) -> Future[object]:
        """Start a request in the background, or run it now if requests are sequential.

        The returned future raises its error.
        """
        if self._threads is not None:
            with contextlib.suppress(RuntimeError):  # The interpreter is shutting down.
                return self._threads.submit(request)
        future = Future[object]()
        try:
            future.set_result(request())
        except Exception as error:
            future.set_exception(error)
        return future

    def __call__(self, *requests: Callable[[], object]) -> None:
        """Run all requests and wait for them. Raises the first error.

        The first request runs in the caller's thread. Only that one may call this again, because nested calls
        from pool threads could deadlock.
        """
        if self._threads is None:
            for request in requests:
                request()
            return
        first, *remaining = requests
        running: list[Future[object]] = []
        inline = [first]
        for request in remaining:
            try:
                running.append(self._threads.submit(request))
            except RuntimeError:  # The interpreter is shutting down, so the pool accepts no new work.
                inline.append(request)
        try:
            for request in inline:
                request()
        finally:
            errors = [future.exception() for future in running]
        for error in filter(None, errors):
            raise error
