"""Tests how resources are created, updated, replaced and deleted."""

from concurrent.futures import ThreadPoolExecutor

import pulumi
import pytest

from engine import UpdateFailed
from tests.automation.tables import cases
from tests.contract.engines import name_of, pending_operations, recorded_names, state, states
from tests.contract.programs import nothing, thing, two
from tests.contract.resources import Cloud, Group, Thing


def test_second_update_changes_nothing(engine, world, stack):
    def program():
        first = Thing("a", value=1, computed=True)
        Thing("b", of=first.answer)
        pulumi.export("answer", first.answer)

    created = engine.up(stack, program)
    world.forget_calls()
    again = engine.up(stack, program)

    assert created.changes == {"create": 3}
    assert created.outputs == again.outputs == {"answer": "42"}
    assert again.changes == {"same": 3}
    assert world.names == ["a", "b"]
    assert not world.called("create", "update", "delete", "read")


def test_values_of_all_types_round_trip(engine, world, stack):
    values = {"text": "ü", "none": None, "yes": True, "number": 1.5, "whole": 3}
    values |= {"list": [1, [2]], "map": {"a": {}}}

    def program():
        thing = Thing("a", values=values)
        pulumi.export("values", thing.name.apply(lambda _: values))

    result = engine.up(stack, program)

    [outputs] = world.resources.values()
    assert {**outputs["values"], "none": None} == values
    assert {**result.outputs["values"], "none": None} == values
    assert engine.up(stack, program).changes == {"same": 2}


def test_a_changed_input_updates_in_place(engine, world, stack):
    engine.up(stack, thing(value=1))
    before = state(engine, stack, "a")

    result = engine.up(stack, thing(value=2))

    after = state(engine, stack, "a")
    assert result.changes == {"same": 1, "update": 1}
    assert (after["id"], after["created"]) == (before["id"], before["created"])
    assert after["modified"] != before["modified"]
    assert world.resources[after["id"]]["value"] == 2
    [step] = [step for step in result.steps if step.op == "update"]
    assert (step.diffs, step.old_inputs, step.new_inputs) == (("value",), {"value": 1}, {"value": 2})


def test_engine_diffs_when_provider_diff_is_unknown(engine, stack):
    """Python treats 1 and True as equal, but a provider does not."""
    engine.up(stack, thing(untold=True, value=1))

    assert engine.up(stack, thing(untold=True, value=1)).changes == {"same": 2}
    for changed in (True, 2):
        result = engine.up(stack, thing(untold=True, value=changed))
        assert result.changes == {"same": 1, "update": 1}


@cases(
    as_a_rule=("forced", None, ["create", "delete"]),
    the_provider_deletes_first=("first", None, ["delete", "create"]),
    the_program_deletes_first=("forced", True, ["delete", "create"]),
    whatever_the_provider_says=("first", False, ["create", "delete"]),
)
def test_replacement_order(key, deletes_first, order, engine, world, stack):
    for value in (1, 2):
        world.forget_calls()
        result = engine.up(stack, thing(**{key: value}, opts={"delete_before_replace": deletes_first}))

    assert (result.changes, recorded_names(engine, stack)) == ({"same": 1, "replace": 1}, ["a"])
    assert [call["call"] for call in world.calls("create", "delete")] == order
    assert [outputs[key] for outputs in world.resources.values()] == [2]
    assert {step.op for step in result.steps} == {"same", "create-replacement", "replace", "delete-replaced"}
    assert [step.keys for step in result.steps if step.op == "replace"] == [(key,)]


def test_delete_before_replace_replaces_dependents(engine, world, stack):
    def program(value):
        def declare():
            a = Thing("a", first=value)
            b = Thing("b", forced=a.id)
            Thing("c", of=b.name)
            Thing("d")

        return declare

    engine.up(stack, program(1))
    world.forget_calls()
    result = engine.up(stack, program(2))

    assert result.changes == {"same": 3, "replace": 2}
    order = [f"{call['call']} {call['name']}" for call in world.calls("create", "delete")]
    assert order == ["delete b", "delete a", "create a", "create b"]


def test_deletes_dependents_first(engine, world, stack):
    def program():
        a = Thing("a")
        b = Thing("b", of=a.id)
        Thing("c", opts=pulumi.ResourceOptions(depends_on=[b]))
        group = Group("g", opts=pulumi.ResourceOptions(depends_on=[b]))
        Thing("d", opts=pulumi.ResourceOptions(parent=group))

    engine.up(stack, program)
    result = engine.up(stack, nothing)

    deleted = world.called("delete")
    assert result.changes == {"same": 1, "delete": 5}
    assert set(deleted[:2]) == {"c", "d"}
    assert deleted[2:] == ["b", "a"]
    assert world.names == []
    assert [item["type"] for item in states(engine, stack)] == ["pulumi:pulumi:Stack"]


