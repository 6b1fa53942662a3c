"""Classifies a request as internal or public by its headers.

A DomainMapping's ingress rewrites Host to the function's cluster-local name and puts the public host into
K-Original-Host. Queue-proxy moves that back into Host, except for requests that look like kubelet probes
(Knative Serving, pkg/queue/handler.go). It adds X-Forwarded-For to every request that it forwards.
"""

import enum
import re
from collections.abc import Mapping

from .settings import Settings

ORIGINAL_HOST = "k-original-host"

_MAX_HOST_CHARACTERS = 300
_PORT = re.compile(r":\d*$")
_DIRECT_HOST = re.compile(r"[^.]*|[\d.]+|\[.*\]")
"""Matches an IP address or an unqualified name, as sent by probes, Prometheus, Jobs and port-forwards."""
LOOPBACK = frozenset({"localhost", "127.0.0.1", "[::1]", "::1"})


class Origin(enum.Enum):
    """Where a request comes from."""

    INTERNAL = enum.auto()
    PUBLIC = enum.auto()
    """Through a public address that the function serves."""
    UNKNOWN = enum.auto()


class Origins:
    """The hosts of one function."""

    def __init__(self, settings: Settings, environ: Mapping[str, str]) -> None:
        url = environ.get("FUNCTION_PUBLIC_URL", "")
        public_host = host_name(url.rpartition("://")[2].partition("/")[0])
        extra_hosts = environ.get("FUNCTION_EXTRA_HOSTS", "").replace(",", " ").split()
        self.shared_domain = public_host.partition(".")[2]
        """The domain that all public functions share. Empty for a private function."""
        self._public_hosts = {public_host, *map(host_name, extra_hosts)} - {""}
        name, namespace = re.escape(settings.function_name), re.escape(settings.function_namespace)
        # Matches the name of any Service. Also matches the function's own name, optionally with a tag, in
        # another cluster domain or on localhost.
        self._cluster_host = re.compile(
            rf"[\w.-]+\.svc(?:\.cluster\.local)?"
            rf"|(?:[\w-]+-)?{name}(?:-[\w-]+)?\.{namespace}(?:\.svc\.[\w.-]+|\.localhost)?",
            re.ASCII | re.IGNORECASE,
        )

    def classify(self, headers: Mapping[str, str]) -> Origin:
        """Return the origin of a request."""
        host = host_name(headers.get(ORIGINAL_HOST, headers.get("host", "")))
        if host in self._public_hosts and host != "*":
            return Origin.PUBLIC
        if self._is_internal(host, headers):
            return Origin.INTERNAL
        return Origin.PUBLIC if "*" in self._public_hosts else Origin.UNKNOWN

    def _is_internal(self, host: str, headers: Mapping[str, str]) -> bool:
        if ORIGINAL_HOST in headers or len(host) > _MAX_HOST_CHARACTERS:
            return False
        if "x-forwarded-for" not in headers:
            return bool(_DIRECT_HOST.fullmatch(host) or self._cluster_host.fullmatch(host))
        if "k-kubelet-probe" in headers or headers.get("user-agent", "").startswith("kube-probe/"):
            return False  # Queue-proxy has not restored the Host header, so it cannot be trusted.
        is_port_forward = host in LOOPBACK and headers["x-forwarded-for"] in LOOPBACK
        return is_port_forward or bool(self._cluster_host.fullmatch(host))


def host_name(host: str) -> str:
    """Return a host in lowercase, without its port and trailing dot."""
    return _PORT.sub("", host).lower().removesuffix(".")
