"""Runs of durable functions on the console: what they wait for, how people answer and repeat them."""

import html
import re

import pytest

from tests.service.console_world import HOSTILE, shows, signed_in, words
from tests.service.durable_world import QUESTION, REFUNDS, until, waiting

PAGE = f"/console/functions/{REFUNDS}"


@pytest.fixture
async def client(refunds):
    return await signed_in(refunds)


async def test_a_run_begins_with_the_question_that_it_waits_for_which_readers_cannot_answer(
    client, refunds, run
):
    page = await client.get(f"/console/runs/{run}")

    line = '<mark class="now"><i>3</i>    answer = context.wait_for_callback(ask, name="finance")'
    shows(
        page,
        f"Waits for an answer: finance Question: {QUESTION}",
        "Answer yes Answer no",
        "Cancel the run",
        line,
    )
    assert re.search(
        r"began to wait just now , and the time for an answer ends on \w+, \d\d:\d\d", words(page)
    )
    assert re.search(r"read [\d:]+ {&#34;order&#34;: 7} finance waits for an answer", words(page))
    assert " style=" not in page.text

    refunds.give("rights=read")
    text = words(await client.get(page.url))
    assert (QUESTION in text, "Answer yes" in text, "Cancel" in text) == (True, False, False)


async def test_a_function_shows_its_runs_and_leads_to_all_of_them_page_by_page(
    client, caller, run, monkeypatch
):
    listed = r"call at [\d:]+ UTC waits for an answer: finance"
    assert re.search(f"Runs All runs {listed}, begun just now", words(await client.get(PAGE)))
    monkeypatch.setattr("service.console_pages.runs.LISTED", 1)
    await waiting(caller, "order-8")

    first = await client.get(f"{PAGE}/runs")
    second = await client.get(html.unescape(re.search(r'href="([^"]+)" rel="next"', first.text)[1]))

    assert (run in first.text, bool(re.search(listed, words(first)))) == (False, True)
    shows(second, f'href="/console/runs/{run}"', "First page")


async def test_an_answer_is_json_or_a_text(client, caller):
    for typed, result in {"true": True, '{"a": 1}': {"a": 1}, "not now": "not now", "": None}.items():
        run = await waiting(caller, f"order {typed}")

        page = await client.post(f"/console/runs/{run}/answer", data={"step": "finance", "result": typed})

        assert page.url.path == f"/console/runs/{run}"
        assert (await until(caller, run, "succeeded"))["result"] == result


async def test_an_answer_that_is_an_error_fails_the_run(client, caller, run):
    await client.post(f"/console/runs/{run}/answer", data={"result": HOSTILE, "is_error": "true"})
    await until(caller, run, "failed")

    shows(
        await client.get(f"/console/runs/{run}"), "In step finance . Go on from finance Begin anew", HOSTILE
    )


async def test_a_failed_run_goes_on_from_its_failed_step(client, caller, refunds, run):
    refunds.handler.bank = ""
    await client.post(f"/console/runs/{run}/answer", data={"result": "true"})
    await until(caller, run, "failed")
    shows(page := await client.get(f"/console/runs/{run}"), "the bank says no In step pay . Go on from pay")

    refunds.handler.bank = "paid"
    page = await client.post(
        re.search(r'action="([^"]+/retry\?from=[^"]+)"><button class="go">', page.text)[1]
    )

    found = await until(caller, page.url.path.rpartition("/")[2], "succeeded")
    assert (found["id"] == run, found["result"], found["history"][0]["by"]) == (False, True, "ann")


async def test_a_run_is_cancelled_and_later_answers_are_refused(client, caller, run):
    shows(await client.post(f"/console/runs/{run}/cancel"), "Cancelled by ann")
    await until(caller, run, "cancelled")

    page = await client.post(f"/console/runs/{run}/answer")
    shows(page, "It was not answered: the run waits for no answer", status=409)
    while page.status_code != 409 or "It was not cancelled: this run is cancelled" not in words(page):
        page = await client.post(f"/console/runs/{run}/cancel")  # its end is recorded soon
