"""The status of functions, deployments and environments, and its human-readable text."""

from dataclasses import replace

import pytest

from automation.events.configuration_summary import describe_settings
from automation.events.scan_policy import Exposure, Finding
from automation.functions import texts, time_texts
from automation.functions.description import describe
from automation.functions.environment_status import EnvironmentObservations, environment_conditions
from automation.functions.failure_groups import group_failures
from automation.functions.rollback_evidence import count_outcomes
from automation.functions.status import Observed, deployment_outcome, status_of
from components import naming
from tests.automation import factories
from tests.automation.factories import NOW, at
from tests.automation.functions import scenarios
from tests.automation.functions.rollouts import CANARY, healthy_state
from tests.automation.functions.runs import run, success
from tests.automation.functions.scenarios import Function, image, ready, rollback, start
from tests.automation.tables import cases


def after(*steps, policy=None):
    """Return the description of a function with three revisions after these steps."""
    return Function(healthy_state(policy)).after(*steps).described


def changed(description, part, **fields):
    return {**description, part: {**description[part], **fields}}


def failed(*runs, **seen):
    """Return the observations of a function whose second revision handled such invocations."""
    return Observed(now=NOW, failed=runs, outcomes=count_outcomes([success(2)]), **seen)


def summarize_status(description, seen=None):
    """Return the state, the worst condition, and the command that comes next."""
    status = status_of(description, seen)
    if not status.conditions:
        return (status.state,)
    worst = status.conditions[0]
    return status.state, worst.line, *(remedy.command for remedy in worst.remedies[:1] if remedy.command)


F, BY_HAND = "tp1/parser1", replace(CANARY, pause_seconds=0)
HEALTHY, STARTS, DELETED = after(), after(image()), after(scenarios.delete())
WAITS, MOVES_ON = (after(image(), ready(5), policy=one) for one in (BY_HAND, CANARY))
BUILDS = after(start("v4", build_id="b"))
UNBUILT = after(start("v4", build_id="b"), scenarios.failed(message="no PIL"))
ROLLED_BACK = Function().after(scenarios.runs("v1"), scenarios.breaks("v2"), ready()).described
CVE = Finding(id="CVE-1", package="openssl", severity="CRITICAL", fixed="3.0.2")
EXPOSURE = Exposure(image=healthy_state().deployment.image, found_at=NOW, findings=(CVE, CVE))
PLAN = {"plan_id": "p1", "type": "x", "parked_by": "Ben", "parked_at": "", "summary": ["gains a Secret"]}
PENDING_APPROVAL, DRIFT = {"parked": PLAN}, {"drift": {"found_at": ""}}
SYNTAX = 'parser cannot be imported: File "/app/code/a/b.py", line 3\n  if x\n     ^\nSyntaxError: no colon'
BACK, SHOW, AGAIN = f"rollback {F} 2", "runs show run-1", {"next_try_at": NOW}


@cases(
    (failed(run()), "failing", "1 invocation failed since revision 3", BACK),
    (failed(run(attempts=4)), "failing", "1 invocation failed (4 attempts) since revision 3", BACK),
    (
        failed(run(more=1199), has_more=True),
        "failing",
        "at least 1,200 invocations failed since revision 3",
        BACK,
    ),
    (
        failed(run(2, "Late", place=None), run(1), run(3)),
        "failing",
        "2 invocations failed since revision 3",
        BACK,
    ),
    (failed(run(first_revision=1)), "failing", "1 invocation failed since revision 1", SHOW),
    (
        failed(run(), run(2, revision=2, state="succeeded")),
        "failing",
        "1 invocation failed since revision 2",
        SHOW,
    ),
    (failed(run(revision=None)), "failing", "1 invocation failed", SHOW),
    (failed(run(**AGAIN)), "ready", "1 invocation failed since revision 3 and will be retried", SHOW),
    (failed(run(2, **AGAIN), run()), "failing", "1 invocation failed since revision 3", BACK),
    (failed(run(**AGAIN), has_more=True), "failing", "at least 1 invocation failed since revision 3", BACK),
)
def test_failures_are_summarized_by_most_frequent_error(seen, state, line, command):
    assert summarize_status(HEALTHY, seen) == (
        state,
        f"{line}: KeyError: 'vat' in prices.py, line 14",
        command,
    )


