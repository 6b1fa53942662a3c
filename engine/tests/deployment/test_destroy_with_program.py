"""A destroy that runs the program first to get current options and hooks, creating nothing."""

from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, Options, StackRef, UpdateFailed
from engine.tests.fake import FakeCloud, Group, Thing, World
from tests.support import states


def program(size: int, *, more: bool = False) -> Any:
    """Return a program with a component, a child, and maybe a resource that is not there yet."""

    def run() -> None:
        child = Thing("child", pulumi.ResourceOptions(parent=Group("g")), size=size)
        if more:
            new = Thing("new", of=child.id)
            Group("around", pulumi.ResourceOptions(depends_on=[new]))
        pulumi.export("id", child.id)

    return run


def test_deletes_everything_and_creates_nothing(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    engine.up(stack, program(1))

    result = engine.destroy(stack, program=program(2, more=True))

    assert result.changes["delete"] == 3
    assert world.names("create") == ["child"]
    assert world.names("update") == []
    assert world.resources == {}
    assert states.resources(root, stack) == []


def test_deletes_resources_missing_from_program(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    def more() -> None:
        program(1)()
        Thing("old")

    engine.up(stack, more)

    engine.destroy(stack, program=program(1))

    assert sorted(world.names("delete")) == ["child", "old"]


def test_uses_current_resource_options(engine: Engine, stack: StackRef, world: World) -> None:
    """The state marks the resource as protected, but the program no longer does."""
    engine.up(stack, lambda: Thing("a", pulumi.ResourceOptions(protect=True)))
    with pytest.raises(UpdateFailed, match="protected"):
        engine.destroy(stack)

    engine.destroy(stack, program=lambda: Thing("a"))

    assert world.resources == {}


def test_uses_current_provider_configuration(engine: Engine, stack: StackRef, world: World) -> None:
    def with_token(token: str) -> Any:
        return lambda: Thing("a", pulumi.ResourceOptions(provider=FakeCloud("cloud", token=token)))

    engine.up(stack, with_token("old"))
    world.configs.clear()

    engine.destroy(stack, program=with_token("new"))

    assert world.configs == [{"token": "new"}]
    assert world.resources == {}


def test_destroy_deletes_nothing_if_the_program_fails(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    engine.up(stack, program(1))

    def broken() -> None:
        program(1)()
        raise ValueError("oh no")

    with pytest.raises(UpdateFailed, match="oh no"):
        engine.destroy(stack, program=broken)

    assert world.names("delete") == []
    assert engine.up(stack, program(1)).changes == {"same": 3}


def test_targets_limit_deletions(engine: Engine, stack: StackRef, world: World) -> None:
    def both() -> None:
        Thing("a")
        Thing("b")

    engine.up(stack, both)

    engine.destroy(
        stack, program=both, options=Options(targets=("urn:pulumi:dev::proj::fake:index:Thing::a",))
    )

    assert world.names("delete") == ["a"]


def test_excluded_component_keeps_its_children(engine: Engine, stack: StackRef, world: World) -> None:
    def with_sibling() -> None:
        program(1)()
        Thing("sibling")

    engine.up(stack, with_sibling)

    engine.destroy(stack, program=with_sibling, options=Options(excludes=("**Group**",)))

    assert world.names("delete") == ["sibling"]


def test_delete_hooks_require_program(engine: Engine, stack: StackRef, world: World) -> None:
    called: list[str] = []

    def hooked() -> None:
        def note(args: pulumi.ResourceHookArgs) -> None:
            called.append(args.name)

        hook = pulumi.ResourceHook("note", note)
        binding = pulumi.ResourceHookBinding(before_delete=[hook])
        Thing("a", pulumi.ResourceOptions(hooks=binding))

    engine.up(stack, hooked)
    with pytest.raises(UpdateFailed, match="was not registered"):
        engine.destroy(stack)
    assert world.names("delete") == []

    engine.destroy(stack, program=hooked)

    assert called == ["a"]
    assert world.resources == {}


def test_does_not_delete_external_resources(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    world.resources["theirs"] = {"name": "a"}
    engine.up(stack, lambda: Thing("a", pulumi.ResourceOptions(id="theirs")))

    def managed() -> None:
        Thing("b", of=Thing("a").id)

    engine.destroy(stack, program=managed)

    assert list(world.resources) == ["theirs"]
    assert states.resources(root, stack) == []
