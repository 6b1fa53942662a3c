"""Functions over REST: lists over the real automation and engine, and one with its next change and drift."""

import asyncio
import dataclasses
import time

import httpx
import pytest

from automation.events.model import FunctionId
from automation.function_stacks import function_list
from components import naming
from service.app import create_app
from service.rate_limits import Rate
from service.rest.functions import MAX_READS, Waiting, _etag
from tests.service.rest_world import BEARER, TOKEN, RestWorld, bearer

READY = {"phase": "ready", "status": {"state": "ready", "conditions": []}}
PAIRS = [("acme", "a"), ("acme", "b"), ("acme-two", "c"), ("Acme", "d"), ("zed", "e")]


@pytest.fixture
async def world(tmp_path):
    world = RestWorld(tmp_path, read_rate=Rate(0, 1))
    for third_party, parser in PAIRS:
        world.put(parser=parser)
        await world.send(world.build_start(function=FunctionId(third_party, parser)))
    yield world
    await world.close()


@pytest.fixture
async def client(world):
    transport = httpx.ASGITransport(world.app)
    async with httpx.AsyncClient(transport=transport, base_url="http://service", headers=BEARER) as client:
        yield client


def pairs(body):
    return [(one["third_party_id"], one["parser_id"]) for one in body["functions"]]


async def walked(client, **query):
    """Return the functions of all pages, and how many pages there were."""
    found, pages = [], 0
    while True:
        body = (await client.get("/functions", params=query)).json()
        assert body["count"] == len(body["functions"]) <= query.get("limit", 30)
        found, pages = [*found, *pairs(body)], pages + 1
        if body["continue"] is None:
            return found, pages
        query["continue"] = body["continue"]


async def test_a_listed_function_has_phase_revision_and_build(client):
    first = (await client.get("/functions")).json()["functions"][0]

    assert set(first) == {
        "third_party_id",
        "parser_id",
        "phase",
        "revision",
        "image_uri",
        "build_id",
        "build_status",
        "why",
        "given_up",
        "status",
        "deceivable",
        "deployed",
        "parked",
        "desired_at",
        "failed_calls",
        "last_failure",
    }
    assert (first["phase"], first["build_status"], first["revision"]) == ("building", "running", None)


@pytest.mark.parametrize("limit", [1, 2, 4, 5, 100])
async def test_pages_of_any_length_hold_every_function_once(client, limit):
    found, _ = await walked(client, limit=limit)

    assert sorted(found) == sorted(PAIRS)


async def test_a_full_last_page_has_no_next_page(client):
    _, pages = await walked(client, limit=len(PAIRS))

    assert pages == 1


async def test_functions_are_filtered_by_third_party(client):
    assert (await walked(client, third_party_id="acme"))[0] == [("acme", "a"), ("acme", "b")]
    assert (await walked(client, third_party_id="Acme"))[0] == [("Acme", "d")]
    assert (await walked(client, third_party_id="nobody"))[0] == []


async def test_functions_are_filtered_by_phase(client, world):
    deleted = dataclasses.replace(world.delete(), function=FunctionId("acme", "b"))
    await world.send(deleted)

    assert (await walked(client, phase="deleted"))[0] == [("acme", "b")]
    assert ("acme", "b") not in (await walked(client, phase="building"))[0]


async def test_pages_without_a_match_are_followed_to_the_end_of_the_list(client, monkeypatch):
    monkeypatch.setattr(function_list, "MAX_READ", 2)

    assert await walked(client, phase="ready") == ([], 3)


async def test_a_page_reads_no_stacks_but_its_own(client, world, monkeypatch):
    read = []
    engine = world.engine
    outputs = engine.outputs
    monkeypatch.setattr(function_list, "_READERS", 1)
    monkeypatch.setattr(engine, "outputs", lambda stack: read.append(stack) or outputs(stack))

    await client.get("/functions", params={"limit": 2})

    assert len(set(read)) == 2


