"""Checks whether the stack's objects are in the cluster, stay there, and work."""

from collections.abc import Iterator, Sequence
from typing import Final

from components.manifests.service import NAME as SERVICE
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from engine.kubernetes.readiness.rules import condition

_SUBJECT: Final = "environment"
_WORKS: Final = ("Ready", "Available", "ClusterAvailable")
"""Conditions of what works, such as a Broker, a Deployment, and a RabbitmqCluster."""
_SHOWN: Final = 5


def objects(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Name the objects that are gone or do not work. Before the first `up` there are none."""
    live = _Live(cluster)
    gone, broken = list[str](), list[tuple[str, str]]()
    for one in manifests:
        if cluster.kind(one["apiVersion"], one["kind"]) is None:  # The missing operator has its own finding.
            continue
        found, metadata = live.find(one), one["metadata"]
        name = f"{one['kind']} {metadata['name']}"
        if found is None and (one["kind"], metadata["name"]) == ("Deployment", SERVICE):
            yield Finding(_SUBJECT, State.OK, "not deployed yet; python -m engine up creates it")
            return
        if found is None:
            gone.append(f"{name} is missing")
        elif "deletionTimestamp" in found["metadata"]:
            gone.append(f"{name} is being deleted")
        elif why := _problem(found):
            look = f"kubectl -n {metadata.get('namespace', 'default')} describe {name}"
            broken.append((f"{name} is not ready: {why}", look))
    wrong = [*gone, *(text for text, _ in broken)]
    if not wrong:
        yield Finding(_SUBJECT, State.OK, f"all {len(manifests)} objects exist and are ready")
        return
    more = f"; and {len(wrong) - _SHOWN} more" if len(wrong) > _SHOWN else ""
    remedy = "python -m engine up --refresh" if gone else broken[0][1]
    yield Finding(_SUBJECT, State.MISSING, "; ".join(wrong[:_SHOWN]) + more, remedy)


class _Live:
    """The cluster's objects, by one request for each kind and namespace."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._lists: dict[str, dict[str, Manifest]] = {}

    def find(self, manifest: Manifest) -> Manifest | None:
        kind = self._cluster.kind(manifest["apiVersion"], manifest["kind"])
        assert kind is not None
        metadata = manifest["metadata"]
        path = kind.path(metadata.get("namespace") if kind.namespaced else None)
        if path not in self._lists:
            items = self._cluster.client.pages(path)
            self._lists[path] = {one["metadata"]["name"]: one for one in items}
        return self._lists[path].get(metadata["name"])


def _problem(found: Manifest) -> str:
    """Return what an object says of itself if it does not work; empty if it does."""
    for name in _WORKS:
        told = condition(found, name)
        if told.get("status", "True") != "True":
            return str(told.get("message") or told.get("reason") or f"{name} is {told['status']}")
    return ""
