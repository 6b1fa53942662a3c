"""Limits the memory of the events that are being delivered."""

from collections import Counter
from typing import Final

from automation.concurrency.threads import FairSemaphore
from automation.consumer.backlogs import Subscriber

SMALL_EVENT_BYTES: Final = 64 * 1024
SMALL_EVENTS_BYTES: Final = 32 * 2**20
LARGE_EVENTS_BYTES: Final = 64 * 2**20
"""Small events have memory of their own, so that a few large ones cannot keep them waiting."""
_MIN_BYTES: Final = 16 * 1024
"""A delivery also has a task, attributes and a connection."""


class Memory:
    """Divides memory among tenants, and among each tenant's functions.

    A delivery starts only while its subscriber and its tenant together hold less than is free. One function
    therefore gets a third of the memory, and one tenant half. Use it from one event loop only.
    """

    def __init__(self) -> None:
        self._small, self._large = _Pool(SMALL_EVENTS_BYTES), _Pool(LARGE_EVENTS_BYTES)

    def has_room(self, subscriber: Subscriber, size_bytes: int) -> bool:
        """Return whether a delivery of this size may start."""
        pool, counted_bytes = self._select_pool(size_bytes)
        return pool.by_subscriber[subscriber.name] + counted_bytes <= pool.by_tenant.room(subscriber.tenant)

    def acquire(self, subscriber: Subscriber, size_bytes: int) -> None:
        """Count an event that is in memory."""
        pool, counted_bytes = self._select_pool(size_bytes)
        pool.by_tenant.acquire(subscriber.tenant, counted_bytes, force=True)
        pool.by_subscriber[subscriber.name] += counted_bytes

    def release(self, subscriber: Subscriber, size_bytes: int) -> None:
        """Undo `acquire`."""
        pool, counted_bytes = self._select_pool(size_bytes)
        pool.by_tenant.release(subscriber.tenant, counted_bytes)
        pool.by_subscriber[subscriber.name] -= counted_bytes
        if not pool.by_subscriber[subscriber.name]:
            del pool.by_subscriber[subscriber.name]

    def _select_pool(self, size_bytes: int) -> tuple["_Pool", int]:
        return self._small if size_bytes <= SMALL_EVENT_BYTES else self._large, max(size_bytes, _MIN_BYTES)


class _Pool:
    def __init__(self, size_bytes: int) -> None:
        self.by_tenant = FairSemaphore[None](size_bytes // 2)
        self.by_subscriber = Counter[str]()
