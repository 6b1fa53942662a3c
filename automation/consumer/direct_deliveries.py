"""Limits the deliveries that run directly from a shared queue, because they hold its prefetch count."""

import contextlib
import itertools
from collections.abc import Callable, Iterator
from typing import Final

_SHARE: Final = 0.8
"""The share of the prefetch count that they may hold. The rest keeps the queue moving while they hang."""
_HANG_SECONDS: Final = 2.0
_BURST_SECONDS: Final = 15.0
"""If they stay near their limit for longer, the load needs more deliveries at a time than that."""


class DirectDeliveries:
    """The running deliveries of one queue. Use it from one event loop only."""

    def __init__(self, prefetch: int, monotonic: Callable[[], float]) -> None:
        self._limit = _SHARE * prefetch
        self._monotonic = monotonic
        self._started_at: dict[object, float] = {}
        """Oldest first."""
        self._busy_since = 0.0

    @property
    def count(self) -> int:
        """The number of running deliveries."""
        return len(self._started_at)

    @property
    def has_room(self) -> bool:
        """Whether a further delivery may start."""
        return self.count < self._limit

    @property
    def is_in_burst(self) -> bool:
        """Whether there is no room only because many events have just arrived, and not because they hang."""
        if self.has_room:
            return False
        now, median = (
            self._monotonic(),
            next(itertools.islice(self._started_at.values(), self.count // 2, None)),
        )
        return now - median < _HANG_SECONDS and now - self._busy_since < _BURST_SECONDS

    @contextlib.contextmanager
    def hold(self) -> Iterator[None]:
        """Count a delivery while it runs."""
        now = self._started_at[key := object()] = self._monotonic()
        if self.count <= max(1, self._limit / 2):
            self._busy_since = now
        try:
            yield
        finally:
            del self._started_at[key]
