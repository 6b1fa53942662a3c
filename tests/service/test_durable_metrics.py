"""Metrics of durable runs."""

from prometheus_client import CollectorRegistry

from automation.durable.runs import Numbers
from service.collectors import DurableMetrics


def test_runs_are_counted_by_outcome_beside_what_is_wrong_at_present():
    found = CollectorRegistry()
    found.register(DurableMetrics(lambda: Numbers({"begun": 3, "failed": 1}, 2, is_storage_unsafe=True)))

    assert found.get_sample_value("knative_lambda_durable_runs_total", {"outcome": "begun"}) == 3
    assert found.get_sample_value("knative_lambda_durable_overdue_runs") == 2
    assert found.get_sample_value("knative_lambda_durable_storage_unsafe") == 1
