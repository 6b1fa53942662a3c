"""An empty API server for one test, for tests that install operators or other cluster-wide objects."""

import contextlib
import functools
import os
from collections.abc import Iterator
from pathlib import Path

from kn_common.kubernetes_client.kubeconfig import Source, connect
from kn_common.kubernetes_client.rest import Client
from tests.cluster.server import Server
from tests.cluster.stand_ins import run_stand_ins
from tests.infrastructure import control_plane
from tests.infrastructure.layout import Layout
from tests.infrastructure.processes import Supervisor
from tests.support.loopback import own_address

_API_PORT = 6444
"""Not the port of the test cluster, whose API server binds all addresses."""
_CONTROLLER_FLAGS = (
    "--controllers=*,-node-lifecycle-controller",  # The stand-in node sends no heartbeats.
    "--kube-api-qps=1000",  # Deleting a namespace takes a request for each kind.
    "--kube-api-burst=1000",
    "--resource-quota-sync-period=5s",  # The stand-ins are ready before the controller discovers their kinds.
)


@contextlib.contextmanager
def run_private_cluster(folder: Path) -> Iterator[Server]:
    """Run a control plane with the stand-ins."""
    with run_control_plane(folder) as kubeconfig:
        source = Source(kubeconfig=kubeconfig)
        with contextlib.closing(Client(functools.partial(connect, source))) as client, run_stand_ins(client):
            yield Server(kubeconfig)


@contextlib.contextmanager
def run_control_plane(folder: Path) -> Iterator[str]:
    """Run etcd, an API server and the controller manager on a new loopback address. Yield the kubeconfig.

    It shares only the cached programs with the test cluster.
    """
    shared = Layout.from_environment()
    control_plane.prepare(shared)
    with own_address(_API_PORT, *shared.etcd_ports) as (host, (api_port, client_port, peer_port)):
        layout = Layout(folder, api_port, (client_port, peer_port), bind_address=host, host=host)
        layout.bin.symlink_to(shared.bin)
        supervisor = Supervisor(layout.run)
        try:
            control_plane.start(layout, supervisor, *_CONTROLLER_FLAGS)
            yield str(layout.kubeconfig)
        finally:
            for name in reversed(control_plane.COMPONENTS):
                if process := supervisor.find(name):
                    process.stop(grace_seconds=0)
                    os.waitpid(process.pid, 0)
