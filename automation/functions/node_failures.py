"""Infers failed nodes from the pods of functions. The control plane has no permission to read nodes."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from automation.events.model import FunctionId
from automation.functions.pod_status import REVISION_LABEL, Json, condition

FAILED_NODE: Final = "failedNode"
"""The field of a trimmed pod that has the result of `find_failed_node`, if there is one."""


@dataclass(frozen=True)
class NodeFailures:
    """The failed nodes that have pods of functions."""

    nodes: Sequence[str] = ()
    outages: Mapping[FunctionId, str] = field(default_factory=dict)
    """The functions that have no ready instance left, each with its node."""


def find_failed_node(pod: Json) -> str:
    """Return the name of a pod's node if it has failed, or "".

    The node controller then marks the pod as not ready. Unlike the kubelet, it leaves the containers ready.
    """
    ready = condition(pod, "Ready")
    is_marked = ready.get("status") == "False" and ready.get("reason") != "ReadinessGatesNotReady"
    is_stale = condition(pod, "ContainersReady").get("status") == "True"
    return str(pod["spec"].get("nodeName", "")) if is_marked and is_stale else ""


def assess_failures(pods: Sequence[Json]) -> NodeFailures:
    """Return the failures that the trimmed pods of all functions show."""
    if not (nodes := {pod[FAILED_NODE] for pod in pods if FAILED_NODE in pod}):
        return NodeFailures()
    instances = defaultdict[FunctionId, list[Json]](list)
    for pod in pods:
        if REVISION_LABEL in pod["metadata"]["labels"]:
            instances[FunctionId.from_labels(pod)].append(pod)
    outages = {
        function: pod[FAILED_NODE]
        for function, siblings in instances.items()
        for pod in siblings
        if FAILED_NODE in pod and _awaits_replacement(pod, siblings)
    }
    return NodeFailures(sorted(nodes), outages)


def _awaits_replacement(lost: Json, instances: Iterable[Json]) -> bool:
    wanted = [pod for pod in instances if "deletionTimestamp" not in pod["metadata"]]
    if any(map(is_ready, wanted)):
        return False
    # An evicted pod stays until its node returns. It is not the reason for a later cold start.
    deadline = lost["metadata"].get("deletionTimestamp")
    return not deadline or any(pod["metadata"]["creationTimestamp"] <= deadline for pod in wanted)


def is_ready(pod: Json) -> bool:
    """Return whether a trimmed pod accepts requests."""
    containers = pod["status"].get("containerStatuses") or [{}]
    return FAILED_NODE not in pod and all(container.get("ready") for container in containers)
