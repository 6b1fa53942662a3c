"""Tests that a public function gets its address and admits only the gateway's pods."""

import json
import uuid
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from components.manifests.containers import resources, restricted
from components.manifests.knative import GATEWAY_LABELS
from tests.cluster.server import RequestRejected, Server
from tests.node.conftest import Make
from tests.node.images import Images
from tests.support.waiting import eventually

SERVING = "/apis/serving.knative.dev/v1/namespaces/{}/services"
MAPPINGS = "/apis/serving.knative.dev/v1beta1/namespaces/{}/domainmappings"
QUEUE_PROXY, WRAPPER = 8012, 8080
CALLERS = {
    "gateway": ("ingress", GATEWAY_LABELS["kourier"], [QUEUE_PROXY], [WRAPPER]),
    "its-neighbour": ("ingress", {"app": "solver"}, [], [QUEUE_PROXY, WRAPPER]),
    "its-double": ("other", GATEWAY_LABELS["kourier"], [], [QUEUE_PROXY, WRAPPER]),
}
"""Each with its namespace and labels, the function's ports that are open to it, and those that are closed."""


@pytest.fixture
def spaces(server: Server) -> Iterator[Mapping[str, str]]:
    namespaces = {name: f"{name}-{uuid.uuid4().hex[:6]}" for name in ("ingress", "other")}
    try:
        for name in namespaces.values():
            server.create_namespace(name)
        yield namespaces
    finally:
        for name in namespaces.values():
            server.delete(f"/api/v1/namespaces/{name}")


def test_only_gateway_reaches_public_function(
    make: Make, server: Server, images: Images, spaces: Mapping[str, str]
) -> None:
    def start(space: str, name: str, labels: Mapping[str, str], **tries: Any) -> str:
        server.call(pods := f"/api/v1/namespaces/{space}/pods", pod(name, labels, images.base, tries))
        return f"{pods}/{name}"

    def read_mismatches(path: str) -> list[str]:
        def read_report() -> Any:
            with suppress(RequestRejected, ValueError):  # it is not running yet, or has no output
                return server.call(f"{path}/log")

        return list(eventually(read_report, seconds=120)["wrong"])

    with make(functionDomain="fn.example.com", ingressNamespace=spaces["ingress"]) as environment:
        source = {"type": "inline", "inline": {"code": "def handler(event):\n    return {}\n"}}
        data = {
            "metadata": {"namespace": "acme", "name": "shop"},
            "spec": {"source": source, "runtime": {"language": "python"}, "http": {"public": True}},
        }
        name = environment.command("command.function.deploy", "shop", data)["service_name"]
        eventually(lambda: environment.read("/functions/acme/shop").get("public_url"), seconds=180)
        assert environment.get(f"{MAPPINGS}/acme-shop.fn.example.com")["spec"]["ref"]["name"] == name
        assert environment.read("/functions/acme/shop")["public_url"] == "https://acme-shop.fn.example.com"

        labels = environment.get(f"{SERVING}/{name}")["spec"]["template"]["metadata"]["labels"]
        function = start(environment.namespace, "function", labels, listens=[QUEUE_PROXY, WRAPPER])
        read_mismatches(function)
        host = eventually(lambda: server.call(function)["status"].get("podIP"))
        started = {
            caller: start(
                spaces[space],
                caller,
                caller_labels,
                open=[("function", host, port) for port in opened],
                closed=[("function", host, port) for port in closed],
            )
            for caller, (space, caller_labels, opened, closed) in CALLERS.items()
        }
        mismatches = {caller: read_mismatches(path) for caller, path in started.items()}

    if all(len(mismatches[caller]) == len(closed) for caller, (*_, closed) in CALLERS.items()):
        pytest.skip("nothing enforces policies in this cluster")
    assert mismatches == {caller: [] for caller in CALLERS}


def pod(name: str, labels: Mapping[str, str], image: str, tries: Mapping[str, Any]) -> dict[str, Any]:
    container = {
        "name": "connecting",
        "image": image,
        "command": ["python", "-c", Path(__file__).with_name("connecting.py").read_text()],
        "env": [{"name": "TRIED", "value": json.dumps({"listens": [], "open": [], "closed": [], **tries})}],
        "resources": resources(("10m", "64Mi"), ("500m", "128Mi")),
        "securityContext": restricted(),
    }
    spec = {
        "automountServiceAccountToken": False,
        "terminationGracePeriodSeconds": 0,
        "containers": [container],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec}
