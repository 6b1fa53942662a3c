"""Tests that Prometheus scrapes every RabbitMQ metric that dashboards and alerts use."""

import pytest

from components.manifests.observability.dashboards.panels import LOKI
from components.manifests.observability.monitors import monitors
from components.manifests.observability.prometheus_rules import alerts
from tests.alerts import prometheus
from tests.components.examples import SCOPE
from tests.components.manifests.observability.dashboard_queries import dashboard_queries
from tests.components.manifests.observability.promql import selectors
from tests.support.waiting import eventually


@pytest.mark.parametrize("ca_secret", ["", "rabbitmq-ca"], ids=["without TLS", "with TLS"])
def test_all_queried_metrics_exist(rabbit, vhost, tmp_path, ca_secret, replica):
    replica()  # An alert selects one of the consumer's queues.
    queries = [query for _, source, query in dashboard_queries() if source != LOKI]
    all_selectors = {
        selector
        for query in (*queries, *(alert.when for alert in alerts(SCOPE)))
        for selector in selectors(query)
    }
    wanted = [
        selector for selector in all_selectors if selector.value("namespace") == SCOPE.rabbitmq_namespace
    ]
    monitor = monitors(SCOPE, SCOPE.namespace, {}, ca_secret)["rabbitmq"]
    ports = {"prometheus": rabbit.metrics_port, "prometheus-tls": rabbit.metrics_tls_port}
    (port,) = {ports[endpoint["port"]] for endpoint in monitor["spec"]["endpoints"]}
    node = {"namespace": SCOPE.rabbitmq_namespace, "job": SCOPE.rabbitmq_cluster}
    scraped = [*prometheus.scrapes(monitor, 10, rabbit.metrics_authority)]

    with prometheus.running(tmp_path / "prometheus", scraped) as watching:
        watching.discover(monitor, {f"{rabbit.host}:{port}": node})

        assert len(wanted) >= 6
        eventually(lambda: all(watching.find(str(selector)) for selector in wanted), seconds=120)
