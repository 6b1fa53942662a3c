"""New instances of the same deployment: after a restart, and after a change of the environment."""

from dataclasses import replace

import pytest

from automation.events.configuration import FailureLimit, RolloutPolicy
from automation.functions import rollouts
from automation.functions.inputs import ServiceLost
from tests.automation.factories import at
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

WATCHING = RolloutPolicy(failures=FailureLimit(percent=5, watch_seconds=300))
TWO = Function().after(runs("v1"), runs("v2"))
WATCHED = Function().after(runs("v1"), runs("v2"), policy=WATCHING)
CANARY = Function().after(runs("v1"), runs("v2", canary=(10, 50)))
ERRORS = {"calls": 100, "failed_calls": 100}


def restarted(function):
    return function.after(restart(), policy=WATCHING)


def renewed(function):
    return replace(function, state=rollouts.replace_instances(function.state, at(function.seconds)))


REPLACEMENTS = pytest.mark.parametrize("replace_instances", [restarted, renewed])


@REPLACEMENTS
def test_watch_continues_until_its_original_end(replace_instances):
    function = replace_instances(WATCHED.after(100)).after(ready(110, revision="new"))
    assert function.after(ready(299, revision="new", **ERRORS)).revision.restored == 1
    assert function.after(ready(300, revision="new")).share is None


@REPLACEMENTS
def test_rollback_does_not_return_traffic_to_replaced_instances(replace_instances):
    function = replace_instances(WATCHED).after(ready(revision="new"), ready(revision="new", **ERRORS))
    assert (function.revision.restored, function.share) == (1, (100, "new"))


@REPLACEMENTS
def test_new_instances_start_no_watch(replace_instances):
    function = replace_instances(TWO).after(ready(revision="new"))
    assert (function.share, function.revision.revision) == (None, "new")


@REPLACEMENTS
def test_failed_instances_leave_old_ones_serving(replace_instances):
    starting = replace_instances(TWO)
    failed = starting.after(crashing(60))
    assert (failed.revision, failed.share) == (starting.revision, (100, "fn-00002"))
    assert failed.state.rollout.failure == "exit code 1"
    assert failed.after(ready()).share is None


@REPLACEMENTS
def test_new_instances_cannot_be_split(replace_instances):
    function = replace_instances(TWO)
    assert function.after(promote(30)).share == function.share


@REPLACEMENTS
@cases(([], (10, "new")), ([promote()], (100, "fn-00001")), ([image()], (100, "fn-00001")))
def test_canary_waits_for_stable_restart(steps, share, replace_instances):
    function = replace_instances(CANARY).after(steps)
    assert function.share == ((0, "fn-00001") if steps else (10, ""))
    assert function.after(ready(revision="new")).share == share


def test_restarts_do_not_displace_deployments():
    function = TWO.after([restart(), ready()] * 15)
    assert [one.number for one in function.state.previous] == [1, 2, *range(7, 17)]
    assert function.after(rollback()).revision.restored == function.described["rollback_revision"] == 1


def test_replacement_of_canary_keeps_its_steps_after_service_loss():
    function = CANARY.after(image(canary=(20, 60)), ServiceLost())
    assert (function.state.rollout.percent, function.state.rollout.steps) == (20, (60,))


def test_failure_after_unfinished_rollback_returns_to_its_target():
    assert TWO.after(rollback(), image(), crashing(60)).revision.restored == 1


@REPLACEMENTS
def test_watch_that_expires_during_start_is_not_resumed(replace_instances):
    assert replace_instances(WATCHED).after(ready(300)).share is None


@REPLACEMENTS
@cases(TWO, CANARY)
def test_canary_starts_beside_old_instances_if_new_ones_fail(before, replace_instances):
    old = before.state.serving.revision
    function = replace_instances(before).after(crashing(60), image(canary=(20,)), crashing(120, since=60))
    assert (function.share, function.state.applied) == ((0, old), function.revision)
    assert function.after(ready(), ready()).share == (20, old)


def test_moved_tag_keeps_canary_steps():
    latest = image("registry.test/i:latest", canary=(10,), force=True)
    assert Function().after([latest, ready()] * 3).share == (10, "fn-00001")
