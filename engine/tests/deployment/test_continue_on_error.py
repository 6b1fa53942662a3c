"""With continue-on-error a failure stops only what depends on it, and the operation fails in the end."""

from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, Options, StackRef, UpdateFailed
from engine.tests.fake import Group, Thing, World
from tests.support import states

CONTINUE_ON_ERROR = Options(continue_on_error=True)


def test_creates_independent_resources_and_skips_dependents(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    world.fail("create", "a")

    def program() -> None:
        a = Thing("a")
        b = Thing("b", of=a.id)
        Thing("c", of=b.id)
        Thing("d", pulumi.ResourceOptions(depends_on=[a]))
        Thing("child", pulumi.ResourceOptions(parent=a))
        Thing("free")

    with pytest.raises(UpdateFailed) as failure:
        engine.up(stack, program, options=CONTINUE_ON_ERROR)

    assert failure.value.diagnostics == ("urn:pulumi:dev::proj::fake:index:Thing::a: it broke",)
    assert sorted(world.names("create")) == ["a", "free"]
    assert states.names(root, stack) == ["proj-dev", "default", "free"]
    states.assert_sound(root, stack)

    world.clear_faults()
    assert engine.up(stack, program).changes == {"same": 2, "create": 5}


def test_every_failure_is_reported(engine: Engine, stack: StackRef, world: World) -> None:
    world.fail("create", "a", "first")
    world.fail("create", "b", "second")

    def program() -> None:
        Thing("a")
        Thing("b")

    with pytest.raises(UpdateFailed) as failure:
        engine.up(stack, program, options=CONTINUE_ON_ERROR)

    assert sorted(text.rsplit(": ", 1)[-1] for text in failure.value.diagnostics) == ["first", "second"]


def test_deletes_skip_dependencies_of_failed_steps(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    def program(version: int) -> Any:
        def run() -> None:
            if version == 1:
                needed = Thing("needed")
                Thing("unneeded")
            Thing("a", size=version, **({"of": needed.id} if version == 1 else {}))

        return run

    engine.up(stack, program(1))
    world.fail("update", "a")

    with pytest.raises(UpdateFailed):
        engine.up(stack, program(2), options=CONTINUE_ON_ERROR)

    assert world.names("delete") == ["unneeded"]
    assert sorted(states.names(root, stack)) == ["a", "default", "needed", "proj-dev"]
    states.assert_sound(root, stack)
    world.clear_faults()
    assert engine.up(stack, program(2)).changes == {"same": 1, "update": 1, "delete": 1}


def test_skipped_dependents_keep_their_state(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    def program(size: int) -> Any:
        def run() -> None:
            a = Thing("a", size=size)
            Thing("b", of=a.name, size=size)

        return run

    engine.up(stack, program(1))
    before = states.named(root, stack, "b")
    world.fail("update", "a")

    with pytest.raises(UpdateFailed):
        engine.up(stack, program(2), options=CONTINUE_ON_ERROR)

    assert world.names("update") == ["a"]
    assert states.named(root, stack, "b") == before


def test_failed_replacement_keeps_old_resource(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    def program(size: int) -> Any:
        def run() -> None:
            a = Thing("a", forced=size)
            Thing("b", of=a.id)
            Thing("free", size=size)

        return run

    engine.up(stack, program(1))
    world.fail("create", "a")

    with pytest.raises(UpdateFailed):
        engine.up(stack, program(2), options=CONTINUE_ON_ERROR)

    assert world.names("delete") == []
    assert states.named(root, stack, "a")["inputs"] == {"forced": 1}
    assert states.named(root, stack, "free")["inputs"] == {"size": 2}
    states.assert_sound(root, stack)


def test_unknown_outputs_are_stored_as_unknown(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    world.fail("create", "a")

    def program() -> None:
        pulumi.export("id", Thing("a").id)
        pulumi.export("plain", 1)

    with pytest.raises(UpdateFailed):
        engine.up(stack, program, options=CONTINUE_ON_ERROR)

    outputs = states.named(root, stack, "proj-dev")["outputs"]
    assert outputs == {"id": "04da6b54-80e4-46f7-96ec-b56ff0331ba9", "plain": 1}


def test_id_stays_known_after_failed_update(engine: Engine, stack: StackRef, world: World) -> None:
    def program(size: int) -> Any:
        return lambda: pulumi.export("id", Thing("a", size=size).id)

    engine.up(stack, program(1))
    world.fail("update", "a")

    with pytest.raises(UpdateFailed):
        engine.up(stack, program(2), options=CONTINUE_ON_ERROR)

    assert engine.outputs(stack).values == {"id": "a-1"}


def test_parent_of_failed_resource_is_recorded(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    world.fail("create", "a")

    def program() -> None:
        group = Group("g")
        a = Thing("a", pulumi.ResourceOptions(parent=group))
        Group("late", props={"of": a.id})

    with pytest.raises(UpdateFailed):
        engine.up(stack, program, options=CONTINUE_ON_ERROR)

    assert states.names(root, stack) == ["proj-dev", "g", "default"]


def test_unknown_values_never_reach_provider(engine: Engine, stack: StackRef, world: World) -> None:
    """An output that has lost its dependencies is still unknown."""
    world.fail("create", "a")

    def program() -> None:
        async def of(value: Any) -> Any:
            return value

        unknown: pulumi.Output[str] = pulumi.Output(set(), of(None), of(False))
        Thing("a").urn.apply(lambda _: Thing("b", of=unknown) and None)

    with pytest.raises(UpdateFailed):
        engine.up(stack, program, options=CONTINUE_ON_ERROR)

    assert world.names("create") == ["a"]
    assert "b" not in world.names("check")


def test_failed_read_skips_dependents(engine: Engine, stack: StackRef, world: World) -> None:
    def program() -> None:
        found = Thing("found", pulumi.ResourceOptions(id="nothing"))
        Thing("b", of=found.name)
        Thing("free")

    with pytest.raises(UpdateFailed, match="nothing"):
        engine.up(stack, program, options=CONTINUE_ON_ERROR)

    assert world.names("create") == ["free"]


def test_invalid_inputs_still_stop_operation(engine: Engine, stack: StackRef, world: World) -> None:
    def program() -> None:
        bad = Thing("bad", invalid=True)
        Thing("b", pulumi.ResourceOptions(depends_on=[bad]))

    with pytest.raises(UpdateFailed, match="not allowed"):
        engine.up(stack, program, options=CONTINUE_ON_ERROR)

    assert world.names("create") == []


def test_destroy_continues_with_unrelated_resources(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    def program() -> None:
        base = Thing("base")
        Thing("user", of=base.id)
        Thing("first")
        Thing("second", pulumi.ResourceOptions(depends_on=[base]))

    engine.up(stack, program)
    world.fail("delete", "user")

    with pytest.raises(UpdateFailed):
        engine.destroy(stack, options=CONTINUE_ON_ERROR)

    assert states.names(root, stack) == ["proj-dev", "default", "base", "user"]


def test_preview_continues_on_error(engine: Engine, stack: StackRef, world: World) -> None:
    def program() -> None:
        Thing("found", pulumi.ResourceOptions(id="nothing"))
        Thing("free")

    with pytest.raises(UpdateFailed):
        engine.preview(stack, program, options=CONTINUE_ON_ERROR)

    assert world.names("check") == ["free"]


def test_keeps_resources_registered_in_skipped_apply(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    def program(size: int) -> Any:
        def run() -> None:
            a = Thing("a", size=size, computed=True)
            a.answer.apply(lambda _: Thing("inner", pulumi.ResourceOptions(parent=a)))

        return run

    engine.up(stack, program(1))
    world.fail("update", "a")

    with pytest.raises(UpdateFailed):
        engine.up(stack, program(2), options=CONTINUE_ON_ERROR)

    assert world.names("delete") == []
    states.assert_sound(root, stack)
    world.clear_faults()
    assert engine.up(stack, program(2)).changes == {"same": 2, "update": 1}
