"""Kinds of a cluster."""

from engine.tests.kubernetes.sample_config_map import live
from tests.support.tinyserver import Response


def test_kind_discovery_is_cached(provider, server):
    urn = "urn:pulumi:dev::project::kubernetes:example.com/v1:Zone::zone"
    resources = {"resources": [{"name": "zones", "kind": "Zone", "namespaced": True}]}
    zone = {"apiVersion": "example.com/v1", "kind": "Zone", "metadata": {"name": "z", "namespace": "n"}}
    server.handler = lambda request: Response(
        200, resources if request.path == "/apis/example.com/v1" else live(zone)
    )
    for _ in range(3):
        provider.create(urn=urn, inputs=zone)

    assert [request.method for request in server.requests] == ["GET", "POST", "POST", "POST"]
