"""ECR: repositories are created before a build, immutable tags are not reused, images have sizes."""

import json

import boto3
import pytest

from automation.adapters import ecr as adapter_ecr
from automation.errors import DependencyUnavailable
from automation.ports import tag_suffix
from automation.source.image_layers import PushedImage
from components.settings.registry import RegistrySettings
from components.settings.storage import StorageSettings
from components.settings.tenants import TenantSettings
from tests.automation.conftest import DIGEST
from tests.automation.environments import settings
from tests.automation.factories import approving, dry
from tests.automation.failing_proxy import proxy
from tests.automation.tables import cases, expect_error
from tests.support import emulated_aws

pytestmark = pytest.mark.virtual_clock

ACCOUNT, REGION = "123456789012", "eu-west-1"
REGISTRY = f"{ACCOUNT}.dkr.ecr.{REGION}.amazonaws.com"
IMAGES, MINIO = f"{REGISTRY}/knative-lambdas", StorageSettings(endpoint="http://minio.test")
THROTTLED, DENIED = (b'{"__type": "%sException"}' % one for one in (b"Throttling", b"AccessDenied"))


@pytest.fixture(scope="module")
def address():
    with emulated_aws.running() as address:
        yield address


@pytest.fixture
def between(address, monkeypatch):
    """A proxy in front of the emulated ECR."""
    with proxy(address) as (failing, url):
        monkeypatch.setenv("AWS_ENDPOINT_URL_ECR", url)
        monkeypatch.setattr(adapter_ecr.Ecr, "read_config", lambda *_: None)  # moto serves no blobs
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "key")
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "secret")
        yield failing


@pytest.fixture
def cloud(address, between, closed):
    """A client of the emulated ECR, where no repository is yet."""
    client = closed(boto3.client("ecr", region_name=REGION, endpoint_url=address))
    for name in repositories(client):
        client.delete_repository(repositoryName=name, force=True)
    return client


def repositories(cloud):
    return {
        repository["repositoryName"]: repository
        for repository in cloud.describe_repositories()["repositories"]
    }


def ecr(**options):
    return adapter_ecr.create(settings(registry=REGISTRY, registry_options=RegistrySettings(**options)))


def push(cloud, image, repository="knative-lambdas"):
    tag, kind = image.rpartition(":")[2], "application/vnd.docker.distribution.manifest.v2+json"
    manifest = {"schemaVersion": 2, "mediaType": kind, "config": {"size": 1, "digest": tag}, "layers": []}
    pushed = cloud.put_image(repositoryName=repository, imageManifest=json.dumps(manifest), imageTag=tag)
    return pushed["image"]["imageId"]["imageDigest"]


@cases(
    ({"storage": MINIO, "access_key_id": "key"}, "role"),
    ({"storage": MINIO, "access_key_id": "other"}, "key"),
    ({"access_key_id": "key"}, "key"),
    ({}, "key"),
)
def test_ecr_never_uses_other_storage_key(storage, signer, between, closed, monkeypatch, tmp_path):
    """A file has the credentials that come after the environment's, as a pod's role does."""
    (tmp_path / "role").write_text("[default]\naws_access_key_id = role\naws_secret_access_key = secret\n")
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "role"))
    registry = closed(adapter_ecr.create(settings(registry=REGISTRY, secret_access_key="secret", **storage)))
    registry.has_image(f"{IMAGES}:t")
    assert f"Credential={signer}/" in between.credentials[0]
    assert f"/{REGION}/ecr/" in between.credentials[0]


def test_creates_missing_repositories_with_policies(cloud, closed):
    destination, image = closed(ecr(retention_days=30)), f"{IMAGES}:t"
    for _ in ("without a repository", "without an image"):
        assert not destination.is_tag_taken(image)
        destination.ensure_repositories()
    push(cloud, image)
    assert (destination.is_tag_taken(image), closed(ecr(immutable=False)).is_tag_taken(image)) == (
        True,
        False,
    )
    for name, tags, days in (("knative-lambdas", "IMMUTABLE", 30), ("kaniko-cache", "MUTABLE", 3)):
        repository = repositories(cloud)[name]
        assert repository["imageTagMutability"] == tags
        assert repository["imageScanningConfiguration"] == {"scanOnPush": True}
        policy = cloud.get_lifecycle_policy(repositoryName=name)["lifecyclePolicyText"]
        assert f'"countNumber": {days}}}' in policy


def test_images_of_a_new_repository_do_not_expire(cloud, closed):
    closed(ecr(immutable=False)).ensure_repositories()
    with pytest.raises(cloud.exceptions.LifecyclePolicyNotFoundException):
        cloud.get_lifecycle_policy(repositoryName="knative-lambdas")


def test_an_existing_repository_is_not_changed(cloud, closed):
    cloud.create_repository(repositoryName="knative-lambdas", imageTagMutability="MUTABLE")
    closed(ecr()).ensure_repositories()
    assert repositories(cloud)["knative-lambdas"]["imageTagMutability"] == "MUTABLE"
    with pytest.raises(cloud.exceptions.LifecyclePolicyNotFoundException):
        cloud.get_lifecycle_policy(repositoryName="knative-lambdas")


