"""Threads and places in them, shared fairly among third parties, and counts that threads share."""

import asyncio
from collections import Counter
from collections.abc import Callable, Hashable, Iterable
from typing import Final, Generic, TypeVar

from automation.errors import DependencyUnavailable, Saturated
from state_storage.system import REAL, System

# Places for the work of third parties. Each gets at most half of what is free, and holds up nobody else.

_Place = TypeVar("_Place", bound=Hashable)


class FairSemaphore(Generic[_Place]):
    """Who waits for a place gets it from who leaves one. Thread-safe."""

    def __init__(self, places: int, system: System = REAL) -> None:
        self._places = places
        self._taken = Counter[str]()
        self._waiting: dict[str, dict[_Place, None]] = {}
        """Who waits, by third party; the first came first."""
        self._lock = system.lock()

    def __contains__(self, waiting: _Place) -> bool:
        """Return whether somebody waits."""
        with self._lock:
            return any(waiting in group for group in self._waiting.values())

    def taken(self, third_party: str) -> int:
        """Return how many places a third party has."""
        with self._lock:
            return self._taken[third_party]

    def acquire(self, third_party: str) -> bool:
        """Take a place, if there is one."""
        with self._lock:
            return self._acquired(third_party)

    def acquire_or_wait(self, third_party: str, who: _Place) -> bool:
        """Take a place, if there is one; else `release` gives one to this waiting one, in its turn."""
        with self._lock:
            if self._acquired(third_party):
                return True
            self._waiting.setdefault(third_party, {})[who] = None
            return False

    def release(self, third_party: str) -> list[tuple[str, _Place]]:
        """Leave a place; return who has waited and has one now, after their third parties."""
        with self._lock:
            self._taken[third_party] -= 1
            if not self._taken[third_party]:
                del self._taken[third_party]
            admitted = []
            while self._waiting:
                fewest = min(self._waiting, key=self._taken.__getitem__)
                if not self._acquired(fewest):
                    break
                group = self._waiting[fewest]
                who = next(iter(group))
                del group[who]
                if not group:
                    del self._waiting[fewest]
                admitted.append((fewest, who))
            return admitted

    def _acquired(self, third_party: str) -> bool:
        if self._taken[third_party] >= self._places - self._taken.total():
            return False
        self._taken[third_party] += 1
        return True


class Counts(Generic[_Place]):
    """Counts from any thread; those of `known` are there from the start."""

    def __init__(self, known: Iterable[_Place] = (), system: System = REAL) -> None:
        self._counts = Counter(dict.fromkeys(known, 0))
        self._lock = system.lock()

    def add(self, what: _Place) -> None:
        """Count one more."""
        with self._lock:
            self._counts[what] += 1

    def __call__(self) -> dict[_Place, int]:
        """Return the present counts."""
        with self._lock:
            return dict(self._counts)


# Threads for questions that take their time, so that readers delay nothing else.

READERS: Final = 4
"""Calls that run in parallel."""

MAX_WAITING: Final = 64
"""Most running and waiting calls of one third party; further ones are refused."""

_ENDING: Final = "the control plane is shutting down; retry the request"
_T = TypeVar("_T")


class BoundedExecutor:
    """Runs blocking calls in a few threads, with a bounded queue. For one event loop.

    `limit` is for one third party; with others there are at most twice as many calls. `what` describes the
    running ones in the error text.
    """

    def __init__(
        self,
        threads: int = READERS,
        limit: int = MAX_WAITING,
        what: str = "read requests are in progress",
        system: System = REAL,
    ) -> None:
        self._pool = system.executor(threads, "reader")
        self._limit = limit
        self._what = what
        self._places = FairSemaphore[None](2 * limit, system)
        self._is_closed = False

    async def run(self, call: Callable[[], _T], third_party: str = "") -> _T:
        """Return the call's result. Raises Saturated if too many calls wait, and any error of the call."""
        if not self._places.acquire(third_party):
            count = self._places.taken(third_party)
            raise Saturated(f"{count} {self._what}, which is the limit; retry later")
        try:
            future = self._pool.submit(call)
        except RuntimeError as error:
            self._places.release(third_party)
            raise DependencyUnavailable(_ENDING) from error
        answer = asyncio.wrap_future(future)
        answer.add_done_callback(lambda future: self._answered(future, third_party))
        try:
            return await asyncio.shield(answer)
        except (RuntimeError, asyncio.CancelledError) as error:
            # It never began, or threads that it needs have ended. Else it is the caller who waits no more.
            if self._is_closed and answer.done():
                raise DependencyUnavailable(_ENDING) from error
            raise

    def close(self) -> None:
        """Cancel waiting calls, and accept no more."""
        self._is_closed = True
        self._pool.shutdown(wait=False, cancel_futures=True)

    def _answered(self, future: asyncio.Future[_T], third_party: str) -> None:
        # A thread goes on after its caller was cancelled, so the call counts until the thread has ended.
        self._places.release(third_party)
        if not future.cancelled():
            future.exception()
