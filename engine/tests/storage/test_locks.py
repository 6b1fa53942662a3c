"""Stack locks: owner reporting, timeouts and removal of abandoned locks."""

import datetime
import json
import os
import socket
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from engine import (
    ABSENT,
    Backend,
    Cancellation,
    ConcurrentUpdateError,
    Engine,
    FileBackend,
    Options,
    StackRef,
    UpdateCanceled,
)
from engine.tests.fake import Thing, World
from kn_common.state_storage.locks import process_identity

STACK = StackRef("proj", "dev")


def create_pulumi_lock(backend: Backend, name: str = "1.json") -> str:
    """Writes a lock in Pulumi's format and returns its key."""
    key = f"{STACK.locks_folder}/{name}"
    owner = {"pid": 7, "username": "ann", "hostname": "vm", "timestamp": "2026-01-01T00:00:00.5Z"}
    backend.create(key, json.dumps(owner).encode())
    return key


def dead_pid() -> int:
    """Return the number of a process that has ended."""
    with subprocess.Popen(["true"]) as process:
        process.wait()
    return process.pid


LIVING = {"pid": os.getppid(), "processBirth": process_identity(os.getppid())}


@pytest.mark.parametrize(
    ("lock", "broken"),
    [
        pytest.param({}, 1, id="a process of this host that has ended"),
        pytest.param({"pid": 1}, 0, id="a process of this host that lives"),
        pytest.param({"pid": "own"}, 1, id="our own number, from an earlier life"),
        pytest.param({"hostname": "elsewhere"}, 0, id="another host"),
        pytest.param({"hostname": "elsewhere", "age": 1000}, 1, id="too old"),
        pytest.param({"hostname": "elsewhere", "age": 100, "leaseSeconds": 60}, 1, id="not touched for long"),
        pytest.param({**LIVING, "age": 100, "leaseSeconds": 60}, 0, id="of a process that is seen to live"),
        pytest.param({**LIVING, "age": 1000, "leaseSeconds": 60}, 1, id="too old even so"),
        pytest.param({**LIVING, "processBirth": "a/1"}, 1, id="of a process whose number another one has"),
        pytest.param({"pid": 1, "age": 30, "leaseSeconds": 60}, 0, id="touched of late, by who may live"),
        pytest.param({"pid": 1, "age": 100, "leaseSeconds": 60}, 1, id="not touched, by who may live"),
        pytest.param({"hostname": "elsewhere", "age": 30, "leaseSeconds": 60}, 0, id="touched of late"),
        pytest.param({"hostname": "elsewhere", "age": 100}, 0, id="of the CLI, which touches none"),
        pytest.param({"hostname": "elsewhere", "age": 100, "leaseSeconds": "60 s"}, 0, id="unreadable"),
        pytest.param({"pid": "?", "age": 100}, 0, id="of nobody knows whom"),
        pytest.param({"pid": "?", "age": 1000}, 1, id="too old, of nobody knows whom"),
    ],
)
def test_only_abandoned_locks_are_broken(
    engine: Engine, stack: StackRef, root: Path, lock: dict[str, Any], broken: int
) -> None:
    """`age` is the file's age. The holder's timestamp is ignored."""
    engine.up(stack, lambda: Thing("a", size=1))
    folder = root / ".pulumi/locks/organization/proj/dev"
    folder.mkdir(parents=True, exist_ok=True)
    ahead = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)).isoformat()
    owner = {"pid": dead_pid(), "username": "ann", "hostname": socket.gethostname(), "timestamp": ahead}
    own_pid = {"pid": os.getpid()} if lock.get("pid") == "own" else {}
    (folder / "1.json").write_text(json.dumps({**owner, **lock, **own_pid}))
    written = time.time() - lock.get("age", 0)
    os.utime(folder / "1.json", (written, written))

    assert engine.cancel_abandoned(stack, older_than_seconds=900) == broken
    if broken:
        assert engine.up(stack, lambda: Thing("a", size=2)).changes == {"same": 1, "update": 1}
    else:
        with pytest.raises(ConcurrentUpdateError):
            engine.up(stack, lambda: Thing("a", size=2))


def test_zombie_holder_counts_as_dead(engine: Engine, stack: StackRef, root: Path) -> None:
    """Its PID stays in use until the parent reaps it, which can take minutes."""
    engine.up(stack, lambda: Thing("a", size=1))
    folder = root / ".pulumi/locks/organization/proj/dev"
    folder.mkdir(parents=True, exist_ok=True)
    with subprocess.Popen(["true"]) as zombie:
        os.waitid(os.P_PID, zombie.pid, os.WEXITED | os.WNOWAIT)
        owner = {"pid": zombie.pid, "username": "ann", "hostname": socket.gethostname(), "timestamp": ""}
        (folder / "1.json").write_text(json.dumps(owner))

        assert engine.cancel_abandoned(stack, older_than_seconds=900) == 1


