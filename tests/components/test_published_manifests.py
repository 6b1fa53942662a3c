"""Compares the default stack with the makers' own manifests, from their Go modules."""

import collections

import pytest

from components.constants.knative_versions import PINNED_VERSION, load_releases, parse_minor
from components.constants.operator_releases import (
    EVENTING_RABBITMQ,
    INSTALLABLE,
    KNATIVE_OPERATOR,
    NEW_RABBITMQ_IMAGE,
)
from components.manifests.operator_objects import identify
from tests.cluster.release_mirror import list_release_objects
from tests.components.pulumi_mocks import environment
from tests.infrastructure.layout import Layout
from tests.knative import releases
from tests.knative.installer import Installer
from tests.support.on_the_path import needs

downloads = [pytest.mark.long, pytest.mark.downloads, needs("go", "kubectl")]


@pytest.fixture(scope="module")
def installers(tmp_path_factory):
    """The objects that the Knative Operator and each resource of the stack declare, by installer."""
    folder = tmp_path_factory.mktemp("project")
    files = list_release_objects() | releases.read_release_files(Installer(Layout(folder)))
    keys = {"rabbitmqImage": NEW_RABBITMQ_IMAGE}
    mirror = releases.write_mirror(folder / "mirror", files)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)  # for the lock file
        patch.setenv("XDG_CACHE_HOME", str(folder))
        declared = environment(
            **keys, operators="all", operatorsMirror=str(mirror), waitForReady="true", knativeIssuer="acme"
        )
    found = collections.defaultdict(list)
    for kind, name, _ in declared.identities():
        if kind.startswith("kubernetes:"):
            found[name].append(declared[name])
    for part in ("serving", "eventing", "kourier"):
        for objects in releases.read_knative(part).values():
            found[part] += [manifest for manifest in objects if "name" in manifest["metadata"]]
    return found


def list_fields(value, path=()):
    if not isinstance(value, dict):
        return {path}
    return {field for key, item in value.items() for field in list_fields(item, (*path, key))}


def find_shared(installers):
    """Return each installer's version of the objects that several declare, by object."""
    versions = collections.defaultdict(dict)
    for installer, objects in installers.items():
        for manifest in objects:
            metadata = manifest["metadata"]
            if installer == "kourier" and "namespace" in metadata:  # The operator moves these objects.
                manifest = {**manifest, "metadata": {**metadata, "namespace": "knative-serving"}}
            versions[manifest["apiVersion"].rpartition("/")[0], identify(manifest)][installer] = manifest
    return {name: found for (_, name), found in versions.items() if len(found) > 1}


class TestInstallers:
    pytestmark = downloads

    def test_only_namespaces_and_patched_objects_have_two(self, installers):
        assert sorted(find_shared(installers)) == [
            "Deployment/knative-eventing/mt-broker-filter",
            "Deployment/knative-eventing/mt-broker-ingress",
            "Namespace/knative-eventing",
            "Namespace/knative-serving",
            "Service/knative-serving/kourier",
        ]

    def test_no_field_has_two(self, installers):
        identity = {("apiVersion",), ("kind",), ("metadata", "name"), ("metadata", "namespace")}
        for name, versions in find_shared(installers).items():
            first, second = map(list_fields, versions.values())
            assert first & second <= identity, name

    def test_overrides_name_released_containers(self, installers):
        released = {
            manifest["metadata"]["name"]: manifest["spec"]["template"]["spec"]["containers"][0]["name"]
            for part in ("serving", "eventing", "kourier")
            for manifest in installers[part]
            if manifest["kind"] in ("Deployment", "StatefulSet")
        }
        for part in ("serving", "eventing"):
            (knative,) = installers[f"platform-backing-knative-{part}"]
            for workload in knative["spec"]["workloads"]:
                container = released[workload["name"]]
                overrides = (*workload.get("resources", ()), *workload.get("env", ()))
                assert all(item["container"] == container for item in overrides)


def test_releases_that_share_a_service_account_have_one_minor_version():
    pins = [
        INSTALLABLE[key].release.removeprefix("knative-") for key in (KNATIVE_OPERATOR, EVENTING_RABBITMQ)
    ]
    eventing = load_releases()[PINNED_VERSION]["eventing"].version

    assert {parse_minor(version) for version in pins} == {parse_minor(eventing)}
