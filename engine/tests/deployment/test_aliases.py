"""Aliases: resources that were recorded under another URN."""

from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, StackRef, UpdateFailed
from engine.tests.fake import FakeCloud, Group, Thing, World
from tests.support import states

Options = pulumi.ResourceOptions


def single_resource(opts: Options | None = None, **props: Any) -> Any:
    """Return a program with one resource, `a`."""
    return lambda: Thing("a", opts, **props)


def test_failed_run_still_rewrites_aliased_references(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    def before() -> None:
        old = Thing("old")
        Thing("user", of=old.id)

    def after() -> None:
        Thing("new", Options(aliases=[pulumi.Alias(name="old")]))
        raise RuntimeError("stop here")

    engine.up(stack, before)
    with pytest.raises(UpdateFailed):
        engine.up(stack, after)

    prefix = "urn:pulumi:dev::proj::fake:index:Thing::"
    assert states.named(root, stack, "user")["dependencies"] == [f"{prefix}new"]
    states.assert_sound(root, stack)


def test_an_alias_is_claimed_once(engine: Engine, stack: StackRef, world: World) -> None:
    def program() -> None:
        Thing("x", Options(aliases=[pulumi.Alias(name="a")]))
        Thing("y", Options(aliases=[pulumi.Alias(name="a")]))

    engine.up(stack, single_resource())

    assert engine.up(stack, program).changes == {"same": 2, "create": 1}
    assert len(world.resources) == 2
    assert world.names("delete") == []


def test_alias_matches_resource_without_parent(engine: Engine, stack: StackRef, world: World) -> None:
    def moved() -> None:
        Thing("a", Options(parent=Group("g"), aliases=[pulumi.Alias(parent=pulumi.ROOT_STACK_RESOURCE)]))

    engine.up(stack, single_resource())

    assert engine.up(stack, moved).changes == {"same": 2, "create": 1}


Options = pulumi.ResourceOptions


def test_renamed_delete_before_replace_keeps_references(engine: Engine, root: Path, stack: StackRef) -> None:
    """Regression from the model test: unregistered dependents still referred to the deleted URN."""

    def program(name: str, first: int) -> Any:
        def run() -> None:
            base = Thing(name, Options(aliases=[pulumi.Alias(name="base")]), first=first)
            Thing("middle", Options(depends_on=[base]), size=first)
            Thing("user", Options(depends_on=[base]))

        return run

    engine.up(stack, program("base", 1))
    engine.up(stack, program("renamed", 2))

    states.assert_sound(root, stack)
    assert "base" not in states.names(root, stack)


def test_replaced_provider_survives_rename(engine: Engine, root: Path, stack: StackRef, world: World) -> None:
    """Regression from the model test: a pending delete combined the new provider's URN and old ID."""

    def program(name: str, region: str, **props: Any) -> Any:
        def run() -> None:
            cloud = FakeCloud(name, Options(aliases=[pulumi.Alias(name="cloud")]), region=region)
            Thing("thing", Options(provider=cloud), **props)

        return run

    engine.up(stack, program("cloud", "east"))
    world.fail("delete", "thing")
    with pytest.raises(UpdateFailed, match="it broke"):
        engine.up(stack, program("cloud", "west"))
    world.clear_faults()

    engine.up(stack, program("renamed", "west"))

    states.assert_sound(root, stack)
    assert states.names(root, stack) == ["proj-dev", "renamed", "thing"]
    assert len(world.resources) == 1
