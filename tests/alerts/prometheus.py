"""Runs a real Prometheus with the configuration that prometheus-operator would generate."""

import contextlib
import json
import re
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import httpx
import pytest
import yaml

from tests.support.loopback import own_address

_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
_DURATION = re.compile(r"(?:^|(?<=\[)|(?<=\d[smhd]:)|(?<=offset ))(\d+)([smhd])\b")
_AGE = re.compile(r"(time\(\) - .* > )(\d+)$")
_META = "__meta_kubernetes_"
_ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
START_SECONDS = 45
"""The time that a pod may need until Prometheus discovers it, at any speed."""


def faster(text: str, speed: float) -> str:
    """Divides a duration, or the durations in a query, by `speed`."""
    text = _AGE.sub(lambda match: f"{match[1]}{int(match[2]) / speed}", text)
    return _DURATION.sub(lambda match: f"{int(1000 * int(match[1]) * _SECONDS[match[2]] / speed)}ms", text)


def faster_rules(groups: Sequence[Mapping[str, Any]], speed: float) -> list[dict[str, Any]]:
    """Speeds up rule groups. Rules that detect a missing pod still allow it time to start."""

    def speed_up(rule: Mapping[str, Any]) -> dict[str, Any]:
        scaled = {
            **rule,
            **{key: faster(rule[key], speed) for key in rule.keys() & {"expr", "for", "interval"}},
        }
        if "absent(" in rule.get("expr", ""):
            scaled["for"] = f"{max(int(scaled['for'].removesuffix('ms')), 1000 * START_SECONDS)}ms"
        return scaled

    return [speed_up(group) | {"rules": [*map(speed_up, group["rules"])]} for group in groups]


def scrapes(
    monitor: Mapping[str, Any], speed: float, authority: Path | None = None
) -> Iterator[dict[str, Any]]:
    """Yield the configuration for each endpoint of a monitor. `Prometheus.discover` gives them targets."""
    spec, name = monitor["spec"], monitor["metadata"]["name"]
    for number, endpoint in enumerate(spec.get("endpoints") or spec["podMetricsEndpoints"]):
        tls = endpoint.get("tlsConfig")
        yield {
            "job_name": f"{name}/{number}",
            "scrape_interval": faster(endpoint["interval"], speed),
            "metrics_path": endpoint["path"],
            "params": endpoint.get("params", {}),
            "scheme": endpoint.get("scheme", "http"),
            "tls_config": {"ca_file": str(authority), "server_name": tls["serverName"]} if tls else {},
            "file_sd_configs": [{"files": [f"{name}.json"], "refresh_interval": "1s"}],
            "relabel_configs": [*map(_to_snake_case, endpoint.get("relabelings", []))],
            "metric_relabel_configs": [*map(_to_snake_case, endpoint.get("metricRelabelings", []))],
            "sample_limit": spec.get("sampleLimit", 0),
            "body_size_limit": spec.get("bodySizeLimit", 0),
        }


def discovered(monitor: Mapping[str, Any], speed: float, authority: Path) -> Iterator[dict[str, Any]]:
    """Yields scrape configs that use Kubernetes service discovery.

    Follows pkg/prometheus/promcfg.go in prometheus-operator.
    """
    spec, (namespace, name) = monitor["spec"], (monitor["metadata"][key] for key in ("namespace", "name"))
    if "endpoints" in spec:
        endpoints, role, selected, port = spec["endpoints"], "endpoints", "service", "endpoint_port_name"
        job = {"source_labels": [f"{_META}service_name"]}
    else:
        endpoints, role, selected, port = spec["podMetricsEndpoints"], "pod", "pod", "pod_container_port_name"
        job = {"replacement": f"{namespace}/{name}"}
    spaces = spec.get("namespaceSelector", {}).get("matchNames", [namespace])
    labels = spec["selector"]["matchLabels"]
    selector_labels = {f"{selected}_label_" + re.sub(r"\W", "_", key): text for key, text in labels.items()}
    copied = {"namespace": "namespace", "pod": "pod_name", "container": "pod_container_name"}
    for endpoint, scrape in zip(endpoints, scrapes(monitor, speed, authority), strict=True):
        required = selector_labels | {port: endpoint["port"]}
        relabelings = [
            {"action": "drop", "source_labels": [f"{_META}pod_phase"], "regex": "Failed|Succeeded"},
            *({"action": "keep", "source_labels": [_META + key], "regex": required[key]} for key in required),
            *({"source_labels": [_META + source], "target_label": key} for key, source in copied.items()),
            {**job, "target_label": "job"},
        ]
        yield scrape | {
            "file_sd_configs": [],
            "kubernetes_sd_configs": [{"role": role, "namespaces": {"names": spaces}}],
            "relabel_configs": [*relabelings, *scrape["relabel_configs"]],
        }


