"""Operations on a part of a stack: targets, excludes, forced replacements."""

import pytest
from pulumi import ResourceOptions

from engine import StackRef
from engine.options import Options
from tests.automation.tables import cases
from tests.contract.engines import failing, recorded, state, urn
from tests.contract.programs import nothing
from tests.contract.resources import Thing
from tests.contract.world import World


def three(value):
    """`b` depends on `a`; `c` stands alone."""

    def program():
        a = Thing("a", value=value)
        Thing("b", value=value, opts=ResourceOptions(depends_on=[a]))
        Thing("c", value=value)

    return program


def values(world: World) -> dict[str, int]:
    return {outputs["name"]: outputs["value"] for outputs in world.resources.values()}


A, C = (urn(StackRef("proj", "dev"), name) for name in "ac")
DESTROY = None


@cases(
    only_targets=(three(2), Options(targets=(A,)), {"a": 2, "b": 1, "c": 1}),
    with_dependents=(three(2), Options(targets=(A,), target_dependents=True), {"a": 2, "b": 2, "c": 1}),
    patterns=(three(2), Options(targets=("**::b", "**::c")), {"a": 1, "b": 2, "c": 2}),
    excluded=(three(2), Options(excludes=(A,)), {"a": 1, "b": 2, "c": 2}),
    their_dependents=(three(2), Options(excludes=(A,), exclude_dependents=True), {"a": 1, "b": 1, "c": 2}),
    only_targets_are_deleted=(nothing, Options(targets=(C,)), {"a": 1, "b": 1}),
    excluded_ones_are_not=(nothing, Options(excludes=(C,)), {"c": 1}),
    only_targets_are_destroyed=(DESTROY, Options(targets=(C,)), {"a": 1, "b": 1}),
    excluded_ones_stay=(DESTROY, Options(excludes=(A,)), {"a": 1}),
)
def test_an_operation_changes_what_is_in_its_scope_and_records_no_more(
    program, options, left, engine, world, stack
):
    engine.up(stack, three(1))
    if program is DESTROY:
        engine.destroy(stack, options=options)
    else:
        engine.up(stack, program, options=options)
    on_record = {name: state(engine, stack, name)["inputs"]["value"] for name in recorded(engine, stack)}
    assert values(world) == on_record == left


def test_resources_outside_the_targets_are_not_created(engine, world, stack):
    engine.up(stack, three(1), options=Options(targets=(C,)))
    assert recorded(engine, stack) == world.names == ["c"]


@pytest.mark.parametrize("name", ["c", "c*"])
def test_a_resource_can_be_made_to_be_replaced(engine, world, stack, name):
    engine.up(stack, three(1))
    before = state(engine, stack, "c")["id"]

    result = engine.up(stack, three(1), options=Options(replace=(urn(stack, name),)))

    assert result.changes == {"same": 3, "replace": 1}
    assert [step.keys for step in result.steps if step.op == "replace"] == [("id",)]
    assert state(engine, stack, "c")["id"] != before
    assert world.names == ["a", "b", "c"]


def test_a_target_with_dependents_is_destroyed_only_with_them(engine, world, stack):
    engine.up(stack, three(1))
    with failing("--target-dependents"):
        engine.destroy(stack, options=Options(targets=(A,)))
    assert world.names == ["a", "b", "c"]

    engine.destroy(stack, options=Options(targets=(A,), target_dependents=True))

    assert recorded(engine, stack) == world.names == ["c"]


def test_only_targets_are_refreshed(engine, world, stack):
    engine.up(stack, three(1))
    world.edit("a", value=7)
    world.edit("c", value=7)

    engine.refresh(stack, options=Options(targets=(C,)))

    assert world.called("read") == ["c"]
    assert state(engine, stack, "a")["outputs"]["value"] == 1
    assert state(engine, stack, "c")["outputs"]["value"] == 7


def test_a_target_that_does_not_exist_fails_after_the_others(engine, world, stack):
    engine.up(stack, three(1))

    with failing("nobody"):
        engine.up(stack, three(2), options=Options(targets=(A, urn(stack, "nobody"))))
    assert values(world) == {"a": 2, "b": 1, "c": 1}
