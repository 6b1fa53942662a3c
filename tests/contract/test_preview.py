"""Tests that previews predict updates and change nothing."""

import pulumi
import pytest

from engine import StackMoved
from engine.options import Options
from tests.contract.engines import expect_failure
from tests.contract.programs import nothing, thing
from tests.contract.resources import Thing


def test_preview_matches_update(engine, world, stack):
    def first():
        for name in ("same", "gone"):
            Thing(name, value=1)
        Thing("changed", value=1)
        Thing("user", of=Thing("replaced", forced=1).id)

    def second():
        Thing("same", value=1)
        Thing("changed", value=2)
        Thing("user", of=Thing("replaced", forced=2).id)
        Thing("new")

    engine.up(stack, first)
    before = engine.export(stack)
    world.forget_calls()
    preview = engine.preview(stack, second)

    assert preview.changes == {"same": 2, "update": 2, "replace": 1, "create": 1, "delete": 1}
    ops = {(step.op, step.urn.rsplit("::", 1)[-1]) for step in preview.steps}
    assert {
        ("update", "changed"),
        ("update", "user"),
        ("replace", "replaced"),
        ("create", "new"),
        ("delete", "gone"),
    } <= ops
    assert not world.called("create", "update", "delete")
    assert engine.export(stack) == before
    assert engine.up(stack, second).changes == preview.changes


def test_unknown_outputs_stay_unknown(engine, stack):
    def program():
        a = Thing("a", computed=True)
        b = Thing("b", of=a.answer, id_of=a.id)
        b.id.apply(lambda _: Thing("only-in-an-update") and None)
        pulumi.export("answer", a.answer)

    preview = engine.preview(stack, program)

    assert preview.changes == {"create": 3}
    assert engine.up(stack, program).changes == {"create": 4}


def test_preview_does_not_create_stack(engine, world, stack):
    preview = engine.preview(stack, thing())

    assert preview.changes == {"create": 2}
    assert engine.stacks(stack.project) == []
    assert engine.outputs(stack).version == ""
    assert world.names == []


def test_preview_fails_on_invalid_input(engine, stack):
    with expect_failure("it is not allowed"):
        engine.preview(stack, thing(invalid=1))


def test_preview_refresh_is_not_saved(engine, world, stack):
    engine.up(stack, thing(value=1))
    before = engine.export(stack)
    world.forget("a")

    preview = engine.preview(stack, thing(value=1), options=Options(refresh=True))

    assert preview.changes["create"] == 1
    assert engine.export(stack) == before


@pytest.mark.parametrize("operation", ["refresh", "destroy"])
def test_preview_only_changes_nothing(operation, engine, world, stack):
    engine.up(stack, thing(value=1))
    world.edit("a", value=5)
    before = engine.export(stack)

    result = getattr(engine, operation)(stack, options=Options(preview_only=True))

    assert {"refresh": "update", "destroy": "delete"}[operation] in result.changes
    assert (engine.export(stack), len(world.resources)) == (before, 1)


def test_preview_rejects_stale_version(engine, stack):
    engine.up(stack, thing())

    with pytest.raises(StackMoved):
        engine.preview(stack, nothing, expect="another")
