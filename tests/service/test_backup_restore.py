"""A restore into a control plane's storage brings back data, but no instruction that is out of date."""

import contextlib
import hashlib
import io
import shutil
from argparse import Namespace
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from automation.assembly.tasks import create_reconciler
from automation.events.model import FunctionId
from components import naming
from installer.backup import _select_secrets
from installer.backup_file import read_backup, write_backup
from installer.backup_secrets import encrypt_secrets
from installer.restore_plan import plan_restore
from tests.installer.test_backup import ORIGIN
from tests.service.test_tenant_management import Platform

APP = FunctionId("acme", "app")
PENDING_WORK = (
    "audit-events/1",
    "delayed-events/_acme/1",
    "durable/journals/run1/0",
    "durable/open/acme/app/1/run1",
    "secret-changes/acme/app/1/plan-1",
)


class Storage:
    """The `Buckets` of a test's control plane."""

    def __init__(self, world, file):
        self.world, self.file, self.folder = world, file, Path(world.settings.backend_url)
        self.writes_left = -1

    def read_all(self):
        files = (path for path in self.folder.glob(".pulumi/stacks/*/*") if path.is_file())
        return {("state", str(path.relative_to(self.folder))): path.read_bytes() for path in files} | {
            ("state" if key.startswith(naming.LONG_TERM) else "context", key): body
            for key, body in self.world.objects.objects.items()
        }

    def list_etags(self):
        return {
            location: hashlib.md5(body, usedforsecurity=False).hexdigest()
            for location, body in self.read_all().items()
        }

    def read(self, location):
        return self.read_all()[location]

    def write(self, location, body):
        if not self.writes_left:
            raise InterruptedError
        self.writes_left -= 1
        if (key := location[1]).startswith(".pulumi/"):
            (self.folder / key).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / key).write_bytes(body)
        else:
            self.world.objects.put(key, body, "")

    def restore(self, backup, entries):
        for entry in entries:
            with backup.open(entry) as content:
                self.write((entry.bucket, entry.key), content.read())

    def back_up(self, secrets=None):
        with write_backup(self.file, replace(ORIGIN, buckets=["state", "source", "context"])) as writer:
            writer.secrets = secrets
            for location, body in self.read_all().items():
                writer.add(*location, {}, io.BytesIO(body))

    def lose(self):
        self.world.objects.objects.clear()
        shutil.rmtree(self.folder / ".pulumi/stacks")
        self.world.parts.tenants.reload()

    def run_restore(self):
        with read_backup(self.file) as backup:
            (plan := plan_restore(backup, self)).apply(backup, self)
        self.world.parts.tenants.reload()
        return "\n".join(plan.notes)


@pytest.fixture
async def world(make):
    await (world := make(Platform)).create("shop/app")
    await world.create("acme/app")
    return world


@pytest.fixture
def storage(world, tmp_path_factory):
    return Storage(world, tmp_path_factory.mktemp("backups") / "backup.zip")


async def delete_acme(world):
    await world.api.delete("/tenants/acme")
    assert await world.settle() == "deleted"


@pytest.mark.parametrize("writes", [-1, 3])
async def test_empty_storage_gets_everything_even_after_interruptions(writes, world, storage):
    await world.create("acme..qa/app")
    world.parts.stage_expiries.add("acme..qa", world.clock())
    await world.put_tenant(suspended=True)
    await world.deliver("held")
    await world.api.delete("/tenants/shop")
    for key in PENDING_WORK:
        world.objects.put(key, b"", "")
    storage.back_up()
    saved, tenants = storage.read_all(), (await world.api.json("/tenants"))["tenants"]
    storage.lose()

    for _ in saved:
        storage.writes_left = writes
        with contextlib.suppress(InterruptedError):
            assert storage.run_restore() == ""
            break

    assert {key for (_, key), _ in storage.read_all().items() ^ saved.items()} <= {naming.TENANTS}
    assert (await world.api.json("/tenants"))["tenants"] == tenants


async def test_suspension_and_quotas_stay_and_restored_functions_follow(world, storage):
    await world.put_tenant("shop")
    storage.back_up()
    await world.put_tenant(suspended=True, quotas={"functions": 5})
    await world.settle()

    assert "tenant acme stays suspended" in storage.run_restore()

    assert await world.settle() == "suspended"
    assert world.parts.tenants.get("acme").quotas == {"functions": 5}
    assert world.parts.state(APP).suspended


