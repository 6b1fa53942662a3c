"""Counts the dead letters of each function, for its status and its alerts.

A count reads and locks both queues, so it is repeated only if their depths have changed or it is old.
"""

import asyncio
import contextlib
import math
from collections import Counter
from collections.abc import Mapping
from typing import Final

from automation.dead_letters.manager import ReplayPolicy
from automation.dead_letters.stores import DeadLetterQueue, DeadLetterStore, QueueInUse, QueueSessions, Visit
from automation.dead_letters.views import describe
from automation.errors import PlatformError
from automation.events.amqp_message import AmqpMessage
from kn_common.system import REAL, System

_MAX_AGE_SECONDS: Final = 300.0
_LARGE_DEPTH: Final = 1000
_LARGE_MIN_AGE_SECONDS: Final = 60.0
"""Large queues take seconds to read, which replays need more urgently."""
_WAIT_SECONDS: Final = 1.5


class DeadLetterCounts:
    """Use it from one event loop only."""

    def __init__(
        self, store: DeadLetterStore, sessions: QueueSessions, policy: ReplayPolicy, system: System = REAL
    ) -> None:
        self._store = store
        self._sessions = sessions
        self._policy = policy
        self._system = system
        self._counts: Mapping[str, int] | None = None
        self._depth = 0
        self._counted_at = -math.inf
        self._refresh: asyncio.Task[None] | None = None

    async def read(self) -> Mapping[str, int]:
        """Return the counts by full name, or the previous ones if the queues are busy. Raises QueueInUse."""
        if self._refresh is None or self._refresh.done():
            self._refresh = asyncio.create_task(self._count_if_changed())
        await asyncio.wait([self._refresh], timeout=_WAIT_SECONDS)
        if self._counts is None:
            raise QueueInUse("the dead letters have not been counted yet; retry later")
        return self._counts

    async def _count_if_changed(self) -> None:
        with contextlib.suppress(PlatformError):  # Readiness reports an unavailable store.
            depth = await self._store.depth() + await self._store.poison_depth()
            age = self._system.monotonic() - self._counted_at
            min_age = _LARGE_MIN_AGE_SECONDS if max(depth, self._depth) > _LARGE_DEPTH else 0
            if age >= (_MAX_AGE_SECONDS if depth == self._depth else min_age):
                await self._count()

    async def _count(self) -> None:
        counts, policy = Counter[str](), self._policy

        def count(message: AmqpMessage) -> Visit:
            stored = describe(message, most_replays=policy.most_replays, has_consumer=policy.has_consumer)
            counts[str(stored.function) if stored.function and not stored.is_overflow else ""] += 1
            return Visit.PASS

        for queue in DeadLetterQueue:
            async with self._sessions.open(queue) as session:
                await session.scan(count)
        self._depth, self._counted_at = counts.total(), self._system.monotonic()
        del counts[""]
        self._counts = counts
