"""Provides Knative Serving for `make bench-serving`, on the test cluster if no other cluster has it."""

import contextlib
import functools
import os
from collections.abc import Iterator
from pathlib import Path

from components.manifests.knative import PROBE_MILLISECONDS
from kn_common.kubernetes_client.kubeconfig import Source, connect
from kn_common.kubernetes_client.rest import Client
from tests.cluster.server import Server
from tests.infrastructure import cluster
from tests.infrastructure.commands import require_program
from tests.infrastructure.kubeconfig import find_kubeconfig
from tests.infrastructure.layout import Layout
from tests.knative import gateway, serving
from tests.knative.installer import Installer
from tests.node import servers
from tests.node.images import Builder

ACTIVATOR = f"/apis/apps/v1/namespaces/{serving.NAMESPACE}/deployments/activator"


@contextlib.contextmanager
def provide_serving(builder: Builder, folder: Path) -> Iterator[Client]:
    """Yield a client of a cluster with Knative Serving. A cluster that this starts is removed afterwards.

    Raises SetupError.
    """
    with contextlib.ExitStack() as cleanup:
        kubeconfig = find_kubeconfig()
        if kubeconfig is None:
            layout = Layout.from_environment()
            require_program("micromamba", "install a cluster DNS")
            cleanup.callback(cluster.down, layout)
            cluster.up(layout, with_node=True)
            servers.install(folder / "conda", "coredns")
            image = builder.push_base("tests/base", "1")
            cleanup.enter_context(install_serving(layout, image, folder / "conda"))
            kubeconfig = str(layout.kubeconfig)
        elif not Server(kubeconfig).exists(ACTIVATOR):
            remedy = "unset KUBECONFIG" if os.environ.get("KUBECONFIG") else "run `make cluster-down`"
            raise SystemExit(f"the cluster has no Knative Serving; install it, or {remedy} to get a new one")
        cleanup.callback(builder.delete_pushed)
        client = Client(functools.partial(connect, Source(kubeconfig=kubeconfig)))
        yield cleanup.enter_context(contextlib.closing(client))


@contextlib.contextmanager
def install_serving(layout: Layout, python_image: str, conda: Path) -> Iterator[None]:
    """Install Serving as for a new stack, with a cluster DNS and the stand-in for its gateway."""
    installer = Installer(layout)
    with servers.resolving(Server(str(layout.kubeconfig)), python_image, conda):
        serving.install(installer, issuer="")
        # In an environment, Knative's operator sets this variable.
        scope, variable = f"--namespace={serving.NAMESPACE}", f"PROBE_FREQUENCY={PROBE_MILLISECONDS}ms"
        installer.kubectl("set", "env", "deployment/activator", scope, variable)
        gateway.install(installer, python_image)
        installer.wait_for_deployments(serving.NAMESPACE)
        yield
