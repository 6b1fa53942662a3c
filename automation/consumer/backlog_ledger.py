"""Estimates the size and the age of a backlog, because RabbitMQ reports only its length."""

from collections import deque
from dataclasses import dataclass
from typing import Final

from automation.consumer.backlogs import Backlog
from automation.events.size_limits import MAX_MESSAGE_BYTES

_FULL_SHARE: Final = 0.8
"""The share of its limit at which a backlog is full."""
_MIN_BATCH_SECONDS: Final = 1.0
_BATCHES_PER_AGE: Final = 100


@dataclass
class _Batch:
    started_at: float
    events: int = 0
    size_bytes: int = 0
    largest_bytes: int = 0


class Ledger:
    """Records in batches what the leader adds to a queue. The queue's length says which batches are left."""

    def __init__(self, backlog: Backlog, limit_bytes: int, now: float) -> None:
        self.backlog = backlog
        self.used_at = now
        """The last time at which the backlog had events."""
        self._limit_bytes = limit_bytes
        self._refused_at_bytes: int | None = None
        # An earlier leader may have added events of any size after it stored the directory.
        backlog.largest_bytes = MAX_MESSAGE_BYTES
        oldest_at = backlog.oldest_at if backlog.events else now
        inherited = _Batch(oldest_at, backlog.events, backlog.size_bytes, backlog.largest_bytes)
        self._batches = deque([inherited, _Batch(now)])

    def add(self, size_bytes: int, now: float) -> None:
        """Count an event that RabbitMQ has confirmed."""
        backlog, batches = self.backlog, self._batches
        if not backlog.events:
            backlog.oldest_at = now
        seconds = max(_MIN_BATCH_SECONDS, backlog.age_seconds(now) / _BATCHES_PER_AGE)
        if now - batches[-1].started_at > seconds:
            batches.append(_Batch(now))
        for totals in (backlog, batches[-1]):
            totals.events += 1
            totals.size_bytes += size_bytes
            totals.largest_bytes = max(totals.largest_bytes, size_bytes)
        self.used_at = now
        self._update_state()

    def refuse(self) -> None:
        """Note that RabbitMQ rejected an event. Its policy may allow less than the consumer's setting."""
        self._refused_at_bytes = self.backlog.size_bytes
        self._update_state()

    def observe(self, events: int, limit_bytes: int, now: float) -> None:
        """Update the backlog from the length of its queue."""
        backlog, batches = self.backlog, self._batches
        recorded = sum(batch.events for batch in batches)
        while len(batches) > 1 and recorded - batches[0].events >= events:
            recorded -= batches.popleft().events
        backlog.events, backlog.oldest_at = events, batches[0].started_at
        backlog.size_bytes = events * sum(batch.size_bytes for batch in batches) // max(1, recorded)
        backlog.largest_bytes = max(batch.largest_bytes for batch in batches)
        if events:
            self.used_at = now
        else:
            self._refused_at_bytes = None
        self._limit_bytes = limit_bytes
        self._update_state()

    def _update_state(self) -> None:
        backlog, limit = self.backlog, self._limit_bytes
        backlog.is_overflowing = backlog.events > 0 and backlog.size_bytes >= limit
        if self._refused_at_bytes is not None:
            limit = min(limit, self._refused_at_bytes)
        backlog.is_full = backlog.events > 0 and backlog.size_bytes >= _FULL_SHARE * limit
