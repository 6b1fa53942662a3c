"""Nothing is deleted without proof that it is this environment's, and that it is no longer needed."""

import time
from dataclasses import replace
from pathlib import Path

import pytest

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.functions import serialization
from automation.metering.meter import UsageMeter
from automation.outbox.sinks import CircuitBreaker, GuardedSink
from automation.retention.ownership import OWNER_KEY, BucketOwnership
from automation.settings import AutomationSettings
from components import naming
from components.settings.approval_rules import GateSettings
from kn_lambda.errors import Exit
from tests.automation.outbox_harness import NEVER_OPEN, RecordingSink
from tests.automation.retention.test_image_cleanup import name_tag
from tests.automation.tables import cases
from tests.service.clients import error_text
from tests.service.test_tenant_management import Platform

FOREIGN_KEYS = {
    "logs/_lines/acme/app/1",
    "provenance/source/0/acme/app/1-1.json",
    "runs/held/acme/app/20260101T000000.000000_0.env-00000000",
}
SOURCE, UPLOAD = "third-party/acme/parser/app/parser.py", "build-context/app/acme/code/0"


@pytest.fixture
def world(make):
    return make(Platform, console=True)


def damage(world, name, part="record"):
    stack = FunctionId(*name.split("/")).stack
    if part == "record":
        version = world.engine.outputs(stack).version
        world.engine.record(stack, {serialization.RECORD: "?"}, expect=version, message="")
    else:
        next(Path(world.settings.backend_url).glob(f".pulumi/stacks/*/{stack}.json")).write_text("?")


async def test_shared_bucket_loses_only_what_records_name_until_it_is_claimed(make):
    world = make(Platform, settings={"storage_ownership": ""})
    world.objects.objects |= dict.fromkeys(FOREIGN_KEYS, b"{}\n")
    world.store.objects[world.settings.source_bucket, SOURCE] = b""
    world.store.objects[world.settings.context_bucket, UPLOAD] = b""
    others = world.list_keys()
    await world.create("acme/app")
    for suspended in (True, False, True):
        await world.put_tenant(suspended=suspended)
        await world.settle()
    await world.deliver("held")
    assert world.starts.sent == []

    report = (await world.api.delete("/tenants/acme")).json()
    assert await world.settle() == "deleted"

    remains = {entry["kind"]: entry["message"] for entry in report["remains"]}
    assert "set storageExpiry to true, and delete the tenant again" in remains["context_bucket"]
    assert "third-party/acme/" in remains["source_bucket"]
    assert world.list_keys() >= others
    unnamed = {key for key in world.list_keys() - others if not key.startswith("builds/images/")}
    assert unnamed == {naming.TENANTS, "runs/held/_budgets/acme"}

    world.parts.ownership = BucketOwnership(
        world.objects, replace(world.settings, storage_ownership="claimed"), world.parts.system
    )
    assert (await world.api.delete("/tenants/acme")).status_code == 202
    assert await world.settle() == "deleted"
    assert world.objects.objects.keys() == {naming.TENANTS, OWNER_KEY}
    assert SOURCE in world.list_keys()
    assert (await world.api.delete("/tenants/acme")).status_code == 200


async def test_dry_run_counts_the_objects_and_keeps_them(world, terminal):
    for name in ("acme/app", "acme-2/app"):
        await world.create(name)
    world.objects.objects |= dict.fromkeys(world.contexts(), b"")  # The two fakes stand for one bucket.
    before = world.list_keys()

    _, _, err = await (await terminal(world))("tenant", "delete", "acme", "--dry-run")

    assert await world.settle() == "active"
    assert world.list_keys() == before
    await world.api.delete("/tenants/acme")
    await world.settle()
    assert f"stored objects: {len(before - world.list_keys())} to delete, 0 to keep" in err


@pytest.mark.virtual_clock
async def test_count_ends_before_the_client_gives_up(world):
    world.objects.keys = lambda *_: iter(time.sleep(2) or ())
    assert not (await world.automation.tenants.count_objects("acme")).complete


async def test_foreign_objects_in_the_state_bucket_stay(world):
    foreign = {"usage/2019.csv", "audit-events/export.csv", "delayed-events/notes.txt"}
    world.objects.objects |= dict.fromkeys((*foreign, "usage/2019-01-01T00.json"), b"?")
    log = world.automation.audit_log
    log._broker = GuardedSink(RecordingSink(), CircuitBreaker(NEVER_OPEN))

    UsageMeter(world.objects, None, 400, world.clock, world.parts.system).delete_expired()
    log.send_stored(lambda: False)
    await world.automation.custom_events.publish_delayed(lambda: False)

    assert world.objects.objects.keys() == foreign


