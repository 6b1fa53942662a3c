"""Fixtures that run `kn-lambda env up` on an empty cluster with a node. Each delivery mode needs its own run.

The installation differs from a user's only where this machine cannot run it:

- Images, release files and Python packages come from mirrors (`mirror_keys`). The images are built from the
  makers' sources, or from Debian's packages. RabbitMQ's cluster operator is an older release.
- Requests are reduced, and scans are off (`SMALL_MACHINE`). The operators' containers have no limits,
  liveness probes or leader election (`manifests.shrink`).
- The capacity check is told that the cluster adds nodes, because it counts Knative's published requests.
- Kourier, cert-manager's controllers and RabbitMQ's startup probe are stand-ins.
"""

import contextlib
import shutil
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path

import pytest

from components.manifests.service_image import BASE_IMAGE
from tests.cluster.server import Server
from tests.infrastructure import cluster, control_plane, node, policies
from tests.infrastructure.isolation import isolate_network
from tests.infrastructure.layout import HOST_IP, REGISTRY, Layout
from tests.knative import cert_manager, kaniko, programs, rabbitmq
from tests.knative.conftest import conda_prefix, prerequisites, pytest_itemcollected, server  # noqa: F401
from tests.knative.installer import Installer
from tests.knative_install import mirrors
from tests.knative_install.fleet import CALLBACK_KEYS, QUEUE_PROXY_KEYS
from tests.knative_install.workstation import Workstation
from tests.node import servers
from tests.node.images import ROOT, RUN_PREFIX, Builder, provide_python_archive
from tests.node.public_packages import download_wheels
from tests.support.registries import serving

MIRROR = f"{REGISTRY}/{RUN_PREFIX}"
DURABLE_SDK = f"aws-durable-execution-sdk-python=={version('aws-durable-execution-sdk-python')}\n"
SMALL_MACHINE = {
    "scanImage": "none",
    "operatorsRequestsMillicores": "20",
    "buildRequestsMillicores": "100",
    "buildRequestsMib": "256",
    "serviceRequestsMillicores": "100",
}


@contextlib.contextmanager
def start_offline_cluster() -> Iterator[Layout]:
    """Replace the test cluster with an empty one that has no route to anything else. Downloads come first."""
    layout = Layout.from_environment()
    for part in (control_plane, node, policies):
        part.prepare(layout)
    Installer(layout)  # provides kubectl
    mirrors.build_programs()
    for module in (programs.OPERATOR, programs.CLUSTER_OPERATOR, programs.TOPOLOGY_OPERATOR, kaniko.KANIKO):
        module.download()  # A cache may have its program without its manifests.
    provide_python_archive()
    rabbitmq.provide_server_archive()
    cluster.down(layout)
    with isolate_network():
        try:
            cluster.up(layout, with_policies=True)
            yield layout
        finally:
            cluster.down(layout)


@pytest.fixture(scope="session")
def layout(conda_prefix: Path, wheels: dict[str, bytes], workstation: Workstation) -> Iterator[Layout]:  # noqa: F811
    mirrors.build_storage()
    mirrors.read_debian_tools()
    with start_offline_cluster() as layout:
        yield layout


@pytest.fixture(scope="session")
def python_image(layout: Layout, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Debian's Python, in the mirror as the base image of the control plane and of functions."""
    folder = tmp_path_factory.mktemp("images")
    builder = Builder(folder, REGISTRY)
    name, _, tag = BASE_IMAGE.rpartition(":")
    yield builder.push_base(name, tag, "3.14-slim")
    builder.delete_pushed()
    shutil.rmtree(folder)


@pytest.fixture(scope="session")
def empty_cluster(
    layout: Layout,
    server: Server,  # noqa: F811
    conda_prefix: Path,  # noqa: F811
    python_image: str,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Server]:
    """A cluster with only DNS and a default StorageClass, which has one volume for each claim."""
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    objects = [
        {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": "tests", "annotations": default},
            "provisioner": "kubernetes.io/no-provisioner",
        },
        *(_define_volume(tmp_path_factory.mktemp("volume")) for _ in range(3)),
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": "cluster-autoscaler-status", "namespace": "kube-system"},
        },
    ]
    Installer(layout).apply(objects)
    with servers.resolving(server, python_image, conda_prefix), cert_manager.issuing(server):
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
def wheels(tmp_path_factory: pytest.TempPathFactory) -> dict[str, bytes]:
    """The files of a package index for the control plane and for durable functions."""
    sdk = tmp_path_factory.mktemp("requirements") / "sdk.txt"
    sdk.write_text(DURABLE_SDK)
    return download_wheels(sdk, tmp_path_factory.mktemp("wheels")) | download_wheels(
        ROOT / "requirements" / "service.txt", tmp_path_factory.mktemp("wheels"), "--no-deps"
    )


@pytest.fixture(scope="session")
def mirror_keys(
    layout: Layout,
    python_image: str,
    wheels: dict[str, bytes],
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[dict[str, str]]:
    """The stack keys that replace GitHub, the image registries and PyPI."""
    installer, releases = Installer(layout, MIRROR), tmp_path_factory.mktemp("releases")
    mirrors.write_release_files(installer, releases, python_image)
    mirrors.import_images(installer)
    with serving(tmp_path_factory.mktemp("packages"), HOST_IP) as registries:
        registries.files |= {path.lower(): data for path, data in wheels.items()}
        yield {
            "operatorsMirror": str(releases),
            "imageMirror": MIRROR,
            "registryInsecureHosts": REGISTRY,
            "buildPythonIndexUrl": registries.mirror("python"),
        }


@pytest.fixture(scope="session")
def workstation(prerequisites: None, tmp_path_factory: pytest.TempPathFactory) -> Workstation:  # noqa: F811
    return Workstation(tmp_path_factory.mktemp("home"), Layout.from_environment().kubeconfig)


@pytest.fixture(scope="session")
def chosen_keys() -> dict[str, str]:
    return {"eventingDelivery": "amqp", **CALLBACK_KEYS, **QUEUE_PROXY_KEYS}


@pytest.fixture(scope="session")
def installation(
    workstation: Workstation, empty_cluster: Server, mirror_keys: dict[str, str], chosen_keys: dict[str, str]
) -> Iterator[str]:
    """The output of the first `env up`. Afterwards, `env destroy` must leave only the stores' volumes."""
    mirrors.import_store_images(Installer(Layout.from_environment(), MIRROR))
    yield workstation.install(SMALL_MACHINE | mirror_keys | chosen_keys)
    workstation.run("env", "destroy", "--yes")
    claims = empty_cluster.call("/api/v1/persistentvolumeclaims")["items"]
    assert sorted(claim["metadata"]["name"] for claim in claims) == ["registry", "storage"]
    assert not empty_cluster.call("/apis/apps/v1/deployments")["items"]
