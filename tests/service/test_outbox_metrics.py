"""Metrics of the outbox."""

import datetime

from prometheus_client import CollectorRegistry

from automation.outbox.outbox import OutboxStats
from service.collectors import OutboxMetrics

NOW = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC)


def registry(numbers):
    registry = CollectorRegistry()
    registry.register(OutboxMetrics(lambda: numbers, lambda: NOW))
    return registry


def test_deliveries_are_counted_by_kind_and_outcome_from_zero():
    found = registry(OutboxStats({("lifecycle", "sent"): 3}, 0, None))

    def value(kind, outcome):
        labels = {"kind": kind, "outcome": outcome}
        return found.get_sample_value("knative_lambda_outbox_events_total", labels)

    assert (value("lifecycle", "sent"), value("audit", "refused")) == (3, 0)
    assert found.get_sample_value("knative_lambda_outbox_age_seconds") == 0


def test_waiting_events_are_measured_with_their_age():
    found = registry(OutboxStats({}, 2, NOW - datetime.timedelta(seconds=90)))

    assert found.get_sample_value("knative_lambda_outbox_functions") == 2
    assert found.get_sample_value("knative_lambda_outbox_age_seconds") == 90