@cases("ghcr.io", "localhost:5001", f"{REGISTRY}.evil.test")
def test_other_registries_need_no_repository(registry, between):
    other = adapter_ecr.create(settings(environment="local", registry=registry))
    other.ensure_repositories()
    assert (other.is_tag_taken(f"{registry}/knative-lambdas:t"), between.requests) == (False, [])


def test_tag_lookup_retries_transient_errors(cloud, between, closed):
    (destination := closed(ecr())).ensure_repositories()
    push(cloud, "t")
    (image,) = cloud.describe_images(repositoryName="knative-lambdas")["imageDetails"]
    pushed = PushedImage(digest=image["imageDigest"], image_bytes=image["imageSizeInBytes"])
    for how in (between.respond_with(400, THROTTLED), between.drop):
        between.fail("POST", "/", how, times=2)
        assert destination.find(f"{IMAGES}:t") == pushed
    assert destination.find(f"{IMAGES}:absent") == PushedImage(digest="", image_bytes=None)
    known = {f"{IMAGES}:t": True, f"{IMAGES}@{DIGEST}": False, "ghcr.io/a/b:t": None}
    assert {image: destination.has_image(image) for image in known} == known
    between.fail("POST", "/", between.respond_with(400, DENIED))
    assert destination.has_image(f"{IMAGES}:t") is None


@cases(
    (lambda it: it.respond_with(400, THROTTLED), "ThrottlingException"),
    (lambda it: it.drop, "knative-lambdas"),
)
def test_persistent_failure_is_retryable(how, problem, between, closed):
    between.fail("POST", "/", how(between))
    with expect_error(problem, DependencyUnavailable):
        closed(ecr()).ensure_repositories()


def test_denied_create_names_missing_permission(between, closed, caplog):
    between.fail(
        "POST", "/", between.respond_with(400, b'{"__type": "RepositoryNotFoundException"}'), times=1
    )
    between.fail("POST", "/", between.respond_with(400, DENIED))
    with expect_error("grant ecr:CreateRepository to the control plane's role", DependencyUnavailable):
        closed(ecr()).ensure_repositories()
    assert "registry lookup failed" not in caplog.messages


async def test_plan_creates_nothing_and_rebuild_gets_new_tag(cloud, make_world):
    world = make_world(environment="dev", registry=REGISTRY)
    world.destination = adapter_ecr.create(world.settings)
    world.restart()
    assert ((await world.send(dry(world.build_start()))).status, repositories(cloud)) == ("planned", {})
    started = await world.send(world.build_start())
    push(cloud, started.fields["image_uri"])
    await world.send(world.build_complete(started))
    another = approving(world.build_start(force=True), await world.send(dry(world.build_start(force=True))))
    again = await world.send(another)
    assert (again.status, again.fields["content_hash"]) == ("started", started.fields["content_hash"])
    assert again.fields["image_uri"] == f"{started.fields['image_uri']}-{tag_suffix(another.meta)}"


@pytest.fixture
def isolated(cloud, make_world):
    world = make_world(environment="dev", registry=REGISTRY, tenants=TenantSettings(isolation=True))
    world.destination = adapter_ecr.create(world.settings)
    world.restart()
    return world


async def test_prebuilt_image_is_deployed_by_digest_without_a_gate(cloud, isolated):
    cloud.create_repository(repositoryName="knative-lambda-tenants-dev/tp1/shop")
    digest, image = (
        push(cloud, "v1", "knative-lambda-tenants-dev/tp1/shop"),
        f"{REGISTRY}/knative-lambda-tenants-dev/tp1/shop:v1",
    )
    await isolated.send(isolated.function_deploy(image=image))
    assert isolated.container()["image"] == f"{image}@{digest}"


async def test_prebuilt_image_keeps_its_tag_without_permission(between, isolated):
    between.fail("POST", "/", between.respond_with(400, DENIED))
    await isolated.send(isolated.function_deploy(image=f"{REGISTRY}/knative-lambda-tenants-dev/tp1/shop:v1"))
    assert isolated.container()["image"] == f"{REGISTRY}/knative-lambda-tenants-dev/tp1/shop:v1"


@cases("tp2/shop", "tp1-other/shop", "knative-lambdas")
async def test_image_of_another_tenant_is_not_looked_up(repository, between, isolated):
    deployment = isolated.function_deploy(image=f"{REGISTRY}/{repository}:v1")
    for event in (dry(deployment), deployment):
        with expect_error("is not allowed for tenant tp1"):
            await isolated.send(event)
    assert between.requests == []


def test_name_that_ecr_rejects_is_a_missing_image(between, closed):
    between.fail("POST", "/", between.respond_with(400, b'{"__type": "InvalidParameterException"}'))
    assert closed(ecr()).has_image(f"{REGISTRY}/a:v1") is False