def test_independent_deletes_run_concurrently(engine, world, stack):
    def program():
        base = Thing("base")
        Thing("left", of=base.id)
        Thing("right", of=base.id)

    engine.up(stack, program)
    for name in ("left", "right"):
        world.hang("delete", name)
    with ThreadPoolExecutor(1) as pool:
        destroy = pool.submit(engine.destroy, stack)
        world.wait_for("delete", "left")
        world.wait_for("delete", "right")
        world.release("delete", "left")
        world.release("delete", "right")
        destroy.result()

    assert world.called("delete")[2:] == ["base"]
    assert world.names == []


def test_later_update_deletes_replaced_resource(engine, world, stack):
    engine.up(stack, thing(forced=1))
    world.fail("delete", "a")
    with pytest.raises(UpdateFailed, match="it broke"):
        engine.up(stack, thing(forced=2))
    delete_flags = [bool(item.get("delete")) for item in states(engine, stack) if name_of(item) == "a"]
    assert delete_flags == [False, True]
    assert world.names == ["a", "a"]

    world.heal()
    result = engine.up(stack, thing(forced=2))

    assert result.changes == {"same": 2}
    assert recorded_names(engine, stack) == ["a"]
    assert [outputs["forced"] for outputs in world.resources.values()] == [2]


def test_failed_delete_before_replace_is_resumed(engine, world, stack):
    engine.up(stack, thing(first=1))
    world.fail("create", "a")
    with pytest.raises(UpdateFailed):
        engine.up(stack, thing(first=2))
    assert state(engine, stack, "a")["pendingReplacement"]
    assert world.names == []

    world.heal()
    engine.up(stack, thing(first=2))

    assert "pendingReplacement" not in state(engine, stack, "a")
    assert world.names == ["a"]
    assert pending_operations(engine, stack) == []


def test_generated_inputs_last_until_replacement(engine, world, stack):
    engine.up(stack, thing(autonamed=True))
    [first] = world.resources.values()

    same = engine.up(stack, thing(autonamed=True))
    engine.up(stack, thing(autonamed=True, forced=1))

    [second] = world.resources.values()
    assert same.changes == {"same": 2}
    assert len(first["kept"]) == 8
    assert second["kept"] != first["kept"]


def test_components_have_children_and_outputs(engine, stack):
    def program(value):
        def declare():
            group = Group("g", size=value)
            Thing("a", opts=pulumi.ResourceOptions(parent=group))

        return declare

    engine.up(stack, program(1))
    result = engine.up(stack, program(2))

    child = state(engine, stack, "a")
    assert result.changes == {"same": 3}
    assert state(engine, stack, "g")["outputs"] == {"size": 2}
    assert child["parent"].endswith("::testbed:index:Group::g")
    assert "::testbed:index:Group$testbed:index:Thing::" in child["urn"]


def test_explicit_providers_have_separate_config(engine, stack):
    def program():
        for region in ("north", "south"):
            cloud = Cloud(region, region=region)
            response = pulumi.runtime.invoke(
                "testbed:index:sum", {"numbers": [1, 2]}, pulumi.InvokeOptions(provider=cloud)
            )
            pulumi.export(region, [response.value["sum"], response.value["region"]])
            Thing(f"in-{region}", opts=pulumi.ResourceOptions(provider=cloud))

    result = engine.up(stack, program)

    assert result.outputs == {"north": [3, "north"], "south": [3, "south"]}
    assert engine.up(stack, program).changes == {"same": 5}
    assert state(engine, stack, "in-north")["provider"].startswith(state(engine, stack, "north")["urn"])


def test_replacing_provider_replaces_its_resources(engine, world, stack):
    def program(region):
        def declare():
            Thing("a", opts=pulumi.ResourceOptions(provider=Cloud("cloud", region=region)))

        return declare

    engine.up(stack, program("north"))
    result = engine.up(stack, program("south"))

    assert result.changes == {"same": 1, "replace": 2}
    assert world.names == ["a"]


def test_destroy_leaves_an_empty_stack(engine, world, stack):
    engine.up(stack, two)
    result = engine.destroy(stack)
    again = engine.destroy(stack)

    assert result.changes == {"delete": 3}
    assert world.called("delete") == ["b", "a"]
    assert again.changes == {}
    assert states(engine, stack) == []
    assert engine.outputs(stack).values == {}
    assert stack.name in engine.stacks(stack.project)
