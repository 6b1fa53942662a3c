"""Network: allowed connections of an environment's pods."""

from typing import Any

import pulumi

from components.kubernetes_objects import BaseComponent
from components.manifests import function_connections
from components.manifests import network_policies as manifests
from components.manifests.function_connections import Connection, NoPods
from components.manifests.network_policies import NetworkArgs
from components.sdk_resources import read_service_spec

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
        self._add_all(policies)
        self._finish(policies=[policy["metadata"]["name"] for policy in policies.values()])

    def _read_backends(self, name: str, connection: Connection) -> pulumi.Output[Any]:
        """Read the current pod selector and target port of a connection's Service."""

        def pods(spec: Any) -> Any:
            try:
                return function_connections.service_backends(connection, spec)
            except NoPods as error:
                raise pulumi.RunError(str(error)) from error

        service_id = "/".join(connection.service or ())
        return read_service_spec(f"{name}-to-{connection.name}", service_id, self._child()).apply(pods)
