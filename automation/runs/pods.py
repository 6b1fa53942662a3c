"""Determines which function pod sent a request, and when a pod was created."""

import datetime
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from automation.events.model import FunctionId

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
