"""Tests that all platform pods except Kaniko's meet the `restricted` Pod Security Standard."""

import re
import uuid
from collections.abc import Iterator

import pytest

from components.manifests import service
from components.service import ServiceArgs
from components.settings.environment_defaults import CAPACITIES
from tests.cluster.pods import build_objects, function_objects, pod, schedule_objects
from tests.cluster.server import Manifest, Server, rejection_message


@pytest.fixture(scope="module")
def strict(server: Server) -> Iterator[str]:
    """A namespace that enforces the standard."""
    name = f"strict-{uuid.uuid4().hex[:8]}"
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    server.call("/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
    server.wait_for_default_account(name)
    yield name
    server.delete(f"/api/v1/namespaces/{name}")


def service_pod(namespace: str) -> Manifest:
    args = ServiceArgs(
        namespace=namespace,
        environment="prd",
        capacity=CAPACITIES["prd"],
        image="registry.test/service:1",
        broker_name="broker",
        registry="registry.test",
        repository="functions",
        cache_repository="layers",
        source_bucket="code",
        context_bucket="contexts",
        state_url="s3://states",
        variables={"KANIKO_IMAGE": "registry.test/kaniko:1"},
    )
    template = service.deployment(args)["spec"]["template"]
    return pod(namespace, "service", template["metadata"]["labels"], template["spec"])


def as_default(manifest: Manifest) -> Manifest:
    """Return the pod with the namespace's default service account."""
    return {**manifest, "spec": {**manifest["spec"], "serviceAccountName": "default"}}


def test_control_plane_and_function_pods_are_restricted(server: Server, strict: str) -> None:
    assert rejection_message(server, as_default(service_pod(strict))) == ""
    assert rejection_message(server, as_default(function_objects(strict)[1])) == ""
    assert rejection_message(server, as_default(schedule_objects(strict)[1])) == ""


def test_only_build_executor_violates_restricted(server: Server, strict: str) -> None:
    refused = rejection_message(server, as_default(build_objects(strict)[1]))

    assert 'violates PodSecurity \\"restricted:latest\\"' in refused
    assert set(re.findall(r'container \\"([\w-]+)\\"', refused)) == {"kaniko"}
