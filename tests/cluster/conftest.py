"""Shared fixtures: a real API server and a namespace with only the platform's admission policies."""

import contextlib
import uuid
from collections.abc import Iterator
from pathlib import Path

import pulumi
import pytest
from pulumi_kubernetes.core.v1 import Namespace, ServiceAccount

from components.access import Access, AccessArgs
from components.admission import Admission, AdmissionArgs
from components.manifests.mesh import Mesh
from engine import Engine, FileBackend, StackRef
from engine.kubernetes import KubernetesProviders
from tests.cluster.pods import REGISTRIES, build_objects, changed, function_objects, relabelled
from tests.cluster.private_cluster import run_private_cluster
from tests.cluster.release_mirror import write_mirror
from tests.cluster.server import Server, rejection_message
from tests.support.waiting import eventually


@pytest.fixture(scope="session")
def server(real_kubeconfig: str, crds: None) -> Server:
    return Server(real_kubeconfig)


@pytest.fixture
def empty_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """An empty API server of this test's own, with stand-ins for a node and for the operators."""
    with run_private_cluster(tmp_path_factory.mktemp("cluster")) as server:
        yield server


@pytest.fixture
def operators_mirror(tmp_path: Path) -> Path:
    """A folder for `operatorsMirror`, with small release files of all operators."""
    return write_mirror(tmp_path / "mirror")


@pytest.fixture(scope="session")
def guarded(
    real_kubeconfig: str,
    server: Server,
    shared_providers: KubernetesProviders,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[str]:
    """Yield a randomly named namespace with service accounts and active admission policies."""
    engine = Engine(FileBackend(str(tmp_path_factory.mktemp("g"))), {"kubernetes": shared_providers})
    with guards(engine, real_kubeconfig, server) as namespace:
        yield namespace


@contextlib.contextmanager
def guards(
    engine: Engine,
    real_kubeconfig: str,
    server: Server,
    mesh: Mesh | None = None,
    *,
    function_roles: bool = False,
) -> Iterator[str]:
    """Create a namespace with admission policies, optionally for a service mesh or for IAM roles."""
    namespace = f"guarded-{uuid.uuid4().hex[:8]}"
    stack, config = StackRef("guards", namespace), {"kubernetes:kubeconfig": real_kubeconfig}

    def program() -> None:
        manifest = Namespace("namespace", metadata={"name": namespace})
        after = pulumi.ResourceOptions(depends_on=[manifest])
        Access("access", AccessArgs(namespace=manifest.metadata["name"]), after)
        ServiceAccount(
            "function", metadata={"name": "lambda-tp-p", "namespace": manifest.metadata["name"]}, opts=after
        )
        wanted = AdmissionArgs(
            namespace=namespace, allowed_registries=REGISTRIES, mesh=mesh, function_roles=function_roles
        )
        Admission("admission", wanted, after)

    engine.up(stack, program, config=config)
    server.wait_for_default_account(namespace)
    token = server.token(namespace, "knative-lambda-builder")
    for component, manifest in (
        ("function", function_objects(namespace)[1]),
        ("build", build_objects(namespace)[1]),
    ):
        bad = changed(manifest, lambda spec: spec.update(hostPID=True))
        eventually(
            lambda bad=bad, component=component: (
                f"{component} pod: host namespaces" in rejection_message(server, bad)
            )
        )
    wrong = relabelled(build_objects(namespace)[0], "none-of-ours")
    eventually(lambda: "object: pods labelled" in rejection_message(server, wrong, token))
    try:
        yield namespace
    finally:
        engine.destroy(stack, config=config)
