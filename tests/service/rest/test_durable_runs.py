"""Runs of durable functions over REST, and in a terminal: steps, answers, cancellation, repetition, log."""

import asyncio
import datetime
import json
import re

import pytest

from kn_lambda.errors import Exit
from tests.automation.fakes import BEGAN
from tests.service.console_world import GATES, deletion
from tests.service.durable_world import QUESTION, REFUNDS, deploy_refunds, until, waiting
from tests.service.rest_world import LINES, bearer, client_of


def states(found):
    return {one["name"]: one["state"] for one in found["steps"]}


async def test_a_run_has_its_steps_and_open_callbacks(caller, run):
    found = await caller.json(f"/runs/{run}")
    (listed,) = (await caller.json("/runs"))["runs"]

    assert (found["kind"], found["data"], found["error"]["message"]) == ("durable", {"order": 7}, "")
    assert states(found) == {"read": "succeeded", "finance": "waiting"}
    assert found["steps"][0]["result"] == {"order": 7}
    (waited,) = found["waits_for"]
    assert (waited["name"], waited["type"], waited["question"]) == ("finance", "callback", QUESTION)
    assert waited["until"] > waited["began_at"]
    assert (listed["state"], listed["waits_for"]) == ("waiting", found["waits_for"])


async def test_an_answer_lets_a_run_go_on(caller, run):
    answer = await caller.post(f"/runs/{run}/answer", json={"step": "finance", "result": {"yes": True}})
    found = await until(caller, run, "succeeded")

    assert answer.json()["status"] == "answered"
    assert found["result"] == {"yes": True}
    assert states(found) == {"read": "succeeded", "finance": "succeeded", "pay": "succeeded"}
    assert (await caller.post(f"/runs/{run}/answer", json={"result": 1})).status_code == 409


async def delete(client):
    return (await client.tell(deletion(REFUNDS), "/events")).json()["status"]


async def test_a_deletion_that_comes_again_stops_no_run_of_the_next_function(refunds, caller, run):
    assert await delete(caller) == "deleted"
    await until(caller, run, "cancelled")
    refunds.clock.forward(minutes=1)
    refunds.handler = await deploy_refunds(refunds)
    later = await waiting(caller, "order-8")

    assert await delete(caller) == "skipped"
    assert (await caller.json(f"/runs/{later}"))["state"] == "waiting"


async def test_a_deletion_stops_runs_once_it_is_approved(make):
    await deploy_refunds(world := make(gates=GATES))
    world.give("name=ann rights=deploy", LINES["approver"])
    run = await waiting(ann := client_of(world))
    assert (await delete(ann), (await ann.json(f"/runs/{run}"))["state"]) == ("parked", "waiting")

    (plan,) = (await ann.json("/plans"))["plans"]
    approved = await ann.post(f"/plans/{plan['plan_id']}/approve", headers=bearer("approver"))

    assert approved.json()["status"] == "deleted"
    await until(ann, run, "cancelled")


async def test_an_invalid_answer_is_refused_and_an_error_is_an_answer_too(caller, run):
    for said in ({}, {"result": 1, "error": "x"}, {"reslut": 1}, {"result": 1, "step": 2}, {"error": 7}, []):
        assert (await caller.post(f"/runs/{run}/answer", json=said)).status_code == 400, said
    assert (await caller.json(f"/runs/{run}"))["state"] == "waiting"

    await caller.post(f"/runs/{run}/answer", json={"error": "nobody is here"})
    found = await until(caller, run, "failed")

    assert found["error"]["message"] == "nobody is here"
    assert found["duration_ms"] > 0


async def test_a_run_is_cancelled_once(caller, run):
    assert (await caller.post(f"/runs/{run}/cancel")).json()["status"] == "cancelled"
    found = await until(caller, run, "cancelled")

    assert (found["error"]["message"], states(found)["finance"]) == ("cancelled by ann", "cancelled")
    while (await caller.post(f"/runs/{run}/cancel")).status_code != 409:  # lists have its end soon
        await asyncio.sleep(0.01)


