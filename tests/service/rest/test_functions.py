"""Tests listing, long-polling, logs and restore of functions over REST."""

import asyncio
import datetime
import json
import time
from unittest.mock import AsyncMock, MagicMock

import pytest

from automation.concurrency.requesters import acting_as
from automation.events.model import FunctionId, Reply
from automation.function_stacks import function_list
from automation.functions.inputs import RolloutObserved
from components import naming
from service.http.throttle import Throttle
from service.rest import functions
from tests.automation.fakes import START_EPOCH
from tests.automation.invocations.terminated_pods import terminated_pod
from tests.automation.tables import cases
from tests.service.clients import listed_names, pages_of, sent_events
from tests.service.messages import DATA
from tests.service.rest_harness import OTHER_CODE, OTHER_DIGEST
from tests.support.waiting import eventually_async

LONG = "0307ea43639b4616b044d190310a26bd"  # its stack names are truncated
NAMES = ["acme/a", "acme-two/c", "Acme/d", f"{LONG}/{'y' * 60}", "acme/b"]
PATH, TEMPLATE = "/functions/tp1/p1", "/functions/{third_party_id}/{parser_id}"
LOGS, RESTORE = f"{PATH}/logs", f"{PATH}/restore"


@pytest.fixture
async def several(world):
    """Starts builds for all NAMES, and returns the list of stacks that are read from now on."""
    for name in NAMES:
        world.select_function(name)
        await world.send(world.build_start())
    return world.stacks_read()


@pytest.fixture
async def running(world):
    await world.deploy()
    world.ready()


async def test_misspelled_parameter_of_a_function_is_rejected(client, running):
    response = await client.get("/functions/tp1/p1?wiat=5")
    assert (response.status_code, "wiat" in response.text) == (400, True)


async def test_pages_list_each_match_once(client, several):
    first = (await client.json("/functions"))["functions"][0]

    assert (first["phase"], first["build_status"], first["revision"]) == ("building", "running", None)
    assert " ".join(sorted(first)) == (
        "build_id build_status deployed desired_at failed_calls given_up image_uri last_failure "
        "max_cpu_millicores max_instances max_memory_mib parked parser_id phase revision status "
        "third_party_id why"
    )
    for query, names in [
        *[({"limit": limit}, NAMES) for limit in (1, 2, 4, 100)],
        ({"third_party_id": "acme"}, ["acme/a", "acme/b"]),
        ({"third_party_id": "Acme"}, ["Acme/d"]),
        ({"third_party_id": "acme-two"}, ["acme-two/c"]),
        ({"third_party_id": LONG}, [NAMES[3]]),
        ({"third_party_id": "nobody"}, []),
        ({"q": "acme-"}, ["acme-two/c"]),
        ({"q": "ACME/"}, ["acme/a", "acme/b", "Acme/d"]),
        ({"q": "x"}, []),
    ]:
        assert sorted(await listed_names(client, "/functions", **query)) == sorted(names), query
    assert len(await pages_of(client, "/functions", limit=5)) == 1


async def test_empty_pages_continue_and_reads_are_cached(client, world, several, monkeypatch):
    world.parts.function_list._cache.clear()  # The checks of the quotas have filled it.
    with monkeypatch.context() as patch:
        patch.setattr(function_list, "MAX_READ", 2)
        assert await pages_of(client, "/functions", phase="ready") == [[], [], []]
    world.cleanup.run_once()
    await world.send(world.delete())
    several.clear()

    assert (await listed_names(client, "/functions", phase="deleted"), several) == (["acme/b"], ["fn-acme-b"])
    assert sorted(await listed_names(client, "/functions", phase="building")) == sorted(NAMES[:-1])


async def test_pagination_is_stable_under_removal(client, world, several, monkeypatch):
    monkeypatch.setattr(function_list, "_READERS", 1)
    page = await client.json("/functions", limit=2)
    first = [(item["third_party_id"], item["parser_id"]) for item in page["functions"]]
    assert set(several) == {naming.stack_name(*ids) for ids in first}

    world.engine.remove(several[0], expect=world.engine.outputs(several[0]).version)

    rest = await listed_names(client, "/functions", limit=2, **{"continue": page["continue"]})
    assert sorted([*map("/".join, first), *rest]) == sorted(NAMES)


