"""The control plane's public address: a DomainMapping, as for a public function, and a Service for it.

A DomainMapping always routes to port 80. On the control plane's own Service that is the Broker's port, which
needs no credential. The mapping therefore gets a Service that has only the API port.
"""

from typing import Any, Final

from components.manifests.metadata import NO_WAIT, Manifest, manifest_of, platform_labels, platform_meta
from components.manifests.network_policies import API_HTTP
from components.manifests.public_address import PublicAddress, domain_mapping

NAME: Final = "knative-lambda-api"
"""Name of the Service."""
_COMPONENT: Final = "api"


def service(namespace: Any) -> Manifest:
    """Return the Service behind the public address."""
    # Kourier supports only a numeric target port (net-kourier, pkg/generator/ingress_translator.go).
    port = {"name": "http", "port": 80, "targetPort": API_HTTP, "protocol": "TCP"}
    spec = {"type": "ClusterIP", "selector": platform_labels("service"), "ports": [port]}
    return manifest_of("v1", "Service", platform_meta(NAME, namespace, _COMPONENT, NO_WAIT), spec=spec)


def mapping(host: str, namespace: Any) -> Manifest:
    """Return the DomainMapping. `up` does not wait for it, because its DNS record may not exist yet."""
    address = PublicAddress(url=f"https://{host}")
    manifest = domain_mapping(address, service(namespace), platform_labels(_COMPONENT))
    manifest["metadata"]["annotations"] |= NO_WAIT
    return manifest