def test_headline_has_the_count_time_and_revision_of_the_error_that_it_shows():
    older = run(message="TypeError: no", minutes=26, first_revision=1)
    retried = run(2, minutes=20, first_failed_at=at(-180).isoformat())
    (condition,) = status_of(HEALTHY, failed(run(3, minutes=1), retried, older)).conditions

    assert condition.line.startswith("2 invocations failed since revision 3: KeyError")
    assert (condition.since, condition.revision) == (at(-180).isoformat(), 3)
    assert condition.note.endswith("1 more failed with 1 other error.")


@cases(
    sound=(HEALTHY, None),
    a_canary_that_moves_on=(MOVES_ON, None),
    watched=(changed(WAITS, "rollout", percent=100), None),
    an_earlier_revision_failed=(HEALTHY, failed(run(revision=2))),
    failed_yesterday=(HEALTHY, failed(run(minutes=25 * 60))),
    succeeded_at_last=(HEALTHY, failed(run(state="succeeded"))),
    the_callers_fault=(
        HEALTHY,
        failed(run(error={"code": "VALIDATION_ERROR", "message": "x", "frames": []})),
    ),
)
def test_healthy_function_is_ready(found, seen):
    assert summarize_status(found, seen) == ("ready",)


BROKEN, ROLLED_BACK_MESSAGE = "revision 4 failed", "revision 2 was aborted and rolled back to revision 1"
UNPULLED = changed(ROLLED_BACK, "given_up", failure="the image i cannot be pulled", failure_kind="image_pull")
CRASHES, MISSPELT = (changed(STARTS, "rollout", failure=one) for one in ("exit code 1", SYNTAX))
QUEUED = changed(BUILDS, "build", status="queued", queue={"position": 2, "waiting": 5})
EXPOSED = describe(replace(healthy_state(), exposure=EXPOSURE))
FOUND = "CVE-1 in openssl, fixed in 3.0.2, and 1 more"


@cases(
    (changed(WAITS, "rollout", ready_at=None), "ready", "revision 4 is not ready yet", ""),
    (CRASHES, "updating", f"{BROKEN}: exit code 1", f"rollback {F} 3"),
    (MISSPELT, "updating", f"{BROKEN}: SyntaxError: no colon in a/b.py, line 3", f"rollback {F} 3"),
    (QUEUED, "updating", "a build is queued: position 2 of 5 in the queue", "build logs b"),
    (UNPULLED, "ready", f"{ROLLED_BACK_MESSAGE}: the image i cannot be pulled", ""),
    (
        changed(ROLLED_BACK, "given_up", failure="x" * 300),
        "ready",
        f"{ROLLED_BACK_MESSAGE}: {'x' * 200}…",
        f"logs {F}",
    ),
    (
        HEALTHY | PENDING_APPROVAL,
        "ready",
        "a change by Ben is pending approval: gains a Secret",
        "approve p1",
    ),
    (HEALTHY | DRIFT, "ready", "the function's Kubernetes objects have drifted", f"diff {F} --drift"),
    (EXPOSED, "ready", f"the image has new vulnerabilities: {FOUND}", f"deploy FOLDER --name {F} --force"),
    (DELETED, "deleted", "the function can be restored", f"rollback {F} 3"),
    (describe(factories.deleted()), "deleted", "", ""),
)
def test_status_has_worst_condition_and_remedy(found, state, line, command):
    assert summarize_status(found) == tuple(filter(None, (state, line, command)))


def test_conditions_are_sorted_by_severity():
    status = status_of(UNBUILT | PENDING_APPROVAL | DRIFT, failed(run()))
    reasons = ["CallsFailed", "BuildFailed", "ApprovalNeeded", "Drifted"]
    assert ([condition.reason for condition in status.conditions], status.why) == (reasons, "no PIL")


def test_canary_offers_promote_and_rollback():
    assert [
        (remedy.label, remedy.command, remedy.data) for remedy in status_of(WAITS).conditions[0].remedies
    ] == [
        ("Send 50% of traffic to revision 4", f"promote {F}", {"percent": 50, "revision": 4}),
        ("Send all traffic to revision 4", f"promote {F} --all", {"percent": 100, "revision": 4}),
        ("Roll back to revision 3", f"rollback {F} 3", {"revision": 3}),
    ]


