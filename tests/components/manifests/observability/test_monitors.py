import pytest

from components.manifests.metadata import platform_labels
from components.manifests.observability import monitors
from tests.components.declaring import environment
from tests.components.examples import SCOPE


@pytest.mark.parametrize(
    ("keys", "port"),
    [
        ({"tlsEnabled": "false"}, "prometheus"),
        ({}, "prometheus-tls"),
        ({"tlsOnly": "true"}, "prometheus-tls"),
    ],
)
def test_metrics_are_read_from_the_port_that_rabbitmqs_service_has(keys, port):
    """Its operator gives it one of the two: the latter wherever there is TLS."""
    spec = environment(**keys).inputs("platform-observability-rabbitmq-monitor")["spec"]

    assert {endpoint["port"] for endpoint in spec["endpoints"]} == {port}


def test_the_consumer_is_scraped_by_prometheus(over_amqp):
    monitor = environment(eventingDelivery="amqp", observabilityEnabled="true").inputs(
        "platform-observability-consumer-monitor"
    )

    assert monitor["spec"]["selector"] == {"matchLabels": platform_labels("consumer")}


def test_the_service_and_the_handler_of_dead_letters_are_scraped_every_half_minute(watching):
    for role, component in (("service", "service"), ("dead-letters", "dead-letters")):
        spec = watching.inputs(f"watching-{role}-monitor")["spec"]
        assert spec["selector"]["matchLabels"] == platform_labels(component)
        assert spec["endpoints"] == [{"port": "http", "path": "/metrics", "interval": "30s"}]


def test_functions_are_scraped_on_their_own_port_every_quarter_of_a_minute(watching):
    spec = watching.inputs("watching-functions-monitor")["spec"]

    (endpoint,) = spec["podMetricsEndpoints"]
    assert (endpoint["port"], endpoint["path"], endpoint["interval"]) == ("user-port", "/metrics", "15s")
    assert spec["selector"]["matchLabels"] == platform_labels("function")


def test_a_function_cannot_pass_its_series_off_as_anothers(watching):
    """What it says of itself is dropped, and of its metrics only the wrapper's are taken, up to a limit."""
    spec = watching.inputs("watching-functions-monitor")["spec"]
    (endpoint,) = spec["podMetricsEndpoints"]

    assert "honorLabels" not in endpoint
    assert endpoint["relabelings"][0]["targetLabel"] == "function"
    assert {
        "sourceLabels": ["__meta_kubernetes_pod_annotation_build_notifi_network_metrics_path"],
        "regex": "(.+)",
        "targetLabel": "__metrics_path__",
    } in endpoint["relabelings"]
    assert endpoint["metricRelabelings"] == [
        {"action": "keep", "sourceLabels": ["__name__"], "regex": "knative_lambda_function_.+"},
        {"action": "labeldrop", "regex": "exported_.+"},
    ]
    assert spec["sampleLimit"] == 100


def test_rabbitmq_is_asked_for_its_nodes_and_for_each_queue(watching):
    spec = watching.inputs("watching-rabbitmq-monitor")["spec"]

    assert spec["namespaceSelector"] == {"matchNames": ["rabbitmq-dev"]}
    assert spec["selector"]["matchLabels"]["app.kubernetes.io/name"] == "rabbitmq-cluster-dev"
    assert [endpoint["path"] for endpoint in spec["endpoints"]] == ["/metrics", "/metrics/detailed"]
    assert {endpoint["port"] for endpoint in spec["endpoints"]} == {"prometheus"}
    assert spec["endpoints"][1]["params"] == {"family": ["queue_coarse_metrics", "queue_consumer_count"]}


def test_rabbitmq_with_tls_is_asked_over_tls_and_has_to_prove_its_name():
    endpoints = monitors.monitors(SCOPE, "ns", {}, "rabbitmq-ca")["rabbitmq"]["spec"]["endpoints"]

    for endpoint in endpoints:
        assert (endpoint["port"], endpoint["scheme"]) == ("prometheus-tls", "https")
        assert endpoint["tlsConfig"] == {
            "ca": {"secret": {"name": "rabbitmq-ca", "key": "ca.crt"}},
            "serverName": "rabbitmq-cluster-dev.rabbitmq-dev.svc",
        }
