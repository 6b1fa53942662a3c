"""Runs functions with large input in other processes, so that they do not block this one.

A thread is not enough, because one call into C, such as decoding a large JSON document, blocks every thread
of its process. Arguments and results are pickled, which is fast for strings and slow for many small objects,
so results should be small.

A process starts with the first input that needs it, which adds half a second. It handles one input at a time,
so concurrent ones add only their text. With Python 3.11, the peak resident memory is 45 MiB without input,
320 MiB for a custom event of 10 MiB just below `dense_json.MAX_CONTAINERS`, and 460 MiB for a handler's
result with 8 MiB of nested arrays.
"""

import asyncio
import gc
import multiprocessing
import os
import signal
from collections.abc import Callable
from concurrent.futures import Future, ProcessPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from functools import partial
from typing import Final, ParamSpec, TypeVar

from automation.concurrency.requesters import requester
from automation.concurrency.threads import FairExecutor, FairSemaphore
from automation.errors import DependencyUnavailable, Saturated
from kn_common.system import REAL

SHORT_BYTES: Final = 8 * 1024
"""Input up to this length is processed in this process, which takes a few milliseconds at most."""

LONG_BYTES: Final = 256 * 1024
"""Longer input has its own process, so that shorter input does not wait for it."""

MAX_WAITING_BYTES: Final = 32 * 2**20
"""Maximum size of one tenant's input that waits for one process. An idle process accepts any size."""

FAIR_TIME_SHARE: Final = 0.2
"""The share of a process's time above which `is_busy_with` reports a tenant."""
MAX_BUSY_SECONDS: Final = 10.0
"""For how long `is_busy_with` remembers a call."""

_NICENESS: Final = 10
"""If cores are scarce, a worker gets a tenth of the time of its parent, which serves all tenants."""
_GC_THRESHOLD: Final = 1_000_000
"""Container allocations between garbage collections. Decoded documents have no reference cycles."""

_Params = ParamSpec("_Params")
_T = TypeVar("_T")


def admit(size_bytes: int) -> None:
    """Raise Saturated if there is no capacity for more input of this size.

    Callers check this before they start. `run` and `run_blocking` do not, so that started work is finished.
    """
    if size_bytes > SHORT_BYTES and not _process_for(size_bytes).has_room(size_bytes):
        raise Saturated("too many large messages are queued for parsing; retry later")


def is_busy_with(tenant: str) -> bool:
    """Return whether a tenant has input in a process, or has recently used more than FAIR_TIME_SHARE."""
    return _medium_process.is_busy_with(tenant) or _large_process.is_busy_with(tenant)


async def run(
    size_bytes: int, function: Callable[_Params, _T], *args: _Params.args, **kwargs: _Params.kwargs
) -> _T:
    """Call a function whose input has this size, and return its result or raise its error.

    The function must be pure and importable by name. Raises DependencyUnavailable if the worker process exits
    during the call.
    """
    if size_bytes <= SHORT_BYTES:
        return function(*args, **kwargs)
    try:
        return await asyncio.wrap_future(
            _process_for(size_bytes).submit(size_bytes, function, *args, **kwargs)
        )
    except BrokenProcessPool as error:
        raise _process_died_error() from error


def run_blocking(
    size_bytes: int, function: Callable[_Params, _T], *args: _Params.args, **kwargs: _Params.kwargs
) -> _T:
    """Call a function like `run`, but block the calling thread."""
    if size_bytes <= SHORT_BYTES:
        return function(*args, **kwargs)
    try:
        return _process_for(size_bytes).submit(size_bytes, function, *args, **kwargs).result()
    except BrokenProcessPool as error:
        raise _process_died_error() from error


class _Process:
    """Runs one call at a time. Thread-safe.

    The process starts with the first call, and restarts if it has exited.
    """

    def __init__(self) -> None:
        self._pool: ProcessPoolExecutor | None = None
        self._lock = REAL.lock()
        self._waiting_bytes = FairSemaphore[None](MAX_WAITING_BYTES)
        self._turns = FairExecutor(1, "large payloads")
        """The process takes calls in order, so a tenant may give it only one at a time."""
        self._busy_until: dict[str, float] = {}
        """When each tenant's average use falls to FAIR_TIME_SHARE."""

    def is_busy_with(self, tenant: str) -> bool:
        """See the function of the same name."""
        has_input = self._waiting_bytes.slots_in_use(tenant) > 0
        return has_input or REAL.monotonic() < self._busy_until.get(tenant, 0.0)

    def has_room(self, size_bytes: int) -> bool:
        """Return whether the current tenant may add input of this size."""
        return self._waiting_bytes.has_room(requester(), min(size_bytes, MAX_WAITING_BYTES))

    def submit(
        self, size_bytes: int, function: Callable[_Params, _T], *args: _Params.args, **kwargs: _Params.kwargs
    ) -> Future[_T]:
        """Queue a function call for the current tenant."""
        tenant = requester()
        self._waiting_bytes.acquire(tenant, size_bytes, force=True)
        future = self._turns.submit(partial(self._call, tenant, partial(function, *args, **kwargs)), tenant)
        future.add_done_callback(lambda _: self._waiting_bytes.release(tenant, size_bytes))
        return future

    def _call(self, tenant: str, call: Callable[[], _T]) -> _T:
        started_at = REAL.monotonic()
        with self._lock:
            try:
                self._pool = self._pool or _start_pool()
                future = self._pool.submit(call)
            except BrokenProcessPool:
                self._pool = _start_pool()
                future = self._pool.submit(call)
        try:
            return future.result()
        finally:
            self._charge(tenant, started_at)

    def _charge(self, tenant: str, started_at: float) -> None:
        with self._lock:
            now = REAL.monotonic()
            until = max(started_at, self._busy_until.get(tenant, 0.0)) + (now - started_at) / FAIR_TIME_SHARE
            busy = {name: at for name, at in self._busy_until.items() if at > now}
            self._busy_until = busy | {tenant: min(until, now + MAX_BUSY_SECONDS)}


_medium_process: Final = _Process()
_large_process: Final = _Process()


def _process_for(size_bytes: int) -> _Process:
    return _large_process if size_bytes > LONG_BYTES else _medium_process


def _start_pool() -> ProcessPoolExecutor:
    # A fork would inherit the locks of this process's threads, and all of its memory.
    return ProcessPoolExecutor(1, multiprocessing.get_context("spawn"), _initialize_worker)


def _initialize_worker() -> None:
    """Initialize the worker process.

    Only its parent may stop it. It ignores signals, because a terminal sends them to both processes.
    """
    for ignored in (signal.SIGINT, signal.SIGTERM):
        signal.signal(ignored, signal.SIG_IGN)
    os.nice(_NICENESS)
    REAL.spawn(_exit_with_parent, "parent")
    gc.set_threshold(_GC_THRESHOLD)


def _exit_with_parent() -> None:
    """Exit if the parent was killed. Otherwise the pool would wait for its queue forever."""
    parent = multiprocessing.parent_process()
    assert parent is not None, "this function must run in a child process"
    parent.join()
    os._exit(0)


def _process_died_error() -> DependencyUnavailable:
    return DependencyUnavailable("the process that parses large messages exited; resend the message")
