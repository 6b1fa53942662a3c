"""Tests the folder backend, whose writes are atomic."""

import os
import stat
from collections.abc import Callable
from pathlib import Path

import pytest

from kn_common.state_storage.backend import open_backend
from kn_common.state_storage.errors import BackendError
from kn_common.state_storage.folder import FileBackend


def test_resolves_folder_urls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)

    urls = [
        open_backend(text).url
        for text in ("state", "file://state", "file://./state?no_tmp_dir=true", "~/s", "file://~/s")
    ]

    assert urls == [f"file://{tmp_path}/state"] * 3 + [f"file://{tmp_path}/home/s"] * 2


@pytest.mark.parametrize("call", ["write", "replace", "copy", "create"])
def test_failed_write_leaves_no_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, call: str) -> None:
    """Any leftover file in the locks folder would lock the stack."""
    backend = FileBackend(tmp_path)
    backend.write("folder/file", b"old")
    backend.write("folder/kept", b"older")

    def raise_disk_full(*_: object, **__: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr("kn_common.state_storage.folder.os.replace", raise_disk_full)
    monkeypatch.setattr("kn_common.state_storage.folder.os.fdopen", raise_disk_full)
    actions: dict[str, Callable[[], None]] = {
        "write": lambda: backend.write("folder/file", b"new"),
        "replace": lambda: backend.replace("folder/file", b"new", b"old"),
        "copy": lambda: backend.copy("folder/file", "folder/kept"),
        "create": lambda: backend.create("folder/lock", b"{}"),
    }
    with pytest.raises(BackendError, match="No space left on device"):
        actions[call]()

    assert backend.list("folder") == ["file", "kept"]
    assert (backend.read("folder/file"), backend.read("folder/kept")) == (b"old", b"older")


@pytest.mark.parametrize("step", ["fdopen", "replace"])
def test_kill_leaves_no_partial_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: str) -> None:
    """A partial lock file would lock the stack without naming an owner."""

    class Killed(BaseException):
        """Bypasses error handlers, as a kill does."""

    def kill(*_: object, **__: object) -> None:
        raise Killed

    backend = FileBackend(tmp_path)
    backend.write("folder/file", b"old")
    monkeypatch.setattr(f"kn_common.state_storage.folder.os.{step}", kill)
    with pytest.raises(Killed):
        backend.write("folder/file", b"new")
    with pytest.raises(Killed):
        backend.create("locks/1.json", b"{}")

    assert backend.read("folder/file") == b"old"
    assert backend.list("locks") == []


@pytest.mark.parametrize(
    ("write", "synced"),
    [
        (lambda folder: folder.write("a/file", b"one"), ["file", "folder"]),
        (lambda folder: folder.write("a/file", b"one", durable=False), []),
        (lambda folder: folder.replace("a/file", b"one", None), ["file", "folder"]),
        (lambda folder: folder.replace("a/file", b"one", None, forced=False), ["file"]),
    ],
)
def test_fsyncs_only_when_required(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, write: Callable[[FileBackend], None], synced: list[str]
) -> None:
    actual: list[str] = []
    monkeypatch.setattr(
        "os.fsync",
        lambda number: actual.append("folder" if stat.S_ISDIR(os.fstat(number).st_mode) else "file"),
    )

    write(FileBackend(tmp_path))

    assert actual == synced
