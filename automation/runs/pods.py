"""Determines which function pod sent a request."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from automation.events.model import FunctionId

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
    return next((pod for pod in pods if pod["metadata"]["name"] == peer.claimed_pod), None)
