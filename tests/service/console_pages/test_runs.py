"""Tests how the console shows and retries failed invocations."""

import datetime
import json
import re
import time
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.runs.record import REQUESTED, STARTED, SUCCEEDED, Entry, TriggeringEvent
from service.console_pages.retries import STEP_SECONDS
from tests.service.console_helpers import HOSTILE, assert_shows, follow, page_text, submit_confirmation
from tests.service.shop_harness import PAGE, PRICES, orders, set_function_response

pytestmark = pytest.mark.virtual_clock


async def test_failed_run_shows_code_data_and_retries(mia, shopping):
    path = f"/console/runs/{shopping.failed}"
    assert_shows(
        await mia.get(path),
        "Order 10451",
        '<mark><i>8</i>    return round(net * (1 + order["vat"]), 2)</mark>',
        "parser.py, line 2, in handler parser.py, line 8, in total",
        '"country": "CH"',
        "order 10451: 1 item",
        "Ada deployed revision 2, 26 min ago : fix rounding",
    )
    set_function_response(shopping, 422, error={"code": "RUNTIME_ERROR", "message": "KeyError: 'vat'"})
    assert_shows(await mia.post(f"{path}/retry"), "You retried it", "Retry on revision 2")

    set_function_response(shopping, 200, result={"statusCode": 200, "body": {"total": 6.49}})
    assert_shows(page := await mia.post(f"{path}/retry"), "A retry succeeded")

    assert (page.url.path, orders(shopping)) == (path, [10451] * 2)
    assert "Retry on revision" not in page_text(page)


async def test_run_without_event_cannot_be_retried(mia, shopping):
    hostile = dict.fromkeys(("message", "subject", "stack"), HOSTILE)
    run = f"/console/runs/{shopping.fail_call(PRICES, 8, 2, 0, kept=False, more=9, **hostile)}"

    rejected = await mia.post(f"{run}/retry")

    assert_shows(
        rejected,
        "Could not retry the run: the event of this invocation is not stored",
        "Show event data",
        status=409,
    )
    assert_shows(await mia.get(f"{run}?data"), "the event is not in the dead-letter queue.")
    for path in (PAGE, run, "/console"):
        assert_shows(await mia.get(path), HOSTILE)


async def test_retry_all_requires_confirmation(mia, shopping):
    shopping.fail_call(PRICES, 7, 2, 30, message="ValueError: no order 7", stack="")
    prompt = await follow(mia, PAGE, "Retry all")
    assert_shows(prompt, "Retry 4 failures", "prices in the stage production of shop", "sent to revision 2")
    shopping.fail_call(PRICES, 8, 2, minutes_ago=-1)  # after the prompt
    set_function_response(shopping, 200, result={"statusCode": 200, "body": {"total": 6.49}})

    assert_shows(await submit_confirmation(mia, prompt), "4 failures retried")
    assert_shows(await submit_confirmation(mia, prompt, submission="another tab"), "0 failures retried")
    assert sorted(orders(shopping)) == [7, 10451, 10467, 10489]


async def test_lists_retries_that_fail_again(mia, shopping):
    gone = shopping.fail_call(PRICES, 7, 2, 2, kept=False)
    set_function_response(shopping, 422, error={"code": "RUNTIME_ERROR", "message": HOSTILE})

    done = await submit_confirmation(mia, await mia.get(f"{PAGE}/retry"))

    assert_shows(done, "3 failures retried", "4 failed or skipped", HOSTILE)
    assert_shows(done, f'/console/runs/{gone}?third_party_id=shop">e-7</a>: ')


async def test_retry_all_stops_on_outage_and_continues(mia, shopping):
    call, shopping.functions.call = (
        shopping.functions.call,
        Mock(side_effect=DependencyUnavailable("no route")),
    )

    page = await submit_confirmation(mia, await mia.get(f"{PAGE}/retry"))

    assert_shows(page, "Stopped early: no route.", "Continue")
    shopping.functions.call = call
    assert_shows(await submit_confirmation(mia, page), "3 failures retried")


