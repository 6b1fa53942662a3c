"""Paces the replay of overflow: accepted events that became dead letters because a backlog was full.

An event that still does not fit returns to the end of the dead-letter queue, so each pass shows how many
events of the previous one a receiver has taken. Like TCP's congestion window, the receiver's next batch
doubles if it took all, and otherwise shrinks to what it took. This needs no knowledge of queues and their
limits, and works for every kind of receiver.
"""

import datetime
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from automation.dead_letters.views import MAX_NAME_LENGTH, DeadLetterInfo
from components.manifests.queue_limits import DEAD_LETTERS

MIN_WINDOW: Final = 10
FIRST_WINDOW: Final = 500
_MAX_WINDOW: Final = 4000
RENEWAL_AGE: Final = datetime.timedelta(milliseconds=DEAD_LETTERS["message-ttl"] / 2)
"""Older overflow is replayed out of turn. If it returns, it is a new message with a new time to live."""
_MAX_RECEIVERS: Final = 4000
"""Limits the memory of a pass. Replayed events leave the head of the queue, so the others follow later."""


@dataclass
class _Receiver:
    """What one pass knows about the overflow of one receiver."""

    window: int = FIRST_WINDOW
    replayed: set[int] = field(default_factory=set)
    """A hash of the source and ID of each event that the pass has replayed."""
    selected_count: int = 0
    selected_bytes: int = 0
    returned_count: int = 0
    """How many events of the previous pass are dead letters again."""


class OverflowPass:
    """One pass through the dead-letter queue. Call `select` for all overflow, and then `limit` once."""

    def __init__(self, previous: "OverflowPass | None", max_bytes: int, now: datetime.datetime) -> None:
        self._previous: Mapping[str, _Receiver] = previous._receivers if previous else {}
        self._receivers: dict[str, _Receiver] = defaultdict(_Receiver)
        self._max_bytes = self._free_bytes = max_bytes
        self._share_bytes = max_bytes // max(2, len(self._previous))
        self._now = now

    def select(self, stored: DeadLetterInfo) -> bool:
        """Return whether the pass may need a dead letter. No receiver gets more than its share of memory."""
        key, size = receiver_key(stored), stored.memory_bytes
        if key not in self._receivers and len(self._receivers) >= _MAX_RECEIVERS:
            return False
        receiver, previous = self._receivers[key], self._previous.get(key, _Receiver())
        receiver.returned_count += _event_key(stored) in previous.replayed
        has_turn = receiver.selected_count < 2 * previous.window or self._expires_soon(stored)
        has_room = (
            receiver.selected_bytes < self._share_bytes and min(size, self._max_bytes) <= self._free_bytes
        )
        if not (has_turn and has_room):
            return False
        receiver.selected_count += 1
        receiver.selected_bytes += size
        self._free_bytes -= size
        return True

    def limit(self, selected: Iterable[DeadLetterInfo]) -> list[bool]:
        """Return for each selected dead letter whether to replay it."""
        for key, receiver in self._receivers.items():
            if previous := self._previous.get(key):
                taken = len(previous.replayed) - receiver.returned_count
                window = taken if receiver.returned_count else max(previous.window, 2 * taken)
                receiver.window = max(MIN_WINDOW, min(window, _MAX_WINDOW))
        return [self._admit(stored) for stored in selected]

    def _admit(self, stored: DeadLetterInfo) -> bool:
        receiver = self._receivers[receiver_key(stored)]
        if len(receiver.replayed) >= receiver.window and not self._expires_soon(stored):
            return False
        receiver.replayed.add(_event_key(stored))
        return True

    def _expires_soon(self, stored: DeadLetterInfo) -> bool:
        return stored.age_seconds(self._now) >= RENEWAL_AGE.total_seconds()


def receiver_key(stored: DeadLetterInfo) -> str:
    """Return the function. Events that still have to be routed share a receiver with their tenant's."""
    return str(stored.function or stored.owner)[:MAX_NAME_LENGTH]


def _event_key(stored: DeadLetterInfo) -> int:
    return hash((stored.attributes.get("source"), stored.attributes.get("id")))
