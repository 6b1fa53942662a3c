"""How often functions were called, how long that took, and how often it failed."""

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
from automation.threads import BoundedExecutor
from state_storage.system import REAL, System

# Call statistics for the console: of a function for each minute of the last hour, of all for a day.

MINUTES: Final = 60
"""Length of a history, with one point for each minute."""
FRESH_SECONDS: Final = 10.0
"""Seconds for which an answer is cached."""
HOURS: Final = 24
"""Length of a day, with one point for each hour."""
SLOT_SECONDS: Final = 300
"""A day ends with the last full five minutes: so often calls are summed up."""
PATIENCE_SECONDS: Final = 0.5
"""Seconds that a page waits for an answer; a later request finds it in the cache."""

_READERS: Final = 2
_MAX_WAITING: Final = 32

Points = Sequence[float]
"""One value for each minute or hour, the present one last; NaN: no value."""

Found = TypeVar("Found")


@dataclass(frozen=True, kw_only=True)
class History:
    """Call statistics of a function for the last hour."""

    calls: Points
    errors: Points
    """Failed calls."""
    median: Points
    """Median duration of a call in seconds."""
    slow: Points
    """95th percentile of the duration in seconds."""
    instances: Points


def _none() -> list[float]:
    return [0.0] * HOURS


@dataclass
class Hours:
    """Calls of a function in each hour of the last day."""

    calls: list[float] = field(default_factory=_none)
    errors: list[float] = field(default_factory=_none)
    """Failed calls."""


@dataclass(frozen=True, kw_only=True)
class Day:
    """Calls of all functions in the last day."""

    functions: Mapping[str, Hours]
    """Those that were called, by the names of their Kubernetes objects."""
    since: datetime.datetime | None = None
    """When counting began, if that was in this day."""


class CallHistory(Protocol):
    """Source of call statistics. A method takes seconds at most."""

    def history(self, function: FunctionId) -> History:
        """Return a function's history, also if it was never called. Raises PlatformError."""

    def day(self) -> Day:
        """Return the last day of all functions. Raises PlatformError."""

    def close(self) -> None:
        """Release connections; the source cannot be used afterwards."""


class CallStatistics:
    """Caches what a source tells, so that many readers cause few queries. For one event loop."""

    def __init__(self, source: CallHistory, system: System = REAL) -> None:
        self._system = system
        self._source = source
        self._readers = BoundedExecutor(
            _READERS, _MAX_WAITING, "invocation statistics queries are in progress", system
        )
        self._asked: dict[FunctionId | None, _Asked[Any]] = {}
        """By function; None: the day of all."""

    async def of(self, function: FunctionId) -> History:
        """Return a function's history within PATIENCE_SECONDS. Raises PlatformError."""
        return await self._get(function, lambda: self._source.history(function))

    async def day(self) -> Day:
        """Return the last day of all functions within PATIENCE_SECONDS. Raises PlatformError."""
        return await self._get(None, self._source.day)

    def close(self) -> None:
        """Stop all queries; the source stays open."""
        self._readers.close()

    async def _get(self, key: FunctionId | None, read: Callable[[], Found]) -> Found:
        asked: _Asked[Found] | None = self._asked.get(key)
        if asked is None or asked.is_old:
            self._asked = {key: one for key, one in self._asked.items() if not one.is_old}
            known = asked.found if asked else None
            answer = asyncio.create_task(self._readers.run(read))
            asked = self._asked[key] = _Asked(answer, known, self._system)
        await asyncio.wait((asked.answer,), timeout=PATIENCE_SECONDS)
        if asked.answer.done():
            return asked.answer.result()
        if asked.before:
            return asked.before
        raise DependencyUnavailable("invocation statistics are being computed; retry in a few seconds")


class _Asked(Generic[Found]):
    """A query, with the answer to the one before."""

    def __init__(self, answer: asyncio.Task[Found], before: Found | None, system: System) -> None:
        self._system = system
        self.answer = answer
        self.before = before
        self._answered_at = float("inf")
        answer.add_done_callback(self._done)

    @property
    def is_old(self) -> bool:
        """Whether the answer is older than FRESH_SECONDS."""
        return self._system.monotonic() - self._answered_at > FRESH_SECONDS

    @property
    def found(self) -> Found | None:
        """What the query returned; None if it is running or has failed."""
        done = self.answer.done() and not self.answer.cancelled() and self.answer.exception() is None
        return self.answer.result() if done else None

    def _done(self, answer: asyncio.Task[Found]) -> None:
        self._answered_at = self._system.monotonic()
        if not answer.cancelled():
            answer.exception()  # marks the error as read, in case no reader waits any more


# Counts functions' calls where there is no Prometheus, as on the local platform.
#
# Function instances are polled every 10 seconds; counts are kept in memory for an hour, their sums for a day.

ROUND_SECONDS: Final = 10.0
"""Seconds between two polls; shorter than an idle instance lives."""
_MINUTE: Final = 60.0
_SLOTS: Final = 3600 // SLOT_SECONDS
"""Sums of one hour."""

Durations = Mapping[tuple[str, float], int]
"""Calls since the instance's start, by status and upper bound of their duration in seconds."""


