"""Finds out why the pods of an update do not start, and which controller ignores an object."""

import contextlib
import datetime
from collections.abc import Collection, Iterator
from typing import Any, Final

from components.manifests.metadata import TENANT_LABEL
from doctor.cluster import Cluster, Manifest
from doctor.environment import LiveObjects, find_silent_controller
from kn_common.kubernetes_client.rest import ApiError, Client, Unreachable

_REASONS: Final = frozenset(
    {"FailedCreate", "FailedCreatePodSandBox", "FailedAttachVolume", "FailedMount", "ProvisioningFailed"}
)
"""Warning events whose cause no pod's status shows."""
_NORMAL_WAITS: Final = (None, "ContainerCreating", "PodInitializing")
_GRACE: Final = datetime.timedelta(seconds=20)
"""Pods normally wait this long for volumes, and for Secrets that operators create."""
_MAX_MESSAGE: Final = 300


class PodWatcher:
    """Reads pods and events."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def find_problems(self, namespaces: Collection[str]) -> list[str]:
        """Return one line for each problem in these namespaces. The update reports a failing API server."""
        try:
            return [
                line
                for namespace in sorted(filter(None, namespaces))
                for line in (*self._check_pods(namespace), *self._check_events(namespace))
            ]
        except (ApiError, Unreachable):
            return []

    def find_silent_controller(self, manifest: Manifest) -> str:
        """Return a command that shows why an object has no status, or "" if it has one."""
        cluster = Cluster(self._client)
        with contextlib.suppress(ApiError, Unreachable):
            if cluster.kind(manifest["apiVersion"], manifest["kind"]) and (
                live_object := LiveObjects(cluster).find(manifest)
            ):
                return find_silent_controller(cluster, manifest, live_object)
        return ""

    def _check_pods(self, namespace: str) -> Iterator[str]:
        for pod in self._client.pages(f"/api/v1/namespaces/{namespace}/pods", labels=f"!{TENANT_LABEL}"):
            metadata = pod["metadata"]
            if "deletionTimestamp" not in metadata and _age(metadata["creationTimestamp"]) >= _GRACE:
                yield from (f"pod {namespace}/{metadata['name']}: {text}" for text in describe_problems(pod))

    def _check_events(self, namespace: str) -> Iterator[str]:
        for event in self._client.pages(f"/api/v1/namespaces/{namespace}/events", fields="type=Warning"):
            first, last = event.get("firstTimestamp"), event.get("lastTimestamp")
            if event.get("reason") in _REASONS and first and last and _age(last) < _GRACE <= _age(first):
                subject = event["involvedObject"]
                yield f"{subject['kind'].lower()} {namespace}/{subject['name']}: {shorten(event['message'])}"


def describe_problems(pod: dict[str, Any]) -> Iterator[str]:
    """Yield why a pod is not scheduled, and why its containers do not run."""
    status = pod.get("status", {})
    for condition in status.get("conditions", ()):
        if condition.get("reason") == "Unschedulable":
            yield f"cannot be scheduled: {shorten(condition.get('message', ''))}"
    for container in (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())):
        waiting = container.get("state", {}).get("waiting", {})
        if waiting.get("reason") == "CrashLoopBackOff":
            code = container.get("lastState", {}).get("terminated", {}).get("exitCode")
            yield f"container {container['name']} keeps exiting with code {code}"
        elif waiting.get("reason") not in _NORMAL_WAITS:
            yield f"{waiting['reason']}: {shorten(waiting.get('message', ''))}"


def _age(timestamp: str) -> datetime.timedelta:
    return datetime.datetime.now(datetime.UTC) - datetime.datetime.fromisoformat(timestamp)


def shorten(message: str) -> str:
    """Return a message from the cluster as one short line without control characters."""
    text = "".join(character for character in " ".join(message.split()) if character.isprintable())
    return text if len(text) <= _MAX_MESSAGE else f"{text[:_MAX_MESSAGE]}…"
