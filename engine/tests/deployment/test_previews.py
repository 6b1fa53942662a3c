"""Previews report what an update would do without changing anything."""

from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, StackNotFound, StackRef, UpdateFailed
from engine.tests.fake import FakeCloud, Group, Thing, World

Options = pulumi.ResourceOptions


def chain(version: int = 1) -> Any:
    """Return a program where one resource needs another's id."""

    def program() -> None:
        first = Thing("first", size=version)
        Thing("second", Options(parent=Group("group")), of=first.id)
        pulumi.export("id", first.id)

    return program


def test_preview_of_new_stack_creates_nothing(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    result = engine.preview(stack, chain())

    assert result.changes == {"create": 4}
    assert world.resources == {}
    assert not root.exists()


def test_values_are_unknown_only_in_preview(engine: Engine, stack: StackRef, world: World) -> None:
    """The fake provider asserts that real creates contain no unknown values."""
    seen: list[Any] = []

    def program() -> None:
        first = Thing("first")
        first.id.apply(seen.append)
        Thing("second", of=first.id, computed=True)

    engine.preview(stack, program)
    assert seen == []

    engine.up(stack, program)
    assert seen == ["first-1"]


def test_unconfigured_provider_previews_as_create(engine: Engine, stack: StackRef, world: World) -> None:
    def program() -> None:
        first = Thing("first")
        cloud = FakeCloud("cloud", zone=first.id)
        Thing("a", Options(provider=cloud))

    assert engine.preview(stack, program).changes == {"create": 4}
    assert engine.up(stack, program).changes == {"create": 4}
    assert {"zone": "first-1"} in world.configs


def test_a_preview_takes_no_lock(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, chain())
    folder = root / ".pulumi/locks/organization/proj/dev"
    (folder / "somebody.json").write_text("{}")

    assert engine.preview(stack, chain()).changes == {"same": 4}


def test_preview_reports_invalid_inputs(engine: Engine, stack: StackRef) -> None:
    with pytest.raises(UpdateFailed, match="it is not allowed"):
        engine.preview(stack, lambda: Thing("a", invalid=True))


def test_undeployed_stack_is_not_found(engine: Engine, stack: StackRef) -> None:
    for operation in (engine.refresh, engine.destroy, engine.resources, engine.export, engine.remove):
        with pytest.raises(StackNotFound, match="no stack named 'dev' found"):
            operation(stack)
