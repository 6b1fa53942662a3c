"""What `tenantIsolation` changes about a function's Secrets, code and images, and about its build pod."""

import json
from dataclasses import replace

import pytest

from automation.errors import InvalidEvent
from automation.events.configuration import SecretVariable
from automation.events.model import FunctionId
from automation.functions import tenant_images
from automation.functions.admission import admit
from components import naming
from components.manifests import kaniko
from components.manifests.build_args import BuildIsolation
from components.manifests.build_monitor import CREDENTIAL, MONITOR
from components.manifests.scan import ScanArgs
from components.naming import image_names
from components.settings import PlatformSettings, SettingsError
from components.settings.builds import BuildSettings
from components.settings.functions import FunctionSettings
from components.settings.tenants import TenantSettings
from tests.automation.conftest import CODE, World
from tests.automation.environments import settings
from tests.automation.factories import DIGEST, deploy
from tests.automation.functions.scenarios import configure
from tests.automation.tables import cases, expect_error
from tests.components.examples import BUILD

ISOLATED, TRUSTING = TenantSettings(isolation=True), TenantSettings(isolation=False)
SOURCES = FunctionSettings(image_sources=("registry.test", "registry.test/shared", "ghcr.io/us"))
TENANTS = "registry.test/knative-lambda-tenants-dev"
ECR = "123456789012.dkr.ecr.us-west-2.amazonaws.com"
ISOLATION = BuildIsolation(results_url="http://service/build-results", private_bases=("registry.test/tp1",))


@cases(
    (f"{TENANTS}/tp1/app:1", True),
    ("registry.test/tp1/app:1", False),
    (f"registry.test/shared/app@{DIGEST}", True),
    ("ghcr.io/us/app:1", True),
    (f"{TENANTS}/bank/app:1", False),
    (f"{TENANTS}/tp1-x/app:1", False),
    ("registry.test:443/knative-lambda-tenants-dev/bank/app:1", False),
    ("registry.test/team/functions:tp1-parser1-0123abcd-4567cdef", False),
    (f"registry.test/team/functions@{DIGEST}", False),
    (f"registry.test/tp1/cache@{DIGEST}", False),
)
def test_prebuilt_image_must_be_own_or_shared(image, allowed):
    environment = settings(
        tenants=ISOLATED, functions=SOURCES, repository="team/functions", cache_repository="tp1/cache"
    )

    with expect_error("" if allowed else "is not allowed for tenant tp1"):
        admit(deploy(image=image), environment)


@cases(
    ("acme", "x-y", "acme-x", "y"),
    ("acme-x", "y", "acme", "x-y"),
    ("a-b", "c", "a_b", "c"),
    ("a", "b", "A", "b"),
)
def test_similar_names_share_no_secret_and_no_tag(tenant, name, other_tenant, other_name):
    variable = SecretVariable(
        name="TOKEN", secret=naming.function_secret(other_tenant, other_name), key="key"
    )
    event = replace(configure(secrets=(variable,)), function=FunctionId(tenant, name))
    with expect_error("is not allowed; allowed: Secrets of tenant"):
        admit(event, settings(tenants=ISOLATED))

    # A tenant controls the hash of its content, and the suffixes of a rebuild.
    names = naming.function_name(tenant, name), naming.function_name(other_tenant, other_name)
    own = naming.image_uri("r", "f", tenant, names[0], naming.digest(other_tenant, other_name), isolated=True)
    other = naming.image_uri("r", "f", other_tenant, names[1], "0" * 64, isolated=True)
    assert not other.startswith(own[:-8])


def test_shared_secrets_need_tenants_that_trust_each_other():
    keys = {"environment": "local", "functionOwnSecrets": "false"}
    assert not PlatformSettings.parse(keys | {"tenantIsolation": "false"}).functions.own_secrets
    with pytest.raises(SettingsError, match="functionOwnSecrets is false, but isolated tenants cannot share"):
        PlatformSettings.parse(keys)


