"""Tests reading and retrying failed invocations over REST."""

import datetime
import json
from dataclasses import replace

import pytest

from automation.logs import queries
from automation.runs.record import FAILED, REQUESTED, STARTED, Entry, TriggeringEvent
from components.manifests.function import START_EVENT
from service.clients import dead_letter_client
from tests.automation.tables import cases
from tests.service.clients import error_text
from tests.service.messages import TYPE_PREFIX, structured
from tests.service.shop_harness import orders, set_function_response
from tests.support.waiting import eventually_async


@pytest.fixture
async def world(make, program):
    await (world := make(dead_letters_url=program.url, holder="name=ann rights=deploy")).deploy()
    return world


async def call(client, world, status, **fields):
    set_function_response(world, status, **fields)
    data = {"payload": {"order": 1}, "metadata": {"deadlineAt": "2999-01-01T00:00:00Z"}}
    response = await client.post_event(
        structured(f"{TYPE_PREFIX}invoke.sync", data, subject="tp1/p1"), "/events"
    )
    assert response.status_code == status, response.text


def fail(world, event, **fields):
    """Record a call as failed; return the path of its run."""
    cause = TriggeringEvent(id=event, source="network.notifi.acme", type="order.created")
    entry = Entry(kind=FAILED, function=world.function, event=cause, **{"at": world.clock()} | fields)
    world.parts.runs.add([entry])
    return f"/runs/{entry.run_id}"


async def test_failed_invocation_is_recorded_and_retried(client, world):
    before = dict(world.archive.objects.objects)
    await call(client, world, 200, result={"body": 1})
    assert world.archive.objects.objects == before

    await call(client, world, 422, error={"code": "RUNTIME_ERROR", "message": "no"})

    runs = (await eventually_async(lambda: client.json("/runs"), until=lambda page: page["runs"]))["runs"]
    run = await client.json(path := f"/runs/{runs[0]['id']}")
    assert (run["state"], run["error"]["message"], run["data"]) == ("failed", "no", {"order": 1})
    again = (await client.post(f"{path}/retry")).json()
    assert (again["status"], again["result"]["error"]["message"]) == ("failed", "no")
    set_function_response(world, 200, result={"body": 7})
    again = (await client.post(f"{path}/retry")).json()
    assert (again["status"], again["result"]["result"]["body"], orders(world)) == ("succeeded", 7, [1] * 4)
    run = await client.json(path)
    assert run["state"] == run["history"][-1]["what"] == "succeeded"
    assert run["history"][1]["by"] == "ann"
    assert (await client.json("/functions"))["functions"][0]["failed_calls"] == 0


@cases((False, "sent-again", 1), (True, "failed", 2))
async def test_retry_replays_dead_letter(fails, state, attempts, client, world, program, monkeypatch):
    path, replay = fail(world, "e-9"), dead_letter_client.replay
    program.store_dead_letter("e-9", code="422")
    assert (await client.json(path))["data"] == {"name": "e-9"}

    async def failing(*args):
        await replay(*args)
        fail(world, "e-9", at=datetime.datetime.now(datetime.UTC))

    monkeypatch.setattr(dead_letter_client, "replay", failing if fails else replay)
    assert (await client.post(f"{path}/retry")).json()["status"] == "accepted"

    run = await client.json(path)
    assert (run["state"], run["attempts"], [event["id"] for event in program.sent]) == (
        state,
        attempts,
        ["e-9"],
    )


async def test_purging_a_dead_letter_dismisses_its_run(client, world, program, terminal):
    path, other = fail(world, "e-9", message="KeyError: 'vat'"), fail(world, "e-10")
    original = json.dumps({"id": "e-9", "source": "network.notifi.acme"})
    start = {"type": START_EVENT, "source": "network.notifi.tp1", "subject": "p1", "invocation": original}
    program.store_dead_letter("start", code="422", **start)

    assert (await client.post("/api/dlq/purge", json={"confirm": True})).json()["purged"] == 1

    assert [(await client.json(run))["state"] for run in (path, other)] == ["cancelled", "failed"]
    assert (await client.json("/functions"))["functions"][0]["failed_calls"] == 1
    _, output, hint = await (await terminal(world))("runs", "show", path.removeprefix("/runs/"))
    assert ("the failure was dismissed" in output, "next:" in hint) == (True, False)


async def test_failure_without_an_event_is_dismissed_instead_of_retried(client, world, terminal):
    world.ready()
    run, kn = (
        fail(world, "order-4711", at=datetime.datetime.now(datetime.UTC)).removeprefix("/runs/"),
        await terminal(world),
    )
    assert (await client.json("/functions/tp1/p1"))["status"]["state"] == "failing"
    assert f"runs cancel {run[:8]}" in (await kn("runs", "show", run))[2]

    assert [(await kn("runs", "cancel", run, *flags))[0] for flags in (["--dry-run"], [], [])] == [0, 0, 1]

    assert (await client.json("/functions/tp1/p1"))["status"]["state"] != "failing"
    retried = fail(world, "e-8", code="TRANSIENT_ERROR")
    assert "still retrying" in error_text(await client.post(f"{retried}/cancel"), 409)


async def test_retry_rejects_pending_or_unstored_event(client, world):
    tried = fail(world, "e-8", code="TRANSIENT_ERROR")
    gone = fail(world, "e-9", at=world.clock() + datetime.timedelta(seconds=1))

    for path, reason in [
        (tried, "still retrying this event (next attempt at "),
        (gone, "ask its sender to resend it"),
    ]:
        assert reason in error_text(await client.post(f"{path}/retry"), 409)
    assert (await client.json(tried))["next_try_at"]
    (listed,) = (await client.json("/functions"))["functions"]
    assert (listed["failed_calls"], f"/runs/{listed['last_failure']}") == (2, gone)


@cases((False, 0.5), (True, None))
async def test_shows_run_while_log_is_unavailable(lost, progress, client, world, monkeypatch):
    monkeypatch.setattr(queries, "MAX_FAILURES", 1)
    event = TriggeringEvent(id="e-9", source="shop", type="job.start")
    asked = Entry(kind=REQUESTED, function=world.function, event=event, at=world.clock())
    job = f"run-{asked.run_id}-1"
    world.parts.runs.add([asked, replace(asked, kind=STARTED, pod=job)])
    world.pods.write(f"{job}-x", 1, '{"progress": 0.5, "message": "half"}', function=world.function)
    world.pods.lost |= {f"{job}-x"} if lost else set()

    run = await client.json(f"/runs/{asked.run_id}")

    assert (run["state"], run["progress"] and run["progress"]["value"]) == ("running", progress)
