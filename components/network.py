"""Network: allowed connections of an environment's pods."""

from typing import Any

import pulumi

from components.kubernetes_objects import BaseComponent, ExistingService
from components.manifests import function_connections
from components.manifests import network_policies as manifests
from components.manifests.function_connections import Connection, NoPods
from components.manifests.network_policies import NetworkArgs

__all__ = ["Network", "NetworkArgs"]


class Network(BaseComponent):
    """NetworkPolicies: all traffic is denied, then one policy for each kind of pod allows connections."""

    policies: pulumi.Output[list[str]]
    """Names of the policies, in order."""

    def __init__(self, name: str, args: NetworkArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Network", name, opts)
        pods = {each.name: self._behind(name, each) for each in args.connections if each.service}
        planned = manifests.network_policies(args, pods)
        self._add_all(planned)
        self._finish(policies=[policy["metadata"]["name"] for policy in planned.values()])

    def _behind(self, name: str, connection: Connection) -> pulumi.Output[Any]:
        """Return the pods of a connection's Service as they are now."""

        def pods(spec: Any) -> Any:
            try:
                return function_connections.behind(connection, spec)
            except NoPods as error:
                raise pulumi.RunError(str(error)) from error

        place = "/".join(connection.service or ())
        return ExistingService(f"{name}-to-{connection.name}", place, self._child()).spec.apply(pods)
