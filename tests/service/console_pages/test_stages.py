"""The stage that each page shows, the start page of a stage, and the filters of runs and logs."""

import datetime
import html
import json
import re

import pytest

from automation.events.model import FunctionId
from automation.functions import releases
from automation.functions.printed_lines import add_invocation
from automation.runs.record import FAILED, Entry, TriggeringEvent
from automation.source import language_versions
from service.console import event_flow
from tests.service.console_helpers import HOSTILE, assert_shows, follow, page_text, signed_in
from tests.service.rest_harness import client_of
from tests.service.stages_harness import StagesHarness
from tests.service.tenant_harness import client_for

pytestmark = pytest.mark.virtual_clock

API, SPLIT, PREVIEW = (
    FunctionId("acme", "api"),
    FunctionId("acme", "split"),
    FunctionId("acme..pr-7", "split"),
)


@pytest.fixture
async def world(make):
    world = make(StagesHarness, holder="name=Mia rights=deploy")
    await world.release("acme", ["api", "split"], "First version", "Ben", hours=3)
    await world.release("acme..pr-7", ["split"], "Try something", minutes=5)
    await world.release("globex", ["report"], "Other tenant", minutes=5)
    return world


@pytest.fixture
async def mia(world):
    return await signed_in(world)


def rows_of(page):
    return re.findall(r'<tr id="([^"]+)"', page.text)


def runs_of(page):
    return re.findall(r'<tr id="run-\w+"><th scope="row"><a [^>]+>([^<]+)', page.text)


def stages_of(page):
    return re.findall(r'data-name="([^"]+)"', page.text)


async def test_start_page_shows_production_and_then_the_last_stage(mia):
    assert rows_of(await mia.get("/console")) == ["acme/api", "acme/split"]

    preview = await mia.get("/console?third_party_id=acme..pr-7")
    again = await mia.get("/console")

    assert_shows(preview, "Preview, expires in 6 hours")
    assert rows_of(preview) == rows_of(again) == ["acme..pr-7/split"]
    assert 'src="/console?third_party_id=acme..pr-7"' in again.text, "another tab must not change this one"
    everything = ["acme/api", "acme/split", "acme..pr-7/split", "globex/report"]
    assert rows_of(await mia.get("/console?third_party_id=*")) == everything
    assert rows_of(await mia.get("/console?q=split")) == ["acme/split", "acme..pr-7/split"]


async def test_start_page_names_problems_of_other_stages_last(mia, world):
    world.fail_call(PREVIEW, 1, revision=1, minutes_ago=1)

    page = await mia.get("/console")

    assert re.search("2 healthy .* Outside this stage pr-7 : 1 function needs attention", page_text(page))
    assert_shows(await mia.get("/console/stages"), "pr-7 1 needs attention 1 function · expires in 6 hours")


async def test_releases_mark_a_function_that_fails(mia, world):
    world.fail_call(PREVIEW, 1, revision=1, minutes_ago=1)

    assert_shows(await mia.get("/console/releases?third_party_id=acme..pr-7"), "split failing")
    assert "failing" not in page_text(await mia.get("/console/releases?third_party_id=acme"))


async def test_code_of_a_preview_shows_its_expiry(mia):
    assert_shows(await mia.get("/console/functions/acme..pr-7/split/code"), "expires in 6 hours")


async def test_previews_are_sorted_by_number(mia, world):
    await world.release("acme..pr-104", ["split"], "Later", minutes=1)

    rows = rows_of(await mia.get("/console?q=split"))

    assert rows == ["acme/split", "acme..pr-7/split", "acme..pr-104/split"]


async def test_last_release_reads_no_record_and_agrees_with_the_api(mia, world):
    await world.release("acme", ["split", "ocr"], HOSTILE, minutes=1)
    summaries = (await client_of(world).json("/functions?third_party_id=acme"))["functions"]
    await mia.get("/console")
    read = world.stacks_read()

    page = await mia.get("/console?third_party_id=acme")

    assert (read, "First version" in page_text(page).partition("Event flow")[0]) == ([], False)
    assert_shows(page, f"Last release All releases {HOSTILE} Ada deployed it 1 min ago", "ocr split")
    parts = [summary["last_release"] for summary in summaries if summary["third_party_id"] == "acme"]
    assert releases.merge_last_release(parts) == (await world.automation.stages.list_releases("acme"))[0]
    assert_shows(await follow(mia, page, "All releases"), "First version", "split superseded api")


