"""Decisions follow from the kind of a failure, whatever a function has written into its message."""

import json
from dataclasses import replace

from automation.events.refused_outcomes import find_refusal
from automation.functions import serialization
from automation.functions.capacity import find_shortage
from automation.functions.failure_kinds import FailureKind, classify_knative_message
from automation.functions.pod_status import pod_failure
from automation.functions.status import status_of
from automation.functions.trigger_status import trigger_problem
from automation.repair.restoration import Action, SurvivingResources, plan_restoration
from automation.runs.batches import Batch
from automation.runs.failure_samples import PROCESS_ENDED
from tests.automation.factories import at, content_hash
from tests.automation.functions.scenarios import Function, built, image, ready, start, starting
from tests.automation.instances import REJECTION
from tests.automation.tables import cases

KNATIVE = 'Revision "fn-1" failed with message: '
MISLEADING = (
    "the RPC client cannot be started",
    "the image r@1 cannot be pulled: not found",
    'Unable to fetch image "r@1": not found',
    'secret "db" not found',
    "couldn't find key KEY in Secret ns/db",
    "9 of 20 calls failed, more than 5 %",
    "the image does not protect its public address",
    REJECTION,
)


def observe(state):
    container = {"name": "function", "image": "r@1", "restartCount": 1, "state": state}
    unready = {"type": "Ready", "status": "False", "lastTransitionTime": at(90).isoformat()}
    failure = pod_failure({"status": {"conditions": [unready], "containerStatuses": [container]}})
    return starting(
        150, failed_since=failure.since, message=failure.why, kind=failure.kind, is_diagnosed=True
    )


def crash(message):
    return observe({"terminated": {"exitCode": 78, "message": message}})


def wait(reason, message):
    return observe({"waiting": {"reason": reason, "message": message}})


def report(message):
    return starting(150, failed_since=at(90), message=message, kind=classify_knative_message(message))


def fail(observation):
    return Function().after(start(), 90, built(), observation)


def reload(state, edit=lambda record: None):
    record = json.loads(serialization.dumps(state))
    edit(record)
    return serialization.loads(json.dumps(record))


def drop_kinds(record):
    """Release 0.7.0 writes `additions` anew."""
    del record["additions"]["failures"]


def plan(state):
    return plan_restoration(state, SurvivingResources(code=frozenset({content_hash("v1")}))).action


@cases(*MISLEADING)
def test_log_of_a_function_changes_no_decision(text):
    from_knative = f"{KNATIVE}Container failed with: {text}"
    assert find_shortage(rejection=from_knative) is None
    for function in (fail(crash(text)), fail(report(from_knative))):
        (condition,) = status_of(function.described).conditions
        assert [remedy.label for remedy in condition.remedies] == ["View logs", "Edit the code"]
        for state in (function.state, reload(function.state), reload(function.state, drop_kinds)):
            assert (state.rollout.failure_kind, plan(state)) == (FailureKind.OTHER, Action.IMPOSSIBLE)


@cases(
    (wait("ErrImagePull", "r@1: not found"), FailureKind.IMAGE_MISSING),
    (wait("ErrImagePull", "failed: no image 'r@1' in the local store"), FailureKind.IMAGE_MISSING),
    (wait("ErrImagePull", "lookup r: no such host"), FailureKind.IMAGE_PULL),
    (wait("CreateContainerConfigError", 'secret "db" not found'), FailureKind.SECRET_MISSING),
    (wait("CreateContainerError", "no such user"), FailureKind.CONTAINER_CREATION),
    (report(f'{KNATIVE}Unable to fetch image "r@1": MANIFEST_UNKNOWN'), FailureKind.IMAGE_MISSING),
    (report(f'{KNATIVE}Unable to fetch image "manifest-unknown": timeout'), FailureKind.IMAGE_PULL),
    (report(f'{KNATIVE}secret "db" not found.'), FailureKind.SECRET_MISSING),
)
def test_kind_is_stored_and_inferred_for_earlier_records(observation, kind):
    first = fail(observation)
    assert first.described["rollout"]["failure_kind"] == kind
    assert plan(first.state) is (Action.BUILD if kind is FailureKind.IMAGE_MISSING else Action.IMPOSSIBLE)
    second = Function().after(image("r@0"), ready(), image("r@1"), 90, observation)
    assert second.described["given_up"]["failure_kind"] == kind
    for edit in (lambda record: None, drop_kinds):
        assert reload(first.state, edit).rollout.failure_kind is kind
        assert reload(second.state, edit).aborted_deployment.failure_kind is kind


@cases(
    ("9 of 20 calls failed, more than 5 %", FailureKind.FAILED_INVOCATIONS),
    ("the image does not protect its public address: a request got 200", FailureKind.UNPROTECTED),
    ("the revision was not ready within 60 s: the image r cannot be pulled", FailureKind.IMAGE_PULL),
    ("exit code 1", FailureKind.OTHER),
)
def test_stored_kind_does_not_outlive_its_message(failure, kind):
    state = fail(wait("ErrImagePull", "r@1: not found")).state
    changed = reload(state, lambda record: record["rollout"].update(failure=failure))
    assert changed.rollout.failure_kind is kind


def test_kind_does_not_depend_on_the_wording():
    state = fail(crash("x")).state
    state = replace(state, rollout=replace(state.rollout, failure_kind=FailureKind.IMAGE_MISSING))
    assert plan(reload(state)) is Action.BUILD


def test_kind_of_a_newer_release_is_read_as_other():
    def rename(record):
        record["additions"]["failures"][0]["kind"] = "newer"

    assert reload(fail(crash("x")).state, rename).rollout.failure_kind is FailureKind.OTHER


def test_only_an_absent_trigger_is_missing():
    unready = {"type": "Ready", "status": "False", "lastTransitionTime": at(0).isoformat()}
    trigger = {"status": {"conditions": [unready | {"message": "the Broker does not exist"}]}}
    assert [trigger_problem("t", each, at(1)).is_missing for each in (None, trigger)] == [True, False]


@cases(
    (b'{"callback":{"function":"a/f","status":400},"error":"reworded', ("a/f", 400)),
    (b'{"callback": {"function": "", "status": null}, "error": "reworded', ("", None)),
    (b'{"error":"the callback for a/f failed with status 400: as 0.7.0 stored it', ("a/f", 400)),
    (b'{"functionName":"f","result":{"error":"the callback for a/f failed with status 400: "}}', None),
    (b'{"functionName":"f","result":{"callback":{"function":"a/f","status":400}}}', None),
)
def test_only_the_control_plane_reports_a_failed_callback(response, refusal):
    assert find_refusal(response) == refusal


@cases((PROCESS_ENDED, False), (f"ValueError: {PROCESS_ENDED}", True))
def test_error_that_quotes_a_crash_is_a_completion(message, has_completion):
    failed = [json.dumps({"error": {"message": message}}).encode()]
    counts = {"invocations": 1, "start_events": 0, "dropped": 0}
    batch = Batch(id="b", **counts, reports_start=False, failed=failed, samples=[], succeeded=[])
    assert batch.has_completion is has_completion
