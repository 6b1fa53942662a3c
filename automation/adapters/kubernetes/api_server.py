"""Reads what kind of cluster the control plane runs in."""

from urllib.parse import urlsplit

from automation.adapters.kubernetes.client import NamespaceClient, translate_errors
from components.checks.api_server import is_eks


class KubernetesApiServer(NamespaceClient):
    """In a pod, its address is that of the Service `kubernetes`, which has the cluster's IP family."""

    def is_ipv6_eks(self) -> bool:
        """Return whether this is an IPv6 cluster on EKS. Raises DependencyUnavailable."""
        with translate_errors("cannot read the cluster's version"):
            host = urlsplit(self._client.connection.url).hostname or ""
            return ":" in host and is_eks(self._client.get("/version"))
