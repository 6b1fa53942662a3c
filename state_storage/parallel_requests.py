"""Sends requests in parallel that do not depend on each other."""

import contextlib
from collections.abc import Callable
from concurrent.futures import Future
from typing import Final

from state_storage.system import REAL, System

_THREADS: Final = 32


class ParallelRequests:
    """Carries out requests to a backend, in parallel or in order. Thread-safe.

    A request to a bucket takes 20 to 50 ms, one to a folder less than handing it to a thread.
    """

    def __init__(self, *, is_parallel: bool, system: System = REAL) -> None:
        self.is_parallel = is_parallel
        self._threads = system.executor(_THREADS, "engine-storage") if is_parallel else None

    def begin(self, request: Callable[[], object]) -> Future[object]:
        """Begin a request beside those that follow, or carry it out if requests are not parallel.

        The result raises its error.
        """
        if self._threads is not None:
            with contextlib.suppress(RuntimeError):  # the program is ending
                return self._threads.submit(request)
        ended = Future[object]()
        try:
            ended.set_result(request())
        except Exception as error:
            ended.set_exception(error)
        return ended

    def __call__(self, *requests: Callable[[], object]) -> None:
        """Return when all requests have ended. Raises the first error.

        The first one is carried out by the caller's thread. Only that one may call this again: if all threads
        waited for others, they would wait forever.
        """
        if self._threads is None:
            for request in requests:
                request()
            return
        first, *others = requests
        running: list[Future[object]] = []
        left = [first]
        for request in others:
            try:
                running.append(self._threads.submit(request))
            except RuntimeError:  # the program is ending: threads finish their work, and take no more
                left.append(request)
        try:
            for request in left:
                request()
        finally:
            errors = [one.exception() for one in running]
        for error in filter(None, errors):
            raise error
