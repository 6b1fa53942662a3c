"""Selects the proxy for a URL from the environment, by the rules of kubectl. The Python client imports it."""

import ipaddress
from urllib.parse import urlsplit

from .loopback import LOOPBACK_HOSTS


def find_proxy(url: str) -> str:
    """Return the proxy's URL, or "" if none is set, NO_PROXY matches, or the host is this machine."""
    if _matches(url, LOOPBACK_HOSTS):
        return ""
    from urllib.request import getproxies_environment  # Its import would slow down each local command.

    proxies = getproxies_environment()
    return "" if _matches(url, proxies.get("no", "")) else proxies.get(urlsplit(url).scheme, "")


def _matches(url: str, rules: str) -> bool:
    """Return whether a URL's host is in a list of names, domains and networks, which may have ports."""
    parts = urlsplit(url)
    host, netloc = (parts.hostname or "").lower(), parts.netloc.rpartition("@")[2].lower()
    for rule in filter(None, (entry.strip().lower() for entry in rules.split(","))):
        name = rule.lstrip(".")
        matches_name = any(
            candidate == name or candidate.endswith(f".{name}") for candidate in (host, netloc)
        )
        if rule == "*" or matches_name or _is_in_network(host, rule):
            return True
    return not host


def _is_in_network(host: str, network: str) -> bool:
    try:
        return ipaddress.ip_address(host) in ipaddress.ip_network(network, strict=False)
    except ValueError:
        return False