@cases(
    (HEALTHY, 3, "", None),
    (HEALTHY, None, "", None),
    (WAITS, 4, "", None),
    (UNBUILT, 3, "", None),
    (ROLLED_BACK, 3, "", None),
    (STARTS, 4, "", "Starting"),
    (BUILDS, None, "b", "Building"),
    (UNBUILT, None, "b", "BuildFailed"),
    (changed(BUILDS, "build", status="cancelled"), None, "b", "BuildFailed"),
    (CRASHES, 4, "", "RevisionFailed"),
    (ROLLED_BACK, 2, "", "RevisionGivenUp"),
    (HEALTHY, 2, "", "Overtaken"),
    (BUILDS, None, "another", "Overtaken"),
    (DELETED, 3, "", "Overtaken"),
)
def test_deployment_outcome_is_per_revision(found, revision, build, reason):
    condition = deployment_outcome(found, revision, build)
    assert (condition and condition.reason) == reason


@cases(
    ({"away": {"state": "silent"}}, "the state backend is unavailable: silent", "doctor"),
    ({"away": {"rabbitmq": "no"}, "broker": "500"}, "the RabbitMQ server is unavailable: no", "doctor"),
    (
        {"broker": "it answers 500", "dead_letters": 1},
        "the Broker is not accepting events: it answers 500",
        "doctor",
    ),
    (
        {"unknown": ["a/f", "a/g"], "poison": 1},
        "the state backend is missing 2 functions: a/f, a/g",
        "doctor",
    ),
    ({"backlog": {"a/quick": 101, "a/slow": 1400}}, "1,400 events queued for a/slow", "describe a/slow"),
    ({"backlog": {"build-start": 200}}, "200 events queued for build-start", "doctor"),
    ({"dead_letters": 1, "poison": 2}, "1 event in the dead-letter queue", "dlq ls"),
    ({"poison": 2}, "2 events failed too many replays", "dlq ls --poison"),
)
def test_environment_lists_causes_first(seen, line, command):
    first = environment_conditions(EnvironmentObservations(**seen))[0]
    assert (first.line, first.remedies[0].command) == (line, command)
    assert environment_conditions(EnvironmentObservations()) == ()


@pytest.mark.parametrize(
    ("new", "old", "groups"),
    [("KeyError: 'bb'", "KeyError: 'a'", [4, 3]), ("E: no order 8", "E: no order 7f", [3])],
)
def test_error_on_the_same_line_belongs_to_the_revision_that_raised_it(new, old, groups):
    assert [group.began_with for group in group_failures([run(1, new, revision=4), run(2, old)])] == groups


def test_failures_are_grouped_by_location_and_type():
    others = run(3, "ValueError: 7", attempts=3, more=2), run(4, place=("b.py", 1)), run(5, state="succeeded")
    first, second, third = group_failures(
        [run(1, revision=4), run(2, "KeyError: 'country'"), run(6), *others]
    )
    assert [failure["id"] for failure in first.runs] == ["run-1", "run-2", "run-6"]
    assert (first.has("run-2"), first.has("run-3")) == (True, False)
    assert (first.message, first.place, first.began_with) == ("KeyError: 'vat'", "prices.py, line 14", 3)
    assert (second.count, third.place) == (3, "b.py, line 1")


ALL, IN_STEPS = "receives all traffic", {"steps": [5], "pause_seconds": 9}


@cases(
    (HEALTHY, ALL, "was replaced", 2),
    (after(image(), policy=BY_HAND), "will receive 10% of traffic once it is ready", ALL, 3),
    (STARTS, "will receive all traffic once it is ready", ALL, 3),
    (WAITS, "receives 10% of traffic and is waiting to be promoted", "receives 90% of traffic", 3),
    (after(rollback("1"), ready()), ALL, "was abandoned", None),
)
def test_describes_traffic_and_rollback_target(found, newest, before, earlier):
    assert [texts.describe_revision_traffic(found, revision) for revision in found["revisions"][:2]] == [
        newest,
        before,
    ]
    assert (texts.rollback_revision(found), texts.rollback_revision(Function().described)) == (earlier, None)


