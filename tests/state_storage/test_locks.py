"""Tests locks: errors name the owner, waits time out, and locks are broken only on request."""

import json
import os
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kn_common.state_storage import locks
from kn_common.state_storage.backend import Backend, open_backend
from kn_common.state_storage.errors import BackendError, ConcurrentUpdateError, WaitCanceled
from kn_common.state_storage.folder import FileBackend
from kn_common.state_storage.locks import StackMutexes
from kn_common.state_storage.stack_names import StackRef

STACK = StackRef("proj", "dev")


def create_foreign_lock(backend: Backend, name: str = "1.json") -> str:
    """Create a lock in the Pulumi CLI's format, and return its key."""
    key = f"{STACK.locks_folder}/{name}"
    owner = {"pid": 7, "username": "ann", "hostname": "vm", "timestamp": "2026-01-01T00:00:00.5Z"}
    backend.create(key, json.dumps(owner).encode())
    return key


def test_held_lock_fails_immediately_naming_owner(url: str) -> None:
    backend = open_backend(url)
    key = create_foreign_lock(backend)
    started = time.monotonic()

    with pytest.raises(ConcurrentUpdateError) as error, locks.acquire_lock(backend, STACK):
        raise AssertionError

    assert time.monotonic() - started < 5
    assert str(error.value) == (
        "the stack is currently locked by 1 lock(s). Either wait for the other process(es) to end or delete "
        f"the lock file with the command `cancel`.\n  {backend.url}/{key}: created by ann@vm (pid 7) at "
        "2026-01-01T00:00:00.5Z"
    )
    assert backend.list(STACK.locks_folder) == ["1.json"]


def test_acquires_lock_released_before_timeout(url: str) -> None:
    backend = open_backend(url)
    key = create_foreign_lock(backend)
    polled = threading.Event()

    def release() -> None:
        assert polled.wait(20)
        backend.delete(key)

    helper = threading.Thread(target=release)
    helper.start()

    def record_poll() -> bool:
        polled.set()
        return False

    with locks.acquire_lock(backend, STACK, timeout=30, is_canceled=record_poll):
        assert len(backend.list(STACK.locks_folder)) == 1
    helper.join()
    assert backend.list(STACK.locks_folder) == []


def test_wait_timeout_names_owner(url: str) -> None:
    backend = open_backend(url)
    create_foreign_lock(backend)
    started = time.monotonic()

    with (
        pytest.raises(ConcurrentUpdateError, match="created by ann@vm"),
        locks.acquire_lock(backend, STACK, 0.3),
    ):
        raise AssertionError

    assert time.monotonic() - started >= 0.3


def test_cancellation_ends_wait_for_lock(tmp_path: Path) -> None:
    backend = FileBackend(tmp_path)
    create_foreign_lock(backend)

    with pytest.raises(WaitCanceled), locks.acquire_lock(backend, STACK, 1000, is_canceled=lambda: True):
        raise AssertionError
    mutexes = StackMutexes()
    with mutexes.acquire(STACK), pytest.raises(WaitCanceled), mutexes.acquire(STACK, 1000, lambda: True):
        raise AssertionError


def test_lock_is_exclusive_across_processes(tmp_path: Path) -> None:
    """Each thread has its own backend, to simulate separate processes."""
    holders: list[int] = []
    holder_counts: list[int] = []

    def work(number: int) -> None:
        with locks.acquire_lock(FileBackend(tmp_path), STACK, timeout=60):
            holders.append(number)
            holder_counts.append(len(holders))
            holders.remove(number)

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(work, range(6)))

    assert holder_counts == [1] * 6
    assert list((tmp_path / STACK.locks_folder).iterdir()) == []


def test_lock_is_exclusive_across_threads() -> None:
    mutexes = StackMutexes()
    holders: list[int] = []

    def work(number: int) -> int:
        with mutexes.acquire(STACK, timeout=60):
            holders.append(number)
            holder_count = len(holders)
            holders.remove(number)
            return holder_count

    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(work, range(100))) == [1] * 100


