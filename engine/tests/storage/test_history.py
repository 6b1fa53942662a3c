"""The history of a stack."""

from collections.abc import Callable
from pathlib import Path
from typing import Any, Literal

import pytest

from engine import Engine, FileBackend, StackRef
from engine.tests.fake import Thing, World

STACK = StackRef("proj", "dev")
Kind = Literal["none", "gzip", "zstd"]


def engine_of(root: Path, world: World, kind: Kind = "none", **options: Any) -> Engine:
    return Engine(FileBackend(root), {"fake": world.provider}, compression=kind, **options)


@pytest.mark.parametrize("kind", ["none", "gzip", "zstd"])
@pytest.mark.parametrize("left", [0, 20])
def test_corrupt_entry_does_not_hide_others(root: Path, world: World, kind: Kind, left: int) -> None:
    """Entries are not synced to disk, so a power failure can truncate them."""
    engine = engine_of(root, world, kind)
    for size in (1, 2, 3):
        engine.up(STACK, lambda size=size: Thing("a", size=size))  # type: ignore[misc]
    newest, _, oldest = engine.history(STACK)
    entry = sorted(root.rglob("*.history.json*"))[1]
    entry.write_bytes(entry.read_bytes()[:left])

    assert engine.history(STACK) == [newest, oldest]


def single_resource(size: int = 1) -> Callable[[], object]:
    """Return a program with one resource."""
    return lambda: Thing("a", size=size)


def test_history_lists_newest_first(engine: Engine, stack: StackRef) -> None:
    engine.up(stack, single_resource(1), message="first", config={"proj:x": "1"})
    engine.up(stack, single_resource(2))
    engine.refresh(stack)
    engine.destroy(stack)

    entries = engine.history(stack)

    assert [entry["kind"] for entry in entries] == ["destroy", "refresh", "update", "update"]
    last = entries[-1]
    assert (last["message"], last["config"], last["result"], last["version"]) == (
        "first",
        {"proj:x": "1"},
        "succeeded",
        0,
    )
    assert last["resourceChanges"] == {"create": 2}
    assert last["startTime"] <= last["endTime"]


def test_history_limit_keeps_newest(world: World, root: Path) -> None:
    engine = Engine(FileBackend(root), {"fake": world.provider}, history_limit=2)
    stack = StackRef("proj", "dev")
    for message in ("one", "two", "three", "four"):
        engine.up(stack, single_resource(), message=message)

    assert [entry["message"] for entry in engine.history(stack)] == ["four", "three"]
    retained = [
        path for folder in ("history", "backups") for path in (root / ".pulumi" / folder).rglob("*.json")
    ]
    assert len(retained) == 2 * 3


def test_history_is_read_in_pages(engine: Engine, stack: StackRef) -> None:
    for number in range(5):
        engine.up(stack, lambda: Thing("a"), message=str(number))

    def page(number: int) -> list[str]:
        return [entry["message"] for entry in engine.history(stack, page_size=2, page=number)]

    assert [page(1), page(2), page(3), page(4)] == [["4", "3"], ["2", "1"], ["0"], []]
    assert page(0) == page(1)
