"""The in-cluster stores, the build of the control plane's image, and the image mirror."""

import base64
import json
import os
import re
import subprocess
import sys

import bcrypt
import pulumi
import pytest

from components.composition import component_args
from components.manifests import iam, service_image, stores
from components.manifests.image_mirror import mirrored
from components.resources.retained_objects import retained_options
from components.settings import PlatformSettings, SettingsError
from components.sources import service_sources
from components.stores import _render_htpasswd, merge_docker_configs
from tests.components.pulumi_mocks import ROOT, declare, parse


def parse_without_aws(**keys):
    return PlatformSettings.parse({"environment": "dev", "stores": "cluster", **keys})


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ({}, (5001, 3)),
        ({"storesNodePort": "5002"}, (5002, 3)),
        ({"registryAddress": "registry.test"}, (0, 3)),
        ({"storageEndpoint": "http://storage.test", "storageExpiry": "false"}, (5001, 0)),
    ],
)
def test_only_the_missing_stores_run_in_the_cluster(keys, expected):
    settings = parse_without_aws(**keys)
    args = component_args.stores(settings)

    assert (args.node_port, len(args.buckets)) == expected
    assert settings.registry_address == keys.get("registryAddress", f"localhost:{args.node_port}")


def test_provider_of_retained_objects_leaves_kubeconfig_variable_to_the_plugin(monkeypatch):
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(("first.yaml", "second.yaml")))

    declared = declare(lambda: retained_options("stores", pulumi.ComponentResource("test:index:Parent", "p")))

    assert declared.inputs("stores-retained")["kubeconfig"] == ""


def test_production_rejects_in_cluster_stores():
    with pytest.raises(SettingsError, match="stores is 'cluster', which prd does not allow"):
        parse_without_aws(environment="prd")


def test_generated_credentials_cannot_also_come_from_a_secret_store():
    with pytest.raises(SettingsError, match="secretsStored includes registry, but stores is 'cluster'"):
        parse_without_aws(secretsStore="vault", secretsStored="registry")


def test_logins_of_other_registries_are_kept():
    generated = '{"auths": {"localhost:5001": {}}}'
    merged = merge_docker_configs('{"auths": {"private.test": {}}, "credHelpers": {}}', generated)

    assert json.loads(merged) == {"auths": {"private.test": {}, "localhost:5001": {}}, "credHelpers": {}}
    with pytest.raises(pulumi.RunError, match="is not a Docker config"):
        merge_docker_configs("user:password", generated)


def test_functions_cannot_connect_to_the_storage():
    policy = stores.network_policy(stores.STORAGE, component_args.stores(parse_without_aws()))
    ((peer,),) = (rule["from"] for rule in policy["spec"]["ingress"])
    assert peer["podSelector"]["matchExpressions"][0]["values"] == ["build", "service"]


@pytest.mark.parametrize("store", [stores.REGISTRY, stores.STORAGE])
@pytest.mark.parametrize(
    ("keys", "cpu"), [({}, ["100m", "1000m"]), ({"storesRequestsMillicores": "1500"}, ["1500m", "1500m"])]
)
def test_cpu_request_of_stores_stays_within_the_limit(store, keys, cpu):
    deployment = stores.deployment(store, component_args.stores(parse_without_aws(**keys)), "1")
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    assert [container["resources"][kind]["cpu"] for kind in ("requests", "limits")] == cpu


def test_unusable_nodes_do_not_block_updates():
    forwarder = stores.forwarder(component_args.stores(parse_without_aws()))
    assert forwarder["metadata"]["annotations"]["pulumi.com/skipAwait"] == "true"
    assert '"NotIn", "values": ["fargate"]' in json.dumps(forwarder["spec"]["template"]["spec"]["affinity"])


def test_registry_password_hash_is_valid_and_stable():
    line = _render_htpasswd("password")
    assert bcrypt.checkpw(b"password", line.strip().partition(":")[2].encode())
    assert line == _render_htpasswd("password")


def test_sources_are_what_the_dockerfile_copies():
    copied = set(re.findall(r"^COPY (?!--)(\S+)", (ROOT / "Dockerfile").read_text(), re.M))
    assert copied == {*service_sources.FILES, *service_sources.FOLDERS} - {"Dockerfile"}
    names = service_sources.read_sources()
    assert not [name for name in names if "__pycache__" in name]
    tests = [name for name in names if "/tests/" in name]
    assert tests, "the templates for new functions include unit tests"
    assert all(name.startswith("runtimes/starters/") for name in tests)


def test_build_unpacks_the_sources_from_their_config_maps(tmp_path):
    sources = service_sources.read_sources()
    args = component_args.service_image(parse_without_aws(), "dev")
    config_maps = service_image.config_maps(args, "build", service_sources.pack_sources(sources))
    names = [config_map["metadata"]["name"] for config_map in config_maps]
    pod = service_image.job(args, "build", "image", names)["spec"]["template"]["spec"]
    (volume,) = [volume for volume in pod["volumes"] if volume["name"] == "parts"]
    (tmp_path / "parts").mkdir()
    for config_map, source in zip(config_maps, volume["projected"]["sources"], strict=True):
        (item,) = source["configMap"]["items"]
        (tmp_path / "parts" / item["path"]).write_bytes(
            base64.b64decode(config_map["binaryData"][item["key"]])
        )
    *shell, script = pod["initContainers"][0]["command"]
    script = script.replace("/parts/", "parts/").replace("/kaniko/work/", "")
    path = os.pathsep.join([os.path.dirname(sys.executable), os.defpath])

    subprocess.run([*shell, script], cwd=tmp_path, env={"PATH": path}, check=True)

    assert len(config_maps) > 1
    assert service_sources.read_sources(tmp_path / "context") == sources


def test_sources_and_options_change_the_hash():
    sources = {"a/b.py": b"1", "c": b""}
    variants = [(sources,), (sources, "arm64"), ({"a/b.py": b"", "c": b"1"},)]
    assert len({service_sources.hash_sources(*variant) for variant in variants}) == 3


def test_only_the_control_planes_role_may_push_its_image():
    def may_push(policy, **keys):
        statements = policy(component_args.places(parse(**keys)))["Statement"]
        pushed = [arn for item in statements if "ecr:PutImage" in item["Action"] for arn in item["Resource"]]
        return any(arn.endswith("knative-lambda-builder-dev") for arn in pushed)

    assert may_push(iam.service_policy)
    assert not may_push(iam.service_policy, serviceImageBuild="false")
    assert not may_push(iam.build_policy, serviceImageBuild="true")


@pytest.mark.parametrize(
    ("image", "path"),
    [
        ("python:3", "docker.io/library/python:3"),
        ("alpine/socat", "docker.io/alpine/socat"),
        ("ghcr.io/a/b@sha256:1", "ghcr.io/a/b@sha256:1"),
    ],
)
def test_mirror_keeps_the_original_registry_in_the_path(image, path):
    assert (mirrored(image, "mirror.test"), mirrored(image, "")) == (f"mirror.test/{path}", image)


def test_mirror_replaces_default_images_only():
    settings = parse(imageMirror="mirror.test/copies")
    images = (settings.builds.executor_image, settings.scan.image, settings.scan.database)

    assert all(image.startswith("mirror.test/copies/ghcr.io/") for image in images)
    assert settings.variables()["BASE_IMAGE_MIRROR"] == "mirror.test/copies"
    own = f"{settings.registry_address}/kaniko"
    assert parse(imageMirror="mirror.test", buildExecutorImage=own).builds.executor_image == own
