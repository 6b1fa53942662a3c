"""What expires, and what revisions, approvals, Jobs and the image cleanup keep."""

import io
import json
from dataclasses import replace

import pytest

from automation.errors import DependencyUnavailable
from automation.events.job_limits import JobChanges
from automation.events.json_text import JsonText
from automation.events.model import JobStart
from automation.functions import serialization
from automation.retention.ownership import OWNER_KEY
from automation.secrets.secret_changes import OpenChange
from components import naming
from components.settings.approval_rules import GateSettings
from service.http.cloudevents import serialize_message
from tests.automation.conftest import CODE
from tests.automation.fakes import raise_unavailable
from tests.automation.retention.conftest import SBOM, each_storage


async def read_sbom(world, started):
    build = await world.automation.builds.find(started.fields["build_id"])
    return build and await world.evidence.attestation(build) and await world.evidence.sbom(build)


async def test_objects_expire_after_seven_days_and_free_the_quota(world):
    world.run("deploy v1")
    for key in ("logs/tp1/p1/1", "runs/signed/1/1", f"{naming.HEARTBEATS}killed", "not-ours/file"):
        world.parts.objects.put(key, b"", "text/plain")
    stored = world.files().keys()

    await world.wait(7)
    assert stored <= world.files().keys()
    await world.wait(1)
    assert {key.split("/")[0] for key in world.files()} == {
        "code",
        "not-ours",
        "provenance",
        "retained-builds",
    }
    assert len(world.parts.storage_quota.read_usage("tp1")) == 1


@pytest.mark.parametrize(("context_days", "kept_days"), [(2, 8), (7, 8), (30, 31)])
async def test_data_of_events_outlives_dead_letters_and_histories(context_days, kept_days, world):
    world.reconfigure(storage=replace(world.settings.storage, context_days=context_days))
    world.run("deploy v1")
    world.parts.objects.put(f"{naming.EVENT_DATA}1", b"", "text/plain")

    await world.wait(kept_days)
    assert world.files(naming.EVENT_DATA)
    await world.wait(1)
    assert not world.files(naming.EVENT_DATA)


async def test_external_storage_keeps_everything_without_the_key(world):
    world.reconfigure(storage=replace(world.settings.storage, expiry=False))
    world.run("deploy v1")
    stored = world.files().keys()
    world.clock.forward(days=400)
    await world.run_tasks("retention")
    assert stored <= world.files().keys()


@each_storage
async def test_sbom_lasts_as_long_as_any_stage_retains_the_revision(world):
    started = world.run("deploy v1 @staging")
    world.run("deploy v1 --from-stage source:revision=1")
    world.run("delete @staging")
    await world.wait(8)
    await world.run_tasks("sweep", "retention")
    assert (world.files(*naming.EXPIRING), await read_sbom(world, started)) == ({}, SBOM)

    world.run("delete")
    await world.wait(0)
    assert await read_sbom(world, started) == SBOM, "it can still be restored"
    await world.wait(2)
    await world.run_tasks("sweep", "retention")
    assert world.files() == world.files("provenance/", naming.NAME_CLAIMS)


async def test_sbom_stays_until_it_is_copied(world, monkeypatch):
    started = world.run("deploy v1")
    monkeypatch.setattr(world.parts.aging_objects, "copy", raise_unavailable)
    await world.wait(8)
    assert (world.files(naming.CONTEXTS), await read_sbom(world, started)) == ({}, SBOM)


@each_storage
async def test_code_of_an_earlier_release_stays_until_it_is_copied(world):
    world.run("deploy v1")
    (code,) = world.files("code/").values()
    code.unlink()
    await world.wait(9)
    await world.run_tasks("sweep")
    await world.wait(8)
    assert (code.exists(), world.files(naming.CONTEXTS)) == (True, {})


