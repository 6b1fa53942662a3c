"""Deletion of unused images, with the real Distribution registry."""

import contextlib
import gzip
import itertools
import json
from dataclasses import replace

import pytest
import urllib3

from automation.adapters.registries import OciRegistry
from automation.adapters.registry_client import Repository
from automation.assembly import assemble
from automation.assembly.tasks import create_image_cleanup
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId, StageRevision
from automation.functions import serialization
from automation.functions.revisions import HISTORY_LIMIT
from automation.quotas.tenant_records import State
from components import naming
from components.settings.approval_rules import GateSettings
from components.settings.registry import RegistrySettings
from components.settings.scan import ScanSettings
from components.settings.tenants import TenantSettings
from tests.automation.conftest import CODE, World
from tests.automation.provenance.test_provenance import CLEAN, SBOM
from tests.support.distribution import run_registry
from tests.support.image_registry import MANIFEST

OTHER = FunctionId("tp1", "other")
INDEX = "application/vnd.oci.image.index.v1+json"


class Workloads(list):
    def list_all(self):
        return iter(self)

    def close(self):
        pass


class CleanupWorld(World):
    """Its builds push to a real registry. Unused images are kept for an hour."""

    def __init__(self, folder, *, registry, minutes=60, **settings):
        options = RegistrySettings(push_address=registry.address, insecure=True, unused_image_minutes=minutes)
        settings |= {"registry_options": options, "registry_login_file": registry.login_file}
        super().__init__(folder / "state", **settings)
        self.registry, self.workloads, self._layers = registry, Workloads(), itertools.count()

    def push(self, tag):
        return self.registry.push(self.settings.repository, tag, b"base", b"%d" % next(self._layers))

    def push_build(self, started):
        return self.push(started.fields["image_uri"].rpartition(":")[2])

    def build(self, code="pass"):
        """Build and roll out code. Return the image's digest."""
        self.put(f"def handler(event):\n    {code}\n".encode(), parser=self.function.parser_id)
        started = self.start(force=True)
        digest = self.push_build(started)
        self.complete(started, image_digest=digest)
        return digest

    def build_and_remove(self):
        """Return the digest of an image whose function was deleted, and can no longer be restored."""
        digest = self.build()
        self.do(self.delete())
        self.clock.forward(hours=25)
        self.cleanup.run_once()
        return digest

    def delete_tenant(self, tenant):
        records = json.dumps({tenant: {"state": State.DELETED}}).encode()
        self.objects.put(naming.TENANTS, gzip.compress(records), "application/json")

    def run_pass(self, minutes=0, should_stop=lambda: False):
        self.clock.forward(minutes=minutes)
        images = OciRegistry(self.settings)
        try:
            cleanup = create_image_cleanup(self.connect(images=images, workloads=self.workloads))
            return cleanup.run_once(should_stop)
        finally:
            images.close()

    def clean(self):
        """Return the number of images that are deleted after a whole grace period."""
        return self.run_pass() + self.run_pass(60)

    def has(self, digest):
        return self.registry.pull(self.settings.repository, digest) is not None

    def name(self, digest):
        return f"{self.settings.image_repository}@{digest}"


@pytest.fixture
def registry(tmp_path):
    with run_registry(tmp_path / "registry") as registry:
        yield registry


@pytest.fixture
def world(make_world, registry):
    return make_world(CleanupWorld, registry=registry)


async def test_empty_registry(world):
    assert world.clean() == 0


@pytest.mark.parametrize("has_one_tag", [False, True])
async def test_keeps_every_rollback_target(has_one_tag, world):
    digests = [world.build("pass" if has_one_tag else f"return {n}") for n in range(HISTORY_LIMIT + 3)]
    world.clock.forward(hours=25)

    assert world.clean() == 2
    assert [world.has(digest) for digest in digests] == [False] * 2 + [True] * (HISTORY_LIMIT + 1)


