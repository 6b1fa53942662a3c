"""Tests that failures are retried, all of them and once."""

import asyncio
import datetime
import json
import threading
from dataclasses import replace

import pytest

from automation.errors import DependencyUnavailable
from automation.invocations.start_events import start_event_id
from automation.runs.record import RESENT, SUCCEEDED
from components.manifests.function import START_EVENT
from service.rest import retries
from tests.automation.tables import cases
from tests.service.clients import error_text
from tests.service.messages import raw
from tests.service.rest.test_runs import call, fail
from tests.service.shop_harness import orders, set_function_response
from tests.support.waiting import eventually_async

ALL = "/functions/tp1/p1/retry"


@pytest.fixture
async def world(make, program):
    await (world := make(dead_letters_url=program.url, holder="name=ann rights=deploy")).deploy()
    return world


@pytest.fixture
async def run(client, world):
    """A failed synchronous invocation of a function that now works."""
    await call(client, world, 422, error={"code": "RUNTIME_ERROR", "message": "no"})
    set_function_response(world, 200, result={"body": 7})
    page = await eventually_async(lambda: client.json("/runs"), until=lambda page: page["runs"])
    return world.parts.runs.find(page["runs"][0]["id"])


def store_letter(program, event_id, name="p1", code="422", **fields):
    original = json.dumps({"id": event_id, "source": "network.notifi.acme"})
    start = {"type": START_EVENT, "source": "network.notifi.tp1", "subject": name, "invocation": original}
    program.store_dead_letter(f"{name}-{event_id}", code=code, **start | fields)


async def test_retry_that_runs_or_has_succeeded_is_not_repeated(client, world, run):
    path, gate, invoke = f"/runs/{run.id}/retry", threading.Event(), world.functions.call
    world.functions.call = lambda *arguments: gate.wait(30) and invoke(*arguments)
    requests = [asyncio.create_task(client.post(path)) for _ in range(3)]
    await eventually_async(lambda: asyncio.sleep(0, sum(request.done() for request in requests) == 2))
    assert (await client.json(f"/runs/{run.id}"))["state"] == RESENT
    gate.set()

    assert sorted(reply.status_code for reply in await asyncio.gather(*requests)) == [200, 409, 409]
    assert "has succeeded" in error_text(await client.post(path), 409)
    assert len(orders(world)) == 2
    assert (await client.post(f"{path}?again=true")).json()["status"] == "succeeded"
    assert len(orders(world)) == 3


@cases(({"payload": None}, True), (None, False))
async def test_retry_tells_null_from_no_data(data, is_null, client, world):
    set_function_response(world, 422, error={"code": "RUNTIME_ERROR", "message": "no"})
    event = {"specversion": "1.0", "id": "1", "source": "s", "type": "io.knative.lambda.invoke.sync"}
    event |= {"subject": "tp1/p1", **({"data": data} if data else {})}
    await client.post_event(raw("application/cloudevents+json", json.dumps(event).encode()), "/events")
    page = await eventually_async(lambda: client.json("/runs"), until=lambda page: page["runs"])

    await client.post(f"/runs/{page['runs'][0]['id']}/retry")

    assert ["isNull" in sent["data"] for _, sent, _ in world.functions.called] == [is_null] * 2


async def test_dead_letter_of_a_start_event_has_its_senders_subject(client, program):
    program.store_dead_letter("e-1", type=START_EVENT, source="network.notifi.tp1", subject="p1")

    assert [letter["subject"] for letter in (await client.json("/api/dlq/letters"))["letters"]] == ["p1"]


async def test_retry_of_a_dead_replica_is_repeated_only_on_request(client, world, run):
    entry = replace(run.entry, kind=RESENT, at=run.ended_at + datetime.timedelta(microseconds=1))
    later = replace(entry, at=entry.at + datetime.timedelta(seconds=1))
    assert [world.parts.runs.claim_retry(run, each) for each in (entry, later)] == [True, False]

    assert "has no result yet" in error_text(await client.post(f"/runs/{run.id}/retry"), 409)
    report = (await client.post(ALL)).json()

    assert (report["runs"], [each["run_id"] for each in report["skipped"]]) == (0, [run.id])
    assert (await client.post(f"/runs/{run.id}/retry?again=true")).json()["status"] == "succeeded"


async def test_retry_that_does_not_reach_the_function_can_be_repeated(client, world, run):
    def unreachable(*arguments):
        raise DependencyUnavailable("the function was not reached")

    invoke, world.functions.call = world.functions.call, unreachable
    report = (await client.post(ALL)).json()
    world.functions.call = invoke

    assert (report["runs"], report["stopped"]) == (0, "the function was not reached")
    assert (await client.post(ALL, params={"continue": report["continue"]})).json()["runs"] == 1


async def test_replays_all_dead_letters_and_retries_the_other_runs(client, world, program, run):
    for number in range(70):
        store_letter(program, f"e-{number}")
    store_letter(program, "poison", replaycount="99")
    store_letter(program, "e-1", name="p2")
    program.store_dead_letter("command", type="io.knative.lambda.command.service.delete", subject="tp1/p1")
    sampled, lost = fail(world, "e-1"), fail(world, "lost")

    counted = (await client.post(f"{ALL}?dry_run=true")).json()
    assert (counted["dead_letters"], counted["runs"], program.sent) == (71, 1, [])
    store_letter(program, "late", at="2999-01-01T00:00:00+00:00")
    first, second = [(await client.post(ALL, params={"continue": counted["continue"]})).json() for _ in "12"]

    assert first == counted | {"continue": None}
    assert [f"/runs/{each['run_id']}" for each in first["skipped"]] == [lost]
    assert (second["dead_letters"], second["runs"], len(orders(world))) == (0, 0, 2)
    assert len({event["id"] for event in program.sent}) == len(program.sent) == 71
    assert (await client.json(sampled))["state"] == RESENT