async def test_a_list_reads_only_stacks_that_have_changed(client, world, monkeypatch):
    engine, read = world.engine, []
    outputs = engine.outputs
    world.cleanup.round()  # it reads them all
    await world.send(dataclasses.replace(world.delete(), function=FunctionId("acme", "b")))
    monkeypatch.setattr(engine, "outputs", lambda stack: read.append(stack) or outputs(stack))

    assert (await walked(client, phase="deleted"))[0] == [("acme", "b")]
    assert read == [naming.stack_name("acme", "b")]


async def test_a_function_that_is_removed_between_two_pages_moves_no_other(client, world):
    first = (await client.get("/functions", params={"limit": 2})).json()
    gone = naming.stack_name(*pairs(first)[0])
    world.engine.remove(gone, expect=world.engine.outputs(gone).version)

    rest, _ = await walked(client, limit=2, **{"continue": first["continue"]})

    assert sorted([*pairs(first), *rest]) == sorted(PAIRS)


@pytest.mark.parametrize(
    ("query", "problem"),
    [
        ("phase=gone", "phase: 'gone' is not allowed"),
        ("limit=101", "an integer from 1 to 100"),
        ("continue=../x", "continue: '../x' is not allowed"),
        ("third_party_id=a%2Fb", "third_party_id: 'a/b' is not allowed"),
    ],
)
async def test_an_invalid_query_for_functions_is_refused_with_the_reason(client, query, problem):
    response = await client.get(f"/functions?{query}")

    assert (response.status_code, response.json()["error_type"]) == (400, "validation_error")
    assert problem.replace("'", '"') in response.json()["error"].replace("'", '"')


@pytest.mark.parametrize(("third_party", "parser"), [*PAIRS, ("0307ea43639b4616b044d190310a26bd", "x" * 60)])
def test_the_stacks_of_a_third_party_begin_with_its_prefix(third_party, parser):
    assert naming.stack_name(third_party, parser).startswith(naming.stack_prefix(third_party))


@pytest.mark.parametrize(
    ("text", "found"),
    [("acme-", [("acme-two", "c")]), ("ACME/", [("acme", "a"), ("acme", "b"), ("Acme", "d")]), ("x", [])],
)
async def test_functions_are_found_by_a_part_of_their_ids(client, text, found):
    assert sorted((await walked(client, q=text))[0]) == sorted(found)


async def test_a_function_is_read_with_a_token(rest, automation):
    automation.functions["acme", "greeter"] = {"phase": "ready"}

    response = await rest.get("/functions/acme/greeter", headers=bearer(TOKEN))

    assert (response.status_code, response.json()) == (200, READY)


async def test_the_end_of_a_process_does_not_change_the_functions_etag(rest, automation):
    """Not every replica may know of it."""
    automation.functions["acme", "greeter"] = {"phase": "ready"}
    before = await rest.get("/functions/acme/greeter", headers=bearer(TOKEN))
    automation.functions["acme", "greeter"] = {"phase": "ready", "ended": {"why": "exit code 3"}}

    after = await rest.get("/functions/acme/greeter", headers=bearer(TOKEN))

    assert after.json()["ended"] == {"why": "exit code 3"}
    assert after.headers["etag"] == before.headers["etag"]


@pytest.mark.parametrize("path", ["/functions/acme/nobody", "/functions/acme/%2E%2E", "/functions/a b/c"])
async def test_an_unknown_function_is_not_found(rest, path):
    response = await rest.get(path, headers=bearer(TOKEN))

    assert (response.status_code, response.json()["error_type"]) == (404, "not_found")


async def test_a_function_is_checked_for_drift_on_request(rest, automation):
    automation.functions["acme", "greeter"] = {"phase": "ready"}
    automation.drift = {"resources": []}

    found = await rest.post("/functions/acme/greeter/drift", headers=bearer(TOKEN))
    absent = await rest.post("/functions/acme/nobody/drift", headers=bearer(TOKEN))

    assert (found.status_code, found.json()) == (200, {**READY, "drift": {"resources": []}})
    assert absent.status_code == 404


