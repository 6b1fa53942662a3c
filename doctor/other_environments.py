"""Finds existing objects that the stack's next update would try to create."""

from collections.abc import Iterator, Sequence
from typing import Final

from components.constants.operator_releases import find_operator
from doctor.cluster import Cluster, Manifest
from doctor.environment import LiveObjects
from doctor.finding import Finding, State
from doctor.operators import FUNCTION_KIND

SUBJECT: Final = "other environments"
_SET: Final = "python -m engine config set"
_USE_KNATIVE: Final = f"{_SET} knativeManaged false"
_REMEDIES: Final = {
    "KnativeServing": _USE_KNATIVE,
    "KnativeEventing": _USE_KNATIVE,
    "RabbitmqCluster": f"{_SET} rabbitmqNamespace NAME",
}
"""Remedies for the namespace of an object of each kind. Other names derive from the key `namespace`."""
_MAX_SHOWN: Final = 3


def check_collisions(
    cluster: Cluster, manifests: Sequence[Manifest], new_objects: Sequence[Manifest]
) -> Iterator[Finding]:
    """Report the namespaces, cluster-scoped objects and Knative installation that are not this stack's."""
    namespace_remedies = {
        manifest["metadata"]["namespace"]: _REMEDIES[manifest["kind"]]
        for manifest in manifests
        if manifest["kind"] in _REMEDIES
    }
    live, collisions = LiveObjects(cluster), dict[str, list[str]]()
    for manifest in new_objects:
        kind, name = cluster.kind(manifest["apiVersion"], manifest["kind"]), manifest["metadata"]["name"]
        if manifest["kind"] == "KnativeServing" and _has_serving(cluster):
            collisions.setdefault(_USE_KNATIVE, []).insert(0, "Knative Serving")
        elif kind and not kind.namespaced and live.find(manifest):
            remedy = namespace_remedies.get(name) if kind.kind == "Namespace" else None
            collisions.setdefault(remedy or f"{_SET} namespace NAME", []).append(f"{kind.kind} {name}")
    for remedy, names in sorted(collisions.items()):
        more = f" and {len(names) - _MAX_SHOWN} more" if len(names) > _MAX_SHOWN else ""
        problem = f"this stack would create objects that exist already: {', '.join(names[:_MAX_SHOWN])}{more}"
        yield Finding(SUBJECT, State.MISSING, problem, remedy)


def _has_serving(cluster: Cluster) -> bool:
    serving = find_operator(*FUNCTION_KIND)
    return serving is not None and any(map(serving.runs_as, cluster.deployments))
