"""Runs of durable functions on the console: what they wait for, how people answer and repeat them."""

import re

import httpx
import pytest

from tests.service.console_world import HOSTILE, signed_in, words
from tests.service.durable_world import QUESTION, REFUNDS, begin, refunding, until
from tests.service.rest_world import BEARER, TOKEN

PAGE = f"/console/functions/{REFUNDS}"


@pytest.fixture
async def world(tmp_path):
    world, world.handler = await refunding(tmp_path, console=True)
    (tmp_path / "tokens").write_text(f"{TOKEN} name=Mia rights=deploy\n")
    yield world
    await world.close()


@pytest.fixture
async def rest(world):
    transport = httpx.ASGITransport(app=world.app)
    async with httpx.AsyncClient(transport=transport, base_url="http://service", headers=BEARER) as rest:
        yield rest


@pytest.fixture
async def run(rest):
    run = await begin(rest)
    await until(rest, run, "waiting")
    return run


@pytest.fixture
async def client(world):
    async with signed_in(world) as client:
        yield client


async def test_a_run_begins_with_the_question_that_it_waits_for(client, run):
    page = await client.get(f"/console/runs/{run}")
    text = words(page)

    assert f"Waits for an answer: finance Question: {QUESTION}" in text
    assert re.search(r"began to wait just now , and the time for an answer ends on \w+, \d\d:\d\d", text)
    assert "Answer yes Answer no" in text
    assert "Cancel the run" in text
    assert (
        '<mark class="now"><i>3</i>    answer = context.wait_for_callback(ask, name=&#34;finance&#34;)'
        in page.text
    )
    assert re.search(r"read [\d:]+ {&#34;order&#34;: 7} finance waits for an answer", text)
    assert not re.search(r" style=", page.text)


async def test_a_function_shows_its_runs_and_leads_to_all_of_them(client, run):
    text = words(await client.get(PAGE))
    assert re.search(r"Runs All runs call at [\d:]+ UTC waits for an answer: finance, begun just now", text)

    page = await client.get(f"{PAGE}/runs")
    assert re.search(r"call at [\d:]+ UTC waits for an answer: finance", words(page))
    assert f'href="/console/runs/{run}"' in page.text


async def test_the_list_of_runs_has_pages_that_link_to_each_other(client, rest, run, monkeypatch):
    monkeypatch.setattr("service.console_pages.runs.LISTED", 1)
    await until(rest, await begin(rest, "order-8"), "waiting")

    first = await client.get(f"{PAGE}/runs")
    following = re.search(r'href="([^"]+)" rel="next"', first.text)[1].replace("&amp;", "&")
    second = await client.get(following)

    assert run not in first.text
    assert run in second.text
    assert "First page" in second.text


@pytest.mark.parametrize(
    ("said", "result"),
    [
        ({"result": "true"}, True),
        ({"result": '{"a": 1}'}, {"a": 1}),
        ({"result": "not now"}, "not now"),
        ({}, None),
    ],
)
async def test_an_answer_is_json_or_a_text(client, rest, run, said, result):
    page = await client.post(f"/console/runs/{run}/answer", data={"step": "finance", **said})

    assert page.url.path == f"/console/runs/{run}"
    assert (await until(rest, run, "succeeded"))["result"] == result


async def test_an_answer_that_is_an_error_fails_the_run(client, rest, run):
    await client.post(f"/console/runs/{run}/answer", data={"result": HOSTILE, "is_error": "true"})
    await until(rest, run, "failed")
    page = await client.get(f"/console/runs/{run}")

    assert "In step finance . Go on from finance Begin anew" in words(page)
    assert HOSTILE not in page.text
    assert "&lt;b id=injected&gt;" in page.text


async def test_a_failed_run_goes_on_from_its_failed_step(client, rest, world, run):
    world.handler.bank = ""
    await client.post(f"/console/runs/{run}/answer", data={"result": "true"})
    await until(rest, run, "failed")
    page = await client.get(f"/console/runs/{run}")
    assert "the bank says no In step pay . Go on from pay" in words(page)
    again = re.search(r'action="([^"]+/retry\?from=[^"]+)"><button class="go">', page.text)[1]

    world.handler.bank = "paid"
    page = await client.post(again)

    assert page.url.path != f"/console/runs/{run}"
    found = await until(rest, page.url.path.rpartition("/")[2], "succeeded")
    assert (found["result"], found["history"][0]["by"]) == (True, "Mia")


async def test_a_run_is_cancelled_and_later_answers_are_refused(client, rest, run):
    page = await client.post(f"/console/runs/{run}/cancel")
    assert "Cancelled by Mia" in words(page)
    await until(rest, run, "cancelled")

    page = await client.post(f"/console/runs/{run}/answer")
    assert page.status_code == 409
    assert "It was not answered: the run waits for no answer" in words(page)
    while page.status_code != 409 or "It was not cancelled: this run is cancelled" not in words(page):
        page = await client.post(f"/console/runs/{run}/cancel")  # its end is recorded soon


async def test_answers_to_a_question_need_more_than_the_right_to_read(client, run, tmp_path):
    (tmp_path / "tokens").write_text(f"{TOKEN} name=Mia rights=read\n")
    text = words(await client.get(f"/console/runs/{run}"))

    assert QUESTION in text
    assert "Answer yes" not in text
    assert "Cancel" not in text
