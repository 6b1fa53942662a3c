"""Replay checks of whether waiting runs can continue on other code, and moves between revisions."""

import contextlib
import functools
import logging
import time

import pytest
from aws_durable_execution_sdk_python.config import Duration, ParallelConfig

from automation.durable import compatibility, replay_verdicts
from automation.durable.replay_verdicts import Kind
from automation.errors import FunctionNotReady, FunctionUnknown
from automation.events.configuration import EMPTY_CONFIGURATION
from automation.events.model import FunctionId
from automation.invocations.invoker import MARGIN_SECONDS
from automation.runs.record import run_id
from tests.automation.durable.entries import LocalRun
from tests.automation.durable.sample_function import DURABLE, SHIP, SampleFunction, newer
from tests.automation.tables import cases

pytestmark = pytest.mark.virtual_clock

CONTINUES, BREAKS, SKIPS = Kind.CONTINUES, Kind.BREAKS, Kind.SKIPS
NEWEST, SHIPS = "r2-lambda-acme-f", (CONTINUES, 'step "ship"')
ran = []
"""The steps that were executed."""


def step(context, name, value=None):
    return context.step(lambda _: ran.append(name) or value or {"id": 7}, name=name)


def pause(context, name="cool"):
    context.wait(Duration.from_seconds(60), name=name)


def code(text):
    """Return a handler of steps with these names; a name with a tilde is that of a wait."""
    return lambda event, context: [
        pause(context, name[1:]) if name[0] == "~" else step(context, name) for name in text.split()
    ]


def reading(field):
    """Return a handler that reads a field of its first step's result, behind its wait."""
    return lambda event, context: step(context, "ship", code("charge mail ~cool")(event, context)[0][field])


def parallel(branches, first=0, at_once=1):
    """Return a handler whose branches wait and then do a step."""

    def handler(event, context):
        numbers = [(number + first) % branches for number in range(branches)]
        turns = [functools.partial(code(f"~w{number} s{number}"), event) for number in numbers]
        context.parallel(turns, name="all", config=ParallelConfig(max_concurrency=at_once)).throw_if_error()

    return handler


def asks(event, context):
    asked = context.create_callback(name="approval")
    return step(context, "send"), step(context, "ship", asked.result())


def forgives(event, context):
    try:
        pause(context)
    except Exception:
        return step(context, "sorry")
    return step(context, "ship")


def inside(text):
    """Return a handler with these steps in a context of their own."""
    return lambda event, context: [
        context.run_in_child_context(functools.partial(code(text), event), name="parcel"),
        step(context, "ship"),
    ]


ORDER = code("charge mail ~cool ship")
VERDICTS = {
    "the same": (ORDER, reading("id"), SHIPS),
    "renamed": (ORDER, code("pay mail ~cool ship"), (BREAKS, 'step "charge" is now step "pay"')),
    "added behind the wait": (ORDER, code("charge mail ~cool log ship"), (CONTINUES, 'step "log"')),
    "removed": (ORDER, code("charge ~cool ship"), (BREAKS, 'step "mail" is now wait "cool"')),
    "ends early": (ORDER, code("charge"), (SKIPS, 'wait "cool"')),
    "a new field": (ORDER, reading("currency"), (Kind.FAILS_LATER, "KeyError: 'currency'")),
    "another kind": (ORDER, code("~charge mail ~cool ship"), (BREAKS, 'step "charge" is now a wait')),
    **{f"{count} branches": (parallel(3), parallel(count), (CONTINUES, 'step "s0"')) for count in (2, 3, 4)},
    "another order": (parallel(3), parallel(3, first=1), (BREAKS, 'wait "w0" is now wait "w1"')),
    "one at once": (parallel(3, at_once=3), parallel(3), (CONTINUES, 'step "s0"')),
    "a callback": (asks, asks, (CONTINUES, "")),
    "forgives": (forgives, forgives, SHIPS),
    "skips inside": (inside("pack ~cool"), inside("pack"), (SKIPS, 'wait "cool"')),
}


@cases(**VERDICTS)
def test_verdict_predicts_outcome_without_side_effects(first, other, verdict):
    life = LocalRun().call_code(first)
    ran.clear()
    assert (life.replay_verdict(other), ran) == (verdict, [])
    assert life.end(other) == ("SUCCEEDED" if verdict[0] in (CONTINUES, SKIPS) else "FAILED")


def test_replay_does_not_start_new_branches():
    life = LocalRun().call_code(parallel(3))
    ran.clear()
    kind, following = life.replay_verdict(parallel(3, at_once=3))
    assert (kind, following[:25], ran) == (CONTINUES, 'context "parallel-branch-', [])
    assert life.end(parallel(3, at_once=3)) == "SUCCEEDED"


def test_new_run_accepts_any_code_silently(caplog):
    log_error = logging.getLogger("shop").error
    verdict = LocalRun().replay_verdict(
        lambda event, context: (log_error("outside of steps"), ORDER(event, context))
    )
    log_error("later")
    assert (verdict, caplog.messages) == ((CONTINUES, 'step "charge"'), ["later"])


