"""Registered resources: names, and what they inherit from their parent."""

from pathlib import Path

import pulumi
import pytest
from pulumi import ResourceOptions as Options

from engine import Engine, FileBackend, StackRef, UpdateFailed
from engine.tests.fake import FakeCloud, Group, Thing, World
from tests.support import states


def test_rejects_name_claimed_by_alias(engine: Engine, stack: StackRef, world: World, root: Path) -> None:
    """Otherwise two resources would share one recorded object."""

    def program() -> None:
        new = Thing("new", Options(aliases=[pulumi.Alias(name="old")]))
        Thing("old", Options(depends_on=[new]), size=3)

    engine.up(stack, lambda: Thing("old", size=1))

    with pytest.raises(UpdateFailed, match="::new' already claims it through an alias"):
        engine.up(stack, program)

    assert len(world.resources) == 1
    assert [item["id"] for item in states.resources(root, stack)[2:]] == list(world.resources)
    states.assert_sound(root, stack)


def test_registering_a_name_twice_is_an_error(engine: Engine, stack: StackRef) -> None:
    def program() -> None:
        Thing("a")
        Thing("a")

    with pytest.raises(UpdateFailed, match="duplicate resource URN"):
        engine.up(stack, program)


def test_child_inherits_provider_of_same_package(world: World, root: Path, stack: StackRef) -> None:
    def program() -> None:
        parent = Thing("parent", Options(provider=FakeCloud("cloud")))
        Thing("child", Options(parent=parent))
        pulumi.CustomResource("other:index:Thing", "stranger", {}, Options(parent=parent))

    Engine(FileBackend(root), {"fake": world.provider, "other": world.provider}).up(stack, program)

    cloud = states.named(root, stack, "cloud")["urn"]
    assert states.named(root, stack, "child")["provider"].startswith(cloud)
    assert states.named(root, stack, "stranger")["provider"].split("::")[-2] == "default"


def test_providers_of_a_component_reach_its_grandchildren(
    engine: Engine, stack: StackRef, root: Path
) -> None:
    def program() -> None:
        outer = Group("outer", Options(providers=[FakeCloud("cloud")]))
        inner = Group("inner", Options(parent=outer))
        Thing("a", Options(parent=inner))

    engine.up(stack, program)

    assert "::cloud::" in states.named(root, stack, "a")["provider"]


def test_child_inherits_or_overrides_parent_options(engine: Engine, stack: StackRef, root: Path) -> None:
    def program() -> None:
        base = Thing("base")
        group = Group("g", Options(protect=True, retain_on_delete=True, deleted_with=base))
        Thing("heir", Options(parent=group))
        Thing("rebel", Options(parent=group, protect=False, retain_on_delete=False))

    engine.up(stack, program)

    base, heir = states.named(root, stack, "base"), states.named(root, stack, "heir")
    assert (heir["protect"], heir["retainOnDelete"], heir["deletedWith"]) == (True, True, base["urn"])
    rebel = states.named(root, stack, "rebel")
    assert ("protect" in rebel, "retainOnDelete" in rebel) == (False, False)
