"""Creating, listing, renaming, exporting, importing and removing stacks."""

import contextlib
import datetime
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import (
    ABSENT,
    BackendError,
    CheckpointRefused,
    ConcurrentUpdateError,
    Engine,
    EngineError,
    FileBackend,
    IncorrectPassphrase,
    StackAlreadyExists,
    StackRef,
)
from engine.state import encryption
from engine.tests.fake import Thing, World, linked_resources
from tests.support import states

NEW = StackRef("proj", "prod")


class FailingBackend(FileBackend):
    """A file backend whose writes fail from the n-th on."""

    def __init__(self, root: Path, calls: int) -> None:
        super().__init__(root)
        self._left = calls

    def _count(self) -> None:
        self._left -= 1
        if self._left < 0:
            raise BackendError("the disk is gone")

    def write(self, key: str, data: bytes, *, durable: bool = True) -> None:
        self._count()
        super().write(key, data, durable=durable)

    def replace(self, key: str, data: bytes, known: bytes | None, *, forced: bool = True) -> None:
        self._count()
        super().replace(key, data, known, forced=forced)

    def create(self, key: str, data: bytes) -> None:
        self._count()
        super().create(key, data)

    def copy(self, source: str, target: str) -> None:
        self._count()
        super().copy(source, target)

    def delete(self, key: str) -> None:
        self._count()
        super().delete(key)