@pytest.mark.virtual_clock
@pytest.mark.parametrize("same_engine", [True, False])
def test_update_waits_for_lock_with_timeout(
    make_engine: Callable[..., Engine], world: World, same_engine: bool
) -> None:
    first = make_engine()
    second = first if same_engine else make_engine()
    started, resume = world.hang("create", "a")
    running = threading.Thread(target=first.up, args=(STACK, lambda: Thing("a", size=1)))
    running.start()
    assert started.wait(20)
    with pytest.raises(ConcurrentUpdateError):
        second.up(STACK, lambda: Thing("a", size=2), options=Options(lock_timeout=1))

    release = threading.Timer(2, resume.set)
    release.start()
    result = second.up(STACK, lambda: Thing("a", size=2), options=Options(lock_timeout=60))

    running.join(20)
    assert result.changes == {"same": 1, "update": 1}


def test_cancel_stops_waiting_for_lock(make_engine: Callable[..., Engine], root: Path) -> None:
    create_pulumi_lock(FileBackend(root))
    cancellation = Cancellation()
    cancellation.cancel()

    with pytest.raises(UpdateCanceled, match=r"proj/dev was canceled .* nothing was changed"):
        make_engine().destroy(STACK, options=Options(lock_timeout=1000, cancellation=cancellation))


def single_resource(size: int = 1) -> Callable[[], object]:
    """Return a program with one resource."""
    return lambda: Thing("a", size=size)


def test_lock_error_names_owner(engine: Engine, stack: StackRef, root: Path, world: World) -> None:
    engine.up(stack, single_resource())
    folder = root / ".pulumi/locks/organization/proj/dev"
    content = {"pid": 7, "username": "ann", "hostname": "vm", "timestamp": "2026-01-01T00:00:00Z"}
    (folder / "11111111-2222-3333-4444-555555555555.json").write_text(json.dumps(content))

    for operation in (
        lambda: engine.up(stack, single_resource(2)),
        lambda: engine.refresh(stack),
        lambda: engine.remove(stack),
    ):
        with pytest.raises(ConcurrentUpdateError) as caught:
            operation()
        text = str(caught.value)
        assert text.startswith(
            "the stack is currently locked by 1 lock(s). Either wait for the other process(es)"
        )
        assert (
            f"file://{folder}/11111111-2222-3333-4444-555555555555.json: created by ann@vm (pid 7) at 2026"
            in text
        )

    assert engine.outputs(stack).version != ABSENT
    assert engine.cancel(stack) == 1
    assert engine.up(stack, single_resource(2)).changes == {"same": 1, "update": 1}


def test_any_file_counts_as_lock(engine: Engine, stack: StackRef, root: Path) -> None:
    folder = root / ".pulumi/locks/organization/proj/dev"
    folder.mkdir(parents=True)
    (folder / "half.tmp").write_bytes(b"\xff{")

    with pytest.raises(ConcurrentUpdateError, match="cannot read the lock owner"):
        engine.up(stack, single_resource())


def test_lock_is_held_only_during_operation(engine: Engine, stack: StackRef, root: Path) -> None:
    folder = root / ".pulumi/locks/organization/proj/dev"
    seen: list[dict[str, Any]] = []

    def program() -> None:
        [lock] = folder.iterdir()
        seen.append(json.loads(lock.read_text()))

    engine.up(stack, program)

    assert seen[0]["pid"] == os.getpid()
    assert set(seen[0]) == {"pid", "username", "hostname", "timestamp", "leaseSeconds", "processBirth"}
    assert list(folder.iterdir()) == []


@pytest.mark.parametrize("same_engine", [True, False])
def test_second_writer_is_rejected_immediately(
    make_engine: Callable[..., Engine], stack: StackRef, world: World, same_engine: bool
) -> None:
    first = make_engine()
    second = first if same_engine else make_engine()
    started, resume = world.hang("create", "a")
    running = threading.Thread(target=first.up, args=(stack, single_resource()))
    running.start()
    assert started.wait(20)

    with pytest.raises(ConcurrentUpdateError, match="the stack is currently locked by"):
        second.up(stack, single_resource())

    resume.set()
    running.join(20)
    assert second.up(stack, single_resource()).changes == {"same": 2}
