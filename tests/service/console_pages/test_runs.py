"""Failed calls on the console: on their function's page, in the list, and on a page of their own."""

import datetime
import json
import re
from dataclasses import replace
from unittest.mock import AsyncMock

from automation.events.model import FunctionId
from automation.runs import list
from automation.runs.list import RunStore
from automation.runs.record import ASKED, BEGUN, SUCCEEDED, Cause, Entry
from service.console_pages import responses
from tests.service.console_world import HOSTILE, words
from tests.service.shop_world import PAGE, PRICES, answering


async def test_a_failed_run_shows_its_code_data_and_log(mia, shopping):
    page = await mia.get(f"/console/runs/{shopping.failed}")
    text = words(page)

    assert "Order 10451" in text
    assert "<mark><i>8</i>    return round(net * (1 + order[&#34;vat&#34;]), 2)</mark>" in page.text
    assert "parser.py, line 2, in handler parser.py, line 8, in total" in text
    assert "&#34;country&#34;: &#34;CH&#34;" in page.text
    assert "order 10451: 1 item" in text
    assert "Ada deployed revision 2, 26 min ago : fix rounding" in text


async def test_a_run_is_retried_and_its_page_shows_the_outcome(mia, shopping):
    answering(shopping, 422, error={"code": "RUNTIME_ERROR", "message": "KeyError: 'vat'"})
    page = await mia.post(f"/console/runs/{shopping.failed}/retry")
    assert "You sent it again" in words(page)
    assert "Send again to revision 2" in words(page)

    answering(shopping, 200, result={"statusCode": 200, "body": {"total": 6.49}})
    page = await mia.post(f"/console/runs/{shopping.failed}/retry")

    assert page.url.path == f"/console/runs/{shopping.failed}"
    assert "It succeeded when it was sent again" in words(page)
    assert "Send again to revision" not in words(page)
    assert [event["data"]["payload"]["order"] for _, event, _ in shopping.functions.called] == [10451, 10451]


async def test_a_run_without_its_event_is_not_retried(mia, shopping):
    run = shopping.fail_call(PRICES, 7, 2, 1, kept=False)
    page = await mia.post(f"/console/runs/{run}/retry")

    assert page.status_code == 409
    assert "It was not sent again: the event of this call is not kept" in words(page)
    assert "Show its data" in words(page)
    page = await mia.get(f"/console/runs/{run}?data")
    assert "Its data is not kept: it is no dead letter, or no longer." in words(page)


async def test_a_failed_call_from_the_console_links_to_its_run(mia, shopping):
    answering(shopping, 422, error={"code": "RUNTIME_ERROR", "message": "no such order"})
    page = await mia.post("/console/call", data={"function": "shop/prices", "payload": "1"})
    run = page.text.partition('href="/console/runs/')[2].partition('"')[0]

    await shopping.automation.close(5)  # it is recorded by now
    assert "Why did it fail?" in words(page)
    assert len(run) == 16


async def test_hostile_texts_of_a_run_are_never_markup(mia, shopping, monkeypatch):
    monkeypatch.setattr(responses, "SHARED_SECONDS", 0)
    monkeypatch.setattr(list, "FRESH_SECONDS", 0)
    run = shopping.fail_call(PRICES, 8, 2, 0, message=HOSTILE, subject=HOSTILE, stack=HOSTILE, more=9)
    for path in (PAGE, f"/console/runs/{run}", "/console"):
        page = (await mia.get(path)).text
        assert HOSTILE not in page
        assert "&lt;b id=injected&gt;" in page, path


async def test_a_job_shows_its_progress_and_result(mia, shopping, monkeypatch):
    cause = Cause(id="e-9", source="shop", type="network.notifi.lambda.job.start", subject="all prices")
    begun = datetime.datetime.now(datetime.UTC) - datetime.timedelta(minutes=5)
    entries = [Entry(kind=kind, function=PRICES, event=cause, at=begun) for kind in (ASKED, BEGUN)]
    store = RunStore(shopping.archive.objects, shopping.clock)
    store.add(entries)
    far = AsyncMock(return_value={"value": 0.3, "message": "page 3", "at": begun.isoformat()})
    monkeypatch.setattr("service.rest.runs.progress_of", far)
    page = await mia.get(f"/console/runs/{entries[0].run_id}")

    assert "page 3, 30 %" in words(page)
    assert '<progress value="0.3"' in page.text
    assert "A Job of shop/prices began 5 min ago , and goes on." in words(page)
    assert "Cancel this Job" in words(page)
    assert "It failed" not in words(page)
    assert "Jobs All runs all prices began 5 min ago" in words(await mia.get(PAGE))

    done = Entry(kind=SUCCEEDED, function=PRICES, event=cause, at=begun, result='{"prices": 7}')
    store.add([replace(done, at=begun + datetime.timedelta(minutes=4))])
    store.close()
    page = await mia.get(page.url.path)
    assert "A Job of shop/prices succeeded 1 min ago" in words(page)
    assert "&#34;prices&#34;: 7" in page.text


async def test_a_run_links_to_the_log_of_its_event_in_all_functions(mia, shopping):
    said = {"invocation": {"id": "i-1", "duration_ms": 900}, "cloudevent": {"id": "e-1", "source": "shop"}}
    ended = {"level": "info", "message": "the event was handled", "logger": "wrapper", **said}
    failed = {**ended, "level": "error", "message": "the event was not handled", "error": HOSTILE}
    shopping.log(FunctionId("shop", "checkout"), "new order", 30.5, revision=7)
    ended = json.dumps({**ended, "correlation_id": "o;x"})
    shopping.log(FunctionId("shop", "checkout"), ended, 30, revision=7)
    shopping.log(PRICES, json.dumps({**failed, "correlation_id": "o;x"}), 29, revision=8)
    run = shopping.fail_call(PRICES, 8, 2, 0, correlation_id="o;x")

    assert f"/console/runs/{run}/way" in (await mia.get(f"/console/runs/{run}")).text
    page = await mia.get(f"/console/runs/{run}/way")

    text = words(page)
    assert re.search(
        r"shop/checkout new order .* shop/checkout call e-1 was handled .* shop/prices .* &lt;b id=injected",
        text,
    )
    assert "kn-lambda logs --correlation &#39;o;x&#39; --since 1h" in text
    assert (await mia.get(f"/console/runs/{shopping.failed}/way")).status_code == 404


async def test_an_unknown_run_is_a_404_page(mia):
    for run in ("0" * 16, "x"):
        page = await mia.get(f"/console/runs/{run}")
        assert page.status_code == 404
        assert "there is no such run" in page.text
