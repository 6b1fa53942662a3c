"""Checks whether the stack's objects exist, are not terminating, and are ready."""

from collections.abc import Iterator, Sequence
from typing import Final

from components.constants.operator_releases import EVENTING_RABBITMQ, INSTALLABLE, find_operator
from components.manifests.metadata import wait_for
from components.manifests.service import NAME as SERVICE
from components.manifests.service import VERSION_LABEL
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from engine.kubernetes.readiness.rules import condition

_SUBJECT: Final = "environment"
_READY_CONDITIONS: Final = ("Ready", "Available", "ClusterAvailable")
"""Readiness conditions of a Broker, a Deployment and a RabbitmqCluster."""
_KINDS_OF_BROKER_CLASS: Final = ("Broker", "Trigger")
"""Knative Eventing defines these kinds, but the controller of the Broker's class processes them."""
_MAX_SHOWN: Final = 5


def check_objects(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report objects that are missing or not ready. Before a release's first `up`, none counts as missing."""
    live, other_release = LiveObjects(cluster), ""
    missing, not_ready = list[str](), list[tuple[str, str]]()
    for manifest in manifests:
        if (
            cluster.kind(manifest["apiVersion"], manifest["kind"]) is None
        ):  # A missing operator is reported separately.
            continue
        live_object, metadata = live.find(manifest), manifest["metadata"]
        name = f"{manifest['kind']} {metadata['name']}"
        if (manifest["kind"], metadata["name"]) == ("Deployment", SERVICE):
            if live_object is None:
                yield Finding(_SUBJECT, State.OK, "not deployed yet; the first update creates it")
                return
            if (release := _read_release(live_object)) and release != _read_release(manifest):
                other_release = release
        if live_object is None:
            missing.append(f"{name} is missing")
        elif "deletionTimestamp" in live_object["metadata"]:
            missing.append(f"{name} is being deleted")
        elif logs := find_silent_controller(cluster, manifest, live_object):
            not_ready.append((f"{name} has no status, so its controller has not processed it", logs))
        elif reason := _not_ready_reason(live_object):
            command = f"kubectl -n {metadata.get('namespace', 'default')} describe {name}"
            not_ready.append((f"{name} is not ready: {reason}", command))
    if other_release:
        missing.clear()
        yield Finding(_SUBJECT, State.NOTE, f"it runs {other_release}; the next update replaces that release")
    elif not (missing or not_ready):
        yield Finding(_SUBJECT, State.OK, f"all {len(manifests)} objects exist and are ready")
    if not (problems := [*missing, *(text for text, _ in not_ready)]):
        return
    more = f"; and {len(problems) - _MAX_SHOWN} more" if len(problems) > _MAX_SHOWN else ""
    remedy = "python -m engine up --refresh" if missing else not_ready[0][1]
    yield Finding(_SUBJECT, State.MISSING, "; ".join(problems[:_MAX_SHOWN]) + more, remedy)


def find_silent_controller(cluster: Cluster, manifest: Manifest, live_object: Manifest) -> str:
    """Return a command for an object that has no status: it shows its controller's log, or installs it.

    The result is empty if the object has a status, or is not known to get one.
    """
    operator = find_operator(manifest["apiVersion"], manifest["kind"])
    is_awaited = wait_for("").keys() <= (manifest["metadata"].get("annotations") or {}).keys()
    if manifest["kind"] in _KINDS_OF_BROKER_CLASS:
        operator, is_awaited = INSTALLABLE[EVENTING_RABBITMQ], True
    if not (operator and is_awaited) or (live_object.get("status") or {}).get("conditions"):
        return ""
    for deployment in filter(operator.runs_as, cluster.deployments):
        metadata = deployment["metadata"]
        return f"kubectl -n {metadata['namespace']} logs deployment/{metadata['name']}"
    return operator.install


class LiveObjects:
    """The cluster's objects, loaded with one request per kind and namespace."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._lists: dict[str, dict[str, Manifest]] = {}

    def find(self, manifest: Manifest) -> Manifest | None:
        """Return the live object of a manifest whose kind the cluster serves."""
        kind = self._cluster.kind(manifest["apiVersion"], manifest["kind"])
        assert kind is not None
        metadata = manifest["metadata"]
        path = kind.path(metadata.get("namespace") if kind.namespaced else None)
        if path not in self._lists:
            items = self._cluster.client.pages(path)
            self._lists[path] = {item["metadata"]["name"]: item for item in items}
        return self._lists[path].get(metadata["name"])


def _not_ready_reason(live_object: Manifest) -> str:
    """Return why an object is not ready, or an empty string if it is ready."""
    for name in _READY_CONDITIONS:
        state = condition(live_object, name)
        if state.get("status", "True") != "True":
            return str(state.get("message") or state.get("reason") or f"{name} is {state['status']}")
    return ""


def _read_release(deployment: Manifest) -> str:
    labels = deployment.get("spec", {}).get("template", {}).get("metadata", {}).get("labels", {})
    return str(labels.get(VERSION_LABEL, ""))
