"""The table of connections, tried by pods with the labels of the platform's parts. Policies are enforced."""

import json
import uuid
from collections.abc import Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from components.manifests import function_connections
from components.manifests.function_connections import Connection
from components.manifests.metadata import function_labels
from components.manifests.network_policies import network_policies
from tests.cluster.server import Refused, Server, eventually
from tests.components.manifests import test_network_policies as table
from tests.components.netpol import OURS, Address, Pod, network_args
from tests.node.images import Images

pytestmark = pytest.mark.timeout(450)

PODS = {
    **table.PODS,
    "connected": Pod(
        OURS, function_labels("tp", "c", "function") | function_connections.labels(["orders-db"])
    ),
    "database": Pod("data", {"app": "postgres"}),
}
OPEN = [*table.ALLOWED, ("connected", "database", 5432)]
CLOSED = [*table.DENIED, ("function", "database", 5432), ("connected", "database", 8080)]
NO_PODS = {"dns", *(name for name, each in PODS.items() if isinstance(each, Address))}
"""Places that are no pods of this test."""


def of_pods(rows: list[tuple[str, str, int]]) -> list[tuple[str, str, int]]:
    return [row for row in rows if not NO_PODS & {*row[:2]}]


@pytest.fixture
def spaces(server: Server) -> Iterator[Mapping[str, str]]:
    """Namespaces of this test's own, by those that the table has."""
    run = uuid.uuid4().hex[:6]
    found = {PODS[name].namespace: "" for row in of_pods(OPEN + CLOSED) for name in row[:2]}
    made = {name: f"{name}-{run}" for name in found}
    try:
        for name in made.values():
            space = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
            server.call("/api/v1/namespaces", space)
        yield made
    finally:
        for name in made.values():
            server.delete(f"/api/v1/namespaces/{name}")


def test_pods_reach_each_other_as_the_table_says(
    server: Server, images: Images, spaces: Mapping[str, str]
) -> None:
    database = Connection(name="orders-db", port=5432, service=(spaces["data"], "postgres"))
    args = network_args(
        namespace=spaces[OURS],
        rabbitmq_namespace=spaces["rabbitmq-dev"],
        serving_namespace=spaces["knative-serving"],
        eventing_namespace=spaces["knative-eventing"],
        ingress_namespace=spaces["kourier-system"],
        monitoring_namespace=spaces["monitoring"],
        notifi_namespace=spaces["notifi"],
        connections=(database,),
    )
    behind = {"orders-db": {"labels": PODS["database"].labels, "port": 5432}}
    for policy in network_policies(args, behind).values():
        server.call(f"/apis/networking.k8s.io/v1/namespaces/{args.namespace}/networkpolicies", policy)

    wrong = tried(server, images.base, spaces)

    if all(any(said.endswith("is open") for said in wrong[source]) for source, *_ in of_pods(CLOSED)):
        pytest.skip(
            "nothing enforces policies here; start it with ../shared/cluster/cluster up --node --policies"
        )
    assert {name: said for name, said in wrong.items() if said} == {}


def tried(server: Server, image: str, spaces: Mapping[str, str]) -> dict[str, list[str]]:
    """Return what is not as the table says, by the pod that tried it."""
    rows = {"open": of_pods(OPEN), "closed": of_pods(CLOSED)}
    names = sorted({name for each in rows.values() for row in each for name in row[:2]})
    listens = {
        name: sorted({port for each in rows.values() for _, target, port in each if target == name})
        for name in names
    }
    # Services have addresses before there are pods.
    hosts = {name: address(server, name, spaces, listens[name]) for name in names if listens[name]}
    for name in names:
        own = {
            kind: [(target, hosts[target], port) for source, target, port in each if source == name]
            for kind, each in rows.items()
        }
        made = pod(name, image, {**own, "listens": listens[name]}, spaces)
        server.call(f"/api/v1/namespaces/{made['metadata']['namespace']}/pods", made)

    def said(name: str) -> Any:
        path = f"/api/v1/namespaces/{spaces[PODS[name].namespace]}/pods/{slug(name)}/log"
        try:
            return server.call(path)
        except (Refused, ValueError):  # it does not run yet, or has said nothing
            return None

    return {name: eventually(partial(said, name), seconds=300)["wrong"] for name in names}


def slug(name: str) -> str:
    return name.replace(" ", "-")


def address(server: Server, name: str, spaces: Mapping[str, str], ports: list[int]) -> str:
    """Make a Service for a pod, and return its address."""
    listed = [{"name": f"port-{port}", "port": port} for port in ports]
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": slug(name)},
        "spec": {"selector": {"tests/name": slug(name)}, "ports": listed},
    }
    made = server.call(f"/api/v1/namespaces/{spaces[PODS[name].namespace]}/services", service)
    return str(made["spec"]["clusterIP"])


def pod(name: str, image: str, tries: Mapping[str, Any], spaces: Mapping[str, str]) -> dict[str, Any]:
    code = Path(__file__).with_name("connecting.py").read_text()
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": slug(name),
            "namespace": spaces[PODS[name].namespace],
            "labels": {**PODS[name].labels, "tests/name": slug(name)},
        },
        "spec": {
            "automountServiceAccountToken": False,
            "enableServiceLinks": False,
            "terminationGracePeriodSeconds": 0,
            "securityContext": {"sysctls": [{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}]},
            "containers": [
                {
                    "name": "connecting",
                    "image": image,
                    "command": ["python", "-c", code],
                    "env": [{"name": "TRIED", "value": json.dumps(tries)}],
                    "resources": {"requests": {"cpu": "1m", "memory": "16Mi"}},
                }
            ],
        },
    }
