"""Targets, excludes and forced replacements."""

from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, Options, StackRef, UpdateFailed
from engine.deployment.targets import Patterns, Targets
from engine.state.snapshot import ResourceState
from engine.tests.fake import FakeCloud, Group, Thing, World
from tests.support import states

PREFIX = "urn:pulumi:dev::proj::fake:index:Thing::"


def urn(name: str) -> str:
    """Return the URN of a thing without a parent."""
    return PREFIX + name


def things(*names: str, **sizes: int) -> Any:
    """Return a program with independent resources, some of them with a size."""

    def program() -> None:
        for name in (*names, *sizes):
            Thing(name, **({"size": sizes[name]} if name in sizes else {}))

    return program


def chain(size: int, *, first: bool = True) -> Any:
    """Return a program in which `c` needs `b` and `b` needs `a`, all of the same size."""

    def program() -> None:
        a = Thing("a", size=size) if first else None
        b = Thing("b", size=size, **({"of": a.id} if a else {}))
        Thing("c", size=size, of=b.id)

    return program


def sizes(world: World) -> dict[str, Any]:
    """Return the sizes of what exists, by name."""
    return {item["name"]: item["size"] for item in world.resources.values()}


@pytest.mark.parametrize(
    ("pattern", "matched"),
    [
        pytest.param(urn("a"), True, id="the URN"),
        pytest.param(urn("b"), False, id="another URN"),
        pytest.param(PREFIX + "*", True, id="a name"),
        pytest.param("urn:pulumi:*::fake:index:Thing::a", False, id="one star stops at colons"),
        pytest.param("urn:pulumi:**::a", True, id="two stars do not"),
        pytest.param("**", True, id="everything"),
        pytest.param("*Thing::a", False, id="not in the middle"),
        pytest.param("**Thing::.", False, id="a dot is a dot"),
    ],
)
def test_patterns_match_like_pulumi(pattern: str, matched: bool) -> None:
    assert Patterns([pattern]).match(urn("a")) is matched


def test_targeted_preview_matches_update(engine: Engine, stack: StackRef, world: World) -> None:
    engine.up(stack, things("gone", a=1, b=1))
    options = Options(targets=(urn("a"), urn("gone")))

    preview = engine.preview(stack, things(a=2, b=2), options=options)

    assert preview.changes == {"same": 2, "update": 1, "delete": 1}
    assert engine.up(stack, things(a=2, b=2), options=options).changes == preview.changes


def test_target_with_uncreated_dependency_fails(engine: Engine, stack: StackRef, world: World) -> None:
    options = Options(targets=(urn("c"),))

    with pytest.raises(UpdateFailed, match=r"depends on .*::b' which was not specified in --target list"):
        engine.up(stack, chain(1), options=options)
    with pytest.raises(UpdateFailed, match="which was not specified in --target list"):
        engine.preview(stack, chain(1), options=options)

    assert world.names("create") == []


def test_untargeted_dependencies_stay_in_state(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    """The untargeted `b` needs `a`, which the program no longer has; `a` is no target and has to stay."""
    engine.up(stack, chain(1))

    result = engine.up(stack, chain(2, first=False), options=Options(targets=(urn("c"),)))

    assert sizes(world) == {"a": 1, "b": 1, "c": 2}
    assert result.changes == {"same": 2, "update": 1}
    states.assert_sound(root, stack)
    assert engine.up(stack, chain(2)).changes == {"same": 2, "update": 2}


def test_exclude_protects_dependencies_from_deletion(engine: Engine, stack: StackRef, world: World) -> None:
    engine.up(stack, chain(1))

    engine.destroy(stack, options=Options(excludes=(urn("b"),)))

    assert sizes(world) == {"a": 1, "b": 1}


def test_unknown_target_fails_destroy_early(engine: Engine, stack: StackRef, world: World) -> None:
    engine.up(stack, things("a"))

    with pytest.raises(UpdateFailed, match=r"::none' could not be found in the stack"):
        engine.destroy(stack, options=Options(targets=(urn("a"), urn("none"))))

    assert world.names("delete") == []


def test_skipped_resource_outputs_are_unknown(engine: Engine, stack: StackRef) -> None:
    seen: list[str] = []

    def program() -> None:
        Thing("a")
        absent = Thing("b")
        absent.name.apply(seen.append)
        pulumi.export("id", absent.id)

    result = engine.up(stack, program, options=Options(targets=(urn("a"),)))

    assert seen == []
    assert result.outputs == engine.outputs(stack).values == {"id": "04da6b54-80e4-46f7-96ec-b56ff0331ba9"}


def test_an_unknown_replacement_fails_before_the_run(engine: Engine, stack: StackRef, world: World) -> None:
    with pytest.raises(UpdateFailed, match="could not be found"):
        engine.up(stack, things("a"), options=Options(replace=(urn("a"),)))

    assert world.calls == []


def test_cannot_delete_target_with_untargeted_dependent(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    engine.up(stack, chain(1))

    with pytest.raises(UpdateFailed, match="not deleted, because an untargeted resource"):
        engine.up(stack, chain(2, first=False), options=Options(targets=(urn("a"),)))

    assert sizes(world) == {"a": 1, "b": 1, "c": 1}
    states.assert_sound(root, stack)


def test_a_component_can_be_replaced_by_force(engine: Engine, stack: StackRef) -> None:
    engine.up(stack, lambda: Group("g"))

    result = engine.up(
        stack, lambda: Group("g"), options=Options(replace=("urn:pulumi:dev::proj::fake:index:Group::g",))
    )

    assert result.changes == {"same": 1, "replace": 1}


def test_can_target_child_of_untargeted_component(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    def program(size: int) -> Any:
        def run() -> None:
            group = Group("g", outputs={"size": size})
            Thing("a", pulumi.ResourceOptions(parent=group), size=size)

        return run

    engine.up(stack, program(1))
    engine.up(stack, program(2), options=Options(targets=("**$fake:index:Thing::a",)))

    assert sizes(world) == {"a": 2}
    states.assert_sound(root, stack)


def test_providers_are_always_included(engine: Engine, stack: StackRef, world: World) -> None:
    def program(region: str) -> Any:
        def run() -> None:
            cloud = FakeCloud("cloud", note=region)
            Thing("a", pulumi.ResourceOptions(provider=cloud))
            Thing("b", pulumi.ResourceOptions(provider=cloud))

        return run

    engine.up(stack, program("x"))
    result = engine.up(stack, program("y"), options=Options(targets=(urn("a"),)))

    assert result.changes == {"same": 3, "update": 1}
    assert world.configs[-1] == {"note": "y"}


def test_empty_targets_cover_everything() -> None:
    state = ResourceState(urn=urn("a"), custom=True, type="fake:index:Thing")

    assert Targets(Options()).covers(state)
    assert not Targets(Options(targets=(urn("b"),))).covers(state)
