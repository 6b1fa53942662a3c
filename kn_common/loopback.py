"""Keeps requests to this machine away from HTTP proxies, which cannot reach it and would see its tokens."""

from collections.abc import Mapping
from typing import Final

BROKER_KEY_HEADER: Final = "Broker-Key"
"""Identifies the local platform's Broker to the control plane. On loopback, no network policy does."""
LOOPBACK_HOSTS: Final = "localhost,.localhost,127.0.0.1,127.0.0.0/8,::1"
"""A value for NO_PROXY. Some clients understand no networks, and some match subdomains only after a dot."""
_PROXY_VARIABLES: Final = frozenset({"all_proxy", "grpc_proxy", "http_proxy", "https_proxy"})


def exempt_from_proxy(environ: Mapping[str, str], hosts: str = LOOPBACK_HOSTS) -> dict[str, str]:
    """Return a copy of an environment whose proxies, if it has any, do not apply to these hosts."""
    if _PROXY_VARIABLES.isdisjoint(map(str.lower, environ)):
        return dict(environ)
    names = ("no_proxy", "NO_PROXY")
    listed = ",".join([*(environ.get(name, "") for name in names), hosts])
    entries = dict.fromkeys(filter(None, map(str.strip, listed.split(","))))
    return {**environ, **dict.fromkeys(names, "*" if "*" in entries else ",".join(entries))}