@pytest.mark.virtual_clock
async def test_long_poll_ends_on_change_or_drain(client, world):
    await world.deploy()
    tag = (await client.get(PATH, params={"wait": 30})).headers["etag"]
    client.headers["if-none-match"] = f'"x", W/{tag}'
    same, read = await client.get(PATH), world.stacks_read()

    waiting = asyncio.create_task(client.json(PATH, wait=30))
    await eventually_async(lambda: len(read) > 1)
    await asyncio.to_thread(world.ready)

    assert (same.status_code, same.content, same.headers["etag"]) == (304, b"", tag)
    assert (await waiting)["phase"] == "ready"
    labels = {"method": "GET", "path": TEMPLATE}
    assert client.metric("http_requests_total", status="200", **labels) == 2
    assert client.metric("http_request_duration_seconds_count", **labels) == 1, "waiting is no latency"

    client.headers["if-none-match"] = (await client.get(PATH)).headers["etag"]
    waiting = asyncio.create_task(client.status(f"{PATH}?wait=30"))
    world.app.state.health.drain()
    assert await asyncio.wait_for(waiting, 10) == 304


@pytest.mark.virtual_clock
async def test_long_polls_share_reads():
    describe, known = AsyncMock(return_value={}), MagicMock(**{"__contains__.return_value": True})
    waiting, began = functions.LongPoll(describe, lambda: False, Throttle()), time.monotonic()

    await asyncio.gather(*(waiting.changed("f", known, 0.3) for _ in range(200)))

    assert time.monotonic() - began == pytest.approx(0.3, abs=0.05)
    # One read when each starts and one when each ends. There is no time for more.
    assert describe.await_count <= 2 * 200 + functions.MAX_READS_PER_SECOND


@pytest.mark.virtual_clock
async def test_long_polls_of_one_tenant_do_not_slow_anothers():
    known, began = MagicMock(**{"__contains__.return_value": True}), time.monotonic()
    waiting = functions.LongPoll(AsyncMock(return_value={}), lambda: False, Throttle())
    with acting_as("busy"):
        busy = asyncio.gather(*(waiting.changed("f", known, 30) for _ in range(200)))
    await asyncio.sleep(0)

    with acting_as("quiet"):
        await waiting.changed("g", MagicMock(**{"__contains__.side_effect": [True, False]}), 30)

    assert time.monotonic() - began == pytest.approx(functions.POLL_SECONDS, abs=0.05)
    await busy


@cases(("p1-00002", True), ("p1-00001", False))
async def test_reports_exit_of_current_revision_only(revision, is_reported, client, world):
    """Knative keeps restarting a revision that never started for minutes."""
    await world.deploy()
    world.automation.updates.process_observation(
        world.function, RolloutObserved(number=1, ready=True, revision="p1-00002")
    )
    before, now = await client.get(PATH), datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds")
    labels = {"serving.knative.dev/service": "lambda-tp1-p1", "serving.knative.dev/revision": revision}
    world.automation.process_exits._pods = lambda function: [terminated_pod(3, labels=labels, at=now)]

    world.automation.process_exits.run_once(lambda: False)

    after = await client.get(PATH)
    assert after.json().get("ended") == ({"at": now, "why": "exit code 3"} if is_reported else None)
    assert after.headers["etag"] == before.headers["etag"], "not every replica may know of it"


@pytest.fixture
async def pods(world):
    await world.deploy()
    world.pods.write("pod-a", 1, "one")
    world.pods.write("pod-b", 2, "two")
    return world.pods


def log_of(response):
    return [(name, id, json.loads(data)) for name, id, data in sent_events(response)]


async def test_log_stream_resumes_from_last_event_id(client, pods):
    pods.write("pod-c", 2, "three")

    state, one, two, three, end = log_of(await client.get(LOGS))

    assert (state, end) == (("state", None, {"pods": 3, "message": "running"}), ("end", "end", {}))
    assert one[2] == {
        "time": "2026-01-31T12:00:01+00:00",
        "pod": "pod-a",
        "revision": 1,
        "text": "one",
        "level": "",
        "message": "one",
    }
    assert (two[1], bool(three[1])) == (None, True), "lines of one moment have one id, at their end"
    assert log_of(await client.get(LOGS, headers={"last-event-id": one[1]}))[1:] == [two, three, end]
    labels = {"method": "GET", "path": f"{TEMPLATE}/logs"}
    assert client.metric("http_requests_total", status="200", **labels) == 2
    assert client.metric("http_request_duration_seconds_count", **labels) is None
    assert await client.status(LOGS, **{"last-event-id": "end"}) == 204


