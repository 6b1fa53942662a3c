"""Reads the addresses of the Kubernetes API server, which a NetworkPolicy cannot select by labels."""

import contextlib
from collections.abc import Mapping
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from kn_common.kubernetes_client.rest import Client

_SERVICE: Final = "/api/v1/namespaces/default/services/kubernetes"
_ENDPOINTS: Final = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"


def is_eks(version: Mapping[str, str]) -> bool:
    """Return whether the response to `/version` is that of Amazon EKS."""
    return "-eks-" in version.get("gitVersion", "")


def list_addresses(client: "Client") -> list[tuple[str, int]]:
    """Return the IP addresses and ports of the Service and its endpoints. Network plugins see either.

    Raises ApiError and Unreachable.
    """
    from kn_common.kubernetes_client.rest import NotFound

    addresses = set[tuple[str, int]]()
    with contextlib.suppress(NotFound):  # An API server can be told not to publish its endpoints.
        spec = client.get(_SERVICE)["spec"]
        addresses |= {(spec["clusterIP"], port["port"]) for port in spec["ports"]}
        endpoints = client.get(_ENDPOINTS)
        ips = [ip for endpoint in endpoints.get("endpoints") or () for ip in endpoint["addresses"]]
        addresses |= {(ip, port["port"]) for ip in ips for port in endpoints.get("ports") or ()}
    return sorted(addresses)
