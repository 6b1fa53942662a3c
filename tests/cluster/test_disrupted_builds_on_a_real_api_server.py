"""Tests for builds whose node is lost or drained. The pods are never scheduled."""

import uuid
from collections.abc import Iterator
from typing import Any

import pytest

from tests.cluster.pods import build_objects
from tests.cluster.server import Server
from tests.support.waiting import eventually

DRAINED = {"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}


class Build:
    """A build Job whose pods the test terminates."""

    def __init__(self, server: Server, namespace: str) -> None:
        self._server, self._pods = server, f"/api/v1/namespaces/{namespace}/pods"
        job = build_objects(namespace)[0]
        job["spec"]["template"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": "nowhere"}
        jobs = f"/apis/batch/v1/namespaces/{namespace}/jobs"
        self._path = f"{jobs}/{server.call(jobs, job)['metadata']['name']}"

    def end_pod(self, *conditions: dict[str, str]) -> None:
        """Fail the pending pod as if by a signal."""
        (name,) = eventually(lambda: [*self._waiting()])
        ended = {"exitCode": 143, "reason": "Error"}
        status = {
            "name": "kaniko",
            "image": "kaniko",
            "imageID": "",
            "ready": False,
            "restartCount": 0,
            "state": {"terminated": ended},
        }
        change = {"status": {"phase": "Failed", "conditions": conditions, "containerStatuses": [status]}}
        self._server.patch(f"{self._pods}/{name}/status", change)

    def failure(self) -> str:
        """Return the Job's failure reason, or an empty string if it has not failed."""
        conditions: list[dict[str, Any]] = self._server.call(self._path)["status"].get("conditions") or []
        return next((str(each["reason"]) for each in conditions if each["type"] == "Failed"), "")

    def _waiting(self) -> Iterator[str]:
        for pod in self._server.call(self._pods)["items"]:
            if pod["status"]["phase"] == "Pending":
                yield pod["metadata"]["name"]


@pytest.fixture
def build(real_kubeconfig: str) -> Iterator[Build]:
    server = Server(real_kubeconfig)
    name = f"builds-{uuid.uuid4().hex[:8]}"
    server.create_namespace(name)
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "kaniko-builder"}}
    server.call(f"/api/v1/namespaces/{name}/serviceaccounts", account)
    try:
        yield Build(server, name)
    finally:
        server.delete(f"/api/v1/namespaces/{name}")


def test_drained_build_is_retried_once(build: Build) -> None:
    build.end_pod(DRAINED)
    build.end_pod(DRAINED)

    assert eventually(build.failure) == "BackoffLimitExceeded"


def test_failed_build_is_not_retried(build: Build) -> None:
    build.end_pod()

    assert eventually(build.failure) == "PodFailurePolicy"