async def test_a_run_that_failed_goes_on_from_a_step(caller, refunds, run):
    assert (await caller.post(f"/runs/{run}/retry")).status_code == 409
    refunds.handler.bank = ""
    await caller.post(f"/runs/{run}/answer", json={"result": True})
    failed = await until(caller, run, "failed")
    assert failed["steps"][-1]["error"] == {"code": "Closed", "message": "the bank says no"}

    refunds.handler.bank = "paid"
    assert (await caller.post(f"/runs/{run}/retry?from=nothing")).status_code == 409
    again = (await caller.post(f"/runs/{run}/retry?from=pay")).json()["run_id"]
    found = await until(caller, again, "succeeded")

    assert again != run
    assert found["steps"][:2] == [{**one, "by": None} for one in failed["steps"][:2]]


async def test_a_log_of_a_run_has_the_lines_of_all_its_calls(caller, refunds, run):
    began = datetime.datetime.fromisoformat((await caller.json(f"/runs/{run}"))["began_at"]).timestamp()

    def ends(event):
        said = {
            "invocation": {"id": event, "duration_ms": 150},
            "cloudevent": {"id": event, "source": "shop"},
        }
        return json.dumps({"message": "the event was handled", "logger": "wrapper", **said})

    lines = ["another", ends("other"), "first", ends("order-7"), "another", ends("other"), "second"]
    for number, text in enumerate([*lines, ends("order-7"), "later"]):
        refunds.pods.write("pod-a", began + 1 + number / 10 - BEGAN, text)
    log = (await caller.get(f"/runs/{run}/logs", headers={"accept": "text/plain"})).text

    assert re.findall("pod-a (.*)", log) == ["first", ends("order-7"), "second", ends("order-7")]


@pytest.fixture
async def kn(refunds, terminal):
    return await terminal(refunds)


async def test_a_run_is_answered_in_a_terminal(kn, caller, run):
    assert re.search(r"durable +1 .* waiting +- +an answer: finance$", (await kn("runs", "ls"))[1], re.M)
    _, told, hint = await kn("runs", "show", run)
    assert "failed" not in told
    assert re.search(r"^waits for an answer: finance; that began at .*, and ends at ", told, re.M)
    assert f"question: {QUESTION}" in told
    assert re.search(r'^read +succeeded .* 1 +{"order": 7}$', told, re.M)
    assert re.search(r"^finance +waiting .* until ", told, re.M)
    assert f"next: kn-lambda runs callback {run[:8]} DATA" in hint

    assert (await kn("runs", "callback", run))[0] == Exit.MISUSED
    assert (await kn("runs", "callback", run, "other", "true"))[0] == Exit.FAILED
    assert (await kn("runs", "callback", run, "finance", '{"yes": 1}'))[0] == Exit.DONE
    await until(caller, run, "succeeded")
    assert 'result {"yes": 1}' in (await kn("runs", "show", run))[1]


async def test_a_run_fails_and_goes_on_in_a_terminal(kn, caller, refunds, run):
    refunds.handler.bank = ""
    assert (await kn("runs", "callback", run, "true"))[0] == Exit.DONE
    await until(caller, run, "failed")
    _, told, hint = await kn("runs", "show", run)
    assert told.startswith("the bank says no\n")
    assert f"next: kn-lambda runs retry {run[:8]} --from pay" in hint

    refunds.handler.bank = "paid"
    again = (await kn("runs", "retry", run, "--from", "pay", "-o", "name"))[1].strip()
    assert (await until(caller, again, "succeeded"))["id"] != run


async def test_a_run_is_refused_and_cancelled_in_a_terminal(kn, caller, run):
    assert (await kn("runs", "callback", run, "--fail", "too late"))[0] == Exit.DONE
    assert (await until(caller, run, "failed"))["error"]["message"] == "too late"

    other = await waiting(caller, "order-8")
    assert "(1 run stopped)" in (await kn("delete", str(REFUNDS)))[2]
    assert (await kn("runs", "cancel", other))[0] == Exit.DONE
    await until(caller, other, "cancelled")
    assert "it has cancelled" in (await kn("runs", "logs", other, "--follow"))[2]
