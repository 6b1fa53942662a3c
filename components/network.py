"""Network: allowed connections of an environment's pods."""

from typing import TYPE_CHECKING, Any

import pulumi

from components.checks.api_server import list_addresses
from components.checks.cluster_checks import create_check_hook, query_cluster
from components.manifests import function_connections
from components.manifests import network_policies as manifests
from components.manifests.function_connections import Connection, NoPods
from components.manifests.metadata import Manifest
from components.manifests.network_policies import NetworkArgs
from components.resources.kubernetes_objects import BaseComponent
from components.resources.sdk_resources import read_service_spec

if TYPE_CHECKING:
    from kn_common.kubernetes_client.rest import Client

__all__ = ["Network", "NetworkArgs"]


class Network(BaseComponent):
    """NetworkPolicies: all traffic is denied, then one policy for each kind of pod allows connections."""

    policies: pulumi.Output[list[str]]
    """Names of the policies, in order."""

    def __init__(self, name: str, args: NetworkArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Network", name, opts)
        pods = {
            connection.name: self._read_backends(name, connection)
            for connection in args.connections
            if connection.service
        }
        policies = manifests.network_policies(args, pods)
        for key, policy in policies.items():
            if key == "builds" and not args.api_server_cidr:
                self._add_with_api_server(name, key, policy)
            else:
                self._add(key, policy)
        self._finish(policies=[policy["metadata"]["name"] for policy in policies.values()])

    def _add_with_api_server(self, name: str, key: str, policy: Manifest) -> None:
        """Add a policy that also allows the current addresses of the API server."""
        rules, declared = policy["spec"]["egress"], list[tuple[str, int]]()

        def add_addresses(addresses: list[tuple[str, int]] | None) -> list[Manifest]:
            declared.extend(addresses or ())
            return [*rules, *manifests.to_addresses(declared)]

        egress = query_cluster(list_addresses, self).apply(add_addresses)
        check = [create_check_hook(f"{name}-api-server", lambda client, _: _verify(client, declared), self)]
        policy = {**policy, "spec": {**policy["spec"], "egress": egress}}
        self._add(key, policy, before_create=check, before_update=check)

    def _read_backends(self, name: str, connection: Connection) -> pulumi.Output[Any]:
        """Read the current pod selector and target port of a connection's Service."""

        def pods(spec: Any) -> Any:
            try:
                return function_connections.service_backends(connection, spec)
            except NoPods as error:
                raise pulumi.RunError(str(error)) from error

        service_id = "/".join(connection.service or ())
        return read_service_spec(f"{name}-to-{connection.name}", service_id, self._child()).apply(pods)


def _verify(client: "Client", declared: list[tuple[str, int]]) -> str:
    """Reject a policy that lacks the API server, because the program could not read its addresses."""
    from kn_common.kubernetes_client.rest import ApiError

    try:
        current = list_addresses(client)
    except ApiError as error:
        return f"builds need the API server, whose addresses cannot be read: {error}; set apiServerCidr"
    if current == declared:
        return ""
    return "the API server's addresses could not be read, or have just changed; run the update again"
