"""Tests for an environment and a function lifecycle on a real API server with real CRDs.

No operators or nodes run. The tests check that objects are accepted, that the control plane has
the permissions it needs, that updates are idempotent and that deletion removes everything.
"""

import asyncio
import datetime
import json
import runpy
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from automation.adapters.kubernetes.builds import KubernetesBuilds
from automation.app import Automation
from automation.builds.unreported import overdue_result
from automation.events.configuration import Configuration, Public, Schedule
from automation.events.model import (
    BuildComplete,
    BuildStart,
    Event,
    EventMeta,
    FunctionDeploy,
    FunctionId,
    FunctionRollback,
    ServiceDelete,
)
from automation.functions.inputs import RolloutObserved
from automation.ports import BuildObjects
from automation.settings import AutomationSettings
from components import naming
from components.settings.functions import FunctionSettings
from engine import Engine, FileBackend, StackRef
from engine.kubernetes import KubernetesProviders
from tests.automation.factories import verified
from tests.automation.memory_stores import MemoryStore
from tests.cluster.automations import create_automation
from tests.cluster.server import USES_DEV_NAMESPACES, WITHOUT_PODS, Server, declared_objects
from tests.support.on_the_path import needs

pytestmark = USES_DEV_NAMESPACES

ROOT = Path(__file__).parents[2]
NAMESPACE = naming.namespace("dev")
FUNCTION = FunctionId("tp1", "p1")
PULUMIS_OWN = pytest.param("automation-api", marks=needs("pulumi", "pulumi-resource-kubernetes"))
PATHS = {
    "jobs": "/apis/batch/v1",
    "services": "/apis/serving.knative.dev/v1",
    "domainmappings": "/apis/serving.knative.dev/v1beta1",
    "triggers": "/apis/eventing.knative.dev/v1",
    "cronjobs": "/apis/batch/v1",
    "configmaps": "/api/v1",
    "serviceaccounts": "/api/v1",
}


class Cluster(Server):
    """An API client with queries for the environment's namespace."""

    def of_function(self, plural: str) -> list[dict[str, Any]]:
        labels = "build.notifi.network%2Fparser-id%3Dp1"
        return self.call(f"{PATHS[plural]}/namespaces/{NAMESPACE}/{plural}?labelSelector={labels}")["items"]

    def image(self) -> str:
        """Return the image that the function runs."""
        (service,) = self.of_function("services")
        return str(service["spec"]["template"]["spec"]["containers"][0]["image"])

    def as_account(self, name: str, target: Path) -> str:
        """Write a kubeconfig with the account's own token and return its path."""
        token = self.token(NAMESPACE, name)
        target.write_text(json.dumps({**self.config, "users": [{"name": "admin", "user": {"token": token}}]}))
        return str(target)


@pytest.fixture(scope="module")
def cluster(real_kubeconfig: str, every_definition: None) -> Cluster:
    return Cluster(real_kubeconfig)


@pytest.fixture(scope="module")
def environment(real_kubeconfig: str, cluster: Cluster, tmp_path_factory: pytest.TempPathFactory):
    """Deploy the environment, yield a function that updates it, and destroy it afterward."""
    providers = KubernetesProviders()
    engine = Engine(FileBackend(str(tmp_path_factory.mktemp("platform"))), {"kubernetes": providers})
    stack, config = StackRef("knative-lambda", "dev"), {"kubernetes:kubeconfig": real_kubeconfig}

    def up(functions_by: str = "embedded") -> dict[str, int]:
        program = runpy.run_path(str(ROOT / "__main__.py"))["main"]
        values = {
            "knative-lambda:environment": "dev",
            "knative-lambda:engine": functions_by,
            "knative-lambda:storageEndpoint": "http://minio.storage.svc:9000",
            "knative-lambda:storageExpiry": "false",
            **{f"knative-lambda:{key}": value for key, value in WITHOUT_PODS.items()},
            "knative-lambda:registryAddress": "registry.test",
            # These are cluster singletons, and other tests share this cluster.
            "knative-lambda:knativeManaged": "false",
            "knative-lambda:tlsEnabled": "false",
        }
        return engine.up(stack, program, config={**config, **values}).changes

    up()
    yield up
    engine.destroy(stack, config=config)
    providers.close()


@pytest_asyncio.fixture(params=["embedded", PULUMIS_OWN])
async def automation(
    request: pytest.FixtureRequest, cluster: Cluster, environment: Callable[[str], object], tmp_path: Path
):
    """Yield an automation that uses only its service account's token."""
    await asyncio.to_thread(environment, request.param)
    settings = AutomationSettings(
        environment="dev",
        engine=request.param,
        backend_url=f"file://{tmp_path}/state",
        kubeconfig=cluster.as_account("knative-lambda-builder", tmp_path / "kubeconfig"),
        registry="registry.test",
        monitor_image="registry.test/monitor:1",
        functions=FunctionSettings(domain="fn.example.com"),
    )
    store = MemoryStore(settings.context_bucket)
    code = b"def handler(event):\n    return {}\n"
    store.objects[settings.source_bucket, f"{naming.own_source_prefix('tp1', 'p1')}parser.py"] = code
    automation = create_automation(settings, store)
    yield automation
    await automation.close(10)


