"""Tests durable runs over REST, the CLI and the console: steps, callbacks, retries and cancellation."""

import asyncio
import datetime
import html
import json
import re

import pytest

from kn_lambda.errors import Exit
from tests.automation.fakes import START_EPOCH
from tests.service.console_helpers import HOSTILE, assert_shows, deletion, page_text, signed_in
from tests.service.durable_helpers import QUESTION, REFUNDS, deploy_refunds, start_waiting_run, wait_for_state
from tests.service.messages import TYPE_PREFIX, structured
from tests.service.rest_harness import GATES, TOKEN_LINES, bearer, client_of
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.virtual_clock

PAGE = f"/console/functions/{REFUNDS}"


@pytest.fixture
async def kn(refunds, terminal):
    return await terminal(refunds)


@pytest.fixture
async def browser(refunds):
    return await signed_in(refunds)


def states(record):
    return {step["name"]: step["state"] for step in record["steps"]}


async def test_run_lists_steps_and_resumes_on_callback(caller, run):
    record = await caller.json(f"/runs/{run}")
    (listed,) = (await caller.json("/runs"))["runs"]

    assert (record["kind"], record["data"], record["error"]["message"]) == ("durable", {"order": 7}, "")
    assert states(record) == {"read": "succeeded", "finance": "waiting"}
    assert record["steps"][0]["result"] == {"order": 7}
    (waited,) = record["waits_for"]
    assert (waited["name"], waited["type"], waited["question"]) == ("finance", "callback", QUESTION)
    assert waited["until"] > waited["began_at"]
    assert (listed["state"], listed["waits_for"]) == ("waiting", record["waits_for"])
    assert [traced["state"] for traced in (await caller.json(f"/runs/{run}/trace"))["runs"]] == ["waiting"]
    for body in ({}, {"result": 1, "error": "x"}, {"reslut": 1}, {"result": 1, "step": 2}, {"error": 7}, []):
        assert (await caller.post(f"/runs/{run}/answer", json=body)).status_code == 400, body

    response = await caller.post(f"/runs/{run}/answer", json={"step": "finance", "result": {"yes": True}})

    record = await wait_for_state(caller, run, "succeeded")
    assert (response.json()["status"], record["result"]) == ("answered", {"yes": True})
    assert states(record) == {"read": "succeeded", "finance": "succeeded", "pay": "succeeded"}
    assert (await caller.post(f"/runs/{run}/answer", json={"result": 1})).status_code == 409


async def test_repeated_event_id_starts_no_run_and_rejects_other_data(caller, run):
    async def send(order):
        attributes = {"id": "order-7", "source": "shop", "subject": str(REFUNDS)}
        event = structured(f"{TYPE_PREFIX}invoke.async", {"payload": {"order": order}}, **attributes)
        return await caller.post_event(event, "/events")

    same, different = await send(7), await send(8)

    assert (same.json()["run_id"], different.status_code) == (run, 400)
    assert "already exists with a different payload; send the same data" in different.json()["error"]
    assert len((await caller.json("/runs"))["runs"]) == 1


async def test_approved_deletion_stops_only_existing_runs(make):
    await deploy_refunds(world := make(gates=GATES))
    world.write_tokens("name=ann rights=deploy", TOKEN_LINES["approver"])
    run = await start_waiting_run(ann := client_of(world))
    pending_approval = (await ann.post_event(deletion(REFUNDS), "/events")).json()
    assert (pending_approval["status"], (await ann.json(f"/runs/{run}"))["state"]) == ("parked", "waiting")

    await ann.post(f"/plans/{pending_approval['plan_id']}/approve", headers=bearer("approver"))
    await wait_for_state(ann, run, "cancelled")

    world.clock.forward(minutes=1)
    await deploy_refunds(world)
    later = await start_waiting_run(ann, "order-8")
    assert (await ann.post_event(deletion(REFUNDS), "/events")).json()["status"] == "skipped"
    assert (await ann.json(f"/runs/{later}"))["state"] == "waiting"


