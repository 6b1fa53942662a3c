"""Slots and threads that tenants share fairly, and thread-safe counters.

`FairSemaphore` has the only rule for sharing. Thread pools, queues, memory and rates are built on it. Its
`tenant` is a name from `automation.concurrency.requesters`.
"""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator
from concurrent.futures import Future
from typing import Any, Final, Generic, ParamSpec, TypeVar

from automation.concurrency.requesters import is_operator, requester
from automation.errors import DependencyUnavailable, Saturated
from kn_common.system import REAL, System

_Key = TypeVar("_Key", bound=Hashable)
_T = TypeVar("_T")
_Parameters = ParamSpec("_Parameters")


class FairSemaphore(Generic[_Key]):
    """A semaphore that hands released slots directly to waiters. Thread-safe.

    It has twice `share` slots, and a tenant gets one only while it holds fewer than are free. A tenant on its
    own therefore gets `share` slots, and always leaves as many for the others. The operator also has a
    quarter of a share that nobody else can use.
    """

    def __init__(self, share: int, system: System = REAL) -> None:
        self._slots = 2 * share
        self._reserved = max(1, share // 4)
        self._in_use = Counter[str]()
        self._total = self._operator_total = 0
        self._waiting: dict[str, dict[_Key, None]] = {}
        """Waiters by tenant, in arrival order. The tenant that was served last is at the end."""
        self._lock = system.lock()

    def __contains__(self, waiter: _Key) -> bool:
        """Return whether a waiter is queued."""
        with self._lock:
            return any(waiter in group for group in self._waiting.values())

    @property
    def capacity(self) -> int:
        """The largest number of slots that can be in use."""
        return self._slots + self._reserved

    @property
    def total_in_use(self) -> int:
        """The number of slots that are in use."""
        return self._total

    def slots_in_use(self, tenant: str) -> int:
        """Return how many slots a tenant holds."""
        with self._lock:
            return self._in_use[tenant]

    def room(self, tenant: str) -> int:
        """Return the most slots that a tenant could take at once, apart from the operator's reserve."""
        with self._lock:
            return self._room(tenant)

    def has_room(self, tenant: str, count: int = 1) -> bool:
        """Return whether `acquire` would succeed."""
        with self._lock:
            return self._has_room(tenant, count)

    def acquire(self, tenant: str, count: int = 1, *, force: bool = False) -> bool:
        """Take slots if they are available. `force` counts work that has been accepted already."""
        with self._lock:
            if not (force or self._has_room(tenant, count)):
                return False
            self._add(tenant, count)
            return True

    def acquire_or_wait(self, tenant: str, waiter: _Key) -> bool:
        """Take a slot if one is available. Otherwise queue the waiter, and `release` admits it later."""
        with self._lock:
            if self._has_room(tenant, 1):
                self._add(tenant, 1)
                return True
            self._waiting.setdefault(tenant, {})[waiter] = None
            return False

    def release(self, tenant: str, count: int = 1) -> list[tuple[str, _Key]]:
        """Release slots. Return the waiters that now hold one, as (tenant, waiter) pairs."""
        with self._lock:
            self._add(tenant, -count)
            admitted = []
            while eligible := [name for name in self._waiting if self._has_room(name, 1)]:
                next_tenant = min(eligible, key=self._in_use.__getitem__)
                group = self._waiting.pop(next_tenant)
                waiter = next(iter(group))
                del group[waiter]
                if group:
                    self._waiting[next_tenant] = group
                self._add(next_tenant, 1)
                admitted.append((next_tenant, waiter))
            return admitted

    def remove_waiters(self) -> list[_Key]:
        """Empty the queue, and return its waiters."""
        with self._lock:
            waiting, self._waiting = self._waiting, {}
            return [waiter for group in waiting.values() for waiter in group]

    def require(self, tenant: str, what: str) -> None:
        """Take a slot, or raise Saturated. `what` describes the held ones, such as `log streams are open`."""
        if not self.acquire(tenant):
            raise Saturated(f"{self.slots_in_use(tenant)} {what}, which is the limit; retry later")

    @contextlib.contextmanager
    def hold(self, tenant: str, what: str) -> Iterator[None]:
        """Hold a slot for a block, if the semaphore has no waiters. See `require`."""
        self.require(tenant, what)
        try:
            yield
        finally:
            self.release(tenant)

    def _room(self, tenant: str) -> int:
        return self._slots - self._total - self._in_use[tenant]

    def _has_room(self, tenant: str, count: int) -> bool:
        if count <= self._room(tenant):
            return True
        return is_operator(tenant) and self._operator_total + count <= self._reserved

    def _add(self, tenant: str, count: int) -> None:
        self._total += count
        self._operator_total += count if is_operator(tenant) else 0
        self._in_use[tenant] += count
        if not self._in_use[tenant]:
            del self._in_use[tenant]


class ThreadSafeCounter(Generic[_Key]):
    """A counter for use from any thread. The keys in `known` start at zero."""

    def __init__(self, known: Iterable[_Key] = (), system: System = REAL) -> None:
        self._counts = Counter(dict.fromkeys(known, 0))
        self._lock = system.lock()

    def add(self, key: _Key) -> None:
        """Increment a key's count."""
        with self._lock:
            self._counts[key] += 1

    def __call__(self) -> dict[_Key, int]:
        """Return the current counts."""
        with self._lock:
            return dict(self._counts)


READER_THREADS: Final = 4
"""Calls of one tenant that run in parallel."""

MAX_WAITING: Final = 64
"""Maximum number of running and queued calls per tenant. Further calls are rejected."""

_SHUTDOWN_MESSAGE: Final = "the control plane is shutting down; retry the request"
_Call = tuple[Callable[[], Any], Future[Any]]


class FairExecutor:
    """Runs blocking calls in threads, of which a tenant gets at most `threads`. Thread-safe."""

    def __init__(self, threads: int, name: str, system: System = REAL) -> None:
        self._slots = FairSemaphore[_Call](threads, system)
        self._pool = system.executor(self._slots.capacity, name)

    def submit(self, call: Callable[[], _T], tenant: str) -> Future[_T]:
        """Queue a call. Its future is cancelled if the executor closes first."""
        waiter: _Call = call, Future()
        if self._slots.acquire_or_wait(tenant, waiter):
            self._start([(tenant, waiter)])
        return waiter[1]

    def close(self) -> None:
        """Cancel queued calls, and all later ones."""
        self._pool.shutdown(wait=False)
        for _, future in self._slots.remove_waiters():
            future.cancel()

    def _start(self, admitted: list[tuple[str, _Call]]) -> None:
        for tenant, (call, future) in admitted:
            try:
                self._pool.submit(self._run, tenant, call, future)
            except RuntimeError:  # The executor is closed.
                future.cancel()
                admitted += self._slots.release(tenant)

    def _run(self, tenant: str, call: Callable[[], _T], future: Future[_T]) -> None:
        try:
            if future.set_running_or_notify_cancel():
                future.set_result(call())
        except BaseException as error:
            future.set_exception(error)
            if not isinstance(error, Exception):
                raise
        finally:
            self._start(self._slots.release(tenant))


class BoundedExecutor:
    """Runs blocking calls for coroutines, and rejects those of a tenant that has `limit` in progress.

    `what` describes these calls in the error message.
    """

    def __init__(
        self,
        threads: int = READER_THREADS,
        limit: int = MAX_WAITING,
        what: str = "read requests are in progress",
        system: System = REAL,
    ) -> None:
        self._threads = FairExecutor(threads, "reader", system)
        self._description = what
        self._accepted = FairSemaphore[None](limit, system)
        self._is_closed = False

    def has_room(self, tenant: str, count: int) -> bool:
        """Return whether a tenant could add this many calls."""
        return self._accepted.has_room(tenant, count)

    async def call(
        self, function: Callable[_Parameters, _T], *args: _Parameters.args, **kwargs: _Parameters.kwargs
    ) -> _T:
        """Call a function for the current requester. See `run`."""
        return await self.run(lambda: function(*args, **kwargs), requester())

    async def run(self, call: Callable[[], _T], tenant: str) -> _T:
        """Return the call's result. Raises Saturated if too many calls wait, and any error of the call."""
        self._accepted.require(tenant, self._description)
        result = asyncio.wrap_future(self._threads.submit(call, tenant))
        result.add_done_callback(lambda future: self._on_done(future, tenant))
        try:
            return await asyncio.shield(result)
        except (RuntimeError, asyncio.CancelledError) as error:
            # The call never started, or threads that it needs have stopped. A cancelled caller must stay
            # cancelled, even if its call is too.
            is_cancelled = (caller := asyncio.current_task()) is not None and caller.cancelling()
            if self._is_closed and not is_cancelled:
                raise DependencyUnavailable(_SHUTDOWN_MESSAGE) from error
            raise

    def close(self) -> None:
        """Cancel queued calls and stop accepting new ones."""
        self._is_closed = True
        self._threads.close()

    def _on_done(self, future: asyncio.Future[_T], tenant: str) -> None:
        # A thread keeps running after its caller is cancelled, so the call counts until it finishes.
        self._accepted.release(tenant)
        if not future.cancelled():
            future.exception()
