"""What updates leave in the files of a stack, and at what cost."""

import itertools
from pathlib import Path
from typing import Any, Literal

import pytest

from engine import Engine, FileBackend, StackRef
from engine.tests.fake import Thing, World
from kn_common.state_storage import compression
from kn_common.state_storage.stack_files import Storage
from tests.support import states

STACK = StackRef("proj", "dev")
Kind = Literal["none", "gzip", "zstd"]
MAGIC: dict[Kind, bytes] = {"none": b"{", "gzip": b"\x1f\x8b", "zstd": b"\x28\xb5\x2f\xfd"}


def engine_of(root: Path, world: World, kind: Kind = "none", **options: Any) -> Engine:
    return Engine(FileBackend(root), {"fake": world.provider}, compression=kind, **options)


def names(root: Path, folder: str) -> list[str]:
    """Return the file names in a folder, times left out."""
    paths = (root / ".pulumi" / folder / "proj").rglob("*")
    parts = (path.name for path in paths if path.is_file())
    return sorted(".".join(part for part in name.split(".") if not part.isdigit()) for name in parts)


@pytest.mark.parametrize("kind", ["gzip", "zstd"])
def test_compression_covers_states_backups_and_history(root: Path, world: World, kind: Kind) -> None:
    engine = engine_of(root, world, kind)
    engine.up(STACK, lambda: Thing("a", size=1))
    engine.up(STACK, lambda: Thing("a", size=2))

    ending = compression.EXTENSIONS[kind]
    assert names(root, "stacks") == [f"dev.json{ending}", f"dev.json{ending}.bak"]
    assert set(names(root, "backups")) == {f"dev.json{ending}"}
    compressed = [path for path in (root / ".pulumi").rglob("*dev*") if path.is_file()]
    assert len(compressed) == 2 + 4 + 2
    assert all(path.read_bytes().startswith(MAGIC[kind]) for path in compressed)
    assert engine.outputs(STACK).version
    assert [entry["kind"] for entry in engine.history(STACK)] == ["update", "update"]


@pytest.mark.parametrize(("first", "second"), list(itertools.permutations(MAGIC, 2)))
def test_compression_can_be_changed(root: Path, world: World, first: Kind, second: Kind) -> None:
    engine_of(root, world, first).up(STACK, lambda: Thing("a", size=1))

    engine = engine_of(root, world, second)
    assert engine.stacks("proj") == ["dev"]
    assert engine.up(STACK, lambda: Thing("a", size=2)).changes == {"same": 1, "update": 1}

    present = [name for name in names(root, "stacks") if not name.endswith(".bak")]
    assert present == [f"dev.json{compression.EXTENSIONS[second]}"]
    assert len(engine_of(root, world, first).history(STACK)) == 2
    engine.remove(STACK, force=True)
    assert engine.stacks("proj") == []


def test_backups_can_be_disabled(root: Path, world: World) -> None:
    engine_of(root, world, backups=False).up(STACK, lambda: Thing("a"))

    assert names(root, "backups") == []
    assert len(names(root, "history")) == 2


def test_checkpoints_can_be_retained(root: Path, world: World) -> None:
    engine = engine_of(root, world, retain_checkpoints=True)
    engine.up(STACK, lambda: Thing("a"))

    retained = [
        path for path in states.checkpoint_file(root, STACK).parent.iterdir() if path.suffix[1:].isdigit()
    ]
    assert len(retained) >= 2
    assert max(retained).read_bytes() == states.checkpoint_file(root, STACK).read_bytes()
    assert engine.stacks("proj") == ["dev"]
    assert engine.outputs(STACK).version


class CountingBackend(FileBackend):
    """A file backend that records its calls and the size of each listing."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.calls: list[str] = []

    def read(self, key: str) -> bytes | None:
        self.calls.append("read")
        return super().read(key)

    def write(self, key: str, data: bytes, *, durable: bool = True) -> None:
        self.calls.append("write")
        super().write(key, data, durable=durable)

    def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
        self.calls.append("replace")
        super().replace(key, data, known, forced=forced)

    def create(self, key: str, data: bytes) -> None:
        self.calls.append("create")
        super().create(key, data)

    def copy(self, source: str, target: str) -> None:
        self.calls.append("copy")
        super().copy(source, target)

    def delete(self, key: str) -> None:
        self.calls.append("delete")
        super().delete(key)

    def list(self, folder: str) -> list[str]:
        entries = super().list(folder)
        self.calls.append(f"list of {len(entries)}")
        return entries

    def modified(self, *keys: str) -> dict[str, float]:
        self.calls.append("modified")
        return super().modified(*keys)


@pytest.mark.parametrize("change", ["none", "one resource", "a new stack", "destroy"])
def test_update_cost_is_independent_of_stack_count(root: Path, world: World, change: str) -> None:
    """The same calls, and no listing that is longer."""

    def calls_of(others: int) -> list[str]:
        folder = root / str(others)
        backend = CountingBackend(folder)
        engine = Engine(backend, {"fake": world.provider}, parallel=1)
        engine.up(STACK, lambda: Thing("a", size=1))
        data = states.checkpoint_file(folder, STACK).read_bytes()
        for number in range(others):
            ref = StackRef("proj", f"other-{number}")
            Storage(FileBackend(folder)).backend.write(ref.checkpoint_key, data, durable=False)
            (folder / ref.locks_folder).mkdir(parents=True)
            (folder / ref.history_folder).mkdir(parents=True)
        backend.calls.clear()
        if change == "destroy":
            engine.destroy(STACK)
        else:
            ref = StackRef("proj", "new") if change == "a new stack" else STACK
            engine.up(ref, lambda: Thing("a", size=1 if change == "none" else 2))
        return backend.calls

    assert calls_of(1000) == calls_of(0)
