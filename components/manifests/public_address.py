"""A function's public address: a DomainMapping in front of its cluster-local Service.

The URLs of its tags stay internal, and Knative obtains the certificate. The wrapper recognises external
requests by their host, which callers cannot choose: the mapping's ingress overwrites `K-Original-Host`.
queue-proxy restores the host from that header, except in requests that look like kubelet probes, so wrappers
read both (serving, pkg/reconciler/domainmapping/resources/ingress.go and pkg/queue/handler.go).
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from components.manifests.metadata import Manifest, manifest_of, object_meta

API_VERSION: Final = "serving.knative.dev/v1beta1"
KIND: Final = "DomainMapping"
ORIGINAL_HOST: Final = "K-Original-Host"
"""Header in which the mapping's ingress passes the public host to the function."""
ANONYMOUS_ACCESS: Final = "answer anybody there, without a token or a signature"
"""The permission of a public function without authentication. Plan IDs depend on this text."""
_URL: Final = "build.notifi.network/public-url"
_CALLERS: Final = "build.notifi.network/public-callers"
_ANYBODY: Final = "anybody"


@dataclass(frozen=True, kw_only=True)
class PublicAddress:
    """A function's public URL, and who may call it."""

    url: str
    for_anybody: bool = True
    """Whether callers need neither a token nor a signature."""
    is_open: bool = True
    """Whether the address is routed. False while traffic may reach a revision that is not public."""


def annotations(address: PublicAddress | None) -> dict[str, str]:
    """Return the annotations of a public function's Service. Plans derive permissions from them."""
    if address is None:
        return {}
    return {_URL: address.url, _CALLERS: _ANYBODY if address.for_anybody else "authenticated"}


def permissions(service_annotations: Mapping[str, str]) -> Iterator[str]:
    """Yield the permissions of a Service.

    Public access and anonymous access are separate, so that requiring a token adds no permission.
    """
    if _URL in service_annotations:
        yield f"be reached from the internet, at {service_annotations[_URL]}"
    if service_annotations.get(_CALLERS) == _ANYBODY:
        yield ANONYMOUS_ACCESS


def domain_mapping(address: PublicAddress, service: Manifest, labels: dict[str, str]) -> Manifest:
    """Return the DomainMapping that routes the address to a Knative Service, or to a Service's port 80."""
    url, metadata = urlsplit(address.url), service["metadata"]
    # Without a certificate, the function is unreachable instead of being served in plain text.
    redirected = {"networking.knative.dev/http-protocol": "redirected"} if url.scheme == "https" else None
    spec = {"ref": {"apiVersion": service["apiVersion"], "kind": "Service", "name": metadata["name"]}}
    metadata = object_meta(str(url.hostname), metadata["namespace"], labels, redirected)
    return manifest_of(API_VERSION, KIND, metadata, spec=spec)
