"""Failed calls over REST: why they failed, and a second try."""

import datetime
import json
from dataclasses import replace

import httpx
import pytest

from automation.calls.messages import FunctionResponse
from automation.logs import queries
from automation.runs.list import RunStore
from automation.runs.record import ASKED, BEGUN, FAILED, Cause, Entry
from service import dead_letter_client
from tests.service.letters_world import keeping
from tests.service.rest_world import BEARER, TOKEN, RestWorld

NEWER = "io.knative.lambda."


@pytest.fixture
async def letters(tmp_path):
    async with keeping(tmp_path / "letters", tmp_path / "tokens") as program:
        yield program


@pytest.fixture
async def world(tmp_path, letters):
    world = RestWorld(tmp_path, dead_letters_url=letters.url)
    (tmp_path / "tokens").write_text(f"{TOKEN} name=ann rights=deploy\n")
    await world.send(world.build_complete(await world.send(world.build_start())))
    yield world
    await world.close()


@pytest.fixture
async def client(world):
    transport = httpx.ASGITransport(app=world.app)
    async with httpx.AsyncClient(transport=transport, base_url="http://service", headers=BEARER) as client:
        yield client


def answering(world, status, **said):
    """Have functions answer as their wrappers do."""
    kind = "error" if "error" in said else "success"
    headers = {"ce-type": f"{NEWER}response.{kind}"}
    world.functions.answer = FunctionResponse(
        status=status, headers=headers, body=json.dumps({"functionName": "p1", **said}).encode()
    )


async def call(client, world, id="order-1"):
    function = world.function
    event = {
        "specversion": "1.0",
        "id": id,
        "source": "shop",
        "type": f"{NEWER}invoke.sync",
        "subject": str(function),
        "data": {"payload": {"order": 1}, "metadata": {"deadlineAt": "2999-01-01T00:00:00Z"}},
    }
    headers = {"Content-Type": "application/cloudevents+json"}
    answer = await client.post("/events", content=json.dumps(event), headers=headers)
    assert answer.status_code == world.functions.answer.status, answer.text


def fail(world, *events, **fields):
    """Record calls as failed, as functions' logs tell."""
    store = RunStore(world.archive.objects, world.clock)
    for number, event in enumerate(events):
        cause = Cause(id=event, source="network.notifi.acme", type="order.created")
        at = world.clock() + datetime.timedelta(seconds=number)
        store.add([Entry(kind=FAILED, function=world.function, event=cause, **{"at": at} | fields)])
    store.close()


async def runs(client, count, **query):
    """Return the runs, once there are as many."""
    while True:
        found = (await client.get("/runs", params=query)).json()["runs"]
        if len(found) >= count:
            return found


async def test_a_failed_call_is_a_run_with_its_error_and_data(client, world):
    answering(world, 422, error={"code": "RUNTIME_ERROR", "message": "KeyError: 'vat'"})

    await call(client, world)

    (run,) = await runs(client, 1)
    assert (run["state"], run["error"]["message"]) == ("failed", "KeyError: 'vat'")
    assert (await client.get(f"/runs/{run['id']}")).json()["data"] == {"order": 1}


async def test_a_call_that_succeeds_leaves_no_run(client, world):
    answering(world, 200, result={"body": 1})
    before = dict(world.archive.objects.objects)

    await call(client, world)

    assert world.archive.objects.objects == before


async def test_a_run_is_tried_again_with_the_same_data_and_no_deadline_that_is_over(client, world):
    answering(world, 422, error={"code": "RUNTIME_ERROR", "message": "no"})
    await call(client, world)
    (run,) = await runs(client, 1)

    again = (await client.post(f"/runs/{run['id']}/retry")).json()
    assert (again["status"], again["result"]["error"]["message"]) == ("failed", "no")

    answering(world, 200, result={"body": 7})
    again = (await client.post(f"/runs/{run['id']}/retry")).json()

    assert (again["status"], again["result"]["result"]["body"]) == ("succeeded", 7)
    assert {called["data"]["payload"]["order"] for _, called, _ in world.functions.called} == {1}
    found = (await client.get(f"/runs/{run['id']}")).json()
    assert (found["state"], found["history"][-1]["what"]) == ("succeeded", "succeeded")
    assert found["history"][1]["by"] == "ann"


