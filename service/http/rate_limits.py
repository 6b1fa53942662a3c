"""Rate limits for build requests, in total and per tenant, and for events per source.

A duplicate event is not counted again. Limits are per process, so the effective limit grows with the number
of replicas. Sources have no limit by default. Behind a Broker, a limit would turn a burst into dead letters
instead of letting it wait in the queue.
"""

import asyncio
import math
import time
from collections import OrderedDict, deque
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from typing import Any, Final, TypeVar

from automation.concurrency.requesters import OPERATOR, is_operator, is_tenant
from automation.concurrency.threads import FairSemaphore
from automation.errors import Saturated
from automation.events.field_readers import format_value

MAX_KEYS: Final = 10_000
"""Maximum number of tenant or source buckets, and of remembered events.

The least recently used is evicted.
"""

UNPACED_REQUESTS: Final = 4
"""Requests of a burst that start at once."""
MAX_WAIT_SECONDS: Final = 0.5
"""How long a request waits if other tenants have left it no slot."""

_POLL_SECONDS: Final = 0.02
_ROUNDING: Final = 1e-9
_Value = TypeVar("_Value")

TOTAL: Final = "total"
TENANT: Final = "third_party"
SOURCE: Final = "source"
LIMITS: Final = (TOTAL, TENANT, SOURCE)
"""Names of the limits that apply to events."""
READ: Final = "read"
"""Name of the limit that applies to REST requests."""
_BUILDS: Final = ("{:g} builds or function changes", "event")
_MESSAGE_TERMS: Final = {
    TOTAL: _BUILDS,
    TENANT: _BUILDS,
    SOURCE: ("{:g} events", "event"),
    READ: ("{:g} read requests", "request"),
}
"""Terms for the error message: what is limited, and what to retry."""


@dataclass(frozen=True)
class Rate:
    """Requests per second, and the burst size. A rate of 0 means no limit."""

    per_second: float
    burst: int


UNLIMITED: Final = Rate(0, 1)


class RateLimited(Saturated):
    """A rate limit was exceeded. `retry_after` is the wait in seconds, and `limit` names the limit."""

    def __init__(self, limit: str, rate: Rate, wait_seconds: float, subject: str) -> None:
        limited, retry_noun = _MESSAGE_TERMS[limit]
        super().__init__(
            f"rate limit exceeded for {subject}: {limited.format(rate.per_second)} per second, burst "
            f"{rate.burst}; retry the {retry_noun} in {wait_seconds:.1f} s"
        )
        self.limit = limit
        self.rate = rate
        self.retry_after = wait_seconds  # type: ignore[misc] # of this one, not of its class

    @property
    def headers(self) -> dict[str, str]:
        """The response headers that describe the limit."""
        return {
            "x-ratelimit-limit": str(self.rate.burst),
            "x-ratelimit-remaining": "0",
            "x-ratelimit-reset": str(math.ceil(time.time() + (self.retry_after or 0))),
        }


@dataclass
class Bucket:
    """A leaky bucket with a capacity of `burst`, which drains at `per_second`."""

    level: float = 0.0
    at: float = 0.0

    def wait(self, rate: Rate, now: float, count: int = 1) -> float:
        """Update the level, and return the seconds until there is room for `count` more requests."""
        self.level = max(0.0, self.level - (now - self.at) * rate.per_second)
        self.at = now
        excess = self.level + count - rate.burst
        return excess / rate.per_second if rate.per_second and excess > _ROUNDING else 0.0

    def take(self, rate: Rate, now: float) -> float:
        """Add one request and return 0. If the bucket is full, return the seconds to wait instead."""
        wait = self.wait(rate, now)
        self.level += not wait
        return wait


