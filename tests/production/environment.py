"""Observes and moves the pods of the `prd` environment."""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.cluster.server import Manifest, Server
from tests.infrastructure.layout import Layout
from tests.knative.installer import Installer
from tests.node.environment import is_ready
from tests.support.waiting import eventually

NAMESPACE = "knative-lambda-prd"
WORKERS = (2, 3)
SECONDS = 600


class Environment:
    def __init__(self, layout: Layout, server: Server) -> None:
        self.layout, self.server, self.kubectl = layout, server, Installer(layout).kubectl

    def list_ready_pods(self, function: str, label: str = "serving.knative.dev/revision") -> list[Manifest]:
        path = f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=parser-id={function},{label}"
        pods = self.server.call(path)["items"]
        return [pod for pod in pods if is_ready(pod) and "deletionTimestamp" not in pod["metadata"]]

    def list_nodes(self, function: str) -> set[str]:
        """Return the nodes that have a ready instance of a function."""
        return {pod["spec"]["nodeName"] for pod in self.list_ready_pods(function)}

    @contextmanager
    def scheduling_on(self, node: str) -> Iterator[None]:
        others = f"--selector=kubernetes.io/hostname!={node}"
        self.kubectl("cordon", others)
        try:
            yield
        finally:
            self.kubectl("uncordon", others)

    def move_instance(self, function: str, node: str) -> None:
        """Make sure that one of a function's instances is on a node."""
        if node not in self.list_nodes(function):
            with self.scheduling_on(node):
                name = self.list_ready_pods(function)[0]["metadata"]["name"]
                self.server.delete(f"/api/v1/namespaces/{NAMESPACE}/pods/{name}")
                eventually(lambda: node in self.list_nodes(function), SECONDS)

    def wait_for_replicas(self) -> None:
        def list_incomplete() -> list[str]:
            return [
                workload["metadata"]["name"]
                for kind in ("deployments", "statefulsets")
                for workload in self.server.call(f"/apis/apps/v1/{kind}")["items"]
                if workload["status"].get("readyReplicas", 0) < workload["spec"]["replicas"]
            ]

        eventually(list_incomplete, SECONDS, until=lambda names: not names)