async def test_job_shows_progress_and_result(mia, shopping, monkeypatch):
    cause = TriggeringEvent(
        id="e-9", source="shop", type="network.notifi.lambda.job.start", subject="all prices"
    )
    begun = datetime.datetime.now(datetime.UTC) - datetime.timedelta(minutes=5)
    entries = [Entry(kind=kind, function=PRICES, event=cause, at=begun) for kind in (REQUESTED, STARTED)]
    shopping.parts.runs.add(entries)
    progress = AsyncMock(return_value={"value": 0.3, "message": "page 3", "at": begun.isoformat()})
    monkeypatch.setattr("service.rest.runs.load_progress", progress)
    page = await mia.get(f"/console/runs/{entries[0].run_id}")

    assert_shows(page, "page 3, 30%", '<progress value="0.3"', "Cancel Job")
    assert_shows(page, "This Job of shop/prices started 5 min ago and is still running.")
    assert 'class="broke"' not in page.text
    assert_shows(await mia.get(PAGE), "Jobs All runs all prices started 5 min ago")

    ended = begun + datetime.timedelta(minutes=4)
    shopping.parts.runs.add([replace(entries[0], kind=SUCCEEDED, at=ended, result='{"prices": 7}')])
    assert_shows(await mia.get(page.url.path), "This Job of shop/prices succeeded 1 min ago", '"prices": 7')


async def test_run_links_to_correlated_logs(mia, shopping):
    ids = {"invocation": {"id": "i-1", "duration_ms": 900}, "cloudevent": {"id": "e-1", "source": "shop"}}
    ended = {"level": "info", "message": "the event was handled", "logger": "wrapper", **ids}
    failed = {**ended, "level": "error", "message": "the event was not handled", "error": HOSTILE}
    shopping.log(FunctionId("shop", "checkout"), "new order", 30.5, revision=7)
    ended = json.dumps({**ended, "correlation_id": "o;x"})
    shopping.log(FunctionId("shop", "checkout"), ended, 30, revision=7)
    shopping.log(PRICES, json.dumps({**failed, "correlation_id": "o;x"}), 29, revision=8)
    run = shopping.fail_call(PRICES, 8, 2, 0, correlation_id="o;x")

    assert f"/console/runs/{run}/way" in (await mia.get(f"/console/runs/{run}")).text
    page = await mia.get(f"/console/runs/{run}/way")

    text = page_text(page)
    pattern = (
        "shop/checkout new order .* shop/checkout invocation e-1 succeeded .* "
        "shop/prices .* &lt;b id=injected"
    )
    assert re.search(pattern, text)
    assert re.findall(r"\d\? (\S+ new order)|Lines marked with \?", text) == ["shop/checkout new order", ""]
    assert "kn-lambda logs --correlation &#39;o;x&#39; --since 1h" in text
    assert (await mia.get(f"/console/runs/{shopping.failed}/way")).status_code == 404


async def test_run_shows_sent_digits_and_logged_exceptions(mia, shopping):
    logged = {
        "level": "error",
        "message": "Exception on /",
        "stack": "Traceback:\n  app.py\nKeyError: 'rate'",
    }
    run = shopping.fail_call(PRICES, 8, 2, 0, kept=False, lines=((time.time_ns(), json.dumps(logged)),))
    shopping.parts.runs.save_event(run, b'{"data": {"payload": {"sum": [19.90, 12345678901234567.89]}}}')
    shopping.log(PRICES, json.dumps(logged), 1, revision=2)

    assert_shows(await mia.get(f"/console/runs/{run}"), "19.90,", "12345678901234567.89", "KeyError: 'rate'")
    for path in (PAGE, f"{PAGE}/logs"):
        assert_shows(await mia.get(path), "<summary>KeyError: 'rate'</summary>")


async def test_reader_is_not_offered_the_editor(mia, shopping):
    shopping.fail_call(PRICES, 1, 1, 50)
    assert_shows(await mia.get(PAGE), "Edit the code")

    shopping.write_tokens("rights=read tenant=shop")

    assert_shows(page := await mia.get(PAGE), "View the last failure", "Quotas")
    assert "Edit the code" not in page.text


async def test_retry_all_adds_up_its_steps_also_after_a_reload(mia, shopping):
    set_function_response(shopping, 422, error={"code": "RUNTIME_ERROR", "message": "still\nbroken"})
    call = shopping.functions.call
    shopping.functions.call = lambda *args, **options: time.sleep(STEP_SECONDS) or call(*args, **options)

    page = await submit_confirmation(mia, await mia.get(f"{PAGE}/retry"))
    assert_shows(page, "retried so far", "remaining", "data-continues")
    while "Continue" in page.text:
        await submit_confirmation(mia, page)  # The user reloads before its response arrives.
        page = await submit_confirmation(mia, await mia.get(page.url))

    assert_shows(page, "3 failures retried", "3 failed or skipped")
    assert page_text(page).count("failed again: still broken") == 3
    assert sorted(orders(shopping)) == [10451, 10467, 10489]
