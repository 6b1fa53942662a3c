"""The Kubernetes provider of the standalone engine."""

import functools
import os
import threading

from engine.kubernetes.objects.annotations import BACKGROUND, FOREGROUND
from engine.kubernetes.objects.cluster import Cluster, ClusterClient
from engine.kubernetes.provider import KubernetesProvider
from engine.provider import Provider
from kn_common.kubernetes_client.kubeconfig import Source, connect

__all__ = ["KubernetesProvider", "KubernetesProviders", "provider_factory"]


class KubernetesProviders:
    """Creates provider instances that share connections. A `ProviderFactory`.

    Each combination of kubeconfig content, context and cluster has one connection pool for all instances and
    threads. A changed kubeconfig file gets a new pool. Keep one object for the life of the process.

    `server_previews` enables server-side dry runs for previews. It defaults to PULUMI_K8S_SERVER_PREVIEWS, or
    to false. With `delete_in_background`, a delete does not wait for the object's dependents, unless
    `pulumi.com/deletionPropagationPolicy` requests it.
    """

    def __init__(self, *, server_previews: bool | None = None, delete_in_background: bool = False) -> None:
        self._propagation = BACKGROUND if delete_in_background else FOREGROUND
        env_default = os.environ.get("PULUMI_K8S_SERVER_PREVIEWS", "").lower() == "true"
        self._server_previews = env_default if server_previews is None else server_previews
        self._lock = threading.Lock()
        self._clusters: dict[str, Cluster] = {}

    def __call__(self) -> KubernetesProvider:
        """Return an unconfigured provider."""
        return KubernetesProvider(
            self._cluster_for, server_previews=self._server_previews, propagation=self._propagation
        )

    def close(self) -> None:
        """Close all connections. Existing provider instances can no longer be used."""
        with self._lock:
            clusters, self._clusters = list(self._clusters.values()), {}
        for cluster in clusters:
            cluster.close()

    def _cluster_for(self, source: Source) -> Cluster:
        key = source.key()
        with self._lock:
            if key not in self._clusters:
                self._clusters[key] = Cluster(ClusterClient(functools.partial(connect, source), waits=True))
            return self._clusters[key]


@functools.cache
def _shared_providers() -> KubernetesProviders:
    return KubernetesProviders()


def provider_factory() -> Provider:
    """Return an unconfigured provider. Its connections are shared by the process and never closed."""
    return _shared_providers()()