def meta(number: int) -> EventMeta:
    now = datetime.datetime.now(datetime.UTC)
    return EventMeta(id=f"e{number}", source="test", type="test", time=now, correlation_id="c1")


def test_environment_update_is_idempotent(
    environment: Callable[[], dict[str, int]],
) -> None:
    assert environment().keys() == {"same"}


async def test_control_plane_can_list_builds(
    automation: Automation, cluster: Cluster, tmp_path: Path
) -> None:
    started = await automation.handle(BuildStart(meta=meta(1), function=FUNCTION))
    observer = KubernetesBuilds(
        AutomationSettings(
            environment="dev",
            backend_url=f"file://{tmp_path}/state",
            kubeconfig=cluster.as_account("knative-lambda-builder", tmp_path / "observer"),
            registry="registry.test",
            monitor_image="registry.test/monitor:1",
        )
    )
    try:
        builds = await asyncio.to_thread(observer.builds)
        late = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
        assert [build.job["metadata"]["name"] for build in builds] == [started.fields["job_name"]]
        assert overdue_result(BuildObjects(builds[0].job, ()), late) is None
        failed = {"type": "Failed", "status": "True", "reason": "DeadlineExceeded", "message": "too late"}
        failed_build = BuildObjects({**builds[0].job, "status": {"conditions": [failed]}}, ())
        result = overdue_result(failed_build, late)
        assert result is None, "it ended this moment"
        failed["lastTransitionTime"] = started_at(builds[0].job)
        result = overdue_result(failed_build, late)
        assert result is not None
        assert result.function == FUNCTION
        assert result.build.image_uri == started.fields["image_uri"]
        assert result.verdict.diagnosis is not None
        assert result.verdict.diagnosis.reason == "deadline"
    finally:
        observer.close()
        await automation.handle(ServiceDelete(meta=meta(2), function=FUNCTION))


def started_at(job: dict[str, Any]) -> str:
    return str(job["metadata"]["creationTimestamp"])


async def test_function_lifecycle(automation: Automation, cluster: Cluster, tmp_path: Path) -> None:
    async def send(event: Event) -> Any:
        return await automation.handle(event)

    started = await send(BuildStart(meta=meta(1), function=FUNCTION))
    assert started.status == "started"
    assert [job["metadata"]["name"] for job in cluster.of_function("jobs")] == [started.fields["job_name"]]

    done = BuildComplete(
        meta=meta(2),
        function=FUNCTION,
        image_uri=str(started.fields["image_uri"]),
        image_digest="sha256:" + "a" * 64,
        content_hash=str(started.fields["content_hash"]),
        job_name=str(started.fields["job_name"]),
        build_id=str(started.fields["build_id"]),
    )
    assert (await send(verified(done))).status == "service_created"
    for plural in ("services", "triggers", "configmaps", "serviceaccounts"):
        assert len(cluster.of_function(plural)) == 1, plural
    declared = declared_objects(
        tmp_path / "state", StackRef("knative-lambda-functions", naming.stack_name("tp1", "p1"))
    )
    assert {item["kind"] for item in declared} == {"Job", "Service", "Trigger", "ConfigMap", "ServiceAccount"}
    for manifest in declared:
        cluster.accepts(manifest)
    built = "registry.test/knative-lambdas@sha256:" + "a" * 64
    assert cluster.image() == built

    schedule = Schedule(name="nightly", cron="0 3 * * *", time_zone="Europe/Berlin", payload='{"a":1}')
    scheduled = FunctionDeploy(
        meta=meta(4),
        function=FUNCTION,
        has_source=False,
        configuration=Configuration(schedules=(schedule,)),
        specified_fields=frozenset({"schedules"}),
    )
    assert (await send(scheduled)).status == "updated"
    (cron_job,) = cluster.of_function("cronjobs")
    assert (cron_job["spec"]["schedule"], cron_job["spec"]["timeZone"]) == ("0 3 * * *", "Europe/Berlin")

    async def set_public(number: int, public: Public | None) -> None:
        wanted, specified = Configuration(public=public), frozenset({"public"})
        await send(
            FunctionDeploy(
                meta=meta(number),
                function=FUNCTION,
                has_source=False,
                configuration=wanted,
                specified_fields=specified,
            )
        )

    await set_public(41, Public())
    ready = RolloutObserved(number=2, ready=True, revision="second")
    await asyncio.to_thread(automation.updates.process_observation, FUNCTION, ready)
    assert len(cluster.of_function("domainmappings")) == 1
    await set_public(42, None)
    assert (cluster.of_function("domainmappings"), cluster.image()) == ([], built)

    other = "registry.test/knative-lambda-tenants-dev/tp1/other@sha256:" + "b" * 64
    changed = FunctionDeploy(meta=meta(5), function=FUNCTION, image=other, specified_fields=frozenset())
    assert (await send(changed)).status == "service_created"
    assert cluster.image() == other
    back = FunctionRollback(meta=meta(6), function=FUNCTION, revision="1")
    assert (await send(back)).status == "rolled_back"
    assert cluster.image() == built

    assert (await send(ServiceDelete(meta=meta(7), function=FUNCTION))).status == "deleted"
    assert {plural: cluster.of_function(plural) for plural in PATHS} == {plural: [] for plural in PATHS}
