"""Tests that event data is withheld on every route, from every token without the `data` permission."""

import base64
import dataclasses
import datetime
import json
import time
from dataclasses import replace

import pytest

from automation.durable.replay_verdicts import redact_report
from automation.events.configuration import Configuration, Durable
from automation.events.model import FunctionId
from automation.functions import serialization
from automation.functions.old_wordings import summarize_plan_line
from automation.functions.replay_verdicts import (
    Group,
    Verdict,
    group_findings,
    summarize,
)
from automation.functions.state import ReplayTest
from automation.invocations.start_events import start_event_id
from automation.logs.lines import PodLine
from automation.runs.record import REQUESTED, STARTED, SUCCEEDED, Entry, TriggeringEvent
from automation.runs.redaction import redact_lines
from components.manifests.function import START_EVENT
from tests.automation import factories
from tests.automation.tables import cases
from tests.fuzz.log_parsers import failure_line
from tests.service import durable_helpers
from tests.service.clients import error_text
from tests.service.rest_harness import TOKEN, TOKEN_LINES, bearer, client_of
from tests.service.shop_harness import PAGE, PRICES, STACK, WORKS, ShopHarness, orders, set_function_response

MAIL = "ada@example.org"
ERROR = f"KeyError: '{MAIL}'"
ANALYST = "analyst-0123456789"
READERS = [TOKEN_LINES["reader"], TOKEN_LINES["operator"], f"{ANALYST} rights=data"]


async def configure(world, **fields):
    code, configuration = {"parser.py": WORKS.encode()}, Configuration(**fields)
    reply = await world.send(world.function_deploy(code=code, language="python", configuration=configuration))
    if reply.status == "started":
        await world.send(world.build_complete(reply))


@pytest.fixture
async def world(make, program):
    """A function with MAIL in a failed invocation, a dead letter, a Job and its log."""
    world = make(ShopHarness, console=True, dead_letters_url=program.url)
    world.write_tokens("name=ann rights=deploy", *READERS)
    await world.roll_out(PRICES, WORKS, hours=1)
    stack = STACK.replace("vat'", f"{MAIL}'")
    record = failure_line(error=ERROR, stack=stack, correlation_id="c-1").decode()
    fields = {"subject": MAIL, "stack": stack, "lines": ((time.time_ns(), record),), "correlation_id": "c-1"}
    world.failed = world.fail_call(PRICES, 1, None, 1, ERROR, **fields)
    event = json.loads(world.parts.runs.event(world.failed))
    event["data"]["payload"]["mail"] = MAIL
    world.parts.runs.save_event(world.failed, json.dumps(event).encode())
    world.log(PRICES, record, 5)

    world.dead = world.fail_call(PRICES, 2, None, 2, ERROR, kept=False, **fields)
    sent = {"id": "e-2", "source": "shop", "type": "order.created", "subject": MAIL}
    program.store_dead_letter(
        start_event_id(PRICES, "shop", "e-2"),
        code="422",
        **{"type": START_EVENT, "source": "network.notifi.shop", "subject": "prices", "mail": MAIL},
        data={"mail": MAIL},
        invocation=json.dumps(sent),
        knativeerrordata=base64.b64encode(json.dumps({"error": {"message": ERROR}}).encode()).decode(),
    )
    world.letter = (await client_of(world).json("/api/dlq/letters"))["letters"][0]["id"]

    now, cause = datetime.datetime.now(datetime.UTC), TriggeringEvent(id="j", source="shop", type="job.start")
    asked = Entry(kind=REQUESTED, function=PRICES, event=cause, at=now)
    ended = replace(asked, kind=SUCCEEDED, result=json.dumps({MAIL: 3}))
    world.parts.runs.add([asked, replace(asked, kind=STARTED), ended])
    world.parts.runs.save_event(asked.run_id, json.dumps(event).encode())
    world.job = asked.run_id
    return world


async def paths_exposing(world, who, paths, text=MAIL):
    client = client_of(world, bearer(who))
    responses = {path: await client.get(path, follow_redirects=True) for path in paths}
    assert {path: response.status_code for path, response in responses.items()} == dict.fromkeys(paths, 200)
    return [path for path, response in responses.items() if text in response.text]


def data_paths(world):
    runs = [
        f"{root}/runs/{run}" for root in ("", "/console") for run in (world.failed, world.dead, world.job)
    ]
    return [
        *runs,
        *("/runs", "/runs?all=true", "/functions", "/functions/shop/prices", "/functions/shop/prices/logs"),
        *("/logs?correlation_id=c-1", "/stages/shop/logs", f"/console/runs/{world.failed}/way"),
        *(f"/runs/{world.failed}/trace", "/console/runs?all=true"),
        *("/api/dlq/letters", f"/api/dlq/letters/{world.letter}", f"/console/dead-letters/{world.letter}"),
        *("/console", PAGE, f"{PAGE}/runs", "/console/dead-letters"),
        "/console/dead-letters?cause=validation_error",
    ]


