"""Limits the memory of the events that are being delivered."""

from collections import Counter
from typing import Final

from automation.consumer.backlogs import Subscriber

SMALL_EVENT_BYTES: Final = 64 * 1024
SMALL_EVENTS_BYTES: Final = 32 * 2**20
LARGE_EVENTS_BYTES: Final = 64 * 2**20
"""Small events have memory of their own, so that a few large ones cannot keep them waiting."""
_MIN_BYTES: Final = 16 * 1024
"""A delivery also has a task, attributes and a connection."""


class Memory:
    """Divides memory like `FairSemaphore`, among tenants and among each tenant's functions.

    A delivery starts only while its subscriber and its tenant together hold less than is free. One function
    therefore gets a third of the memory, and one tenant half. Use it from one event loop only.
    """

    def __init__(self) -> None:
        self._small, self._large = _Pool(SMALL_EVENTS_BYTES), _Pool(LARGE_EVENTS_BYTES)

    def has_room(self, subscriber: Subscriber, size_bytes: int) -> bool:
        """Return whether a delivery of this size may start."""
        pool = self._select_pool(size_bytes)
        held = pool.by_tenant[subscriber.tenant] + pool.by_subscriber[subscriber.name]
        return held + max(size_bytes, _MIN_BYTES) <= pool.free_bytes

    def acquire(self, subscriber: Subscriber, size_bytes: int) -> None:
        """Count an event that is in memory."""
        self._select_pool(size_bytes).add(subscriber, max(size_bytes, _MIN_BYTES))

    def release(self, subscriber: Subscriber, size_bytes: int) -> None:
        """Undo `acquire`."""
        self._select_pool(size_bytes).add(subscriber, -max(size_bytes, _MIN_BYTES))

    def _select_pool(self, size_bytes: int) -> "_Pool":
        return self._small if size_bytes <= SMALL_EVENT_BYTES else self._large


class _Pool:
    def __init__(self, size_bytes: int) -> None:
        self.free_bytes = size_bytes
        self.by_tenant, self.by_subscriber = Counter[str](), Counter[str]()

    def add(self, subscriber: Subscriber, size_bytes: int) -> None:
        self.free_bytes -= size_bytes
        for counts, key in ((self.by_tenant, subscriber.tenant), (self.by_subscriber, subscriber.name)):
            counts[key] += size_bytes
            if not counts[key]:
                del counts[key]
