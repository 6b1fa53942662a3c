"""The restoration of a function, from its record and its remaining objects, image and code."""

from dataclasses import replace

import pytest

from automation.events.configuration import PLAIN, RolloutPolicy, SecretVariable
from automation.functions import restoration
from automation.functions.drift import CHANGED, GONE, Drifted
from automation.functions.restoration import Action, Remains
from automation.functions.state import BuildStatus, Deployment, FunctionState, Rollout, RolloutObserved
from tests.automation.worlds import FUNCTION, NOW, at, build, content_hash

CODE = content_hash("v1")
SERVICE = Drifted(kind="Service", name="ns/lambda-tp1-parser1", change=GONE)
TRIGGER = Drifted(kind="Trigger", name="ns/lambda-tp1-parser1", change=CHANGED)


def revision(number=1, **fields):
    values = {"image": f"r@{number}", "handler": "parser.handler", "deployed_at": NOW, "content_hash": CODE}
    names = {"build_id": "build-1", "revision": f"lambda-0000{number}", "ready_at": NOW}
    return Deployment(number=number, **{**values, **names, **fields})


def deployed(**fields):
    done = replace(build(status=BuildStatus.SUCCEEDED), started_at=NOW, completed_at=at(90))
    return FunctionState(**{"function": FUNCTION, "build": done, "deployment": revision(), **fields})


STARTING = Rollout(policy=RolloutPolicy(), began_at=NOW)


@pytest.mark.parametrize(
    ("state", "left", "action", "why"),
    [
        (deployed(), Remains(has_image=True), Action.NONE, ""),
        (deployed(), Remains(), Action.NONE, ""),
        (deployed(), Remains(has_image=True, drifted=(SERVICE,)), Action.HEAL, "objects are gone"),
        (deployed(), Remains(drifted=(SERVICE,)), Action.HEAL, "objects are gone"),
        (deployed(), Remains(has_image=True, drifted=(TRIGGER,)), Action.NONE, ""),
        (deployed(), Remains(has_image=False, code=frozenset({CODE})), Action.BUILD, "image is gone"),
        (deployed(), Remains(has_image=False), Action.IMPOSSIBLE, "code is not kept: deploy it again"),
        (
            deployed(deployment=revision(content_hash="")),
            Remains(has_image=False, code=frozenset({CODE})),
            Action.IMPOSSIBLE,
            "built elsewhere, and is gone: push r@1 again",
        ),
        (
            deployed(),
            Remains(is_foreign=True, drifted=(SERVICE,), code=frozenset({CODE})),
            Action.BUILD,
            "registry of another place",
        ),
        (deployed(), Remains(is_foreign=True, drifted=(SERVICE,)), Action.HEAL, "objects are gone"),
        (deployed(), Remains(is_foreign=True, code=frozenset({CODE})), Action.NONE, ""),
        (deployed(rollout=STARTING), Remains(has_image=True), Action.WAIT, "revision 1 is not ready yet"),
        (
            deployed(rollout=replace(STARTING, failure="exit code 1")),
            Remains(has_image=True),
            Action.IMPOSSIBLE,
            "revision 1 does not work: exit code 1",
        ),
        (
            deployed(rollout=replace(STARTING, failure="exit code 1")),
            Remains(has_image=True, drifted=(SERVICE,)),
            Action.HEAL,
            "objects are gone",
        ),
        (deployed(build=build()), Remains(has_job=True), Action.WAIT, "being built"),
        (deployed(build=build()), Remains(), Action.BUILD, "cut off"),
        (
            deployed(deployment=None, build=build(status=BuildStatus.FAILED)),
            Remains(),
            Action.NONE,
            "rolled out",
        ),
    ],
)
def test_the_action_of_a_restoration_follows_from_the_remaining_objects(state, left, action, why):
    found = restoration.plan(state, left)

    assert found.action is action
    assert why in found.why
    if not restoration.needs_code(state, left):
        assert restoration.plan(state, replace(left, code=frozenset())) == found


@pytest.mark.parametrize(
    ("message", "action"),
    [
        ("the image r@1 cannot be pulled: not found", Action.BUILD),
        ("the image r@1 cannot be pulled: no image 'r@1' in the local store; build it first", Action.BUILD),
        ('Unable to fetch image "r@1": GET https://r/v2: MANIFEST_UNKNOWN: manifest unknown', Action.BUILD),
        ("the image r@1 cannot be pulled: no such host", Action.WAIT),
        ("the container cannot be started: secret not found", Action.WAIT),
    ],
)
def test_an_image_counts_as_gone_when_its_pod_cannot_pull_it(message, action):
    seen = RolloutObserved(number=1, ready=False, message=message)
    state = deployed(rollout=STARTING)
    left = Remains(seen=seen, code=frozenset({CODE}))

    assert restoration.plan(state, left).action is action
    assert restoration.plan(state, replace(left, has_image=True)).action is Action.WAIT


def test_a_plan_names_duration_objects_and_secrets():
    secrets = (SecretVariable(name="KEY", secret="function-tp1-parser1", key="KEY"),)
    state = deployed(deployment=revision(configuration=replace(PLAIN, secrets=secrets)))

    found = restoration.plan(
        state, Remains(has_image=False, code=frozenset({CODE}), drifted=(SERVICE, TRIGGER))
    )

    assert (found.revision, found.build_seconds) == (1, 90.0)
    assert found.objects == ("Service ns/lambda-tp1-parser1",)
    assert found.secrets == (("function-tp1-parser1", "KEY"),)


def test_a_failed_build_is_retried_by_a_restoration_with_its_reason():
    broken = replace(build(status=BuildStatus.FAILED), reason="oom")

    found = restoration.plan(deployed(build=broken), Remains(has_image=False, code=frozenset({CODE})))

    assert (found.action, found.why) == (Action.BUILD, "its image is gone, and could not be built again: oom")


def test_of_a_canary_that_waits_the_proven_revision_is_built_again_with_the_way_to_the_newer_one():
    canary = replace(STARTING, percent=20, stable=1, stable_revision="fn-00001", step_at=NOW)
    state = deployed(deployment=revision(number=2), previous=(revision(),), rollout=canary)

    found = restoration.plan(state, Remains(has_image=False, code=frozenset({CODE})))

    assert (found.action, found.revision) == (Action.BUILD, 1)
    assert f"`kn-lambda rollback {state.function} 2` leads to the newer one" in found.why
