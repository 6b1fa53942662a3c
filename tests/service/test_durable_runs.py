"""Runs of durable functions over REST, in a terminal and on the console: steps, answers, repetition, ends."""

import datetime
import html
import json
import re

import pytest

from kn_lambda.errors import Exit
from tests.automation.fakes import BEGAN
from tests.service.console_world import HOSTILE, deletion, shows, signed_in, words
from tests.service.durable_world import QUESTION, REFUNDS, deploy_refunds, until, waiting
from tests.service.rest_world import GATES, LINES, bearer, client_of

PAGE = f"/console/functions/{REFUNDS}"


@pytest.fixture
async def kn(refunds, terminal):
    return await terminal(refunds)


@pytest.fixture
async def browser(refunds):
    return await signed_in(refunds)


def states(found):
    return {one["name"]: one["state"] for one in found["steps"]}


async def test_a_run_has_its_steps_and_open_callbacks_and_goes_on_with_a_valid_answer(caller, run):
    found = await caller.json(f"/runs/{run}")
    (listed,) = (await caller.json("/runs"))["runs"]

    assert (found["kind"], found["data"], found["error"]["message"]) == ("durable", {"order": 7}, "")
    assert states(found) == {"read": "succeeded", "finance": "waiting"}
    assert found["steps"][0]["result"] == {"order": 7}
    (waited,) = found["waits_for"]
    assert (waited["name"], waited["type"], waited["question"]) == ("finance", "callback", QUESTION)
    assert waited["until"] > waited["began_at"]
    assert (listed["state"], listed["waits_for"]) == ("waiting", found["waits_for"])
    for said in ({}, {"result": 1, "error": "x"}, {"reslut": 1}, {"result": 1, "step": 2}, {"error": 7}, []):
        assert (await caller.post(f"/runs/{run}/answer", json=said)).status_code == 400, said

    answer = await caller.post(f"/runs/{run}/answer", json={"step": "finance", "result": {"yes": True}})

    found = await until(caller, run, "succeeded")
    assert (answer.json()["status"], found["result"]) == ("answered", {"yes": True})
    assert states(found) == {"read": "succeeded", "finance": "succeeded", "pay": "succeeded"}
    assert (await caller.post(f"/runs/{run}/answer", json={"result": 1})).status_code == 409


async def test_a_deletion_stops_runs_once_it_is_approved_and_none_of_the_next_function(make):
    await deploy_refunds(world := make(gates=GATES))
    world.give("name=ann rights=deploy", LINES["approver"])
    run = await waiting(ann := client_of(world))
    parked = (await ann.tell(deletion(REFUNDS), "/events")).json()
    assert (parked["status"], (await ann.json(f"/runs/{run}"))["state"]) == ("parked", "waiting")

    await ann.post(f"/plans/{parked['plan_id']}/approve", headers=bearer("approver"))
    await until(ann, run, "cancelled")

    world.clock.forward(minutes=1)
    await deploy_refunds(world)
    later = await waiting(ann, "order-8")
    assert (await ann.tell(deletion(REFUNDS), "/events")).json()["status"] == "skipped"
    assert (await ann.json(f"/runs/{later}"))["state"] == "waiting"


async def test_a_log_of_a_run_has_the_lines_of_all_its_calls(caller, refunds, run):
    began = datetime.datetime.fromisoformat((await caller.json(f"/runs/{run}"))["began_at"]).timestamp()

    def ends(event):
        ids = {"invocation": {"id": event, "duration_ms": 150}, "cloudevent": {"id": event, "source": "shop"}}
        return json.dumps({"message": "the event was handled", "logger": "wrapper", **ids})

    lines = ["another", ends("other"), "first", ends("order-7"), "another", ends("other"), "second"]
    for number, text in enumerate([*lines, ends("order-7"), "later"]):
        refunds.pods.write("pod-a", began + 1 + number / 10 - BEGAN, text)
    log = (await caller.get(f"/runs/{run}/logs", headers={"accept": "text/plain"})).text

    assert re.findall("pod-a (.*)", log) == ["first", ends("order-7"), "second", ends("order-7")]


async def test_a_run_is_answered_in_a_terminal(kn, caller, run):
    assert re.search(r"durable +1 .* waiting +- +a callback: finance$", (await kn("runs", "ls"))[1], re.M)
    _, told, hint = await kn("runs", "show", run)
    assert "failed" not in told
    assert re.search(r"^waiting for a callback: finance; started at .*, ends at ", told, re.M)
    assert f"question: {QUESTION}" in told
    assert re.search(r'^read +succeeded .* 1 +{"order": 7}$', told, re.M)
    assert re.search(r"^finance +waiting .* until ", told, re.M)
    assert f"next: kn-lambda runs callback {run[:8]} DATA" in hint

    assert (await kn("runs", "callback", run))[0] == Exit.MISUSED
    assert (await kn("runs", "callback", run, "other", "true"))[0] == Exit.FAILED
    assert (await kn("runs", "callback", run, "finance", '{"yes": 1}'))[0] == Exit.DONE
    await until(caller, run, "succeeded")
    assert 'result {"yes": 1}' in (await kn("runs", "show", run))[1]


