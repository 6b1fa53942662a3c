"""A node with Knative Serving and RabbitMQ's operators, in a network namespace without a route outside."""

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from benchmarks.serving_cluster import install_serving
from tests.cluster.server import Server
from tests.infrastructure import cluster, control_plane, debian, node, policies
from tests.infrastructure.commands import require_program, require_root
from tests.infrastructure.isolation import isolate_network
from tests.infrastructure.layout import HOST_IP, REGISTRY, Layout
from tests.knative import gateway_server, programs, rabbitmq, serving
from tests.knative.installer import Installer
from tests.node import servers
from tests.node.images import TOOLS, Builder, Images, provide_python_archive
from tests.node.public_packages import download_wheels
from tests.support import registries


@dataclass(frozen=True)
class Cluster:
    """What an environment needs from its cluster."""

    server: Server
    installer: Installer
    images: Mapping[str, Images]
    """By the name of a release."""
    minio: Path


@contextlib.contextmanager
def start_cluster(folder: Path, sources: Mapping[str, Path]) -> Iterator[Cluster]:
    """Replace the test cluster, and build the images of each release's source. Raises SetupError."""
    layout, conda = Layout.from_environment(), folder / "conda"
    _download_programs(layout, conda)
    wheels = {
        name: download_wheels(source / "requirements" / "service.txt", folder / f"wheels-{name}", "--no-deps")
        for name, source in sources.items()
    }
    installer = Installer(layout)
    cluster.down(layout)
    with isolate_network(), contextlib.ExitStack() as cleanup:
        cleanup.callback(cluster.down, layout)
        cluster.up(layout, with_policies=True)
        images = {name: _build_images(folder, name, sources[name], wheels[name]) for name in sources}
        base_image = next(iter(images.values())).base
        cleanup.enter_context(install_serving(layout, base_image, conda))
        scope, variable = f"--namespace={serving.NAMESPACE}", f"{gateway_server.KEEP_CONNECTIONS}=true"
        installer.kubectl("set", "env", "deployment/gateway", scope, variable)
        rabbitmq.install(installer)
        for namespace in (serving.NAMESPACE, rabbitmq.NAMESPACE):
            installer.wait_for_deployments(namespace)
        yield Cluster(Server(str(layout.kubeconfig)), installer, images, conda / "bin" / "minio")


def _download_programs(layout: Layout, conda: Path) -> None:
    require_root("run a node")
    for program in ("go", "micromamba"):
        require_program(program, "run Knative")
    debian.install({tool: tool for tool in TOOLS})
    for part in (control_plane, node, policies):
        part.prepare(layout)
    provide_python_archive()
    rabbitmq.provide_server_archive()
    servers.install(conda, "coredns", "minio-server")
    serving.build_programs()
    for module in (programs.CLUSTER_OPERATOR, programs.TOPOLOGY_OPERATOR):
        module.download()
        programs.build(module, "cmd", rabbitmq.name_operator(module))


def _build_images(folder: Path, name: str, source: Path, wheels: Mapping[str, bytes]) -> Images:
    (store := folder / f"images-{name}").mkdir()
    with registries.serving(store, HOST_IP) as index:
        index.files |= {path.lower(): data for path, data in wheels.items()}
        arguments = {"PIP_INDEX_URL": index.mirror("python"), "PIP_TRUSTED_HOST": HOST_IP}
        return Builder(store, REGISTRY).build_release(name, source, arguments)
