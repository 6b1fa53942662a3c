"""Fixtures for an empty cluster with a node, and for mirrors of everything that an installation downloads."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from components.manifests.service_image import BASE_IMAGE
from tests.cluster.server import Server
from tests.infrastructure.layout import HOST_IP, REGISTRY, Layout
from tests.knative.conftest import layout, pytest_itemcollected, server  # noqa: F401
from tests.knative.installer import Installer
from tests.knative_install import mirrors
from tests.node import servers
from tests.node.images import ROOT, RUN_PREFIX, Builder
from tests.node.public_packages import download_wheels
from tests.registries import serving

MIRROR = f"{REGISTRY}/{RUN_PREFIX}"


@pytest.fixture(scope="session")
def python_image(layout: Layout, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:  # noqa: F811
    """Debian's Python, in the mirror as the base image of the control plane and of functions."""
    folder = tmp_path_factory.mktemp("images")
    builder = Builder(folder, REGISTRY)
    name, _, tag = BASE_IMAGE.rpartition(":")
    yield builder.push_base(name, tag, "3.14-slim")
    builder.delete_pushed()
    shutil.rmtree(folder)


@pytest.fixture(scope="session")
def empty_cluster(
    layout: Layout,  # noqa: F811
    server: Server,  # noqa: F811
    python_image: str,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Server]:
    """A cluster with only DNS and a default StorageClass, which has one volume for each claim."""
    assert not server.call("/apis/apiextensions.k8s.io/v1/customresourcedefinitions")["items"], (
        "the test cluster has CRDs; run `make cluster-down` first"
    )
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    objects = [
        {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": "tests", "annotations": default},
            "provisioner": "kubernetes.io/no-provisioner",
        },
        *(_define_volume(tmp_path_factory.mktemp("volume")) for _ in range(3)),
    ]
    programs = tmp_path_factory.mktemp("conda") / "installed"
    servers.install(programs, "coredns")
    Installer(layout).apply(objects)
    with servers.resolving(server, python_image, programs):
        yield server


def _define_volume(folder: Path) -> dict:
    folder.chmod(0o777)  # the kubelet does not apply fsGroup to a hostPath
    spec = {
        "capacity": {"storage": "20Gi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "tests",
        "hostPath": {"path": str(folder)},
    }
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": folder.name}, "spec": spec}


@pytest.fixture(scope="session")
def mirror_keys(
    layout: Layout,  # noqa: F811
    python_image: str,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[dict[str, str]]:
    """The stack keys that replace GitHub, the image registries and PyPI."""
    installer, releases = Installer(layout, MIRROR), tmp_path_factory.mktemp("releases")
    mirrors.write_release_files(installer, releases, python_image)
    mirrors.import_images(installer)
    wheels = download_wheels(
        ROOT / "requirements" / "service.txt", tmp_path_factory.mktemp("wheels"), "--no-deps"
    )
    with serving(tmp_path_factory.mktemp("packages"), HOST_IP) as registries:
        registries.files |= {path.lower(): data for path, data in wheels.items()}
        yield {
            "operatorsMirror": str(releases),
            "imageMirror": MIRROR,
            "buildPythonIndexUrl": registries.mirror("python"),
        }
