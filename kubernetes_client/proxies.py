"""Chooses the proxy for the API server by kubectl's rules."""

import ipaddress
from urllib.parse import urlsplit
from urllib.request import getproxies_environment

_NEVER = "localhost,127.0.0.0/8,::1"
"""Hosts that never use a proxy from the environment."""


def proxy_for(url: str, given: str | None) -> str | None:
    """Return the proxy for the URL, or None for a direct connection.

    `given` is the kubeconfig's `proxy-url`. It takes precedence over the environment. Raises ValueError for a
    proxy that is not supported.
    """
    around = getproxies_environment()
    proxy = given or around.get(urlsplit(url).scheme)
    if not given and _is_left_out(url, f"{_NEVER},{around.get('no', '')}"):
        return None
    if proxy and urlsplit(proxy).scheme not in ("http", "https"):
        raise ValueError(
            f"the proxy {_without_password(proxy)} is not supported; use an http:// or https:// proxy, or "
            "run `kubectl proxy` and use its address as the server"
        )
    return proxy or None


def _is_left_out(url: str, rules: str) -> bool:
    """Return whether a host is in a list of names, domains and networks, as kubectl reads NO_PROXY.

    The Kubernetes client has the same, but is not in the service's image.
    """
    parts = urlsplit(url)
    host, place = (parts.hostname or "").lower(), parts.netloc.lower()
    for rule in filter(None, (each.strip().lower() for each in rules.split(","))):
        name = rule.lstrip(".")
        named = any(each == name or each.endswith(f".{name}") for each in (host, place))
        if rule == "*" or named or _is_within(host, rule):
            return True
    return not host


def _is_within(host: str, network: str) -> bool:
    try:
        return ipaddress.ip_address(host) in ipaddress.ip_network(network, strict=False)
    except ValueError:
        return False


def _without_password(proxy: str) -> str:
    parts = urlsplit(proxy)
    return parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()
