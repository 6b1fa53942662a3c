"""Resource options: each does what Pulumi's documentation says, and is recorded."""

from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, StackRef, UpdateFailed
from engine.tests.fake import Thing, World
from tests.support import states

Options = pulumi.ResourceOptions


def single_resource(opts: Options | None = None, **props: Any) -> Any:
    """Return a program with one resource, `a`."""
    return lambda: Thing("a", opts, **props)


def empty_program() -> None:
    """Declares no resources."""


def existing(world: World) -> set[str]:
    """Return the names of what exists."""
    return {id_.rsplit("-", 1)[0] for id_ in world.resources}


def test_protect_keeps_resource_and_dependencies(
    engine: Engine, stack: StackRef, world: World, root: Path
) -> None:
    def program(protect: bool) -> Any:
        def run() -> None:
            base = Thing("base")
            Thing("safe", Options(protect=protect), of=base.id)
            Thing("other")

        return run

    engine.up(stack, program(True))
    with pytest.raises(UpdateFailed, match="Thing::safe' cannot be deleted because it is protected"):
        engine.up(stack, empty_program)
    assert existing(world) == {"base", "safe"}
    states.assert_sound(root, stack)

    engine.up(stack, program(False))
    engine.up(stack, empty_program)
    assert existing(world) == set()


@pytest.mark.parametrize(
    ("path", "changed"),
    [
        pytest.param("size", {"size": 2, "data": {"x": 1, "y": [1, 2]}}, id="a property"),
        pytest.param("data.x", {"size": 1, "data": {"x": 2, "y": [1, 2]}}, id="below an object"),
        pytest.param("data.y[1]", {"size": 1, "data": {"x": 1, "y": [1, 3]}}, id="an item"),
        pytest.param('data["x"]', {"size": 1, "data": {"x": 2, "y": [1, 2]}}, id="quoted"),
        pytest.param("data.*", {"size": 1, "data": {"x": 2, "y": []}}, id="all of an object"),
        pytest.param("size", {"data": {"x": 1, "y": [1, 2]}}, id="a removed property"),
        pytest.param("added", {"size": 1, "data": {"x": 1, "y": [1, 2]}, "added": 1}, id="an added property"),
    ],
)
def test_ignore_changes_suppresses_diff(
    engine: Engine, stack: StackRef, root: Path, path: str, changed: dict[str, Any]
) -> None:
    original = {"size": 1, "data": {"x": 1, "y": [1, 2]}}
    engine.up(stack, single_resource(**original))

    result = engine.up(stack, single_resource(Options(ignore_changes=[path]), **changed))

    assert result.changes == {"same": 2}
    assert states.named(root, stack, "a")["inputs"] == original
    assert engine.up(stack, single_resource(**changed)).changes == {"same": 1, "update": 1}


def test_preview_reports_protected_replacements(engine: Engine, stack: StackRef, world: World) -> None:
    def program(forced: int) -> Any:
        def run() -> None:
            Thing("a", Options(protect=True), forced=forced)
            Thing("b", Options(protect=True), forced=forced)

        return run

    engine.up(stack, program(1))
    events: list[dict[str, Any]] = []
    with pytest.raises(UpdateFailed) as failure:
        engine.preview(stack, program(2), on_event=events.append)

    assert len(failure.value.diagnostics) == 2
    [summary] = [event["summaryEvent"] for event in events if "summaryEvent" in event]
    assert summary["resourceChanges"] == {"same": 1, "replace": 2}


def test_deleted_with_ignores_replaced_instance(engine: Engine, stack: StackRef, world: World) -> None:
    def program(cluster: int, *, inside: bool) -> Any:
        def run() -> None:
            host = Thing("cluster", forced=cluster)
            if inside:
                Thing("inside", Options(deleted_with=host))

        return run

    engine.up(stack, program(1, inside=True))
    world.fail("delete", "cluster")
    with pytest.raises(UpdateFailed):
        engine.up(stack, program(2, inside=True))
    world.clear_faults()

    engine.up(stack, program(2, inside=False))

    assert world.names("delete").count("inside") == 1
    assert [item["forced"] for item in world.resources.values() if item["name"] == "cluster"] == [2]
