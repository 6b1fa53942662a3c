"""Providers share connections."""

from engine.kubernetes import KubernetesProviders
from tests.support.tinyserver import Response


def test_same_kubeconfig_shares_connection(server):
    server.handler = lambda request: Response(200, {"kind": "ConfigMap", "metadata": {}})
    providers = KubernetesProviders()
    for _ in range(3):
        provider = providers()
        provider.configure({"kubeconfig": server.kubeconfig()})
        provider._addressing.cluster().client.get("/version")
    assert server.connections == 1

    other = providers()
    other.configure({"kubeconfig": server.kubeconfig(token="another")})
    other._addressing.cluster().client.get("/version")
    providers.close()
    assert server.connections == 2
