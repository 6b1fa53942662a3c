"""The one judgement: how a function, one deployment of it, and an environment are."""

# ruff: noqa: E501 - one line a case

import datetime
from dataclasses import replace

import pytest

from automation.events.scan_policy import Exposure, Finding
from automation.functions.description import describe
from automation.functions.environment_status import Surroundings, conditions_of
from automation.functions.state import BuildStatus
from automation.functions.status import Observed, outcome, status_of
from tests.automation import worlds
from tests.automation.functions import rollouts
from tests.automation.functions.rollouts import CANARY, image, look, sound

NOW = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC)


def run(number=1, message="KeyError: 'vat'", revision=3, minutes=5, place=("prices.py", 14), **fields):
    """Return a run as the REST API has it."""
    ended = (NOW - datetime.timedelta(minutes=minutes)).isoformat()
    return {
        "id": f"run-{number}",
        "third_party_id": "tp1",
        "parser_id": "parser1",
        "state": "failed",
        "revision": revision,
        "first_revision": revision,
        "next_try_at": None,
        "attempts": 1,
        "more": 0,
        "began_at": ended,
        "ended_at": ended,
        "event": {"type": "order.created", "subject": None},
        "error": {
            "code": "RUNTIME_ERROR",
            "message": message,
            "frames": [{"file": place[0], "line": place[1], "function": "total"}] if place else [],
        },
        **fields,
    }


REFUSED = run(error={"code": "VALIDATION_ERROR", "message": "the body is no JSON", "frames": []})


F = "tp1/parser1"
SOUND = describe(sound())
STARTS = describe(image(sound())[0])
WAITS = describe(look(image(sound(replace(CANARY, pause_seconds=0)))[0], 5))
MOVES_ON = describe(look(image(sound(CANARY))[0], 5))
BUILDS = describe(replace(sound(), build=worlds.build("v4")))
UNBUILT = describe(replace(sound(), build=replace(worlds.build(status=BuildStatus.FAILED), message="no PIL")))
GIVEN_UP = describe(rollouts.run(rollouts.run(worlds.absent(), "v1", 0), "v2", 100, works=False))
DELETED = describe(rollouts.send(sound(), worlds.delete())[0])
CVE = Finding(id="CVE-1", package="openssl", severity="CRITICAL", fixed="3.0.2")
EXPOSED = describe(
    replace(sound(), exposure=Exposure(image=sound().deployment.image, found_at=NOW, findings=(CVE, CVE)))
)
PARKED = {"plan_id": "p1", "type": "x", "parked_by": "Ben", "parked_at": "", "summary": ["gains a Secret"]}
QUESTION = "abcdef012345", {"id": "1", "name": "the boss", "question": "May Bob?", "began_at": ""}
SYNTAX = (
    'parser cannot be imported: File "/app/code/a/b.py", line 3\n  def f()\n     ^\nSyntaxError: no colon'
)
VAT = "KeyError: 'vat' in prices.py, line 14"
BACK, SHOW = f"rollback {F} 2", "runs show run-1"


def with_rollout(found, **fields):
    return {**found, "rollout": {**found["rollout"], **fields}}


def with_build(found, **fields):
    return {**found, "build": {**found["build"], **fields}}


def failed(*runs, **seen):
    return Observed(now=NOW, failed=runs, **seen)


