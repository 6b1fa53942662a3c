"""Runs of durable functions over REST, and in a terminal: steps, answers, cancellation, repetition, log."""

import asyncio
import datetime
import json
import re

import httpx
import pytest
import uvicorn

from components.settings.approval_rules import GateSettings
from kn_lambda.errors import Exit
from kn_lambda.main import main
from tests.automation.fakes import BEGAN
from tests.automation.plans.test_approval_outcomes import DELETING
from tests.service.durable_world import QUESTION, REFUNDS, begin, deploy_refunds, refunding, until
from tests.service.rest_world import BEARER, OTHER, TOKEN


def states(found):
    return {one["name"]: one["state"] for one in found["steps"]}


async def test_a_run_has_its_steps_and_open_callbacks(caller, run):
    found = (await caller.get(f"/runs/{run}")).json()
    (listed,) = (await caller.get("/runs")).json()["runs"]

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
    event = {"specversion": "1.0", "id": "gone", "source": "shop", "subject": str(REFUNDS)}
    event["type"] = "io.knative.lambda.command.service.delete"
    headers = {"Content-Type": "application/cloudevents+json"}
    return (await client.post("/events", content=json.dumps(event), headers=headers)).json()["status"]


async def test_a_deletion_that_comes_again_stops_no_run_of_the_next_function(refunds, caller, run):
    assert await delete(caller) == "deleted"
    await until(caller, run, "cancelled")
    refunds.clock.forward(minutes=1)
    refunds.handler = await deploy_refunds(refunds)
    later = await begin(caller, id="order-8")
    await until(caller, later, "waiting")

    assert await delete(caller) == "skipped"
    assert (await caller.get(f"/runs/{later}")).json()["state"] == "waiting"


async def test_a_deletion_stops_runs_once_it_is_approved(tmp_path):
    world, _ = await refunding(tmp_path, gates=GateSettings(rules=DELETING))
    (tmp_path / "tokens").write_text(f"{TOKEN} name=ann rights=deploy\n{OTHER} name=bob rights=approve\n")
    transport = httpx.ASGITransport(app=world.app)
    async with httpx.AsyncClient(transport=transport, base_url="http://service", headers=BEARER) as ann:
        waiting = await begin(ann)
        await until(ann, waiting, "waiting")
        parked = await delete(ann)
        state = (await ann.get(f"/runs/{waiting}")).json()["state"]
        (plan,) = (await ann.get("/plans")).json()["plans"]
        approved = await ann.post(
            f"/plans/{plan['plan_id']}/approve", headers={"Authorization": f"Bearer {OTHER}"}
        )
        await until(ann, waiting, "cancelled")
    await world.close()

    assert (parked, state, approved.json()["status"]) == ("parked", "waiting", "deleted")


async def test_an_error_is_an_answer_too(caller, run):
    await caller.post(f"/runs/{run}/answer", json={"error": "nobody is here"})
    found = await until(caller, run, "failed")

    assert found["error"]["message"] == "nobody is here"
    assert found["duration_ms"] > 0


@pytest.mark.parametrize(
    "said", [{}, {"result": 1, "error": "x"}, {"reslut": 1}, {"result": 1, "step": 2}, {"error": 7}, []]
)
async def test_an_invalid_answer_is_refused_and_the_run_waits_on(caller, run, said):
    assert (await caller.post(f"/runs/{run}/answer", json=said)).status_code == 400
    assert (await caller.get(f"/runs/{run}")).json()["state"] == "waiting"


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
    began = datetime.datetime.fromisoformat((await caller.get(f"/runs/{run}")).json()["began_at"]).timestamp()

    def ends(event):
        said = {
            "message": "the event was handled",
            "logger": "wrapper",
            "invocation": {"id": event, "duration_ms": 150},
        }
        return json.dumps(said | {"cloudevent": {"id": event, "source": "shop"}})

    lines = ["another", ends("other"), "first", ends("order-7"), "another", ends("other"), "second"]
    for number, text in enumerate([*lines, ends("order-7"), "later"]):
        refunds.pods.write("pod-a", began + 1 + number / 10 - BEGAN, text)
    log = (await caller.get(f"/runs/{run}/logs", headers={"accept": "text/plain"})).text

    assert [line.partition(" ")[2] for line in log.splitlines()] == [
        "first",
        ends("order-7"),
        "second",
        ends("order-7"),
    ]


@pytest.fixture
async def kn(refunds, monkeypatch, capsys):
    """Runs a command against the application; returns its exit status and what it prints."""
    server = uvicorn.Server(uvicorn.Config(refunds.app, port=0, lifespan="off", log_config=None))
    serving = asyncio.create_task(server.serve())
    while not server.started:
        await asyncio.sleep(0.01)
    port = server.servers[0].sockets[0].getsockname()[1]
    monkeypatch.setenv("KN_LAMBDA_SERVER", f"http://127.0.0.1:{port}")
    monkeypatch.setenv("KN_LAMBDA_TOKEN", TOKEN)

    async def run(*words):
        status = await asyncio.to_thread(main, list(words))
        told = capsys.readouterr()
        return status, told.out, told.err

    yield run
    server.should_exit = server.force_exit = True
    await serving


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

    other = await begin(caller, "order-8")
    await until(caller, other, "waiting")
    assert "(1 run stopped)" in (await kn("delete", str(REFUNDS)))[2]
    assert (await kn("runs", "cancel", other))[0] == Exit.DONE
    await until(caller, other, "cancelled")
    assert "it has cancelled" in (await kn("runs", "logs", other, "--follow"))[2]
