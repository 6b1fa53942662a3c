"""Packages without a provider are rejected as early as possible."""

from collections.abc import Callable
from pathlib import Path

import pulumi
import pytest

from engine import Engine, FileBackend, Options, StackRef, UpdateFailed
from engine.tests.fake import Thing, World
from tests.support import states


class Other(pulumi.CustomResource):
    """A resource of a package without a provider."""

    def __init__(self, name: str, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("other:index:Thing", name, {}, opts)


def with_unsupported() -> None:
    """Register something that is supported, then something that is not and needs it."""
    Other("b", pulumi.ResourceOptions(depends_on=[Thing("a")]))


def test_update_stops_at_unknown_package(engine: Engine, stack: StackRef, root: Path) -> None:
    with pytest.raises(UpdateFailed, match="no provider for package 'other'"):
        engine.up(stack, with_unsupported)

    assert states.names(root, stack) == ["proj-dev", "default", "a"]
    states.assert_sound(root, stack)


@pytest.mark.parametrize("kind", ["up", "preview", "refresh", "destroy"])
def test_rejects_state_with_unknown_package(stack: StackRef, world: World, root: Path, kind: str) -> None:
    both = Engine(FileBackend(root), {"fake": world.provider, "other": world.provider})
    both.up(stack, with_unsupported)
    world.calls.clear()
    engine = Engine(FileBackend(root), {"fake": world.provider})
    program: dict[str, Callable[[], object]] = {"program": lambda: None} if kind in ("up", "preview") else {}

    with pytest.raises(UpdateFailed, match=r"no provider for package 'other'.*other:index:Thing::b"):
        getattr(engine, kind)(stack, **program)

    assert world.calls == []


def test_targets_work_around_an_unknown_package(stack: StackRef, world: World, root: Path) -> None:
    both = Engine(FileBackend(root), {"fake": world.provider, "other": world.provider})
    both.up(stack, lambda: (Thing("a"), Other("b")))
    engine = Engine(FileBackend(root), {"fake": world.provider})

    engine.destroy(stack, options=Options(targets=("**fake:index:Thing::a",)))

    assert world.names("delete") == ["a"]
    states.assert_sound(root, stack)