async def test_hides_data_on_every_route(world):
    paths = data_paths(world)
    for who, expected in (("reader", []), ("operator", []), (ANALYST, paths), (TOKEN, paths)):
        assert await paths_exposing(world, who, paths) == expected, who


async def test_redacted_run_keeps_error_class_and_location(world):
    full, redacted = [
        await client_of(world, bearer(who)).json(f"/runs/{world.failed}") for who in (ANALYST, "reader")
    ]
    assert (redacted.keys(), redacted["error"]["frames"]) == (full.keys(), full["error"]["frames"])
    assert (redacted["data"], redacted["data_withheld"]) == (None, True)
    assert redacted["error"]["message"] == "KeyError: [needs the data permission]"
    (condition, *_) = (await client_of(world, bearer("reader")).json("/functions"))["functions"][0]["status"][
        "conditions"
    ]
    assert condition["line"].endswith("KeyError: [needs the data permission] in parser.py, line 8")


async def test_search_does_not_reveal_data(world):
    for who, finds in (("reader", False), (ANALYST, True)):
        client = client_of(world, bearer(who))
        assert bool((await client.json("/runs", text="ada@"))["runs"]) == finds
        assert bool((await client.json("/logs", correlation_id=MAIL))["lines"]) == finds
        assert ("shop/prices" in (await client.get("/console", params={"q": "ada@"})).text) == finds
        assert (
            "No matches in the last" not in (await client.get(PAGE, params={"log": "ada@"})).text
        ) == finds
    assert len((await client_of(world, bearer("reader")).json("/runs", text="KeyError"))["runs"]) == 2


async def test_retry_sends_original_event_and_hides_response(world, program):
    operator = client_of(world, bearer("operator"))
    set_function_response(world, 422, error={"code": "RUNTIME_ERROR", "message": ERROR, "stack": ERROR})
    failed = await operator.post(f"/runs/{world.failed}/retry")
    set_function_response(world, 200, result={"statusCode": 200, "body": {MAIL: 1}})
    succeeded = await operator.post(f"/runs/{world.failed}/retry")
    await operator.post(f"/runs/{world.dead}/retry")

    assert [(response.json()["status"], MAIL in response.text) for response in (failed, succeeded)] == [
        ("failed", False),
        ("succeeded", False),
    ]
    assert (orders(world), world.functions.called[-1][1]["data"]["payload"]["mail"]) == ([1, 1], MAIL)
    assert [event["data"] for event in program.sent] == [{"mail": MAIL}]


async def test_cli_shows_no_data(world, terminal, monkeypatch):
    kn = await terminal(world)
    monkeypatch.setenv("KN_LAMBDA_TOKEN", TOKEN_LINES["reader"].split()[0])
    for command in (
        f"runs show {world.dead}",
        f"dlq show {world.letter}",
        "runs ls shop/prices",
        "ls",
        "dlq ls",
    ):
        status, *printed = await kn(*command.split())
        assert (status, MAIL in "".join(printed)) == (0, False), printed


async def test_withholds_dead_letters_except_commands(world, program):
    for name, attributes in {
        "custom": {"type": "order.paid", "subject": MAIL},
        "gone": {"subject": "shop/gone"},
        "job": {"type": "network.notifi.lambda.job.start", "subject": "shop/gone"},
        "command": {"type": "network.notifi.lambda.build.start", "subject": "shop/gone"},
    }.items():
        program.store_dead_letter(name, data={"mail": MAIL}, **attributes)
    letters = (await client_of(world).json("/api/dlq/letters", filter="cause=dependency_error"))["letters"]
    paths = {letter["event_id"]: f"/api/dlq/letters/{letter['id']}" for letter in letters}
    assert await paths_exposing(world, "reader", [*paths.values(), "/api/dlq"]) == [paths["command"]]


async def test_operator_sees_no_data_while_handling_dead_letters(world):
    operator = client_of(world, bearer("operator"))
    pages = [f"/console/dead-letters/{action}?letter={world.letter}" for action in ("replay", "purge")]
    assert await paths_exposing(world, "operator", [*pages, f"{PAGE}/retry", "/api/dlq"]) == []
    for action in ("replay", "purge"):
        response = await operator.post(
            f"/api/dlq/{action}", json={"confirm": True} if action == "purge" else {}
        )
        assert (response.status_code, MAIL in response.text) == (200, False)


async def test_durable_run_shows_steps_without_data(refunds, caller, monkeypatch):
    monkeypatch.setattr(durable_helpers, "QUESTION", f"Pay {MAIL}?")
    refunds.write_tokens("name=ann rights=deploy", *READERS)
    await configure(refunds, durable=Durable())
    run = await durable_helpers.begin(caller, order=MAIL)
    await durable_helpers.wait_for_state(caller, run, "waiting")
    aws = f"/2025-12-01/durable-executions/{run}"
    run_paths = [f"/runs/{run}", f"/console/runs/{run}", aws, f"{aws}/history", "/runs"]
    while_waiting = [*run_paths, "/functions", "/functions/shop/refunds", "/console/functions/shop/refunds"]
    for who, expected in (("reader", []), (ANALYST, while_waiting)):
        assert await paths_exposing(refunds, who, while_waiting) == expected
    reader, questions = client_of(refunds, bearer("reader")), "/functions/shop/refunds/waiting-runs/questions"
    assert "rights=data" in error_text(await reader.get(questions), 403)
    assert await paths_exposing(refunds, ANALYST, [questions]) == [questions]

    await client_of(refunds, bearer("operator")).post(f"/runs/{run}/answer", json={"error": f"no {MAIL}"})

    run_details = await durable_helpers.wait_for_state(reader, run, "failed")
    assert [(step["name"], step["state"]) for step in run_details["steps"]] == [
        ("read", "succeeded"),
        ("finance", "failed"),
    ]
    assert await paths_exposing(refunds, "reader", run_paths) == []


