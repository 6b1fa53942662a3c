"""Tests for scrape and tracing configuration, including queries against a real Prometheus."""

import asyncio

import httpx
import pytest
import uvicorn
import yaml

from components.manifests.observability import telemetry
from components.manifests.observability.dashboards.config_maps import FOLDER
from components.manifests.observability.dashboards.panels import LOKI
from components.manifests.observability.monitors import monitors
from components.manifests.observability.objectives import CALLS, PERIOD
from components.manifests.observability.prometheus_rules import groups
from tests.alerts.prometheus import running, scrapes
from tests.components.examples import SCOPE
from tests.components.manifest_assertions import at, labels, that, variables
from tests.components.manifests.observability.conftest import Recorder, application, send_everything
from tests.components.manifests.observability.dashboard_queries import dashboard_queries
from tests.components.manifests.observability.promql import selectors, substitute_variables
from tests.components.pulumi_mocks import ROOT, environment, environment_with
from tests.support.waiting import eventually_async


def test_observability_resources_have_configured_labels():
    declared = environment_with(
        observabilityLabels="release=kps, team=a", observabilityDashboardLabels="dashboards=yes"
    )
    assert "observability" in environment_with(environment="local", observabilityEnabled="true")
    assert "observability" not in environment_with(observabilityEnabled="false")
    for name in (name for _, name, parent in declared.identities() if parent == "platform-observability"):
        wanted = {"dashboards": "yes"} if name.endswith("dashboard") else {"release": "kps", "team": "a"}
        assert declared[name]["metadata"]["labels"] == labels("observability") | wanted


def test_prometheus_stack_values_match_retention_and_folder():
    values = yaml.safe_load((ROOT / "stacks/monitoring.yaml").read_text())
    assert values["prometheus"]["prometheusSpec"]["retention"] == PERIOD
    assert values["grafana"]["sidecar"]["dashboards"]["folderAnnotation"] in FOLDER


@pytest.mark.parametrize("program", ["service", "dead-letters", "consumer"])
def test_platform_is_scraped_every_30_seconds(program):
    that(environment_with(eventingDelivery="amqp")[f"observability-{program}-monitor"]).has(f"""
        spec selector matchLabels: {labels(program)}
        spec endpoints: [{{port: http, path: /metrics, interval: 30s}}]
    """)


def test_function_cannot_spoof_metric_labels():
    """Labels set by the function are dropped. Only wrapper metrics are kept, up to a limit."""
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


def test_rabbitmq_monitor_endpoints_and_tls():
    """The RabbitMQ operator gives the Service one of two ports."""
    secure = environment()["observability-rabbitmq-monitor"]
    plain = environment_with(tlsEnabled="false")["observability-rabbitmq-monitor"]
    trusted = {"ca": {"secret": {"name": "rabbitmq-cluster-dev-tls", "key": "ca.crt"}}}
    trusted["serverName"] = "rabbitmq-cluster-dev.rabbitmq-dev.svc"
    assert at(secure, "spec", "endpoints", "*", "tlsConfig") == [trusted, trusted]
    assert environment_with(tlsOnly="true")["observability-rabbitmq-monitor"]["spec"] == secure["spec"]
    that(plain).has("spec endpoints * port: [prometheus, prometheus]")
    that(secure).has("""
        spec namespaceSelector: {matchNames: [rabbitmq-dev]}
        spec selector matchLabels app.kubernetes.io/name: rabbitmq-cluster-dev
        spec endpoints * path: [/metrics, /metrics/detailed]
        spec endpoints * port: [prometheus-tls, prometheus-tls]
        spec endpoints * scheme: [https, https]
        spec endpoints 1 params: {family: [queue_coarse_metrics, queue_consumer_count]}
    """)


