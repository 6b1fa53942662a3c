"""Tests for drift detection and repair on a real API server."""

import asyncio
import dataclasses
import datetime
import json
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from automation.adapters.kubernetes.task_cursor import KubernetesTaskCursor
from automation.app import Automation
from automation.events.configuration import Configuration
from automation.events.model import EventMeta, FunctionDeploy, FunctionId, ServiceDelete
from automation.periodic.task_leases import Position
from automation.settings import AutomationSettings
from components import naming
from components.constants.engines import AUTOMATION_API, EMBEDDED
from components.settings.drift import DriftSettings
from tests.automation.memory_stores import MemoryStore
from tests.cluster.automations import create_automation
from tests.cluster.server import Server
from tests.support.on_the_path import needs

FUNCTION = FunctionId("tp1", "drifting")
NAME = naming.function_name("tp1", "drifting")


@pytest.fixture
def settings(server: Server, guarded: str, tmp_path: Path) -> AutomationSettings:
    user = {"token": server.token(guarded, "knative-lambda-builder")}
    path = tmp_path / "kubeconfig"
    path.write_text(json.dumps(server.config_for(user)))
    return AutomationSettings(
        environment="dev",
        backend_url=f"file://{tmp_path}/state",
        kubeconfig=str(path),
        namespace=guarded,
        registry="registry.test",
        monitor_image="registry.test/monitor:1",
        drift=DriftSettings(heal=("Trigger", "ConfigMap")),
    )


@pytest_asyncio.fixture(
    params=[EMBEDDED, pytest.param(AUTOMATION_API, marks=needs("pulumi", "pulumi-resource-kubernetes"))]
)
async def automation(
    settings: AutomationSettings, server: Server, request: pytest.FixtureRequest
) -> AsyncIterator[Automation]:
    """An automation whose function runs an image; deleted afterwards."""
    if request.param == AUTOMATION_API:  # The namespace's Role has only the verbs of the embedded engine.
        settings = dataclasses.replace(settings, engine=AUTOMATION_API, kubeconfig=server.kubeconfig)
    instance = create_automation(settings, MemoryStore(settings.context_bucket))
    image = "registry.test/knative-lambda-tenants-dev/tp1/ours@sha256:" + "1" * 64
    environment = Configuration(env=(("MODE", "calm"),), min_scale=1)
    await instance.handle(
        FunctionDeploy(meta=meta("d1"), function=FUNCTION, image=image, configuration=environment)
    )
    yield instance
    await instance.handle(ServiceDelete(meta=meta("d2"), function=FUNCTION))
    await instance.close(10)


def meta(id: str) -> EventMeta:
    now = datetime.datetime.now(datetime.UTC)
    return EventMeta(id=id, source="test", type="test", time=now, correlation_id="c1")


async def detect_drift(automation: Automation) -> Any:
    result = await automation.check_drift(FUNCTION)
    assert result is not None
    return result["drift"]


async def test_server_defaults_are_not_drift(automation: Automation, server: Server, guarded: str) -> None:
    note = {"metadata": {"annotations": {"somebody.test/else": "was here"}}}
    trigger = f"/apis/eventing.knative.dev/v1/namespaces/{guarded}/triggers/{NAME}"
    await asyncio.to_thread(server.merge, trigger, note)

    assert await detect_drift(automation) is None


async def test_detects_and_repairs_drift_by_kind(
    automation: Automation, server: Server, guarded: str
) -> None:
    triggers = f"/apis/eventing.knative.dev/v1/namespaces/{guarded}/triggers/{NAME}"
    config_map = f"/api/v1/namespaces/{guarded}/configmaps/{naming.function_name('tp1', 'drifting')}-config"
    service = f"/apis/serving.knative.dev/v1/namespaces/{guarded}/services/{NAME}"
    await asyncio.to_thread(server.merge, triggers, {"spec": {"filter": {"attributes": {"type": "other"}}}})
    await asyncio.to_thread(server.delete, config_map)

    assert await detect_drift(automation) is None, "both kinds are healed"
    attributes = (await asyncio.to_thread(server.call, triggers))["spec"]["filter"]["attributes"]
    assert attributes["type"] == "network.notifi.lambda.parser.start"
    assert (await asyncio.to_thread(server.call, config_map))["data"]["PARSER_ID"] == "drifting"

    again = Configuration(env=(("MODE", "wild"),), min_scale=1)
    specified = frozenset({"env", "secrets"})
    event = FunctionDeploy(
        meta=meta("d3"), function=FUNCTION, has_source=False, configuration=again, specified_fields=specified
    )
    assert (await automation.handle(event)).status == "updated", "what follows is not disturbed"
    assert await detect_drift(automation) is None

    await asyncio.to_thread(server.merge, service, {"spec": {"template": {"spec": {"timeoutSeconds": 7}}}})

    (drifted,) = (await detect_drift(automation))["resources"]
    assert (drifted["kind"], drifted["name"], drifted["change"]) == (
        "Service",
        f"{guarded}/{NAME}",
        "changed",
    )
    assert drifted["properties"] == [
        {"path": "spec.template.spec.timeoutSeconds", "recorded": 90, "found": 7}
    ]


async def test_scan_cursor_is_shared_between_replicas(settings: AutomationSettings) -> None:
    ledger, other = KubernetesTaskCursor(settings), KubernetesTaskCursor(settings)
    now = datetime.datetime.now(datetime.UTC)
    try:
        first, second = await asyncio.to_thread(ledger.position), await asyncio.to_thread(other.position)
        assert await asyncio.to_thread(ledger.advance, dataclasses.replace(first, last="fn-a", at=now))
        assert not await asyncio.to_thread(other.advance, dataclasses.replace(second, last="fn-b", at=now))

        cursor = await asyncio.to_thread(other.position)
        assert dataclasses.replace(cursor, version="") == Position(last="fn-a", at=now)
        assert await asyncio.to_thread(other.advance, dataclasses.replace(cursor, last="fn-b"))
    finally:
        ledger.close()
        other.close()
