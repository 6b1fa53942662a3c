"""Counts invocations where there is no Prometheus, as on the local platform.

Function instances are polled every 10 seconds. Counts are kept in memory for an hour, and their sums for a
day.
"""

import datetime
import math
from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final, NamedTuple, Protocol

from automation.events.model import FunctionId
from automation.invocations.statistics import HOURS, MINUTES, SLOT_SECONDS, DailyCounts, History, HourlyCounts
from kn_common.system import REAL, System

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
            has_deleted=False,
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
            functions=functions,
            since=started_at if self._clock() - self._started_at < HOURS * 3600 else None,
            has_deleted=False,
        )

    def forget(self, function: FunctionId) -> None:
        """Drop the counts of a deleted function, because a new one has its name."""
        with self._lock:
            self._intervals.pop(function, None)
            for sums in self._sums.values():
                for key in [key for key in sums if key[0] == function]:
                    del sums[key]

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
