"""The reserve on the in-cluster volume: with a measured size, and with the real storage on a small disk."""

import contextlib
import itertools
import os
import shutil
import signal
import subprocess
import time
from unittest import mock

import psutil
import pytest

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.functions.environment_status import EnvironmentObservations, environment_conditions
from automation.retention.holds import Holds
from automation.retention.volume import Eviction, StorageVolume
from automation.settings import AutomationSettings
from components.manifests import storage_volume
from components.manifests.storage_volume import FreeSpace
from components.settings.storage import StorageSettings
from components.settings.tenants import TenantSettings
from kn_common.state_storage.backend import open_backend
from tests.automation.retention.conftest import CONTEXTS, StorageWorld
from tests.support import s3server
from tests.support.loopback import own_address
from tests.support.on_the_path import needs
from tests.support.waiting import eventually

KEPT = {
    "logs/_budgets/tp1",
    "runs/signed/1/1",
    "runs/entries/unfinished/event",
    "builds/parked-events/1",
    "audit-events/1",
}


@pytest.mark.parametrize(
    ("report", "expected"),
    [
        ("10 4096 1000 500 1000 100", FreeSpace(0.5, 0.1)),
        ("10 4096 1000 500 0 0", FreeSpace(0.5, 1)),
        ("10 4096 250000000 1310720 60000000 1000000", FreeSpace(0.5, 1)),
    ],
    ids=["own disk", "no limit on inodes", "folder on a large disk"],
)
def test_report_is_parsed(report, expected):
    assert FreeSpace.parse(report) == expected


def test_shortage_is_reported_before_anything_is_rejected():
    volume = StorageVolume(lambda: FreeSpace(0.7, 0.19))
    volume.require_room_for_code()
    (condition,) = environment_conditions(EnvironmentObservations(volume_shortage=volume.describe_shortage()))
    assert volume.has_room_for_detail()
    assert "19% of its inodes are free; an operator should raise storesVolumeGib" in condition.cause
    with pytest.raises(DependencyUnavailable, match="no room for new code: 4% of its bytes"):
        StorageVolume(lambda: FreeSpace(0.04, 1)).require_room_for_code()


@pytest.mark.parametrize(
    ("seconds", "measured", "has_room"),
    [(3, FreeSpace(), False), (3, FreeSpace(0.5, 0.5), True), (11, FreeSpace(), True)],
    ids=["report is still missing", "report is back", "storage never reports"],
)
def test_full_volume_waits_for_its_report(seconds, measured, has_room):
    system = mock.MagicMock(monotonic=lambda: 0)
    volume = StorageVolume(mock.Mock(side_effect=[FreeSpace(0, 0), measured]), system)
    assert not volume.has_room_for_detail()
    system.monotonic = lambda: seconds
    assert volume.has_room_for_detail() == has_room


@pytest.mark.parametrize(("expiry", "room", "left"), [(True, 2, "ab"), (True, -1, ""), (False, 2, "abcd")])
async def test_oldest_detail_is_deleted_until_there_is_room(expiry, room, left, world):
    objects = world.parts.aging_objects
    for key in KEPT:
        objects.put(key, b"", "text/plain")
    for name, hours in zip("dcba", (64, 32, 16, 16), strict=True):
        objects.put(f"logs/tp1/{name}", b"", "text/plain")
        world.clock.forward(hours=hours)
    eviction = Eviction(
        settings=StorageSettings(expiry=expiry),
        volume=mock.Mock(read=lambda: FreeSpace(len(world.files("logs/tp1/")) <= room)),
        objects=objects,
        find_holds=lambda: Holds({"unfinished"}),
        clock=world.clock,
    )
    fails = pytest.raises(DependencyUnavailable, match="raise storesVolumeGib")
    with fails if len(left) > room else contextlib.nullcontext():
        for _ in range(15):
            eviction.run_once()
    assert world.files().keys() == KEPT | {f"logs/tp1/{name}" for name in left}


class GatewayWorld(StorageWorld):
    def open_state(self):
        return open_backend(self.settings.backend_url)


@contextlib.contextmanager
def run_gateway(buckets, address):
    """Run the command of the storage's container."""
    from tests.knative_install.mirrors import build_storage  # slow to import

    (program := buckets.parents[1] / "versitygw").unlink(missing_ok=True)
    program.symlink_to(build_storage())
    variables = {"VGW_PORT": address, "ROOT_ACCESS_KEY": "local", "ROOT_SECRET_KEY": "local-secret"}
    variables |= {"PATH": f"{program.parent}:{os.environ['PATH']}", "AWS_EC2_METADATA_DISABLED": "true"}
    command = storage_volume.create_command(str(buckets), 10, [CONTEXTS, "state"])
    with subprocess.Popen(command, env=variables, start_new_session=True) as server:
        try:
            eventually(psutil.Process(server.pid).net_connections)
            yield
        finally:
            os.killpg(server.pid, signal.SIGKILL)