class FairRate:
    """A rate that tenants share, by the rule of `FairSemaphore`. Not thread-safe.

    A request holds one of its tenant's `burst` slots for as long as the rate needs to serve that many.
    `clock` returns monotonic seconds, and `limit` names the limit.
    """

    def __init__(self, rate: Rate, clock: Callable[[], float], limit: str = READ) -> None:
        self._rate = rate
        self._clock = clock
        self._limit = limit
        self._slots = FairSemaphore[None](rate.burst)
        self._held = deque[tuple[float, str]]()
        """When each slot is released, and its tenant."""
        self._bursts = OrderedDict[str, Bucket]()

    def admit(self, tenant: str) -> None:
        """Count one request, or raise RateLimited without counting it."""
        if not self._rate.per_second:
            return
        now = self._release_expired()
        if not self._slots.acquire(tenant):
            released_at = next((at for at, holder in self._held if holder == tenant), self._held[0][0])
            raise RateLimited(self._limit, self._rate, released_at - now, self._describe(tenant))
        self._held.append((now + self._rate.burst / self._rate.per_second, tenant))

    async def admit_and_pace(self, tenant: str) -> None:
        """Count one request. While others use the rate too, spread a tenant's burst out at that rate.

        A burst that starts all at once would have the CPU to itself until it is done. A tenant that uses
        less than half of its share waits briefly for a slot, because another's burst is about to expire.
        """
        for _ in range(round(MAX_WAIT_SECONDS / _POLL_SECONDS)):
            self._release_expired()
            if self._slots.has_room(tenant) or 2 * self._slots.slots_in_use(tenant) >= self._rate.burst:
                break
            await asyncio.sleep(_POLL_SECONDS)
        self.admit(tenant)
        if is_tenant(tenant) and self._slots.total_in_use > self._slots.slots_in_use(tenant):
            burst = touch(self._bursts, tenant, Bucket())
            seconds = burst.wait(Rate(self._rate.per_second, UNPACED_REQUESTS), self._clock())
            burst.level += 1
            if seconds:
                await asyncio.sleep(seconds)

    def _release_expired(self) -> float:
        """Release the slots whose time is over, and return the current time."""
        now = self._clock()
        while self._held and self._held[0][0] <= now + _ROUNDING:
            self._slots.release(self._held.popleft()[1])
        return now

    def _describe(self, tenant: str) -> str:
        if self._limit == TOTAL:
            return "all tenants"
        return "the tokens without a tenant" if is_operator(tenant) else f"tenant {tenant}"


class RateLimits:
    """Limits events and build requests. `clock` returns monotonic seconds. Not thread-safe."""

    def __init__(
        self, total: Rate, per_tenant: Rate, clock: Callable[[], float], source: Rate = UNLIMITED
    ) -> None:
        self._total = FairRate(total, clock, TOTAL)
        self._per_tenant = per_tenant
        self._source = source
        self._clock = clock
        self._tenant_buckets = OrderedDict[str, Bucket]()
        self._sources = OrderedDict[tuple[str, str], Bucket]()
        self._admitted, self._received = OrderedDict[int, None](), OrderedDict[int, None]()
        """Events are stored as hashes, because their identifiers can be kilobytes long."""

    def admit_event(self, tenant: str, source: str, event: Hashable = None) -> None:
        """Count one event of a source, unless it was counted recently.

        Senders choose their source, so each tenant has its own count. Raises RateLimited without counting it.
        """
        if not self._source.per_second or (event is not None and hash(event) in self._received):
            return
        if wait := touch(self._sources, (tenant, source), Bucket()).take(self._source, self._clock()):
            raise RateLimited(SOURCE, self._source, wait, f"source {format_value(source)}")
        if event is not None:
            touch(self._received, hash(event), None)

    def admit_build(self, tenant: str, event: Hashable = None) -> None:
        """Count one build of a tenant, unless its event was counted recently.

        Raises RateLimited without counting it.
        """
        if event is not None and hash(event) in self._admitted:
            return
        now, bucket = self._clock(), touch(self._tenant_buckets, tenant, Bucket())
        if wait := bucket.wait(self._per_tenant, now):
            raise RateLimited(TENANT, self._per_tenant, wait, f"tenant {tenant.removeprefix(OPERATOR)}")
        self._total.admit(tenant)
        bucket.level += 1
        if event is not None:
            touch(self._admitted, hash(event), None)


def touch(cache: OrderedDict[Any, _Value], key: Hashable, default: _Value) -> _Value:
    """Return a key's value in an LRU cache of MAX_KEYS entries, inserting `default` if missing."""
    value = cache.setdefault(key, default)
    cache.move_to_end(key)
    if len(cache) > MAX_KEYS:
        cache.popitem(last=False)
    return value
