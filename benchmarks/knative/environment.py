"""One release's `dev` environment with `amqp`, and its parsers."""

import asyncio
import contextlib
import json
import secrets
import subprocess
import sys
from collections.abc import AsyncIterator, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from benchmarks.frameworks import transfers
from benchmarks.knative.cluster import Cluster
from benchmarks.parsers.backend import BLOCK_TYPE, CALLBACK_KEY, SOURCE, Backend, serve_backend
from kn_lambda import Client
from tests.infrastructure.layout import HOST_IP, REGISTRY
from tests.node.conftest import is_reachable
from tests.node.environment import is_ready
from tests.node.storage import DEFAULT_BUCKETS
from tests.support import minio
from tests.support.waiting import eventually

_SECONDS: Final = 900
_CONCURRENT_CHANGES: Final = 3
_SPEC: Final = {
    "on": [BLOCK_TYPE],
    "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}},
    "scaling": {"minReplicas": 1, "maxReplicas": 1},
}
_KEYS: Final = {
    "environment": "dev",
    "eventingDelivery": "amqp",
    "serviceLogLevel": "warn",
    "functionSharedSources": SOURCE,
    "allowedRegistries": REGISTRY,
    "registryAddress": REGISTRY,
    "registryInsecure": "true",
    "storageAccessKeyId": minio.USER,
    "storageExpiry": "false",
    "scanImage": "none",
    "knativeManaged": "false",
    "waitForReady": "false",
    "tlsEnabled": "false",
    "observabilityEnabled": "false",
    # Two environments must fit on a node with two cores.
    "serviceRequestsMillicores": "50",
    "serviceLimitsMillicores": "2000",
    "buildRequestsMillicores": "10",
    "buildRequestsMib": "256",
    "functionQueueProxyRequestsMillicores": "5",
    "functionQueueProxyRequestsMib": "24",
}
_UP: Final = """\
import json, sys
import pulumi
from components.platform import Platform
from components.settings import PlatformSettings
from engine import Engine, FileBackend, StackRef
from engine.kubernetes import KubernetesProviders

state, kubeconfig, keys, secrets = json.load(sys.stdin)

def program():
    outputs = {key: pulumi.Output.secret(text) for key, text in secrets.items()}
    Platform("platform", PlatformSettings.parse(keys, outputs))

providers = KubernetesProviders()
engine = Engine(FileBackend(state), {"kubernetes": providers}, passphrase="bench")
engine.up(StackRef("knative-lambda", "bench"), program, config={"kubernetes:kubeconfig": kubeconfig})
providers.close()
"""
"""Runs in a release's own source."""


@dataclass(frozen=True)
class Environment:
    """Each tenant has one parser with one pod."""

    cluster: Cluster
    namespace: str
    folder: Path
    client: Client
    backend: Backend
    tenants: Sequence[str]

    def deploy_parsers(self) -> None:
        """Build and deploy the parsers."""
        code = Path(transfers.__file__).read_text()
        self._for_each_tenant(
            lambda tenant: self.client.deploy(f"{tenant}/parser", code, spec=_SPEC, timeout=_SECONDS)
        )

    def set_suspended(self, is_suspended: bool) -> None:
        """Remove or restore the parsers' Knative Services, and wait for their pods."""
        self._for_each_tenant(lambda tenant: self.client.set_tenant(tenant, suspended=is_suspended))
        path = f"/api/v1/namespaces/{self.namespace}/pods?labelSelector=serving.knative.dev/revision"
        expected = [] if is_suspended else [True] * len(self.tenants)

        def read_readiness() -> list[bool]:
            return [is_ready(pod) for pod in self.cluster.server.call(path)["items"]]

        eventually(read_readiness, _SECONDS, until=lambda readiness: readiness == expected)

    def _for_each_tenant(self, change: Callable[[str], object]) -> None:
        with ThreadPoolExecutor(_CONCURRENT_CHANGES) as threads:
            list(threads.map(change, self.tenants))


@contextlib.asynccontextmanager
async def start_environment(
    cluster: Cluster, folder: Path, name: str, source: Path, parsers: int
) -> AsyncIterator[Environment]:
    """Install a release from its source, with its own RabbitMQ and storage. It ends with the cluster."""
    (folder := folder / name).mkdir()
    namespace, images, token = f"bench-{name}", cluster.images[name], secrets.token_hex(24)
    async with serve_backend(HOST_IP) as backend:
        with minio.running(folder, *DEFAULT_BUCKETS, host=HOST_IP, program=str(cluster.minio)) as storage_url:
            keys = _KEYS | {
                "namespace": namespace,
                "rabbitmqNamespace": f"{namespace}-rabbitmq",
                "rabbitmqStorageClass": _provide_volume(cluster, folder, namespace),
                "registryRepository": f"{namespace}/functions",
                "serviceImage": images.platform,
                "buildExecutorImage": images.executor,
                "buildPythonImage": images.base,
                "storageEndpoint": storage_url,
                "outcomeCallbackUri": backend.url,
                "quotaFunctions": str(2 * parsers),
            }
            if "eventingStoredData" in (source / "docs" / "reference" / "stack-keys.md").read_text():
                keys["eventingStoredData"] = "true"
            url = await asyncio.to_thread(_install, cluster, folder, source, keys, token)
            tenants = [f"tenant{number}" for number in range(parsers)]
            yield Environment(cluster, namespace, folder, Client(url, token), backend, tenants)


def _install(cluster: Cluster, folder: Path, source: Path, keys: dict[str, str], token: str) -> str:
    """Create the stack, and return the URL of its control plane."""
    secret_keys = {
        "storageSecretAccessKey": minio.SECRET,
        "servicePassphrase": "bench",
        "serviceApiTokens": f"{token} name=bench rights=read,deploy,operate",
        "outcomeCallbackKey": CALLBACK_KEY,
    }
    arguments = json.dumps([str(folder / "state"), cluster.server.kubeconfig, keys, secret_keys])
    subprocess.run([sys.executable, "-c", _UP], cwd=source, input=arguments, text=True, check=True)
    cluster.installer.wait_for_deployments(keys["namespace"], _SECONDS)
    service = cluster.server.call(f"/api/v1/namespaces/{keys['namespace']}/services/knative-lambda-builder")
    url = f"http://{service['spec']['clusterIP']}"
    eventually(lambda: is_reachable(f"{url}/ready"), _SECONDS)
    return url


def _provide_volume(cluster: Cluster, folder: Path, name: str) -> str:
    """Create a volume for RabbitMQ, and return its storage class."""
    (path := folder / "rabbitmq").mkdir()
    path.chmod(0o777)  # the kubelet does not apply fsGroup to a hostPath
    spec = {
        "capacity": {"storage": "20Gi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": name,
        "hostPath": {"path": str(path)},
    }
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}
    cluster.installer.apply([volume])
    return name