class Instance(NamedTuple):
    """Counts of one function instance."""

    function: FunctionId
    pod: str
    durations: Durations


class Instances(Protocol):
    """Reads the counts of all function instances."""

    def look(self) -> Iterable[Instance]:
        """Return the instances that answer. Raises DependencyUnavailable if they cannot be listed."""

    def close(self) -> None:
        """Close all connections."""


@dataclass
class _Span:
    """Calls and pods of a function in one interval."""

    calls: Counter[tuple[str, float]] = field(default_factory=Counter)
    pods: set[str] = field(default_factory=set)


class CallCounter:
    """See CallHistory. One run at a time; histories may be read by any thread."""

    def __init__(
        self, instances: Instances, clock: Callable[[], float] | None = None, system: System = REAL
    ) -> None:
        self._instances = instances
        self._clock = clock or system.time
        self._lock = system.lock()
        self._counted: dict[str, tuple[float, Durations]] = {}
        """By pod, also of pods that did not answer last time, so that no call counts twice."""
        self._spans: dict[FunctionId, deque[tuple[float, _Span]]] = {}
        self._sums = defaultdict[int, Counter[tuple[FunctionId, str]]](Counter)
        """Calls by function and status, for each SLOT_SECONDS of a day."""
        self._began = self._clock()

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Poll all instances once; return how many there are. Raises DependencyUnavailable."""
        found = list(self._instances.look())
        spans = defaultdict[FunctionId, _Span](_Span)
        for one in found:
            spans[one.function].pods.add(one.pod)
            _, before = self._counted.get(one.pod, (0, {}))
            spans[one.function].calls += _growth(before, one.durations)
            self._counted[one.pod] = self._clock(), one.durations
        with self._lock:
            for function, span in spans.items():
                self._spans.setdefault(function, deque()).append((self._clock(), span))
                for (status, bound), count in span.calls.items():
                    if count and math.isinf(bound):
                        self._sums[self._slot()][function, status] += count
            self._forget()
        return len(found)

    def history(self, function: FunctionId) -> History:
        minutes = [_Span() for _ in range(MINUTES)]
        now = self._clock()
        with self._lock:
            for moment, span in self._spans.get(function, ()):
                age = int((now - moment) / _MINUTE)
                if age < MINUTES:
                    minutes[-1 - age].calls += span.calls
                    minutes[-1 - age].pods |= span.pods
        return History(
            calls=[sum(_all(one.calls, math.inf)) for one in minutes],
            errors=[one.calls["error", math.inf] for one in minutes],
            median=[quantile(0.5, one.calls) for one in minutes],
            slow=[quantile(0.95, one.calls) for one in minutes],
            instances=[len(one.pods) for one in minutes],
        )

    def day(self) -> Day:
        functions = defaultdict[str, Hours](Hours)
        with self._lock:
            for slot, sums in self._sums.items():
                hour = HOURS - 1 - (self._slot() - slot) // _SLOTS
                for (function, status), count in sums.items() if hour >= 0 else ():
                    own = functions[function.name]
                    own.calls[hour] += count
                    own.errors[hour] += count if status == "error" else 0
        began = datetime.datetime.fromtimestamp(self._began, datetime.UTC)
        return Day(functions=functions, since=began if self._clock() - self._began < HOURS * 3600 else None)

    def close(self) -> None:
        self._instances.close()

    def _slot(self) -> int:
        return int(self._clock() // SLOT_SECONDS)

    def _forget(self) -> None:
        oldest = self._clock() - MINUTES * _MINUTE
        self._counted = {pod: one for pod, one in self._counted.items() if one[0] >= oldest}
        for function, spans in list(self._spans.items()):
            while spans and spans[0][0] < oldest:
                spans.popleft()
            if not spans:
                del self._spans[function]
        for slot in [slot for slot in self._sums if slot <= self._slot() - HOURS * _SLOTS]:
            del self._sums[slot]


def _growth(before: Durations, now: Durations) -> Counter[tuple[str, float]]:
    """Return the calls since the last poll; a restarted instance counts from zero."""
    began_again = any(now.get(key, 0) < count for key, count in before.items())
    return Counter({key: count - (0 if began_again else before.get(key, 0)) for key, count in now.items()})


def quantile(level: float, calls: Mapping[tuple[str, float], int]) -> float:
    """Return the quantile of the calls' seconds, interpolated as in Prometheus; NaN without calls."""
    bounds = sorted({bound for _, bound in calls})
    counts = [sum(_all(calls, bound)) for bound in bounds]
    if not counts or not counts[-1]:
        return math.nan
    rank = level * counts[-1]
    for (low, below), (high, count) in pairwise(zip([0.0, *bounds], [0, *counts], strict=True)):
        if count >= rank:
            return low if math.isinf(high) else low + (high - low) * (rank - below) / (count - below)
    return math.nan


def _all(calls: Mapping[tuple[str, float], int], bound: float) -> Iterator[int]:
    """Yield the counts of calls within a bound, for all statuses."""
    return (count for (_, own), count in calls.items() if own == bound)