async def test_run_log_has_all_its_invocations(caller, refunds, run):
    began = datetime.datetime.fromisoformat((await caller.json(f"/runs/{run}"))["began_at"]).timestamp()

    def ends(event):
        ids = {"invocation": {"id": event, "duration_ms": 150}, "cloudevent": {"id": event, "source": "shop"}}
        return json.dumps({"message": "the event was handled", "logger": "wrapper", **ids})

    lines = ["another", ends("other"), "first", ends("order-7"), "another", ends("other"), "second"]
    for number, text in enumerate([*lines, ends("order-7"), "later"]):
        refunds.pods.write("pod-a", began + 1 + number / 10 - START_EPOCH, text)
    log = (await caller.get(f"/runs/{run}/logs", headers={"accept": "text/plain"})).text

    assert re.findall("pod-a (.*)", log) == ["? first", ends("order-7"), "? second", ends("order-7")]
    page = await caller.get(f"/console/runs/{run}")
    assert re.findall(r"\?</time><div>(\w+)", page.text) == ["first", "second"]


async def test_run_page_shows_the_trace_id(caller):
    trace_id = "0af7651916cd43dd8448eb211c80319c"
    attributes = {"source": "shop", "subject": str(REFUNDS), "traceparent": f"00-{trace_id}-{'1' * 16}-01"}
    event = structured(f"{TYPE_PREFIX}invoke.async", {"payload": {"order": 7}}, **attributes)
    run = (await caller.post_event(event, "/events")).json()["run_id"]
    await wait_for_state(caller, run, "waiting")
    assert trace_id in (await caller.get(f"/console/runs/{run}")).text


async def test_cli_sends_callback(kn, caller, run):
    assert re.search(r"durable +1 .* waiting +- +a callback: finance$", (await kn("runs", "ls"))[1], re.M)
    _, output, hint = await kn("runs", "show", run)
    assert "failed" not in output
    assert re.search(r"^waiting for a callback: finance; started at .*, ends at ", output, re.M)
    assert f"question: {QUESTION}" in output
    assert re.search(r'^read +succeeded .* 1 +{"order": 7}$', output, re.M)
    assert re.search(r"^finance +waiting .* until ", output, re.M)
    assert f"next: kn-lambda runs callback {run[:8]} DATA" in hint

    assert (await kn("runs", "callback", run))[0] == Exit.USAGE_ERROR
    assert (await kn("runs", "callback", run, "other", "true"))[0] == Exit.FAILED
    assert (await kn("runs", "callback", run, "finance", '{"yes": 1}'))[0] == Exit.DONE
    await wait_for_state(caller, run, "succeeded")
    assert 'result {"yes": 1}' in (await kn("runs", "show", run))[1]


async def test_retries_failed_run_from_step(kn, caller, refunds, run):
    assert (await caller.post(f"/runs/{run}/retry")).status_code == 409
    refunds.handler.bank = ""
    assert (await kn("runs", "callback", run, "true"))[0] == Exit.DONE
    failed = await wait_for_state(caller, run, "failed")
    assert failed["steps"][-1]["error"] == {"code": "Closed", "message": "the bank says no"}
    _, output, hint = await kn("runs", "show", run)
    assert output.startswith("the bank says no\n")
    assert f"next: kn-lambda runs retry {run[:8]} --from pay" in hint

    refunds.handler.bank = "paid"
    assert (await caller.post(f"/runs/{run}/retry?from=nothing")).status_code == 409
    again = (await kn("runs", "retry", run, "--from", "pay", "-o", "name"))[1].strip()

    record = await wait_for_state(caller, again, "succeeded")
    assert record["id"] != run
    assert record["steps"][:2] == [{**step, "by": None} for step in failed["steps"][:2]]
    first = await caller.json(f"/runs/{run}")
    assert (first["state"], first["retried_as"], record["retry_of"]) == ("sent-again", again, run)
    assert f"retried as run {again[:8]}" in (await kn("runs", "show", run))[1]
    for words in ([run], [run, "--dry-run"], [again]):
        status, _, error = await kn("runs", "retry", *words)
        assert (status, "has succeeded" in error, "--again" in error) == (Exit.FAILED, True, True)
    third = (await kn("runs", "retry", run, "--again", "-o", "name"))[1].strip()
    assert (await caller.json(f"/runs/{third}"))["retry_of"] == again