@pytest.mark.parametrize(("found", "seen", "state", "line", "command"), [
    (SOUND, None, "ready", "", ""),
    (MOVES_ON, None, "ready", "", ""),
    (SOUND, failed(run()), "failing", f"1 call failed since revision 3: {VAT}", BACK),
    (SOUND, failed(run(attempts=4)), "failing", f"1 call failed since revision 3: {VAT}", BACK),
    (SOUND, failed(run(more=1199), has_more=True), "failing", f"at least 1,200 calls failed since revision 3: {VAT}", BACK),
    (SOUND, failed(run(2, "KeyError: 'x'"), run(1), run(3)), "failing", f"3 calls failed since revision 3: {VAT}", BACK),
    (SOUND, failed(run(2, "Late", place=None), run(1), run(3)), "failing", f"3 calls failed since revision 3: {VAT}", BACK),
    (SOUND, failed(run(first_revision=1)), "failing", f"1 call failed since revision 1: {VAT}", SHOW),
    (SOUND, failed(run(), run(2, revision=2, state="succeeded")), "failing", f"1 call failed since revision 2: {VAT}", SHOW),
    (SOUND, failed(run(revision=None)), "failing", f"1 call failed: {VAT}", SHOW),
    (SOUND, failed(run(revision=2)), "ready", "", ""),
    (SOUND, failed(run(minutes=25 * 60)), "ready", "", ""),
    (SOUND, failed(run(state="succeeded")), "ready", "", ""),
    (SOUND, failed(run(next_try_at=NOW)), "ready", f"1 call failed since revision 3, and will be tried again: {VAT}", SHOW),
    (SOUND, failed(run(2, next_try_at=NOW), run()), "failing", f"1 call failed since revision 3: {VAT}", BACK),
    (SOUND, failed(run(next_try_at=NOW), has_more=True), "failing", f"at least 1 call failed since revision 3: {VAT}", BACK),
    (SOUND, failed(REFUSED), "ready", "", ""),
    (SOUND, Observed(undelivered="no Trigger"), "failing", "it runs, but no events reach it: no Trigger", "doctor"),
    (SOUND, Observed(asking=[QUESTION]), "ready", "a run waits for an answer: May Bob?", "runs callback abcdef01 'the boss' DATA"),
    (MOVES_ON, failed(run()), "failing", f"1 call failed since revision 3: {VAT}", SHOW),
    (with_rollout(WAITS, percent=100), None, "ready", "", ""),
    (with_rollout(WAITS, ready_at=None), None, "ready", "revision 4 is not ready yet", ""),
    (STARTS, failed(run()), "updating", "revision 4 is not ready yet", ""),
    (with_rollout(STARTS, waits="no node"), None, "updating", "revision 4 is not ready yet: no node", ""),
    (with_rollout(STARTS, failure="exit code 1"), None, "updating", "revision 4 does not work: exit code 1", f"rollback {F} 3"),
    (with_rollout(STARTS, failure=SYNTAX), None, "updating", "revision 4 does not work: SyntaxError: no colon in a/b.py, line 3", f"rollback {F} 3"),
    (WAITS, None, "ready", "revision 4 has 10 % of the traffic and waits to be promoted", f"promote {F}"),
    (with_build(BUILDS, build_id="b", waits="no node"), None, "updating", "a build is under way: no node", "build logs b"),
    (with_build(BUILDS, build_id="b", status="queued", queue={"position": 2, "waiting": 5}), None, "updating", "a build waits for its turn: it is 2 of 5 in the queue", "build logs b"),
    (with_build(UNBUILT, build_id="b"), None, "ready", "the last build failed: no PIL", "build logs b"),
    (GIVEN_UP, None, "ready", "revision 2 was given up, revision 1 runs again: exit code 1", f"logs {F}"),
    ({**SOUND, "parked": PARKED}, None, "ready", "a change by Ben waits for approval: gains a Secret", "approve p1"),
    (EXPOSED, None, "ready", "its image has new vulnerabilities: CVE-1 in openssl, fixed in 3.0.2, and 1 more", f"deploy FOLDER --name {F} --force"),
    ({**SOUND, "drift": {"found_at": ""}}, None, "ready", "others have changed its objects", f"diff {F} --drift"),
    (DELETED, failed(run()), "deleted", "it can be brought back", f"rollback {F} 3"),
    (describe(worlds.deleted()), None, "deleted", "", ""),
])  # fmt: skip
def test_a_function_has_a_state_its_worst_condition_and_a_next_command(found, seen, state, line, command):
    status = status_of(found, seen)
    worst = status.conditions[:1]

    assert (status.state, [one.line for one in worst]) == (state, [line] * bool(line))
    assert next((each.command for one in worst for each in one.remedies), "") == command


