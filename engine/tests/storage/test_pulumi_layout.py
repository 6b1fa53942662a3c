"""Files of a backend: Pulumi's layout, locks, history, and what other writers leave there."""

import gzip
import os
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from engine import (
    ABSENT,
    BackendError,
    CheckpointRefused,
    Engine,
    EngineError,
    FileBackend,
    StackNotFound,
    StackRef,
)
from engine.tests.fake import Thing, World
from tests.support import states


def single_resource(size: int = 1) -> Callable[[], object]:
    """Return a program with one resource."""
    return lambda: Thing("a", size=size)


def files(root: Path) -> set[str]:
    """Return the relative paths of all files, with identifiers and times replaced."""
    paths = {str(path.relative_to(root)) for path in root.rglob("*") if path.is_file()}
    return {re.sub(r"\d{19}", "<ns>", path) for path in paths}


def test_layout_matches_pulumi(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, single_resource())

    assert files(root) == {
        ".pulumi/meta.yaml",
        ".pulumi/stacks/proj/dev.json",
        ".pulumi/history/proj/dev/dev-<ns>.history.json",
        ".pulumi/history/proj/dev/dev-<ns>.checkpoint.json",
        ".pulumi/backups/proj/dev/dev.<ns>.json",
    }
    assert (root / ".pulumi/meta.yaml").read_bytes() == b"version: 1\n"
    assert b"\n" not in states.checkpoint_file(root, stack).read_bytes()


def test_backup_has_previous_state(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, single_resource(1))
    before = states.checkpoint_file(root, stack).read_bytes()

    engine.destroy(stack)

    assert (root / ".pulumi/stacks/proj/dev.json.bak").read_bytes() == before
    copies = sorted((root / ".pulumi/backups/proj/dev").iterdir())
    assert copies[0].read_bytes() == before


def test_a_stack_without_deployment_counts_as_absent(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, single_resource())
    engine.destroy(stack)

    engine.up(stack, single_resource(), expect=ABSENT)

    assert engine.outputs(stack).version != ABSENT


def test_stacks_are_listed_and_removed(engine: Engine, root: Path) -> None:
    for name in ("b", "a", "with.dots"):
        engine.up(StackRef("proj", name), single_resource())
    engine.up(StackRef("other", "c"), single_resource())
    assert engine.stacks("proj") == ["a", "b", "with.dots"]
    assert engine.stacks("none") == []

    with pytest.raises(EngineError, match="still has 3 resource"):
        engine.remove(StackRef("proj", "a"))
    engine.remove(StackRef("proj", "a"), force=True)
    engine.destroy(StackRef("proj", "b"))
    engine.remove(StackRef("proj", "b"))

    assert engine.stacks("proj") == ["with.dots"]
    assert engine.history(StackRef("proj", "b")) == []
    assert (root / ".pulumi/stacks/proj/b.json.bak").exists()
    assert list((root / ".pulumi/backups/proj/b").iterdir())
    with pytest.raises(StackNotFound):
        engine.remove(StackRef("proj", "b"))


def test_compressed_checkpoint_is_rewritten_plain(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, single_resource(1))
    plain = states.checkpoint_file(root, stack)
    compressed = plain.with_name("dev.json.gz")
    compressed.write_bytes(gzip.compress(plain.read_bytes()))
    plain.unlink()
    assert engine.stacks("proj") == ["dev"]

    assert engine.up(stack, single_resource(2)).changes == {"same": 1, "update": 1}

    assert plain.exists()
    assert not compressed.exists()


def test_newest_checkpoint_variant_wins(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(stack, single_resource(1))
    plain = states.checkpoint_file(root, stack)
    compressed = plain.with_name("dev.json.gz")
    compressed.write_bytes(gzip.compress(plain.read_bytes()))
    plain.write_bytes(b'{"version":3,"checkpoint":{"latest":null}}')
    os.utime(plain, (1, 1))

    assert engine.outputs(stack).version != ABSENT


@pytest.mark.parametrize(
    "prepare",
    [
        pytest.param(lambda folder: (folder / "meta.yaml").write_text("version: 2\n"), id="newer layout"),
        pytest.param(
            lambda folder: ((folder / "stacks").mkdir(), (folder / "stacks/dev.json").write_text("{}")),
            id="legacy",
        ),
    ],
)
def test_rejects_other_layout_versions(
    engine: Engine, stack: StackRef, root: Path, prepare: Callable[[Path], object]
) -> None:
    (root / ".pulumi").mkdir(parents=True)
    prepare(root / ".pulumi")

    with pytest.raises(CheckpointRefused):
        engine.up(stack, single_resource())
    with pytest.raises(CheckpointRefused):
        engine.outputs(stack)


def test_accepts_folder_url_or_path(tmp_path: Path, world: World) -> None:
    folder = tmp_path / "with space"
    by_url = Engine(FileBackend(f"file://{tmp_path}/with%20space"), {"fake": world.provider})
    by_url.up(StackRef("proj", "dev"), single_resource())

    assert Engine(FileBackend(folder), {}).stacks("proj") == ["dev"]
    with pytest.raises(BackendError, match="is not a directory"):
        FileBackend("s3://bucket")


def test_reports_unwritable_folder(tmp_path: Path, world: World) -> None:
    blocked = tmp_path / "file"
    blocked.write_text("in the way")

    with pytest.raises(BackendError, match=r"file/\.pulumi"):
        Engine(FileBackend(blocked), {"fake": world.provider}).up(StackRef("proj", "dev"), single_resource())


def test_resources_can_be_listed(engine: Engine, stack: StackRef) -> None:
    engine.up(stack, single_resource(3))

    records = {record.urn.rsplit("::", 1)[-1]: record for record in engine.resources(stack)}

    assert list(records) == ["proj-dev", "default", "a"]
    assert (records["a"].id, records["a"].inputs, records["a"].outputs["size"]) == ("a-1", {"size": 3}, 3)
