"""Tests the table of allowed connections with real pods and enforced network policies."""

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
from tests.cluster.server import RequestRejected, Server
from tests.components.manifests import test_network_policies as table
from tests.components.netpol import OURS, Address, Pod, network_args
from tests.node.images import Images
from tests.support.waiting import eventually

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
"""Endpoints that are not pods of this test."""


def of_pods(rows: list[tuple[str, str, int]]) -> list[tuple[str, str, int]]:
    return [row for row in rows if not NO_PODS & {*row[:2]}]


@pytest.fixture
def spaces(server: Server) -> Iterator[Mapping[str, str]]:
    """This test's namespaces, by their names in the table."""
    run = uuid.uuid4().hex[:6]
    needed = {PODS[name].namespace: "" for row in of_pods(OPEN + CLOSED) for name in row[:2]}
    namespaces = {name: f"{name}-{run}" for name in needed}
    try:
        for name in namespaces.values():
            server.create_namespace(name)
        yield namespaces
    finally:
        for name in namespaces.values():
            server.delete(f"/api/v1/namespaces/{name}")


def test_policies_match_connection_table(server: Server, images: Images, spaces: Mapping[str, str]) -> None:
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

    wrong = probe_connections(server, images.base, spaces)

    if all(any(problem.endswith("is open") for problem in wrong[source]) for source, *_ in of_pods(CLOSED)):
        pytest.skip("the cluster does not enforce NetworkPolicies; run `make cluster-up NODE=1`")
    assert {name: problems for name, problems in wrong.items() if problems} == {}


def probe_connections(server: Server, image: str, spaces: Mapping[str, str]) -> dict[str, list[str]]:
    """Return the mismatches with the table, by source pod."""
    rows = {"open": of_pods(OPEN), "closed": of_pods(CLOSED)}
    names = sorted({name for table_rows in rows.values() for row in table_rows for name in row[:2]})
    listens = {
        name: sorted(
            {port for table_rows in rows.values() for _, target, port in table_rows if target == name}
        )
        for name in names
    }
    # Services have addresses before there are pods.
    hosts = {name: create_service(server, name, spaces, listens[name]) for name in names if listens[name]}
    for name in names:
        targets = {
            kind: [(target, hosts[target], port) for source, target, port in table_rows if source == name]
            for kind, table_rows in rows.items()
        }
        manifest = pod(name, image, {**targets, "listens": listens[name]}, spaces)
        server.call(f"/api/v1/namespaces/{manifest['metadata']['namespace']}/pods", manifest)

    def read_report(name: str) -> Any:
        path = f"/api/v1/namespaces/{spaces[PODS[name].namespace]}/pods/{slug(name)}/log"
        try:
            return server.call(path)
        except (RequestRejected, ValueError):  # it is not running yet, or has no output
            return None

    return {name: eventually(partial(read_report, name), seconds=300)["wrong"] for name in names}


def slug(name: str) -> str:
    return name.replace(" ", "-")


def create_service(server: Server, name: str, spaces: Mapping[str, str], ports: list[int]) -> str:
    """Make a Service for a pod, and return its address."""
    listed = [{"name": f"port-{port}", "port": port} for port in ports]
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": slug(name)},
        "spec": {"selector": {"tests/name": slug(name)}, "ports": listed},
    }
    created = server.call(f"/api/v1/namespaces/{spaces[PODS[name].namespace]}/services", service)
    return str(created["spec"]["clusterIP"])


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
