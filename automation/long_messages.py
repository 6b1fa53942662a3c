"""Runs functions with long input in other processes, so that they do not block this one.

A thread is not enough: one call into C, such as decoding a long JSON text, blocks every thread of its
process. Arguments and results are pickled, which is fast for text and slow for many small objects, so results
should be short.

A process starts with the first input that needs it, which takes half a second longer. It uses 20 MB of
memory, and up to 130 MB for the worst documents.
"""

import asyncio
import gc
import multiprocessing
import os
import signal
from collections.abc import Callable
from concurrent.futures import Future, ProcessPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from typing import Final, ParamSpec, TypeVar

from automation.errors import DependencyUnavailable, Saturated
from state_storage.system import REAL

SHORT_BYTES: Final = 8 * 1024
"""Input up to this length is processed in this process. That takes some milliseconds at worst."""

LONG_BYTES: Final = 256 * 1024
"""Longer input has its own process, so that shorter input does not wait for it."""

MAX_WAITING_BYTES: Final = 64 * 2**20
"""Maximum size of the input that waits for one process. An idle process accepts any size."""

_FEW_COLLECTIONS: Final = 1_000_000
"""New containers between two garbage collections. Decoded documents have no reference cycles."""

_Given = ParamSpec("_Given")
_T = TypeVar("_T")


def admit(size_bytes: int) -> None:
    """Return if there is room for further input of this length. Raises Saturated.

    Callers check this before they begin. `run` and `wait_for` do not, so that begun work is finished.
    """
    process = _for(size_bytes)
    if (
        size_bytes > SHORT_BYTES
        and process.waiting_bytes
        and process.waiting_bytes + size_bytes > MAX_WAITING_BYTES
    ):
        raise Saturated("too many large messages are queued for parsing; retry later")


async def run(
    size_bytes: int, function: Callable[_Given, _T], *given: _Given.args, **named: _Given.kwargs
) -> _T:
    """Call a function whose input has this length, and return its result. Its errors are raised here.

    It must be pure and importable by its name. Raises DependencyUnavailable if the process ends meanwhile.
    """
    if size_bytes <= SHORT_BYTES:
        return function(*given, **named)
    try:
        return await asyncio.wrap_future(_for(size_bytes).submit(size_bytes, function, *given, **named))
    except BrokenProcessPool as error:
        raise _lost() from error


def wait_for(
    size_bytes: int, function: Callable[_Given, _T], *given: _Given.args, **named: _Given.kwargs
) -> _T:
    """Call a function like `run`, but block the calling thread."""
    if size_bytes <= SHORT_BYTES:
        return function(*given, **named)
    try:
        return _for(size_bytes).submit(size_bytes, function, *given, **named).result()
    except BrokenProcessPool as error:
        raise _lost() from error


class _Process:
    """Runs one call at a time. It starts with the first call, and again after it has ended. Thread-safe."""

    def __init__(self) -> None:
        self._pool: ProcessPoolExecutor | None = None
        self._lock = REAL.lock()
        # Not the same: a pool calls back while it holds a lock of its own that `submit` may be waiting for.
        self._counting = REAL.lock()
        self.waiting_bytes = 0
        """Size of the waiting input."""

    def submit(
        self, size_bytes: int, function: Callable[_Given, _T], *given: _Given.args, **named: _Given.kwargs
    ) -> Future[_T]:
        """Call a function after those that wait already."""
        with self._lock:
            try:
                self._pool = self._pool or _started()
                future = self._pool.submit(function, *given, **named)
            except BrokenProcessPool:
                self._pool = _started()
                future = self._pool.submit(function, *given, **named)
        self._count(size_bytes)
        future.add_done_callback(lambda _: self._count(-size_bytes))
        return future

    def _count(self, size_bytes: int) -> None:
        with self._counting:
            self.waiting_bytes += size_bytes


_middling: Final = _Process()
_long: Final = _Process()


def _for(size_bytes: int) -> _Process:
    return _long if size_bytes > LONG_BYTES else _middling


def _started() -> ProcessPoolExecutor:
    # A fork would take over this process's threads' locks and all its memory.
    return ProcessPoolExecutor(1, multiprocessing.get_context("spawn"), _begin)


def _begin() -> None:
    """Prepare the process. Only its parent ends it: it ignores signals, which a terminal sends to both."""
    for ignored in (signal.SIGINT, signal.SIGTERM):
        signal.signal(ignored, signal.SIG_IGN)
    REAL.spawn(_end_with_parent, "parent")
    gc.set_threshold(_FEW_COLLECTIONS)


def _end_with_parent() -> None:
    """End if the parent was killed. The pool would wait for its queue forever."""
    parent = multiprocessing.parent_process()
    assert parent is not None, "this function must run in a child process"
    parent.join()
    os._exit(0)


def _lost() -> DependencyUnavailable:
    return DependencyUnavailable("the process that parses large messages exited; resend the message")
