"""The way to a URL: directly, or through the proxy that the environment names, as for curl and kubectl."""

import base64
import http.client
import ipaddress
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, Self
from urllib.parse import SplitResult, unquote, urlsplit

from kn_lambda.errors import CommandError, Exit

_PORTS: Final = {"http": 80, "https": 443}


@dataclass(frozen=True)
class Way:
    """How requests get to a server."""

    server: SplitResult
    proxy: SplitResult | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    """Headers for the proxy."""

    @classmethod
    def to(cls, url: str) -> Self:
        """Return the way to a URL. Raises CommandError for a proxy that is not supported."""
        server = urlsplit(url)
        text = "" if _is_this_machine(server.hostname or "") else _proxy_for(server)
        if not text:
            return cls(server)
        proxy = urlsplit(text if "://" in text else f"http://{text}")
        if proxy.scheme != "http" or not proxy.hostname:
            raise CommandError(
                f"unsupported proxy {proxy.scheme}://{proxy.hostname} for {url}: only http://HOST:PORT is "
                "supported",
                Exit.MISUSED,
                f"set {server.scheme.upper()}_PROXY to an HTTP proxy, or add {server.hostname} to NO_PROXY",
            )
        login = f"{unquote(proxy.username or '')}:{unquote(proxy.password or '')}".encode()
        known = {"Proxy-Authorization": f"Basic {base64.b64encode(login).decode()}"} if proxy.username else {}
        return cls(server, proxy, known)

    @property
    def first(self) -> tuple[str, int]:
        """Host and port that a connection is opened to."""
        place = self.proxy or self.server
        return place.hostname or "", place.port or _PORTS[place.scheme]

    def connection(self, seconds: float) -> http.client.HTTPConnection:
        """Return a connection that is not open yet."""
        is_safe = self.server.scheme == "https"
        kind = http.client.HTTPSConnection if is_safe else http.client.HTTPConnection
        found = kind(*self.first, timeout=seconds)
        if self.proxy and is_safe:
            found.set_tunnel(
                self.server.hostname or "", self.server.port or _PORTS["https"], dict(self.headers)
            )
        return found

    def target(self, path: str) -> str:
        """Return what a request line names: a proxy needs the whole URL unless it only opens a tunnel."""
        return f"http://{self.server.netloc}{path}" if self._is_asked else path

    @property
    def request_headers(self) -> Mapping[str, str]:
        """Headers that each request needs."""
        return self.headers if self._is_asked else {}

    @property
    def _is_asked(self) -> bool:
        return self.proxy is not None and self.server.scheme == "http"

    def __str__(self) -> str:
        """The server's address, and that of the proxy without its password."""
        address = self.server.geturl()
        return f"{address} (through the proxy {self.proxy.hostname})" if self.proxy else address


def _is_this_machine(host: str) -> bool:
    network = _network(host)
    return network.is_loopback if network else host == "localhost"


def _proxy_for(server: SplitResult) -> str:
    """Return the proxy that the environment names for a server; empty if there is none, or it is exempt."""
    from urllib.request import getproxies_environment, proxy_bypass

    named, host = getproxies_environment(), server.hostname or ""
    if address := _network(host):
        networks = map(_network, named.get("no", "").split(","))
        is_exempt = any(network and address.network_address in network for network in networks)
    else:
        is_exempt = bool(proxy_bypass(host, named))
    return "" if is_exempt else named.get(server.scheme, "")


def _network(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    try:
        return ipaddress.ip_network(text.strip(), strict=False)
    except ValueError:
        return None
