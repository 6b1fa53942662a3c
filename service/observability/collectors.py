"""Metrics that are read at each scrape: outbox, durable runs, plans, drift, tasks and failing functions."""

import time
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Final, NamedTuple, TypeVar

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from automation.durable.runs import DurableMetrics
from automation.events.model import FunctionId
from automation.events.outbox_events import Kind as EventKind
from automation.outbox.outbox import OutboxStats
from automation.outbox.sinks import OUTCOMES
from automation.periodic.periodic_tasks import PeriodicTask
from automation.status.health_monitor import HealthMonitor
from components.settings.tenant_quotas import Quota

MAX_SERIES: Final = 200
"""Maximum series per metric. If more functions are failing, the cause is not specific to them."""
FAILING_SECONDS: Final = 300.0
"""How long an event counts as failing after its last attempt.

The failure expires because a later attempt may have succeeded on another replica.
"""

_Numbers = TypeVar("_Numbers")
_MAX_TRACKED_EVENTS: Final = 2000
_LABELS: Final = ("function", "name")
"""Label names: the name of the function's Kubernetes objects, as in its own metrics, and its user-facing
name.
"""


class CallbackCollector(Collector):
    """A collector that calls `read` on each scrape, and converts the result to metrics."""

    def __init__(self, metrics: Callable[[_Numbers], Iterable[Metric]], read: Callable[[], _Numbers]) -> None:
        self._collect: Callable[[], Iterable[Metric]] = lambda: metrics(read())

    def collect(self) -> Iterable[Metric]:
        """Return the current metrics."""
        return self._collect()


def quota_metrics(rejections: Mapping[Quota, int]) -> Iterable[Metric]:
    """Return the number of requests that each quota has rejected. Builds and Jobs are queued instead."""
    text = "Requests rejected because of a tenant's quota, including dry runs."
    family = CounterMetricFamily("knative_lambda_quota_rejections_total", text, labels=["quota"])
    for quota in Quota:
        if quota not in (Quota.BUILDS, Quota.JOBS):
            family.add_metric([quota.value], rejections.get(quota, 0))
    return [family]


def outbox_metrics(stats: OutboxStats) -> Iterable[Metric]:
    """Yield the outbox metrics. Every series of the counter is initialized to zero."""
    text = "Attempts to send an event, by outcome: sent, failed (will be retried), refused (dropped)."
    sent = CounterMetricFamily("knative_lambda_outbox_events", text, labels=("kind", "outcome"))
    for kind in EventKind:
        for outcome in OUTCOMES:
            sent.add_metric((kind.value, outcome), stats.counts.get((kind.value, outcome), 0))
    age = max(0.0, time.time() - stats.oldest.timestamp()) if stats.oldest else 0.0
    yield sent
    yield _gauge("outbox_functions", "Functions with unsent events in their outbox.", stats.waiting)
    yield _gauge("outbox_age_seconds", "Age of the oldest unsent event.", age)


def durable_run_metrics(stats: DurableMetrics) -> Iterable[Metric]:
    """Yield the metrics of durable runs."""
    text = "Durable runs, by outcome: begun, succeeded, failed, timed_out, stopped."
    yield _by_outcome("knative_lambda_durable_runs", text, stats.outcomes)
    text = "Durable runs that were due to resume at least a minute ago and have not resumed."
    yield _gauge("durable_overdue_runs", text, stats.overdue)


def gate_metrics(counts: Mapping[str, int]) -> Iterable[Metric]:
    """Yield the number of plans that required approval."""
    text = (
        "Plans that matched an approval gate, by outcome: parked (pending approval), approved, "
        "expired, rejected."
    )
    yield _by_outcome("knative_lambda_gated_plans", text, counts)


def drift_metrics(counts: Mapping[str, int]) -> Iterable[Metric]:
    """Yield the number of drift checks."""
    text = "Function drift checks, by outcome: clean, drifted, healed (repaired after drifted), failed."
    yield _by_outcome("knative_lambda_drift_checks", text, counts)


def image_metrics(count: int) -> Iterable[Metric]:
    """Yield the number of images that count against ECR's quota."""
    yield _gauge("repository_images", "Images in the ECR repository of functions; 0 without ECR.", count)


