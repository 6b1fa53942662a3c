"""Tests for restoring an environment and its functions after the namespace is deleted."""

import asyncio
import datetime
import json
import uuid
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from automation.app import Automation
from automation.events.model import BuildComplete, BuildStart, EventMeta, FunctionId, ServiceDelete
from automation.repair.restoration import Action
from automation.settings import AutomationSettings
from components import naming
from components.platform import Platform
from components.settings import PlatformSettings
from engine import Engine, FileBackend, StackRef
from engine.kubernetes import KubernetesProviders
from engine.options import Options
from tests.automation.memory_stores import MemoryStore
from tests.cluster.automations import create_automation
from tests.cluster.server import WITHOUT_PODS, Server
from tests.support.waiting import eventually

FUNCTION = FunctionId("tp1", "restored")
NAME = naming.function_name("tp1", "restored")


@pytest.fixture
def environment(
    real_kubeconfig: str, every_definition: None, shared_providers: KubernetesProviders, tmp_path: Path
) -> Iterator[tuple[str, Callable[[], object]]]:
    """Yield the namespace of a deployed environment and a function that restores its objects."""
    suffix = uuid.uuid4().hex[:8]
    engine = Engine(FileBackend(str(tmp_path / "platform")), {"kubernetes": shared_providers})
    stack, config = StackRef("knative-lambda", "dev"), {"kubernetes:kubeconfig": real_kubeconfig}
    settings = PlatformSettings.parse(
        {
            "environment": "dev",
            "namespace": f"lost-{suffix}",
            "rabbitmqNamespace": f"rabbitmq-{suffix}",
            "storageEndpoint": "http://minio.storage.svc:9000",
            "storageExpiry": "false",
            **WITHOUT_PODS,
            "registryAddress": "registry.test",
            "knativeManaged": "false",
            "tlsEnabled": "false",
            "observabilityEnabled": "false",
        }
    )

    def up() -> object:
        program = lambda: Platform("platform", settings)  # noqa: E731
        return engine.up(stack, program, config=config, options=Options(refresh=True))

    try:
        up()
        yield f"lost-{suffix}", up
    finally:
        engine.destroy(stack, config=config)


def replica(server: Server, namespace: str, store: MemoryStore, folder: Path) -> Automation:
    """Return an automation with the control plane's permissions."""
    user = {"token": server.token(namespace, "knative-lambda-builder")}
    kubeconfig = folder / "kubeconfig"
    kubeconfig.write_text(json.dumps(server.config_for(user)))
    settings = AutomationSettings(
        environment="dev",
        namespace=namespace,
        backend_url=f"file://{folder}/state",
        kubeconfig=str(kubeconfig),
        registry="registry.test",
        monitor_image="registry.test/monitor:1",
    )
    return create_automation(settings, store)


def meta(id: str) -> EventMeta:
    now = datetime.datetime.now(datetime.UTC)
    return EventMeta(id=id, source="test", type="test", time=now, correlation_id="c1")


async def test_restores_functions_after_namespace_deletion(
    environment: tuple[str, Callable[[], object]], server: Server, tmp_path: Path
) -> None:
    namespace, up = environment
    store = MemoryStore(naming.context_bucket("dev"))
    code = b"def handler(event):\n    return {}\n"
    folder = naming.own_source_prefix(FUNCTION.third_party_id, FUNCTION.parser_id)
    store.objects[naming.source_bucket("dev"), f"{folder}parser.py"] = code
    before = await asyncio.to_thread(replica, server, namespace, store, tmp_path)
    started = await before.handle(BuildStart(meta=meta("e1"), function=FUNCTION))
    image, job = started.fields["image_uri"], started.fields["job_name"]
    await before.handle(
        BuildComplete(
            meta=replace(meta("e2"), is_verified_result=True),
            function=FUNCTION,
            image_uri=str(image),
            image_digest="sha256:" + "1" * 64,
            job_name=str(job),
        )
    )
    await before.close(5)

    await asyncio.to_thread(server.delete, f"/api/v1/namespaces/{namespace}")
    gone = f"/api/v1/namespaces/{namespace}"
    await asyncio.to_thread(eventually, lambda: not server.exists(gone))
    await asyncio.to_thread(up)

    after = await asyncio.to_thread(replica, server, namespace, store, tmp_path)
    try:
        planned = await asyncio.to_thread(after.restorer.plan, FUNCTION)
        assert planned.action is Action.HEAL
        assert {one.split()[0] for one in planned.objects} == {
            "ConfigMap",
            "Service",
            "ServiceAccount",
            "Trigger",
        }

        assert await after.restore(FUNCTION, meta("e3")) == planned

        service = f"/apis/serving.knative.dev/v1/namespaces/{namespace}/services/{NAME}"
        assert (await asyncio.to_thread(server.call, service))["spec"]["template"]
        remaining = await asyncio.to_thread(after.restorer.plan, FUNCTION)
        assert remaining.action is Action.WAIT, "no Knative runs here"
        await after.handle(ServiceDelete(meta=meta("e4"), function=FUNCTION))
    finally:
        await after.close(5)
