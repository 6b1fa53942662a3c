"""Metrics that are read at each scrape: outbox, durable runs, plans, drift, tasks and failing functions."""

import time
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Final, NamedTuple, TypeVar

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from automation.background.troubles import HealthMonitor
from automation.durable.runs import DurableMetrics
from automation.events.model import FunctionId
from automation.events.model import Kind as EventKind
from automation.outbox.outbox import OUTCOMES, OutboxStats
from automation.periodic_tasks import PeriodicTask

MAX_NAMED: Final = 200
"""Series of one metric. Where more functions are in trouble, it is not their own."""
FAILING_SECONDS: Final = 300.0
"""How long an event counts as failing after its last try; a success may have gone to another replica."""

_Numbers = TypeVar("_Numbers")
_REMEMBERED: Final = 2000
_LABELS: Final = ("function", "name")
"""The name of a function's objects, as its own metrics have it, and the one that people use."""


class Scraped(Collector):
    """Collects what one of the functions below makes of the numbers that `read` returns."""

    def __init__(self, metrics: Callable[[_Numbers], Iterable[Metric]], read: Callable[[], _Numbers]) -> None:
        self._collect: Callable[[], Iterable[Metric]] = lambda: metrics(read())

    def collect(self) -> Iterable[Metric]:
        """Return the current metrics."""
        return self._collect()


def of_outbox(numbers: OutboxStats) -> Iterable[Metric]:
    """Yield the outbox's metrics; every series of the counter exists from the start."""
    text = "Attempts to send an event, by outcome: sent, failed (will be retried), refused (dropped)."
    sent = CounterMetricFamily("knative_lambda_outbox_events", text, labels=("kind", "outcome"))
    for kind in EventKind:
        for outcome in OUTCOMES:
            sent.add_metric((kind.value, outcome), numbers.counts.get((kind.value, outcome), 0))
    age = max(0.0, time.time() - numbers.oldest.timestamp()) if numbers.oldest else 0.0
    yield sent
    yield _gauge("outbox_functions", "Functions with unsent events in their outbox.", numbers.waiting)
    yield _gauge("outbox_age_seconds", "Age of the oldest unsent event.", age)


def of_durable_runs(numbers: DurableMetrics) -> Iterable[Metric]:
    """Yield the metrics of durable runs."""
    text = "Durable runs, by outcome: begun, succeeded, failed, timed_out, stopped."
    yield _by_outcome("knative_lambda_durable_runs", text, numbers.outcomes)
    text = "Durable runs that were due to resume at least a minute ago and have not resumed."
    yield _gauge("durable_overdue_runs", text, numbers.overdue)
    text = "1 if the storage lets several writers create the same object, so that runs can lose steps."
    yield _gauge("durable_storage_unsafe", text, numbers.is_storage_unsafe)


def of_gates(counts: Mapping[str, int]) -> Iterable[Metric]:
    """Yield the number of plans that needed approval."""
    text = (
        "Plans that matched an approval gate, by outcome: parked (pending approval), approved, "
        "expired, rejected."
    )
    yield _by_outcome("knative_lambda_gated_plans", text, counts)


def of_drift(counts: Mapping[str, int]) -> Iterable[Metric]:
    """Yield the number of drift checks."""
    text = "Function drift checks, by outcome: clean, drifted, healed (repaired after drifted), failed."
    yield _by_outcome("knative_lambda_drift_checks", text, counts)


def of_periodic_tasks(tasks: Iterable[PeriodicTask]) -> Iterable[Metric]:
    """Yield the failures of this replica's background tasks; every task has its series from the start."""
    text = "Background task runs that failed, entirely or for some objects."
    runs = CounterMetricFamily("knative_lambda_background_task_failures", text, labels=("task",))
    text = "1 if a background task has failed at least three times in a row, for at least a minute."
    failing = GaugeMetricFamily("knative_lambda_background_task_failing", text, labels=("task",))
    for task in tasks:
        runs.add_metric((task.name,), task.health.failed_runs)
        failing.add_metric((task.name,), task.health.failure is not None)
    yield runs
    yield failing


def of_troubles(found: HealthMonitor) -> Iterable[Metric]:
    """Yield the metrics that name functions in trouble. Others have no series."""
    yield _named("failed_calls", "Invocations that failed in the last ten minutes.", found.failed_calls)
    for name, text, functions in (
        ("broken_functions", "1 if the function's revision fails to start.", found.broken),
        (
            "unknown_functions",
            "1 if the function exists in the cluster but not in the state backend.",
            found.unknown,
        ),
    ):
        yield _named(name, text, dict.fromkeys(sorted(functions), 1))


def _gauge(name: str, text: str, value: float) -> Metric:
    return GaugeMetricFamily(f"knative_lambda_{name}", text, value=value)


def _by_outcome(name: str, text: str, counts: Mapping[str, int]) -> Metric:
    found = CounterMetricFamily(name, text, labels=("outcome",))
    for outcome, count in counts.items():
        found.add_metric((outcome,), count)
    return found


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
            "Events that failed in the last five minutes, unless a later event of the same kind succeeded.",
            labels=("event_type", *_LABELS),
        )
        since = self._clock() - FAILING_SECONDS
        counts = Counter(kind for kind, at in self._failed.values() if at > since and kind in self._kinds)
        for (event_type, function), count in counts.most_common(MAX_NAMED):
            family.add_metric(
                (event_type, *((function.name, str(function)) if function else ("", ""))), count
            )
        yield family
