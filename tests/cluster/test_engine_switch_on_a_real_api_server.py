"""Tests that the control plane can switch engines in both directions without a change to its functions."""

import asyncio
import contextlib
import datetime
import json
import uuid
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from automation.adapters import engine_factory
from automation.app import Automation
from automation.events.configuration import Configuration, Public, Schedule
from automation.events.model import EventMeta, FunctionDeploy, FunctionId, FunctionPromote, ServiceDelete
from automation.functions.inputs import RolloutObserved
from automation.functions.program import function_program
from automation.settings import AutomationSettings
from components import naming
from components.constants.engines import AUTOMATION_API, EMBEDDED
from components.manifests.iam import ROLE_ANNOTATION
from components.manifests.metadata import Manifest
from components.settings.functions import FunctionSettings
from engine import StackRef
from tests.automation.memory_stores import MemoryStore
from tests.cluster.automations import create_automation
from tests.cluster.server import Server, declared_objects, path_of
from tests.components.examples import ROLE
from tests.support.on_the_path import needs

pytestmark = needs("pulumi", "pulumi-resource-kubernetes")

FUNCTION = FunctionId("shop", "cart")
STACK = naming.stack_name("shop", "cart")


class Environment:
    """A namespace and a state folder, which control planes with either engine take over in turn."""

    def __init__(self, server: Server, namespace: str, state: Path) -> None:
        self._server, self._state = server, state
        self._settings = AutomationSettings(
            environment="dev",
            namespace=namespace,
            backend_url=f"file://{state}",
            kubeconfig=server.kubeconfig,
            registry="registry.test",
            monitor_image="registry.test/monitor:1",
            functions=FunctionSettings(domain="fn.example.com"),
        )

    @contextlib.asynccontextmanager
    async def run(self, engine: str) -> AsyncIterator[Automation]:
        """Run a control plane. If the function exists, first check that the engine leaves it unchanged."""
        settings = replace(self._settings, engine=engine)
        before = await asyncio.to_thread(self._apply_record, settings)
        assert before is None or self.read_objects() == before
        automation = create_automation(settings, MemoryStore(settings.context_bucket))
        try:
            yield automation
        finally:
            await automation.close(60)

    def grant(self, engine: str, role: str) -> None:
        """Apply the function with an IAM role, or without one."""
        functions = replace(self._settings.functions, roles=json.dumps({str(FUNCTION): role}))
        self._apply_record(replace(self._settings, engine=engine, functions=functions))

    def read_objects(self) -> dict[str, Manifest]:
        """Return the function's live objects by kind."""
        declared = declared_objects(self._state, StackRef(self._settings.project, STACK))
        return {manifest["kind"]: self._server.call(path_of(manifest)) for manifest in declared}

    def _apply_record(self, settings: AutomationSettings) -> dict[str, Manifest] | None:
        """Apply the function again if it exists, and return its objects from before."""
        stacks = engine_factory.create(settings)
        try:
            snapshot = stacks.outputs(STACK)
            if state := snapshot.state():
                before = self.read_objects()
                stacks.up(STACK, function_program(state, settings), expect=snapshot.version, message="switch")
                return before
            return None
        finally:
            stacks.close(60)


@pytest.fixture
def environment(server: Server, every_definition: None, tmp_path: Path) -> Iterator[Environment]:
    namespace = f"switch-{uuid.uuid4().hex[:8]}"
    server.call("/api/v1/namespaces", {"metadata": {"name": namespace}})
    yield Environment(server, namespace, tmp_path / "state")
    server.delete(f"/api/v1/namespaces/{namespace}")


def create_meta() -> EventMeta:
    now = datetime.datetime.now(datetime.UTC)
    return EventMeta(id=uuid.uuid4().hex, source="test", type="test", time=now, correlation_id="c1")


async def report_ready(automation: Automation, number: int) -> None:
    ready = RolloutObserved(number=number, ready=True, revision=f"revision-{number}")
    await asyncio.to_thread(automation.updates.process_observation, FUNCTION, ready)


async def deploy(automation: Automation, number: int, **options: Any) -> None:
    """Deploy a public function whose image, variable and schedule all depend on `number`."""
    configuration = Configuration(
        env=((f"ONLY_IN_{number}", "yes"),),
        schedules=(Schedule(name="nightly", cron=f"0 {number} * * *"),),
        public=Public(),
    )
    image = f"registry.test/knative-lambda-tenants-dev/shop/cart@sha256:{str(number) * 64}"
    event = FunctionDeploy(
        meta=create_meta(), function=FUNCTION, image=image, configuration=configuration, **options
    )
    await automation.handle(event)
    await report_ready(automation, number)


def assert_deployed(objects: dict[str, Manifest], number: int, traffic: list[int]) -> None:
    spec = objects["Service"]["spec"]
    (container,) = spec["template"]["spec"]["containers"]
    assert container["image"].endswith(str(number) * 64)
    assert [item["name"] for item in container["env"] if "ONLY_IN" in item["name"]] == [f"ONLY_IN_{number}"]
    assert [target["percent"] for target in spec.get("traffic", ())] == traffic
    assert "DomainMapping" in objects
    if not traffic:
        assert objects["CronJob"]["spec"]["schedule"] == f"0 {number} * * *"


async def test_each_engine_continues_the_work_of_the_other(environment: Environment, server: Server) -> None:
    async with environment.run(EMBEDDED) as automation:
        await deploy(automation, 1)
    created = environment.read_objects()

    async with environment.run(AUTOMATION_API) as automation:
        await deploy(automation, 2, canary=(25,))
    assert_deployed(environment.read_objects(), 2, traffic=[75, 25])

    async with environment.run(EMBEDDED) as automation:
        await automation.handle(FunctionPromote(meta=create_meta(), function=FUNCTION))
        await report_ready(automation, 2)
        assert_deployed(environment.read_objects(), 2, traffic=[])
        await deploy(automation, 3, canary=(10,))
    assert_deployed(environment.read_objects(), 3, traffic=[90, 10])

    # Pulumi's provider must now change and remove fields that the embedded engine has written.
    async with environment.run(AUTOMATION_API) as automation:
        await automation.handle(FunctionPromote(meta=create_meta(), function=FUNCTION))
        await report_ready(automation, 3)
        promoted = environment.read_objects()
        await automation.handle(ServiceDelete(meta=create_meta(), function=FUNCTION))

    assert_deployed(promoted, 3, traffic=[])
    assert {kind: item["metadata"]["uid"] for kind, item in promoted.items()} == {
        kind: item["metadata"]["uid"] for kind, item in created.items()
    }
    assert [kind for kind, item in promoted.items() if server.exists(path_of(item))] == []


async def test_each_engine_revokes_the_role_that_the_other_has_granted(environment: Environment) -> None:
    async with environment.run(EMBEDDED) as automation:
        await deploy(automation, 1)
    for engine, role in ((EMBEDDED, ROLE), (AUTOMATION_API, ""), (AUTOMATION_API, ROLE), (EMBEDDED, "")):
        await asyncio.to_thread(environment.grant, engine, role)
        objects = environment.read_objects()
        assert objects["ServiceAccount"]["metadata"].get("annotations", {}).get(ROLE_ANNOTATION, "") == role
        assert (ROLE in str(objects["Service"]["spec"])) == bool(role)