async def test_metrics_count_readers_by_the_kind_of_path(rest, automation):
    for name in ("a", "b"):
        await rest.get(f"/functions/acme/{name}", headers=bearer(TOKEN))

    text = (await rest.get("/metrics")).text

    assert 'path="/functions/{third_party_id}/{parser_id}"' in text
    assert "/functions/acme" not in text


PATH = "/functions/acme/greeter"


@pytest.fixture
async def watcher(automation, app_settings, open_client, tmp_path):
    (tmp_path / "tokens").write_text(TOKEN)
    automation.functions["acme", "greeter"] = {"phase": "building"}
    app = create_app(automation, app_settings(api_tokens_file=tmp_path / "tokens"))
    async with open_client(app) as watcher:
        watcher.headers.update(BEARER)
        watcher.app = app
        yield watcher


async def tag(watcher):
    return {"if-none-match": (await watcher.get(PATH)).headers["etag"]}


async def test_an_unchanged_function_is_answered_304(watcher, automation):
    known = await tag(watcher)

    same = await watcher.get(PATH, headers=known)
    weak = await watcher.get(PATH, headers={"if-none-match": f'"x", W/{known["if-none-match"]}'})
    automation.functions["acme", "greeter"] = {"phase": "ready"}
    changed = await watcher.get(PATH, headers=known)

    assert (same.status_code, same.content, same.headers["etag"]) == (304, b"", known["if-none-match"])
    assert (weak.status_code, changed.status_code, changed.json()) == (304, 200, READY)


async def test_a_request_with_wait_returns_the_next_change(watcher, automation):
    waiting = asyncio.create_task(watcher.get(PATH, params={"wait": 30}, headers=await tag(watcher)))
    done, _ = await asyncio.wait([waiting], timeout=0.3)
    assert not done

    automation.functions["acme", "greeter"] = {"phase": "ready"}

    assert (await asyncio.wait_for(waiting, 10)).json() == READY


async def test_a_request_with_wait_is_answered_304_after_its_time(watcher):
    began = time.monotonic()

    response = await watcher.get(PATH, params={"wait": 1}, headers=await tag(watcher))

    assert (response.status_code, time.monotonic() - began >= 1) == (304, True)


async def test_waiting_is_counted_and_no_latency(watcher):
    await watcher.get(PATH, params={"wait": 1}, headers=await tag(watcher))

    def value(name, **labels):
        asked = {"method": "GET", "path": "/functions/{third_party_id}/{parser_id}", **labels}
        return watcher.app.state.metrics.registry.get_sample_value(name, asked)

    assert value("http_requests_total", status="304") == 1
    assert value("http_request_duration_seconds_count") == 1, "of the request that did not wait"


async def test_a_request_with_wait_returns_at_once_without_an_etag_or_while_draining(watcher):
    assert (await watcher.get(PATH, params={"wait": 30})).status_code == 200

    waiting = asyncio.create_task(watcher.get(PATH, params={"wait": 30}, headers=await tag(watcher)))
    watcher.app.state.health.drain()

    assert (await asyncio.wait_for(waiting, 10)).status_code == 304


@pytest.mark.parametrize("wait", ["31", "-1", "soon"])
async def test_a_wait_out_of_range_is_refused(watcher, wait):
    response = await watcher.get(PATH, params={"wait": wait})

    assert (response.status_code, "from 0 to 30" in response.json()["error"]) == (400, True)


async def test_records_are_read_once_for_many_waiting_requests():
    looks = 0

    async def describe(function):
        nonlocal looks
        looks += 1
        return {}

    waiting = Waiting(describe, lambda: False)
    known = {_etag(await waiting.changed("f", set(), 0))}
    readers = 200

    await asyncio.gather(*(waiting.changed("f", known, 1) for _ in range(readers)))

    # One when each comes and one when each goes; a second is not enough for another.
    assert looks <= 1 + 2 * readers + MAX_READS
