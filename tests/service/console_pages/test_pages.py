"""What the console shows: the list of functions, a function, and the platform."""

import asyncio
import html
import re
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from automation.errors import DependencyUnavailable, InvalidEvent
from automation.function_stacks import function_list
from automation.functions.conditions import Condition, Reason
from automation.logs.lines import PodLine
from service.console_pages.function_list import FunctionGroups
from service.console_pages.responses import SharedQuery
from service.console_pages.source_excerpts import excerpt, find_step_location
from service.rest import environment
from service.servers import health
from tests.automation.fakes import START_EPOCH
from tests.automation.tables import cases
from tests.service.console_helpers import HOSTILE, PAGES, assert_shows, page_text
from tests.service.messages import binary
from tests.service.rest_harness import client_of
from tests.service.shop_harness import PAGE

pytestmark = pytest.mark.virtual_clock

CSP = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "form-action 'self'; frame-ancestors 'none'; base-uri 'none'"
)
HEADERS = {"content-security-policy": CSP, "x-content-type-options": "nosniff"}
HEADERS |= {"cache-control": "no-store", "referrer-policy": "same-origin"}
HELLO, PLATFORM = "/console/functions/acme/hello", "/console/platform"


async def test_pages_have_csp_and_escape_user_text(ann, world):
    for path in (*PAGES, PLATFORM, "/console/functions/acme/nobody", "/console/sign-in"):
        page = await ann.get(path)
        assert HEADERS.items() <= dict(page.headers).items(), path
        assert not re.search(r'<style|<script(?! type="module" src=)| style=| on[a-z]+=', page.text), path

    failed = await ann.get("/console/functions/acme/resize")
    assert_shows(failed, HOSTILE, f"kn-lambda build logs {world.failed_build}")
    assert_shows(await ann.get(f"/console/builds/{world.failed_build}"), HOSTILE)
    assert "&#34;&gt;&lt;b id=injected&gt;" in (await ann.get("/console", params={"q": f'">{HOSTILE}'})).text


async def test_errors_render_as_pages(reader):
    for path, status, expected in [
        ("/console/functions/acme/nobody", 404, "there is no function acme/nobody"),
        ("/console/functions/%3Cb%3E/x", 404, "allowed: 1 to 63 letters"),
        ("/console/builds/build-0", 404, "build not found"),
        (f"/console/runs/{'0' * 16}", 404, "run not found"),
        ("/console/runs/x", 404, "run not found"),
        ("/console?phase=gone", 400, "phase"),
        ("/console/nothing/here", 404, "the console has no page at this URL"),
    ]:
        assert_shows(page := await reader.get(path), expected, status=status)
        assert page.headers["content-type"].startswith("text/html")


async def test_static_files_are_immutable_and_need_console(reader, serve):
    address = re.search(r'href="(/console/static/console.css[^"]+)"', (await reader.get("/console")).text)[1]

    headers = (await reader.get(address)).headers

    assert ("text/css" in headers["content-type"], "immutable" in headers["cache-control"]) == (True, True)
    assert await reader.status("/console/static/none.css") == 404
    without_console = serve(console=False)
    assert (await without_console.status("/console"), await without_console.status(address)) == (404, 404)


async def test_list_shows_states_filters_and_paginates(ann):
    page = await ann.get("/console?third_party_id=*")

    assert_shows(page, f"acme/ resize The last build failed : {HOSTILE}")
    assert_shows(page, "globex/ reports A change is pending approval : ")
    order = "2 need attention .* resize .* 2 in progress .* hello Revision 1 is not ready .* invoice A build"
    assert re.search(order, page_text(page))
    for address, names in {
        "/console?q=HELLO&phase=": ["acme/hello"],
        "/console?q=&phase=failed": ["acme/resize"],
        "/console?q=acme&limit=2": ["acme/hello", "acme/invoice", "acme/resize"],
    }.items():
        rows = []
        while address:
            text = html.unescape((await ann.get(address)).text)
            rows += re.findall(r'<tr id="([^"]+)"', text)
            address = "".join(re.findall(r'href="([^"]+)" rel="next"', text))
        assert sorted(rows) == names
    assert_shows(await ann.get("/console?q=nobody"), "No matching functions")