async def test_plain_text_log_notes_missing_lines(client, pods):
    async def text(query=""):
        return (await client.get(LOGS + query, headers={"accept": "text/plain"})).text

    assert (await text(), await text("?since=1")) == ("pod-a one\npod-b two\n", "")

    pods.lost, message = {"pod-a"}, "some log lines are temporarily unavailable: pod-a: no route to host"
    _, unread, line, _ = log_of(await client.get(LOGS))
    assert (unread, line[2]["text"]) == (("unread", None, {"message": message}), "two")
    assert await text() == f"# {message}\npod-b two\n"

    pods.written.clear()
    assert await text() == "# scaled to zero\n"


@pytest.mark.virtual_clock
async def test_log_is_followed_until_drain(client, world, pods):
    reading = asyncio.create_task(client.get(LOGS, params={"follow": "true"}))
    await eventually_async(lambda: pods.reads["pod-b"])
    pods.write("pod-c", 3, "three")
    await eventually_async(lambda: pods.reads["pod-c"] > 1)

    world.app.state.health.drain()

    assert [event[2].get("text") for event in log_of(await reading)] == [None, "one", "two", "three"]


async def test_finds_lines_by_correlation_id(client, pods):
    pods.write("pod-a", time.time() - START_EPOCH, "order-42 came", function=FunctionId("acme", "greeter"))

    result = await client.json("/logs", correlation_id="order-42")

    assert result["lines"][0].items() >= {**DATA, "text": "order-42 came"}.items()
    assert (result["count"], result["complete"]) == (1, True)


async def test_restore_recreates_objects_without_build(client, world, running):
    assert (await client.json(PATH))["status"] == {"state": "ready", "conditions": []}
    before = world.engine.outputs("fn-tp1-p1").version
    assert (await client.json(RESTORE))["action"] == (await client.post(RESTORE)).json()["action"] == "none"
    assert world.engine.outputs("fn-tp1-p1").version == before
    world.cluster.objects.clear()
    kinds = {"ServiceAccount", "ConfigMap", "Service", "Trigger"}

    drift, planned = (await client.post(f"{PATH}/drift")).json()["drift"], await client.json(RESTORE)

    assert {resource["kind"]: resource["change"] for resource in drift["resources"]} == dict.fromkeys(
        kinds, "gone"
    )
    assert (planned["action"], {resource.split()[0] for resource in planned["objects"]}) == ("heal", kinds)
    assert world.cluster.kinds() == []
    assert (await client.post(RESTORE)).json() == planned
    assert (set(world.cluster.kinds()), (await client.json(RESTORE))["action"]) == (kinds, "wait")
    world.ready()
    assert (await client.json(RESTORE))["action"] == "none"
    await world.send(world.delete())
    assert (await client.post(RESTORE)).status_code == 404


async def test_restore_rebuilds_missing_image(client, world, running):
    world.put(OTHER_CODE)  # and never deployed
    before = world.recorded.deployment
    world.destination.gone.add(before.image)

    done = (await client.post(RESTORE)).json()

    assert (done["action"], done["revision"], (await client.json(RESTORE))["action"]) == ("build", 1, "wait")
    build = world.latest_build()
    fields = {"image_uri": build.image, "job_name": build.job_name, "content_hash": build.content_hash}
    started = Reply(status="started", message="", fields=fields)
    await world.send(world.build_complete(started, image_digest=OTHER_DIGEST))
    world.ready()
    after = world.recorded.deployment
    assert (after.number, (await client.json(RESTORE))["action"]) == (2, "none")
    assert (after.content_hash, after.configuration) == (before.content_hash, before.configuration)


async def test_restore_restarts_interrupted_build(client, world, running):
    world.put(OTHER_CODE)
    interrupted = (await world.send(world.build_start())).fields
    world.cluster.objects.clear()

    assert (await client.post(RESTORE)).json()["why"] == "its build was interrupted"
    assert world.latest_build().content_hash == interrupted["content_hash"]
    assert world.latest_build().job_name != interrupted["job_name"]
    assert {"Service", "Job"} <= set(world.cluster.kinds())