async def test_function_follows_a_tenant_record_that_another_tool_has_restored(world):
    await world.put_tenant(suspended=True)
    await world.settle()
    world.objects.delete(naming.TENANTS)
    world.parts.tenants.reload()

    reconciler = create_reconciler(world.parts, world.automation.updates.process_observation)
    for _ in range(2):
        reconciler.run_once()
    world.ready()
    reconciler.run_once()

    assert not world.parts.state(APP).suspended


async def test_finished_work_is_not_repeated(world, storage):
    await world.put_tenant(suspended=True)
    await world.deliver("held")
    for key in (*PENDING_WORK, "logs/acme/app/1"):
        world.objects.put(key, b"", "")
    storage.back_up()
    for key in (*PENDING_WORK, "logs/acme/app/1"):
        world.objects.delete(key)
    await world.put_tenant(suspended=False)
    await world.settle()

    storage.run_restore()

    assert await world.settle() == "active"
    assert len(world.starts.sent) == 1
    assert world.list_keys() & {*PENDING_WORK, "logs/acme/app/1"} == {"logs/acme/app/1"}


async def test_old_expiry_and_old_deletion_spare_newer_functions(world, storage):
    expiry = world.parts.stage_expiries.add("acme..qa", world.clock())
    await world.post("command.service.delete", "acme/app", {})
    storage.back_up()
    world.parts.stage_expiries.remove(expiry)
    for name in ("acme..qa/ledger", "acme/app"):
        await world.create(name)

    notes = storage.run_restore()
    await world.automation.stages.delete_expired(lambda: False)

    assert "acme (stage qa) stays permanent" in notes
    assert world.parts.state(FunctionId("acme..qa", "ledger")).deployment
    assert world.parts.state(APP).deployment


async def test_old_deletion_of_a_tenant_spares_functions_in_a_new_storage(world, storage):
    await world.api.delete("/tenants/acme")
    storage.back_up()
    storage.lose()
    await world.create("acme/new")

    storage.run_restore()

    assert await world.settle() == "active"
    assert world.recorded.deployment


async def test_deleted_tenant_returns_suspended(world, storage):
    storage.back_up()
    await delete_acme(world)

    assert "returns suspended" in storage.run_restore()

    assert await world.settle() == "suspended"
    assert world.parts.state(APP).deployment


async def test_successor_gets_nothing_of_the_former_tenant(world, storage):
    world.objects.put("logs/acme/app/1", b"", "")
    storage.back_up()
    await delete_acme(world)
    await world.put_tenant()
    await world.create("acme/app")
    before = storage.read_all()

    assert "its former data is not restored" in storage.run_restore()

    assert storage.read_all() == before


async def test_successor_gets_no_secret_of_the_former_tenant(world, storage):
    for path in ("/tenants/acme", "/functions/acme..qa/app", "/tenants/acme-2"):
        assert (await world.api.post(f"{path}/secrets", json={"values": {"KEY": "value"}})).is_success
    names = (
        naming.shared_secret("acme"),
        naming.function_secret("acme..qa", "app"),
        naming.shared_secret("acme-2"),
    )
    manifests = [{"kind": "Secret", "metadata": {"name": name}} for name in names]
    storage.back_up(encrypt_secrets(manifests, "passphrase", ""))
    await delete_acme(world)
    await world.put_tenant()
    environment = Mock(
        open_buckets=lambda: contextlib.nullcontext(storage), secrets=Mock(exists=lambda _: False)
    )
    args = Namespace(include_secrets=True, dry_run=False, yes=True)
    session = Mock(env={"KN_LAMBDA_BACKUP_PASSPHRASE": "passphrase"})

    with read_backup(storage.file) as backup:
        assert _select_secrets(session, args, backup, environment) == manifests[2:]


async def test_old_deletion_does_not_replace_an_unreadable_record(world, storage):
    await world.post("command.service.delete", "acme/app", {})
    storage.back_up()
    (checkpoint := next(storage.folder.glob(f".pulumi/stacks/*/{APP.stack}.json"))).write_text("?")

    assert "acme/app stays unreadable" in storage.run_restore()

    assert checkpoint.read_text() == "?"


async def test_damaged_records_are_repaired(world, storage):
    await world.put_tenant(suspended=True)
    storage.back_up()
    world.objects.put(naming.TENANTS, b"?", "")
    next(storage.folder.glob(f".pulumi/stacks/*/{APP.stack}.json")).write_text("?")

    assert "are damaged" in storage.run_restore()

    assert await world.settle() == "suspended"
    assert world.parts.state(APP).deployment
