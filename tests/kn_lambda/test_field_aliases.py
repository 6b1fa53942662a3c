"""The documented names of function.yaml's fields mean the same as their wire names."""

import pytest
import yaml

from automation.errors import InvalidEvent
from automation.events.function_spec.aliases import DOCUMENTED_NAMES, WIRE_NAMES
from automation.specs.overrides import to_snake_case
from kn_lambda.project.function_checks import validate_locally
from tests.docs.specifications import parse_command
from tests.kn_lambda.cli_helpers import containing, json_response, write_files

DEPLOY = "deploy f --image registry.example/f:1 --no-wait"
UPDATED = json_response(status="updated", message="updated")
LOOP = {"answers": {"types": ["a.b"], "mayCircle": True}}
TRANSLATIONS = [
    ("emits: [a.b]", {"answers": ["a.b"]}),
    ("emits: [a.b], allowLoop: true", LOOP),
    ("emits: {types: [a.b], allowLoop: true}", LOOP),
    ("answers: [a.b], allow_loop: true", LOOP),
    ("answers: {types: [a.b], mayCircle: true}", LOOP),
    ("emits: null, answers: [a.b]", {"answers": ["a.b"]}),
    ("allowLoop: false", {}),
    ("history: false", {"calls": False}),
    ("history: {mask: [email]}", {"calls": {"mask": ["email"]}}),
    ("replayTest: true", {"try": True}),
]
MISTAKES = [
    ("emits: [a.b], answers: [a.b]", "spec.answers: answers is another name for emits; remove one of them"),
    ("history: false, calls: true", "spec.calls: calls is another name for history"),
    ("replayTest: true, try: true", "spec.try: try is another name for replayTest"),
    (
        "emits: {types: [a.b], mayCircle: true}, allowLoop: true",
        "spec.emits.mayCircle: emits.mayCircle is another name for allowLoop",
    ),
    ("allowLoop: true", "spec.allowLoop: requires emits"),
    ("emits: [a.b], allowLoop: often", 'spec.allowLoop: "often" is not allowed; allowed: true or false'),
]


def parse_update(spec, **data):
    return parse_command("service.update", {"name": "shop/f", "spec": spec, **data})


def sent_data(server):
    return server.asked("POST")[-1].json()["data"]


def test_name_tables_agree():
    assert {to_snake_case(name): wire_name for wire_name, name in DOCUMENTED_NAMES.items()} == WIRE_NAMES


@pytest.mark.parametrize(("text", "wire_spec"), TRANSLATIONS)
def test_cli_sends_only_wire_names(text, wire_spec, cli, server):
    write_files("f", {"function.yaml": f"spec: {{{text}}}"})

    assert cli(DEPLOY, UPDATED).status == 0

    data = sent_data(server)
    assert data["layers"]["file"] == wire_spec
    assert data["spec"] == {**wire_spec, "source": data["spec"]["source"]}


@pytest.mark.parametrize(("text", "wire_spec"), TRANSLATIONS)
def test_control_plane_accepts_both_names(text, wire_spec):
    spec = yaml.safe_load(f"{{{text}}}")

    assert parse_update(spec) == parse_update(wire_spec)
    # An earlier CLI passes the names of function.yaml on, also in `layers`.
    assert parse_update(spec, layers={"file": spec}) == parse_update(wire_spec, layers={"file": wire_spec})


@pytest.mark.parametrize(("text", "problem"), MISTAKES)
def test_mistake_is_rejected_by_cli_and_control_plane(text, problem, cli, server):
    write_files("f", {"function.yaml": f"spec:\n  {{{text}}}"})

    result = cli(DEPLOY)

    assert result.status == 2
    assert result.err == containing(f"f/function.yaml:2: {problem}")
    assert not server.asked("POST")
    with pytest.raises(InvalidEvent, match=problem):
        parse_update(yaml.safe_load(f"{{{text}}}"))


def test_stage_overrides_field_under_its_other_name(cli, server):
    text = "spec: {answers: [old], calls: false}\nstages: {production: {emits: [a.b], allowLoop: true}}"
    write_files("f", {"function.yaml": text})

    cli(DEPLOY, UPDATED)

    assert sent_data(server)["layers"]["file"] == {**LOOP, "calls": False}


@pytest.mark.parametrize("name", ["history", "calls"])
def test_problem_has_name_that_the_file_uses(name, cli, here):
    write_files("f", {"function.yaml": f"spec:\n  {name}:\n    mask: 5"})
    rejection = json_response(400, error="spec.calls.mask: 5 is not allowed")
    expected = containing(f"function.yaml:3: spec.{name}.mask: 5 is not allowed…example: history: {{mask:")

    assert cli(DEPLOY, rejection).err == expected
    assert validate_locally(here / "f") == [expected]


def test_typo_gets_documented_name_from_earlier_control_plane(cli):
    write_files("f", {"function.yaml": "spec:\n  emit: [a.b]"})
    rejection = json_response(400, error="spec.emit: unknown field; allowed: source, answers, calls")

    assert cli(DEPLOY, rejection).err == containing("did you mean emits?")