def test_all_conditions_are_told_the_worst_first():
    found = {**UNBUILT, "parked": PARKED, "drift": {"found_at": ""}}

    status = status_of(found, failed(run(), asking=[QUESTION]))

    assert [(one.reason, one.level) for one in status.conditions] == [
        ("CallsFailed", "failed"),
        ("BuildFailed", "failed"),
        ("ApprovalNeeded", "asks"),
        ("AnswerNeeded", "asks"),
        ("Drifted", "asks"),
    ]
    assert status.why == "no PIL"


@pytest.mark.parametrize(
    ("failure", "place", "has_log"),
    [
        (SYNTAX, ("a/b.py", 3), True),
        (
            "the code cannot be loaded: TypeError: x is not a function (parser.js, line 7)",
            ("parser.js", 7),
            True,
        ),
        ("the image i cannot be pulled", None, False),
    ],
)
def test_a_revision_that_does_not_start_names_its_line_and_a_log_that_there_is(failure, place, has_log):
    (one,) = status_of(with_rollout(STARTS, failure=failure)).conditions

    assert (one.place and (one.place["file"], one.place["line"])) == place
    assert (f"logs {F}" in [each.command for each in one.remedies]) == has_log


def test_a_canary_offers_its_next_step_all_calls_and_the_way_back():
    (one,) = status_of(WAITS).conditions

    assert [(each.label, each.command, each.data) for each in one.remedies] == [
        ("Give revision 4 50 % of the calls", f"promote {F}", {"percent": 50}),
        ("Give revision 4 all calls", f"promote {F} --all", {"percent": 100}),
        ("Go back to revision 3", f"rollback {F} 3", {"revision": 3}),
    ]


@pytest.mark.parametrize(
    ("found", "revision", "build", "reason"),
    [
        (SOUND, 3, "", None),
        (SOUND, None, "", None),
        (WAITS, 4, "", None),
        (UNBUILT, 3, "", None),
        (GIVEN_UP, 3, "", None),
        (STARTS, 4, "", "Starting"),
        (BUILDS, None, BUILDS["build"]["build_id"], "Building"),
        (with_build(UNBUILT, build_id="mine"), None, "mine", "BuildFailed"),
        (with_build(BUILDS, build_id="mine", status="cancelled"), None, "mine", "BuildFailed"),
        (with_rollout(STARTS, failure="exit code 1"), 4, "", "RevisionFailed"),
        (GIVEN_UP, 2, "", "RevisionGivenUp"),
        (SOUND, 2, "", "Overtaken"),
        (BUILDS, None, "mine", "Overtaken"),
        (DELETED, 3, "", "Overtaken"),
    ],
)
def test_a_deployment_is_judged_by_itself_not_by_the_newest(found, revision, build, reason):
    stands = outcome(found, revision, build)

    assert (stands and stands.reason) == reason


@pytest.mark.parametrize(("seen", "line", "command"), [
    ({"away": {"state": "no answer"}}, "the storage of functions' states does not answer: no answer", "doctor"),
    ({"away": {"rabbitmq": "refused"}, "broker": "500"}, "the server of RabbitMQ does not answer: refused", "doctor"),
    ({"broker": "it answers 500", "dead_letters": 1}, "the Broker takes no events: it answers 500", "doctor"),
    ({"unknown": ["a/f", "a/g"], "poison": 1}, "the state has lost 2 functions: a/f, a/g", "doctor"),
    ({"backlog": {"a/quick": 101, "a/slow": 1400}}, "1,400 events wait for a/slow", "get a/slow"),
    ({"backlog": {"build-start": 200}}, "200 events wait for build-start", "doctor"),
    ({"dead_letters": 1, "poison": 2}, "1 event could not be delivered", "dead ls"),
    ({"poison": 2}, "2 events came back too often", "dead ls --poison"),
])  # fmt: skip
def test_an_environment_tells_causes_before_what_follows_from_them(seen, line, command):
    first = conditions_of(Surroundings(**seen))[0]

    assert (first.line, first.remedies[0].command) == (line, command)
    assert conditions_of(Surroundings()) == ()