async def test_a_retry_of_a_run_replays_its_dead_letter(client, world, letters):
    fail(world, "e-9")
    letters.keep("e-9", code="422")
    (run,) = await runs(client, 1)

    again = await client.post(f"/runs/{run['id']}/retry")

    assert (again.status_code, again.json()["status"]) == (200, "accepted")
    assert [event["id"] for event in letters.sent] == ["e-9"]
    assert (await client.get(f"/runs/{run['id']}")).json()["state"] == "sent-again"


async def test_a_call_that_fails_again_at_once_has_failed(client, world, letters, monkeypatch):
    fail(world, "e-9")
    letters.keep("e-9", code="422")
    (run,) = await runs(client, 1)
    replay = dead_letter_client.replay

    async def failing(*args):
        await replay(*args)
        fail(world, "e-9", at=datetime.datetime.now(datetime.UTC))

    monkeypatch.setattr(dead_letter_client, "replay", failing)
    assert (await client.post(f"/runs/{run['id']}/retry")).status_code == 200

    found = (await client.get(f"/runs/{run['id']}")).json()
    assert (found["state"], found["attempts"]) == ("failed", 2)


async def test_a_run_has_the_data_of_its_dead_letter(client, world, letters):
    fail(world, "e-9")
    letters.keep("e-9", code="422")
    (run,) = await runs(client, 1)

    assert (await client.get(f"/runs/{run['id']}")).json()["data"] == {"name": "e-9"}


async def test_an_event_that_is_still_tried_is_not_sent_again(client, world, letters):
    fail(world, "e-9", code="TRANSIENT_ERROR")
    (run,) = await runs(client, 1)

    again = await client.post(f"/runs/{run['id']}/retry")

    assert again.status_code == 409
    assert again.json()["error"].startswith("the platform still tries this event, next at ")
    assert run["next_try_at"]


async def test_a_retry_of_a_run_without_its_event_is_refused(client, world):
    fail(world, "e-9")
    (run,) = await runs(client, 1)

    again = await client.post(f"/runs/{run['id']}/retry")

    assert again.status_code == 409
    assert "let its sender send it again" in again.json()["error"]


@pytest.mark.parametrize(("lost", "progress"), [(False, 0.5), (True, None)])
async def test_a_run_is_shown_also_while_nobody_can_read_its_log(client, world, monkeypatch, lost, progress):
    monkeypatch.setattr(queries, "MAX_FAILURES", 1)
    event = Cause(id="e-9", source="shop", type="job.start")
    asked = Entry(kind=ASKED, function=world.function, event=event, at=world.clock())
    job = f"run-{asked.run_id}-1"
    store = RunStore(world.archive.objects, world.clock)
    store.add([asked, replace(asked, kind=BEGUN, pod=job)])
    store.close()
    world.pods.write(f"{job}-x", 1, '{"progress": 0.5, "message": "half"}', function=world.function)
    world.pods.lost |= {f"{job}-x"} if lost else set()

    found = (await client.get(f"/runs/{asked.run_id}")).json()

    assert (found["state"], found["progress"] and found["progress"]["value"]) == ("running", progress)


async def test_a_listed_function_has_the_number_of_its_failed_calls(client, world):
    fail(world, "e-1", "e-2")
    (last, _) = await runs(client, 2)

    (listed,) = (await client.get("/functions")).json()["functions"]

    assert (listed["failed_calls"], listed["last_failure"]) == (2, last["id"])


@pytest.mark.parametrize("run", ["0" * 16, "x", "0" * 17])
async def test_an_unknown_run_is_not_found(client, run):
    assert (await client.get(f"/runs/{run}")).status_code == 404
    assert (await client.post(f"/runs/{run}/retry")).status_code == 404