async def test_concurrent_retries_start_one_run(kn, caller, refunds, run):
    refunds.handler.bank = ""
    await kn("runs", "callback", run, "true")
    await wait_for_state(caller, run, "failed")

    replies = await asyncio.gather(*(caller.post(f"/runs/{run}/retry") for _ in range(4)))

    assert sorted(reply.status_code for reply in replies) == [200, 409, 409, 409]
    assert (await caller.json("/runs"))["count"] == 2


async def test_retry_all_resumes_a_run_at_its_failed_step(kn, caller, refunds, run):
    refunds.handler.bank = ""
    await kn("runs", "callback", run, "true")
    await wait_for_state(caller, run, "failed")
    refunds.handler.bank = "paid"

    assert [(await caller.post(f"/functions/{REFUNDS}/retry")).json()["runs"] for _ in range(2)] == [1, 0]

    # From its start, it would wait for the callback again.
    await wait_for_state(caller, (await caller.json(f"/runs/{run}"))["retried_as"], "succeeded")


async def test_retry_all_does_not_follow_a_retry_that_has_failed(kn, caller, refunds, run, monkeypatch):
    """Another replica has read the run before its retry."""
    refunds.handler.bank = ""
    await kn("runs", "callback", run, "true")
    await wait_for_state(caller, run, "failed")
    await caller.post(f"/functions/{REFUNDS}/retry")
    await wait_for_state(caller, (await caller.json(f"/runs/{run}"))["retried_as"], "failed")
    monkeypatch.setattr("service.rest.retries._FunctionRetry._is_selected", lambda _, found: found.id == run)

    report = (await caller.post(f"/functions/{REFUNDS}/retry")).json()

    assert (report["runs"], (await caller.json("/runs"))["count"]) == (0, 2)


async def test_retry_all_resumes_a_run_that_has_a_dead_letter(kn, caller, refunds, run, monkeypatch):
    refunds.handler.bank = ""
    await kn("runs", "callback", run, "true")
    await wait_for_state(caller, run, "failed")

    async def replay_letters(retry):
        retry.with_letter.add(run)

    monkeypatch.setattr("service.rest.retries._FunctionRetry._replay_letters", replay_letters)

    assert (await caller.post(f"/functions/{REFUNDS}/retry")).json()["runs"] == 1


async def test_cli_fails_callback_and_cancels_run(kn, caller, run):
    assert (await kn("runs", "callback", run, "--fail", "too late"))[0] == Exit.DONE
    failed = await wait_for_state(caller, run, "failed")
    assert (failed["error"]["message"], failed["duration_ms"] > 0) == ("too late", True)

    other = await start_waiting_run(caller, "order-8")
    assert "(1 run will be stopped)" in (await kn("delete", str(REFUNDS)))[2]
    assert (await kn("runs", "cancel", other))[0] == Exit.DONE
    record = await wait_for_state(caller, other, "cancelled")
    assert states(record)["finance"] == "cancelled"
    assert "the run has ended (cancelled)" in (await kn("runs", "logs", other, "--follow"))[2]