@pytest.fixture
async def summaries(hello):
    """Thirty functions that run: calls of p03 fail, and Ada has deployed p04."""
    hello.ready()
    healthy = function_list.summary(hello.automation.deps.state(hello.function))
    items = [{**healthy, "parser_id": f"p{number:02}"} for number in range(30)]
    failing = Condition(reason=Reason.CALLS_FAILED, title="2 calls failed", cause="KeyError: 'vat'")
    items[3]["status"] = {"state": "failing", "conditions": [failing.as_json()]}
    items[4]["deployed"] = {"at": hello.clock().isoformat(), "by": "Ada", "change": "fix rounding"}
    return items


async def test_long_list_shows_problems_first(summaries):
    first, second = (FunctionGroups.of(summaries, limit=10, after=after) for after in ("", "acme/p10"))

    assert [(row.name, row.why["title"]) for row in first.wrong] == [("acme/p03", "2 calls failed")]
    assert (len(first.fine), first.others, first.after) == (10, 29, "acme/p10")
    assert (second.wrong, second.fine[0].name) == ((), "acme/p11")
    for text, name in {"ADA": "p04", "rounding": "p04", "p04": "p04", "keyerror": "p03"}.items():
        listing = FunctionGroups.of(summaries, text=text, limit=100)
        assert [row.name for row in (*listing.wrong, *listing.fine)] == [f"acme/{name}"]


async def test_concurrent_queries_are_shared():
    shared = SharedQuery(read := AsyncMock(side_effect=lambda query: [query]))

    results = await asyncio.gather(*map(shared.get, "a" * 100 + "b"))

    assert (read.await_count, results[0] is results[99], results[100]) == (2, True, ["b"])


async def test_drift_check_shows_changed_objects(author, hello):
    assert_shows(await author.post(f"{HELLO}/drift"), "Drift none detected")

    del hello.cluster.objects[next(key for key in hello.cluster.objects if key[0] == "ConfigMap")]

    assert_shows(page := await author.post(f"{HELLO}/drift"), "Drift Object Expected Actual")
    assert "gone" in page_text(page)


async def test_function_page_shows_failures_flow_and_log(mia):
    page = await mia.get(PAGE)

    assert_shows(
        page,
        "3 invocations failed since revision 2 KeyError: 'vat' in parser.py, line 8",
        "after a change by Ada. Revision 1 did not have this failure in 12 comparable invocations. Roll back",
        "3 invocations, most recently 1 min ago order 10489 , order 10467 , order 10451",
        "Ada deployed revision 2 fix rounding 26 min ago , a1b2c3d , 2 files",
        "Ben deployed revision 1 prices with many items",
        "order 10493: 1 items",
        'href="?day"',
    )
    assert re.search(
        r"Event flow order\.created checkout 2,\d{3} per hour rate\.changed not emitted by any function "
        r"prices price\.set labels 2,\d{3} per hour audit no subscribers ",
        page_text(page),
    )
    assert_shows(await mia.get("/console"), "3 invocations failed")
    assert_shows(await mia.get(f"{PAGE}?day"), "Invocations per hour in the last day", "of which 3 failed")
    assert_shows(await mia.get(f"{PAGE}?log=nope"), "No matches in the last 8 log lines")
    assert_shows(filtered := await mia.get(f"{PAGE}?log=ORDER 10492"), "order 10492: 2 items")
    assert "order 10493" not in page_text(filtered)


async def test_shows_recent_log_while_loki_is_down(make):
    def lines(function, since, tail):
        yield PodLine((START_EPOCH + 1) * 10**9, "gone", 1, "kept")
        raise DependencyUnavailable("Loki is away")

    world = make(console=True, parts={"collected_logs": Mock(lines=lines)})
    await world.deploy()
    world.pods.write("a", 2, '{"level": "info", "message": "charged", "order": 17}')

    page = await client_of(world).get("/console/functions/tp1/p1?log=order=17")

    assert_shows(page, "charged order=17", "earlier lines: Loki is away")


