"""Tests resource options, such as protect, retainOnDelete, ignoreChanges and aliases."""

import pulumi
import pytest
from pulumi import Alias, CustomTimeouts, ResourceOptions

from engine import UpdateFailed
from tests.contract.engines import name_of, recorded_names, state, states, urn
from tests.contract.programs import nothing, thing
from tests.contract.resources import Group, Thing


def test_protect_prevents_delete_and_replace(engine, world, stack):
    def program():
        Thing("a", ResourceOptions(protect=True), forced=1)
        Thing("b")

    engine.up(stack, program)
    world.forget_calls()
    for change in (nothing, thing(forced=2, opts={"protect": True})):
        with pytest.raises(UpdateFailed, match="protect"):
            engine.up(stack, change)
    with pytest.raises(UpdateFailed, match="protect"):
        engine.destroy(stack)

    assert recorded_names(engine, stack) == world.names == ["a"]
    assert world.called("create", "delete") == ["b"]
    engine.up(stack, thing(forced=1, opts={"protect": False}))
    engine.destroy(stack)
    assert world.names == []


def test_retained_resource_is_never_deleted(engine, world, stack):
    for forced in (1, 2):
        engine.up(stack, thing(forced=forced, opts={"retain_on_delete": True}))
    assert (recorded_names(engine, stack), world.names) == (["a"], ["a", "a"])

    assert engine.up(stack, nothing).changes == {"same": 1, "delete": 1}
    assert (recorded_names(engine, stack), world.names, world.called("delete")) == ([], ["a", "a"], [])


def test_deleted_with_skips_delete_call(engine, world, stack):
    def program():
        a = Thing("a")
        Thing("b", opts=ResourceOptions(deleted_with=a))

    engine.up(stack, program)
    engine.up(stack, nothing)

    assert world.called("delete") == ["a"]
    assert recorded_names(engine, stack) == []


def test_ignored_changes_keep_the_old_value(engine, stack):
    ignoring = {"ignore_changes": ["value", "map.inner"]}
    engine.up(stack, thing(value=1, map={"inner": 1, "other": 1}, opts=ignoring))

    same = engine.up(stack, thing(value=2, map={"inner": 2, "other": 1}, opts=ignoring))
    changed = engine.up(stack, thing(value=2, map={"inner": 2, "other": 2}, opts=ignoring))

    assert same.changes == {"same": 2}
    assert changed.changes == {"same": 1, "update": 1}
    assert state(engine, stack, "a")["inputs"] == {"value": 1, "map": {"inner": 1, "other": 2}}


def test_replace_on_changes_forces_replacement(engine, stack):
    replacing = {"replace_on_changes": ["value"]}
    engine.up(stack, thing(value=1, other=1, opts=replacing))

    updated = engine.up(stack, thing(value=1, other=2, opts=replacing))
    replaced = engine.up(stack, thing(value=2, other=2, opts=replacing))
    by_any = engine.up(stack, thing(value=2, other=3, opts={"replace_on_changes": ["*"]}))

    assert updated.changes == {"same": 1, "update": 1}
    assert replaced.changes == by_any.changes == {"same": 1, "replace": 1}


@pytest.mark.parametrize(
    "alias", [Alias(name="old"), "urn:pulumi:dev::proj::testbed:index:Thing::old"], ids=["name", "URN"]
)
def test_alias_renames_resource(engine, world, stack, alias):
    engine.up(stack, lambda: Thing("old", value=1) and None)
    world.forget_calls()

    result = engine.up(stack, lambda: Thing("new", ResourceOptions(aliases=[alias]), value=1) and None)

    assert result.changes == {"same": 2}
    assert recorded_names(engine, stack) == ["new"]
    assert not world.called("create", "delete", "update")


def test_children_follow_a_renamed_parent(engine, stack):
    def program(name, *aliases):
        def declare():
            group = Group(name, opts=ResourceOptions(aliases=list(aliases)))
            Thing(f"{name}-child", opts=ResourceOptions(parent=group))
            Thing("other", opts=ResourceOptions(parent=group))

        return declare

    engine.up(stack, program("old"))
    result = engine.up(stack, program("new", Alias(name="old")))

    assert result.changes == {"same": 4}
    assert recorded_names(engine, stack) == ["new", "new-child", "other"]
    assert state(engine, stack, "new-child")["parent"] == state(engine, stack, "new")["urn"]


def test_resource_can_move_under_parent(engine, world, stack):
    engine.up(stack, thing())

    def program():
        group = Group("g")
        Thing("a", opts=ResourceOptions(parent=group, aliases=[Alias(parent=pulumi.ROOT_STACK_RESOURCE)]))

    result = engine.up(stack, program)

    assert result.changes == {"create": 1, "same": 2}
    assert world.names == ["a"]


def test_depends_on_is_awaited_and_recorded(engine, world, stack):
    def program():
        a = Thing("a")
        group = Group("g")
        inner = Thing("inner", opts=ResourceOptions(parent=group, depends_on=[a]))
        Thing("b", opts=ResourceOptions(depends_on=[group, inner]))

    engine.up(stack, program)

    assert world.called("create") == ["a", "inner", "b"]
    assert state(engine, stack, "a")["urn"] in state(engine, stack, "inner")["dependencies"]
    assert state(engine, stack, "inner")["urn"] in state(engine, stack, "b")["dependencies"]
    order = [name_of(item) for item in states(engine, stack)]
    assert order.index("a") < order.index("inner") < order.index("b")


def test_records_property_dependencies(engine, stack):
    def program():
        first, second = Thing("first"), Thing("second")
        Thing("a", of=second.id, plain=1, opts=ResourceOptions(depends_on=[first]))

    engine.up(stack, program)

    resource = state(engine, stack, "a")
    assert sorted(resource["dependencies"]) == [urn(stack, "first"), urn(stack, "second")]
    assert resource["propertyDependencies"] == {"of": [urn(stack, "second")], "plain": []}


def test_timeouts_reach_provider_in_seconds(engine, world, stack):
    timeouts = {"custom_timeouts": CustomTimeouts(create="1h30m", update="30s", delete="500ms", read="2m")}
    engine.up(stack, thing(value=1, opts=timeouts))
    engine.up(stack, thing(value=2, opts=timeouts))
    recorded_timeouts = state(engine, stack, "a")["customTimeouts"]
    engine.refresh(stack)
    engine.destroy(stack)

    calls = world.calls("create", "update", "read", "delete")
    assert [(call["call"], call["timeout"]) for call in calls] == [
        ("create", 5400),
        ("update", 30),
        ("read", 120),
        ("delete", 0.5),
    ]
    assert recorded_timeouts == {"create": 5400, "update": 30, "delete": 0.5, "read": 120}


def test_children_inherit_protect_and_retain(engine, stack):
    def program():
        group = Group("g", opts=ResourceOptions(protect=True, retain_on_delete=True))
        Thing("a", opts=ResourceOptions(parent=group))

    engine.up(stack, program)

    child = state(engine, stack, "a")
    assert child["protect"] is True
    assert child["retainOnDelete"] is True
