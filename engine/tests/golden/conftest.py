"""Clusters for golden stacks: a real API server and the emulator's."""

import contextlib
import json
import secrets
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import pytest

from engine.kubernetes import KubernetesProviders
from engine.tests.golden.golden_stack import GoldenStack, recorded
from engine.tests.golden.program import to_namespace
from kn_common.kubernetes_client.rest import Client
from local.emulator.apiserver import kinds
from tests.emulator.apiserver.server_thread import local_server


@dataclass
class Cluster:
    """An API server to put golden stacks on. `only` are the parts that it has kinds for, all if empty."""

    kubeconfig: str
    client: Client
    providers: KubernetesProviders
    only: tuple[str, ...] = ()


MakeSite = Callable[[], GoldenStack]


@pytest.fixture(autouse=True)
def quick_keys() -> None:
    """Keeps Pulumi's real key derivation, which is needed to decrypt the recorded states."""


@pytest.fixture(scope="session")
def real_cluster(real_kubeconfig: str, shared_providers: KubernetesProviders, crds: None) -> Cluster:
    return Cluster(real_kubeconfig, _client(shared_providers, real_kubeconfig), shared_providers)


@pytest.fixture(scope="session")
def local_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    path, providers = tmp_path_factory.mktemp("local") / "kubeconfig", KubernetesProviders()
    with local_server() as running:
        path.write_text(json.dumps(running.server.kubeconfig()))
        yield Cluster(str(path), _client(providers, str(path)), providers, _local_parts())
        providers.close()


@pytest.fixture(
    scope="module",
    params=[pytest.param("real_cluster", marks=pytest.mark.cluster), "local_cluster"],
)
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Each API server in turn, with $KUBECONFIG pointing to it."""
    selected: Cluster = request.getfixturevalue(request.param)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", selected.kubeconfig)
        yield selected


@pytest.fixture(scope="module")
def make_site(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[MakeSite]:
    """Creates golden stacks, each in its own namespace, and deletes them afterwards."""
    with contextlib.ExitStack() as stack:

        def make() -> GoldenStack:
            folder, namespace = tmp_path_factory.mktemp("golden"), f"golden-{secrets.token_hex(4)}"
            site = GoldenStack(folder, cluster.client, cluster.providers, namespace, cluster.only)
            stack.callback(site.clear)
            other = {"metadata": {"name": to_namespace("default", namespace)}}
            cluster.client.create("/api/v1/namespaces", {"apiVersion": "v1", "kind": "Namespace", **other})
            return site

        yield make


def _client(providers: KubernetesProviders, kubeconfig: str) -> Client:
    provider = providers()
    provider.configure({"kubeconfig": kubeconfig})
    return provider._addressing.cluster().client


def _local_parts() -> tuple[str, ...]:
    """Return the parts whose kinds the local API server has."""
    return tuple(
        item["urn"].split("::")[-1] for item in recorded("created") if kinds.kind_of(item["outputs"])
    )
