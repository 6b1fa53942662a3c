"""Determines the IP address of a request's client, which identifies a calling pod."""

import ipaddress

from starlette.requests import Request


def client_address(request: Request) -> str:
    """Return the caller's IP address, converting an IPv4-mapped IPv6 address."""
    host = request.client.host if request.client else "0.0.0.0"  # noqa: S104 - that of nobody
    address = ipaddress.ip_address(host)
    return str(getattr(address, "ipv4_mapped", None) or address)