async def test_run_page_shows_question_read_only_for_readers(browser, refunds, run):
    page = await browser.get(f"/console/runs/{run}")

    assert_shows(page, f"Waiting for a callback: finance Question: {QUESTION}", "Respond yes Respond no")
    assert_shows(
        page, '<mark class="now"><i>3</i>    answer = context.wait_for_callback(ask, name="finance")'
    )
    assert_shows(page, "Cancel run")
    text = page_text(page)
    assert re.search(r"The wait started just now and times out on \w+, \d\d:\d\d", text)
    assert re.search(r"read [\d:]+ {&#34;order&#34;: 7} finance is waiting for a response", text)
    assert " style=" not in page.text

    refunds.write_tokens("rights=data")
    text = page_text(await browser.get(page.url))
    assert (QUESTION in text, "Respond yes" in text, "Cancel" in text) == (True, False, False)


async def test_function_page_paginates_runs(browser, caller, run, monkeypatch):
    listed = r"invocation at [\d:]+ UTC waiting for a callback: finance"
    assert re.search(f"Runs All runs {listed}, started just now", page_text(await browser.get(PAGE)))
    monkeypatch.setattr("service.console_pages.runs.PAGE_SIZE", 1)
    await start_waiting_run(caller, "order-8")

    first = await browser.get(f"{PAGE}/runs")
    second = await browser.get(html.unescape(re.search(r'href="([^"]+)" rel="next"', first.text)[1]))

    assert (run in first.text, bool(re.search(listed, page_text(first)))) == (False, True)
    assert_shows(second, f'href="/console/runs/{run}?', "First page")


async def test_console_callback_parses_json_and_records_user(browser, caller, kn):
    for typed, result in {'{"a": 1}': {"a": 1}, "not now": "not now", "": None, "false": False}.items():
        run = await start_waiting_run(caller, f"order {typed}")
        page = await browser.post(f"/console/runs/{run}/answer", data={"step": "finance", "result": typed})
        assert page.url.path == f"/console/runs/{run}"
        assert (await wait_for_state(caller, run, "succeeded"))["result"] == result

    assert_shows(await browser.get(page.url), f"You responded no to {QUESTION}")
    assert "ann responded no" in (await kn("runs", "callback", run, "true"))[2]
    assert "false (by ann)" in (await kn("runs", "show", run))[1]


async def test_failed_run_page_offers_retry_from_step(browser, caller, refunds, run):
    await browser.post(f"/console/runs/{run}/answer", data={"result": HOSTILE, "is_error": "true"})
    await wait_for_state(caller, run, "failed")
    page = await browser.get(f"/console/runs/{run}")
    assert_shows(page, "Failed in step finance . Retry from finance Retry from the start", HOSTILE)

    refunds.handler.bank, run = "", await start_waiting_run(caller, "order-8")
    await browser.post(f"/console/runs/{run}/answer", data={"result": "true"})
    await wait_for_state(caller, run, "failed")
    assert_shows(
        page := await browser.get(f"/console/runs/{run}"),
        "the bank says no Failed in step pay . Retry from pay",
    )

    refunds.handler.bank = "paid"
    retry_url = re.search(
        r'action="([^"]+/retry[^"]+from=[^"]+)"><input[^>]+><button class="go">', page.text
    )[1]
    page = await browser.post(html.unescape(retry_url))

    record = await wait_for_state(caller, page.url.path.rpartition("/")[2], "succeeded")
    assert (record["id"] == run, record["result"], record["history"][0]["by"]) == (False, True, "ann")


async def test_console_cancels_run_and_rejects_callbacks(browser, caller, run):
    assert_shows(await browser.post(f"/console/runs/{run}/cancel"), "Cancelled by ann")
    await wait_for_state(caller, run, "cancelled")

    page = await browser.post(f"/console/runs/{run}/answer")
    assert_shows(page, "Could not send the response: the run is not waiting for a callback", status=409)
    page = await eventually_async(  # its end is recorded soon
        lambda: browser.post(f"/console/runs/{run}/cancel"),
        until=lambda page: "cannot cancel this run: it is cancelled" in page_text(page),
    )
    assert page.status_code == 409
    assert (await caller.post(f"/runs/{run}/cancel")).status_code == 409
