"""The addresses of Notifi's services, which parsers read from their environment."""

from typing import Final

_GRPC_PORT: Final = 4000
"""The network policy of functions allows this port in Notifi's namespace."""
_SERVICES: Final = {
    "NOTIFI_SUBSCRIPTION_MANAGER_URL": "notifi-subscription-manager",
    "NOTIFI_STORAGE_MANAGER_URL": "notifi-storage-manager",
    "NOTIFI_FETCH_PROXY_URL": "notifi-fetch-proxy",
    "NOTIFI_BLOCKCHAIN_MANAGER_URL": "notifi-blockchain-manager",
}


def build_notifi_variables(namespace: str) -> dict[str, str]:
    """Return a function's default variables for the services in a namespace, or none if it is empty."""
    if not namespace:
        return {}
    urls = {
        variable: f"http://{service}.{namespace}.svc.cluster.local:{_GRPC_PORT}"
        for variable, service in _SERVICES.items()
    }
    # The services leave encryption to a service mesh.
    return urls | {"NOTIFI_GRPC_INSECURE": "true", "NOTIFI_NAMESPACE": namespace}
