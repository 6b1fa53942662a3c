"""Determines the IP address or the service account of a request's client, which identify a calling pod."""

import ipaddress
from typing import Final

from starlette.requests import Request

_LINKERD_IDENTITY: Final = "l5d-client-id"
"""Linkerd's proxy sets this header to `{service account}.{namespace}.serviceaccount.identity.…`."""


def client_address(request: Request) -> str:
    """Return the caller's IP address, converting an IPv4-mapped IPv6 address."""
    host = request.client.host if request.client else "0.0.0.0"  # noqa: S104 - that of nobody
    address = ipaddress.ip_address(host)
    return str(getattr(address, "ipv4_mapped", None) or address)


def mesh_service_account(request: Request, namespace: str) -> str:
    """Return the caller's service account in a namespace, if Linkerd's proxy has verified it, or else ""."""
    identity = request.headers.get(_LINKERD_IDENTITY)
    if not identity:
        return ""
    # Only the proxy in this pod connects from these addresses. Other clients can invent the header.
    address = client_address(request)
    own_address, _ = request.scope.get("server") or ("", None)
    is_proxy = ipaddress.ip_address(address).is_loopback or own_address.removeprefix("::ffff:") == address
    name, _, rest = identity.partition(".")
    return name if is_proxy and rest.startswith(f"{namespace}.") else ""