@cases("record", "checkpoint")
async def test_unreadable_record_stops_only_the_decisions_of_its_tenant(part, world):
    secret = {"values": {"KEY": "value"}}
    for tenant_id in ("acme..qa", "acme-qa"):  # Their stacks have the same prefix.
        await world.create(f"{tenant_id}/app")
        await world.api.post(f"/tenants/{tenant_id}/secrets", json=secret)
    await world.put_tenant(quotas={"functions": 1})
    damage(world, "acme..qa/app", part)
    before = world.list_keys()

    for response in (
        await world.api.delete("/tenants/acme"),
        await world.api.delete("/stages/acme..qa"),
        await world.api.delete("/tenants/acme..qa/secrets/KEY"),
        await world.api.post("/tenants/acme..qa/secrets", json=secret),
        await world.api.get("/releases?third_party_id=acme..qa"),
        await world.request_deployment("acme/more"),
    ):
        assert "cannot read the record of acme..qa/app" in error_text(response, 500)
    assert world.list_keys() == before

    for path in ("/functions", "/stages", "/tenants", "/console", "/console/stages"):
        assert (await world.api.get(path)).status_code == 200, path
    assert "unreadable" not in await world.api.json("/functions?third_party_id=acme-qa")
    assert (await world.api.delete("/tenants/acme-qa/secrets/KEY")).is_success
    await world.api.delete("/tenants/acme-qa")
    await world.settle()
    assert world.parts.tenants.get("acme-qa").state == "deleted"


@cases("record", "checkpoint")
async def test_unreadable_record_hides_no_plan_of_another_tenant(part, make):
    gates = GateSettings(rules='[{"name": "all", "when": {"functions": ["acme/app", "shop/app"]}}]')
    world = make(Platform, gates=gates)
    for name in ("acme/app", "shop/app"):
        await world.request_deployment(name)
    damage(world, "acme/app", part)

    assert [plan["third_party_id"] for plan in (await world.api.json("/plans"))["plans"]] == ["shop"]


async def test_running_deletion_waits_for_an_unreadable_record_and_suspends_the_rest(world):
    for name in ("acme/broken", "acme/app"):
        await world.create(name)
    await world.api.post("/tenants/acme/secrets", json={"values": {"KEY": "value"}})
    await world.api.delete("/tenants/acme")
    damage(world, "acme/broken")
    before = world.list_keys()

    assert await world.settle() == "deleting"

    assert world.list_keys() == before
    assert world.recorded.suspended
    assert world.secret_storage.read(naming.shared_secret("acme"))


@cases(
    ("ls", Exit.DONE),
    ("upgrade --rebuild --all-tenants --yes", Exit.FAILED),
    ("env restore --yes", Exit.FAILED),
)
async def test_commands_name_an_unreadable_function(line, expected, world, terminal):
    await world.create("acme/app")
    damage(world, "acme/app")

    status, out, err = await (await terminal(world))(*line.split())

    assert "cannot read the record of acme/app" in out + err
    assert status == expected


async def test_dry_run_in_the_wrong_place_deletes_nothing(world):
    await world.create("acme..qa/app")
    await world.api.post("/tenants/acme/secrets", json={"values": {"KEY": "value"}})
    token = (await world.api.post("/tokens", json={"name": "ci", "rights": ["read"]})).json()["id"]
    before, backlog = world.list_keys(), "/functions/acme..qa/app/backlog"

    for path in (
        "/tenants/acme",
        "/stages/acme..qa",
        "/tenants/acme/secrets/KEY",
        f"/tokens/{token}",
        backlog,
    ):
        for body in ('{"dry_run": true}', '{"dryRun": ["All"]}', "dry-run=1"):
            assert "dry_run" in error_text(await world.api.request("DELETE", path, content=body), 400)
    assert "has no dry run" in error_text(await world.api.delete(f"{backlog}?dry_run=true"), 400)

    assert await world.settle() == "active"
    assert world.list_keys() == before
    assert len(await world.automation.stored_tokens.read_all()) == 1
    assert (await world.api.request("DELETE", "/tenants/acme", json={"dry_run": False})).status_code == 202


@cases(
    ({"suspended": False}, "deleted"),
    ({"suspended": True}, "deleted"),
    ({"suspended": True, "quotas": {}}, "suspended"),
    ({}, "active"),
)
async def test_resuming_does_not_create_a_deleted_tenant(fields, state, make):
    world = make(Platform)
    await world.api.delete("/tenants/acme")
    await world.settle()

    assert (await world.put_tenant(**fields)).status_code == (409 if state == "deleted" else 200)
    assert await world.settle() == state


@pytest.mark.parametrize("is_down", [False, True])
async def test_dry_run_lists_the_images(is_down, world, terminal, monkeypatch):
    def list_tags():
        if is_down:
            raise DependencyUnavailable("the registry is down")
        return dict.fromkeys([*own, name_tag("acme-2"), "keep"])

    own = sorted([name_tag("acme"), name_tag("acme..test")])
    monkeypatch.setattr(AutomationSettings, "deletes_images", True)
    monkeypatch.setattr(world.automation.deps.images, "list_tags", list_tags)

    report = (await world.api.delete("/tenants/acme?dry_run=true")).json()
    _, _, err = await (await terminal(world))("tenant", "delete", "acme", "--dry-run")

    assert report["images"] == (None if is_down else own)
    assert ("images: unknown" if is_down else f"image to delete: {own[0]}") in err


async def test_remains_name_the_path_of_private_images(make):
    world = make(Platform)

    report = (await world.api.delete("/tenants/acme?dry_run=true")).json()

    remains = {entry["kind"]: entry["message"] for entry in report["remains"]}
    expected = f"{world.settings.registry}/knative-lambda-tenants-local/acme/"
    assert f"images that you pushed to {expected} " in remains["external"]
