"""Tests import, read, stack references and refresh."""

import pulumi
import pytest
from pulumi import ResourceOptions

from engine import StackRef, UpdateFailed
from engine.options import Options
from tests.contract.engines import recorded_names, state
from tests.contract.programs import thing, two
from tests.contract.resources import Thing


def test_imports_existing_resource(engine, world, stack):
    world.put("there", {"value": 1, "name": "there"})

    def program():
        Thing("a", opts=ResourceOptions(import_="there"), value=1)

    result = engine.up(stack, program)

    assert result.changes == {"create": 1, "import": 1}
    assert not world.called("create", "update")
    resource = state(engine, stack, "a")
    assert (resource["id"], resource["importID"], resource["inputs"]) == ("there", "there", {"value": 1})
    assert engine.up(stack, program).changes == {"same": 2}
    assert engine.up(stack, thing(value=1)).changes == {"same": 2}


def test_imported_stash_starts_empty(engine, stack):
    def program():
        stash = pulumi.Stash("kept", input=3, opts=ResourceOptions(import_="id"))
        pulumi.export("input", stash.input)
        pulumi.export("output", stash.output)

    expected = {"create": 1, "import": 1, "update": 1}
    assert engine.preview(stack, program).changes == expected
    assert engine.up(stack, program).changes == expected
    assert engine.up(stack, program).changes == {"same": 2}
    resource = state(engine, stack, "kept")
    assert (resource["id"], resource["inputs"]) == ("id", {"input": 3})
    assert resource["outputs"] == {"input": 3, "output": None}


def test_read_resource_is_never_deleted(engine, world, stack):
    world.put("there", {"value": 7, "name": "there"})

    def program():
        found = Thing("seen", ResourceOptions(id="there"))
        pulumi.export("value", found.name)
        Thing("b", of=found.id)

    result = engine.up(stack, program)
    read_again = engine.up(stack, program)

    assert result.outputs == {"value": "there"}
    assert result.changes["create"] == 2
    assert read_again.changes == {"same": 2}
    assert state(engine, stack, "seen")["external"] is True
    engine.destroy(stack)
    assert world.called("delete") == ["b"]
    assert "there" in world.resources


def test_preview_skips_read_with_new_dependency(engine, world, stack):
    def program():
        maker = Thing("maker")
        seen = Thing("seen", ResourceOptions(id="made", depends_on=[maker]))
        Thing("user", of=seen.id, first=seen.name)
        pulumi.export("name", seen.name)

    result = engine.preview(stack, program)
    assert (result.changes["create"], world.called("read")) == (3, [])

    with pytest.raises(UpdateFailed):
        engine.up(stack, program)
    world.put("made", {"name": "made"})
    assert engine.up(stack, program).outputs == {"name": "made"}
    assert engine.preview(stack, program).changes == {"same": 3}


def test_stack_reference_keeps_secrets_secret(engine, stack):
    other = StackRef(stack.project, "base")

    def base():
        pulumi.export("address", "10.0.0.1")
        pulumi.export("password", pulumi.Output.secret("hunter2"))

    def program():
        reference = pulumi.StackReference(f"organization/{other.project}/{other.name}")
        pulumi.export("address", reference.get_output("address"))
        pulumi.export("password", reference.get_output("password"))

    engine.up(other, base)
    result = engine.up(stack, program)

    assert result.outputs == {"address": "10.0.0.1", "password": "hunter2"}
    assert result.secret_names == {"password"}


def test_refresh_records_drift(engine, world, stack):
    engine.up(stack, thing(value=1))
    world.edit("a", value=5)

    result = engine.refresh(stack)

    assert result.changes["update"] == 1
    assert state(engine, stack, "a")["outputs"]["value"] == 5
    assert state(engine, stack, "a")["inputs"]["value"] == 5
    assert engine.up(stack, thing(value=1)).changes == {"same": 1, "update": 1}
    assert [outputs["value"] for outputs in world.resources.values()] == [1]


def test_refresh_removes_deleted_resources(engine, world, stack):
    engine.up(stack, two)
    world.forget("a")
    result = engine.refresh(stack)

    assert result.changes["delete"] == 1
    assert recorded_names(engine, stack) == ["b"]
    assert state(engine, stack, "b").get("dependencies", []) == []
    assert engine.up(stack, two).changes["create"] == 1
    assert world.names == ["a", "b"]


def test_refresh_without_drift_changes_nothing(engine, stack):
    engine.up(stack, thing(value=1))

    result = engine.refresh(stack)

    assert result.changes.get("same", 0) >= 1
    assert not {"update", "delete", "create"} & set(result.changes)


def test_an_update_can_refresh_first(engine, world, stack):
    engine.up(stack, thing(value=1))
    world.forget("a")

    engine.up(stack, thing(value=1), options=Options(refresh=True))

    assert world.names == ["a"]


def test_a_destroy_can_refresh_first(engine, world, stack):
    engine.up(stack, thing(value=1))
    world.forget("a")
    world.fail("delete", "a")

    engine.destroy(stack, options=Options(refresh=True))

    assert recorded_names(engine, stack) == []


def test_failed_refresh_keeps_state(engine, world, stack):
    engine.up(stack, thing(value=1))
    world.fail("read", "a")

    with pytest.raises(UpdateFailed):
        engine.refresh(stack)

    assert recorded_names(engine, stack) == ["a"]
