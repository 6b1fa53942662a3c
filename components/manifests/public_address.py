"""The address of a function on the internet: a DomainMapping before its Service, which stays cluster-local.

So the URLs of its tags stay inside, and Knative gets the certificate. The function's wrapper tells requests
from outside by their host, which callers cannot choose: the mapping's ingress overwrites `K-Original-Host`.
queue-proxy makes that the host again, except in what it takes for a probe of the kubelet, so wrappers read
both (serving, pkg/reconciler/domainmapping/resources/ingress.go and pkg/queue/handler.go).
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
_URL: Final = "build.notifi.network/public-url"
_CALLERS: Final = "build.notifi.network/public-callers"
_ANYBODY: Final = "anybody"


@dataclass(frozen=True, kw_only=True)
class PublicAddress:
    """Where a function is reached from outside, and by whom."""

    url: str
    for_anybody: bool = True
    """Whether callers need neither a token nor a signature."""
    is_open: bool = True
    """Whether the address leads to the function; not while it may lead to a revision that is not public."""


def annotations(address: PublicAddress | None) -> dict[str, str]:
    """Return the annotations of a public function's Service, from which plans read its rights."""
    if address is None:
        return {}
    return {_URL: address.url, _CALLERS: _ANYBODY if address.for_anybody else "authenticated"}


def rights(given: Mapping[str, str]) -> Iterator[str]:
    """Yield the rights of a Service with these annotations. There are two, so a new token gains none."""
    if _URL in given:
        yield f"be reached from the internet, at {given[_URL]}"
    if given.get(_CALLERS) == _ANYBODY:
        yield "answer anybody there, without a token or a signature"


def domain_mapping(address: PublicAddress, service: Manifest, labels: dict[str, str]) -> Manifest:
    """Return the DomainMapping that leads the address to a Knative Service."""
    url, metadata = urlsplit(address.url), service["metadata"]
    # Where Knative has no certificate the function is not reached, instead of being reached in plain text.
    redirected = {"networking.knative.dev/http-protocol": "redirected"} if url.scheme == "https" else None
    spec = {"ref": {"apiVersion": service["apiVersion"], "kind": "Service", "name": metadata["name"]}}
    metadata = object_meta(str(url.hostname), metadata["namespace"], labels, redirected)
    return manifest_of(API_VERSION, KIND, metadata, spec=spec)
