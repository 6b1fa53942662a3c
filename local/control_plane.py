"""Runs the control plane for the local platform, whose functions all connect from one address."""

import sys

from service import __main__ as service  # It tunes the garbage collector for the imports that follow.

# isort: split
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


def main() -> int:
    """Serve until a signal arrives, and return the exit status."""
    return service.main(ClaimedIdentity)


if __name__ == "__main__":
    sys.exit(main())
