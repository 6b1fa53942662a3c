"""Tests lock renewal, and that a suspended holder checks its lock before it writes again."""

import os
import threading
from pathlib import Path

import pytest

from kn_common.state_storage import locks
from kn_common.state_storage.backend import open_backend
from kn_common.state_storage.errors import BackendError
from kn_common.state_storage.folder import FileBackend
from kn_common.state_storage.stack_files import Storage
from kn_common.state_storage.stack_names import StackRef
from kn_common.system import System
from tests.support.waiting import eventually

STACK = StackRef("proj", "dev")


class TouchCountingBackend(FileBackend):
    """Counts touches. Each touch blocks until `go_on` is set."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.touches = 0
        self.going = threading.Event()
        self.go_on = threading.Event()
        self.go_on.set()

    def touch(self, key: str, *, durable: bool = False) -> bool:
        self.touches += 1
        self.going.set()
        assert self.go_on.wait(20)
        return super().touch(key, durable=durable)


class SuspendableSystem(System):
    """A system whose clock can jump while none of its threads runs."""

    suspended_seconds = 0

    def monotonic(self) -> float:
        return super().monotonic() + self.suspended_seconds


def test_storage_reports_age_of_touched_file(url: str) -> None:
    backend = open_backend(url)
    assert backend.age("a.json") is None
    assert backend.touch("a.json") is False
    assert backend.read("a.json") is None

    backend.create("a.json", b"1")
    age = backend.age("a.json")

    assert age is not None
    assert age < 5
    assert backend.touch("a.json", durable=True) is True
    assert backend.read("a.json") == b"1"


def test_age_counts_from_last_touch(tmp_path: Path) -> None:
    backend = FileBackend(tmp_path)
    backend.create(".pulumi/a.json", b"1")
    path = tmp_path / ".pulumi/a.json"
    os.utime(path, (1e9, 1e9))

    assert (backend.age(".pulumi/a.json") or 0) > 1e8
    backend.touch(".pulumi/a.json")
    assert (backend.age(".pulumi/a.json") or 0) < 5
    assert [file.name for file in path.parent.iterdir()] == ["a.json"]


@pytest.mark.virtual_clock
def test_a_lock_that_is_held_for_long_is_touched_until_it_is_given_back(tmp_path: Path) -> None:
    backend = TouchCountingBackend(tmp_path)

    with locks.acquire_lock(backend, STACK):
        eventually(lambda: backend.touches >= 3)
    touched = backend.touches

    assert backend.list(STACK.locks_folder) == []
    with locks.acquire_lock(FileBackend(tmp_path), STACK):
        assert backend.touches == touched


@pytest.mark.virtual_clock
def test_a_lock_is_not_given_back_while_it_is_being_touched(tmp_path: Path) -> None:
    """If the storage touches by copying, a touch after the deletion would recreate the lock."""
    backend = TouchCountingBackend(tmp_path)
    released = threading.Event()

    def hold() -> None:
        with locks.acquire_lock(backend, STACK):
            assert backend.going.wait(20)
        released.set()

    holder = threading.Thread(target=hold)
    backend.go_on.clear()  # before the lock exists, so that its first touch blocks
    holder.start()
    assert backend.going.wait(20)
    assert not released.wait(0.1)
    backend.go_on.set()
    holder.join(20)

    assert released.is_set()
    assert backend.list(STACK.locks_folder) == []


def test_suspended_process_continues_if_lock_exists(url: str) -> None:
    storage = Storage(open_backend(url), system=(system := SuspendableSystem()))

    with storage.locked(STACK):
        system.suspended_seconds = 100
        storage.save(STACK, b"{}")

    assert storage.load(STACK) == b"{}"


def test_suspended_process_stops_if_lock_was_deleted(url: str) -> None:
    storage = Storage(open_backend(url), system=(system := SuspendableSystem()))
    with storage.locked(STACK):
        storage.save(STACK, b'"before"')
        locks.break_all(storage.backend, STACK)
        system.suspended_seconds = 100

        with pytest.raises(BackendError, match=r"was deleted while this process was suspended for 1\d\d s"):
            storage.save(STACK, b'"after"')

    assert storage.load(STACK) == b'"before"'


@pytest.mark.virtual_clock
def test_a_person_who_breaks_a_lock_stops_nobody_who_is_at_work(tmp_path: Path) -> None:
    backend = TouchCountingBackend(tmp_path)
    storage = Storage(backend, system=(system := SuspendableSystem()))

    with storage.locked(STACK):
        storage.cancel(STACK)
        touches_before = backend.touches
        eventually(lambda: backend.touches > touches_before + 1)
        system.suspended_seconds = 100
        storage.save(STACK, b"{}")

    assert storage.load(STACK) == b"{}"


def test_renewal_thread_ends_with_lock(tmp_path: Path) -> None:
    before = set(threading.enumerate())

    with locks.acquire_lock(FileBackend(tmp_path), STACK):
        (renewing,) = (
            thread for thread in set(threading.enumerate()) - before if thread.name == "engine-lease"
        )

    renewing.join(5)
    assert not renewing.is_alive()