@each_storage
async def test_plan_can_be_approved_after_the_retention(world):
    rules = [{"name": "all", "when": {"steps": ["create"]}}]
    world.reconfigure(gates=GateSettings(rules=json.dumps(rules), expiry_seconds=30 * 86400))
    upload = world.automation.code.location(world.function, "a" * 64)
    await world.automation.code.put(world.function, upload, io.BytesIO(CODE))
    event = world.build_start(source_bucket=upload.bucket, source_prefix=upload.key, language="python")
    plans, plan_id = world.parts.plans, world.do(event).fields["plan_id"]
    plans.store_event(plan_id, message := serialize_message([], json.dumps(vars(upload)).encode()))

    await world.wait(16)
    assert (plans.function_of(plan_id), plans.read_event(plan_id)) == (world.function, message)
    assert world.parts.store.context_sizes("tp1") == {upload.key: len(CODE)}
    assert world.do(replace(event, meta=replace(event.meta, plan_id=plan_id))).status == "started"


@each_storage
async def test_unfinished_work_keeps_its_objects(world):
    world.run("deploy v1 file:jobs=60")
    await world.wait(8)
    await world.send(
        JobStart(
            meta=world.meta("job.start"),
            function=world.function,
            payload=JsonText(b"{}"),
            changes=JobChanges(),
        )
    )
    world.parts.own_images.add({"tag"})
    world.parts.secret_changes.open(OpenChange(world.function, world.clock(), "plan-1"))
    world.parts.objects.put("builds/secret-changes/plan-1", b"{}", "application/json")
    needed = world.files(*naming.EXPIRING).keys()

    await world.wait(9)
    assert world.files(*naming.EXPIRING).keys() == needed
    assert world.files("runs/entries/")
    world.jobs.all.clear()
    await world.wait(8)
    assert not world.files("runs/")


async def test_only_logs_and_other_tenants_expire_while_a_record_is_unreadable(world):
    world.run("deploy v1")
    stack, stored = world.function.stack, world.files().keys()
    for key in ("logs/tp1/p1/1", "runs/failures/tp1-b/tp1-b/p1"):
        world.parts.objects.put(key, b"", "text/plain")
    world.engine.record(
        stack, {serialization.RECORD: "?"}, expect=world.engine.outputs(stack).version, message=""
    )
    world.clock.forward(days=8)
    with pytest.raises(DependencyUnavailable, match=f"stack {stack} is unreadable"):
        await world.run_tasks("retention")
    assert (world.files().keys(), world.tasks["retention"].pace()) == (stored, 300)


async def test_object_that_was_written_after_its_listing_stays(world):
    objects, cutoff = world.parts.aging_objects, world.clock.ago(days=7)
    objects.put("runs/calls/1", b"", "text/plain")
    assert [objects.delete_if_older(key, cutoff) for key in ("runs/calls/1", "runs/missing")] == [
        False,
        False,
    ]
    assert world.files().keys() == {"runs/calls/1"}


@pytest.mark.parametrize(("days", "count"), [(2, 1), (7, 3), (30, 4)])
async def test_history_and_failure_summary_follow_the_retention_period(days, count, world):
    world.reconfigure(storage=replace(world.settings.storage, context_days=days))
    world.run("deploy v1")
    for _ in range(4):
        world.clock.forward(days=3)
        await world.invoke(world.function, failures=1, lines=1)
        await world.store_traffic()

    history = world.parts.invocation_history.list_invocations(world.function)
    assert len({invocation.at for invocation in history}) == count
    assert len(world.parts.runs.summaries.read(world.function).attempts) == count


@pytest.mark.parametrize(
    ("existing", "ownership", "expires"),
    [
        ("", "", True),
        ("photos/1.jpg", "", False),
        ("photos/1.jpg", "claimed", True),
        (OWNER_KEY, "claimed", False),
    ],
)
async def test_existing_bucket_expires_only_with_its_owner_object(existing, ownership, expires, world):
    if existing:
        world.parts.objects.put(existing, b"s3://other-state", "text/plain")
    world.reconfigure(storage_ownership=ownership)
    await world.automation.ready()
    for key in (keys := {f"{prefix}own/file" for prefix in naming.EXPIRING}):
        world.parts.objects.put(key, b"", "text/plain")
    world.reconfigure(storage_ownership="")
    world.clock.forward(days=8)

    await world.run_tasks("retention")

    assert world.files().keys() == ({existing} - {""}) | ({OWNER_KEY} if expires else keys)
