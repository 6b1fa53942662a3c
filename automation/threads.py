"""Thread pools and slots that tenants share fairly, and thread-safe counters."""

import asyncio
from collections import Counter
from collections.abc import Callable, Hashable, Iterable
from typing import Final, Generic, TypeVar

from automation.errors import DependencyUnavailable, Saturated
from kn_common.state_storage.system import REAL, System

# Slots for the work of tenants. Each tenant gets at most half of the free slots, so it cannot block others.

_Key = TypeVar("_Key", bound=Hashable)


class FairSemaphore(Generic[_Key]):
    """A semaphore that hands released slots directly to waiters. Thread-safe."""

    def __init__(self, slots: int, system: System = REAL) -> None:
        self._slots = slots
        self._in_use = Counter[str]()
        self._waiting: dict[str, dict[_Key, None]] = {}
        """Waiters by tenant, in arrival order."""
        self._lock = system.lock()

    def __contains__(self, waiter: _Key) -> bool:
        """Return whether a waiter is queued."""
        with self._lock:
            return any(waiter in group for group in self._waiting.values())

    def slots_in_use(self, tenant: str) -> int:
        """Return how many slots a tenant holds."""
        with self._lock:
            return self._in_use[tenant]

    def acquire(self, third_party: str) -> bool:
        """Take a slot, if one is available."""
        with self._lock:
            return self._try_acquire(third_party)

    def acquire_or_wait(self, tenant: str, waiter: _Key) -> bool:
        """Take a slot if one is available. Otherwise queue the waiter, and `release` admits it later."""
        with self._lock:
            if self._try_acquire(tenant):
                return True
            self._waiting.setdefault(tenant, {})[waiter] = None
            return False

    def release(self, third_party: str) -> list[tuple[str, _Key]]:
        """Release a slot. Return the waiters that now hold one, as (tenant, waiter) pairs."""
        with self._lock:
            self._in_use[third_party] -= 1
            if not self._in_use[third_party]:
                del self._in_use[third_party]
            admitted = []
            while self._waiting:
                next_tenant = min(self._waiting, key=self._in_use.__getitem__)
                if not self._try_acquire(next_tenant):
                    break
                group = self._waiting[next_tenant]
                waiter = next(iter(group))
                del group[waiter]
                if not group:
                    del self._waiting[next_tenant]
                admitted.append((next_tenant, waiter))
            return admitted

    def _try_acquire(self, tenant: str) -> bool:
        if self._in_use[tenant] >= self._slots - self._in_use.total():
            return False
        self._in_use[tenant] += 1
        return True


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


# Threads for slow queries, so that readers do not delay other work.

READER_THREADS: Final = 4
"""Calls that run in parallel."""

MAX_WAITING: Final = 64
"""Maximum number of running and queued calls per tenant. Further calls are rejected."""

_SHUTDOWN_MESSAGE: Final = "the control plane is shutting down; retry the request"
_T = TypeVar("_T")


class BoundedExecutor:
    """Runs blocking calls in a few threads, with a bounded queue. Use it from one event loop only.

    `limit` applies per tenant. The total for all tenants is at most twice the limit. `what` describes the
    running calls in the error message.
    """

    def __init__(
        self,
        threads: int = READER_THREADS,
        limit: int = MAX_WAITING,
        what: str = "read requests are in progress",
        system: System = REAL,
    ) -> None:
        self._pool = system.executor(threads, "reader")
        self._limit = limit
        self._description = what
        self._slots = FairSemaphore[None](2 * limit, system)
        self._is_closed = False

    async def run(self, call: Callable[[], _T], tenant: str = "") -> _T:
        """Return the call's result. Raises Saturated if too many calls wait, and any error of the call."""
        if not self._slots.acquire(tenant):
            count = self._slots.slots_in_use(tenant)
            raise Saturated(f"{count} {self._description}, which is the limit; retry later")
        try:
            future = self._pool.submit(call)
        except RuntimeError as error:
            self._slots.release(tenant)
            raise DependencyUnavailable(_SHUTDOWN_MESSAGE) from error
        result = asyncio.wrap_future(future)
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
        self._pool.shutdown(wait=False, cancel_futures=True)

    def _on_done(self, future: asyncio.Future[_T], tenant: str) -> None:
        # A thread keeps running after its caller is cancelled, so the call counts until it finishes.
        self._slots.release(tenant)
        if not future.cancelled():
            future.exception()
