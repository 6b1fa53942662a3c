"""Files of a stack: compressed or not, kept or not, and at what cost."""

import gzip
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Literal

import pytest

from emulator.addresses import ACCESS_KEY, SECRET_KEY
from emulator.objectstore import ObjectStore
from state_storage import compression
from state_storage.backend import open_backend
from state_storage.errors import BackendError, Replaced, StackNotFound
from state_storage.folder import FileBackend
from state_storage.stack_files import Storage, StorageOptions
from state_storage.stack_names import StackRef
from tests import s3server, states
from tests.emulator.objectstore.conftest import serving

STACK = StackRef("proj", "dev")
Kind = Literal["none", "gzip", "zstd"]


@pytest.fixture
def s3_url(s3_credentials: None, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[str]:
    """A bucket of the local platform: these tests make thousands of requests, and moto is slow."""
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", ACCESS_KEY)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", SECRET_KEY)
    (tmp_path / "states").mkdir()
    with serving(ObjectStore(tmp_path)) as store:
        yield s3server.url(store.url, "states", "some/prefix")


def test_the_newest_variant_counts_and_of_equals_the_packed_one(root: Path) -> None:
    storage = Storage(FileBackend(root))
    plain = states.checkpoint_file(root, STACK)
    plain.parent.mkdir(parents=True)
    for name, text, moment in (
        ("dev.json", "plain", 9),
        ("dev.json.gz", "gzip", 5),
        ("dev.json.zst", "zstd", 3),
    ):
        (plain.parent / name).write_bytes(compression.compress(text.encode(), "gzip"))
        os.utime(plain.parent / name, (moment, moment))
    assert storage.load(STACK) == b"plain"

    os.utime(plain.with_name("dev.json.gz"), (9, 9))
    assert storage.load(STACK) == b"gzip"
    os.utime(plain.with_name("dev.json.zst"), (9, 9))
    assert storage.load(STACK) == b"zstd"


def test_a_crash_while_packing_is_changed_loses_nothing(root: Path) -> None:
    """Until the new variant is there the old one stays, and then the new one is the newest."""
    plain = Storage(FileBackend(root))
    plain.save(STACK, b"one")
    os.utime(states.checkpoint_file(root, STACK), (1, 1))

    class Dying(FileBackend):
        def delete(self, key: str) -> None:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        Storage(Dying(root), StorageOptions(compression="gzip")).save(STACK, b"two")

    assert plain.load(STACK) == b"two"
    assert (
        gzip.decompress(states.checkpoint_file(root, STACK).with_name("dev.json.gz").read_bytes()) == b"two"
    )


def taken_over(storage: Storage, stack: StackRef, data: bytes) -> None:
    """Break the lock of another process, and record something."""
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
def test_a_holder_that_was_cut_off_overwrites_nothing(
    url: str, first: Kind | None, ours: Kind, theirs: Kind
) -> None:
    """However many writes it has made before others took over."""
    backends = open_backend(url), open_backend(url)  # of two processes
    for written in (0, 1, 2):
        stack = StackRef(f"written-{written}", "dev")
        if first:
            Storage(backends[1], StorageOptions(compression=first)).save(stack, b"first")
        we = Storage(backends[0], StorageOptions(compression=ours))
        they = Storage(backends[1], StorageOptions(compression=theirs))
        cut_off(
            we, they, stack, written, exists=bool(first or written), suffix=compression.EXTENSIONS[theirs]
        )


def cut_off(we: Storage, they: Storage, stack: StackRef, written: int, *, exists: bool, suffix: str) -> None:
    with we.locked(stack):
        we.load(stack)
        for number in range(written):
            we.save(stack, b"our %d" % number)
        taken_over(they, stack, b"theirs")
        they.load(stack)
        taken_over(they, stack, b"their last")
        we.load(stack)  # as readers do, in other threads of the process

        for _ in range(2):
            with pytest.raises(Replaced, match=r"/dev\.json.* was modified by another process"):
                we.save(stack, b"ours")
        with pytest.raises(Replaced if exists else StackNotFound):
            we.remove(stack)

    key = f"{stack.checkpoint_key}{suffix}"
    backup = they.backend.read(f"{key}.bak")
    assert [they.load(stack), backup and compression.decompress(backup, "")] == [b"their last", b"theirs"]
    taken_over(we, stack, b"ours, decided anew")
    assert they.load(stack) == b"ours, decided anew"


@pytest.mark.parametrize("first", [None, b"first"], ids=["new", "known"])
def test_a_write_whose_answer_was_lost_for_good_is_our_own(root: Path, first: bytes | None) -> None:
    class Silent(FileBackend):
        answers = True

        def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
            super().replace(key, data, known, forced=forced)
            if not self.answers:
                raise BackendError("no answer")

    backend = Silent(root)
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
