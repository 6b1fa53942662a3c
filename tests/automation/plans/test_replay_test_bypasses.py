"""A change cannot get past its replay test, or past the gate that requires one."""

import dataclasses
import json

import pytest

from automation.events.configuration import Configuration, Durable
from automation.events.model import FunctionPromote
from automation.events.parser import parse
from automation.functions.inputs import ReplayTestEnded
from automation.functions.replay_verdicts import Verdict, group_findings
from components.manifests.invocation_history import HistorySettings
from components.settings.approval_rules import GateSettings
from tests.automation.tables import cases

IMAGE, OTHER_IMAGE = (f"registry.test/knative-lambda-tenants-local/tp1/other:{tag}" for tag in "12")
SOURCE = "third-party/tp1/parser/p1/"
GATE = GateSettings(rules=json.dumps([{"name": "answers", "when": {"calls_differ_above": 0}}]))
FAILS, PASSES = (Verdict(groups=group_findings([(kind, "")])) for kind in ("fails", "same"))
GOOD, BAD = (Configuration(env=(("RATE", rate),)) for rate in ("19", "0"))
ENV = {"specified_fields": frozenset({"env", "secrets"})}
SCALING = {
    "has_source": False,
    "configuration": Configuration(max_scale=5),
    "specified_fields": frozenset({"max_scale"}),
}


@pytest.fixture
def running(world):
    world.specify(image=IMAGE, configuration=GOOD)
    world.ready()
    return world


def end_test(world, verdict):
    world.automation.updates.process_observation(
        world.function, ReplayTestEnded(id=world.recorded.replay_test.id, verdict=verdict)
    )


def variables(world):
    return {variable["name"]: variable["value"] for variable in world.container()["env"]}


def hold_settings(world):
    world.specify(has_source=False, configuration=BAD, tries=True, **ENV)


def hold_build(world):
    world.complete(world.specify(source_prefix=SOURCE, configuration=BAD, tries=True, **ENV))


def hold_as_0_2_0(world):
    hold_settings(world)
    stack = world.function.stack
    snapshot = world.engine.outputs(stack)
    record = json.loads(snapshot.outputs["record"])
    del record["additions"]
    record["configuration"] = record["trial"]["candidate"]["configuration"]
    outputs = {**snapshot.outputs, "record": json.dumps(record)}
    world.engine.record(stack, outputs, expect=snapshot.version, message="")


@pytest.mark.parametrize("hold", [hold_settings, hold_build, hold_as_0_2_0])
@cases(
    scaling=lambda world: world.specify(**SCALING),
    build=lambda world: world.complete(world.start(force=True)),
    image=lambda world: world.specify(image=OTHER_IMAGE, specified_fields=frozenset()),
)
def test_failed_settings_never_go_live(change, hold, running):
    hold(running)
    end_test(running, FAILS)
    change(running)
    assert (running.describe()["revision"], variables(running)["RATE"]) == (2, "19")


@cases(hold_settings, hold_build, hold_as_0_2_0)
def test_passed_settings_persist(hold, running):
    hold(running)
    end_test(running, PASSES)
    running.specify(**SCALING)
    assert (running.describe()["revision"], variables(running)["RATE"]) == (3, "0")


def test_next_build_ignores_failed_handler(running):
    running.specify(has_source=False, specified_fields=frozenset(), handler="parser.broken", tries=True)
    end_test(running, FAILS)
    running.complete(running.start())
    assert variables(running)["HANDLER"] == "parser.handler"


def test_untested_build_settings_stay_inactive(running):
    started = running.specify(source_prefix=SOURCE, configuration=BAD, tries=True, **ENV)
    running.specify(**SCALING)
    assert (variables(running)["RATE"], running.recorded.deployment.configuration.max_scale) == ("19", 5)
    running.ready()
    running.complete(started)
    end_test(running, PASSES)
    assert (variables(running)["RATE"], running.recorded.deployment.configuration.max_scale) == ("0", 5)


@cases((FAILS, "19"), (PASSES, "0"))
def test_running_build_gets_passed_settings(verdict, rate, running):
    started = running.specify(source_prefix=SOURCE, **SCALING | {"has_source": True})
    hold_settings(running)
    end_test(running, verdict)
    running.complete(started)
    assert (variables(running)["RATE"], running.recorded.deployment.configuration.max_scale) == (rate, 5)


