"""Backends that were written for releases before 0.2.0 keep working."""

import pytest

from engine import Backend, Engine, FileBackend, StackRef
from engine.tests.fake import Thing

STACK = StackRef("proj", "dev")
METHODS = ("read", "write", "create", "copy", "delete", "list", "modified", "touch", "age")


@pytest.mark.parametrize("base", [object, Backend])
def test_a_backend_without_replace_stores_stacks(base, root, world):
    files = FileBackend(root)
    older = type("Older", (base,), {"url": files.url, **{name: getattr(files, name) for name in METHODS}})
    engine = Engine(older(), {"fake": world.provider})

    engine.up(STACK, lambda: Thing("a", size=1))

    assert engine.up(STACK, lambda: Thing("a", size=2)).changes == {"same": 1, "update": 1}
    engine.destroy(STACK)
    assert world.resources == {}


@pytest.mark.parametrize(("forced", "syncs"), [(True, 2), (False, 1)])
def test_only_forced_write_syncs_folder(forced, syncs, tmp_path, monkeypatch):
    synced = []
    monkeypatch.setattr("os.fsync", synced.append)

    FileBackend(tmp_path).write("a.json", b"1", forced=forced)

    assert (len(synced), (tmp_path / "a.json").read_bytes()) == (syncs, b"1")
