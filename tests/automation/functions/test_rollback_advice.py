"""When a status advises a rollback, and how it presents restarts."""

from dataclasses import replace

from automation.functions import texts
from automation.functions.rollback_evidence import count_outcomes
from automation.functions.rollouts import replace_instances
from automation.functions.status import Observed, deployment_outcome, status_of
from tests.automation.factories import NOW
from tests.automation.functions.rollouts import CANARY, healthy_state
from tests.automation.functions.runs import run, success
from tests.automation.functions.scenarios import (
    Function,
    crashing,
    image,
    promote,
    ready,
    restart,
    rollback,
    runs,
)
from tests.automation.tables import cases

RESTART = [restart(), ready()]
BY_HAND = replace(CANARY, pause_seconds=0)
TWO = Function().after(runs("v1"), runs("v2"))
RESTARTED = TWO.after(RESTART)
FIRST_RESTARTED = Function().after(runs("v1"), RESTART, runs("v2"))
VIEW = "View the last failure"


def request(subject):
    return {"event": {"type": "io.knative.lambda.invoke.sync", "subject": subject}}


def with_authors(function):
    """Return a description in which `user N` made revision N."""
    description = function.described
    revisions = [{**entry, "by": f"user {entry['revision']}"} for entry in description["revisions"]]
    return {**description, "revisions": revisions}


def condition_of(function, failure, *history):
    observed = Observed(now=NOW, failed=[failure], outcomes=count_outcomes([failure, *history]))
    return status_of(with_authors(function), observed).conditions[0]


@cases(
    same_event_type=(TWO, run(revision=2), [success(1), success(1), success(2)], "2 comparable invocations"),
    another_error=(TWO, run(revision=2), [success(1), run(2, "Late", 1)], "1 comparable invocation"),
    same_request=(
        TWO,
        run(revision=2, **request("GET /orders")),
        [success(1, **request("GET /orders 200")), success(1, **request("GET / 200"))],
        "1 comparable invocation",
    ),
    job=(TWO, run(revision=2, kind="job"), [success(1, kind="job"), success(1)], "1 comparable invocation"),
    target_was_restarted=(
        FIRST_RESTARTED,
        run(revision=3),
        [success(1), success(2)],
        "2 comparable invocations",
    ),
    first_invoked_after_a_restart=(RESTARTED, run(revision=3), [success(1)], "1 comparable invocation"),
    failed_before_the_restart_too=(
        RESTARTED,
        run(revision=3),
        [success(1), success(2), run(2, revision=2)],
        "1 comparable invocation",
    ),
)
def test_advises_rollback_with_evidence(function, failure, history, count):
    condition, target = condition_of(function, failure, *history), function.described["rollback_revision"]

    assert condition.note == f"Revision {target} did not have this failure in {count}."
    assert [remedy.label for remedy in condition.remedies] == [f"Roll back to revision {target}", VIEW]


@cases(
    never_invoked=(TWO, run(revision=2), []),
    only_the_new_revision_succeeded=(TWO, run(revision=2), [success(2)]),
    unknown_revision=(TWO, run(revision=2), [success(None)]),
    another_event_type=(TWO, run(revision=2), [success(1, event={"type": "order.paid", "subject": None})]),
    schedule_and_manual_invocation=(
        TWO,
        run(revision=2, **request(None)),
        [success(1, event={"type": "io.knative.lambda.invoke.scheduled", "subject": None})],
    ),
    another_method=(TWO, run(revision=2, **request("POST /a")), [success(1, **request("GET /a 200"))]),
    another_path=(TWO, run(revision=2, **request("GET /a")), [success(1, **request("GET /b 200"))]),
    missing_route=(TWO, run(revision=2, **request("GET /a")), [success(1, **request("GET /a 404"))]),
    event_for_a_web_function=(TWO, run(revision=2, **request(None)), [success(1, **request("GET / 200"))]),
    same_error_long_ago=(TWO, run(revision=2), [success(1), run(2, "KeyError: 'id'", 1, place=None)]),
    succeeded_only_on_a_retry=(TWO, run(revision=2), [run(2, "Late", 1, state="succeeded")]),
    worked_until_the_restart=(RESTARTED, run(revision=3), [success(1), success(2)]),
    only_an_abandoned_revision_succeeded=(
        TWO.after(rollback(), ready(), runs("v4")),
        run(revision=4),
        [success(2)],
    ),
)
def test_makes_no_claim_without_evidence(function, failure, history):
    condition = condition_of(function, failure, *history)

    assert (condition.note, [remedy.label for remedy in condition.remedies]) == ("", [VIEW, "Edit the code"])


