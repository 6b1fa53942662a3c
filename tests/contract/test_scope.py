"""Tests operations on part of a stack: targets, excludes and forced replacements."""

import pytest
from pulumi import ResourceOptions

from engine import StackRef
from engine.options import Options
from tests.automation.tables import cases
from tests.contract.engines import expect_failure, recorded_names, state, urn
from tests.contract.fake_cloud import FakeCloud
from tests.contract.programs import nothing
from tests.contract.resources import Thing


def three_resources(value):
    """`b` depends on `a`; `c` stands alone."""

    def program():
        a = Thing("a", value=value)
        Thing("b", value=value, opts=ResourceOptions(depends_on=[a]))
        Thing("c", value=value)

    return program


def values(world: FakeCloud) -> dict[str, int]:
    return {outputs["name"]: outputs["value"] for outputs in world.resources.values()}


A, C = (urn(StackRef("proj", "dev"), name) for name in "ac")
DESTROY = None


@cases(
    only_targets=(three_resources(2), Options(targets=(A,)), {"a": 2, "b": 1, "c": 1}),
    with_dependents=(
        three_resources(2),
        Options(targets=(A,), target_dependents=True),
        {"a": 2, "b": 2, "c": 1},
    ),
    patterns=(three_resources(2), Options(targets=("**::b", "**::c")), {"a": 1, "b": 2, "c": 2}),
    excluded=(three_resources(2), Options(excludes=(A,)), {"a": 1, "b": 2, "c": 2}),
    their_dependents=(
        three_resources(2),
        Options(excludes=(A,), exclude_dependents=True),
        {"a": 1, "b": 1, "c": 2},
    ),
    only_targets_are_deleted=(nothing, Options(targets=(C,)), {"a": 1, "b": 1}),
    excluded_ones_are_not=(nothing, Options(excludes=(C,)), {"c": 1}),
    only_targets_are_destroyed=(DESTROY, Options(targets=(C,)), {"a": 1, "b": 1}),
    excluded_ones_stay=(DESTROY, Options(excludes=(A,)), {"a": 1}),
)
def test_operation_changes_only_its_scope(program, options, left, engine, world, stack):
    engine.up(stack, three_resources(1))
    if program is DESTROY:
        engine.destroy(stack, options=options)
    else:
        engine.up(stack, program, options=options)
    in_state = {name: state(engine, stack, name)["inputs"]["value"] for name in recorded_names(engine, stack)}
    assert values(world) == in_state == left


def test_creates_only_targets(engine, world, stack):
    engine.up(stack, three_resources(1), options=Options(targets=(C,)))
    assert recorded_names(engine, stack) == world.names == ["c"]


@pytest.mark.parametrize("name", ["c", "c*"])
def test_replace_option_forces_replacement(engine, world, stack, name):
    engine.up(stack, three_resources(1))
    before = state(engine, stack, "c")["id"]

    result = engine.up(stack, three_resources(1), options=Options(replace=(urn(stack, name),)))

    assert result.changes == {"same": 3, "replace": 1}
    assert [step.keys for step in result.steps if step.op == "replace"] == [("id",)]
    assert state(engine, stack, "c")["id"] != before
    assert world.names == ["a", "b", "c"]


def test_destroying_target_requires_target_dependents(engine, world, stack):
    engine.up(stack, three_resources(1))
    with expect_failure("--target-dependents"):
        engine.destroy(stack, options=Options(targets=(A,)))
    assert world.names == ["a", "b", "c"]

    engine.destroy(stack, options=Options(targets=(A,), target_dependents=True))

    assert recorded_names(engine, stack) == world.names == ["c"]


def test_only_targets_are_refreshed(engine, world, stack):
    engine.up(stack, three_resources(1))
    world.edit("a", value=7)
    world.edit("c", value=7)

    engine.refresh(stack, options=Options(targets=(C,)))

    assert world.called("read") == ["c"]
    assert state(engine, stack, "a")["outputs"]["value"] == 1
    assert state(engine, stack, "c")["outputs"]["value"] == 7


def test_unknown_target_fails_after_other_targets(engine, world, stack):
    engine.up(stack, three_resources(1))

    with expect_failure("nobody"):
        engine.up(stack, three_resources(2), options=Options(targets=(A, urn(stack, "nobody"))))
    assert values(world) == {"a": 2, "b": 1, "c": 1}
