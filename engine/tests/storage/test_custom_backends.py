"""The contract of the backends that users write."""

import pytest

from engine import Backend, FileBackend


def test_a_backend_must_implement_replace():
    with pytest.raises(TypeError, match="replace"):
        type("Incomplete", (Backend,), {})()


@pytest.mark.parametrize(("forced", "syncs"), [(True, 2), (False, 1)])
def test_only_forced_write_syncs_folder(forced, syncs, tmp_path, monkeypatch):
    synced = []
    monkeypatch.setattr("os.fsync", synced.append)

    FileBackend(tmp_path).write("a.json", b"1", forced=forced)

    assert (len(synced), (tmp_path / "a.json").read_bytes()) == (syncs, b"1")
