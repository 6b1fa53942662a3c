"""A function's log over REST: as events, as text, followed, and to be gone on with."""

import asyncio
import datetime
import json
import time

import httpx
import pytest

from automation import observations
from tests.automation.calls.test_crashes import a_pod
from tests.automation.fakes import BEGAN
from tests.service.rest_world import BEARER, RestWorld

PATH = "/functions/tp1/p1/logs"


@pytest.fixture
async def world(tmp_path):
    world = RestWorld(tmp_path)
    await world.deploy()
    world.pods.write("pod-a", 1, "one")
    world.pods.write("pod-b", 2, "two")
    yield world
    await world.close()


@pytest.fixture
async def client(world):
    transport = httpx.ASGITransport(world.app)
    async with httpx.AsyncClient(transport=transport, base_url="http://service", headers=BEARER) as client:
        yield client


def events(text):
    """Return server-sent events as pairs of their id and what follows it."""
    found = []
    for event in text.split("\n\n"):
        fields = dict(line.split(": ", 1) for line in event.splitlines() if line and line[0] != ":")
        if fields:
            found.append((fields.get("event"), fields.get("id"), json.loads(fields["data"])))
    return found


async def test_a_log_is_a_stream_of_events_that_goes_on_after_last_event_id(client):
    first = await client.get(PATH)

    state, one, two, end = events(first.text)
    assert (state, end) == (("state", None, {"pods": 2, "message": "running"}), ("end", "end", {}))
    assert one[2] == {"time": "2026-01-31T12:00:01+00:00", "pod": "pod-a", "revision": 1, "text": "one"}
    rest = events((await client.get(PATH, headers={"last-event-id": one[1]})).text)
    assert rest[1:] == [two, end]
    assert (await client.get(PATH, headers={"last-event-id": "end"})).status_code == 204


async def test_lines_of_one_moment_have_one_event_id_at_their_end(client, world):
    world.pods.write("pod-c", 2, "three")

    lines = events((await client.get(PATH)).text)[1:-1]

    assert [(line["text"], bool(mark)) for _, mark, line in lines] == [
        ("one", True),
        ("two", False),
        ("three", True),
    ]


async def test_a_stream_is_counted_without_a_latency(client, world):
    await client.get(PATH)

    registry = world.app.state.metrics.registry
    asked = {"method": "GET", "path": "/functions/{third_party_id}/{parser_id}/logs"}
    assert registry.get_sample_value("http_requests_total", {**asked, "status": "200"}) == 1
    assert registry.get_sample_value("http_request_duration_seconds_count", asked) is None


async def test_a_log_is_plain_text_by_its_accept_header(client, world):
    text = {"accept": "text/plain"}

    assert (await client.get(PATH, headers=text)).text == "pod-a one\npod-b two\n"
    assert (await client.get(PATH, headers=text, params={"since": 1})).text == ""

    world.pods.written.clear()

    assert (await client.get(PATH, headers=text)).text == "# scaled to zero\n"


async def test_pods_that_cannot_be_read_are_named_beside_the_lines_of_the_others(client, world):
    world.pods.lost = {"pod-a"}
    why = "some lines cannot be read now: pod-a: no route to host"

    _, unread, line, _ = events((await client.get(PATH)).text)
    text = (await client.get(PATH, headers={"accept": "text/plain"})).text

    assert (unread, line[2]["text"]) == (("unread", None, {"message": why}), "two")
    assert text == f"# {why}\npod-b two\n"


async def test_a_log_is_followed_until_the_process_ends(client, world):
    reading = asyncio.create_task(client.get(PATH, params={"follow": "true"}))
    while not world.pods.reads["pod-b"]:
        await asyncio.sleep(0.01)
    world.pods.write("pod-c", 3, "three")
    while world.pods.reads["pod-c"] < 2:
        await asyncio.sleep(0.01)
    world.app.state.health.drain()

    told = events((await asyncio.wait_for(reading, 10)).text)

    assert [event[2].get("text") for event in told] == [None, "one", "two", "three"]


@pytest.mark.parametrize(
    ("path", "headers", "status"),
    [
        ("/functions/tp1/nobody/logs", {}, 404),
        (f"{PATH}?tail=0", {}, 400),
        (f"{PATH}?follow=yes", {}, 400),
        (PATH, {"last-event-id": "x"}, 400),
        (PATH, {"accept": "image/png"}, 406),
    ],
)
async def test_invalid_requests_for_a_log_are_refused(client, path, headers, status):
    assert (await client.get(path, headers=headers)).status_code == status


async def test_lines_of_all_functions_are_found_by_correlation_id(client, world):
    world.pods.write("pod-a", time.time() - BEGAN, "order-42 came")

    found = (await client.get("/logs", params={"correlation_id": "order-42"})).json()

    (line,) = found["lines"]
    assert (line["third_party_id"], line["parser_id"], line["text"]) == ("tp1", "parser1", "order-42 came")
    assert (found["count"], found["complete"]) == (1, True)


@pytest.mark.parametrize(
    ("query", "problem"),
    [
        ("", "correlation_id: missing"),
        ("correlation_id=a%20b", "without spaces"),
        ("correlation_id=a&x=1", "x"),
    ],
)
async def test_a_search_without_an_id_is_refused(client, query, problem):
    answer = await client.get(f"/logs?{query}")

    assert (answer.status_code, problem in answer.text) == (400, True)


@pytest.mark.parametrize(("revision", "told"), [("p1-00002", True), ("p1-00001", False)])
async def test_a_process_of_a_replaced_revision_ends_unnoticed(client, world, monkeypatch, revision, told):
    """Knative goes on for minutes with a revision that never started."""
    now = datetime.datetime.now(datetime.UTC).replace(microsecond=0).isoformat()
    found = world.describe(world.function)
    found["rollout"], found["revisions"][0]["knative_revision"] = None, "p1-00002"
    monkeypatch.setattr(observations, "describe", lambda state: dict(found))
    labels = {"serving.knative.dev/service": "lambda-tp1-p1", "serving.knative.dev/revision": revision}
    monkeypatch.setattr(world.automation.ends, "_pods", lambda function: [a_pod(3, labels=labels, at=now)])
    world.automation.ends.round(lambda: False)

    function = (await client.get("/functions/tp1/p1")).json()

    assert function.get("ended") == ({"at": now, "why": "exit code 3"} if told else None)
