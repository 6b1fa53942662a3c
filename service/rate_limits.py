"""Rate limits of build requests, in total and for each third party, and of events of each source.

A repeated event does not count again. Each process counts for itself, so several replicas admit several times
as much. Sources have no limit by default: behind a Broker, a limit turns a burst into dead letters, which
would otherwise only wait in the queue.
"""

import math
import time
from collections import OrderedDict
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from typing import Any, Final, TypeVar

from automation.errors import Saturated
from automation.events.field_readers import format_value

MAX_KEYS: Final = 10_000
"""Third parties, or sources, with a bucket of their own; a new one replaces the least recently used one.

As many events are known to have been let in.
"""

_ROUNDING: Final = 1e-9
_Value = TypeVar("_Value")

TOTAL: Final = "total"
THIRD_PARTY: Final = "third_party"
SOURCE: Final = "source"
LIMITS: Final = (TOTAL, THIRD_PARTY, SOURCE)
"""Limits of events."""
READ: Final = "read"
"""Limit of REST requests."""
_BUILDS: Final = ("{:g} builds or function changes", "event")
_WORDS: Final = {
    TOTAL: _BUILDS,
    THIRD_PARTY: _BUILDS,
    SOURCE: ("{:g} events", "event"),
    READ: ("{:g} read requests", "request"),
}
"""Texts of an error: the limited action, and the thing to send again."""


@dataclass(frozen=True)
class Rate:
    """Requests per second, and at once; a rate of 0 means no limit."""

    per_second: float
    burst: int


UNLIMITED: Final = Rate(0, 1)

DEFAULT_RATES: Final = {
    "BUILD": Rate(50, 100),
    "THIRD_PARTY_BUILD": Rate(10, 20),
    "SOURCE": Rate(0, 100),
    "READ": Rate(50, 100),
}
"""Rates where no variable sets another, by the variables' names without `_RATE` and `_BURST`."""


class RateLimited(Saturated):
    """A rate limit is exceeded; `retry_after` is the wait in seconds, `limit` the name of the limit."""

    def __init__(self, limit: str, rate: Rate, wait_seconds: float, whose: str) -> None:
        what, again = _WORDS[limit]
        super().__init__(
            f"rate limit exceeded for {whose}: {what.format(rate.per_second)} per second, burst "
            f"{rate.burst}; retry the {again} in {wait_seconds:.1f} s"
        )
        self.limit = limit
        self.rate = rate
        self.retry_after = wait_seconds  # type: ignore[misc] # of this one, not of its class

    @property
    def headers(self) -> dict[str, str]:
        """Headers of the response that tell of the limit."""
        return {
            "x-ratelimit-limit": str(self.rate.burst),
            "x-ratelimit-remaining": "0",
            "x-ratelimit-reset": str(math.ceil(time.time() + (self.retry_after or 0))),
        }


@dataclass
class Bucket:
    """A leaky bucket: every request adds one, `per_second` leak out, `burst` fit."""

    level: float = 0.0
    at: float = 0.0

    def wait(self, rate: Rate, now: float) -> float:
        """Update the level; return the seconds until one more fits."""
        self.level = max(0.0, self.level - (now - self.at) * rate.per_second)
        self.at = now
        excess = self.level + 1 - rate.burst
        return excess / rate.per_second if rate.per_second and excess > _ROUNDING else 0.0

    def take(self, rate: Rate, now: float) -> float:
        """Add one if it fits and return 0, otherwise return the seconds until it fits."""
        wait = self.wait(rate, now)
        self.level += not wait
        return wait


class ReadRate:
    """Limits REST requests of all clients together; `clock` returns monotonic seconds."""

    def __init__(self, rate: Rate, clock: Callable[[], float]) -> None:
        self._rate = rate
        self._clock = clock
        self._bucket = Bucket()

    def admit(self) -> None:
        """Count one request. Raises RateLimited, and has counted nothing then."""
        if wait := self._bucket.take(self._rate, self._clock()):
            raise RateLimited(READ, self._rate, wait, "all clients")


class RateLimits:
    """Limits events and build requests; `clock` returns monotonic seconds. For one thread."""

    def __init__(
        self, total: Rate, third_party: Rate, clock: Callable[[], float], source: Rate = UNLIMITED
    ) -> None:
        self._total = total
        self._third_party = third_party
        self._source = source
        self._clock = clock
        self._everybody = Bucket()
        self._own, self._sources = OrderedDict[str, Bucket](), OrderedDict[str, Bucket]()
        self._admitted, self._received = OrderedDict[int, None](), OrderedDict[int, None]()
        """Events by their hashes: the names may be kilobytes each."""

    def receive(self, source: str, event: Hashable = None) -> None:
        """Count one event of a source; one that was counted lately costs nothing.

        Raises RateLimited, and has counted nothing then.
        """
        if not self._source.per_second or (event is not None and hash(event) in self._received):
            return
        if wait := _used(self._sources, source, Bucket()).take(self._source, self._clock()):
            raise RateLimited(SOURCE, self._source, wait, f"source {format_value(source)}")
        if event is not None:
            _used(self._received, hash(event), None)

    def admit(self, third_party_id: str, event: Hashable = None) -> None:
        """Count one build of a third party; one of an event that was counted lately costs nothing.

        Raises RateLimited, and has counted nothing then.
        """
        if event is not None and hash(event) in self._admitted:
            return
        now, own = self._clock(), _used(self._own, third_party_id, Bucket())
        if wait := own.wait(self._third_party, now):
            raise RateLimited(THIRD_PARTY, self._third_party, wait, f"tenant {third_party_id}")
        if wait := self._everybody.wait(self._total, now):
            raise RateLimited(TOTAL, self._total, wait, "all tenants")
        own.level += 1
        self._everybody.level += 1
        if event is not None:
            _used(self._admitted, hash(event), None)


def _used(latest: OrderedDict[Any, _Value], key: Hashable, new: _Value) -> _Value:
    """Return the value of a key, `new` if it has none; only the latest MAX_KEYS keys are kept."""
    value = latest.setdefault(key, new)
    latest.move_to_end(key)
    if len(latest) > MAX_KEYS:
        latest.popitem(last=False)
    return value
