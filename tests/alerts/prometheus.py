"""A real Prometheus, told what prometheus-operator makes of an environment's monitors and rules."""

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

from emulator.ports import free_port

_SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
_DURATION = re.compile(r"(?:^|(?<=\[)|(?<=\d[smhd]:)|(?<=offset ))(\d+)([smhd])\b")


def faster(text: str, speed: float) -> str:
    """Return a duration, or a query with its durations, for a time that runs so many times as fast."""
    return _DURATION.sub(lambda found: f"{int(1000 * int(found[1]) * _SECONDS[found[2]] / speed)}ms", text)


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
            "relabel_configs": [*map(_in_prometheus_words, endpoint.get("relabelings", []))],
            "metric_relabel_configs": [*map(_in_prometheus_words, endpoint.get("metricRelabelings", []))],
            "sample_limit": spec.get("sampleLimit", 0),
            "body_size_limit": spec.get("bodySizeLimit", 0),
        }


def _in_prometheus_words(relabeling: Mapping[str, Any]) -> dict[str, Any]:
    return {re.sub("[A-Z]", lambda c: f"_{c[0].lower()}", name): value for name, value in relabeling.items()}


class Prometheus:
    """A running one."""

    def __init__(self, folder: Path, client: httpx.Client) -> None:
        self._folder = folder
        self._client = client

    def discover(self, monitor: Mapping[str, Any], targets: Mapping[str, Mapping[str, str]]) -> None:
        """Have a monitor find these addresses, with the labels that the cluster would give them."""
        name = monitor["metadata"]["name"]
        found = [{"targets": [address], "labels": {"job": name, **own}} for address, own in targets.items()]
        (self._folder / "new").write_text(json.dumps(found))
        (self._folder / "new").replace(self._folder / f"{name}.json")

    def find(self, query: str) -> list[dict[str, str]]:
        """Return the labels of each result of a query."""
        return [one["metric"] for one in self._get("query", query=query).get("result", ())]

    def firing(self) -> list[dict[str, Any]]:
        """Return the alerts that fire, with `labels` and `annotations`."""
        return [one for one in self._get("alerts").get("alerts", ()) if one["state"] == "firing"]

    def troubles(self) -> list[str]:
        """Return the rules that were not evaluated, with their errors."""
        rules = [rule for group in self._get("rules").get("groups", ()) for rule in group["rules"]]
        found = [f"{rule['name']}: {rule.get('lastError')}" for rule in rules if rule["health"] != "ok"]
        return found if rules else ["there are no rules"]

    def _get(self, path: str, **query: str) -> dict[str, Any]:
        response = self._client.get(path, params=query)
        if response.status_code == httpx.codes.SERVICE_UNAVAILABLE:  # It is starting.
            return {}
        assert response.is_success, f"{query}: {response.text}"
        return dict(response.json()["data"])


@contextlib.contextmanager
def running(
    folder: Path, scraped: Sequence[Mapping[str, Any]], groups: Sequence[Mapping[str, Any]] = ()
) -> Iterator[Prometheus]:
    """Run a Prometheus in a new folder; without the program the test is skipped."""
    program = shutil.which("prometheus")
    if not program:
        pytest.skip("prometheus is not installed: apt-get install prometheus")
    folder.mkdir()
    (folder / "rules.yaml").write_text(yaml.safe_dump({"groups": [*groups]}))
    config = {"rule_files": ["rules.yaml"], "scrape_configs": [*scraped]}
    (folder / "prometheus.yaml").write_text(yaml.safe_dump(config))
    address = f"127.0.0.1:{free_port(0)}"
    command = [program, "--config.file=prometheus.yaml", "--storage.tsdb.path=data"]
    with (folder / "log").open("w") as log:
        process = subprocess.Popen([*command, f"--web.listen-address={address}"], cwd=folder, stderr=log)
    transport = httpx.HTTPTransport(retries=9)
    try:
        with httpx.Client(base_url=f"http://{address}/api/v1", transport=transport, timeout=60) as client:
            yield Prometheus(folder, client)
    finally:
        process.terminate()
        process.wait()
        shutil.rmtree(folder / "data", ignore_errors=True)
