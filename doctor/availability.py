"""Checks what a node's drain or failure would do to the environment."""

import contextlib
import json
from collections.abc import Iterator, Sequence
from typing import Final

from components.manifests.knative import DISRUPTION_BUDGETS
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from engine.kubernetes.readiness.rules import condition
from kn_common.kubernetes_client.rest import Forbidden

DRAINS: Final = "node drains"
NODES: Final = "nodes"


def check_budgets(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report the budgets of someone else's Knative that allow no eviction although all pods are healthy."""
    if any(manifest["kind"] == "KnativeServing" for manifest in manifests):
        return
    names = {name for part in DISRUPTION_BUDGETS.values() for name in part}
    with contextlib.suppress(Forbidden):  # The stack itself needs no access to them.
        for budget in cluster.client.pages("/apis/policy/v1/poddisruptionbudgets"):
            metadata, status = budget["metadata"], budget.get("status", {})
            if metadata["name"] in names and 0 < status.get("expectedPods", 0) <= status["desiredHealthy"]:
                name = f"{metadata['namespace']}/{metadata['name']}"
                found = f"the PodDisruptionBudget {name} allows no eviction, so it blocks node drains"
                yield Finding(DRAINS, State.NOTE, found, _format_budget_remedy(metadata))


def _format_budget_remedy(metadata: Manifest) -> str:
    for owner in metadata.get("ownerReferences", ()):  # The Knative Operator would revert a patch.
        entry = json.dumps({"name": metadata["name"], "maxUnavailable": 1})
        return f"add {entry} to spec.podDisruptionBudgets of the {owner['kind']} {owner['name']}"
    patch = json.dumps({"spec": {"minAvailable": None, "maxUnavailable": 1}})
    return f"kubectl -n {metadata['namespace']} patch pdb {metadata['name']} --type merge -p '{patch}'"


def check_nodes(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Name the nodes that are not ready."""
    for node in cluster.nodes:
        name, ready = node["metadata"]["name"], condition(node, "Ready")
        if ready.get("status", "True") != "True":
            yield Finding(
                NODES,
                State.NOTE,
                f"the node {name} is not ready: {ready.get('message') or ready['status']}",
                f"restart it; if it is shut down for good, release its pods: kubectl delete node {name}",
            )
