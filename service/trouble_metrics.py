"""Metrics that name functions in trouble, read at each scrape. Others have no series."""

import time
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Final, NamedTuple

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from automation.background.troubles import Troubles
from automation.events.model import FunctionId

MAX_NAMED: Final = 200
"""Series of one metric. Where more functions are in trouble, it is not their own."""
FAILING_SECONDS: Final = 300.0
"""How long an event counts as failing after its last try; a success may have gone to another replica."""

_REMEMBERED: Final = 2000
_LABELS: Final = ("function", "name")
"""The name of a function's objects, as its own metrics have it, and the one that people use."""


class TroubleMetrics(Collector):
    """Collects what `troubles` has found."""

    def __init__(self, troubles: Troubles) -> None:
        self._troubles = troubles

    def collect(self) -> Iterable[Metric]:
        """Return the current metrics."""
        found = self._troubles
        yield _named("failed_calls", "Calls that failed in the last ten minutes.", found.failed_calls)
        for name, text, functions in (
            ("broken_functions", "1: its revision does not start.", found.broken),
            ("unknown_functions", "1: it is in the cluster, and not in the state.", found.unknown),
        ):
            yield _named(name, text, dict.fromkeys(sorted(functions), 1))


def _named(name: str, text: str, values: Mapping[FunctionId, int]) -> Metric:
    family = GaugeMetricFamily(f"knative_lambda_{name}", text, labels=_LABELS)
    for function, value in islice(values.items(), MAX_NAMED):
        family.add_metric((function.name, str(function)), value)
    return family


class Kind(NamedTuple):
    """Events of one type for one function."""

    event_type: str
    function: FunctionId | None


class FailingEvents(Collector):
    """Remembers events that failed by the platform's fault, which come again. For one event loop."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._failed: OrderedDict[int, tuple[Kind, float]] = OrderedDict()
        """Kind and time of the last try, by the hash of source and id; the oldest first."""
        self._kinds: set[Kind] = set()
        """Those whose last event has failed."""

    def fail(self, event: tuple[str, str], kind: Kind) -> bool:
        """Note a failed try of the event with this source and id; return whether it is its first."""
        key = hash((event, kind))
        is_first = self._failed.pop(key, None) is None
        self._failed[key] = kind, self._clock()
        self._kinds.add(kind)
        if len(self._failed) > _REMEMBERED:
            self._failed.popitem(last=False)
        if len(self._kinds) > 2 * _REMEMBERED:
            self._kinds &= {kind for kind, _ in self._failed.values()}
        return is_first

    def succeed(self, kind: Kind) -> None:
        """Note that events of a kind are carried out."""
        self._kinds.discard(kind)

    def collect(self) -> Iterable[Metric]:
        """Return the current metric."""
        family = GaugeMetricFamily(
            "knative_lambda_failing_events",
            "Events that failed in the last five minutes, unless a later one of the kind has succeeded.",
            labels=("event_type", *_LABELS),
        )
        since = self._clock() - FAILING_SECONDS
        counts = Counter(kind for kind, at in self._failed.values() if at > since and kind in self._kinds)
        for (event_type, function), count in counts.most_common(MAX_NAMED):
            family.add_metric(
                (event_type, *((function.name, str(function)) if function else ("", ""))), count
            )
        yield family