def periodic_task_metrics(tasks: Iterable[PeriodicTask]) -> Iterable[Metric]:
    """Yield the failure metrics of this replica's background tasks, with a series for every task."""
    text = "Background task runs that failed, entirely or for some objects."
    runs = CounterMetricFamily("knative_lambda_background_task_failures", text, labels=("task",))
    text = "1 if a background task has failed at least three times in a row, for at least a minute."
    failing = GaugeMetricFamily("knative_lambda_background_task_failing", text, labels=("task",))
    for task in tasks:
        runs.add_metric((task.name,), task.health.failed_runs)
        failing.add_metric((task.name,), task.health.failure is not None)
    yield runs
    yield failing


def failing_function_metrics(health_monitor: HealthMonitor) -> Iterable[Metric]:
    """Yield the per-function failure metrics. Healthy functions have no series."""
    yield _per_function_gauge(
        "failed_calls", "Invocations that failed in the last ten minutes.", health_monitor.failed_calls
    )
    for name, text, functions in (
        ("broken_functions", "1 if the function's revision fails to start.", health_monitor.broken),
        (
            "unknown_functions",
            "1 if the function exists in the cluster but not in the state backend.",
            health_monitor.unknown,
        ),
    ):
        yield _per_function_gauge(name, text, dict.fromkeys(sorted(functions), 1))


def capacity_metrics(functions: Iterable[FunctionId]) -> Iterable[Metric]:
    """Yield a series for each function that waits for capacity."""
    text = "1 if the nodes or a resource quota have no room for an instance of the function."
    yield _per_function_gauge("functions_without_capacity", text, dict.fromkeys(sorted(functions), 1))


def _gauge(name: str, text: str, value: float) -> Metric:
    return GaugeMetricFamily(f"knative_lambda_{name}", text, value=value)


def _by_outcome(name: str, text: str, counts: Mapping[str, int]) -> Metric:
    family = CounterMetricFamily(name, text, labels=("outcome",))
    for outcome, count in counts.items():
        family.add_metric((outcome,), count)
    return family


def _per_function_gauge(name: str, text: str, values: Mapping[FunctionId, int]) -> Metric:
    family = GaugeMetricFamily(f"knative_lambda_{name}", text, labels=_LABELS)
    for function, value in islice(values.items(), MAX_SERIES):
        family.add_metric((function.name, str(function)), value)
    return family


class EventKey(NamedTuple):
    """Events of one type for one function."""

    event_type: str
    function: FunctionId | None


class FailingEvents(Collector):
    """Tracks events that failed because of the platform and will be retried. Not thread-safe."""

    def __init__(self) -> None:
        self._failed: OrderedDict[int, tuple[EventKey, float]] = OrderedDict()
        """The kind and time of the last attempt, by the hash of source and ID, oldest first."""
        self._kinds: set[EventKey] = set()
        """The kinds whose latest event failed."""

    def record_failure(self, event: tuple[str, str], kind: EventKey) -> bool:
        """Record a failed attempt of the event with this source and ID.

        Return True if this is the event's first failure.
        """
        key = hash((event, kind))
        is_first = self._failed.pop(key, None) is None
        self._failed[key] = kind, time.monotonic()
        self._kinds.add(kind)
        if len(self._failed) > _MAX_TRACKED_EVENTS:
            self._failed.popitem(last=False)
        if len(self._kinds) > 2 * _MAX_TRACKED_EVENTS:
            self._kinds &= {kind for kind, _ in self._failed.values()}
        return is_first

    def record_success(self, kind: EventKey) -> None:
        """Record that an event of this kind was processed."""
        self._kinds.discard(kind)

    def collect(self) -> Iterable[Metric]:
        """Return the current metric."""
        family = GaugeMetricFamily(
            "knative_lambda_failing_events",
            "Events that failed in the last five minutes, unless a later event of the same kind succeeded.",
            labels=("event_type", *_LABELS),
        )
        since = time.monotonic() - FAILING_SECONDS
        counts = Counter(
            kind for kind, failed_at in self._failed.values() if failed_at > since and kind in self._kinds
        )
        for (event_type, function), count in counts.most_common(MAX_SERIES):
            family.add_metric(
                (event_type, *((function.name, str(function)) if function else ("", ""))), count
            )
        yield family
