"""Limits the concurrent deliveries to each subscriber."""

import asyncio
from collections import Counter, deque
from collections.abc import Callable


class Slots:
    """Counts deliveries by subscriber. An idle subscriber takes no memory. Use it from one event loop only.

    The limit is an argument of each call, because it changes with deployments and with the replica count.
    """

    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self._second, self._released, self._released_before = 0, Counter[str](), Counter[str]()
        self._used: Counter[str] = Counter()
        self._waiters: dict[str, deque[tuple[asyncio.Future[None], int]]] = {}

    def releases_per_second(self, subscriber: str) -> int:
        """Return how many deliveries ended in this second or in the one before, whichever had more."""
        self._advance_second()
        return max(self._released[subscriber], self._released_before[subscriber])

    def _advance_second(self) -> None:
        if (second := int(self._monotonic())) != self._second:
            self._released_before = self._released if second == self._second + 1 else Counter()
            self._second, self._released = second, Counter()

    def count_busy(self, prefix: str) -> int:
        """Return how many subscribers whose names have a prefix hold a slot."""
        return sum(name.startswith(prefix) for name in self._used)

    def count_used(self, subscriber: str) -> int:
        """Return how many slots a subscriber holds."""
        return self._used[subscriber]

    def is_busy(self, subscriber: str) -> bool:
        """Return whether a subscriber holds a slot."""
        return subscriber in self._used

    def try_acquire(self, subscriber: str, limit: int) -> bool:
        """Take a slot if one is free and no earlier event waits for it."""
        if self._used[subscriber] >= limit or subscriber in self._waiters:
            return False
        self._used[subscriber] += 1
        return True

    async def acquire(self, subscriber: str, limit: int) -> None:
        """Wait for a slot. Waiters are served in order."""
        if self.try_acquire(subscriber, limit):
            return
        granted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiters.setdefault(subscriber, deque()).append((granted, limit))
        try:
            await granted
        except asyncio.CancelledError:
            if not granted.cancelled():
                self.release(subscriber)
            raise

    def release(self, subscriber: str) -> None:
        """Return a slot."""
        self._advance_second()
        self._released[subscriber] += 1
        self._used[subscriber] -= 1
        waiters = self._waiters.get(subscriber)
        while waiters and (waiters[0][0].cancelled() or self._used[subscriber] < waiters[0][1]):
            granted, _ = waiters.popleft()
            if not granted.cancelled():
                self._used[subscriber] += 1
                granted.set_result(None)
        if not waiters:
            self._waiters.pop(subscriber, None)
        if not self._used[subscriber]:
            del self._used[subscriber]