async def test_deleted_function_frees_the_volume_and_the_bucket(world, registry):
    digest = world.build_and_remove()

    assert (world.run_pass(), world.run_pass(59), world.has(digest)) == (0, 0, True)
    assert (world.run_pass(1), world.has(digest)) == (1, False)
    registry.age_files(6)
    registry.wait_for_collection()
    assert (registry.stores(b"base"), list(world.objects.keys("builds/own-images/"))) == (False, [])


async def test_keeps_image_while_deletion_can_be_rolled_back(world):
    digest = world.build()
    world.clock.forward(hours=25)
    world.do(world.delete())

    assert (world.clean(), world.has(digest)) == (0, True)


async def test_ended_stage_keeps_no_image_for_a_rollback_or_for_reuse(world):
    world.function = FunctionId("tp1..pr-1", "p1")
    world.automation.deps.stage_expiries.add("tp1..pr-1", world.clock.ago(hours=-9))
    digest = world.build()
    record = {"image": world.name(digest), "began_at": world.clock.ago(hours=0).isoformat()}
    world.objects.put("builds/images/tp1..pr-1/hash.json", json.dumps(record).encode(), "application/json")
    assert world.clean() == 0

    await world.automation.stages.delete("tp1..pr-1", None)

    assert (world.clean(), world.has(digest), world.clean()) == (1, False, 0)
    assert list(world.objects.keys("builds/own-images/")) == []


async def test_keeps_image_that_other_functions_may_reuse(world):
    digest = world.build_and_remove()
    record = {"image": world.name(digest), "began_at": world.clock.ago(hours=22).isoformat()}
    world.objects.put("builds/images/tp1/hash.json", json.dumps(record).encode(), "application/json")

    assert (world.clean(), world.run_pass(60), world.run_pass(60)) == (0, 0, 1)


async def test_keeps_image_that_another_stage_runs(world):
    digest = world.build_and_remove()
    world.specify(function=FunctionId("tp1--staging", "p1"), image=world.name(digest))

    assert (world.clean(), world.has(digest)) == (0, True)


async def test_promoted_image_and_its_sbom_outlive_the_source_stage(world):
    production, world.function = world.function, FunctionId("tp1..staging", "p1")
    replaced = world.build("return 0")
    started = world.specify(code=(code := {"parser.py": CODE}))
    digest, world.logs.scans[started.fields["job_name"]] = world.push_build(started), SBOM
    world.complete(started, image_digest=digest, scan=CLEAN)
    world.ready()
    world.specify(function=production, code=code, promoted_from=StageRevision(stage="staging", revision=2))

    await world.automation.stages.delete("tp1..staging", None)
    world.clock.forward(hours=25)
    world.cleanup.run_once()

    assert (world.clean(), world.has(replaced), world.has(digest)) == (1, False, True)
    (revision,) = world.describe(production)["revisions"]
    build = await world.automation.builds.find(revision["build_id"], tenant="tp1")
    assert await world.evidence.sbom(build) == SBOM


async def test_keeps_image_of_a_pending_approval(world):
    digest = world.build_and_remove()
    world.reconfigure(gates=GateSettings(rules='[{"name": "all", "when": {"kinds": ["Service"]}}]'))
    world.specify(function=OTHER, image=world.name(digest))

    assert world.automation.deps.state(OTHER).pending_approval
    assert (world.clean(), world.has(digest)) == (0, True)


async def test_keeps_images_of_running_and_blocked_builds(make_world, registry):
    world = make_world(CleanupWorld, registry=registry, scans=ScanSettings(image="trivy", severity="HIGH"))
    digest = world.push_build(started := world.start())
    assert (world.clean(), world.has(digest)) == (0, True)

    world.complete(started, image_digest=digest)
    assert (world.recorded.build.status, world.recorded.deployment) == ("failed", None)
    assert (world.clean(), world.has(digest)) == (0, True)


async def test_deletes_image_of_a_superseded_build(world):
    digest = world.push_build(world.start())
    world.build("return 2")

    assert (world.clean(), world.has(digest)) == (1, False)


