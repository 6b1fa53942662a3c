"""Fixtures for promtool and for the metrics of a running control plane and function."""

import asyncio
import contextlib
import json
import shutil
import subprocess
import uuid
from collections.abc import Iterator
from types import SimpleNamespace

import httpx
import pytest
from starlette.applications import Starlette

from automation.durable.runs import DurableMetrics
from automation.errors import DependencyUnavailable, DeployFailed, InvalidEvent, Saturated
from automation.events.build_events import FAILURE_REASONS
from automation.events.model import FunctionId, Reply
from automation.events.parser import ACCEPTED_TYPES
from automation.outbox.outbox import OutboxStats
from automation.periodic.periodic_tasks import PeriodicTask
from automation.repair.drift_checker import OUTCOMES
from service.app import AppSettings, create_app
from service.http.rate_limits import Rate
from service.observability.collectors import (
    CallbackCollector,
    capacity_metrics,
    drift_metrics,
    durable_run_metrics,
    failing_function_metrics,
    gate_metrics,
    image_metrics,
    outbox_metrics,
    periodic_task_metrics,
    quota_metrics,
)
from tests.components.manifests.observability.known_metrics import series
from tests.runtimes.python.wrapper_process import Function
from tests.service.conftest import Recorder


@pytest.fixture
def promtool(tmp_path):
    """Return a function that runs promtool's unit tests on rules and asserts success."""
    if not shutil.which("promtool"):
        pytest.skip("promtool is not installed: apt-get install prometheus")

    def run(rules, *tests):
        whole = {"rule_files": ["rules.yaml"], "evaluation_interval": tests[0]["interval"], "tests": tests}
        (tmp_path / "rules.yaml").write_text(json.dumps({"groups": [{"name": "g", "rules": rules}]}))
        (tmp_path / "test.yaml").write_text(json.dumps(whole))
        command = ["promtool", "test", "rules", "test.yaml"]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr

    return run


@pytest.fixture(scope="session")
def service_series():
    """Return the control plane's series after successful and failed events of all types."""
    automation = Recorder()
    client = httpx.AsyncClient(transport=httpx.ASGITransport(application(automation)), base_url="http://s")
    with asyncio.Runner() as runner:
        runner.run(send_everything(client, automation))
        return series(runner.run(client.get("/metrics")).text)


def application(automation: Recorder) -> Starlette:
    """Return the service with all its metrics."""
    settings = AppSettings(
        source="test",
        max_body_bytes=4096,
        body_timeout_seconds=5,
        request_timeout_seconds=5,
        shutdown_grace_seconds=5,
        api_tokens_file=None,
        build_rate=Rate(0, 1),
        third_party_build_rate=Rate(0, 1),
        read_rate=Rate(0, 1),
    )
    app = create_app(automation, settings)
    metrics, function_id = app.state.metrics, FunctionId("a", "b")
    troubles = SimpleNamespace(failed_calls={function_id: 1}, broken={function_id}, unknown={function_id})
    metrics.registry.register(CallbackCollector(outbox_metrics, lambda: OutboxStats({}, 0, None)))
    metrics.registry.register(
        CallbackCollector(gate_metrics, lambda: dict.fromkeys(("parked", "approved", "expired"), 0))
    )
    metrics.registry.register(CallbackCollector(durable_run_metrics, lambda: DurableMetrics({"begun": 0}, 0)))
    metrics.registry.register(CallbackCollector(image_metrics, lambda: 0))
    metrics.registry.register(CallbackCollector(drift_metrics, lambda: dict.fromkeys(OUTCOMES, 0)))
    metrics.registry.register(
        CallbackCollector(periodic_task_metrics, lambda: [PeriodicTask("logs", lambda ended: 0, 1)])
    )
    metrics.restricted_registry.register(CallbackCollector(failing_function_metrics, lambda: troubles))
    metrics.restricted_registry.register(CallbackCollector(capacity_metrics, lambda: troubles.broken))
    metrics.registry.register(CallbackCollector(quota_metrics, dict))
    metrics.count_withheld("order.paid", has_tenant=False)
    return app


async def send_everything(client: httpx.AsyncClient, automation: Recorder) -> None:
    """Send events of all types, with successful and failed responses."""
    for event_type in ACCEPTED_TYPES:
        await _post(client, event_type)
    for reason in (*FAILURE_REASONS, "sunspots"):
        await _post(client, "network.notifi.lambda.build.failed", status="failed", reason=reason)
    await _post(client, "made.up")
    usual = automation.reply
    errors = Saturated("x"), DeployFailed("x"), DependencyUnavailable("x"), InvalidEvent("x")
    for automation.reply in (*errors, Reply(status="skipped", message="seen", repeated=True)):
        await _post(client, "network.notifi.lambda.build.start")
    automation.reply = DeployFailed("x")
    for event_type in (*ACCEPTED_TYPES, "made.up"):
        await _post(client, event_type)
    automation.reply = usual
    await client.get("/ready")


async def _post(client: httpx.AsyncClient, event_type: str, **data: str) -> None:
    done = {"status": "success", "image_uri": "registry.test/i:1", "duration_ms": 1000}
    body = {"third_party_id": "a", "parser_id": "b", "name": "lambda-a-b", **done, **data}
    event = {"specversion": "1.0", "id": str(uuid.uuid4()), "source": "network.notifi.a", "type": event_type}
    await client.post("/", headers={f"ce-{name}": text for name, text in event.items()}, json=body)


@pytest.fixture(scope="session")
def function(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Function]:
    """A function that fails if it is to divide by 0."""
    parser = "def handler(event):\n    return 1 / event['by']\n"
    with contextlib.closing(Function(tmp_path_factory.mktemp("function"), {"parser.py": parser})) as made:
        yield made.started()


@pytest.fixture(scope="session")
def function_series(function: Function):
    """Return a function's series after one successful and one failed invocation."""
    for number in (1, 0):
        function.send({"by": number})
    return series(function.request("GET", "/metrics").body.decode())
