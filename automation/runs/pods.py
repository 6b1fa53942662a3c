"""Determines which function pod sent a request, and when a pod was created."""

import datetime
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from automation.concurrency.threads import BoundedExecutor
from automation.events.model import FunctionId
from components.manifests.function_connections import FUNCTIONS, names_from_labels
from kn_common.system import System

FIRST_SEEN_AT: Final = "firstSeenAt"
"""Key that the pod watch adds to a pod whose creation it saw: the time in seconds since the Unix epoch."""

_MAX_HOSTNAME_CHARACTERS: Final = 63

Pod = Mapping[str, Any]
ListPods = Callable[[FunctionId | None, str], Sequence[Pod]]
"""See `PodLogs.pods`."""


class Peer(NamedTuple):
    """The client of a request."""

    address: str
    """Its IP address, which the network prevents from being spoofed."""
    service_account: str
    """Its service account, if a mesh proxy has verified that and hides the address. Otherwise empty."""
    claimed_pod: str
    """The pod name that it states. It only selects among the pods that the other fields prove."""


class PodIdentity:
    """Checks which function's pod a request comes from. Methods raise PlatformError."""

    def __init__(self, list_pods: ListPods, system: System) -> None:
        self._list_pods = list_pods
        self._lookups = BoundedExecutor(what="events of this pod are being published", system=system)

    def find_pod(self, peer: Peer) -> Pod | None:
        """Return the function pod that sent a request, or None.

        The name must match too, because the list of pods can still show an address's previous owner.
        """
        if peer.service_account:
            pods: Sequence[Pod] = [
                pod
                for pod in self._list_pods(None, "")
                if pod["spec"].get("serviceAccountName") == peer.service_account
            ]
        else:
            pods = self._list_pods(None, peer.address)
        return next(
            (pod for pod in pods if _hostname(pod["metadata"]["name"]) == _hostname(peer.claimed_pod)), None
        )

    async def is_pod_of(self, peer: Peer, function: FunctionId) -> bool:
        """Whether a request comes from a function's pod. A service account needs the resolved name."""
        if peer.service_account:
            return peer.service_account == function.name
        return bool(await self._lookups.run(lambda: self._list_pods(function, peer.address), peer.address))

    async def may_invoke(self, address: str, tenant_id: str) -> bool:
        """Whether a pod is a function that may invoke a tenant's functions."""
        pods = await self._lookups.run(lambda: self._list_pods(None, address), address)
        return any(
            FunctionId.from_labels(pod).third_party_id == tenant_id
            and FUNCTIONS in names_from_labels(pod["metadata"]["labels"])
            for pod in pods
        )

    def close(self) -> None:
        """Release threads."""
        self._lookups.close()


def creation_time(pod: Pod) -> float:
    """Return when a pod was created, in seconds since the Unix epoch.

    Kubernetes stores only whole seconds, which is too coarse for a cold start. The time at which the watch
    saw the pod supplies the fraction. Without it, the error is at most half a second.
    """
    second = datetime.datetime.fromisoformat(pod["metadata"]["creationTimestamp"]).timestamp()
    return min(max(second, float(pod.get(FIRST_SEEN_AT, second + 0.5))), second + 1)


def _hostname(pod_name: str) -> str:
    """Return the host name that the kubelet gives a pod. Runtimes know only that."""
    return pod_name[:_MAX_HOSTNAME_CHARACTERS].rstrip("-.")