def test_held_removal_is_applied_later(running):
    def deploy(id, env, **spec):
        attributes = {"id": id, "source": "ci", "type": "io.knative.lambda.command.service.update"}
        data = {
            "metadata": {"namespace": "tp1", "name": "p1"},
            "spec": spec,
            "layers": {"file": {"env": env}},
        }
        running.do(parse(attributes, data, correlation_id="c", traceparent=None))

    deploy("1", {"RATE": "19", "MODE": "fast"})
    running.ready()
    deploy("2", {"RATE": "19"}, **{"try": True})
    end_test(running, FAILS)
    assert "MODE" in variables(running)
    deploy("3", {"RATE": "19"})
    assert "MODE" not in variables(running)


RECORDED = dataclasses.replace(GOOD, calls=HistorySettings(mask=("mail",), requests=True))
WEB_APP = {"app.py": b"from flask import Flask\napp = Flask(__name__)\n", "requirements.txt": b"flask\n"}


def changed(**settings):
    return {"image": OTHER_IMAGE, "configuration": dataclasses.replace(RECORDED, **settings)}


def approve_promotion(world):
    event = FunctionPromote(
        meta=world.meta("function.promote"),
        function=world.function,
        replay_test=world.recorded.replay_test.id,
    )
    pending = world.do(event)
    assert (pending.status, world.describe()["revision"]) == ("parked", 1)
    approval = dataclasses.replace(event.meta, plan_id=pending.fields["plan_id"])
    world.do(dataclasses.replace(event, meta=approval))


@pytest.fixture
def gated(world):
    world.specify(image=IMAGE, configuration=RECORDED)
    world.ready()
    world.reconfigure(gates=GATE)
    return world


@cases(
    (changed(http=True), "replay tests do not support web functions"),
    (changed(durable=Durable()), "replay tests do not support durable functions (CLI"),
    (changed(calls=HistorySettings(off=True)), "its invocation history is deleted"),
    (changed(calls=HistorySettings(mask=("mail",))), "its outgoing requests are no longer recorded"),
    (
        changed(calls=HistorySettings(mask=("iban",), requests=True)) | {"image": IMAGE},
        "a new mask deletes the data",
    ),
    (
        {"code": WEB_APP, "language": "python", "handler": "", "specified_fields": frozenset()},
        "replay tests do not support web functions",
    ),
    (
        {"code": {"Dockerfile": b"FROM scratch\n"}, "handler": "", "specified_fields": frozenset()},
        "replay tests do not support custom servers",
    ),
)
def test_making_function_untestable_needs_approval(fields, reason, gated):
    event = gated.function_deploy(**fields)
    pending = gated.do(event)
    assert (pending.status, pending.fields["gates"], gated.describe()["revision"]) == (
        "parked",
        ["answers"],
        1,
    )
    assert (
        f"replay tests can no longer evaluate the function: {reason}" in pending.fields["summary"][-1]["text"]
    )

    approval = dataclasses.replace(event.meta, plan_id=pending.fields["plan_id"])
    reply = gated.do(dataclasses.replace(event, meta=approval))
    if reply.status == "started":
        reply = gated.complete(reply)
    if reply.status == "held":
        end_test(gated, PASSES)
    if gated.recorded.replay_test and gated.recorded.replay_test.is_open:  # It is inconclusive.
        approve_promotion(gated)
    assert gated.describe()["revision"] == 2


def test_rollback_to_untestable_revision_needs_approval(world):
    for configuration in (Configuration(http=True), GOOD):
        world.specify(image=IMAGE, configuration=configuration)
        world.ready()
    world.reconfigure(gates=GATE)
    assert world.do(world.rollback()).status == "parked"


def test_change_of_untestable_function_needs_approval(world):
    world.specify(image=IMAGE, configuration=Configuration(http=True))
    world.ready()
    world.reconfigure(gates=GATE)
    assert world.specify(image=OTHER_IMAGE, specified_fields=frozenset()).status == "held"
    approve_promotion(world)
    assert world.describe()["revision"] == 2


def test_removing_a_mask_needs_no_approval(gated):
    assert gated.specify(**changed(calls=HistorySettings(requests=True))).status == "held"
