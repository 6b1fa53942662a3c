"""Determines the address and scheme of a request's client.

The peer of a forwarded request is queue-proxy on 127.0.0.1, which applications may trust. The last entry of
X-Forwarded-For is queue-proxy's own peer, and a client can forge all other entries. Only a gateway that is
configured for it reports the client, in the header that FUNCTION_CLIENT_ADDRESS_HEADER names.

Kourier trusts one hop, because a public request passes it twice. An internal request passes it once, so its
sender could choose the header's value. There the header counts only if queue-proxy's peer confirms it.

The forwarding headers are corrected, so that frameworks and custom servers that read them agree.
"""

import socket
from collections.abc import Mapping

from .request_origins import LOOPBACK, ORIGINAL_HOST, host_name

_FORWARDED_FOR, _FORWARDED_PROTO = "x-forwarded-for", "x-forwarded-proto"
_OTHER_ADDRESS_HEADERS = frozenset({"forwarded", "x-real-ip", "true-client-ip", "x-client-ip"})
"""Headers that frameworks read in preference to X-Forwarded-For."""
CORRECTED_HEADERS = frozenset({_FORWARDED_FOR, _FORWARDED_PROTO, *_OTHER_ADDRESS_HEADERS})
UNKNOWN_ADDRESS = "0.0.0.0"  # noqa: S104  not listened on


class Clients:
    """The rules for one function."""

    def __init__(self, environ: Mapping[str, str]) -> None:
        self._trusted_header = environ.get("FUNCTION_CLIENT_ADDRESS_HEADER", "").lower()
        self._public_scheme, _, rest = environ.get("FUNCTION_PUBLIC_URL", "").partition("://")
        self._public_host = host_name(rest.partition("/")[0])

    def identify(self, headers: dict[str, str], *, is_internal: bool) -> None:
        """Correct the forwarding headers. X-Forwarded-For then ends with the client's address."""
        host = host_name(headers.get(ORIGINAL_HOST, headers.get("host", "")))
        if self._public_host and host == self._public_host:
            headers[_FORWARDED_PROTO] = self._public_scheme
        if _FORWARDED_FOR not in headers:
            return
        address = _last_address(headers[_FORWARDED_FOR])
        reported = _last_address(headers.get(self._trusted_header, ""))
        if reported and (reported == address or not is_internal):
            for name in _OTHER_ADDRESS_HEADERS - {self._trusted_header}:
                headers.pop(name, None)
            headers[_FORWARDED_FOR] = reported
            return
        is_loopback = address == "::1" or address.removeprefix("::ffff:").startswith("127.")
        if not address or (is_loopback and host not in LOOPBACK):
            headers[_FORWARDED_FOR] += f", {UNKNOWN_ADDRESS}"


def client_address(headers: Mapping[str, str], peer: tuple[str, int]) -> tuple[str, int]:
    """Return the address and port of an identified client. The port of a forwarded request is 0."""
    return (headers[_FORWARDED_FOR].rpartition(",")[2].strip(), 0) if _FORWARDED_FOR in headers else peer


def _last_address(entries: str) -> str:
    address = entries.rpartition(",")[2].strip()
    try:
        socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)
    except (OSError, ValueError):
        return ""
    return address