def test_running_function_keeps_image_and_rolls_back(tmp_path):
    world = World(tmp_path, build_limit=0, environment="dev", build=BuildSettings(), tenants=TRUSTING)
    world.put()
    world.roll_out()
    first = world.container()["image"]
    world.put(CODE + b"# changed\n")
    world.roll_out("sha256:" + "e" * 64)
    earlier_base = world.recorded.built.base_layers_hash

    world.reconfigure(tenants=ISOLATED)
    world.do(world.rollback("1"))

    assert world.container()["image"] == first
    with pytest.raises(InvalidEvent, match="allowed: third-party/tp1/parser/p1/"):
        world.start(source_prefix="global/parser/p1/", may_read_shared=False)
    world.store.objects[world.settings.source_bucket, "third-party/tp1/parser/p1/parser.py"] = CODE + b"#\n"
    world.start()
    assert (world.recorded.reuse, world.recorded.built.base_layers_hash == earlier_base) == (None, False)


@cases(
    ("python:3.14", "index.docker.io/library/python"),
    ("docker.io/us/base@sha256:1", "index.docker.io/us/base"),
    ("us/base", "index.docker.io/us/base"),
    ("localhost:5000/base:1", "localhost:5000/base"),
    ("ghcr.io/us/base:1@sha256:1", "ghcr.io/us/base"),
)
def test_repository_names_match_kaniko(image, repository):
    assert image_names.repository_of(image) == repository


def test_private_bases_exclude_other_tenants():
    build = BuildSettings(python_image="registry.test/bases/python:3.14", image_mirror="registry.test")

    bases = tenant_images.list_private_bases("acme", settings(functions=SOURCES, build=build))

    assert bases[:2] == (f"{TENANTS}/acme", "registry.test/bases/python")
    assert {"registry.test/shared", "ghcr.io/us", "registry.test/public.ecr.aws/docker/library/node"} < set(
        bases
    )
    assert not image_names.is_under(f"{TENANTS}/bank/app", bases)


@pytest.mark.parametrize(
    "stores",
    [
        {"image": f"{ECR}/functions:1"},
        {"image": f"{ECR}/functions:1", "static_keys": True},
        {"image": f"{ECR}/functions:1", "static_keys": True, "s3_endpoint": "http://minio.test"},
        {"push_secret": "login", "static_keys": True, "s3_endpoint": "http://minio.test"},
    ],
)
@pytest.mark.parametrize(
    "kind", [{}, {"compiler": "go"}, {"compiler": "go", "reused_image": f"r/f@{DIGEST}"}]
)
def test_tenant_code_gets_no_credential(stores, kind):
    registry = stores.get("image", BUILD.image).partition("/")[0]
    isolation = replace(ISOLATION, private_bases=(f"{registry}/tp1",))
    args = replace(BUILD, isolation=isolation, scan=ScanArgs(image="trivy"), **stores, **kind)
    template = kaniko.job(args)["spec"]["template"]
    containers = {
        item["name"]: item for item in template["spec"]["initContainers"] + template["spec"]["containers"]
    }
    mounts = {name: {mount["name"] for mount in item["volumeMounts"]} for name, item in containers.items()}
    without_role = template["metadata"]["annotations"]["eks.amazonaws.com/skip-containers"].split(",")

    for name in containers.keys() & {kaniko.EXECUTOR, kaniko.KEEPER}:
        assert name in without_role
        assert mounts[name] <= set(kaniko.TENANT_VOLUMES) - mounts[MONITOR] - mounts[kaniko.PROXY]
        assert "AWS_" not in json.dumps(containers[name]["env"])
    assert {name for name in mounts if CREDENTIAL["name"] in mounts[name]} == {kaniko.FETCHER, MONITOR}
    assert kaniko.PROXY not in without_role
    uses_keys_for_ecr = stores.keys() == {"image", "static_keys"}
    assert ("AWS_SECRET_ACCESS_KEY" in json.dumps(containers[kaniko.PROXY]["env"])) == uses_keys_for_ecr


def test_base_images_are_pulled_through_the_proxy_if_they_have_credentials():
    isolation = replace(ISOLATION, private_bases=("registry.test/tp1", "ghcr.io/us"))
    args = replace(BUILD, isolation=isolation, push_registry="registry.svc:5000")

    def list_mapped(args):
        return sorted(word for word in kaniko.executor_arguments(args) if word.startswith("--registry-map"))

    own = [
        f"--registry-map={host}=127.0.0.1:5080/registry-0" for host in ("registry.svc:5000", "registry.test")
    ]
    assert list_mapped(args) == own
    assert list_mapped(replace(args, push_secret="login")) == [
        "--registry-map=ghcr.io=127.0.0.1:5080/registry-1",
        *own,
    ]