def cluster_scrapes(states: str, speed: float) -> list[dict[str, Any]]:
    """Return the configuration for kube-state-metrics at a URL, and for the kubelets, by the API server."""
    common = {"scrape_interval": faster("30s", speed), "honor_labels": True}
    path = {
        "source_labels": [f"{_META}node_name"],
        "target_label": "__metrics_path__",
        # Its /metrics/cadvisor has the same, but no containers unless containerd is at its usual place.
        "replacement": "/api/v1/nodes/$1/proxy/metrics/resource",
    }
    kubelets = {
        "job_name": "kubelet",
        "scheme": "https",
        "tls_config": {"ca_file": f"{_ACCOUNT}/ca.crt"},
        "bearer_token_file": f"{_ACCOUNT}/token",
        "honor_timestamps": False,
        "kubernetes_sd_configs": [{"role": "node"}],
        "relabel_configs": [path, {"target_label": "__address__", "replacement": "kubernetes.default.svc"}],
    }
    targets = [{"targets": [states.removeprefix("http://")]}]
    return [common | kubelets, common | {"job_name": "kube-state-metrics", "static_configs": targets}]


def _to_snake_case(relabeling: Mapping[str, Any]) -> dict[str, Any]:
    return {re.sub("[A-Z]", lambda c: f"_{c[0].lower()}", name): value for name, value in relabeling.items()}


class Prometheus:
    """A client of a running Prometheus."""

    def __init__(self, folder: Path, client: httpx.Client) -> None:
        self._folder = folder
        self._client = client

    def discover(self, monitor: Mapping[str, Any], targets: Mapping[str, Mapping[str, str]]) -> None:
        """Have a monitor find these addresses, with the labels that the cluster would give them."""
        name = monitor["metadata"]["name"]
        groups = [
            {"targets": [address], "labels": {"job": name, **labels}} for address, labels in targets.items()
        ]
        (self._folder / "new").write_text(json.dumps(groups))
        (self._folder / "new").replace(self._folder / f"{name}.json")

    def find(self, query: str) -> list[dict[str, str]]:
        """Return the labels of each result of a query."""
        return [result["metric"] for result in self._get("query", query=query).get("result", ())]

    def value(self, query: str) -> float:
        """Return the only result of a query."""
        (result,) = self._get("query", query=query)["result"]
        return float(result["value"][1])

    def firing(self) -> list[dict[str, Any]]:
        """Return the alerts that fire, with `labels` and `annotations`."""
        return [alert for alert in self._get("alerts").get("alerts", ()) if alert["state"] == "firing"]

    def rule_errors(self) -> list[str]:
        """Return the rules that were not evaluated, with their errors."""
        rules = [rule for group in self._get("rules").get("groups", ()) for rule in group["rules"]]
        errors = [f"{rule['name']}: {rule.get('lastError')}" for rule in rules if rule["health"] != "ok"]
        return errors if rules else ["there are no rules"]

    def _get(self, path: str, **query: str) -> dict[str, Any]:
        response = self._client.get(path, params=query)
        if response.status_code == httpx.codes.SERVICE_UNAVAILABLE:  # It is starting.
            return {}
        assert response.is_success, f"{query}: {response.text}"
        return dict(response.json()["data"])


def configure(
    folder: Path, scraped: Sequence[Mapping[str, Any]], groups: Sequence[Mapping[str, Any]]
) -> list[str]:
    """Write a configuration into a folder; return the command that runs it there."""
    (folder / "rules.yaml").write_text(yaml.safe_dump({"groups": [*groups]}))
    config = {"rule_files": ["rules.yaml"], "scrape_configs": [*scraped]}
    (folder / "prometheus.yaml").write_text(yaml.safe_dump(config))
    return ["prometheus", "--config.file=prometheus.yaml", "--storage.tsdb.path=data"]


@contextlib.contextmanager
def connect(url: str, folder: Path) -> Iterator[Prometheus]:
    """Connects to a Prometheus that runs in `folder`."""
    transport = httpx.HTTPTransport(retries=9)
    with httpx.Client(base_url=f"{url}/api/v1", transport=transport, timeout=60) as client:
        yield Prometheus(folder, client)


@contextlib.contextmanager
def running(
    folder: Path, scraped: Sequence[Mapping[str, Any]], groups: Sequence[Mapping[str, Any]] = ()
) -> Iterator[Prometheus]:
    """Run a Prometheus in a new folder; without the program the test is skipped."""
    if not shutil.which("prometheus"):
        pytest.skip("prometheus is not installed: apt-get install prometheus")
    folder.mkdir()
    with own_address(19090) as (host, (port,)):
        command = [*configure(folder, scraped, groups), f"--web.listen-address={host}:{port}"]
        with (folder / "log").open("w") as log:
            process = subprocess.Popen(command, cwd=folder, stderr=log)
        try:
            with connect(f"http://{host}:{port}", folder) as instance:
                yield instance
        finally:
            process.terminate()
            process.wait()
            shutil.rmtree(folder / "data", ignore_errors=True)
