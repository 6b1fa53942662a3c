"""State, diagnostics and recovery after a failed step."""

import threading
from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, StackRef, UpdateFailed
from engine.provider import OutcomeUnknown, Properties
from engine.tests.fake import FakeCloud, Thing, World
from tests.support import states

Options = pulumi.ResourceOptions


def things(**named: Properties) -> Any:
    """Return a program with independent resources of these names and inputs."""

    def program() -> None:
        for name, props in named.items():
            Thing(name, **props)

    return program


def test_failed_create_is_retried_by_next_update(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    world.fail("create", "a", "quota exceeded")

    with pytest.raises(UpdateFailed) as failure:
        engine.up(stack, things(a={}))

    assert failure.value.diagnostics == ("urn:pulumi:dev::proj::fake:index:Thing::a: quota exceeded",)
    assert states.names(root, stack) == ["proj-dev", "default"]
    assert "pending_operations" not in states.latest(root, stack)

    world.clear_faults()
    assert engine.up(stack, things(a={})).changes == {"same": 1, "create": 1}


def test_running_steps_finish_after_failure(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    started, resume = world.hang("create", "slow")

    def broken(_: str, __: Properties) -> None:
        assert started.wait(20)
        threading.Timer(0.05, resume.set).start()
        raise RuntimeError("the wire was cut")

    world.faults["create", "broken"] = broken

    with pytest.raises(UpdateFailed, match="the wire was cut"):
        engine.up(stack, things(slow={}, broken={}))

    assert states.named(root, stack, "slow")["id"] in world.resources


def test_a_failed_update_keeps_the_old_entry(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    engine.up(stack, things(a={"size": 1}))
    before = states.named(root, stack, "a")
    world.fail("update", "a")

    with pytest.raises(UpdateFailed):
        engine.up(stack, things(a={"size": 2}))

    assert states.named(root, stack, "a") == before


def test_no_deletes_after_a_failure(engine: Engine, stack: StackRef, world: World) -> None:
    engine.up(stack, things(a={}, old={}))
    world.fail("create", "new")

    with pytest.raises(UpdateFailed):
        engine.up(stack, things(a={}, new={}))

    assert world.names("delete") == []


def test_unexpected_error_leaves_pending_operation(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    """The resource may or may not exist.

    The next run warns and continues. The pending operation stays until it is cleared.
    """

    def explode(_: str, __: Properties) -> None:
        raise ValueError("not a provider's error")

    world.faults["create", "a"] = explode
    with pytest.raises(UpdateFailed, match="not a provider's error"):
        engine.up(stack, things(a={}))
    [pending] = states.latest(root, stack)["pending_operations"]
    assert (pending["type"], pending["resource"]["urn"].split("::")[-1]) == ("creating", "a")
    assert "id" not in pending["resource"]

    world.clear_faults()
    events: list[dict[str, Any]] = []
    engine.up(stack, things(a={}), on_event=events.append)
    warnings = [event["diagnosticEvent"]["message"] for event in events if "diagnosticEvent" in event]
    assert any("1 pending operations" in text for text in warnings)
    assert len(states.latest(root, stack)["pending_operations"]) == 1

    engine.refresh(stack)
    assert len(states.latest(root, stack)["pending_operations"]) == 1
    engine.refresh(stack, clear_pending_creates=True)
    assert "pending_operations" not in states.latest(root, stack)


def test_invalid_inputs_are_reported_per_property(engine: Engine, stack: StackRef, world: World) -> None:
    with pytest.raises(UpdateFailed) as failure:
        engine.up(stack, things(a={"invalid": 1}))

    [text] = failure.value.diagnostics
    assert "Thing resource 'a' has a problem: it is not allowed. Examine values at 'a.invalid'." in text
    assert world.names("create") == []


def test_retries_deleting_replaced_resource(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    engine.up(stack, things(a={"forced": 1}))
    world.fail("delete", "a")
    for _ in range(2):
        with pytest.raises(UpdateFailed):
            engine.up(stack, things(a={"forced": 2}))
        states.assert_sound(root, stack)
        [pending_delete] = [item for item in states.resources(root, stack) if item.get("delete")]
        assert pending_delete["id"] == "a-1"

    world.clear_faults()
    result = engine.up(stack, things(a={"forced": 2}))

    assert result.changes == {"same": 2}
    assert list(world.resources) == ["a-2"]
    assert not any(item.get("delete") for item in states.resources(root, stack))


def test_pending_replacement_is_created_later(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    engine.up(stack, things(a={"first": 1}))
    world.fail("create", "a")
    with pytest.raises(UpdateFailed):
        engine.up(stack, things(a={"first": 2}))
    assert states.named(root, stack, "a")["pendingReplacement"] is True
    assert world.resources == {}

    world.clear_faults()
    world.calls.clear()
    engine.up(stack, things(a={"first": 2}))

    assert world.names("delete") == []
    assert len(world.resources) == 1
    assert "pendingReplacement" not in states.named(root, stack, "a")


def test_pending_replacement_is_dropped_when_removed(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    engine.up(stack, things(a={"first": 1}))
    world.fail("create", "a")
    with pytest.raises(UpdateFailed):
        engine.up(stack, things(a={"first": 2}))
    world.calls.clear()

    engine.up(stack, things())

    assert world.names("delete") == []
    assert states.names(root, stack) == ["proj-dev"]


def test_failed_delete_keeps_dependencies(engine: Engine, stack: StackRef, world: World, root: Path) -> None:
    def program() -> None:
        base = Thing("base", Options(provider=FakeCloud("cloud")))
        Thing("leaf", Options(provider=base._provider), of=base.id)
        Thing("apart")

    engine.up(stack, program)
    world.fail("delete", "leaf")

    with pytest.raises(UpdateFailed):
        engine.destroy(stack)

    assert {"proj-dev", "cloud", "base", "leaf"} <= set(states.names(root, stack))
    states.assert_sound(root, stack)
    world.clear_faults()
    engine.destroy(stack)
    assert world.resources == {}


def test_rollback_reverts_update_with_unknown_outcome(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    engine.up(stack, lambda: Thing("a", size=1))

    def take_effect(id_: str, outputs: Properties) -> None:
        world.resources[id_] = outputs
        raise OutcomeUnknown("no answer")

    world.faults["update", "a"] = take_effect
    with pytest.raises(UpdateFailed, match="no answer"):
        engine.up(stack, lambda: Thing("a", size=2))
    world.clear_faults()

    assert engine.up(stack, lambda: Thing("a", size=1)).changes == {"same": 1, "update": 1}
    assert world.named("a")["size"] == 1
    assert "pending_operations" not in states.latest(root, stack)
