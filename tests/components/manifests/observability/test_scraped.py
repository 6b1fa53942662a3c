"""Prometheus itself scrapes the service and a function as the monitors say, and has what the queries ask for.

Elsewhere promtool is given series that are written down. Here they come from programs, by way of the
monitors' limits and relabelling.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import httpx
import pytest
import uvicorn

from components.manifests.observability.dashboards.panels import LOKI
from components.manifests.observability.monitors import monitors
from components.manifests.observability.objectives import CALLS
from components.manifests.observability.prometheus_rules import groups
from tests.alerts.prometheus import Prometheus, running, scrapes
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
def prometheus(sender: httpx.AsyncClient, function: Function, tmp_path: Path) -> Iterator[Prometheus]:
    """A Prometheus that watches both, and evaluates all rules each second."""
    watched = monitors(SCOPE, SCOPE.namespace, {})
    scraped = [*scrapes(watched["service"], 30), *scrapes(watched["functions"], 15)]
    rules = [{**group, "interval": "1s"} for group in groups(SCOPE)]
    pod = {"namespace": SCOPE.namespace, "pod": "p", "container": "c", "endpoint": "http"}
    with running(tmp_path / "prometheus", scraped, rules) as made:
        made.discover(watched["service"], {sender.base_url.netloc.decode(): pod})
        made.discover(watched["functions"], {f"127.0.0.1:{function.port}": pod | LABELS_OF_A_FUNCTIONS_POD})
        yield made


async def test_panels_show_what_is_scraped_and_rules_can_be_evaluated(
    prometheus: Prometheus,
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
    while (silent or troubles) and time.monotonic() < deadline:
        await send_everything(sender, automation)
        for number in (1, 0):
            await asyncio.to_thread(function.send, {"by": number})
        await asyncio.sleep(1)
        silent = [query for query in silent if not await asyncio.to_thread(prometheus.find, filled(query))]
        troubles = prometheus.troubles()
    found = prometheus.find("knative_lambda_function_in_flight")

    assert silent == []
    assert troubles == []
    of_the_pod = {
        "function": "lambda-a-b",
        "name": "a/b",
        "revision": "lambda-a-b-00001",
        "namespace": SCOPE.namespace,
    }
    assert [one.items() >= of_the_pod.items() for one in found] == [True]


def metrics(query: str) -> set[str]:
    return {selector.metric for selector in selectors(query)}
