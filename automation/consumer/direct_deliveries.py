"""Limits the deliveries that run directly from a shared queue, because they hold its prefetch count."""

import contextlib
import itertools
import math
from collections.abc import Callable, Iterator
from typing import Final

_SHARE: Final = 0.8
"""The share of the prefetch count that they may hold. The rest keeps the queue moving while they hang."""
_HANG_SECONDS: Final = 2.0
_BURST_SECONDS: Final = 15.0
"""If events find no room for longer, the load needs more deliveries at a time than the limit."""
_GAP_SECONDS: Final = 0.25
"""A burst ends when no event has lacked room for this long."""


class DirectDeliveries:
    """The running deliveries of one queue. Use it from one event loop only."""

    def __init__(self, prefetch: int, monotonic: Callable[[], float]) -> None:
        self._limit = _SHARE * prefetch
        self._monotonic = monotonic
        self._started_at: dict[object, float] = {}
        """Oldest first."""
        self._full_since = self._full_at = -math.inf

    @property
    def count(self) -> int:
        """The number of running deliveries."""
        return len(self._started_at)

    @property
    def has_room(self) -> bool:
        """Whether a further delivery may start."""
        return self.count < self._limit

    def should_wait(self) -> bool:
        """Return whether there is no room only because many events have just arrived, and few hang."""
        if self.has_room:
            return False
        now = self._monotonic()
        if now - self._full_at > _GAP_SECONDS:
            self._full_since = now
        self._full_at = now
        median = next(itertools.islice(self._started_at.values(), self.count // 2, None))
        return now - median < _HANG_SECONDS and now - self._full_since < _BURST_SECONDS

    @contextlib.contextmanager
    def hold(self) -> Iterator[None]:
        """Count a delivery while it runs."""
        self._started_at[key := object()] = self._monotonic()
        try:
            yield
        finally:
            del self._started_at[key]
