"""Invocation statistics: counts, durations and errors."""

import asyncio
import datetime
import math
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any, Final, Generic, NamedTuple, Protocol, TypeVar

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.requesters import PLATFORM, requester
from automation.threads import BoundedExecutor
from kn_common.state_storage.system import REAL, System

# Invocation statistics for the console: per minute for one function, and per hour for all functions.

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


# Counts invocations where there is no Prometheus, as on the local platform.
#
# Function instances are polled every 10 seconds. Counts are kept in memory for an hour, and their sums for a
# day.

POLL_SECONDS: Final = 10.0
"""Polling interval. It is shorter than the idle timeout of an instance."""
_MINUTE: Final = 60.0
_SLOTS_PER_HOUR: Final = 3600 // SLOT_SECONDS

Durations = Mapping[tuple[str, float], int]
"""Invocations since the instance started, by status and duration bucket in seconds."""


class Instance(NamedTuple):
    """Counts of one function instance."""

    function: FunctionId
    pod: str
    durations: Durations


class Instances(Protocol):
    """Reads the counts of all function instances."""

    def scrape(self) -> Iterable[Instance]:
        """Return the instances that respond. Raises DependencyUnavailable if they cannot be listed."""

    def close(self) -> None:
        """Close all connections."""


@dataclass
class _Interval:
    """The invocations and pods of a function in one interval."""

    calls: Counter[tuple[str, float]] = field(default_factory=Counter)
    pods: set[str] = field(default_factory=set)


class InvocationCounter:
    """See StatisticsSource. Only one thread may poll, but any thread may read."""

    def __init__(
        self, instances: Instances, clock: Callable[[], float] | None = None, system: System = REAL
    ) -> None:
        self._instances = instances
        self._clock = clock or system.time
        self._lock = system.lock()
        self._last_counts: dict[str, tuple[float, Durations]] = {}
        """By pod. Includes pods that missed the last poll, so that no invocation is counted twice."""
        self._intervals: dict[FunctionId, deque[tuple[float, _Interval]]] = {}
        self._sums = defaultdict[int, Counter[tuple[FunctionId, str]]](Counter)
        """Invocations by function and status, for each SLOT_SECONDS of a day."""
        self._started_at = self._clock()

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Poll all instances once and return their number. Raises DependencyUnavailable."""
        instances = list(self._instances.scrape())
        intervals = defaultdict[FunctionId, _Interval](_Interval)
        for instance in instances:
            intervals[instance.function].pods.add(instance.pod)
            _, previous = self._last_counts.get(instance.pod, (0, {}))
            intervals[instance.function].calls += _increase(previous, instance.durations)
            self._last_counts[instance.pod] = self._clock(), instance.durations
        with self._lock:
            for function, interval in intervals.items():
                self._intervals.setdefault(function, deque()).append((self._clock(), interval))
                for (status, bound), count in interval.calls.items():
                    if count and math.isinf(bound):
                        self._sums[self._slot()][function, status] += count
            self._evict_expired()
        return len(instances)

    def history(self, function: FunctionId) -> History:
        minutes = [_Interval() for _ in range(MINUTES)]
        now = self._clock()
        with self._lock:
            for polled_at, interval in self._intervals.get(function, ()):
                age = int((now - polled_at) / _MINUTE)
                if age < MINUTES:
                    minutes[-1 - age].calls += interval.calls
                    minutes[-1 - age].pods |= interval.pods
        return History(
            calls=[sum(_bucket_counts(minute.calls, math.inf)) for minute in minutes],
            errors=[minute.calls["error", math.inf] for minute in minutes],
            median=[quantile(0.5, minute.calls) for minute in minutes],
            slow=[quantile(0.95, minute.calls) for minute in minutes],
            instances=[len(minute.pods) for minute in minutes],
        )

    def day(self) -> DailyCounts:
        functions = defaultdict[str, HourlyCounts](HourlyCounts)
        with self._lock:
            for slot, sums in self._sums.items():
                hour = HOURS - 1 - (self._slot() - slot) // _SLOTS_PER_HOUR
                for (function, status), count in sums.items() if hour >= 0 else ():
                    counts = functions[function.name]
                    counts.calls[hour] += count
                    counts.errors[hour] += count if status == "error" else 0
        started_at = datetime.datetime.fromtimestamp(self._started_at, datetime.UTC)
        return DailyCounts(
            functions=functions, since=started_at if self._clock() - self._started_at < HOURS * 3600 else None
        )

    def close(self) -> None:
        self._instances.close()

    def _slot(self) -> int:
        return int(self._clock() // SLOT_SECONDS)

    def _evict_expired(self) -> None:
        oldest = self._clock() - MINUTES * _MINUTE
        self._last_counts = {pod: counts for pod, counts in self._last_counts.items() if counts[0] >= oldest}
        for function, intervals in list(self._intervals.items()):
            while intervals and intervals[0][0] < oldest:
                intervals.popleft()
            if not intervals:
                del self._intervals[function]
        for slot in [slot for slot in self._sums if slot <= self._slot() - HOURS * _SLOTS_PER_HOUR]:
            del self._sums[slot]


def _increase(previous: Durations, current: Durations) -> Counter[tuple[str, float]]:
    """Return the invocations since the last poll. A restarted instance counts from zero."""
    restarted = any(current.get(key, 0) < count for key, count in previous.items())
    return Counter(
        {key: count - (0 if restarted else previous.get(key, 0)) for key, count in current.items()}
    )


def quantile(level: float, buckets: Mapping[tuple[str, float], int]) -> float:
    """Return a duration quantile, interpolated as in Prometheus. NaN if there are no invocations."""
    bounds = sorted({bound for _, bound in buckets})
    counts = [sum(_bucket_counts(buckets, bound)) for bound in bounds]
    if not counts or not counts[-1]:
        return math.nan
    rank = level * counts[-1]
    for (low, below), (high, count) in pairwise(zip([0.0, *bounds], [0, *counts], strict=True)):
        if count >= rank:
            return low if math.isinf(high) else low + (high - low) * (rank - below) / (count - below)
    return math.nan


def _bucket_counts(buckets: Mapping[tuple[str, float], int], bound: float) -> Iterator[int]:
    """Yield the invocation counts of one bucket, for all statuses."""
    return (count for (_, upper_bound), count in buckets.items() if upper_bound == bound)
