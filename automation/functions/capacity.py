"""Defines when a function waits for capacity: no node has room for its pod, or a ResourceQuota rejects it.

Neither is a fault of the function's code. Deliveries, invocations, rollouts and statuses use this definition.
"""

import re
from collections.abc import Iterable, Sequence

from automation.events.model import FunctionId
from automation.functions.node_failures import is_ready
from automation.functions.pod_status import (
    REVISION_LABEL,
    Json,
    condition,
    find_exceeded_quota,
    unschedulable_reason,
)
from automation.functions.shortages import QUOTA_FULL, Shortage
from kn_common.kubernetes_client.pod_resources import parse_quantity


def find_shortage(pods: Iterable[Json] = (), rejection: str = "") -> Shortage | None:
    """Return what a revision lacks, from its pods and from Knative's message about a rejected pod."""
    if reason := next(filter(None, map(unschedulable_reason, pods)), ""):
        return Shortage(reason)
    quota = find_exceeded_quota(rejection.partition("Container failed with: ")[0])  # The rest is its log.
    return Shortage(QUOTA_FULL, quota) if quota else None


def read_revision_shortage(revision: Json) -> Shortage | None:
    """Return the shortage for which Knative has marked a Revision as failed.

    Knative reads pods only when their Deployment changes, so they are the better source for full nodes.
    """
    available = condition(revision, "ResourcesAvailable")
    if available.get("reason") == "Unschedulable":
        return Shortage("no node has room for an instance")
    return find_shortage(rejection=available.get("message", ""))


def has_room(revision: Json, quotas: Iterable[Json]) -> bool:
    """Return whether the quota that rejected a Revision's pod is gone, or would admit it now."""
    shortage = read_revision_shortage(revision)
    if not (shortage and (rejection := re.match(r"(\S+), requested: (\S+),", shortage.quota))):
        return False
    quota: Json = next((each for each in quotas if each["metadata"]["name"] == rejection[1]), {})
    hard, used = (quota.get("status", {}).get(part, {}) for part in ("hard", "used"))
    return all(
        round(parse_quantity(hard[name]) - parse_quantity(used.get(name, 0)), 3) >= parse_quantity(amount)
        for name, amount in re.findall(r"([^,=]+)=([^,]+)", rejection[2])
        if name in hard
    )


def find_starting_revisions(pods: Iterable[Json]) -> set[str]:
    """Return the names of the Revisions that have a pod that may become ready."""
    live = (pod for pod in _select_instances(pods) if pod["status"].get("phase") != "Failed")
    return {pod["metadata"]["labels"][REVISION_LABEL] for pod in live if not is_ready(pod)}


def _select_instances(pods: Iterable[Json]) -> list[Json]:
    return [
        pod
        for pod in pods
        if REVISION_LABEL in pod["metadata"]["labels"] and "deletionTimestamp" not in pod["metadata"]
    ]


def assess_capacity(pods: Sequence[Json], revisions: Iterable[Json]) -> dict[FunctionId, Shortage]:
    """Return the functions that wait, from the pods of all functions and the Revisions with rejected pods."""
    instances = _select_instances(pods)
    candidates = [
        *((pod, find_shortage([pod])) for pod in instances),
        *((revision, read_revision_shortage(revision)) for revision in revisions),
    ]
    shortages = {FunctionId.from_labels(source): shortage for source, shortage in candidates if shortage}
    running = {FunctionId.from_labels(pod) for pod in instances if shortages and is_ready(pod)}
    return {name: shortage._replace(has_instance=name in running) for name, shortage in shortages.items()}
