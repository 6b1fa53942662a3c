"""Connects to servers that may be outside the cluster, through the proxy set in the environment."""

from typing import Any
from urllib.parse import unquote

import urllib3

from kn_common.kubernetes_client.proxies import proxy_for


def proxied_pool(url: str, **options: Any) -> urllib3.PoolManager:
    """Return a connection pool for a URL and for the URLs that its server refers to."""
    try:
        proxy = proxy_for(url, None)
    except ValueError:  # Unsupported proxy type, such as SOCKS. A direct connection may work.
        proxy = None
    if not proxy:
        return urllib3.PoolManager(**options)
    credentials = urllib3.util.parse_url(proxy).auth
    headers = urllib3.make_headers(proxy_basic_auth=unquote(credentials)) if credentials else None
    return urllib3.ProxyManager(proxy, proxy_headers=headers, **options)
