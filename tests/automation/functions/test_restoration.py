"""Drift in a function's objects, and restoration from what remains."""

import json
from dataclasses import replace

from automation.events.configuration import RolloutPolicy, SecretVariable
from automation.functions.drift import CHANGED, GONE, MASKED, DriftedResource, drifted_resources
from automation.functions.failure_kinds import FailureKind
from automation.functions.inputs import RolloutObserved
from automation.functions.plan_model import Difference, Step
from automation.functions.state import Shutdown
from automation.repair import restoration as background_restoration
from automation.repair.restoration import Action, SurvivingResources
from tests.automation.factories import content_hash
from tests.automation.functions import scenarios
from tests.automation.functions.scenarios import Function, built, crashing, failed, image, ready, start
from tests.automation.tables import cases

SERVICE = DriftedResource(kind="Service", name="ns/lambda-tp1-parser1", change=GONE)
TRIGGER = replace(SERVICE, kind="Trigger", change=CHANGED)
STORED_CODE = frozenset({content_hash("v1")})
STARTS = Function().after(start(), 90, built())
RUNS, CRASHES = STARTS.after(ready()), STARTS.after(crashing(150, since=90))
BUILDS, PREBUILT = RUNS.after(start("v2")), Function().after(image("r@1"), ready())
CANARY = RUNS.after(image(), ready(), policy=RolloutPolicy(steps=(20,)))
INTACT, NO_IMAGE = SurvivingResources(has_image=True), SurvivingResources(has_image=False, code=STORED_CODE)
FOREIGN = SurvivingResources(is_foreign=True, code=STORED_CODE)


@cases(
    (RUNS, INTACT, Action.NONE, ""),
    (RUNS, SurvivingResources(), Action.NONE, ""),
    (RUNS, SurvivingResources(has_image=True, drifted=(TRIGGER,)), Action.NONE, ""),
    (RUNS, SurvivingResources(has_image=True, drifted=(SERVICE,)), Action.HEAL, "objects are missing"),
    (RUNS, SurvivingResources(drifted=(SERVICE,)), Action.HEAL, "objects are missing"),
    (RUNS, NO_IMAGE, Action.BUILD, "image is missing"),
    (
        RUNS,
        SurvivingResources(has_image=False),
        Action.IMPOSSIBLE,
        "code is no longer stored: deploy it again",
    ),
    (
        RUNS,
        SurvivingResources(is_foreign=True, drifted=(SERVICE,), code=STORED_CODE),
        Action.BUILD,
        "its image is in another environment's registry",
    ),
    (RUNS, SurvivingResources(is_foreign=True, drifted=(SERVICE,)), Action.HEAL, "objects are missing"),
    (RUNS, FOREIGN, Action.NONE, ""),
    (STARTS, FOREIGN, Action.BUILD, "another environment's registry"),
    (CRASHES, FOREIGN, Action.BUILD, "another environment's registry"),
    (RUNS.after(start("v2")), replace(FOREIGN, drifted=(SERVICE,)), Action.BUILD, "another environment's"),
    (Function().after(start()), SurvivingResources(is_foreign=True), Action.NONE, "no deployed revision"),
    (PREBUILT, NO_IMAGE, Action.IMPOSSIBLE, "prebuilt image is missing: push r@1 again"),
    (STARTS, INTACT, Action.WAIT, "revision 1 is not ready yet"),
    (CRASHES, INTACT, Action.IMPOSSIBLE, "revision 1 failed: exit code 1"),
    (CRASHES, SurvivingResources(has_image=True, drifted=(SERVICE,)), Action.HEAL, "objects are missing"),
    (BUILDS, SurvivingResources(has_job=True), Action.WAIT, "build is in progress"),
    (BUILDS, SurvivingResources(), Action.BUILD, "was interrupted"),
    (Function().after(start(), failed()), SurvivingResources(), Action.NONE, "no deployed revision"),
    (RUNS.after(start(force=True), failed()), NO_IMAGE, Action.BUILD, "the rebuild failed: oom"),
    (CANARY, NO_IMAGE, Action.BUILD, "`kn-lambda rollback tp1/parser1 2` to switch to the newer revision"),
)
def test_restoration_action_depends_on_remains(function, left, action, why):
    restoration = background_restoration.plan_restoration(function.state, left)
    assert (restoration.action, why in restoration.why) == (action, True)
    assert action is not Action.BUILD or function is BUILDS or restoration.revision == 1
    if not background_restoration.needs_code(function.state, left):
        assert (
            background_restoration.plan_restoration(function.state, replace(left, code=frozenset()))
            == restoration
        )


@cases(
    (FailureKind.IMAGE_MISSING, Action.BUILD),
    (FailureKind.IMAGE_PULL, Action.WAIT),
    (FailureKind.SECRET_MISSING, Action.WAIT),
    (FailureKind.OTHER, Action.WAIT),
)
def test_pull_error_marks_image_as_missing(kind, action):
    remains = SurvivingResources(
        seen=RolloutObserved(number=1, ready=False, message="cannot be pulled: not found", kind=kind),
        code=STORED_CODE,
    )
    assert background_restoration.plan_restoration(STARTS.state, remains).action is action
    assert (
        background_restoration.plan_restoration(STARTS.state, replace(remains, has_image=True)).action
        is Action.WAIT
    )


def test_stopped_function_needs_a_build_for_a_foreign_image():
    stopped = replace(RUNS.state, shutdown=Shutdown())

    assert background_restoration.plan_restoration(stopped, FOREIGN).action is Action.BUILD


def test_a_plan_names_duration_objects_and_secrets():
    secrets = (SecretVariable(name="KEY", secret="function-tp1", key="KEY"),)
    state = RUNS.after(scenarios.configure(secrets=secrets), ready()).state
    restoration = background_restoration.plan_restoration(
        state, replace(NO_IMAGE, drifted=(SERVICE, TRIGGER))
    )
    assert (restoration.revision, restoration.build_seconds) == (2, 90.0)
    assert (restoration.objects, restoration.secrets) == (
        ("Service ns/lambda-tp1-parser1",),
        (("function-tp1", "KEY"),),
    )


@cases(
    ("data.TOKEN", "hunter2", MASKED),
    ("data", {"TOKEN": "hunter2"}, MASKED),
    ("spec.template.spec.containers[0].env[1].value", "hunter2", MASKED),
    ("spec.template.spec.containers", [{"name": "f", "env": [{"name": "T", "value": "hunter2"}]}], MASKED),
    long=("spec.x", "b" * 10_000 + "hunter2", "bbb"),
)
def test_drift_values_are_masked_and_truncated(path, value, shown):
    differences = (Difference(path=path, before=None if shown is MASKED else "a", after=value),)
    (resource,) = drifted_resources(
        [Step(op="update", type="k:v1:Service", name="n", id="ns/n", differences=differences)]
    )
    assert "hunter2" not in json.dumps(resource.as_json())
    assert shown in resource.properties[0].found
    assert len(resource.properties[0].found) <= 200
    assert shown is MASKED or resource.as_json()["properties"][0]["recorded"] == "a"
