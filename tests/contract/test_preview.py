"""Previews: what they announce, what they do not know, what they leave behind: nothing."""

import pulumi
import pytest

from engine import StackMoved
from engine.options import Options
from tests.contract.engines import failing
from tests.contract.programs import nothing, thing
from tests.contract.resources import Thing


def test_a_preview_announces_what_the_update_then_does(engine, world, stack):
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
    announced = engine.preview(stack, second)

    assert announced.changes == {"same": 2, "update": 2, "replace": 1, "create": 1, "delete": 1}
    ops = {(step.op, step.urn.rsplit("::", 1)[-1]) for step in announced.steps}
    assert {
        ("update", "changed"),
        ("update", "user"),
        ("replace", "replaced"),
        ("create", "new"),
        ("delete", "gone"),
    } <= ops
    assert not world.called("create", "update", "delete")
    assert engine.export(stack) == before
    assert engine.up(stack, second).changes == announced.changes


def test_unknown_outputs_stay_unknown_in_a_preview(engine, stack):
    def program():
        a = Thing("a", computed=True)
        b = Thing("b", of=a.answer, id_of=a.id)
        b.id.apply(lambda _: Thing("only-in-an-update") and None)
        pulumi.export("answer", a.answer)

    announced = engine.preview(stack, program)

    assert announced.changes == {"create": 3}
    assert engine.up(stack, program).changes == {"create": 4}


def test_a_preview_of_an_absent_stack_leaves_no_trace(engine, world, stack):
    announced = engine.preview(stack, thing())

    assert announced.changes == {"create": 2}
    assert engine.stacks(stack.project) == []
    assert engine.outputs(stack).version == ""
    assert world.names == []


def test_a_preview_that_would_fail_fails(engine, stack):
    with failing("it is not allowed"):
        engine.preview(stack, thing(invalid=1))


def test_a_preview_can_refresh_first_and_forgets_it(engine, world, stack):
    engine.up(stack, thing(value=1))
    before = engine.export(stack)
    world.forget("a")

    announced = engine.preview(stack, thing(value=1), options=Options(refresh=True))

    assert announced.changes["create"] == 1
    assert engine.export(stack) == before


def test_a_preview_on_another_version_is_refused(engine, stack):
    engine.up(stack, thing())

    with pytest.raises(StackMoved):
        engine.preview(stack, nothing, expect="another")