async def test_use_by_a_workload_restarts_the_grace_period(world):
    digest = world.build_and_remove()
    world.run_pass()
    world.workloads.append({"spec": {"containers": [{"image": world.name(digest)}]}})
    assert world.run_pass(60) == 0

    world.workloads.clear()
    assert (world.run_pass(60), world.run_pass(60)) == (0, 1)


async def test_keeps_what_users_pushed(world):
    digests = [world.push("tp1-p1-0123abcd"), world.push("mine"), world.push("mine")]
    world.specify(image=world.name(digests[0]))
    world.build_and_remove()

    assert (world.clean(), all(map(world.has, digests))) == (1, True)


@pytest.mark.parametrize("is_index", [False, True])
async def test_keeps_build_that_a_user_has_tagged(is_index, world, registry):
    digest, repository = world.build_and_remove(), registry.repository(world.settings.repository)
    body = repository.raw_manifest(digest).body
    if is_index:
        children = [{"mediaType": MANIFEST, "digest": digest, "size": len(body)}]
        repository.push_manifest("keep", {"schemaVersion": 2, "mediaType": INDEX, "manifests": children})
    else:
        repository.push_raw_manifest("keep", body, MANIFEST)

    assert (world.clean(), world.has(digest)) == (0, True)


async def test_existing_stack_deletes_the_images_that_it_still_knew(make_world, registry):
    world = make_world(CleanupWorld, registry=registry, minutes=0)
    digests = [world.build("return 1"), world.build("return 2")]
    assert not list(world.objects.keys("builds/own-images/"))
    world.reconfigure(registry_options=replace(world.settings.registry_options, unused_image_minutes=60))
    assert world.clean() == 0

    world.build_and_remove()

    assert (world.clean(), any(map(world.has, digests))) == (3, False)


def fail(*_):
    raise DependencyUnavailable("it is down")


@pytest.mark.parametrize(
    ("source", "method"),
    [("workloads", "list_all"), ("engine", "list_stacks"), ("engine", "outputs"), ("objects", "get")],
)
async def test_deletes_nothing_if_a_source_is_unavailable(source, method, world, monkeypatch):
    digest = world.build_and_remove()
    world.specify(function=OTHER, image="registry.test/mine:1")
    world.run_pass()
    monkeypatch.setattr(getattr(world, source), method, fail)

    with pytest.raises(DependencyUnavailable):
        world.run_pass(60)
    assert world.has(digest)


async def test_deletes_nothing_after_an_incomplete_pass(world):
    digest = world.build_and_remove()
    world.specify(function=OTHER, image="registry.test/mine:1")
    world.run_pass()
    assert world.run_pass(60, should_stop=lambda: True) == 0

    version = world.engine.outputs(OTHER.stack).version
    world.engine.record(OTHER.stack, {serialization.RECORD: "{}"}, expect=version, message="")
    with pytest.raises(DependencyUnavailable, match=f"{OTHER.stack} is unreadable"):
        world.run_pass()
    assert world.has(digest)


def name_tag(tenant_id, function="parser"):
    name = naming.function_name(tenant_id, function)
    return naming.image_uri("r", "r", tenant_id, name, "0123abcd", isolated=True).rpartition(":")[2]


@pytest.fixture
def by_default(make_world, registry):
    return make_world(CleanupWorld, registry=registry, minutes=None)


async def test_default_deletes_only_the_images_of_deleted_tenants(by_default, registry):
    world = by_default
    world.reconfigure(registry_options=replace(world.settings.registry_options, unused_image_minutes=60))
    promoted = world.build_and_remove()
    world.run_pass()  # Its grace period has begun, as under the default of earlier releases.
    world.reconfigure(registry_options=replace(world.settings.registry_options, unused_image_minutes=None))
    gone, tagged, running = (world.push(name_tag("acme", name)) for name in "abc")
    repository = registry.repository(world.settings.repository)
    repository.push_raw_manifest("keep", repository.raw_manifest(tagged).body, MANIFEST)
    world.workloads.append({"image": world.name(running)})
    world.delete_tenant("acme")

    assert (world.run_pass(), world.run_pass(1439), world.run_pass(1), world.run_pass(1440)) == (0, 0, 1, 0)
    assert [world.has(digest) for digest in (gone, tagged, running, promoted)] == [False, True, True, True]


