"""Connects to a URL directly, or through the proxy in the environment as curl and kubectl do."""

import base64
import http.client
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, Self
from urllib.parse import SplitResult, unquote, urlsplit

from kn_lambda.errors import CommandError, Exit
from kn_lambda.platform_code import import_privately

_proxies = import_privately("kn_common.proxies")
_PORTS: Final = {"http": 80, "https": 443}


@dataclass(frozen=True)
class Endpoint:
    """A server, and the proxy through which it is reached."""

    server: SplitResult
    proxy: SplitResult | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    """Headers for the proxy."""

    @classmethod
    def for_url(cls, url: str) -> Self:
        """Return the endpoint for a URL. Raises CommandError for an unsupported proxy."""
        server = urlsplit(url)
        proxy_url = _proxies.find_proxy(url)
        if not proxy_url:
            return cls(server)
        proxy = urlsplit(proxy_url if "://" in proxy_url else f"http://{proxy_url}")
        if proxy.scheme != "http" or not proxy.hostname:
            raise CommandError(
                f"unsupported proxy {proxy.scheme}://{proxy.hostname} for {url}: only http://HOST:PORT is "
                "supported",
                Exit.USAGE_ERROR,
                f"set {server.scheme.upper()}_PROXY to an HTTP proxy, or add {server.hostname} to NO_PROXY",
            )
        credentials = f"{unquote(proxy.username or '')}:{unquote(proxy.password or '')}".encode()
        headers = (
            {"Proxy-Authorization": f"Basic {base64.b64encode(credentials).decode()}"}
            if proxy.username
            else {}
        )
        return cls(server, proxy, headers)

    @property
    def first_hop(self) -> tuple[str, int]:
        """The host and port to connect to: the proxy if there is one, otherwise the server."""
        url = self.proxy or self.server
        return url.hostname or "", url.port or _PORTS[url.scheme]

    def connection(
        self, timeout: float, tls_context: ssl.SSLContext | None = None
    ) -> http.client.HTTPConnection:
        """Return a connection that is not open yet."""
        is_https = self.server.scheme == "https"
        connection = (
            http.client.HTTPSConnection(*self.first_hop, timeout=timeout, context=tls_context)
            if is_https
            else http.client.HTTPConnection(*self.first_hop, timeout=timeout)
        )
        if self.proxy and is_https:
            connection.set_tunnel(
                self.server.hostname or "", self.server.port or _PORTS["https"], dict(self.headers)
            )
        return connection

    def target(self, path: str) -> str:
        """Return the request target. A proxy needs the absolute URL unless it tunnels the request."""
        return f"http://{self.server.netloc}{path}" if self._is_plain_proxy else path

    @property
    def request_headers(self) -> Mapping[str, str]:
        """Headers that each request needs."""
        return self.headers if self._is_plain_proxy else {}

    @property
    def _is_plain_proxy(self) -> bool:
        return self.proxy is not None and self.server.scheme == "http"

    def __str__(self) -> str:
        """Format the server's address and the proxy's host, without the proxy password."""
        address = self.server.geturl()
        return f"{address} (through the proxy {self.proxy.hostname})" if self.proxy else address


def normalize_url(text: str) -> str:
    """Validate a URL and strip its trailing slashes. Raises CommandError."""
    try:
        parts = urlsplit(text)
        if parts.scheme in ("http", "https") and parts.hostname and parts.port != 0:
            return text.rstrip("/")
    except ValueError:
        pass
    raise CommandError(f"invalid URL {text!r}: use http://HOST or https://HOST", Exit.USAGE_ERROR)
