"""Selects the proxy for the API server, following the same rules as kubectl."""

import ipaddress
from urllib.parse import urlsplit
from urllib.request import getproxies_environment

from kn_common.loopback import LOOPBACK_HOSTS


def proxy_for(url: str, proxy_url: str | None) -> str | None:
    """Return the proxy for the URL, or None for a direct connection.

    `proxy_url` comes from the kubeconfig, and takes precedence over the environment. Raises ValueError for an
    unsupported proxy.
    """
    env_proxies = getproxies_environment()
    proxy = proxy_url or env_proxies.get(urlsplit(url).scheme)
    if not proxy_url and _matches_no_proxy(url, f"{LOOPBACK_HOSTS},{env_proxies.get('no', '')}"):
        return None
    if proxy and urlsplit(proxy).scheme not in ("http", "https"):
        raise ValueError(
            f"the proxy {_without_password(proxy)} is not supported; use an http:// or https:// proxy, or "
            "run `kubectl proxy` and use its address as the server"
        )
    return proxy or None


def _matches_no_proxy(url: str, rules: str) -> bool:
    """Return whether a host matches a NO_PROXY list of names, domains and networks, as in kubectl.

    The `kubernetes` package implements this too, but it is not in the control plane's image.
    """
    parts = urlsplit(url)
    host, netloc = (parts.hostname or "").lower(), parts.netloc.lower()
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


def _without_password(proxy: str) -> str:
    parts = urlsplit(proxy)
    return parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()