@pytest.mark.parametrize("was_recorded", [True, False])
@pytest.mark.parametrize(
    ("tenant_id", "isolation"), [("acme", False), ("acme..a-preview-with-a-long-name", True)]
)
async def test_default_deletes_images_whose_tags_do_not_name_their_tenant(
    tenant_id, isolation, was_recorded, make_world, registry
):
    world = make_world(
        CleanupWorld,
        registry=registry,
        minutes=None,
        environment="dev",
        tenants=TenantSettings(isolation=isolation),
    )
    world.function = FunctionId("acme-2", "p1")
    kept = world.build_and_remove()
    world.function = FunctionId(tenant_id, "a-parser-whose-name-is-rather-long")
    digests = [world.build("return 1"), world.build("return 1"), world.build("return 2")]
    assert not naming.select_image_tags(registry.repository(world.settings.repository).list_tags(), ["acme"])
    for key in [] if was_recorded else list(world.objects.keys("builds/own-images/")):
        world.objects.delete(key)

    world.do(world.delete())
    world.clock.forward(hours=25)
    world.cleanup.run_once()
    world.delete_tenant("acme")

    assert (world.run_pass(), world.run_pass(1440), world.run_pass(1440)) == (0, 3, 0)
    assert (any(map(world.has, digests)), world.has(kept)) == (False, True)
    assert {key.partition("@")[2] for key in world.objects.keys("builds/own-images/")} <= {"acme-2"}


async def test_default_reads_no_manifest_without_images_of_deleted_tenants(by_default, monkeypatch):
    by_default.push(name_tag("globex"))
    monkeypatch.setattr(OciRegistry, "list_tags", fail)
    by_default.delete_tenant("acme")
    assert by_default.run_pass() == 0

    monkeypatch.setattr(OciRegistry, "list_tag_names", fail)
    by_default.objects.delete(naming.TENANTS)
    assert by_default.run_pass() == 0


@pytest.mark.parametrize("status", [400, 403, 405, 412])
async def test_refused_deletion_fails_nothing(status, by_default, monkeypatch):
    world, send, refused = by_default, Repository._send, []
    protected, other = sorted(world.push(name_tag("acme", name)) for name in "ab")
    world.delete_tenant("acme")

    def refuse(self, method, url, *arguments, **options):
        if method == "DELETE" and protected in url:
            refused.append(url)
            return urllib3.HTTPResponse(b"refused", status=status)
        return send(self, method, url, *arguments, **options)

    monkeypatch.setattr(Repository, "_send", refuse)
    with contextlib.closing(OciRegistry(world.settings)) as images:
        cleanup, counts = create_image_cleanup(world.connect(images=images, workloads=world.workloads)), []
        for days in (0, 1, 6, 1):
            world.clock.forward(days=days)
            counts.append(cleanup.run_once())

    assert (counts, world.has(protected), world.has(other), len(refused)) == ([0, 1, 0, 0], True, False, 1)


@pytest.mark.parametrize(
    ("environment", "minutes", "intervals"),
    [("local", None, []), ("dev", None, [21600]), ("dev", 0, []), ("dev", 1, [60]), ("dev", 1440, [3600])],
)
async def test_task_runs_unless_all_images_are_kept(environment, minutes, intervals, make_world):
    world = make_world(
        environment=environment, registry_options=RegistrySettings(unused_image_minutes=minutes)
    )
    world.begun.append(automation := assemble(world.connect(workloads=Workloads())))

    assert [
        task.seconds for task in automation.periodic_tasks.tasks if task.name == "unused images"
    ] == intervals
