"""Tests TLS verification, client certificates, proxies and idle connections."""

import base64
import json
import time
from contextlib import closing

import pytest

from kn_common.kubernetes_client.kubeconfig import Source, connect
from kn_common.kubernetes_client.rest import Client, Unreachable
from tests.support.certificates import Certificate
from tests.support.tinyserver import Response, TinyServer


def encoded(data):
    return base64.b64encode(data).decode()


def get_version(server, *, cluster=None, user=None):
    """Send one request with the server's kubeconfig plus these fields, and return the response."""
    config = json.loads(server.kubeconfig())
    config["clusters"][0]["cluster"] |= cluster or {}
    config["users"][0]["user"] |= user or {}
    client = Client(lambda: connect(Source(kubeconfig=json.dumps(config))))
    try:
        return client.get("/version")
    finally:
        client.close()


def test_trusts_cluster_ca(localhost):
    with TinyServer(localhost.server()) as server:
        server.handler = lambda request: Response(200, {"ok": True})

        assert get_version(server, cluster={"certificate-authority-data": encoded(localhost.pem)}) == {
            "ok": True
        }
        assert get_version(server, cluster={"certificate-authority": str(localhost.file)}) == {"ok": True}


def test_rejects_other_ca(localhost, tmp_path):
    other = Certificate(tmp_path, "other")
    with TinyServer(localhost.server()) as server:
        with pytest.raises(Unreachable, match=r"(?i)certificate"):
            get_version(server, cluster={"certificate-authority-data": encoded(other.pem)})
        assert server.requests == []


def test_other_hostname_requires_tls_server_name(tmp_path):
    elsewhere = Certificate(tmp_path, "elsewhere")
    authority = {"certificate-authority-data": encoded(elsewhere.pem)}
    with TinyServer(elsewhere.server()) as server:
        server.handler = lambda request: Response(200, {"ok": True})
        with pytest.raises(Unreachable, match=r"(?i)certificate"):
            get_version(server, cluster=authority)

        assert get_version(server, cluster=authority | {"tls-server-name": "elsewhere"}) == {"ok": True}


def test_insecure_skip_verify_does_not_warn(localhost):
    """The suite turns warnings into errors."""
    with TinyServer(localhost.server()) as server:
        server.handler = lambda request: Response(200, {"ok": True})

        assert get_version(server, cluster={"insecure-skip-tls-verify": True}) == {"ok": True}


def test_sends_client_certificate(localhost):
    authority = {"certificate-authority-data": encoded(localhost.pem)}
    certificate = {
        "client-certificate-data": encoded(localhost.pem),
        "client-key-data": encoded(localhost.key),
    }
    with TinyServer(localhost.server(ask=True)) as server:
        server.handler = lambda request: Response(200, {"ok": True})
        with pytest.raises(Unreachable):
            get_version(server, cluster=authority)

        assert get_version(server, cluster=authority, user=certificate) == {"ok": True}


def test_uses_kubeconfig_proxy(server):
    server.handler = lambda request: Response(200, {"ok": True})

    assert get_version(
        server, cluster={"server": "http://cluster.invalid/base", "proxy-url": server.url}
    ) == {"ok": True}
    assert server.requests[0].path == "/base/version"
    assert server.requests[0].headers["Host"] == "cluster.invalid"


@pytest.mark.virtual_clock
@pytest.mark.parametrize("route", ["plain", "TLS", "proxy"])
@pytest.mark.parametrize(("idle_seconds", "connections"), [(29, 1), (31, 2)])
def test_idle_connection_is_replaced_before_the_server_closes_it(localhost, route, idle_seconds, connections):
    with TinyServer(localhost.server() if route == "TLS" else None) as server:
        server.handler = lambda request: Response(201, {})
        config = json.loads(server.kubeconfig())
        config["clusters"][0]["cluster"] |= {
            "TLS": {"certificate-authority": str(localhost.file)},
            "proxy": {"proxy-url": server.url},
        }.get(route, {})
        with closing(Client(lambda: connect(Source(kubeconfig=json.dumps(config))))) as client:
            client.create("/api/v1/namespaces", {})
            time.sleep(idle_seconds)
            client.create("/api/v1/namespaces", {})

    assert server.connections == connections
