"""Scrapes invocation metrics from function pods, for a platform without Prometheus.

With network policies, only Prometheus may connect to the pods. On the local platform, a pod's port may
differ from the declared one. An annotation has the actual port.
"""

import contextlib
import json
from collections.abc import Iterator, Mapping
from typing import Any, Final

import urllib3
from prometheus_client.parser import text_string_to_metric_families
from urllib3.exceptions import HTTPError

from automation.adapters.kubernetes.client import NamespaceClient
from automation.events.model import HAS_FUNCTION_LABELS, FunctionId
from automation.invocations.local_statistics import Durations, Instance
from automation.settings import AutomationSettings
from components.manifests.function import METRICS_PATH, PORT

POD_TIMEOUT_SECONDS: Final = 1.0
_DURATION_METRIC: Final = "knative_lambda_function_duration_seconds"
_PORTS_ANNOTATION: Final = "node.local/ports"


class PodMetrics(NamespaceClient):
    """See Instances."""

    _ERROR_PREFIX = "cannot list function pods"

    def __init__(self, settings: AutomationSettings) -> None:
        super().__init__(settings)
        self._http = urllib3.PoolManager(timeout=urllib3.Timeout(total=POD_TIMEOUT_SECONDS), retries=False)

    def scrape(self) -> Iterator[Instance]:
        for pod in self._list(self._pods, f"app.kubernetes.io/component=function,{HAS_FUNCTION_LABELS}"):
            if pod.get("status", {}).get("phase") != "Running":
                continue
            # This fails if the pod is terminating, or if a custom image exposes other metrics.
            with contextlib.suppress(HTTPError, ValueError, KeyError, OverflowError):
                text = self._http.request("GET", metrics_url(pod)).data.decode()
                yield Instance(FunctionId.from_labels(pod), pod["metadata"]["name"], parse_durations(text))

    def close(self) -> None:
        super().close()
        self._http.clear()


def metrics_url(pod: Mapping[str, Any]) -> str:
    """Return the metrics URL of a running pod."""
    annotations = pod["metadata"].get("annotations") or {}
    port_map, path = (
        json.loads(annotations.get(_PORTS_ANNOTATION, "{}")),
        annotations.get(METRICS_PATH, "/metrics"),
    )
    return f"http://{pod['status']['podIP']}:{port_map.get(str(PORT), PORT)}{path}"


def parse_durations(text: str) -> Durations:
    """Parse the invocation durations in an instance's metrics.

    Raises ValueError, KeyError or OverflowError.
    """
    samples = (sample for family in text_string_to_metric_families(text) for sample in family.samples)
    return {
        (sample.labels["status"], float(sample.labels["le"])): int(sample.value)
        for sample in samples
        if sample.name == f"{_DURATION_METRIC}_bucket"
    }
