"""Identifies the pods of the local platform, which all connect from one address."""

from automation.events.model import FunctionId
from automation.runs.pods import Peer, Pod, PodIdentity


class ClaimedIdentity(PodIdentity):
    """Believes what a request says about its pod, because an address proves nothing here."""

    def find_pod(self, peer: Peer) -> Pod | None:
        """Return the pod that a request names."""
        return super().find_pod(peer._replace(address=""))

    async def is_pod_of(self, peer: Peer, function: FunctionId) -> bool:
        """Accept every request."""
        return True

    async def may_invoke(self, address: str, tenant_id: str) -> bool:
        """Accept every request."""
        return True
