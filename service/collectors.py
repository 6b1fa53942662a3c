"""Metrics of the outbox, durable runs, plans and drift, which are read at each scrape."""

import datetime
from collections.abc import Callable, Iterable, Mapping

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from automation.durable.runs import Numbers
from automation.events.model import Kind
from automation.outbox.outbox import OUTCOMES, OutboxStats


class OutboxMetrics(Collector):
    """Collects the outbox's numbers; `clock` returns the time with a time zone."""

    def __init__(self, numbers: Callable[[], OutboxStats], clock: Callable[[], datetime.datetime]) -> None:
        self._numbers = numbers
        self._clock = clock

    def collect(self) -> Iterable[Metric]:
        """Return the current metrics; every series of the counter exists from the start."""
        numbers = self._numbers()
        sent = CounterMetricFamily(
            "knative_lambda_outbox_events",
            "Attempts to send an event, by outcome: sent, failed (will be repeated), refused (given up).",
            labels=("kind", "outcome"),
        )
        for kind in Kind:
            for outcome in OUTCOMES:
                sent.add_metric((kind.value, outcome), numbers.counts.get((kind.value, outcome), 0))
        age = (self._clock() - numbers.oldest).total_seconds() if numbers.oldest else 0.0
        yield sent
        yield GaugeMetricFamily(
            "knative_lambda_outbox_functions",
            "Functions with events that could not be sent yet.",
            value=numbers.waiting,
        )
        yield GaugeMetricFamily(
            "knative_lambda_outbox_age_seconds", "Age of the oldest event among them.", value=max(0.0, age)
        )


class DurableMetrics(Collector):
    """Collects the numbers of durable runs."""

    def __init__(self, numbers: Callable[[], Numbers]) -> None:
        self._numbers = numbers

    def collect(self) -> Iterable[Metric]:
        """Return the current metrics."""
        numbers = self._numbers()
        text = "Runs of durable functions, by outcome: begun, succeeded, failed, timed_out, stopped."
        yield _by_outcome("knative_lambda_durable_runs", text, numbers.outcomes)
        yield GaugeMetricFamily(
            "knative_lambda_durable_overdue_runs",
            "Runs that were to go on a minute ago or earlier, and have not.",
            value=numbers.overdue,
        )
        yield GaugeMetricFamily(
            "knative_lambda_durable_storage_unsafe",
            "1: the storage lets several writers create the same object, so that runs may lose steps.",
            value=numbers.is_storage_unsafe,
        )


class _Counted(Collector):
    """Collects numbers by outcome, as `counts` returns them; every series exists from the start."""

    name: str
    text: str

    def __init__(self, counts: Callable[[], Mapping[str, int]]) -> None:
        self._counts = counts

    def collect(self) -> Iterable[Metric]:
        yield _by_outcome(self.name, self.text, self._counts())


class ApprovalMetrics(_Counted):
    """Collects the number of plans that needed approval."""

    name = "knative_lambda_gated_plans"
    text = "Plans that tripped a gate, by outcome: parked, approved, expired, rejected."


class DriftMetrics(_Counted):
    """Collects the number of drift checks."""

    name = "knative_lambda_drift_checks"
    text = "Drift checks of functions, by outcome: clean, drifted, healed (after drifted), failed."


def _by_outcome(name: str, text: str, counts: Mapping[str, int]) -> Metric:
    found = CounterMetricFamily(name, text, labels=("outcome",))
    for outcome, count in counts.items():
        found.add_metric((outcome,), count)
    return found
