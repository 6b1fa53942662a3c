"""Determines which function pod sent a request."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from automation.events.model import FunctionId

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


def find_pod(peer: Peer, list_pods: ListPods, *, shares_address: bool) -> Pod | None:
    """Return the function pod that sent a request, or None. Raises DependencyUnavailable.

    The name must match too, because the list of pods can still show an address's previous owner.
    `shares_address` is set on the local platform, where all pods connect from one address.
    """
    if peer.service_account:
        pods: Sequence[Pod] = [
            pod
            for pod in list_pods(None, "")
            if pod["spec"].get("serviceAccountName") == peer.service_account
        ]
    else:
        pods = list_pods(None, "" if shares_address else peer.address)
    return next(
        (pod for pod in pods if _hostname(pod["metadata"]["name"]) == _hostname(peer.claimed_pod)), None
    )


def _hostname(pod_name: str) -> str:
    """Return the host name that the kubelet gives a pod. Runtimes know only that."""
    return pod_name[:_MAX_HOSTNAME_CHARACTERS].rstrip("-.")
