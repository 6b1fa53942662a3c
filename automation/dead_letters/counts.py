"""Counts the dead letters of each function, for its status, its alerts and its tenant's share.

A count reads and locks both queues, so it is repeated only if their depths have changed or it is old.
"""

import asyncio
import contextlib
import math
from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Final

from automation.dead_letters.manager import ReplayPolicy
from automation.dead_letters.shares import DeadLetterShares, QueueUsage, find_tenant
from automation.dead_letters.stores import DeadLetterQueue, DeadLetterStore, QueueInUse, QueueSessions, Visit
from automation.dead_letters.views import describe
from automation.errors import PlatformError
from automation.events.amqp_message import AmqpMessage
from automation.events.function_ids import NAME, is_function_id
from components.manifests.queue_limits import DEAD_LETTERS
from kn_common.system import REAL, System

_MAX_AGE_SECONDS: Final = 300.0
_LARGE_DEPTH: Final = 1000
_LARGE_BYTES: Final = 10_000_000
_LARGE_MIN_AGE_SECONDS: Final = 60.0
_MIN_AGE_SECONDS_PER_LETTER: Final = 0.005
"""Large queues take seconds to read, which replays need more urgently."""
_FAST_GROWTH: Final = 0.05
"""A queue that has grown by this part of its limit is counted at once, before it can fill up."""
_WAIT_SECONDS: Final = 1.5
_TTL_SECONDS: Final = DEAD_LETTERS["message-ttl"] / 1000
_LAST_COUNTS_SECONDS: Final = 2 * _MAX_AGE_SECONDS
"""RabbitMQ does not report an expiry, so a dead letter with less time left counts as lost."""
_MAX_NAMES: Final = 10_000
"""How many tenants and how many functions are told apart. Each dead letter could name another one."""


class DeadLetterCounts:
    """Use it from one event loop only."""

    def __init__(
        self,
        store: DeadLetterStore,
        sessions: QueueSessions,
        policy: ReplayPolicy,
        shares: DeadLetterShares,
        max_length: int,
        system: System = REAL,
    ) -> None:
        self._store = store
        self._sessions = sessions
        self._policy = policy
        self._shares = shares
        self._max_length = max_length
        self._system = system
        self._counts: Mapping[str, int] | None = None
        self._by_tenant: Mapping[str, Mapping[str, int]] = {}
        """The counts of each tenant's functions. Unlike the others, they include overflow."""
        self._depth = self._size_bytes = 0
        self._counted_at = -math.inf
        self._refresh: asyncio.Task[None] | None = None

    async def read(self) -> dict[str, Any]:
        """Return the counts as JSON, or the previous ones if the queues are busy. Raises QueueInUse."""
        if self._refresh is None or self._refresh.done():
            self._refresh = asyncio.create_task(self._count_if_changed())
        await asyncio.wait([self._refresh], timeout=_WAIT_SECONDS)
        if self._counts is None:
            raise QueueInUse("the dead letters have not been counted yet; retry later")
        above_share = {
            tenant: self._select_discarding(tenant, counts)
            for tenant, counts in self._by_tenant.items()
            if any(usage.is_above_share(tenant) for usage in self._shares.usage.values())
        }
        return {
            "functions": self._counts,
            "above_share": above_share,
            "ample_room": self._shares.usage[DeadLetterQueue.WAITING].has_ample_room,
            "lost_outcomes": self._shares.lost_outcomes.read(),
        }

    def _select_discarding(self, tenant: str, counts: Mapping[str, int]) -> Mapping[str, int]:
        """Return the counts of the functions without room. See `DeadLetterReport.above_share`."""
        return {
            name: count
            for name, count in {**counts, tenant: 0}.items()
            if not all(
                usage.has_room_for(tenant, name, usage.sizes_bytes[tenant] // max(1, usage.lengths[tenant]))
                for usage in self._shares.usage.values()
            )
        }

    async def _count_if_changed(self) -> None:
        with contextlib.suppress(PlatformError):  # Readiness reports an unavailable store.
            depths = {
                DeadLetterQueue.WAITING: await self._store.depth(),
                DeadLetterQueue.POISON: await self._store.poison_depth(),
            }
            depth = sum(depths.values())
            age = self._system.monotonic() - self._counted_at
            large_min_age = max(_LARGE_MIN_AGE_SECONDS, _MIN_AGE_SECONDS_PER_LETTER * self._depth)
            is_large = max(depth, self._depth) > _LARGE_DEPTH or self._size_bytes > _LARGE_BYTES
            min_age = large_min_age if is_large else 0
            mean_bytes = max(1, self._size_bytes / max(1, self._depth))
            capacity = min(self._max_length, DEAD_LETTERS["max-length-bytes"] / mean_bytes)
            has_grown = depth - self._depth > _FAST_GROWTH * capacity
            if has_grown or age >= (_MAX_AGE_SECONDS if depth == self._depth else min_age):
                await self._count(depths)

    async def _count(self, depths: Mapping[DeadLetterQueue, int]) -> None:
        counts, by_tenant, policy = Counter[str](), defaultdict[str, Counter[str]](Counter), self._policy
        usage, now = {queue: QueueUsage(self._max_length) for queue in DeadLetterQueue}, self._system.now()

        def count(queue: DeadLetterQueue, message: AmqpMessage) -> Visit:
            stored = describe(message, most_replays=policy.most_replays, has_consumer=policy.has_consumer)
            tenant, name = find_tenant(stored), stored.listed_under
            if tenant not in by_tenant and not (len(by_tenant) < _MAX_NAMES and NAME.accepts(tenant)):
                stored, tenant = replace(stored, attributes={}), ""  # It still uses the queue's room.
            if (
                stored.is_waiting_outcome
                and 0 < _TTL_SECONDS - stored.age_seconds(now) < _LAST_COUNTS_SECONDS
            ):
                self._shares.lost_outcomes.merge({tenant: now.timestamp()})
            tenant_counts = by_tenant[tenant]
            if name in counts or (len(counts) < _MAX_NAMES and is_function_id(*name.partition("/")[::2])):
                tenant_counts[name] += 1
                counts[name] += not stored.is_overflow
            usage[queue].add(stored, name if name in counts else "")
            return Visit.PASS

        for queue in DeadLetterQueue:
            async with self._sessions.open(queue) as session:
                _, is_complete = await session.scan(partial(count, queue))
            if not is_complete:
                usage[queue].extrapolate(depths[queue])
        self._depth = sum(each.lengths.total() for each in usage.values())
        self._size_bytes = sum(each.sizes_bytes.total() for each in usage.values())
        self._counts, self._by_tenant, self._counted_at = +counts, by_tenant, self._system.monotonic()
        self._shares.update(usage, self._system.time())