async def test_event_flow_has_only_the_stage_and_a_size_limit(mia, monkeypatch):
    assert_shows(await mia.get("/console"), "api triggers split with document.uploaded")
    preview = await mia.get("/console?third_party_id=acme..pr-7")
    assert_shows(preview, "document.uploaded: external event")

    monkeypatch.setattr(event_flow, "MAX_FUNCTIONS", 1)
    assert_shows(await mia.get("/console?third_party_id=acme"), "too many connected functions")


@pytest.mark.parametrize(("days", "mark"), [(400, ""), (30, "end of life soon"), (-1, "end of life")])
async def test_runtime_is_marked_near_its_end_of_life(mia, monkeypatch, days, mark):
    end = datetime.datetime.now(datetime.UTC).date() + datetime.timedelta(days=days)
    monkeypatch.setitem(language_versions.END_OF_LIFE["python"], "3.11", str(end))

    listed = page_text(await mia.get("/console?third_party_id=globex"))
    function = page_text(await mia.get("/console/functions/globex/report"))

    assert re.search(r"Python 3\.11 ([a-z ]*)", listed)[1].strip() == mark
    assert ("It runs on Python 3.11." in function, str(end) in function) == (True, bool(mark))


async def test_every_page_keeps_its_stage_in_the_navigation(mia, world):
    run = world.fail_call(PREVIEW, 1, revision=1, minutes_ago=1)
    start = await mia.get("/console?third_party_id=acme..pr-7")
    tabs = re.findall(r'href="([^"]+)"', html.unescape(start.text.partition("<nav")[2].partition("</nav")[0]))
    function = f"/console/functions/{PREVIEW}"
    build = f"/console/builds/{world.latest_build(PREVIEW).build_id}"

    for path in (
        *tabs,
        function,
        f"{function}/code",
        f"/console/runs/{run}",
        f"/console/call?function={PREVIEW}",
        build,
    ):
        assert "<strong>pr-7</strong>" in (await mia.get(path)).text.partition("<nav")[0], path
    assert len(tabs) == 9
    assert_shows(await follow(mia, start, "New function"), 'value="acme..pr-7/"')
    assert_shows(await mia.get("/console/stages?page=runs"), "/console/runs?third_party_id=globex&all=true")


@pytest.mark.parametrize(
    ("tenant", "stages", "first"),
    [
        ("acme", ["acme/production", "acme/pr-7"], "acme/api"),
        ("acme..pr-*", ["acme/pr-7"], "acme..pr-7/split"),
        ("acme..pr-7", ["acme/pr-7"], "acme..pr-7/split"),
    ],
)
async def test_token_sees_only_its_stages(world, tenant, stages, first):
    world.write_tokens("name=Mia rights=deploy,tokens")
    world.fail_call(SPLIT, 1, revision=1, minutes_ago=1)
    created = await client_of(world).post(
        "/tokens", json={"name": "ci", "rights": ["data"], "tenant": tenant}
    )
    client = client_for(world, created.json()["token"])

    start = await client.get("/console", headers={"cookie": "console-stage=globex"})

    assert (stages_of(await client.get("/console/stages")), min(rows_of(start))) == (stages, first)
    assert runs_of(await client.get("/console/runs")) == ["order 1"] * (tenant == "acme")
    assert "Outside this stage" not in start.text
    for hidden in ("globex", *(["acme"] if tenant != "acme" else [])):
        for path in ("", "/runs", "/releases", "/plans", "/dead-letters", "/stages"):
            assert await client.status(f"/console{path}?third_party_id={hidden}") == 404
        assert await client.status(f"/console/tenants/{hidden}/secrets") == 404