def test_waits_for_another_process(tmp_path: Path) -> None:
    code = (
        "import sys\n"
        "from kn_common.state_storage import locks\n"
        "from kn_common.state_storage.folder import FileBackend\n"
        "from kn_common.state_storage.stack_names import StackRef\n"
        "with locks.acquire_lock(FileBackend(sys.argv[1]), StackRef('proj', 'dev')):\n"
        "    print('held', flush=True)\n"
        "    sys.stdin.readline()\n"
    )
    with subprocess.Popen(
        [sys.executable, "-c", code, str(tmp_path)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        cwd=os.getcwd(),
        text=True,
    ) as other:
        assert other.stdin
        assert other.stdout
        assert other.stdout.readline() == "held\n"
        with (
            pytest.raises(ConcurrentUpdateError, match=rf"\(pid {other.pid}\)"),
            locks.acquire_lock(FileBackend(tmp_path), STACK),
        ):
            raise AssertionError
        other.stdin.write("\n")
        other.stdin.flush()
        with locks.acquire_lock(FileBackend(tmp_path), STACK, timeout=30):
            assert len(list((tmp_path / STACK.locks_folder).iterdir())) == 1


def test_release_failure_does_not_hide_operation_error(tmp_path: Path) -> None:
    class UndeletableBackend(FileBackend):
        def delete(self, key: str) -> None:
            raise BackendError("cannot delete")

    with (
        pytest.raises(RuntimeError, match="the reason"),
        locks.acquire_lock(UndeletableBackend(tmp_path), STACK),
    ):
        raise RuntimeError("the reason")
    with (
        pytest.raises(BackendError, match="cannot delete"),
        locks.acquire_lock(UndeletableBackend(tmp_path / "2"), STACK),
    ):
        pass


def test_cancel_breaks_all_locks(url: str) -> None:
    backend = open_backend(url)
    create_foreign_lock(backend, "1.json")
    create_foreign_lock(backend, "2.json")

    assert locks.break_all(backend, STACK) == 2
    with locks.acquire_lock(backend, STACK):
        pass


PARTIAL_LOCK = json.dumps({"pid": 7, "username": "ann", "hostname": "vm"}).encode()[:20]


@pytest.mark.parametrize("content", [b"", PARTIAL_LOCK, b"\0" * 100], ids=["empty", "half", "zeros"])
def test_partial_lock_is_abandoned_after_one_minute(
    url: str, monkeypatch: pytest.MonkeyPatch, content: bytes
) -> None:
    """Its writer was killed or lost power. A newer partial lock may still be in progress."""
    backend = open_backend(url)
    backend.write(f"{STACK.locks_folder}/1.json", content)

    monkeypatch.setattr(backend, "age", lambda key: 59.0)
    assert locks.break_abandoned(backend, STACK, older_than_seconds=900) == 0
    with (
        pytest.raises(ConcurrentUpdateError, match="cannot read the lock owner"),
        locks.acquire_lock(backend, STACK),
    ):
        raise AssertionError

    monkeypatch.setattr(backend, "age", lambda key: 61.0)
    assert locks.break_abandoned(backend, STACK, older_than_seconds=900) == 1
    with locks.acquire_lock(backend, STACK):
        pass


def test_ignores_cli_attrs_file_next_to_lock(root: Path):
    backend = FileBackend(root)
    key = create_foreign_lock(backend)
    backend.create(f"{key}.attrs", b'{"md5":"..."}')

    with (
        pytest.raises(ConcurrentUpdateError, match=r"locked by 1 lock\(s\)"),
        locks.acquire_lock(backend, STACK),
    ):
        pytest.fail("it was not locked")

    assert locks.break_all(backend, STACK) == 1
    assert backend.list(STACK.locks_folder) == []