async def test_a_run_that_failed_goes_on_from_a_step(kn, caller, refunds, run):
    assert (await caller.post(f"/runs/{run}/retry")).status_code == 409
    refunds.handler.bank = ""
    assert (await kn("runs", "callback", run, "true"))[0] == Exit.DONE
    failed = await until(caller, run, "failed")
    assert failed["steps"][-1]["error"] == {"code": "Closed", "message": "the bank says no"}
    _, told, hint = await kn("runs", "show", run)
    assert told.startswith("the bank says no\n")
    assert f"next: kn-lambda runs retry {run[:8]} --from pay" in hint

    refunds.handler.bank = "paid"
    assert (await caller.post(f"/runs/{run}/retry?from=nothing")).status_code == 409
    again = (await kn("runs", "retry", run, "--from", "pay", "-o", "name"))[1].strip()

    found = await until(caller, again, "succeeded")
    assert found["id"] != run
    assert found["steps"][:2] == [{**one, "by": None} for one in failed["steps"][:2]]


async def test_a_run_is_refused_and_cancelled_in_a_terminal(kn, caller, run):
    assert (await kn("runs", "callback", run, "--fail", "too late"))[0] == Exit.DONE
    failed = await until(caller, run, "failed")
    assert (failed["error"]["message"], failed["duration_ms"] > 0) == ("too late", True)

    other = await waiting(caller, "order-8")
    assert "(1 run will be stopped)" in (await kn("delete", str(REFUNDS)))[2]
    assert (await kn("runs", "cancel", other))[0] == Exit.DONE
    found = await until(caller, other, "cancelled")
    assert states(found)["finance"] == "cancelled"
    assert "the run has ended (cancelled)" in (await kn("runs", "logs", other, "--follow"))[2]


async def test_the_page_of_a_run_asks_its_question_which_readers_cannot_answer(browser, refunds, run):
    page = await browser.get(f"/console/runs/{run}")

    shows(page, f"Waiting for a callback: finance Question: {QUESTION}", "Respond yes Respond no")
    shows(page, '<mark class="now"><i>3</i>    answer = context.wait_for_callback(ask, name="finance")')
    shows(page, "Cancel run")
    text = words(page)
    assert re.search(r"The wait started just now and times out on \w+, \d\d:\d\d", text)
    assert re.search(r"read [\d:]+ {&#34;order&#34;: 7} finance is waiting for a response", text)
    assert " style=" not in page.text

    refunds.give("rights=read")
    text = words(await browser.get(page.url))
    assert (QUESTION in text, "Respond yes" in text, "Cancel" in text) == (True, False, False)


async def test_the_page_of_a_function_leads_to_its_runs_page_by_page(browser, caller, run, monkeypatch):
    listed = r"invocation at [\d:]+ UTC waiting for a callback: finance"
    assert re.search(f"Runs All runs {listed}, started just now", words(await browser.get(PAGE)))
    monkeypatch.setattr("service.console_pages.runs.PAGE_SIZE", 1)
    await waiting(caller, "order-8")

    first = await browser.get(f"{PAGE}/runs")
    second = await browser.get(html.unescape(re.search(r'href="([^"]+)" rel="next"', first.text)[1]))

    assert (run in first.text, bool(re.search(listed, words(first)))) == (False, True)
    shows(second, f'href="/console/runs/{run}"', "First page")


async def test_an_answer_on_the_page_is_json_or_a_text_and_all_are_told_who_gave_it(browser, caller, kn):
    for typed, result in {'{"a": 1}': {"a": 1}, "not now": "not now", "": None, "false": False}.items():
        run = await waiting(caller, f"order {typed}")
        page = await browser.post(f"/console/runs/{run}/answer", data={"step": "finance", "result": typed})
        assert page.url.path == f"/console/runs/{run}"
        assert (await until(caller, run, "succeeded"))["result"] == result

    shows(await browser.get(page.url), f"You responded no to {QUESTION}")
    assert "ann responded no" in (await kn("runs", "callback", run, "true"))[2]
    assert "false (by ann)" in (await kn("runs", "show", run))[1]


async def test_the_page_of_a_failed_run_offers_to_go_on_from_its_failed_step(browser, caller, refunds, run):
    await browser.post(f"/console/runs/{run}/answer", data={"result": HOSTILE, "is_error": "true"})
    await until(caller, run, "failed")
    page = await browser.get(f"/console/runs/{run}")
    shows(page, "Failed in step finance . Retry from finance Retry from the start", HOSTILE)

    refunds.handler.bank, run = "", await waiting(caller, "order-8")
    await browser.post(f"/console/runs/{run}/answer", data={"result": "true"})
    await until(caller, run, "failed")
    shows(
        page := await browser.get(f"/console/runs/{run}"),
        "the bank says no Failed in step pay . Retry from pay",
    )

    refunds.handler.bank = "paid"
    go_on = re.search(r'action="([^"]+/retry\?from=[^"]+)"><button class="go">', page.text)[1]
    page = await browser.post(go_on)

    found = await until(caller, page.url.path.rpartition("/")[2], "succeeded")
    assert (found["id"] == run, found["result"], found["history"][0]["by"]) == (False, True, "ann")


async def test_a_run_is_cancelled_on_its_page_and_later_answers_are_refused(browser, caller, run):
    shows(await browser.post(f"/console/runs/{run}/cancel"), "Cancelled by ann")
    await until(caller, run, "cancelled")

    page = await browser.post(f"/console/runs/{run}/answer")
    shows(page, "Could not send the response: the run is not waiting for a callback", status=409)
    while page.status_code != 409 or "cannot cancel this run: it is cancelled" not in words(page):
        page = await browser.post(f"/console/runs/{run}/cancel")  # its end is recorded soon
    assert (await caller.post(f"/runs/{run}/cancel")).status_code == 409
