"""Selects the proxy for the API server, following the same rules as kubectl."""

from urllib.parse import urlsplit

from kn_common.proxies import find_proxy


def proxy_for(url: str, proxy_url: str | None) -> str | None:
    """Return the proxy for the URL, or None for a direct connection.

    `proxy_url` comes from the kubeconfig, and takes precedence over the environment. Raises ValueError for an
    unsupported proxy.
    """
    proxy = proxy_url or find_proxy(url)
    if proxy and urlsplit(proxy).scheme not in ("http", "https"):
        raise ValueError(
            f"the proxy {_without_password(proxy)} is not supported; use an http:// or https:// proxy, or "
            "run `kubectl proxy` and use its address as the server"
        )
    return proxy or None


def _without_password(proxy: str) -> str:
    parts = urlsplit(proxy)
    return parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()
