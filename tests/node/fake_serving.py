"""A substitute for Knative Serving that gives each function a pod, a Service and a status."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from components.manifests.metadata import platform_labels
from components.manifests.observability.monitors import FUNCTION_PORT
from tests.cluster.server import RequestRejected
from tests.node.environment import Environment, is_ready

SERVICES = "/apis/serving.knative.dev/v1/namespaces/{}/services"
ACTIVATOR = "/apis/apps/v1/namespaces/knative-serving/deployments/activator"
_REVISION = "serving.knative.dev/revision"
_SERVICE = "serving.knative.dev/service"
_CONDITIONS = ("ConfigurationsReady", "RoutesReady", "Ready")


@contextmanager
def serving(environment: Environment, *, drain_seconds: float = 0) -> Iterator[None]:
    """Serve functions until the end of the block, each by one pod of its newest revision.

    A replaced pod keeps serving for `drain_seconds`, as Knative's queue-proxy does. A test that invokes a
    function during a rollout needs that, because kube-proxy updates the routes only after a delay.
    """
    if environment.server.exists(ACTIVATOR):
        yield
        return
    ended = threading.Event()

    def reconcile() -> None:
        while not ended.wait(0.5):
            with suppress(RequestRejected, OSError):  # deleted meanwhile, or a busy API server
                for service in environment.get(SERVICES)["items"]:
                    if not _is_up(service):
                        _bring_up(environment, service, drain_seconds)

    _allow_direct_traffic(environment)
    thread = threading.Thread(target=reconcile)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
        for pod in environment.pods("function"):
            # The pod of a replaced revision can disappear at any moment.
            if _REVISION in pod["metadata"]["labels"] and "deletionTimestamp" not in pod["metadata"]:
                environment.server.delete(environment.path_of_pod(pod["metadata"]["name"]))


def _allow_direct_traffic(environment: Environment) -> None:
    """Let the control plane reach functions without a gateway."""
    ends = {"key": "app.kubernetes.io/component", "operator": "In", "values": ["service", "function"]}
    ports = [{"port": 8080}]
    peers = {end: [{"podSelector": {"matchLabels": platform_labels(end)}}] for end in ends["values"]}
    policy = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "no-gateway", "namespace": environment.namespace},
        "spec": {
            "podSelector": {"matchExpressions": [ends]},
            "ingress": [{"from": peers["service"], "ports": ports}],
            "egress": [{"to": peers["function"], "ports": ports}],
            "policyTypes": ["Ingress", "Egress"],
        },
    }
    environment.server.apply(policy, "tests")


def _is_up(service: dict[str, Any]) -> bool:
    return service.get("status", {}).get("latestReadyRevisionName") == _revision(service)


def _revision(service: dict[str, Any]) -> str:
    return "{name}-{generation:05}".format(**service["metadata"])


def _bring_up(environment: Environment, service: dict[str, Any], drain_seconds: float) -> None:
    """Start a revision's pod. Once it is ready, point the function's Service at it and update the status."""
    name, uid, revision = service["metadata"]["name"], service["metadata"]["uid"], _revision(service)
    owner = {"apiVersion": service["apiVersion"], "kind": "Service", "name": name, "uid": uid}
    pod_name = f"{revision}-deployment-{uid[:5]}"
    pods = {pod["metadata"]["name"]: pod for pod in environment.pods("function")}
    if pod_name not in pods:
        template = service["spec"]["template"]
        (container,) = template["spec"]["containers"]
        container["ports"][0]["name"] = FUNCTION_PORT
        container["env"].append({"name": "K_REVISION", "value": revision})
        container["terminationMessagePolicy"] = "FallbackToLogsOnError"
        environment.start(pod_name, template, **{_REVISION: revision, _SERVICE: name})
        environment.server.merge(
            environment.path_of_pod(pod_name), {"metadata": {"ownerReferences": [owner]}}
        )
        _set_status(environment, service, "Unknown")
    elif is_ready(pods[pod_name]):
        address = {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": name, "namespace": environment.namespace, "ownerReferences": [owner]},
            "spec": {"selector": {_REVISION: revision}, "ports": [{"port": 80, "targetPort": 8080}]},
        }
        environment.server.apply(address, "tests")
        _set_status(environment, service, "True", latestReadyRevisionName=revision)
        for existing in pods:
            if existing.startswith(f"{name}-0") and existing != pod_name:
                time.sleep(drain_seconds)
                environment.server.delete(environment.path_of_pod(existing))


def _set_status(environment: Environment, service: dict[str, Any], ready: str, **more: str) -> None:
    status = {
        "observedGeneration": service["metadata"]["generation"],
        "latestCreatedRevisionName": _revision(service),
        "conditions": [{"type": condition, "status": ready} for condition in _CONDITIONS],
    }
    path = f"{SERVICES.format(environment.namespace)}/{service['metadata']['name']}/status"
    environment.server.merge(path, {"status": status | more})
