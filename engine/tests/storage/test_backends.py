"""Stacks in folders and in buckets."""

import errno
import os
import stat
from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from engine import Engine, FileBackend, StackRef, open_backend
from engine.tests.fake import Thing, World
from tests.support import s3server


def test_stack_lifecycle_on_backend(url: str, world: World) -> None:
    """Each operation uses a new engine that knows only the backend URL."""
    stack = StackRef("proj", "dev")

    def engine() -> Engine:
        return Engine(open_backend(url), {"fake": world.provider})

    assert engine().up(stack, lambda: Thing("a", size=1)).changes == {"create": 2}
    assert engine().up(stack, lambda: Thing("a", size=2)).changes == {"same": 1, "update": 1}
    assert engine().stacks("proj") == ["dev"]
    assert [entry["kind"] for entry in engine().history(stack)] == ["update", "update"]
    engine().rename(stack, StackRef("proj", "prod"))
    assert engine().destroy(StackRef("proj", "prod")).changes == {"delete": 2}
    engine().remove(StackRef("proj", "prod"))

    assert engine().list_stacks() == []
    assert open_backend(url).list(".pulumi/locks/organization/proj/dev") == []


def test_works_without_hard_links(tmp_path: Path, world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    """For example, a Windows share."""

    def fail(*_: object, **__: object) -> None:
        raise OSError(errno.EOPNOTSUPP, os.strerror(errno.EOPNOTSUPP))

    monkeypatch.setattr("kn_common.state_storage.folder.os.link", fail)
    stack, engine = StackRef("proj", "dev"), Engine(FileBackend(tmp_path), {"fake": world.provider})
    for size in (1, 2, 3):
        engine.up(stack, lambda size=size: Thing("a", size=size))  # type: ignore[misc]

    checkpoint = tmp_path / stack.checkpoint_key
    backup = checkpoint.with_name(f"{checkpoint.name}.bak")
    assert '"size":2' in backup.read_text()
    assert stat.S_IMODE(backup.stat().st_mode) == 0o600
    assert not list(tmp_path.rglob("*.tmp"))


def test_keys_match_pulumi_backend(s3_server: str, s3_credentials: None, world: World) -> None:
    url = s3server.create_bucket_url(s3_server, "pre/fix")
    Engine(open_backend(url), {"fake": world.provider}).up(StackRef("proj", "dev"), lambda: Thing("a"))

    client = s3server.open_s3_backend(url).client
    [bucket] = [entry["Name"] for entry in client.list_buckets()["Buckets"] if f"/{entry['Name']}/" in url]
    keys = [entry["Key"] for entry in client.list_objects_v2(Bucket=bucket)["Contents"]]
    assert all(key.startswith("pre/fix/.pulumi/") for key in keys)
    assert {"pre/fix/.pulumi/meta.yaml", "pre/fix/.pulumi/stacks/proj/dev.json"} <= set(keys)


def test_storage_without_conditions_can_only_be_read(s3_url: str, world: World) -> None:
    def reject_conditions(params: dict[str, object], **_: object) -> None:
        if params.keys() & {"IfMatch", "IfNoneMatch"}:
            raise ClientError({"Error": {"Code": "NotImplemented"}}, "PutObject")

    stack, backend = StackRef("proj", "dev"), s3server.open_s3_backend(s3_url)
    Engine(open_backend(s3_url), {"fake": world.provider}).up(stack, lambda: Thing("a", size=1))
    backend.client.meta.events.register("provide-client-params.s3.PutObject", reject_conditions)
    engine = Engine(backend, {"fake": world.provider})
    exported = engine.export(stack)

    assert engine.preview(stack, lambda: Thing("a", size=2)).changes == {"same": 1, "update": 1}
    with pytest.raises(Exception, match="does not support conditional writes"):
        engine.up(stack, lambda: Thing("a", size=2))
    assert engine.export(stack) == exported


def test_an_update_takes_few_requests(s3_url: str, world: World) -> None:
    """Pulumi's CLI needs some 17 PUTs and copies, 22 LISTs and 15 HEADs for the first of these."""
    backend = s3server.open_s3_backend(s3_url)
    engine = Engine(backend, {"fake": world.provider})
    stack = StackRef("proj", "dev")
    counts: list[dict[str, int]] = []
    for size in (1, 1, 2):
        requests = s3server.Requests(backend)
        engine.up(stack, lambda size=size: Thing("a", size=size))
        counts.append(requests.count())

    created, same, changed = counts
    lock, load, record = 3, 1, 3
    assert sum(same.values()) == lock + load + record
    writes, backup = 2, 1
    assert sum(changed.values()) == lock + load + record + writes + backup
    assert sum(created.values()) <= 23  # This includes the test of conditional writes.
