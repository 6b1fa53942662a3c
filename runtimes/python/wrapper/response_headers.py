"""Removes the response headers that a public function must not send."""

import logging
import re

from .server import Admission

_DOMAIN_NAME = re.compile(r"[a-z0-9_.-]*")
_PREFLIGHT_HEADERS = frozenset({"allow", "vary"})
_log = logging.getLogger("wrapper")


def filter_headers(headers: list[tuple[str, str]], admission: Admission) -> list[tuple[str, str]]:
    """Return the headers that may be sent. Names are lower case."""
    if admission.is_preflight:
        allowed = [
            header
            for header in headers
            if header[0] in _PREFLIGHT_HEADERS or header[0].startswith("access-control-")
        ]
        return [*allowed, ("content-length", "0")]
    if not (domain := admission.shared_domain):
        return headers
    allowed = [header for header in headers if header[0] != "set-cookie" or not _is_shared(header[1], domain)]
    if len(allowed) < len(headers):
        _log.warning("dropped a cookie for the domain that all functions share; remove its Domain attribute")
    return allowed


def _is_shared(cookie: str, shared_domain: str) -> bool:
    """Return whether a browser may send a cookie to other functions."""
    for attribute in cookie.lower().split(";")[1:]:
        name, _, value = attribute.partition("=")
        if name.strip() == "domain":
            domain = value.strip(" \t.")
            # Browsers decode escapes and Unicode in a domain, so only plain names can be compared.
            if not _DOMAIN_NAME.fullmatch(domain) or f".{shared_domain}".endswith(f".{domain}"):
                return True
    return False