def test_describes_revision_author_and_action():
    revisions = after(image(reason="ticket 42"), factories.name("parser.other"), rollback("1"))["revisions"]
    assert [" ".join(texts.describe_revision_change(revisions, at)).strip() for at in range(4)] == [
        "Rolled back to revision 1 as revision 6",
        "Settings changed in revision 5",
        "Revision 4 was deployed",
        "Revision 3 was deployed",
    ]
    assert texts.describe_revision_change([{**revisions[0], "by": "Ada"}], 0) == (
        "Ada",
        "rolled back to revision 1 as revision 6",
    )
    assert texts.change_reason(revisions[2]) == "ticket 42"


@cases(
    ({}, {}),
    ({"min_scale": 1, "max_scale": 5}, {"Replicas": "minimum 1, maximum 5"}),
    ({"cpu_limit": "0.5", "memory_limit": "256Mi"}, {"Resources per replica": "0.5 CPU, 256Mi of memory"}),
    ({"timeout_seconds": 30}, {"Timeout": "30 s"}),
    ({"connections": ["mail", "orders-db"]}, {"Connections": "mail, orders-db"}),
    ({"schedules": [{"name": "a", "schedule": "@daily", "time_zone": None}]}, {"Schedule a": "@daily (UTC)"}),
    ({"env": {"CURRENCY": "CHF", "HANDLER_EVENT": "data"}}, {"CURRENCY": "CHF"}),
    ({"env": {"HANDLER_EVENT": "mixed"}}, {"HANDLER_EVENT": "mixed"}),
    ({"secrets": [{"name": "K", "secret": "shop", "key": "api"}]}, {"K": "from key api of Secret shop"}),
    ({"rollout": IN_STEPS}, {"Rollout": "5%, 100% of traffic, advancing every 9 s"}),
)
def test_describes_non_default_settings(configuration, reported):
    assert dict(describe_settings(configuration)) == reported


def test_describes_the_event_format_of_a_function_without_the_variable():
    assert dict(describe_settings({}, is_deployed=True)) == {"HANDLER_EVENT": "mixed"}


@cases(
    (naming.function_secret("acme..pr-7", "api"), "from the secret KEY"),
    (naming.shared_secret("acme..pr-7"), "from the shared secret KEY"),
)
def test_settings_omit_names_of_managed_secrets(secret, expected):
    configuration = {"secrets": [{"name": "K", "secret": secret, "key": "KEY"}]}

    settings = describe_settings(configuration, naming.function_secret("acme..pr-7", "api"))

    assert dict(settings) == {"K": expected}


MINUTE, HOUR, DAY = 60, 3600, 86_400


@cases(
    (time_texts.format_past_time, -59, "just now"),
    (time_texts.format_past_time, 5, "just now"),
    (time_texts.format_past_time, -26 * MINUTE, "26 min ago"),
    (time_texts.format_past_time, -61 * MINUTE, "1 hour ago"),
    (time_texts.format_past_time, -11 * HOUR, "11 hours ago"),
    (time_texts.format_past_time, -13 * HOUR, "yesterday, 23:00 UTC"),
    (time_texts.format_past_time, -3 * DAY, "Wednesday, 12:00 UTC"),
    (time_texts.format_past_time, -12 * DAY, "19 January"),
    (time_texts.format_past_time, -60 * DAY, "2 December 2025"),
    (time_texts.format_future_time, 90, "in 90 s"),
    (time_texts.format_future_time, 26 * MINUTE, "in 26 min"),
    (time_texts.format_future_time, 3 * HOUR, "in 3 hours"),
    (time_texts.format_future_time, 4 * DAY, "on Wednesday, 12:00 UTC"),
    (time_texts.format_future_time, 20 * DAY, "on 20 February"),
    (time_texts.format_age, -119, "119s"),
    (time_texts.format_age, -2 * MINUTE, "2m"),
    (time_texts.format_age, -2 * HOUR, "2h"),
    (time_texts.format_age, -3 * DAY, "3d"),
)
def test_times_are_relative_to_now(say, seconds, text):
    assert say(at(seconds).isoformat(), NOW) == text


@cases((0, "0 ms"), (0.0004, "0.4 ms"), (0.0123, "12 ms"), (1, "1.0 s"), (59.96, "60.0 s"), (300, "300 s"))
def test_formats_durations(seconds, text):
    assert time_texts.format_duration(seconds) == text
