"""A control plane with its real storage adapters and periodic tasks, on storage that follows its clock."""

import asyncio
import inspect
import json
import os
import uuid

import pytest

from automation import assembly
from automation.adapters.s3 import S3Store
from automation.adapters.s3_retention import S3AgingObjects
from automation.concurrency.resources import Resources
from automation.events.scan_policy import Scan
from automation.periodic.polled_objects import PolledObjects
from automation.retention.volume import StorageVolume
from automation.runs.batches import parse_batch
from components import naming
from components.manifests.invocation_records import ANNOTATION
from components.settings.storage import StorageSettings
from kn_common.system import System
from local.emulator.objectstore import ObjectStore
from local.emulator.objectstore.storage import Storage
from tests.automation.conftest import World
from tests.automation.fakes import START_EPOCH
from tests.emulator.objectstore.conftest import serving
from tests.lifecycle.commands import Command
from tests.lifecycle.events import create_event

CONTEXTS = naming.context_bucket("local")
SBOM = b'{"bomFormat": "CycloneDX", "specVersion": "1.6", "components": []}'


class JumpingSystem(System):
    def __init__(self, clock):
        super().__init__()
        self._clock = clock

    def time(self):
        return self._clock().timestamp()

    def monotonic(self):
        return super().monotonic() + self.time()


class StorageWorld(World):
    """`buckets` is the folder that the storage serves."""

    def __init__(self, folder, buckets, **settings):
        self.buckets = buckets
        super().__init__(folder, access_key_id="local", secret_access_key="local-secret", **settings)

    def connect(self):
        objects, resources, system = S3AgingObjects(self.settings), Resources(), JumpingSystem(self.clock)
        volume = (
            StorageVolume(objects.measure_volume) if self.settings.has_cluster_storage else StorageVolume()
        )
        return super().connect(
            store=resources.add(S3Store(self.settings, require_room=volume.require_room_for_code)),
            objects=PolledObjects(objects, assembly.connections.POLLED_PREFIXES, system),
            aging_objects=objects,
            volume=volume,
            resources=resources,
            system=system,
        )

    def restart(self):
        super().restart()
        self.tasks = {task.name: task for task in assembly.create_periodic_tasks(self.automation, self.parts)}

    async def run_tasks(self, *names):
        for name in names or self.tasks:
            if inspect.isawaitable(
                result := await asyncio.to_thread(self.tasks[name].run_once, lambda: False)
            ):
                await result

    def run(self, text):
        """Run a command of the reference model until its revision is ready, and return the first reply."""
        name, *words = text.split()
        event = create_event(Command(name, tuple(words)), self.describe(), uuid.uuid4().hex, self.clock())
        return self.finish(self.do(event), event.function)

    def finish(self, reply, function):
        if reply.status == "started":
            self.logs.scans[reply.fields["job_name"]] = SBOM
            self.logs.logs[reply.fields["job_name"]] = b"built\n"
            digest = f"sha256:{naming.digest(reply.fields['job_name'], digits=64)}"
            self.complete(reply, function=function, image_digest=digest, scan=Scan(status="complete"))
        if self.parts.state(function).rollout:
            self.ready(function)
        return reply

    async def invoke(self, function, *, failures, lines):
        """Let a new pod log lines, and report one successful invocation and some failed ones."""
        pod, now = uuid.uuid4().hex, self.clock().timestamp()
        for number in range(lines):
            self.pods.write(pod, now - START_EPOCH + number / 1000, uuid.uuid4().hex, function=function)
        succeeded, *failed = (
            {"at": int(now * 1000), "ms": 1, "event": {"id": f"{pod}{number}", "source": "s", "type": "t"}}
            | ({"error": {"code": "RUNTIME_ERROR", "message": "ValueError"}} if number else {})
            for number in range(1 + failures)
        )
        header = {"id": pod, "invocations": 1 + failures, "failed": failures, "samples": 0}
        batch = parse_batch("\n".join(map(json.dumps, (header, *failed, succeeded))).encode())
        manifest = self.pods.pods(function)[-1] | {"spec": {"containers": []}}
        manifest["metadata"]["annotations"] = {ANNOTATION: "true"}
        await self.automation.records.receive(manifest, function, batch)

    async def store_traffic(self):
        """End the pods, and let the tasks store what they have buffered."""
        for _ in range(2):
            self.clock.forward(minutes=10)
            await self.run_tasks("logs", "failure records", "invocation history")
            self.pods.written.clear()

    def files(self, *prefixes):
        """Return the files of the objects with these prefixes, by key."""
        bucket = self.buckets / CONTEXTS
        files = {str(path.relative_to(bucket)): path for path in bucket.rglob("*") if path.is_file()}
        return {key: path for key, path in files.items() if key.startswith(prefixes or "")}

    async def wait(self, days):
        """Let days pass. Unless the control plane deletes expired objects, lifecycle rules do."""
        for _ in range(days):
            await self.run_tasks("retention")
            self.clock.forward(days=1)
            for path in () if self.settings.storage.expiry else self.files(*naming.EXPIRING).values():
                if path.stat().st_mtime < self.clock.ago(days=7).timestamp():
                    path.unlink()
        await self.run_tasks("retention")


each_storage = pytest.mark.parametrize("world", ["control plane", "lifecycle rules"], indirect=True)
"""Runs a test with each of the two that delete expired objects."""


@pytest.fixture
def server(tmp_path_factory):
    ((buckets := tmp_path_factory.mktemp("buckets")) / CONTEXTS).mkdir()
    with serving(ObjectStore(buckets)) as running:
        yield running.url, buckets


@pytest.fixture
async def world(request, server, make_world, monkeypatch):
    def put(self, bucket, key, staged, meta, real=Storage.put):
        os.utime(staged, (world.clock().timestamp(),) * 2)
        real(self, bucket, key, staged, meta)

    monkeypatch.setattr(Storage, "put", put)
    storage = StorageSettings(endpoint=server[0], expiry=getattr(request, "param", "") != "lifecycle rules")
    world = make_world(StorageWorld, buckets=server[1], storage=storage)
    return world