async def test_failures_of_a_deleted_function_are_not_sent_to_a_new_one(client, world, program, run):
    store_letter(program, "old")
    await world.send(world.delete())
    world.clock.now = datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=1)
    await world.deploy()

    report = (await client.post(ALL)).json()

    assert (report["dead_letters"], report["runs"], program.sent, len(orders(world))) == (0, 0, [], 1)
    assert report["skipped"] == []
    assert (await client.json("/api/dlq/letters"))["letters"] == []


@cases("404", "424")
async def test_event_that_came_before_the_first_deployment_is_replayed(code, client, world, program):
    world.clock.now = datetime.datetime.now(datetime.UTC) - datetime.timedelta(minutes=2)
    await world.send(world.delete())
    store_letter(program, "early", code=code, at=datetime.datetime.now(datetime.UTC).isoformat())
    world.clock.now = datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=1)
    await world.deploy()

    report = (await client.post(ALL)).json()

    assert (report["dead_letters"], report["skipped"], len(program.sent)) == (1, [], 1)


async def test_dead_letter_of_a_run_that_has_succeeded_is_not_replayed(client, world, program):
    failed = world.parts.runs.find(fail(world, "e-1").removeprefix("/runs/")).entry
    world.parts.runs.add([replace(failed, kind=SUCCEEDED, at=failed.at + datetime.timedelta(seconds=1))])
    store_letter(program, "e-1")

    report = (await client.post(ALL)).json()

    assert ([each["event_id"] for each in report["skipped"]], program.sent) == (["e-1"], [])


async def test_copies_of_an_event_are_replayed_once(client, program):
    for number in range(60):  # The copies are on different pages.
        store_letter(program, f"e-{number}")
    for name, data in (("copy", {"name": "p1-e-1"}), ("reused", {"name": "other"})):
        original = json.loads((program.folder / "p1-e-1.json").read_text())
        copy = {"received": "2026-01-31T13:00:00+00:00", "event": original["event"] | {"data": data}}
        (program.folder / f"{name}.json").write_text(json.dumps(copy))

    report = (await client.post(ALL)).json()

    sent = sorted(event["data"]["name"] for event in program.sent if event["id"] == "p1-e-1")
    assert (report["dead_letters"], sent, [*program.folder.glob("*.json")]) == (62, ["other", "p1-e-1"], [])


async def test_retry_of_one_run_leaves_no_copy_for_a_second_retry(client, world, program):
    path = f"{fail(world, 'e-1')}/retry"
    store_letter(program, "e-1", id=start_event_id(world.function, "network.notifi.acme", "e-1"))
    (program.folder / "copy.json").write_text((program.folder / "p1-e-1.json").read_text())

    assert ([(await client.post(path)).status_code for _ in "12"], len(program.sent)) == ([200, 409], 1)


async def test_dead_letter_that_fails_again_after_another_replicas_replay_stays(client, program, monkeypatch):
    store_letter(program, "e-1")
    replay = retries._FunctionRetry._replay

    async def overtaken(*arguments):
        store_letter(program, "e-1", at=datetime.datetime.now(datetime.UTC).isoformat())
        return await replay(*arguments)

    monkeypatch.setattr(retries._FunctionRetry, "_replay", overtaken)
    report = (await client.post(ALL)).json()

    assert (report["dead_letters"], report["complete"], program.sent) == (0, True, [])


async def test_run_whose_dead_letter_an_earlier_request_left_is_not_called_lost(client, world, program):
    fail(world, "e-1")
    store_letter(program, "e-1")
    token = (await client.post(f"{ALL}?dry_run=true")).json()["continue"].replace("waiting", "runs")

    assert (await client.post(ALL, params={"continue": token})).json()["skipped"] == []


async def test_dead_letter_is_not_replayed_while_its_stored_event_is_retried(client, world, program, run):
    event = run.entry.event
    store_letter(program, "e-1", invocation=json.dumps({"id": event.id, "source": event.source}))
    later = run.ended_at + datetime.timedelta(microseconds=1)
    assert world.parts.runs.claim_retry(run, replace(run.entry, kind=RESENT, at=later))

    report = (await client.post(ALL)).json()

    assert ([each["run_id"] for each in report["skipped"]], program.sent) == ([run.id], [])


async def test_request_that_runs_out_of_time_says_how_to_continue(client, program, monkeypatch):
    store_letter(program, "e-1")
    with monkeypatch.context() as patched:
        patched.setattr(retries, "RETRY_SECONDS", 0)  # real time: the dead-letter service is a server
        report = (await client.post(ALL)).json()

    assert (report["dead_letters"], report["complete"], report["stopped"]) == (0, False, None)
    assert (await client.post(ALL, params={"continue": report["continue"]})).json()["dead_letters"] == 1


@cases(
    (f"{ALL}?continue=1", {}, 400),
    (f"{ALL}?dryRun=true", {}, 400),
    (ALL, {"dry_run": True}, 400),
    ("/functions/tp1/other/retry", {}, 404),
)
async def test_rejects_a_mistaken_request(path, body, status, client, program):
    store_letter(program, "e-1")
    assert ((await client.post(path, json=body)).status_code, program.sent) == (status, [])
