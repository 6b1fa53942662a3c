"""Prometheus itself scrapes the service and a function as the monitors say, and has what the queries ask for.

Elsewhere promtool is given series that are written down. Here they come from programs, by way of the
monitors' limits and relabelling.
"""

import asyncio
import re
import shutil
import subprocess
import time
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
import uvicorn
import yaml

from components.manifests.observability.dashboards.panels import LOKI
from components.manifests.observability.monitors import monitors
from components.manifests.observability.objectives import CALLS
from components.manifests.observability.prometheus_rules import groups
from emulator.ports import free_port
from tests.components.examples import SCOPE
from tests.components.manifests.observability.conftest import application, send_everything
from tests.components.manifests.observability.dashboard_queries import dashboard_queries
from tests.components.manifests.observability.exposed import Series
from tests.components.manifests.observability.promql import filled, selectors
from tests.runtimes.python.wrapper_process import Function
from tests.service.conftest import Recorder

PATIENCE_SECONDS = 60
LABELS_OF_A_FUNCTIONS_POD = {
    "__meta_kubernetes_pod_label_serving_knative_dev_service": "lambda-a-b",
    "__meta_kubernetes_pod_label_serving_knative_dev_revision": "lambda-a-b-00001",
    "__meta_kubernetes_pod_label_third_party_id": "a",
    "__meta_kubernetes_pod_label_parser_id": "b",
}


@pytest.fixture
async def sender(automation: Recorder) -> AsyncIterator[httpx.AsyncClient]:
    """Who sends events to the service, which is on loopback."""
    server = uvicorn.Server(uvicorn.Config(application(automation), port=0, lifespan="off", log_config=None))
    serving = asyncio.create_task(server.serve())
    while not server.started:
        await asyncio.sleep(0.01)
    port = server.servers[0].sockets[0].getsockname()[1]
    async with httpx.AsyncClient(base_url=f"http://127.0.0.1:{port}") as client:
        yield client
    server.should_exit = server.force_exit = True
    await serving


@pytest.fixture
def automation() -> Recorder:
    return Recorder()


@pytest.fixture
def function(tmp_path: Path) -> Iterator[Function]:
    """A function that fails if it is to divide by 0."""
    (tmp_path / "function").mkdir()
    parser = "def handler(event):\n    return 1 / event['by']\n"
    function = Function(tmp_path / "function", {"parser.py": parser}).started()
    yield function
    function.close()


@pytest.fixture
def program() -> str:
    found = shutil.which("prometheus")
    if not found:
        pytest.skip("prometheus is not installed: apt-get install prometheus")
    return found


@pytest.fixture
def prometheus(program: str, sender: httpx.AsyncClient, function: Function, tmp_path: Path) -> Iterator[str]:
    """The address of a Prometheus that watches both, and evaluates all rules each second."""
    watched = monitors(SCOPE, SCOPE.namespace, {})
    scrapes = [
        scrape(watched["service"], sender.base_url.netloc.decode()),
        scrape(watched["functions"], f"127.0.0.1:{function.port}", **LABELS_OF_A_FUNCTIONS_POD),
    ]
    rules = [{**group, "interval": "1s"} for group in groups(SCOPE)]
    (tmp_path / "rules.yaml").write_text(yaml.safe_dump({"groups": rules}))
    config = {"rule_files": ["rules.yaml"], "scrape_configs": scrapes}
    (tmp_path / "prometheus.yaml").write_text(yaml.safe_dump(config))
    address = f"127.0.0.1:{free_port(0)}"
    command = [program, "--config.file=prometheus.yaml", "--storage.tsdb.path=data"]
    with (tmp_path / "log").open("w") as log:
        process = subprocess.Popen([*command, f"--web.listen-address={address}"], cwd=tmp_path, stderr=log)
    yield f"http://{address}/api/v1"
    process.terminate()
    process.wait()


def scrape(monitor: dict[str, Any], address: str, **labels: str) -> dict[str, Any]:
    """Return what prometheus-operator makes of a monitor, for one target, each second."""
    spec = monitor["spec"]
    (endpoint,) = spec.get("endpoints") or spec["podMetricsEndpoints"]
    limits = {"sample_limit": spec.get("sampleLimit", 0), "body_size_limit": spec.get("bodySizeLimit", 0)}
    target = {"namespace": SCOPE.namespace, "pod": "p", "container": "c", "endpoint": "http", **labels}
    return {
        "job_name": monitor["metadata"]["name"],
        "scrape_interval": "1s",
        "scrape_timeout": "1s",
        "metrics_path": endpoint["path"],
        "static_configs": [{"targets": [address], "labels": target}],
        "relabel_configs": [*map(_in_prometheus_words, endpoint.get("relabelings", []))],
        "metric_relabel_configs": [*map(_in_prometheus_words, endpoint.get("metricRelabelings", []))],
        **limits,
    }


def _in_prometheus_words(relabeling: dict[str, Any]) -> dict[str, Any]:
    return {re.sub("[A-Z]", lambda c: f"_{c[0].lower()}", name): value for name, value in relabeling.items()}


async def test_panels_show_what_is_scraped_and_rules_can_be_evaluated(
    prometheus: str,
    sender: httpx.AsyncClient,
    automation: Recorder,
    function: Function,
    service_series: Series,
    function_series: Series,
) -> None:
    scraped = {*service_series, *function_series, CALLS, "up"}
    asked = [query for _, source, query in dashboard_queries() if source != LOKI]
    silent = [query for query in asked if metrics(query) <= scraped]
    troubles = ["no rule was evaluated"]
    deadline = time.monotonic() + PATIENCE_SECONDS
    async with httpx.AsyncClient(
        base_url=prometheus, transport=httpx.AsyncHTTPTransport(retries=9)
    ) as client:
        while (silent or troubles) and time.monotonic() < deadline:
            await send_everything(sender, automation)
            for number in (1, 0):
                await asyncio.to_thread(function.send, {"by": number})
            await asyncio.sleep(1)
            silent = [query for query in silent if not await answer(client, filled(query))]
            troubles = await rules_that_fail(client)
        found = await answer(client, "knative_lambda_function_in_flight")

    assert silent == []
    assert troubles == []
    of_the_pod = {
        "function": "lambda-a-b",
        "name": "a/b",
        "revision": "lambda-a-b-00001",
        "namespace": SCOPE.namespace,
    }
    assert [one["metric"].items() >= of_the_pod.items() for one in found] == [True]


def metrics(query: str) -> set[str]:
    return {selector.metric for selector in selectors(query)}


async def answer(client: httpx.AsyncClient, query: str) -> list[Any]:
    """Return what Prometheus finds; nothing while it starts."""
    response = await client.get("/query", params={"query": query})
    if response.status_code == httpx.codes.SERVICE_UNAVAILABLE:
        return []
    assert response.is_success, f"{query}: {response.text}"
    return list(response.json()["data"]["result"])


async def rules_that_fail(client: httpx.AsyncClient) -> list[str]:
    """Return the rules that were not evaluated, with their errors."""
    found = (await client.get("/rules")).json()["data"]["groups"]
    rules = [rule for group in found for rule in group["rules"]]
    return [f"{rule['name']}: {rule.get('lastError')}" for rule in rules if rule["health"] != "ok"]