@cases((RESTARTED, 3), (RESTARTED.after(RESTART), 4))
def test_failures_are_attributed_to_the_deployment_not_its_restart(function, revision):
    condition = condition_of(function, run(revision=revision))

    assert condition.title == "1 invocation failed since revision 2"
    assert (condition.revision, condition.by) == (2, "user 2")


def test_restart_that_fails_to_start_does_not_advise_a_rollback():
    (condition,) = status_of(with_authors(TWO.after(RESTART[0], crashing(60)))).conditions

    assert (condition.title, condition.note) == (
        "Revision 3 failed",
        "Revision 3 is a restart of revision 2.",
    )
    assert [remedy.label for remedy in condition.remedies] == ["View logs", "Edit the code"]


STARTING = TWO.after(image())


@cases(
    restart_is_starting=(STARTING.after(RESTART[0]), 3, "Starting"),
    restart_is_ready=(STARTING.after(RESTART), 3, None),
    restarted_twice=(STARTING.after(RESTART[0], RESTART), 4, None),
    restart_is_rolled_back=(STARTING.after(RESTART[0], crashing(60)), 3, "RevisionGivenUp"),
    rollback_is_restarted=(TWO.after(rollback(), RESTART), 3, None),
    another_deployment_is_restarted=(RESTARTED, 1, "Overtaken"),
)
def test_deployment_outcome_follows_restarts(function, revision, reason):
    condition = deployment_outcome(function.described, revision)
    assert (condition and condition.reason) == reason


def test_superseded_deployment_names_its_successor_not_the_restart():
    assert deployment_outcome(with_authors(RESTARTED), 1).line == (
        "your change was superseded by a change by user 2: revision 2 of tp1/parser1 replaced revision 1"
    )


def test_describes_restarts_and_abandoned_revisions():
    description = TWO.after(rollback(), ready(), RESTART).described
    revisions = description["revisions"]

    assert texts.describe_revision_change(revisions, 0) == ("", "Restarted revision 3 as revision 4")
    assert [texts.describe_revision_traffic(description, revision) for revision in revisions] == [
        "receives all traffic",
        "was restarted",
        "was abandoned",
        "was replaced",
    ]


@cases(
    (TWO.after(RESTART[0]), {3: 0, 2: 100, 1: 0}),
    (RESTARTED, {3: 100, 2: 0, 1: 0}),
)
def test_traffic_stays_with_the_deployment_during_a_restart(function, percentages):
    description = function.described
    assert {
        entry["revision"]: texts.traffic_percent(description, entry) for entry in description["revisions"]
    } == percentages


def test_abandoned_deployment_includes_its_restarts():
    description = RESTARTED.after(rollback()).described
    assert [one["abandoned"] for one in reversed(description["revisions"])] == [False, True, True, False]


def test_revision_keeps_its_traffic_while_its_instances_are_replaced_in_place():
    renewing = Function(replace_instances(TWO.state, NOW))
    description = renewing.described

    assert texts.describe_revision_traffic(description, description["revisions"][0]) == "receives all traffic"
    assert status_of(description).conditions[0].title == "Revision 2 is getting new instances"
    (failure,) = status_of(renewing.after(crashing(60)).described).conditions
    assert [remedy.label for remedy in failure.remedies] == ["View logs", "Edit the code"]


def test_canary_that_starts_without_traffic_is_described_by_its_first_step():
    function = Function(healthy_state(BY_HAND)).after(image(), ready(5), runs("v5")[0])
    rollout = function.described["rollout"]

    assert (rollout["percent"], texts.next_traffic_percent(rollout)) == (0, 50)
    assert texts.describe_rollout_traffic(rollout) == "will receive 10% of traffic once it is ready"
    assert [condition.reason for condition in status_of(function.described).conditions] == ["Starting"]
    promoted = function.after(promote()).described["rollout"]
    assert texts.describe_rollout_traffic(promoted) == "will receive all traffic once it is ready"
