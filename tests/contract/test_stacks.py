"""Tests stack operations: versions, history, export, import, rename, removal and locks."""

import json
import os
import socket
import threading
from pathlib import Path

import pulumi
import pytest

from engine import (
    CheckpointRefused,
    ConcurrentUpdateError,
    EngineError,
    StackMoved,
    StackNotFound,
    StackRef,
    UpdateCanceled,
)
from engine.cancellation import Cancellation
from engine.options import Options
from tests.contract.engines import recorded_names, state, states
from tests.contract.programs import nothing, thing
from tests.contract.resources import Thing


def one_resource():
    a = Thing("a", value=1)
    pulumi.export("id", a.id)
    pulumi.export("secret", pulumi.Output.secret("hidden"))


def lock(root: Path, stack: StackRef, pid: int | None = None) -> Path:
    """Lock the stack as another process does."""
    folder = root / ".pulumi" / "locks" / "organization" / stack.project / stack.name
    folder.mkdir(parents=True, exist_ok=True)
    content = {"pid": pid or os.getpid(), "username": "somebody", "hostname": socket.gethostname()}
    path = folder / "00000000-0000-4000-8000-000000000000.json"
    path.write_text(json.dumps({**content, "timestamp": "2026-01-02T03:04:05.6Z"}))
    return path


def test_version_changes_only_with_state(engine, stack):
    absent = engine.outputs(stack)
    created = engine.up(stack, one_resource)
    read = engine.outputs(stack)
    destroyed = engine.destroy(stack)

    assert (absent.values, absent.version) == ({}, "")
    assert read.version == created.version != ""
    assert read.values == created.outputs
    assert read.secret_names == {"secret"}
    assert destroyed.version == ""


def test_update_requires_expected_version(engine, world, stack):
    old = engine.up(stack, one_resource, expect="").version
    current = engine.up(stack, thing(value=2), expect=old).version
    world.forget_calls()
    before = engine.export(stack)

    with pytest.raises(StackMoved) as caught:
        engine.up(stack, one_resource, expect=old)
    with pytest.raises(StackMoved):
        engine.destroy(stack, expect=old)

    assert (caught.value.expected, caught.value.present) == (old, current)
    assert (world.calls(), engine.export(stack)) == ([], before)
    engine.destroy(stack, expect=current)
    assert world.names == []


def test_export_and_import_round_trip(engine, world, stack):
    engine.up(stack, one_resource)
    exported = engine.export(stack)
    engine.up(stack, nothing)
    world.put("a-0", {"value": 1, "name": "a"})

    engine.import_deployment(stack, exported)

    assert exported["version"] == 3
    assert recorded_names(engine, stack) == ["a"]
    assert engine.outputs(stack).values["secret"] == "hidden"
    assert engine.up(stack, one_resource).changes == {"same": 2}
    engine.remove(stack, force=True)
    engine.import_deployment(stack, exported)
    assert engine.up(stack, one_resource).changes == {"same": 2}


def test_import_rejects_other_stack_or_version(engine, stack):
    engine.up(stack, one_resource)
    exported = engine.export(stack)
    other = StackRef(stack.project, "other")
    engine.up(other, nothing)
    before = engine.export(other)

    for deployment in (exported, {"version": 99, "deployment": {}}):
        with pytest.raises(CheckpointRefused):
            engine.import_deployment(other, deployment)

    assert engine.export(other) == before


def test_inconsistent_state_is_rejected_and_kept(engine, stack, root):
    engine.up(stack, one_resource)
    path = root / ".pulumi" / "stacks" / stack.project / f"{stack.name}.json"
    document = json.loads(path.read_text())
    document["checkpoint"]["latest"]["resources"].reverse()
    path.write_text(json.dumps(document))
    before = path.read_text()

    with pytest.raises(EngineError):
        engine.up(stack, one_resource)

    assert path.read_text() == before


def test_history_lists_operations_newest_first(engine, stack):
    engine.up(stack, one_resource, message="first")
    engine.refresh(stack, message="second")
    engine.preview(stack, one_resource, message="not kept")
    engine.destroy(stack, message="third")

    entries = [(entry["kind"], entry["message"], entry["result"]) for entry in engine.history(stack)]
    assert entries == [
        ("destroy", "third", "succeeded"),
        ("refresh", "second", "succeeded"),
        ("update", "first", "succeeded"),
    ]


