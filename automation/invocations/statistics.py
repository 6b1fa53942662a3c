"""Invocation statistics for the console: per minute for one function, and per hour for all functions."""

import asyncio
import datetime
import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final, Generic, Protocol, TypeVar

from automation.concurrency.requesters import PLATFORM, requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from kn_common.system import REAL, System

MINUTES: Final = 60
"""Number of one-minute data points in a history."""
CACHE_SECONDS: Final = 10.0
"""How long a query result is cached."""
HOURS: Final = 24
"""Number of hourly data points in the daily counts."""
SLOT_SECONDS: Final = 300
"""Interval at which invocations are summed. A day ends with the last complete interval."""
MAX_WAIT_SECONDS: Final = 0.5
"""How long a page waits for a query. A later request finds the result in the cache."""

_READERS: Final = 2
_MAX_WAITING: Final = 32

Points = Sequence[float]
"""One value for each minute or hour, oldest first. NaN means no data."""

_Result = TypeVar("_Result")


@dataclass(frozen=True, kw_only=True)
class History:
    """Invocation statistics of a function for the last hour."""

    calls: Points
    errors: Points
    """Failed invocations."""
    median: Points
    """Median duration of an invocation in seconds."""
    slow: Points
    """95th percentile of the duration in seconds."""
    instances: Points
    has_deleted: bool = True
    """Whether it may include a deleted function of the same name."""

    def omit_before(self, since: str | None) -> "History":
        """Return the statistics from a function's `history_since` on."""
        names = ("calls", "errors", "median", "slow", "instances") if self.has_deleted else ()
        points: dict[str, Any] = {name: _omit_before(getattr(self, name), 60, since) for name in names}
        return replace(self, **points)


def _omit_before(points: Points, seconds: int, since: str | None) -> list[float]:
    """Clear the intervals that began before a time, because metrics know a function only by its name."""
    age = (REAL.now() - datetime.datetime.fromisoformat(since)).total_seconds() if since else math.inf
    return [value if (len(points) - index) * seconds <= age else 0.0 for index, value in enumerate(points)]


def _zero_hours() -> list[float]:
    return [0.0] * HOURS


@dataclass
class HourlyCounts:
    """A function's invocations in each hour of the last day."""

    calls: list[float] = field(default_factory=_zero_hours)
    errors: list[float] = field(default_factory=_zero_hours)
    """Failed invocations."""


@dataclass(frozen=True, kw_only=True)
class DailyCounts:
    """The invocations of all functions in the last day."""

    functions: Mapping[str, HourlyCounts]
    """The functions that were invoked, by Kubernetes name."""
    since: datetime.datetime | None = None
    """When counting began, if within the last 24 hours."""
    has_deleted: bool = True
    """As in History."""

    def select(self, name: str, since: str | None) -> HourlyCounts:
        """Return a function's counts from its `history_since` on."""
        counts, since = self.functions.get(name) or HourlyCounts(), since if self.has_deleted else None
        return HourlyCounts(_omit_before(counts.calls, 3600, since), _omit_before(counts.errors, 3600, since))


class StatisticsSource(Protocol):
    """A source of invocation statistics. Each method takes a few seconds at most."""

    def history(self, function: FunctionId) -> History:
        """Return a function's history, even if it was never invoked. Raises PlatformError."""

    def day(self) -> DailyCounts:
        """Return the last 24 hours of counts for all functions. Raises PlatformError."""

    def close(self) -> None:
        """Release connections. The source cannot be used afterwards."""


class InvocationStatistics:
    """Caches a source's results, so that readers share queries. Use it from one event loop only."""

    def __init__(self, source: StatisticsSource, system: System = REAL) -> None:
        self._system = system
        self._source = source
        self._readers = BoundedExecutor(
            _READERS, _MAX_WAITING, "invocation statistics queries are in progress", system
        )
        self._queries: dict[FunctionId | None, _CachedQuery[Any]] = {}
        """Queries by function. The key None is the daily query for all functions."""

    async def of(self, function: FunctionId) -> History:
        """Return a function's history within MAX_WAIT_SECONDS. Raises PlatformError."""
        return await self._get(function, lambda: self._source.history(function))

    async def day(self) -> DailyCounts:
        """Return the last 24 hours of counts for all functions within MAX_WAIT_SECONDS.

        Raises PlatformError.
        """
        return await self._get(None, self._source.day)

    def clear_cache(self) -> None:
        """Drop all results. Any thread may call it."""
        self._queries = {}

    def close(self) -> None:
        """Stop all queries. The source stays open."""
        self._readers.close()

    async def _get(self, key: FunctionId | None, read: Callable[[], _Result]) -> _Result:
        query: _CachedQuery[_Result] | None = self._queries.get(key)
        if query is None or query.is_stale:
            self._queries = {key: cached for key, cached in self._queries.items() if not cached.is_stale}
            previous = query.result if query else None
            task = asyncio.create_task(self._readers.run(read, requester() if key else PLATFORM))
            query = self._queries[key] = _CachedQuery(task, previous, self._system)
        await asyncio.wait((query.task,), timeout=MAX_WAIT_SECONDS)
        if query.task.done():
            return query.task.result()
        if query.previous:
            return query.previous
        raise DependencyUnavailable("invocation statistics are being computed; retry in a few seconds")


class _CachedQuery(Generic[_Result]):
    """A query, and the result of the previous one."""

    def __init__(self, task: asyncio.Task[_Result], previous: _Result | None, system: System) -> None:
        self._system = system
        self.task = task
        self.previous = previous
        self._finished_at = float("inf")
        task.add_done_callback(self._on_done)

    @property
    def is_stale(self) -> bool:
        """Whether the result is older than CACHE_SECONDS."""
        return self._system.monotonic() - self._finished_at > CACHE_SECONDS

    @property
    def result(self) -> _Result | None:
        """The query result, or None if the query is running or has failed."""
        done = self.task.done() and not self.task.cancelled() and self.task.exception() is None
        return self.task.result() if done else None

    def _on_done(self, task: asyncio.Task[_Result]) -> None:
        self._finished_at = self._system.monotonic()
        if not task.cancelled():
            task.exception()  # marks the error as retrieved, in case no reader is waiting
