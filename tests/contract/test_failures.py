"""Tests the state after provider and program failures, and the next update."""

import pulumi
import pytest

from engine import UpdateFailed
from engine.options import Options
from tests.automation.tables import cases
from tests.contract.engines import expect_failure, pending_operations, recorded_names, state, urn
from tests.contract.programs import thing, two
from tests.contract.resources import Thing


def test_failed_create_records_nothing(engine, world, stack):
    world.fail("create", "b", "quota exceeded")

    def program():
        a = Thing("a")
        b = Thing("b", of=a.id)
        Thing("c", of=b.id)

    with pytest.raises(UpdateFailed, match="quota exceeded") as caught:
        engine.up(stack, program)

    assert any("quota exceeded" in text for text in caught.value.diagnostics)
    assert recorded_names(engine, stack) == world.names == ["a"]
    assert pending_operations(engine, stack) == []
    assert engine.history(stack)[0]["result"] == "failed"

    world.heal()
    assert engine.up(stack, program).changes == {"same": 2, "create": 2}


def test_failed_update_keeps_old_resource(engine, world, stack):
    engine.up(stack, thing(value=1))
    world.fail("update", "a")

    with pytest.raises(UpdateFailed):
        engine.up(stack, thing(value=2))

    assert state(engine, stack, "a")["inputs"] == {"value": 1}
    world.heal()
    assert engine.up(stack, thing(value=2)).changes == {"same": 1, "update": 1}


def test_failed_delete_keeps_resource_in_state(engine, world, stack):
    engine.up(stack, two)
    world.fail("delete", "b")
    with pytest.raises(UpdateFailed):
        engine.destroy(stack)

    assert recorded_names(engine, stack) == ["a", "b"]
    world.heal()
    engine.destroy(stack)
    assert world.names == []


def test_unready_create_is_recorded_and_retried(engine, world, stack):
    world.fail_partially("create", "a", "still starting")
    with pytest.raises(UpdateFailed, match="still starting"):
        engine.up(stack, thing(value=1))

    assert state(engine, stack, "a")["initErrors"] == ["still starting"]
    assert state(engine, stack, "a")["outputs"]["value"] == 1
    world.heal()
    result = engine.up(stack, thing(value=1))

    assert result.changes == {"same": 1, "update": 1}
    assert "initErrors" not in state(engine, stack, "a")
    assert world.names == ["a"]


def test_unready_update_keeps_old_inputs(engine, world, stack):
    engine.up(stack, thing(value=1))
    world.fail_partially("update", "a", "still starting")
    with pytest.raises(UpdateFailed, match="still starting"):
        engine.up(stack, thing(value=2))

    resource = state(engine, stack, "a")
    assert (resource["inputs"]["value"], resource["outputs"]["value"]) == (1, 2)
    assert resource["initErrors"] == ["still starting"]
    world.heal()
    assert engine.up(stack, thing(value=2)).changes == {"same": 1, "update": 1}


def test_failing_program_deletes_nothing(engine, world, stack):
    engine.up(stack, lambda: Thing("old") and None)

    def program():
        made = Thing("a")
        made.id.apply(lambda _: pulumi.log.info("made"))
        raise ValueError("no such customer")

    with expect_failure("no such customer"):
        engine.up(stack, program)
    assert "old" in recorded_names(engine, stack)
    assert not world.called("delete")


def test_failed_update_keeps_old_outputs(engine, world, stack):
    def first():
        pulumi.export("plain", "one")
        pulumi.export("gone", "old")
        Thing("a", value=1)

    def second():
        pulumi.export("plain", "two")
        Thing("a", value=2)

    engine.up(stack, first)
    world.fail("update", "a")
    with pytest.raises(UpdateFailed):
        engine.up(stack, second)

    values = engine.outputs(stack).values
    assert values["gone"] == "old"


def test_continue_on_error_creates_independent_resources(engine, world, stack):
    world.fail("create", "bad")

    def program():
        bad = Thing("bad")
        Thing("dependent", of=bad.id)
        Thing("good", of=Thing("root").id)

    with pytest.raises(UpdateFailed, match="it broke"):
        engine.up(stack, program, options=Options(continue_on_error=True))

    assert recorded_names(engine, stack) == world.names == ["good", "root"]
    world.heal()
    assert engine.up(stack, program).changes == {"same": 3, "create": 2}


def test_continue_on_error_drops_resources_from_failed_apply(engine, world, stack):
    """The program cannot register the resource, and the state has no dependency on the failed one."""

    def program(value: int):
        def run():
            a = Thing("a", value=value)
            a.name.apply(lambda name: Thing("inner", value=1) and None)

        return run

    engine.up(stack, program(1))
    world.fail("update", "a")

    with pytest.raises(UpdateFailed, match="it broke"):
        engine.up(stack, program(2), options=Options(continue_on_error=True))

    assert recorded_names(engine, stack) == world.names == ["a"]
    world.heal()
    assert engine.up(stack, program(2)).changes == {"same": 1, "update": 1, "create": 1}


def test_continue_on_error_deletes_independent_resources(engine, world, stack):
    def program():
        for name in ("a", "b"):
            Thing(f"{name}2", of=Thing(name).id)

    engine.up(stack, program)
    world.fail("delete", "a2")
    with pytest.raises(UpdateFailed, match="it broke"):
        engine.destroy(stack, options=Options(continue_on_error=True))

    assert recorded_names(engine, stack) == ["a", "a2"]
    assert urn(stack, "a2") in {item.urn for item in engine.resources(stack)}


def program_with_failing_invoke():
    pulumi.runtime.invoke("testbed:index:sum", {"fail": True})
    Thing("a")


@cases(
    a_refused_input=(thing(invalid=1), ["it is not allowed", "invalid"]),
    a_failed_invoke=(program_with_failing_invoke, ["no such thing"]),
    an_import_of_nothing=(thing(opts={"import_": "nowhere"}), ["nowhere", "does not exist"]),
    a_read_of_nothing=(thing(opts={"id": "nowhere"}), ["nowhere"]),
)
def test_invalid_program_creates_nothing(program, texts, engine, world, stack):
    with expect_failure(*texts):
        engine.up(stack, program)

    assert recorded_names(engine, stack) == world.names == []


def test_rejects_duplicate_resource_names(engine, stack):
    with expect_failure("uplicate", "::a"):
        engine.up(stack, lambda: Thing("a") and Thing("a") and None)