@pytest.fixture
def address():
    with own_address(7070) as (host, (port,)):
        yield f"{host}:{port}"


@contextlib.contextmanager
def mount(disk, folder):
    folder.mkdir()
    subprocess.run(["mount", "-o", "loop", disk, folder], check=True)
    try:
        yield folder
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True)


@pytest.fixture
def volume(tmp_path):
    subprocess.run(["mkfs.ext4", "-q", "-m0", "-b4096", "-i16384", tmp_path / "disk", "64M"], check=True)
    with mount(tmp_path / "disk", tmp_path / "volume") as folder:
        yield folder


@pytest.fixture
async def on_disk(volume, address, make_world, monkeypatch):
    """A World whose buckets are on 64 MiB of ext4, and a function that runs their server."""
    monkeypatch.setattr(AutomationSettings, "has_cluster_storage", True)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "local")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "local-secret")
    url = f"http://{address}"
    world = make_world(
        GatewayWorld,
        buckets=volume / "buckets",
        storage=StorageSettings(endpoint=url, region="us-east-1", expiry=True),
        backend_url=s3server.url(url, "state"),
        tenants=TenantSettings(logs_mib=2560),
    )
    world.clock.forward(seconds=time.time() - world.clock().timestamp())
    with run_gateway(world.buckets, address):
        world.run("deploy v1")
        world.run("deploy v2")
    return world, lambda: run_gateway(world.buckets, address)


def with_real_storage(test):
    needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount a file system")
    return pytest.mark.long(needs_root(needs("go", "mkfs.ext4")(test)))


@with_real_storage
def test_confirmed_writes_survive_a_crash_of_the_node(volume, address, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "local")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "local-secret")
    (volume / "buckets/state/existing/folder").mkdir(parents=True)
    keys, content = ("existing/folder/stack.json", "new/folder/stack.json"), b"checkpoint" * 10_000
    backend = open_backend(s3server.url(f"http://{address}", "state"))
    with run_gateway(volume / "buckets", address):
        for key in keys:
            backend.replace(key, b"old", None)
            backend.replace(key, content, b"old")
        shutil.copy(tmp_path / "disk", tmp_path / "crashed")  # It lacks what is only in the page cache.

    with (
        mount(tmp_path / "crashed", tmp_path / "recovered") as after,
        run_gateway(after / "buckets", address),
    ):
        for key in keys:
            assert backend.read(key) == content
            backend.replace(key, b"next", content)


@with_real_storage
def test_second_server_waits_for_the_volume(volume, address):
    with run_gateway(volume / "buckets", address):
        probe = subprocess.run(["flock", "--nonblock", volume / "buckets", "true"], check=False)

    assert probe.returncode == 1


@with_real_storage
async def test_flood_does_not_stop_a_rollback(on_disk):
    world, serve = on_disk
    volume, rounds_without_room = world.parts.volume, 0
    with serve():
        for number in range(200):
            await world.invoke(FunctionId(f"t{number % 3}", "p1"), failures=10, lines=100)
            await world.store_traffic()
            rounds_without_room += not volume.has_room_for_detail()
            if rounds_without_room == 15:
                break
            # This disk's reserve is too small for what can arrive between two reports.
            disk = os.statvfs(world.buckets)
            if (free := disk.f_ffree / disk.f_files) < 0.1:
                eventually(volume.has_room_for_detail, until=lambda has_room: not has_room)
        assert (rounds_without_room, free > 0.04, bool(volume.describe_shortage())) == (15, True, True)
        world.run("rollback")
        assert world.recorded.serving.restored == 1


@with_real_storage
@pytest.mark.parametrize("size", [0, 32 * 1024], ids=["inodes", "bytes"])
async def test_full_volume_recovers(size, on_disk):
    world, serve = on_disk
    shutil.rmtree(world.buckets / storage_volume.REPORT_BUCKET)
    with pytest.raises(OSError, match="No space left"):  # noqa: PT012 - until it is full
        for number in itertools.count():
            (folder := world.buckets / CONTEXTS / f"logs/tp1/p1/{number}").mkdir(parents=True)
            (folder / "pod").write_bytes(bytes(size))
    world.clock.forward(days=1)
    world.restart()
    with serve():
        assert world.parts.volume.read().share < 0.01
        with pytest.raises(DependencyUnavailable, match="no room for new code"):
            world.run("deploy v3")
        await world.run_tasks(*["storage volume"] * 4)
        eventually(world.parts.volume.has_room_for_detail)
        world.run("rollback")
        assert (world.recorded.serving.restored, world.run("deploy v3").status) == (1, "started")
