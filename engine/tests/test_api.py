"""Operations that depend on the state's version, or on a preview."""

from collections.abc import Callable
from pathlib import Path

import pulumi
import pytest

from engine import ABSENT, Engine, Options, StackMoved, StackRef, UpdateFailed
from engine.tests.fake import Thing, World
from tests.support import states


def single_resource(size: int = 1) -> Callable[[], object]:
    """Return a program with one resource."""
    return lambda: Thing("a", size=size)


def test_accepts_matching_expected_version(engine: Engine, stack: StackRef) -> None:
    first = engine.up(stack, single_resource(1), expect=ABSENT)

    second = engine.up(stack, single_resource(2), expect=first.version)

    assert second.version not in (first.version, ABSENT)
    assert engine.outputs(stack).version == second.version


@pytest.mark.parametrize("expected", [ABSENT, "an older one"])
def test_stale_version_blocks_update(engine: Engine, stack: StackRef, world: World, expected: str) -> None:
    engine.up(stack, single_resource(1))
    world.calls.clear()
    ran: list[int] = []

    with pytest.raises(StackMoved) as caught:
        engine.up(stack, lambda: ran.append(1), expect=expected)

    assert (caught.value.expected, caught.value.present) == (expected, engine.outputs(stack).version)
    assert (ran, world.calls, len(engine.history(stack))) == ([], [], 1)


def test_stale_version_blocks_destroy(engine: Engine, stack: StackRef, world: World) -> None:
    first = engine.up(stack, single_resource(1))
    second = engine.up(stack, single_resource(2))

    with pytest.raises(StackMoved):
        engine.destroy(stack, expect=first.version)
    assert list(world.resources) == ["a-1"]

    engine.destroy(stack, expect=second.version)
    assert world.resources == {}


class Other(pulumi.CustomResource):
    """A resource of a package without a provider."""

    def __init__(self, name: str, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("other:index:Thing", name, {}, opts)


def with_unsupported() -> None:
    """Register something that is supported, then something that is not and needs it."""
    Other("b", pulumi.ResourceOptions(depends_on=[Thing("a")]))


def test_failed_preview_first_changes_nothing(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    with pytest.raises(UpdateFailed, match="no provider for package 'other'"):
        engine.up(stack, with_unsupported, options=Options(preview_first=True))

    assert world.names("create") == []
    assert not states.checkpoint_file(root, stack).exists()
    assert not list(root.rglob("locks/**/*.json"))


def test_successful_preview_first_runs_update(engine: Engine, stack: StackRef, world: World) -> None:
    events: list[object] = []

    result = engine.up(stack, lambda: Thing("a"), options=Options(preview_first=True), on_event=events.append)

    assert result.changes == {"create": 2}
    assert world.names("create") == ["a"]
    assert len([event for event in events if "summaryEvent" in event]) == 1  # type: ignore[operator]