def test_durable_check_names_steps_but_redacts_errors():
    reasons = {"breaks": 'step "a" is now step "b"', "fails later": ERROR, "continues": 'step "pay"'}
    report = redact_report({"verdicts": [{"verdict": kind, "why": why} for kind, why in reasons.items()]})
    assert [verdict["why"] for verdict in report["verdicts"]] == [
        reasons["breaks"],
        "KeyError: [needs the data permission]",
        reasons["continues"],
    ]


def test_redacts_log_record_split_by_earlier_version():
    record = failure_line(error=ERROR, stack="x" * 16_384 + MAIL).decode()
    fragments = [PodLine(1, "pod", 1, record[:16_384]), PodLine(1, "pod", 1, record[16_384:])]
    first, last = redact_lines([*fragments, PodLine(2, "pod", 1, "printed")])
    assert (MAIL in first.text, last.text) == (False, "printed")


@cases(
    ("fails", f"{ERROR} in parser.py, line 3", "KeyError in parser.py, line 3"),
    ("fails", f"parser.OutOfStock: {MAIL} in lib/a.py, line 3", "parser.OutOfStock in lib/a.py, line 3"),
    ("fails", "Ada: no such user in parser.go, line 3", "an error in parser.go, line 3"),
    ("fails", f"no account for {MAIL}", "an error"),
    ("mended", "Ada", "an error"),
    ("unjudged", f"fails in a trial only: {ERROR}", "fails in a trial only: KeyError"),
    (
        "unjudged",
        f"needs an answer to GET https://crm.example/users/{MAIL}",
        "needs an answer to GET https://crm.example",
    ),
    ("differs", f"items[].price, orders.{MAIL}, by_id.4711", "items[].price, …"),
)
def test_verdict_omits_error_message(kind, what, expected):
    assert group_findings([(kind, what)]) == (Group(kind=kind, what=expected, calls=1),)
    assert summarize(kind, expected) == expected
    stored_by_earlier_version = Verdict(groups=(Group(kind=kind, what=what, calls=1),))
    assert stored_by_earlier_version.text == Verdict(groups=group_findings([(kind, what)])).text


def test_redacts_errors_in_plans_from_earlier_versions():
    line = "calls: of the last 9 calls 2 differ (vat), 3 fail: %s in a.py, line 3, and others"
    line += ", 1 is not judged: %s"
    expected = line % ("KeyError", "fails in a trial only: ValueError")
    assert summarize_plan_line(line % (ERROR, f"fails in a trial only: ValueError: ({MAIL})")) == expected
    assert [summarize_plan_line(plan_line) for plan_line in (expected, "code: 1 fails: x")] == [
        expected,
        "code: 1 fails: x",
    ]


def test_plan_line_redaction_keeps_current_verdicts():
    findings = [("same", ""), ("differs", "the answer"), ("fails", ERROR), ("unjudged", f"needs it: {ERROR}")]
    line = f"calls: {Verdict(groups=group_findings(findings)).text}"
    assert line == (
        "calls: of the last 4 invocations, 1 returns the same response, 1 differs (the response), "
        "1 fails: KeyError, 1 is inconclusive: needs it: KeyError"
    )
    assert summarize_plan_line(line) == line


@cases("the trial could not be made", "the replay test could not run")
def test_redacts_replay_failure_in_both_wordings(prefix):
    state, verdict = factories.running(), Verdict(failure=f"{prefix}: {ERROR}")
    test = ReplayTest(
        id="t", candidate=state.deployment, baseline_revision=1, began_at=factories.NOW, verdict=verdict
    )
    stored = serialization.loads(serialization.dumps(dataclasses.replace(state, replay_test=test)))
    assert stored.replay_test.verdict.text == "the replay test could not run: KeyError"
    assert (
        summarize_plan_line(f"calls: {prefix}: {ERROR}") == "calls: the replay test could not run: KeyError"
    )


async def test_replay_report_errors_require_data_permission(world):
    function, invocation_store = FunctionId("shop", "other"), world.parts.invocation_history
    invocation_store.save_report(
        function, {"id": "t", "calls": [{"kind": "fails", "what": ERROR, "example": MAIL}]}
    )
    assert [
        invocation_store.report(function, "t", with_data=with_data)[0]["what"] for with_data in (True, False)
    ] == [
        ERROR,
        "KeyError",
    ]