async def test_filters_runs(mia, world):
    world.fail_call(SPLIT, 1, revision=1, minutes_ago=1)
    world.record(SPLIT, "recent", 2, ms=1500)
    world.record(API, "old", 90)
    for number in range(35):  # More than a page of newer runs must not hide production's.
        world.fail_call(PREVIEW, 100 + number, revision=1, minutes_ago=0.5)

    for query, expected in {
        "": ["order 1"],
        "all=true&text=&status=&since=&parser_id=": ["order 1", "recent", "old"],
        "all=true&parser_id=api": ["old"],
        "status=succeeded": ["recent", "old"],
        "status=failed": ["order 1"],
        "since=1h": ["order 1", "recent"],
        "slowest=true&since=1h": ["recent", "order 1"],
    }.items():
        assert runs_of(await mia.get(f"/console/runs?third_party_id=acme&{query}")) == expected, query
    first = await mia.get("/console/runs?third_party_id=acme..pr-7&since=5m")
    second = await mia.get(re.search(r'href="([^"]+)" rel="next"', html.unescape(first.text))[1])
    assert (len(runs_of(first)), len(runs_of(second))) == (30, 5)
    assert_shows(await mia.get(f"/console/functions/{SPLIT}/runs?status=succeeded"), "1.5 s")
    for query in ("since=1y", "status=lost", "third_party_id=acme..production"):
        assert_shows(await mia.get(f"/console/runs?{query}"), "is not allowed", status=400)


async def test_time_filter_offers_no_page_of_older_runs(mia, world):
    for number in range(31):
        world.fail_call(SPLIT, number, revision=1, minutes_ago=1 if number == 0 else 90)

    page = await mia.get("/console/runs?third_party_id=acme&since=1h")

    assert (runs_of(page), "Next page" in page.text) == (["order 0"], False)


async def test_filters_logs_and_tells_warnings_from_errors(mia, world):
    for level, seconds_ago in (("error", 600), ("WARN", 20), ("info", 10)):
        world.log(SPLIT, json.dumps({"level": level, "message": f"is-{level}"}), seconds_ago)

    for query, expected in {
        "": [("", "info"), ("warning", "WARN"), ("error", "error")],
        "level=warning": [("warning", "WARN"), ("error", "error")],
        "level=error": [("error", "error")],
        "level=warning&since=5m": [("warning", "WARN")],
        "log=IS-INFO": [("", "info")],
    }.items():
        page = await mia.get(f"/console/functions/{SPLIT}/logs?{query}")
        assert re.findall(r'<li class="(\w*)"><time>.*is-(\w+)', page.text) == expected, query


async def test_log_starts_with_the_function(mia, world):
    world.log(SPLIT, "of-a-deleted-namesake", 10 * 365 * 86_400)
    world.log(SPLIT, "its-own", 10)

    for path in ("", "/logs"):
        page = await mia.get(f"/console/functions/{SPLIT}{path}")
        assert ("of-a-deleted-namesake" in page.text, "its-own" in page.text) == (False, True)


async def test_log_search_ignores_the_invocation_mark(mia, world):
    for line in ("charging order 17", '{"order":17}'):
        world.log(SPLIT, add_invocation(line, "6f1c"), 10)

    for text, count in {"order": 2, "invocation": 0, "6f1c": 0}.items():
        page = await mia.get(f"/console/functions/{SPLIT}/logs?log={text}")
        assert len(re.findall(r'<li class="\w*"><time>', page.text)) == count, text


async def test_failed_http_request_offers_no_retry(mia, world):
    event = TriggeringEvent(
        id="1",
        source="io.knative.lambda/direct",
        type="io.knative.lambda.invoke.sync",
        subject="POST /orders",
    )
    now = datetime.datetime.now(datetime.UTC)
    entry = Entry(
        kind=FAILED, function=API, event=event, at=now, revision=1, code="RUNTIME_ERROR", message="KeyError"
    )
    world.parts.runs.add([entry])

    run, function = await mia.get(f"/console/runs/{entry.run_id}"), await mia.get(f"/console/functions/{API}")

    assert_shows(run, "POST /orders", "an HTTP request are never stored, so it cannot be retried")
    assert ("/retry" in run.text, f"{entry.run_id}/retry" in function.text) == (False, False)
    assert_shows(await mia.get(f"/console/functions/{API}/retry"), "No failure of this function can be")
