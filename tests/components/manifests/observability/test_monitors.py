"""What is scraped and traced. In tests/alerts Prometheus itself scrapes so."""

import pytest
import yaml

from components.manifests.observability import telemetry
from components.manifests.observability.dashboards.config_maps import FOLDER
from components.manifests.observability.objectives import PERIOD
from tests.components.declaring import ROOT, environment, having
from tests.components.facts import at, labels, that, variables


def test_what_watches_is_declared_where_it_is_wanted_with_the_labels_that_are_looked_for():
    made = having(observabilityLabels="release=kps, team=a", observabilityDashboardLabels="dashboards=yes")
    assert "observability" in having(environment="local", observabilityEnabled="true")
    assert "observability" not in having(observabilityEnabled="false")
    for name in (name for _, name, parent in made.identities() if parent == "platform-observability"):
        wanted = {"dashboards": "yes"} if name.endswith("dashboard") else {"release": "kps", "team": "a"}
        assert made[name]["metadata"]["labels"] == labels("observability") | wanted


def test_the_values_for_kube_prometheus_stack_keep_what_objectives_look_back_on_and_know_the_folder():
    values = yaml.safe_load((ROOT / "stacks/monitoring.yaml").read_text())
    assert values["prometheus"]["prometheusSpec"]["retention"] == PERIOD
    assert values["grafana"]["sidecar"]["dashboards"]["folderAnnotation"] in FOLDER


@pytest.mark.parametrize("program", ["service", "dead-letters", "consumer"])
def test_programs_of_the_platform_are_scraped_every_half_minute(program):
    that(having(eventingDelivery="amqp")[f"observability-{program}-monitor"]).has(f"""
        spec selector matchLabels: {labels(program)}
        spec endpoints: [{{port: http, path: /metrics, interval: 30s}}]
    """)


def test_a_function_is_scraped_on_its_own_port_and_cannot_pass_its_series_off_as_anothers():
    """What it says of itself is dropped, and of its metrics only the wrapper's are taken, up to a limit."""
    spec = environment()["observability-functions-monitor"]["spec"]
    (endpoint,) = spec["podMetricsEndpoints"]
    pod = "__meta_kubernetes_pod"
    assert (spec["selector"]["matchLabels"], spec["sampleLimit"]) == (labels("function"), 100)
    that(endpoint).has(f"""
        port: user-port
        path: /metrics
        interval: 15s
        honorLabels: null
        relabelings:
            - {{sourceLabels: [{pod}_label_serving_knative_dev_service], targetLabel: function}}
            - sourceLabels: [{pod}_label_third_party_id, {pod}_label_parser_id]
              separator: /
              targetLabel: name
            - {{sourceLabels: [{pod}_label_serving_knative_dev_revision], targetLabel: revision}}
            - sourceLabels: [{pod}_annotation_build_notifi_network_metrics_path]
              regex: (.+)
              targetLabel: __metrics_path__
            - {{action: labeldrop, regex: endpoint|container}}
        metricRelabelings:
            - {{action: keep, sourceLabels: [__name__], regex: knative_lambda_function_.+}}
            - {{action: labeldrop, regex: exported_.+}}
    """)


def test_rabbitmq_is_asked_for_its_nodes_and_queues_and_with_tls_has_to_prove_its_name():
    """Its operator gives its Service one of two ports."""
    secure = environment()["observability-rabbitmq-monitor"]
    plain = having(tlsEnabled="false")["observability-rabbitmq-monitor"]
    trusted = {"ca": {"secret": {"name": "rabbitmq-cluster-dev-tls", "key": "ca.crt"}}}
    trusted["serverName"] = "rabbitmq-cluster-dev.rabbitmq-dev.svc"
    assert at(secure, "spec", "endpoints", "*", "tlsConfig") == [trusted, trusted]
    assert having(tlsOnly="true")["observability-rabbitmq-monitor"]["spec"] == secure["spec"]
    that(plain).has("spec endpoints * port: [prometheus, prometheus]")
    that(secure).has("""
        spec namespaceSelector: {matchNames: [rabbitmq-dev]}
        spec selector matchLabels app.kubernetes.io/name: rabbitmq-cluster-dev
        spec endpoints * path: [/metrics, /metrics/detailed]
        spec endpoints * port: [prometheus-tls, prometheus-tls]
        spec endpoints * scheme: [https, https]
        spec endpoints 1 params: {family: [queue_coarse_metrics, queue_consumer_count]}
    """)


def test_the_service_and_functions_are_told_where_traces_go():
    made = having("observabilityOtlpEndpoint", observabilityTraceRatio="0.1")
    told = variables(made.pod("service")["containers"][0])
    assert [*told].index("OTEL_POD_NAME") < [*told].index("OTEL_RESOURCE_ATTRIBUTES"), "which refers to it"
    assert "OTLP" not in str(environment().pod("service"))
    that(told).has("""
        OTEL_POD_NAME fieldRef: {apiVersion: v1, fieldPath: metadata.name}
        OTEL_SERVICE_NAME: knative-lambda-builder
        OTEL_EXPORTER_OTLP_ENDPOINT: http://alloy.observability.svc:4317
        OTEL_EXPORTER_OTLP_PROTOCOL: grpc
        OTEL_TRACES_EXPORTER: otlp
        OTEL_METRICS_EXPORTER: none
        OTEL_LOGS_EXPORTER: none
        OTEL_PROPAGATORS: tracecontext,baggage
        OTEL_TRACES_SAMPLER: parentbased_traceidratio
        OTEL_TRACES_SAMPLER_ARG: "0.1"
        FUNCTION_OTLP_ENDPOINT: http://alloy.observability.svc:4318
        FUNCTION_TRACE_RATIO: "0.1"
    """)
    assert at(made.pod("service"), "containers", "0", "env", "OTEL_RESOURCE_ATTRIBUTES", "value") == (
        "service.namespace=knative-lambda,deployment.environment=dev,"
        "k8s.namespace.name=knative-lambda-dev,k8s.pod.name=$(OTEL_POD_NAME)"
    )


def test_the_collectors_port_tells_its_protocol():
    url = "https://otlp.test:4318"
    told = telemetry.environment(service="s", environment="dev", namespace="n", endpoint=url, trace_ratio=1.0)
    that(told).has('{OTEL_EXPORTER_OTLP_PROTOCOL value: http/protobuf, OTEL_TRACES_SAMPLER_ARG value: "1"}')
    assert telemetry.of_functions(url, 1)["FUNCTION_OTLP_ENDPOINT"] == url
