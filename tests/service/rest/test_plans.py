"""Tests listing, approving and rejecting pending plans."""

import asyncio
from dataclasses import replace
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable
from automation.function_stacks import function_list
from automation.functions import plan_ids
from tests.automation.tables import cases
from tests.service.clients import error_text, listed_names
from tests.service.messages import DELETE, OLDER, binary, structured
from tests.service.rest_harness import GATES, OTHER_CODE, OTHER_DIGEST, bearer

NAMES = ["zed/a", "acme/b", "acme/c", "acme-two/d"]
ANN, BOB = bearer("ann-0123456789abcdef"), bearer("bob-0123456789abcdef")


@pytest.fixture
def world(make):
    world = make(gates=GATES)
    people = [f"{name}-0123456789abcdef name={name} rights=deploy,approve" for name in ("ann", "bob")]
    world.write_tokens("", *people)
    return world


async def deploy(world, name):
    """Deploy an image: that takes half the time of a build."""
    world.select_function(name)
    await world.send(world.function_deploy(image=f"{world.own_repository()}:1"))


async def create_pending_deletions(world, *names):
    """Deploy functions and request their deletion a minute apart, pending approval."""
    for name in names:
        await deploy(world, name)
        world.clock.forward(minutes=1)
        assert (await world.send(world.delete(f"delete {name}"))).status == "parked"


async def ask_to_delete(client, mode=binary, subject="tp1/p1"):
    """Request a function's deletion as Ann, and return the path of the pending plan."""
    pending_approval = (await client.post_event(mode(DELETE, {}, subject=subject), "/events", **ANN)).json()
    return f"/plans/{pending_approval['plan_id']}"


async def test_lists_plans_until_approved_or_expired(client, world, monkeypatch):
    await create_pending_deletions(world, *NAMES)
    read = world.stacks_read()
    monkeypatch.setattr(function_list, "_READERS", 1)

    plan, _ = (await client.json("/plans", limit=2))["plans"]

    assert len(read) == 2, "a page reads no stacks but its own"
    assert (plan["event_id"], plan["gates"]) == ("delete zed/a", ["no-deleting"])
    assert plan["changes"] == {"delete": 4}
    assert plan["expires_at"] > plan["parked_at"]
    advice = f"resend event delete zed/a from network.notifi.tp1 with planid {plan['plan_id']}"
    assert plan["approve"] == advice
    for limit in (1, 2, 3, 4, 100):
        assert await listed_names(client, "/plans", limit=limit) == NAMES
    assert await listed_names(client, "/plans", third_party_id="acme") == ["acme/b", "acme/c"]

    deletion, last = world.delete(f"delete {NAMES[-1]}"), (await client.json("/plans"))["plans"][-1]
    await world.send(replace(deletion, meta=replace(deletion.meta, plan_id=last["plan_id"])))
    assert await listed_names(client, "/plans") == NAMES[:-1]
    world.clock.forward(days=1, minutes=-2)
    assert await listed_names(client, "/plans") == NAMES[2:-1]


@cases(own_ids=(False, 200, ["c/d"]), id_that_0_1_0_shared=(True, 404, ["a/b", "c/d"]))
async def test_approval_affects_only_its_function(is_shared, status, waiting, client, world, monkeypatch):
    names = ["a/b", "c/d"]
    with monkeypatch.context() as earlier:
        if is_shared:
            earlier.setattr(plan_ids, "plan_id", lambda *_: "plan-" + "0" * 32)
        for name in names:
            await deploy(world, name)
        paths = [await ask_to_delete(client, subject=name) for name in names]

    assert (await client.post(f"{paths[0]}/approve", headers=BOB)).status_code == status
    assert await listed_names(client, "/plans") == waiting


async def test_sweep_or_resend_relists_plan(client, world, monkeypatch):
    await create_pending_deletions(world, "zed/a")
    original_keys, deletion = set(world.objects.objects), world.delete("delete zed/a")
    for repair in (lambda: asyncio.to_thread(world.cleanup.run_once), lambda: world.send(deletion)):
        world.objects.objects.clear()
        with monkeypatch.context() as patch:
            patch.setattr(world.objects, "put", Mock(side_effect=DependencyUnavailable("away")))
            assert (await world.send(deletion)).status == "parked"
        assert await listed_names(client, "/plans") == []

        await repair()

        assert await listed_names(client, "/plans") == ["zed/a"]
    assert set(world.objects.objects) <= original_keys


async def test_reject_requires_reason_and_permission(client, world):
    await create_pending_deletions(world, "zed/a")
    plan_id = (await client.json("/plans"))["plans"][0]["plan_id"]
    path, body = f"/plans/{plan_id}/reject", {"reason": "we need it"}
    assert error_text(await client.post(path, json=body), 403)
    assert error_text(await client.post(path, json={"why": "no"}, headers=BOB), 400)

    rejected = (await client.post(path, json=body, headers=BOB)).json()

    assert (
        rejected.pop("message") == f"{OLDER}service.delete delete zed/a was rejected and will not be applied"
    )
    ids = {"third_party_id": "zed", "parser_id": "a", "plan_id": plan_id, "event_id": "delete zed/a"}
    assert rejected == {"status": "rejected", "rejected_by": "bob", **body, **ids}
    assert (await listed_names(client, "/plans"), (await client.post(path, headers=BOB)).status_code) == (
        [],
        404,
    )
    handled = (await client.json("/functions/zed/a"))["events"][0]
    assert handled.items() >= {"id": "delete zed/a", "status": "rejected", **body}.items()
    assert world.automation.deps.gates.counts()["rejected"] == 1
    again = await world.send(world.delete("delete zed/a"))
    assert (again.status, again.fields["rejected_by"]) == ("skipped", "bob")


async def test_approving_outdated_plan_returns_current_plan(client, world):
    """The sender need not resend the event, and still cannot approve it."""
    await world.deploy()
    world.put(OTHER_CODE)
    started = await world.send(world.build_start())
    path = await ask_to_delete(client, structured)
    await world.send(world.build_complete(started, image_digest=OTHER_DIGEST))
    (outdated,) = (await client.json("/plans"))["plans"]

    conflict = await client.post(f"{path}/approve", headers=BOB)

    (plan,) = (await client.json("/plans"))["plans"]
    assert (outdated["outdated"], "planid" in outdated["approve"]) == (True, False)
    assert (error_text(conflict, 412).count(plan["plan_id"]), conflict.json()["details"]) == (
        2,
        [plan["plan_id"]],
    )
    assert (plan["parked_by"], plan["outdated"], plan["plan_id"] in path) == ("ann", False, False)
    assert error_text(await client.post(f"/plans/{plan['plan_id']}/approve", headers=ANN), 403)
    assert (await client.post(f"/plans/{plan['plan_id']}/approve", headers=BOB)).json()["status"] == "deleted"
    for gone in (plan["plan_id"], "plan-0"):
        assert error_text(await client.post(f"/plans/{gone}/approve", headers=BOB), 404)


async def test_later_event_supersedes_pending_plan(client, world):
    await deploy(world, "tp1/p1")
    plan_id = (await ask_to_delete(client)).removeprefix("/plans/")
    assert world.automation.deps.plans.read_event(plan_id)

    world.clock.forward(minutes=1)
    await world.send(world.build_start())

    assert (await listed_names(client, "/plans"), world.automation.deps.plans.read_event(plan_id)) == (
        [],
        None,
    )
