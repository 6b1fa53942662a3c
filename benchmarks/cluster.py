"""Finds the cluster for a benchmark: KUBECONFIG, or else the test cluster."""

import contextlib
import functools
import secrets
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from engine.kubernetes.yaml.manifests import decode
from kn_common.kubernetes_client.kubeconfig import Source, connect
from kn_common.kubernetes_client.rest import Client, NotFound
from tests.infrastructure.commands import SetupError
from tests.infrastructure.kubeconfig import NO_CLUSTER, find_kubeconfig
from tests.support import external_data
from tests.support.waiting import eventually

_NEEDED: Final = {"services.serving.knative.dev", "triggers.eventing.knative.dev"}
_DEFINITIONS: Final = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_NAMESPACES: Final = "/api/v1/namespaces"


@dataclass(frozen=True)
class Cluster:
    """A cluster with the operators' CRDs, and a namespace for one benchmark."""

    kubeconfig: str
    namespace: str
    client: Client


@contextlib.contextmanager
def cluster(*, serving: bool = False) -> Iterator[Cluster]:
    """Create a temporary namespace. Exit if there is no cluster or `serving` is not available."""
    path, namespace = _require_kubeconfig(), f"bench-{secrets.token_hex(4)}"
    with contextlib.closing(Client(functools.partial(connect, Source(kubeconfig=path)))) as client:
        try:
            if serving:
                client.get("/apis/apps/v1/namespaces/knative-serving/deployments/activator")
        except NotFound:
            raise SystemExit("the cluster has no Knative Serving; install it, or name another one") from None
        install_definitions(client)
        client.create(_NAMESPACES, {"metadata": {"name": namespace}})
        try:
            yield Cluster(path, namespace, client)
        finally:
            client.delete(f"{_NAMESPACES}/{namespace}", {})


def _require_kubeconfig() -> str:
    try:
        path = find_kubeconfig()
    except SetupError as error:
        raise SystemExit(str(error)) from None
    if not path:
        raise SystemExit(NO_CLUSTER)
    return path


def install_definitions(client: Client) -> None:
    """Install missing CRDs from the test data, if there is any. They are not removed afterwards."""
    present = {item["metadata"]["name"] for item in client.list(_DEFINITIONS)["items"]}
    folder = external_data.find(external_data.CRDS)
    for source in sorted(folder.glob("*.yaml")) if folder else ():
        (document,) = decode(source.read_text())
        if (name := document["metadata"]["name"]) not in present:
            client.create(_DEFINITIONS, document)
            eventually(functools.partial(_is_established, client, name))
            present.add(name)
    if missing := _NEEDED - present:
        names = " and ".join(sorted(missing))
        raise SystemExit(f"the cluster does not know {names}: install Knative on it, or run `make test-data`")


def _is_established(client: Client, name: str) -> bool:
    conditions = client.get(f"{_DEFINITIONS}/{name}")["status"]["conditions"] or []  # null at first
    return any(item["type"] == "Established" and item["status"] == "True" for item in conditions)
