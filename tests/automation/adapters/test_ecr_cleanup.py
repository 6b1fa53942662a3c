"""Deletion of unused images from an emulated ECR."""

import contextlib
import gzip
import itertools
import json

import pytest
from botocore.client import BaseClient
from botocore.exceptions import ClientError

from automation.adapters import ecr
from automation.assembly.tasks import create_image_cleanup
from automation.errors import DependencyUnavailable
from automation.quotas.tenant_records import State
from components import naming
from components.settings.registry import RegistrySettings
from tests.automation.adapters.test_ecr import DENIED, REGISTRY, address, between, cloud
from tests.automation.conftest import World
from tests.automation.retention.test_image_cleanup import CleanupWorld, Workloads, name_tag
from tests.support.image_registry import MANIFEST

__all__ = ["address", "between", "cloud"]


class EcrWorld(CleanupWorld):
    def __init__(self, folder, *, cloud):
        options = RegistrySettings(unused_image_minutes=60)
        World.__init__(self, folder / "state", registry=REGISTRY, registry_options=options)
        self.cloud, self.workloads, self._layers = cloud, Workloads(), itertools.count()
        cloud.create_repository(repositoryName=self.settings.repository)

    def push(self, tag):
        layers = [{"size": 1, "digest": f"{tag}-{next(self._layers)}"}]  # moto hashes only these
        manifest = json.dumps({"schemaVersion": 2, "mediaType": MANIFEST, "layers": layers})
        pushed = self.cloud.put_image(
            repositoryName=self.settings.repository, imageManifest=manifest, imageTag=tag
        )
        return pushed["image"]["imageId"]["imageDigest"]

    def run_pass(self, minutes=0):
        self.clock.forward(minutes=minutes)
        with contextlib.closing(ecr.create(self.settings)) as images:
            return create_image_cleanup(self.connect(images=images, workloads=self.workloads)).run_once()

    def list_digests(self):
        images = self.cloud.describe_images(repositoryName=self.settings.repository)["imageDetails"]
        return {image["imageDigest"] for image in images}


@pytest.fixture
def world(make_world, cloud):
    return make_world(EcrWorld, cloud=cloud)


async def test_deletes_only_unused_builds(world):
    unused, foreign = world.build_and_remove(), world.push(name_tag("tp1"))
    used = {world.build("return 1"), world.build("return 2")}
    world.clock.forward(hours=25)

    assert unused in world.list_digests()
    assert (world.clean(), world.list_digests()) == (1, {*used, foreign})


async def test_deletes_the_unrecorded_images_of_a_deleted_tenant(world):
    deleted = ["acme", "acme..test", "acme..pr-7", "Big-Corp", "averyveryverylongtenant"]
    for tenant_id, number in itertools.product(deleted, range(21)):  # more than one request can delete
        world.push(name_tag(tenant_id, f"f{number}"))
    others = ["acme-test", "acme2", "big-corp", "globex..acme"]
    kept = {*map(world.push, map(name_tag, others)), world.push("acme-parser-0123abcd")}
    records = {tenant: {"state": State.DELETED} for tenant in deleted if ".." not in tenant}
    records |= {"acme2": {"state": State.SUSPENDED}, "acme-test": {"state": State.DELETING}}
    world.objects.put(naming.TENANTS, gzip.compress(json.dumps(records).encode()), "application/json")

    assert (world.clean(), world.list_digests()) == (105, kept)
    assert list(world.objects.keys("builds/own-images/")) == []


def test_failures_inside_a_successful_response(between, closed, world):
    codes = ["KmsError", "ImageNotFound", "ImageReferencedByManifestList"]
    failures = [
        {"imageId": {"imageDigest": code}, "failureCode": code, "failureReason": "x"} for code in codes
    ]
    deleted = [{"imageDigest": "done", "imageTag": tag} for tag in "ab"]
    body = json.dumps({"imageIds": deleted, "failures": failures}).encode()
    between.fail("POST", "/", between.respond_with(200, body))
    gone = []

    with pytest.raises(DependencyUnavailable, match=r"did not delete 1 of .* KmsError"):
        gone.extend(closed(ecr.create(world.settings)).delete_images(["done", *codes]))

    assert gone == ["done", "ImageNotFound"]


async def test_denied_listing_is_no_empty_repository(between, world):
    world.build_and_remove()
    recorded = list(world.objects.keys("builds/own-images/"))
    between.fail("POST", "/", between.respond_with(400, DENIED))

    with pytest.raises(DependencyUnavailable, match="grant ecr:DescribeImages"):
        world.run_pass()

    assert list(world.objects.keys("builds/own-images/")) == recorded != []


async def test_denied_deletion_fails_nothing(world, monkeypatch):
    digest = world.build_and_remove()
    call = BaseClient._make_api_call

    def deny(client, operation, parameters):
        if operation == "BatchDeleteImage":
            raise ClientError({"Error": {"Code": "AccessDeniedException"}}, operation)
        return call(client, operation, parameters)

    monkeypatch.setattr(BaseClient, "_make_api_call", deny)
    assert (world.clean(), world.list_digests()) == (0, {digest})


def test_archived_images_have_tags_and_do_not_count(closed, world, monkeypatch):
    def describe(client, operation, parameters):  # moto has no archive
        status = parameters.get("filter", {}).get("imageStatus", "ACTIVE")
        images = {"ACTIVE": {"imageDigest": "a"}, "ARCHIVED": {"imageDigest": "b", "imageTags": ["keep"]}}
        return {"imageDetails": [image for key, image in images.items() if status in (key, "ANY")]}

    monkeypatch.setattr(BaseClient, "_make_api_call", describe)
    registry = closed(ecr.create(world.settings))
    assert (registry.list_tags(), registry.count_images()) == ({"keep": ("b", ())}, 1)


def test_count_is_stored_for_the_doctor(closed, world):
    world.push("a")
    world.push("b")
    count = world.connect(images=closed(ecr.create(world.settings))).image_count
    assert (count.run_once(), count.count, world.turns["image-count"].position().last) == (2, 2, "2")
