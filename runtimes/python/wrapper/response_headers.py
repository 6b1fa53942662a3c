"""Removes the response headers that a public function must not send."""

import logging
import re

from .server import Admission

_DOMAIN_NAME = re.compile(r"[a-z0-9_.-]*")
_OF_PREFLIGHT = frozenset({"allow", "vary"})
_log = logging.getLogger("wrapper")


def filter_headers(headers: list[tuple[str, str]], admission: Admission) -> list[tuple[str, str]]:
    """Return the headers that may be sent. Names are lower case."""
    if admission.is_preflight:
        kept = [each for each in headers if each[0] in _OF_PREFLIGHT or each[0].startswith("access-control-")]
        return [*kept, ("content-length", "0")]
    if not (domain := admission.shared_domain):
        return headers
    kept = [each for each in headers if each[0] != "set-cookie" or not _is_shared(each[1], domain)]
    if len(kept) < len(headers):
        _log.warning("dropped a cookie for the domain that all functions share; remove its Domain attribute")
    return kept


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
