"""Speeds up the automatic replay for receivers that have recovered.

An event has only three replays, so a scheduled replay begins with a small batch, which tests the receiver.
At that pace, the dead letters of a large outage would expire. Each run therefore adds twice as many as the
receiver has processed since the previous one. While the outage lasts, that adds none.
"""

import datetime
from collections import Counter
from collections.abc import Iterable
from typing import Final

from automation.dead_letters.overflow import receiver_key
from automation.dead_letters.views import DeadLetterInfo

MAX_WINDOW: Final = 1000
"""Limit for one receiver in one run. By default, a full queue is then replayed in about five hours."""


class CatchUp:
    """One scheduled replay. Call `select` for each dead letter, and then `limit` once."""

    def __init__(self, previous: "CatchUp | None", max_bytes: int, now: datetime.datetime) -> None:
        self.replayed = Counter[str]()
        """The replays whose failure the next run would see, by receiver."""
        self._started_at: datetime.datetime = now.replace(microsecond=0)  # AMQP stores whole seconds.
        self._since = previous._started_at if previous else now
        self._processed: Counter[str] = previous.replayed.copy() if previous else Counter()
        self._selected_bytes = Counter[str]()
        self._max_bytes = self._free_bytes = max_bytes
        self._share_bytes = max_bytes // max(2, len(self._processed))

    def select(self, stored: DeadLetterInfo, *, is_due: bool) -> bool:
        """Return whether the run may need a dead letter. No receiver gets more than its share of memory."""
        key, size = receiver_key(stored), stored.memory_bytes
        if key in self._processed and stored.replays and stored.kept_at and stored.kept_at >= self._since:
            self._processed[key] -= 1
        has_room = (
            self._selected_bytes[key] < self._share_bytes and min(size, self._max_bytes) <= self._free_bytes
        )
        if not (is_due and has_room and self._compute_window(stored) > 0):
            return False
        self._selected_bytes[key] += size
        self._free_bytes -= size
        return True

    def limit(self, selected: Iterable[DeadLetterInfo]) -> list[bool]:
        """Return for each selected dead letter whether to replay it."""
        counts, admitted = Counter[str](), []
        for stored in selected:
            counts[key := receiver_key(stored)] += 1
            admitted.append(counts[key] <= self._compute_window(stored))
        return admitted

    def _compute_window(self, stored: DeadLetterInfo) -> int:
        key = receiver_key(stored)
        # Another function of the tenant may have used up the batch, so that this one was not tested.
        return max(int(key not in self.replayed), min(2 * self._processed[key], MAX_WINDOW))