def test_warns_about_reordered_unnamed_steps():
    def unnamed(*values):
        return lambda event, context: [*(step(context, None, one) for one in values), pause(context)]

    life = LocalRun().call_code(unnamed(1, 2))
    assert (life.replay_verdict(unnamed(2, 1)).kind, replay_verdicts.has_ambiguous_steps(life.run)) == (
        CONTINUES,
        True,
    )
    assert (life.end(unnamed(2, 1)), life.run.result) == ("SUCCEEDED", "[1, 2, null]")
    assert not replay_verdicts.has_ambiguous_steps(LocalRun().call_code(ORDER).run)


@cases(
    ("name", "charge", "pay", 'step "charge" is now step "pay"'),
    ("name", "charge", "undefined", 'step "charge" is now an unnamed step'),
    ("type", "STEP", "WAIT", 'step "charge" is now a wait'),
)
def test_parses_javascript_sdk_mismatch_errors(what, expected, got, told):
    run = LocalRun().call_code(ORDER).run
    run.operations["c4ca4238a0b92382"] = list(run.operations.values())[1]  # what that SDK makes of "1"
    message = f'Operation {what} mismatch for step "1". Expected {what} "{expected}", but got "{got}". This'
    error = {"ErrorType": "NonDeterministicExecutionError", "ErrorMessage": message}
    assert replay_verdicts.judge(run, [{"status": "FAILED", "error": error, "next": []}] * 3) == (
        BREAKS,
        told,
    )


@pytest.fixture
def shop():
    """A function whose newest revision needs a price earlier, and a run with one on its first revision."""
    with contextlib.closing(SampleFunction()) as shop:
        shop.begin(a1={"price": 5})
        shop.deploy(newer)
        yield shop


def verdicts_of(report):
    return sorted(
        (entry["verdict"], entry["why"], entry["count"], entry["revisions"]) for entry in report["verdicts"]
    )


async def test_similar_runs_are_checked_by_sample(shop):
    shop.begin(**{f"b{number}": {"price": number} for number in range(6)})
    report = await shop.checks.check(SHIP)
    assert [report[name] for name in ("revision", "count", "replayed", "moved")] == [2, 7, 5, 0]
    assert (verdicts_of(report), [name for name, _ in shop.calls]) == ([(*SHIPS, 7, [1])], [NEWEST])
    assert (
        {open_run.revision for open_run in shop.functions.open_runs.list_for(SHIP)} == {shop.on("a1")} == {1}
    )


async def test_compatible_runs_move_to_latest_revision(shop):
    shop.begin(a2={})
    assert (await shop.checks.move(SHIP, "ada"))["moved"] == 1
    assert [(one.revision, one.run) for one in shop.functions.open_runs.list_for(SHIP)] == [
        (1, "a2"),
        (2, "a1"),
    ]
    assert verdicts_of(await shop.checks.check(SHIP)) == [("fails later", "KeyError: 'price'", 1, [1])]
    details = shop.store.find(run_id(SHIP, "shop", "a1")).as_details_json()
    assert (details["state"], details["revision"]) == ("running", 2)
    assert [(one["what"], one["by"]) for one in details["history"]] == [("begun", None), ("moved", "ada")]
    for run, name, seconds in [("a1", NEWEST, 20), ("a2", "r1-lambda-acme-f", 10)]:
        shop.code[name] = lambda data, context: {"Status": "PENDING"}
        shop.functions.invoke(shop.executions.find(run), "{}", "i")
        assert shop.calls[-1] == (name, seconds + MARGIN_SECONDS)


async def test_run_changed_during_check_is_not_moved(shop):
    replay = shop.code[NEWEST]
    shop.code[NEWEST] = lambda *arguments: (shop.executions.stop("a1"), replay(*arguments))[1]
    assert (await shop.checks.move(SHIP, "ada"))["moved"] == 0


@cases(
    ({"unfit": "too old"}, DURABLE, "too old"),
    ({"functionName": "f"}, DURABLE, "the function's image does not support replays"),
    (None, EMPTY_CONFIGURATION, "the latest revision is not durable"),
)
async def test_unchecked_runs_report_reason(answer, newest, why, shop):
    shop.code[NEWEST], shop.configuration = lambda *arguments: answer, newest
    assert verdicts_of(await shop.checks.check(SHIP)) == [("not checked", why, 1, [1])]
    assert len(shop.calls) == bool(answer)


async def test_check_stops_at_its_timeout(shop):
    shop.begin(**{f"b{number}": {"price": number} for number in range(compatibility._BATCH_SIZE)})
    shop.code[NEWEST] = lambda *arguments: (
        time.sleep(compatibility.CHECK_TIMEOUT_SECONDS) or {"unfit": "slow"}
    )

    assert ("not checked", "the check timed out", 1, []) in verdicts_of(await shop.checks.check(SHIP))
    assert len(shop.calls) == 1


async def test_replay_requests_respect_size_limit(shop, monkeypatch):
    monkeypatch.setattr(compatibility, "MAX_BYTES", 50_000)
    shop.begin(b={"price": "5" * 20_000}, c={"price": "5" * 3000}, d={"price": "5" * 3000})
    too_long = ("not checked", "its history is too large to replay", 1, [1])
    assert verdicts_of(await shop.checks.check(SHIP)) == [(*SHIPS, 3, [1]), too_long]


async def test_a_check_needs_a_ready_revision(shop):
    shop.revision = ""
    with pytest.raises(FunctionUnknown):
        await shop.checks.check(FunctionId("acme", "nope"))
    with pytest.raises(FunctionNotReady, match="not ready yet; retry later"):
        await shop.checks.check(SHIP)
