"""Tests for the function lifecycle: build, rollout, update, failure and deletion."""

import pytest

from automation.durable.open_runs import OpenRun
from automation.errors import DependencyUnavailable, DeployFailed, SourceNotFound, StackBusy
from automation.events.configuration import Configuration, Durable
from automation.events.model import BuildComplete, Notice
from automation.functions.inputs import DriftHeal
from automation.ports import NULL_REGISTRY
from components.resources.declarations import Program
from components.settings.builds import BuildSettings
from components.settings.tenants import TenantSettings
from kn_common.state_storage import locks
from kn_common.state_storage.stack_names import StackRef
from tests.automation import factories
from tests.automation.conftest import CODE, DIGEST, OTHER_DIGEST
from tests.automation.fakes import raise_unavailable
from tests.automation.tables import cases, expect_error

OURS, STACK = "registry.test/knative-lambdas", "fn-tp1-p1"
URL = "http://lambda-tp1-p1.knative-lambda-local.svc.cluster.local"


async def test_builds_and_deploys_by_digest(world):
    assert (await world.automation.live_status.describe(world.function), world.latest_build()) == (None, None)
    started = await world.send(world.build_start("first"))
    fields, job = started.fields, world.cluster.the("Job")["metadata"]
    assert (started.status, fields["event_id"], fields["job_name"]) == ("started", "first", job["name"])
    assert "url" not in fields
    assert fields["build_id"] == job["labels"]["build.notifi.network/build-id"]
    assert f"--destination={fields['image_uri']}" in world.container("Job")["args"]
    assert world.contexts() == [f"build-context/p1/tp1/{fields['content_hash']}/context.tar.gz"]
    assert world.cluster.kinds() == ["Job"]
    done, image = await world.send(world.build_complete(started)), f"{OURS}@{DIGEST}"
    assert (done.status, done.fields["url"], done.fields["image_uri"]) == ("service_created", URL, image)
    assert done.fields["service_name"] == world.cluster.the("Service")["metadata"]["name"] == "lambda-tp1-p1"
    assert world.container()["image"] == image
    assert (await world.automation.live_status.describe(world.function))["url"] == URL
    assert world.cluster.kinds() == ["ConfigMap", "Job", "Service", "ServiceAccount", "Trigger"]
    outputs = {name: value for name, value in world.engine.outputs(STACK).outputs.items() if name != "record"}
    ids = {"third_party_id": "tp1", "parser_id": "p1", "service_name": "lambda-tp1-p1"}
    assert outputs.pop("template")
    assert outputs.pop("tenant_isolation") == "true"
    assert outputs == {**ids, "job_name": job["name"], "phase": "updating", "image": image, "url": URL}
    assert (await world.send(world.delete())).status == "deleted"
    assert (world.cluster.objects, world.contexts()) == ({}, [])


def test_only_new_code_replaces_build_job(world):
    old = world.start()
    world.reconfigure(build=BuildSettings(executor_image="registry.test/kaniko:newer"))
    assert world.start().fields["job_name"] == old.fields["job_name"]
    world.complete(old)
    assert world.start().status == "skipped"
    world.put(CODE + b"# newer\n")
    first, second = old.fields["job_name"], world.start().fields["job_name"]
    assert world.cluster.writes_to("Job") == [("create", first), ("delete", first), ("create", second)]
    assert world.container("Job")["image"] == "registry.test/kaniko:newer"


def test_any_replica_skips_duplicate_event(world):
    first, calls = world.start("first"), list(world.cluster.calls)
    again = world.replica().start("first")
    assert (again.status, again.fields, again.repeated) == ("skipped", first.fields, True)
    assert world.cluster.calls == calls
    world.complete(first)
    assert not world.start().repeated


async def test_notices_and_rejected_events_create_no_stack(world):
    notice = Notice(meta=world.meta("parser.start"), kind="parser.start")
    assert (await world.send(notice)).status == "acknowledged"
    with expect_error("spec.source.image"):
        await world.send(world.function_deploy(image="elsewhere.test/x:1"))
    with expect_error("is not in the platform's repository registry"):
        await world.send(factories.verified(factories.complete(image_uri="elsewhere.test/x:1")))
    world.store.objects.clear()
    with pytest.raises(SourceNotFound):
        await world.send(world.build_start())
    assert list(world.engine.list_stacks()) == []


def test_redelivery_finishes_partial_deletion(world):
    world.roll_out()
    world.cluster.reject("delete", "Service")
    event, world.store.remove_context = world.delete(), raise_unavailable
    for error, is_left in ((DeployFailed, True), (DependencyUnavailable, False)):
        with pytest.raises(error):
            world.do(event)
        assert bool(world.cluster.objects) == is_left
        world.cluster.refusals.clear()
    del world.store.remove_context
    assert (world.do(event).status, world.contexts()) == ("skipped", [])
    world.start()
    assert (world.do(event).status, len(world.contexts())) == ("skipped", 1), "the next build keeps its code"


def test_uses_reported_image_without_registry_or_build(make_world):
    world = make_world(tenants=TenantSettings(isolation=False))
    meta = world.meta("build.complete")
    world.do(BuildComplete(meta=meta, function=world.function, image_uri=f"{OURS}:by-hand"))
    assert world.container()["image"] == f"{OURS}:by-hand"
    world.destination = NULL_REGISTRY
    world.restart()
    assert world.roll_out(OTHER_DIGEST).fields["image_uri"] == f"{OURS}@{OTHER_DIGEST}"


@pytest.mark.virtual_clock
def test_locked_stack_raises_busy(world):
    with (
        locks.acquire_lock(world.open_state(), StackRef(world.settings.project, STACK)),
        pytest.raises(StackBusy),
    ):
        world.start()


@cases(
    ("{}", "cannot read the record"), ('{"version":1,"function":["tp1","other"]}', "have the same stack name")
)
def test_leaves_unreadable_or_foreign_record_unchanged(record, problem, world):
    before = world.engine.up(STACK, Program(outputs={"record": record}), expect="", message="")
    with expect_error(problem, DeployFailed):
        world.start()
    assert (world.engine.outputs(STACK), world.cluster.objects) == (before, {})


def test_trigger_applies_only_to_matching_stack_version(world):
    world.roll_out()
    version = world.engine.outputs(STACK).version
    for expected_version, is_applied in (("an earlier one", False), (version, True)):
        assert (
            world.automation.updates.process_observation(
                world.function, DriftHeal(renew=True), version=expected_version
            )
            is False
        )
        assert (world.engine.outputs(STACK).version != version) == is_applied


def test_revision_with_durable_runs_keeps_tag(world):
    """Runs finish on their original revision, regardless of later deployments."""
    world.parts.open_runs.add(world.function, OpenRun(2, "r"))
    for number in range(13):
        world.specify(image=f"{OURS}:{number}", configuration=Configuration(durable=Durable()))
        world.ready()
    tags = [one.get("tag") for one in world.cluster.the("Service")["spec"]["traffic"]]
    assert tags == [None, *(f"r{number}" for number in range(2, 14))]