def test_init_creates_empty_stack(engine, stack):
    engine.init(stack)

    assert engine.stacks(stack.project) == [stack.name]
    assert states(engine, stack) == []
    with pytest.raises(EngineError, match="already exists"):
        engine.init(stack)
    assert engine.up(stack, one_resource, expect="").changes == {"create": 2}


def test_removing_nonempty_stack_requires_force(engine, world, stack):
    engine.up(stack, one_resource)
    with pytest.raises(EngineError, match="resource"):
        engine.remove(stack)
    assert recorded_names(engine, stack) == ["a"]

    engine.remove(stack, force=True)

    assert engine.stacks(stack.project) == []
    assert engine.history(stack) == []
    assert world.names == ["a"]
    with pytest.raises(StackNotFound):
        engine.remove(stack)


def test_rename_moves_stack_unless_name_exists(engine, world, stack):
    engine.up(stack, one_resource)
    engine.up(new := StackRef(stack.project, "production"), nothing)
    with pytest.raises(EngineError, match="already exists"):
        engine.rename(stack, new)
    assert (recorded_names(engine, stack), recorded_names(engine, new)) == (["a"], [])
    engine.remove(new, force=True)

    engine.rename(stack, new)

    assert engine.stacks(stack.project) == ["production"]
    assert state(engine, new, "a")["urn"].startswith("urn:pulumi:production::proj::")
    assert engine.outputs(new).values["secret"] == "hidden"
    assert len(engine.history(new)) >= 1
    assert engine.up(new, one_resource).changes == {"same": 2}
    assert world.names == ["a"]


def test_lock_blocks_changes_and_names_owner(engine, stack, root):
    engine.up(stack, one_resource)
    path = lock(root, stack)
    operations = [
        lambda: engine.up(stack, nothing),
        lambda: engine.refresh(stack),
        lambda: engine.destroy(stack),
        lambda: engine.remove(stack, force=True),
        lambda: engine.rename(stack, StackRef(stack.project, "new")),
        lambda: engine.import_deployment(stack, engine.export(stack)),
    ]

    for operation in operations:
        with pytest.raises(ConcurrentUpdateError, match=r"currently locked by 1 lock[\s\S]*somebody@"):
            operation()

    assert path.exists()
    assert recorded_names(engine, stack) == ["a"]
    assert engine.preview(stack, one_resource).changes == {"same": 2}
    assert engine.cancel(stack) == 1
    assert engine.up(stack, one_resource).changes == {"same": 2}


def test_cancels_only_abandoned_locks(engine, stack, root):
    engine.up(stack, one_resource)
    lock(root, stack, pid=os.getppid())
    assert engine.cancel_abandoned(stack, older_than_seconds=1e9) == 0

    lock(root, stack, pid=2**22 + 1)
    assert engine.cancel_abandoned(stack, older_than_seconds=1e9) == 1
    assert engine.up(stack, one_resource).changes == {"same": 2}


def test_waits_for_lock_until_timeout(has_cli, engine, stack, root):
    engine.up(stack, one_resource)
    path = lock(root, stack)
    timer = threading.Timer(1.0 if has_cli else 0.1, path.unlink)
    timer.start()
    result = engine.up(stack, one_resource, options=Options(lock_timeout=60))
    assert (result.changes, path.exists()) == ({"same": 2}, False)
    timer.join()


def test_lock_wait_can_be_cancelled(has_cli, engine, stack, root):
    engine.up(stack, one_resource)
    path = lock(root, stack)
    cancellation = Cancellation()
    timer = threading.Timer(1.0 if has_cli else 0.1, cancellation.cancel)
    timer.start()

    with pytest.raises(UpdateCanceled, match="canceled"):
        engine.up(stack, one_resource, options=Options(lock_timeout=600, cancellation=cancellation))

    timer.join()
    assert path.exists()


def test_missing_stack_raises_not_found(engine, stack):
    for operation in (engine.refresh, engine.destroy, engine.export, engine.resources, engine.remove):
        with pytest.raises(StackNotFound, match="dev"):
            operation(stack)

    assert engine.outputs(stack).values == {}
    assert engine.history(stack) == []
    assert engine.stacks(stack.project) == []