def test_tracing_variables_are_set():
    declared = environment_with("observabilityOtlpEndpoint", observabilityTraceRatio="0.1")
    env = variables(declared.pod("service")["containers"][0])
    assert [*env].index("OTEL_POD_NAME") < [*env].index("OTEL_RESOURCE_ATTRIBUTES"), "which refers to it"
    assert "OTLP" not in str(environment().pod("service"))
    that(env).has("""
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
    assert at(declared.pod("service"), "containers", "0", "env", "OTEL_RESOURCE_ATTRIBUTES", "value") == (
        "service.namespace=knative-lambda,deployment.environment=dev,"
        "k8s.namespace.name=knative-lambda-dev,k8s.pod.name=$(OTEL_POD_NAME)"
    )


def test_collector_port_selects_protocol():
    url = "https://otlp.test:4318"
    env = telemetry.environment(service="s", environment="dev", namespace="n", endpoint=url, trace_ratio=1.0)
    that(env).has('{OTEL_EXPORTER_OTLP_PROTOCOL value: http/protobuf, OTEL_TRACES_SAMPLER_ARG value: "1"}')
    assert telemetry.control_plane_tracing_variables(url, 1)["FUNCTION_OTLP_ENDPOINT"] == url


POD = {"namespace": SCOPE.namespace, "pod": "p", "container": "c", "endpoint": "http"}
OF_A_FUNCTION = {
    "__meta_kubernetes_pod_label_serving_knative_dev_service": "lambda-a-b",
    "__meta_kubernetes_pod_label_serving_knative_dev_revision": "lambda-a-b-00001",
    "__meta_kubernetes_pod_label_third_party_id": "a",
    "__meta_kubernetes_pod_label_parser_id": "b",
}


@pytest.fixture
async def service():
    """Run the control plane on loopback. Yield a client and the recording automation."""
    automation = Recorder()
    # By default, uvicorn and httpx both close an idle connection after 5 seconds, so a request could race it.
    options = {"port": 0, "lifespan": "off", "log_config": None, "timeout_keep_alive": 600}
    server = uvicorn.Server(uvicorn.Config(application(automation), **options))
    serving = asyncio.create_task(server.serve())
    await eventually_async(lambda: server.started)
    port = server.servers[0].sockets[0].getsockname()[1]
    async with httpx.AsyncClient(base_url=f"http://127.0.0.1:{port}") as client:
        yield client, automation
    server.should_exit = server.force_exit = True
    await serving


@pytest.fixture
def prometheus(service, function, tmp_path):
    """Run a Prometheus that scrapes both targets and evaluates all rules every second."""
    watched = monitors(SCOPE, SCOPE.namespace, {})
    scraped = [*scrapes(watched["service"], 30), *scrapes(watched["functions"], 15)]
    rules = [{**each, "interval": "1s"} for each in groups(SCOPE)]
    with running(tmp_path / "prometheus", scraped, rules) as made:
        made.discover(watched["service"], {service[0].base_url.netloc.decode(): POD})
        made.discover(watched["functions"], {f"127.0.0.1:{function.port}": POD | OF_A_FUNCTION})
        yield made


async def test_panels_show_what_is_scraped(prometheus, service, function, service_series, function_series):
    """Other tests use static series. Here, series pass through the monitors' limits and relabeling."""
    scraped = {*service_series, *function_series, CALLS, "up"}
    asked = [substitute_variables(query) for _, source, query in dashboard_queries() if source != LOKI]
    silent = [query for query in asked if {each.metric for each in selectors(query)} <= scraped]

    async def list_problems():
        await send_everything(*service)
        for number in (1, 0):
            await asyncio.to_thread(function.send, {"by": number})
        silent[:] = [query for query in silent if not await asyncio.to_thread(prometheus.find, query)]
        return [*silent, *await asyncio.to_thread(prometheus.rule_errors)]

    await eventually_async(list_problems, 300, until=lambda problems: not problems)
    that(prometheus.find("knative_lambda_function_in_flight")).has("""
        "* function": [lambda-a-b]
        "* name": [a/b]
        "* revision": [lambda-a-b-00001]
        "* namespace": [knative-lambda-dev]
    """)
