"""Garbage collection in the in-cluster registry, with the real Distribution registry."""

import psutil
import pytest

from automation.errors import DependencyUnavailable
from components.composition import component_args
from components.manifests import stores
from components.settings import PlatformSettings
from tests.components.manifest_assertions import variables
from tests.support.distribution import CACHE, run_registry
from tests.support.image_registry import digest_of

QUIET_MINUTES, CACHE_MINUTES = 6, 49 * 60


@pytest.fixture
def registry(tmp_path):
    with run_registry(tmp_path / "registry") as registry:
        yield registry


def delete_image(registry, *layers):
    registry.repository("functions").delete_manifest(registry.push("functions", "deleted", *layers))


def test_frees_only_the_layers_of_deleted_images(registry):
    untagged = registry.push("acme/base", "1", b"untagged")
    registry.push("acme/base", "1", b"tagged")
    registry.push("functions", "kept", b"base", b"new code")
    delete_image(registry, b"base", b"old code")

    registry.age_files(QUIET_MINUTES)
    registry.wait_for_collection()

    assert not registry.stores(b"old code")
    assert registry.pull("functions", "kept") == [b"base", b"new code"]
    assert registry.pull("acme/base", untagged) == [b"untagged"]
    registry.wait_for_check()
    assert registry.log.count("garbage collection finished") == 1


def test_push_across_a_collection_is_rejected_and_can_be_repeated(registry):
    delete_image(registry, b"code")
    assert registry.repository("functions").has_blob(digest_of(b"code"))

    registry.age_files(QUIET_MINUTES)
    registry.wait_for_collection()

    with pytest.raises(DependencyUnavailable, match="BLOB_UNKNOWN"):
        registry.push("functions", "again", b"code", uploads=False)
    registry.push("functions", "again", b"code")
    assert registry.pull("functions", "again") == [b"code"]


def test_waits_until_pushes_have_ended(registry):
    delete_image(registry, b"code")

    registry.wait_for_check()

    assert registry.stores(b"code")


def test_cached_layers_expire(registry):
    for layer in (b"overwritten", b"old", b"shared"):
        registry.push(CACHE, "shared" if layer == b"shared" else "old", layer)
    registry.push("functions", "old", b"shared")
    registry.age_files(CACHE_MINUTES - 25 * 60)
    registry.push(CACHE, "recent", b"recent")

    registry.age_files(25 * 60)
    registry.wait_for_collection()

    assert [registry.stores(layer) for layer in (b"overwritten", b"old")] == [False, False]
    assert list(registry.repository(CACHE).list_tags()) == ["recent"]
    assert (registry.pull(CACHE, "recent"), registry.pull("functions", "old")) == ([b"recent"], [b"shared"])


def test_unreadable_manifest_stops_the_collection(registry):
    digest = registry.push("functions", "broken", b"needed")
    delete_image(registry, b"code")
    next(registry.folder.glob(f"images/**/{digest[7:]}/data")).write_text("{")

    registry.age_files(QUIET_MINUTES)
    registry.wait_for_collection()

    assert ("garbage collection failed" in registry.log, registry.stores(b"needed")) == (True, True)


@pytest.mark.parametrize(("target", "exit_code"), [("script", 0), ("server", 1)])
def test_container_ends_with_its_server(target, exit_code, registry):
    script = psutil.Process(registry.process.pid)
    server = min(script.children(), key=lambda child: (child.create_time(), child.pid))

    (script if target == "script" else server).terminate()

    assert (registry.process.wait(20), registry.is_listening()) == (exit_code, False)


def configure(**keys):
    """Return the registry's container, and the control plane's grace period."""
    settings = PlatformSettings.parse({"environment": "dev", "stores": "cluster", **keys})
    deployment = stores.deployment(stores.REGISTRY, component_args.stores(settings), "1")
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    return container, settings.variables()["REGISTRY_UNUSED_IMAGE_MINUTES"]


def test_only_the_in_cluster_registry_deletes_by_age_by_default():
    on_aws = PlatformSettings.parse({"environment": "dev", "awsAccountId": "123456789012"})
    assert on_aws.variables()["REGISTRY_UNUSED_IMAGE_MINUTES"] == ""
    assert configure()[1] == "1440"
    for key in ("registryAddress", "registryPushAddress"):
        external = PlatformSettings.parse({"environment": "dev", "stores": "cluster", key: "registry.test"})
        assert external.variables()["REGISTRY_UNUSED_IMAGE_MINUTES"] == ""
    container, minutes = configure(registryUnusedImageMinutes="0")
    assert ("command" in container, minutes) == (False, "0")
    assert configure(registryUnusedImageMinutes="60")[1] == "60"
    assert configure(registryUnusedImageMinutes="60", registryAddress="registry.test")[1] == "60"


@pytest.mark.parametrize("key", ["registryRepository", "registryServiceRepository"])
def test_cache_that_shares_a_repository_with_images_does_not_expire(key):
    container, _ = configure(registryUnusedImageMinutes="60", registryCacheRepository="all", **{key: "all"})
    assert variables(container)["CACHE_REPOSITORY"] == ""
