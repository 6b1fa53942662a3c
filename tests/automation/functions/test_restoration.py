"""What others have changed of a function's objects, and how it is restored from what is left of it."""

import json
from dataclasses import replace

from automation.background import drift
from automation.background.drift import Action, SurvivingResources
from automation.events.configuration import RolloutPolicy, SecretVariable
from automation.functions.drift import CHANGED, GONE, MASKED, DriftedResource, drifted_resources
from automation.functions.plans import Difference, Step
from automation.functions.state import RolloutObserved
from tests.automation.functions import stories
from tests.automation.functions.stories import Function, built, crashing, failed, image, ready, start
from tests.automation.tables import cases
from tests.automation.worlds import content_hash

SERVICE = DriftedResource(kind="Service", name="ns/lambda-tp1-parser1", change=GONE)
TRIGGER = replace(SERVICE, kind="Trigger", change=CHANGED)
KEPT = frozenset({content_hash("v1")})
STARTS = Function().after(start(), 90, built())
RUNS, CRASHES = STARTS.after(ready()), STARTS.after(crashing(150, since=90))
BUILDS, FOREIGN = RUNS.after(start("v2")), Function().after(image("r@1"), ready())
CANARY = RUNS.after(image(), ready(), policy=RolloutPolicy(steps=(20,)))
WHOLE, NO_IMAGE = SurvivingResources(has_image=True), SurvivingResources(has_image=False, code=KEPT)


@cases(
    (RUNS, WHOLE, Action.NONE, ""),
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
        SurvivingResources(is_foreign=True, drifted=(SERVICE,), code=KEPT),
        Action.BUILD,
        "its image is in another environment's registry",
    ),
    (RUNS, SurvivingResources(is_foreign=True, drifted=(SERVICE,)), Action.HEAL, "objects are missing"),
    (RUNS, SurvivingResources(is_foreign=True, code=KEPT), Action.NONE, ""),
    (FOREIGN, NO_IMAGE, Action.IMPOSSIBLE, "prebuilt image is missing: push r@1 again"),
    (STARTS, WHOLE, Action.WAIT, "revision 1 is not ready yet"),
    (CRASHES, WHOLE, Action.IMPOSSIBLE, "revision 1 failed: exit code 1"),
    (CRASHES, SurvivingResources(has_image=True, drifted=(SERVICE,)), Action.HEAL, "objects are missing"),
    (BUILDS, SurvivingResources(has_job=True), Action.WAIT, "build is in progress"),
    (BUILDS, SurvivingResources(), Action.BUILD, "was interrupted"),
    (Function().after(start(), failed()), SurvivingResources(), Action.NONE, "no deployed revision"),
    (RUNS.after(start(force=True), failed()), NO_IMAGE, Action.BUILD, "the rebuild failed: oom"),
    (CANARY, NO_IMAGE, Action.BUILD, "`kn-lambda rollback tp1/parser1 2` to switch to the newer revision"),
)
def test_what_restores_a_function_follows_from_what_is_left(function, left, action, why):
    found = drift.plan_restoration(function.state, left)
    assert (found.action, why in found.why) == (action, True)
    assert action is not Action.BUILD or function is BUILDS or found.revision == 1
    if not drift.needs_code(function.state, left):
        assert drift.plan_restoration(function.state, replace(left, code=frozenset())) == found


@cases(
    ("the image r@1 cannot be pulled: not found", Action.BUILD),
    ("the image r@1 cannot be pulled: no image 'r@1' in the local store; build it first", Action.BUILD),
    ('Unable to fetch image "r@1": GET https://r/v2: MANIFEST_UNKNOWN: manifest unknown', Action.BUILD),
    ("the image r@1 cannot be pulled: no such host", Action.WAIT),
    ("the container cannot be started: secret not found", Action.WAIT),
)
def test_an_image_counts_as_gone_when_its_pod_cannot_pull_it(message, action):
    left = SurvivingResources(seen=RolloutObserved(number=1, ready=False, message=message), code=KEPT)
    assert drift.plan_restoration(STARTS.state, left).action is action
    assert drift.plan_restoration(STARTS.state, replace(left, has_image=True)).action is Action.WAIT


def test_a_plan_names_duration_objects_and_secrets():
    secrets = (SecretVariable(name="KEY", secret="function-tp1", key="KEY"),)
    state = RUNS.after(stories.configure(secrets=secrets), ready()).state
    found = drift.plan_restoration(state, replace(NO_IMAGE, drifted=(SERVICE, TRIGGER)))
    assert (found.revision, found.build_seconds) == (2, 90.0)
    assert (found.objects, found.secrets) == (("Service ns/lambda-tp1-parser1",), (("function-tp1", "KEY"),))


@cases(
    ("data.TOKEN", "hunter2", MASKED),
    ("data", {"TOKEN": "hunter2"}, MASKED),
    ("spec.template.spec.containers[0].env[1].value", "hunter2", MASKED),
    ("spec.template.spec.containers", [{"name": "f", "env": [{"name": "T", "value": "hunter2"}]}], MASKED),
    long=("spec.x", "b" * 10_000 + "hunter2", "bbb"),
)
def test_drift_has_values_of_variables_masked_and_long_ones_cut(path, value, shown):
    differences = (Difference(path=path, before=None if shown is MASKED else "a", after=value),)
    (found,) = drifted_resources(
        [Step(op="update", type="k:v1:Service", name="n", id="ns/n", differences=differences)]
    )
    assert "hunter2" not in json.dumps(found.as_json())
    assert shown in found.properties[0].found
    assert len(found.properties[0].found) <= 200
    assert shown is MASKED or found.as_json()["properties"][0]["recorded"] == "a"