@cases(
    (5, [(4, "b", False), (5, "c", True), (6, "", False), (7, "d", False)]),
    (1, [(1, "a", True), (2, "", False), (3, "", False), (4, "b", False)]),
    (8, ()),
    (0, ()),
)
def test_code_excerpt_trims_blank_lines(line, shown):
    assert (excerpt("a\n\n\nb\nc\n\nd\n", line), excerpt("", line)) == (shown, ())


@cases(
    ({"a.py": "x\ncontext.step(pay, name='pay')"}, {"file": "a.py", "line": 2}),
    ({"a.js": "step(`pay`)", "b.js": "pay()"}, {"file": "a.js", "line": 1}),
    ({"a.py": "'pay'\n'pay'"}, None),
    ({"a.py": "pay()"}, None),
)
def test_locates_step_in_code_by_name(texts, place):
    assert find_step_location(texts, "pay") == place


async def test_platform_page_suggests_doctor_on_failure(reader, empty):
    await reader.post_event(binary(data={}), "http://service/")
    page = await reader.get(PLATFORM)
    assert_shows(
        page, "This replica ready", "storage available", "Processed 0 Rejected 1 Rate limited 0 Failed 0"
    )
    assert "kn-lambda" not in page_text(page)

    check = AsyncMock(return_value={"storage": f"no bucket {HOSTILE}", "state": "ok"})
    empty.automation.ready = check
    for path in ("/ready", PLATFORM, "/ready", PLATFORM, PLATFORM):
        await reader.get(path)
    assert check.await_count == 2, "pages take the probes' checks"

    await asyncio.sleep(max(health.CACHE_SECONDS, environment.CACHE_SECONDS))
    page = await reader.get(PLATFORM)
    assert_shows(
        page, "This replica not ready", f"storage unavailable no bucket {HOSTILE}", "kn-lambda doctor"
    )
    assert check.await_count > 2


async def test_platform_page_shows_build_queue(make):
    browser = client_of(world := make(console=True, settings={"build_limit": 1}))
    for name in ("first", "second", "third"):
        world.select_function(f"acme/{name}")
        await world.send(world.build_start())
        world.clock.forward(seconds=10)
    await asyncio.to_thread(world.build_starter.run_once)
    world.clock.forward(seconds=10)

    page = await browser.get(PLATFORM)

    builds = re.findall(r"(running|queued, position \d) build-\S+ acme/(\w+)", page_text(page))
    assert builds == [("running", "first"), ("queued, position 1", "second"), ("queued, position 2", "third")]
    links = re.findall(r'href="(/console/builds/[^"]+)"', page.text)
    assert [await browser.status(link) for link in links] == [200] * 3
    world.observer.jobs = Mock(side_effect=DependencyUnavailable("the API server does not answer"))
    world.clock.forward(seconds=60)
    assert_shows(
        await browser.get(PLATFORM),
        "The build queue is unavailable: the API server does not answer",
        "kn-lambda doctor",
    )


async def test_revision_that_never_became_ready_is_marked_and_not_offered(hello, author):
    for tag in "12":
        hello.specify(image=f"registry.test/other:{tag}")
    hello.ready()

    page = await author.get("/console/functions/acme/hello")
    assert_shows(page, "This revision never became ready.")
    assert "Roll back to revision" not in page.text
    with pytest.raises(InvalidEvent, match=r"no earlier healthy revision \([^;]*$"):
        hello.do(hello.rollback())
    rollback = hello.rollback("2")
    summary = hello.do(replace(rollback, meta=replace(rollback.meta, dry_run=True))).fields["summary"]
    (line,) = (line for line in summary if line["about"] == "back to")
    assert (line["text"].endswith("that revision never became ready"), line["attention"]) == (True, True)
