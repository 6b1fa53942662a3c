"""Tests a stack's files: compression, backups and conflicting writes."""

import gzip
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Literal

import pytest

from kn_common.state_storage import compression
from kn_common.state_storage.backend import open_backend
from kn_common.state_storage.errors import BackendError, Replaced, StackNotFound
from kn_common.state_storage.folder import FileBackend
from kn_common.state_storage.stack_files import Storage, StorageOptions
from kn_common.state_storage.stack_names import StackRef
from local.emulator.addresses import ACCESS_KEY, SECRET_KEY
from local.emulator.objectstore import ObjectStore
from tests.emulator.objectstore.conftest import serving
from tests.support import s3server, states

STACK = StackRef("proj", "dev")
Kind = Literal["none", "gzip", "zstd"]


@pytest.fixture
def s3_url(s3_credentials: None, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[str]:
    """A bucket in the local object store. These tests make thousands of requests, and moto is slow."""
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", ACCESS_KEY)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
    (tmp_path / "states").mkdir()
    with serving(ObjectStore(tmp_path)) as store:
        yield s3server.url(store.url, "states", "some/prefix")


def test_loads_newest_variant_preferring_compressed(root: Path) -> None:
    storage = Storage(FileBackend(root))
    plain = states.checkpoint_file(root, STACK)
    plain.parent.mkdir(parents=True)
    for name, text, mtime in (
        ("dev.json", "plain", 9),
        ("dev.json.gz", "gzip", 5),
        ("dev.json.zst", "zstd", 3),
    ):
        (plain.parent / name).write_bytes(compression.compress(text.encode(), "gzip"))
        os.utime(plain.parent / name, (mtime, mtime))
    assert storage.load(STACK) == b"plain"

    os.utime(plain.with_name("dev.json.gz"), (9, 9))
    assert storage.load(STACK) == b"gzip"
    os.utime(plain.with_name("dev.json.zst"), (9, 9))
    assert storage.load(STACK) == b"zstd"


def test_crash_during_compression_change_loses_nothing(root: Path) -> None:
    """The old variant remains until the new one is written. The new one is then the newest."""
    plain = Storage(FileBackend(root))
    plain.save(STACK, b"one")
    os.utime(states.checkpoint_file(root, STACK), (1, 1))

    class CrashingBackend(FileBackend):
        def delete(self, key: str) -> None:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        Storage(CrashingBackend(root), StorageOptions(compression="gzip")).save(STACK, b"two")

    assert plain.load(STACK) == b"two"
    assert (
        gzip.decompress(states.checkpoint_file(root, STACK).with_name("dev.json.gz").read_bytes()) == b"two"
    )


def take_over(storage: Storage, stack: StackRef, data: bytes) -> None:
    """Break another process's lock, and save a state."""
    storage.cancel(stack)
    with storage.locked(stack):
        storage.load(stack)
        storage.save(stack, data)


@pytest.mark.parametrize(
    ("first", "ours", "theirs"),
    [
        pytest.param(None, "none", "none", id="new"),
        pytest.param("none", "none", "none", id="plain"),
        pytest.param("none", "gzip", "gzip", id="to be packed"),
        pytest.param("none", "gzip", "none", id="packed by us alone"),
        pytest.param("none", "none", "gzip", id="packed by them alone"),
        pytest.param("zstd", "none", "none", id="to be unpacked"),
    ],
)
def test_former_lock_holder_overwrites_nothing(
    url: str, first: Kind | None, ours: Kind, theirs: Kind
) -> None:
    """This applies regardless of how many writes it made before the takeover."""
    backends = open_backend(url), open_backend(url)  # simulates two processes
    for written in (0, 1, 2):
        stack = StackRef(f"written-{written}", "dev")
        if first:
            Storage(backends[1], StorageOptions(compression=first)).save(stack, b"first")
        our_storage = Storage(backends[0], StorageOptions(compression=ours))
        their_storage = Storage(backends[1], StorageOptions(compression=theirs))
        check_takeover(
            our_storage,
            their_storage,
            stack,
            written,
            exists=bool(first or written),
            suffix=compression.EXTENSIONS[theirs],
        )


def check_takeover(
    our_storage: Storage, their_storage: Storage, stack: StackRef, written: int, *, exists: bool, suffix: str
) -> None:
    with our_storage.locked(stack):
        our_storage.load(stack)
        for number in range(written):
            our_storage.save(stack, b"our %d" % number)
        take_over(their_storage, stack, b"theirs")
        their_storage.load(stack)
        take_over(their_storage, stack, b"their last")
        our_storage.load(stack)  # like readers in other threads of the process

        for _ in range(2):
            with pytest.raises(Replaced, match=r"/dev\.json.* was modified by another process"):
                our_storage.save(stack, b"ours")
        with pytest.raises(Replaced if exists else StackNotFound):
            our_storage.remove(stack)

    key = f"{stack.checkpoint_key}{suffix}"
    backup = their_storage.backend.read(f"{key}.bak")
    assert [their_storage.load(stack), backup and compression.decompress(backup, "")] == [
        b"their last",
        b"theirs",
    ]
    take_over(our_storage, stack, b"ours, decided anew")
    assert their_storage.load(stack) == b"ours, decided anew"


@pytest.mark.parametrize("first", [None, b"first"], ids=["new", "known"])
def test_write_with_lost_response_causes_no_conflict(root: Path, first: bytes | None) -> None:
    class LostResponseBackend(FileBackend):
        answers = True

        def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
            super().replace(key, data, known, forced=forced)
            if not self.answers:
                raise BackendError("no answer")

    backend = LostResponseBackend(root)
    storage = Storage(backend)
    if first:
        storage.save(STACK, first)
    with storage.locked(STACK):
        storage.load(STACK)
        backend.answers = False
        for data in (b"one", b"two"):
            with pytest.raises(BackendError, match="no answer"):
                storage.save(STACK, data)
        backend.answers = True
        storage.save(STACK, b"three")

    assert storage.load(STACK) == b"three"
    assert backend.read(f"{STACK.checkpoint_key}.bak") == first