def test_init_writes_minimal_checkpoint(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.init(stack)

    document = json.loads(states.checkpoint_file(root, stack).read_text())
    assert document["version"] == 3
    assert document["checkpoint"]["stack"] == "organization/proj/dev"
    assert set(document["checkpoint"]["latest"]) == {"manifest", "metadata"}
    assert engine.outputs(stack).version == ABSENT
    assert engine.history(stack) == []
    assert engine.up(stack, lambda: Thing("a"), expect=ABSENT).changes == {"create": 2}


def test_rejects_existing_stack_name(engine: Engine, stack: StackRef) -> None:
    engine.up(stack, linked_resources)
    engine.init(NEW)

    for attempt in (
        lambda: engine.init(stack),
        lambda: engine.rename(NEW, stack),
        lambda: engine.rename(stack, stack),
    ):
        with pytest.raises(StackAlreadyExists, match="stack 'organization/proj/dev' already exists"):
            attempt()
    assert engine.up(stack, linked_resources).changes == {"same": 5}


def test_new_stack_uses_given_salt(root: Path, stack: StackRef) -> None:
    """The configuration file has one already; Pulumi expects the same in both places."""
    salt = encryption.new_state("word")
    engine = Engine(FileBackend(root), {}, passphrase="word", salt=salt)

    engine.init(stack)

    assert states.latest(root, stack)["secrets_providers"] == {"type": "passphrase", "state": {"salt": salt}}
    token = engine.secrets(stack).encrypt("hello")
    assert encryption.decrypt(encryption.open_state("word", salt), token) == "hello"


def test_rename_moves_history_and_tags(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, linked_resources, message="first")
    (root / ".pulumi/stacks/proj/dev.pulumi-tags").write_text('{"version":1,"tags":{"a":"b"}}')

    engine.rename(stack, NEW)

    assert [entry["message"] for entry in engine.history(NEW)] == ["first"]
    assert engine.history(stack) == []
    names = sorted(path.name for path in (root / ".pulumi/history/proj/prod").iterdir())
    assert [name.split("-")[0] for name in names] == ["prod", "prod"]
    assert (root / ".pulumi/stacks/proj/prod.pulumi-tags").exists()
    assert not (root / ".pulumi/stacks/proj/dev.pulumi-tags").exists()
    assert (root / ".pulumi/stacks/proj/dev.json.bak").exists()


def test_rename_locks_both_stacks(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, linked_resources)
    for name in ("dev", "prod"):
        folder = root / ".pulumi/locks/organization/proj" / name
        folder.mkdir(parents=True, exist_ok=True)
        lock = folder / "1.json"
        lock.write_text('{"pid":1,"username":"ann","hostname":"h","timestamp":"2026-01-01T00:00:00Z"}')
        with pytest.raises(ConcurrentUpdateError, match="created by ann@h"):
            engine.rename(stack, NEW)
        lock.unlink()

    assert engine.stacks("proj") == ["dev"]


def test_interrupted_rename_can_be_retried(tmp_path: Path, world: World) -> None:
    stack = StackRef("proj", "dev")
    for calls in range(100):
        folder = tmp_path / str(calls)
        engine = Engine(FileBackend(folder), {"fake": world.provider})
        engine.up(stack, linked_resources)
        with contextlib.suppress(BackendError):
            Engine(FailingBackend(folder, calls), {}).rename(stack, NEW)
            break
        for ref in (stack, NEW):
            engine.cancel(ref)
        here = stack if "dev" in engine.stacks("proj") else NEW
        if here == stack:
            engine.rename(stack, NEW)
        assert engine.stacks("proj") == ["prod"], calls
        assert len(engine.history(NEW)) == 1, calls
        assert engine.up(NEW, linked_resources).changes == {"same": 5}, calls
    assert calls > 5


def test_lists_stack_summaries(engine: Engine, root: Path) -> None:
    before = datetime.datetime.now(datetime.UTC)
    engine.up(StackRef("proj", "b"), linked_resources)
    engine.init(StackRef("proj", "a"))
    engine.up(StackRef("other", "c"), lambda: Thing("x"))
    lock = root / ".pulumi/locks/organization/proj/b/1.json"
    lock.write_text("{}")

    summaries = engine.list_stacks()

    assert [(str(item.ref), item.resource_count, item.locked) for item in summaries] == [
        ("other/c", 3, False),
        ("proj/a", 0, False),
        ("proj/b", 6, True),
    ]
    assert all(item.last_update and item.last_update >= before for item in summaries)
    assert [item.ref.name for item in engine.list_stacks("proj")] == ["a", "b"]
    assert engine.list_stacks("none") == []


def test_listing_ignores_unrelated_files(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.init(stack)
    for name in (
        "proj/dev.json.bak",
        "proj/no stack.json",
        "proj/notes.txt",
        "no project/x.json",
        ".DS_Store",
    ):
        path = root / ".pulumi/stacks" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text("?")

    assert [str(item.ref) for item in engine.list_stacks()] == ["proj/dev"]


@pytest.mark.parametrize(
    ("text", "moment"),
    [
        ("2026-08-01T10:00:00.123456789+02:00", "2026-08-01T08:00:00.123456+00:00"),
        ("0001-01-01T00:00:00Z", None),
        ("", None),
    ],
)
def test_last_update_comes_from_manifest(
    engine: Engine, stack: StackRef, root: Path, text: str, moment: str | None
) -> None:
    engine.init(stack)
    path = states.checkpoint_file(root, stack)
    document = json.loads(path.read_text())
    document["checkpoint"]["latest"]["manifest"]["time"] = text
    path.write_text(json.dumps(document))

    [summary] = engine.list_stacks("proj")

    assert summary.last_update == (moment and datetime.datetime.fromisoformat(moment))


def test_empty_stack_can_be_removed(engine: Engine, stack: StackRef) -> None:
    engine.up(stack, lambda: None)
    assert len(engine.resources(stack)) == 1

    engine.remove(stack)

    assert engine.stacks("proj") == []


def test_remove_can_delete_backups(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, lambda: Thing("a"))

    engine.remove(stack, force=True, remove_backups=True)

    assert [path.name for path in root.rglob("*") if path.is_file()] == ["meta.yaml"]


def test_plaintext_export_can_be_imported(root: Path, stack: StackRef, world: World) -> None:
    engine = Engine(FileBackend(root), {"fake": world.provider}, passphrase="word")

    def program() -> None:
        Thing("a", word=pulumi.Output.secret("hidden"), nested=[pulumi.Output.secret({"x": 1})])

    engine.up(stack, program)
    assert "hidden" not in json.dumps(engine.export(stack))

    exported = engine.export(stack, show_secrets=True)

    assert '{"plaintext": "\\"hidden\\""' in json.dumps(exported).replace(
        '"4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270", ', ""
    )
    assert engine.import_deployment(stack, exported) == ()
    assert "hidden" not in states.checkpoint_file(root, stack).read_text()
    assert engine.up(stack, program).changes == {"same": 2}


def modified_export(
    engine: Engine, stack: StackRef, change: Callable[[dict[str, Any]], object]
) -> dict[str, Any]:
    """Return the stack's export with something done to its deployment."""
    exported = engine.export(stack)
    change(exported["deployment"])
    return exported


def test_importing_invalid_deployment_requires_force(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, linked_resources)
    before = states.checkpoint_file(root, stack).read_bytes()
    broken = modified_export(engine, stack, lambda deployment: deployment["resources"].pop(2))

    with pytest.raises(
        CheckpointRefused, match=r"failed the integrity check: .* Importing this could be dangerous"
    ):
        engine.import_deployment(stack, broken)
    assert states.checkpoint_file(root, stack).read_bytes() == before

    [warning] = engine.import_deployment(stack, broken, force=True)
    assert "failed the integrity check" in warning
    assert len(states.resources(root, stack)) == 5


def test_importing_other_stack_requires_force(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, lambda: Thing("a"))
    exported = engine.export(stack)

    with pytest.raises(CheckpointRefused, match="belongs to proj/dev, not to proj/prod"):
        engine.import_deployment(NEW, exported)
    assert engine.stacks("proj") == ["dev"]

    assert len(engine.import_deployment(NEW, exported, force=True)) == 3
    assert states.names(root, NEW) == states.names(root, stack)


def test_import_warns_about_dropped_operations(engine: Engine, stack: StackRef) -> None:
    engine.up(stack, lambda: Thing("a"))
    exported = modified_export(
        engine,
        stack,
        lambda deployment: deployment.update(
            pending_operations=[{"resource": deployment["resources"][2], "type": "creating"}]
        ),
    )

    [warning] = engine.import_deployment(stack, exported)

    assert warning.startswith("removing pending operation 'creating' on 'urn:pulumi:dev::proj::fake:index")
    assert "pending_operations" not in engine.export(stack)["deployment"]


def secret_program() -> None:
    Thing("a", word=pulumi.Output.secret("hidden"), list=[pulumi.Output.secret(["deep", {"er": 1}])])
    pulumi.export("word", pulumi.Output.secret("exported"))


def test_a_passphrase_is_changed(root: Path, stack: StackRef, world: World) -> None:
    old = Engine(FileBackend(root), {"fake": world.provider}, passphrase="old")
    old.up(stack, secret_program)
    ciphertexts = states.checkpoint_file(root, stack).read_text()

    record = old.change_passphrase(stack, "new")

    new = Engine(FileBackend(root), {"fake": world.provider}, passphrase="new")
    assert new.outputs(stack).values == {"word": "exported"}
    assert new.up(stack, secret_program).changes == {"same": 2}
    assert new.secrets(stack).state == record
    with pytest.raises(IncorrectPassphrase):
        old.outputs(stack)
    after = states.checkpoint_file(root, stack).read_text()
    assert not {part for part in ciphertexts.split('"') if part.startswith("v1:")} & set(after.split('"'))


def test_changing_passphrase_requires_old_one(root: Path, stack: StackRef, world: World) -> None:
    engine = Engine(FileBackend(root), {"fake": world.provider}, passphrase="old")
    engine.up(stack, secret_program)
    before = states.checkpoint_file(root, stack).read_bytes()

    with pytest.raises(IncorrectPassphrase):
        Engine(FileBackend(root), {}, passphrase="guessed").change_passphrase(stack, "new")

    assert states.checkpoint_file(root, stack).read_bytes() == before


def test_sets_first_passphrase(engine: Engine, stack: StackRef, root: Path, world: World) -> None:
    engine.up(stack, lambda: Thing("a"))

    record = engine.change_passphrase(stack, "new")

    assert states.latest(root, stack)["secrets_providers"]["state"] == {"salt": record}
    new = Engine(FileBackend(root), {"fake": world.provider}, passphrase="new")
    new.up(stack, secret_program)
    assert new.outputs(stack).values == {"word": "exported"}


@pytest.mark.parametrize("operation", ["up", "destroy", "refresh", "init", "remove", "import"])
def test_backend_failure_leaves_valid_state(
    tmp_path: Path, world: World, stack: StackRef, operation: str
) -> None:
    """Each call that changes a file fails in turn, and all after it."""
    for calls in range(100):
        folder = tmp_path / str(calls)
        healthy = Engine(FileBackend(folder), {"fake": world.provider})
        if operation != "init":
            healthy.up(stack, linked_resources)
        exported = None if operation == "init" else healthy.export(stack)
        failing = Engine(FailingBackend(folder, calls), {"fake": world.provider})
        actions: dict[str, Callable[[], object]] = {
            "up": lambda failing=failing: failing.up(stack, lambda: Thing("other")),
            "destroy": lambda failing=failing: failing.destroy(stack),
            "refresh": lambda failing=failing: failing.refresh(stack),
            "init": lambda failing=failing: failing.init(stack),
            "remove": lambda failing=failing: failing.remove(stack, force=True),
            "import": lambda failing=failing, exported=exported: failing.import_deployment(
                stack, exported or {}
            ),
        }
        failed = True
        with contextlib.suppress(EngineError):
            actions[operation]()
            failed = False

        healthy.cancel(stack)
        if stack.name in healthy.stacks("proj"):
            states.assert_sound(folder, stack)
            healthy.outputs(stack)
        assert not list(folder.rglob("*.tmp"))
        if not failed:
            break
    assert 2 < calls < 99
