"""Scrape configurations for the control plane, the dead letter handler, all functions and RabbitMQ.

Knative's own components are left out. Their metrics are off by default (knative.dev/pkg,
observability/metrics/config.go). RabbitMQ and kube-state-metrics provide the same data under names that
do not change with Knative's version.
"""

import re
from typing import Any, Final

from components.manifests.function import METRICS_PATH
from components.manifests.metadata import Manifest, manifest_of, object_meta, platform_labels
from components.manifests.observability.promql import (
    CONSUMER_JOB,
    DEAD_LETTERS_JOB,
    FUNCTIONS_JOB,
    SERVICE_JOB,
    Scope,
)

MONITORING: Final = "monitoring.coreos.com/v1"

PORT_NAME: Final = "http"
"""Name of the port that serves /metrics."""

FUNCTION_PORT: Final = "user-port"
"""Knative's name for a function's port (serving, pkg/apis/serving/v1/revision_helpers.go)."""

SERVICE_INTERVAL: Final = "30s"
FUNCTION_INTERVAL: Final = "15s"
"""Scrape interval of functions."""

FUNCTION_METRICS: Final = "knative_lambda_function_"
"""Prefix of functions' metrics."""

FUNCTION_SAMPLES: Final = 100
"""Maximum number of series per function instance. The wrapper has about 70, and one per type of error."""

_QUEUE_FAMILIES: Final = ["queue_coarse_metrics", "queue_consumer_count"]


def monitors(
    scope: Scope, namespace: Any, labels: dict[str, str], ca_secret: str = ""
) -> dict[str, Manifest]:
    """Return the monitors by target. `labels` match the selector of the cluster's Prometheus.

    `ca_secret` names a Secret in this namespace with RabbitMQ's `ca.crt`. It is empty if RabbitMQ does not
    use TLS.
    """
    return {
        "service": _service(SERVICE_JOB, namespace, "service", labels),
        "dead-letters": _service(DEAD_LETTERS_JOB, namespace, "dead-letters", labels),
        **({"consumer": _service(CONSUMER_JOB, namespace, "consumer", labels)} if scope.consumer else {}),
        "functions": _functions(namespace, labels),
        "rabbitmq": _rabbitmq(scope, namespace, labels, ca_secret),
    }


def _service(name: str, namespace: Any, component: str, labels: dict[str, str]) -> Manifest:
    """Return a monitor for a Service of the platform, selected by its labels."""
    spec = {
        "selector": {"matchLabels": platform_labels(component)},
        "endpoints": [{"port": PORT_NAME, "path": "/metrics", "interval": SERVICE_INTERVAL}],
    }
    return monitoring_object("ServiceMonitor", name, namespace, labels, spec)


def _functions(namespace: Any, labels: dict[str, str]) -> Manifest:
    """Return a monitor for all functions' pods.

    It selects pods, because a Knative Service has no Service with that port. Functions run users' code, so
    only the wrapper's metrics are accepted, up to their expected number. Their labels come from Knative's
    labels on the pod, not from the scraped data.
    """
    function_relabeling = {
        "sourceLabels": ["__meta_kubernetes_pod_label_serving_knative_dev_service"],
        "targetLabel": "function",
    }
    endpoint = {
        "port": FUNCTION_PORT,
        "path": "/metrics",
        "interval": FUNCTION_INTERVAL,
        "relabelings": [
            function_relabeling,
            _NAME,
            _REVISION,
            _PATH,
            {"action": "labeldrop", "regex": "endpoint|container"},
        ],
        "metricRelabelings": [
            {"action": "keep", "sourceLabels": ["__name__"], "regex": f"{FUNCTION_METRICS}.+"},
            {"action": "labeldrop", "regex": "exported_.+"},
        ],
    }
    spec = {
        "selector": {"matchLabels": platform_labels("function")},
        "podMetricsEndpoints": [endpoint],
        "sampleLimit": FUNCTION_SAMPLES,
        "bodySizeLimit": "1MB",
    }
    return monitoring_object("PodMonitor", FUNCTIONS_JOB, namespace, labels, spec)


_NAME: Final = {
    "sourceLabels": [f"__meta_kubernetes_pod_label_{name}" for name in ("third_party_id", "parser_id")],
    "separator": "/",
    "targetLabel": "name",
}
"""The function's display name, which alerts use in `kn-lambda` commands."""

_REVISION: Final = {
    "sourceLabels": ["__meta_kubernetes_pod_label_serving_knative_dev_revision"],
    "targetLabel": "revision",
}
"""Knative's name of the revision, for the error rate of rollouts."""

_PATH: Final = {
    "sourceLabels": [f"__meta_kubernetes_pod_annotation_{re.sub('[^a-z]', '_', METRICS_PATH)}"],
    "regex": "(.+)",
    "targetLabel": "__metrics_path__",
}
"""Overrides the metrics path of web functions, where /metrics belongs to the application."""


def _rabbitmq(scope: Scope, namespace: Any, labels: dict[str, str], ca_secret: str) -> Manifest:
    """Return a monitor for the cluster's nodes, and for the depth and consumers of each queue.

    /metrics aggregates all queues of a node, and /metrics/detailed has one series per queue (RabbitMQ,
    deps/rabbitmq_prometheus). RabbitMQ's Service exposes port 15692. With TLS it exposes 15691 instead, even
    if other non-TLS ports stay open (cluster-operator, internal/resource/service.go).
    """
    names = {"app.kubernetes.io/name": scope.rabbitmq_cluster, "app.kubernetes.io/component": "rabbitmq"}
    queues = {"path": "/metrics/detailed", "params": {"family": _QUEUE_FAMILIES}}
    port = _tls_port(scope, ca_secret) if ca_secret else {"port": "prometheus"}
    spec = {
        "namespaceSelector": {"matchNames": [scope.rabbitmq_namespace]},
        "selector": {"matchLabels": names},
        "endpoints": [
            {**port, "interval": SERVICE_INTERVAL, **path} for path in ({"path": "/metrics"}, queues)
        ],
    }
    return monitoring_object("ServiceMonitor", "knative-lambda-rabbitmq", namespace, labels, spec)


def _tls_port(scope: Scope, ca_secret: str) -> Manifest:
    name = f"{scope.rabbitmq_cluster}.{scope.rabbitmq_namespace}.svc"
    authority = {"secret": {"name": ca_secret, "key": "ca.crt"}}
    return {"port": "prometheus-tls", "scheme": "https", "tlsConfig": {"ca": authority, "serverName": name}}


def monitoring_object(
    kind: str, name: str, namespace: Any, labels: dict[str, str], spec: Manifest
) -> Manifest:
    """Return an object of prometheus-operator."""
    metadata = object_meta(name, namespace, {**labels, **platform_labels("observability")})
    return manifest_of(MONITORING, kind, metadata, spec=spec)
