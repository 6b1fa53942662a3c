"""Readiness rules by kind. They read related objects through a `Lookup`."""

import builtins
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Protocol

from engine.kubernetes.objects.kinds import group_of
from engine.kubernetes.objects.normalization import quantity
from kn_common.kubernetes_client.selectors import selector_text

Json = dict[str, Any]


@dataclass(frozen=True)
class Readiness:
    """Whether an object is ready or has failed permanently, and the reasons."""

    ready: bool
    reasons: tuple[str, ...] = ()
    failed: bool = False


READY = Readiness(True)


def unready(*reasons: str) -> Readiness:
    """Return the result for an object that is not ready yet."""
    return Readiness(False, tuple(reason for reason in reasons if reason))


class Lookup(Protocol):
    """Reads related objects in the object's namespace."""

    def list(self, api_version: str, kind: str, labels: str = "") -> builtins.list[Json]:
        """Return the objects of a kind with these labels (`a=b,c=d`)."""

    def get(self, api_version: str, kind: str, name: str) -> Json | None:
        """Return one object; None if it does not exist."""


ReadinessCheck = Callable[[Json, Lookup], Readiness]


@dataclass(frozen=True)
class Rule:
    """The readiness rule of a kind.

    `limit_seconds` overrides the resource's timeout. `related` means that the rule depends on other objects,
    so it must be checked again even if this object does not change. `patient` restarts the timeout after each
    change of the object.
    """

    judge: ReadinessCheck
    limit_seconds: float | None = None
    related: bool = False
    patient: bool = False


def rule_for(api_version: str, kind: str) -> Rule | None:
    """Return the rule for a kind, or None if its objects are ready as soon as they exist."""
    return _RULES.get((group_of(api_version), kind))


def condition(document: Json, name: str) -> Json:
    """Return a status condition by type. Empty if it is missing."""
    conditions: list[Json] = _status(document).get("conditions") or []
    return next((item for item in conditions if item.get("type") == name), {})


def is_observed(document: Json) -> bool:
    """Return whether the controller has processed the newest generation.

    True for objects without these fields.
    """
    observed = _status(document).get("observedGeneration")
    return observed is None or observed >= document["metadata"].get("generation", 0)


def generic(document: Json, _: Lookup) -> Readiness:
    """Check an object without a specific rule, using its Ready, Reconciling and Stalled conditions."""
    if not is_observed(document):
        return unready("its controller has not processed the newest generation")
    for name, unready_status in (
        ("Reconciling", "True"),
        ("Stalled", "True"),
        ("Ready", "False"),
        ("Ready", "Unknown"),
    ):
        if condition(document, name).get("status") == unready_status:
            return unready(_describe_condition(condition(document, name)))
    return READY


def _check_deployment(document: Json, lookup: Lookup) -> Readiness:
    if (_status(document).get("observedGeneration") or 0) < document["metadata"].get("generation", 0):
        return unready("the deployment's controller has not processed the newest generation")
    available, progressing = condition(document, "Available"), condition(document, "Progressing")
    if available.get("status") != "True":
        return unready(_describe_condition(available), "Minimum number of live Pods was not attained")
    revision = _revision(document)
    if revision != "1" and progressing.get("reason") != "NewReplicaSetAvailable":
        return unready(_describe_condition(progressing))
    replica_set = _newest_replica_set(document, lookup, revision)
    if replica_set is None:
        return unready(f"the ReplicaSet of revision {revision} was not found")
    desired, ready = _replicas(replica_set), _status(replica_set).get("readyReplicas") or 0
    if ready < desired:
        return unready(f"{ready} of {desired} Pods of the newest ReplicaSet are ready")
    return _check_volume_claims(document, lookup)


def _newest_replica_set(document: Json, lookup: Lookup, revision: str) -> Json | None:
    labels = (document["spec"].get("selector") or {}).get("matchLabels") or {}
    for item in lookup.list("apps/v1", "ReplicaSet", selector_text(labels)):
        owners = item["metadata"].get("ownerReferences") or []
        if _revision(item) == revision and any(
            owner["uid"] == document["metadata"]["uid"] for owner in owners
        ):
            return item
    return None


def _check_volume_claims(document: Json, lookup: Lookup) -> Readiness:
    volumes = document["spec"]["template"].get("spec", {}).get("volumes") or []
    names = [
        volume["persistentVolumeClaim"]["claimName"]
        for volume in volumes
        if "persistentVolumeClaim" in volume
    ]
    unbound = [name for name in names if _phase(lookup.get("v1", "PersistentVolumeClaim", name)) != "Bound"]
    return unready(f"PersistentVolumeClaims are not bound: {', '.join(unbound)}") if unbound else READY


def _check_stateful_set(document: Json, _: Lookup) -> Readiness:
    status, desired = _status(document), _replicas(document)
    if not is_observed(document) or status.get("observedGeneration") is None:
        return unready("the controller has not processed the newest generation")
    on_delete = (document["spec"].get("updateStrategy") or {}).get("type") == "OnDelete"
    count_fields: tuple[str, ...] = ("replicas", "readyReplicas")
    if not (on_delete and document["metadata"].get("generation", 1) > 1):
        count_fields += ("currentReplicas",)
        if status.get("currentRevision") != status.get("updateRevision"):
            return unready("Pods of the old revision still have to be replaced")
    mismatches = [
        f"{status.get(name) or 0} of {desired} {name}"
        for name in count_fields
        if (status.get(name) or 0) != desired
    ]
    return unready(*mismatches) if mismatches else READY


def _check_daemon_set(document: Json, _: Lookup) -> Readiness:
    status = _status(document)
    if (status.get("observedGeneration") or 0) < document["metadata"].get("generation", 0):
        return unready("the controller has not processed the newest generation")
    desired = status.get("desiredNumberScheduled") or 0
    count_fields = ("currentNumberScheduled", "updatedNumberScheduled", "numberAvailable", "numberReady")
    shortfalls = [
        f"{status.get(name) or 0} of {desired} {name}"
        for name in count_fields
        if (status.get(name) or 0) < desired
    ]
    return unready(*shortfalls) if shortfalls else READY


def _check_job(document: Json, _: Lookup) -> Readiness:
    failed = condition(document, "Failed")
    if failed.get("status") == "True":
        return Readiness(False, (_describe_condition(failed),), failed=True)
    complete = _status(document).get("startTime") and condition(document, "Complete").get("status") == "True"
    return READY if complete else unready("the Job has not completed")


def _pod(document: Json, _: Lookup) -> Readiness:
    if _phase(document) == "Succeeded":
        return READY
    missing = [
        condition(document, name)
        or {"type": name, "reason": "Missing", "message": f"{name} is not reported yet"}
        for name in ("PodScheduled", "Initialized", "Ready")
        if condition(document, name).get("status") != "True"
    ]
    return unready(*map(_describe_condition, missing), *pod_problems([document])) if missing else READY


def _check_service(document: Json, lookup: Lookup) -> Readiness:
    spec = document["spec"]
    if spec.get("type") == "LoadBalancer" and not (_status(document).get("loadBalancer") or {}).get(
        "ingress"
    ):
        return unready("no load balancer address was assigned")
    if spec.get("type") == "ExternalName" or spec.get("clusterIP") == "None" or not spec.get("selector"):
        return READY
    name = document["metadata"]["name"]
    slices = lookup.list("discovery.k8s.io/v1", "EndpointSlice", f"kubernetes.io/service-name={name}")
    endpoints = [endpoint for item in slices for endpoint in item.get("endpoints") or []]
    waiting = [item for item in endpoints if (item.get("conditions") or {}).get("ready") is False]
    waiting = [item for item in waiting if not (item.get("conditions") or {}).get("terminating")]
    return (
        unready(f"{len(waiting)} of {len(endpoints)} Pods behind the Service are not ready")
        if waiting
        else READY
    )


def _check_ingress(document: Json, lookup: Lookup) -> Readiness:
    if not (_status(document).get("loadBalancer") or {}).get("ingress"):
        return unready("no address was assigned to the Ingress")
    rules = document["spec"].get("rules") or []
    paths = [path for rule in rules for path in (rule.get("http") or {}).get("paths") or []]
    backends = [path.get("backend") or {} for path in paths]
    names = {
        str((item.get("service") or {}).get("name") or item.get("serviceName") or "") for item in backends
    }
    names.discard("")
    missing = sorted(name for name in names if lookup.get("v1", "Service", name) is None)
    return (
        unready(f"the Services that its paths reference do not exist: {', '.join(missing)}")
        if missing
        else READY
    )


def _check_volume(document: Json, _: Lookup) -> Readiness:
    return (
        READY if _phase(document) in ("Available", "Bound") else unready(f"its phase is {_phase(document)}")
    )


def _check_claim(document: Json, lookup: Lookup) -> Readiness:
    if _phase(document) == "Bound":
        return READY
    class_name = document["spec"].get("storageClassName")
    storage_class = lookup.get("storage.k8s.io/v1", "StorageClass", class_name) if class_name else None
    if storage_class and storage_class.get("volumeBindingMode") == "WaitForFirstConsumer":
        return READY
    return unready(f"its phase is {_phase(document) or 'not reported'}")


def _check_replication_controller(document: Json, _: Lookup) -> Readiness:
    available, desired = _status(document).get("availableReplicas") or 0, _replicas(document)
    return READY if available == desired else unready(f"{available} of {desired} replicas are available")


def _check_quota(document: Json, _: Lookup) -> Readiness:
    hard = document.get("spec", {}).get("hard") or {}
    stored = _status(document).get("hard") or {}
    same = {key: quantity(value) for key, value in hard.items()} == {
        k: quantity(v) for k, v in stored.items()
    }
    return READY if same else unready("status.hard does not equal spec.hard yet")


def _check_secret(document: Json, _: Lookup) -> Readiness:
    waiting = document.get("type") == "kubernetes.io/service-account-token" and not document.get("data")
    return unready("the token has not been populated") if waiting else READY


def _check_crd(document: Json, _: Lookup) -> Readiness:
    established = condition(document, "Established")
    return (
        READY
        if established.get("status") == "True"
        else unready(_describe_condition(established) or "not established")
    )


def pod_problems(pods: list[Json]) -> tuple[str, ...]:
    """Return the reasons why containers of these Pods do not run: container states and failed conditions."""
    problems: list[str] = []
    for pod in pods:
        name = f"Pod {pod['metadata'].get('namespace', '')}/{pod['metadata']['name']}"
        failed = [item for item in _status(pod).get("conditions") or [] if item.get("status") == "False"]
        problems += [f"[{name}]: {item['message']}" for item in failed if item.get("message")]
        states = [
            *(_status(pod).get("initContainerStatuses") or []),
            *(_status(pod).get("containerStatuses") or []),
        ]
        problems += [f"[{name}]: {text}" for state in states if (text := _container_problem(state))]
    return tuple(dict.fromkeys(problems))


def _container_problem(state: Json) -> str:
    current = state.get("state") or {}
    waiting = current.get("waiting") or {}
    terminated = current.get("terminated") or (state.get("lastState") or {}).get("terminated") or {}
    parts = []
    if waiting.get("reason") not in (None, "ContainerCreating", "PodInitializing"):
        parts.append(f"[{waiting['reason']}] {waiting.get('message', '')}".strip())
    if terminated.get("exitCode"):
        reason, message = terminated.get("reason", "Error"), terminated.get("message", "")
        text = f"terminated with exit code {terminated['exitCode']} ({reason}) {message}"
        parts.append(text.strip())
    return f"container {state.get('name')}: {'; '.join(parts)}" if parts else ""


def _describe_condition(item: Json) -> str:
    if not item:
        return ""
    return f"[{item.get('reason') or item.get('type')}] {item.get('message') or ''}".strip()


def _status(document: Json) -> Json:
    return document.get("status") or {}


def _phase(document: Json | None) -> str:
    return str(_status(document or {}).get("phase", ""))


def _replicas(document: Json) -> int:
    replicas = document["spec"].get("replicas")
    return 1 if replicas is None else int(replicas)


def _revision(document: Json) -> str:
    annotations = document["metadata"].get("annotations") or {}
    return str(annotations.get("deployment.kubernetes.io/revision", ""))


_RULES: dict[tuple[str, str], Rule] = {
    ("apps", "Deployment"): Rule(_check_deployment, related=True),
    ("apps", "StatefulSet"): Rule(_check_stateful_set),
    ("apps", "DaemonSet"): Rule(_check_daemon_set),
    ("batch", "Job"): Rule(_check_job, patient=True),
    ("", "Pod"): Rule(_pod, patient=True),
    ("", "Service"): Rule(_check_service, related=True),
    ("networking.k8s.io", "Ingress"): Rule(_check_ingress, related=True),
    ("extensions", "Ingress"): Rule(_check_ingress, related=True),
    ("", "PersistentVolume"): Rule(_check_volume, limit_seconds=300),
    ("", "PersistentVolumeClaim"): Rule(_check_claim, limit_seconds=300, related=True),
    ("", "ReplicationController"): Rule(_check_replication_controller, limit_seconds=600),
    ("", "ResourceQuota"): Rule(_check_quota, limit_seconds=60),
    ("", "Secret"): Rule(_check_secret, limit_seconds=5),
    ("apiextensions.k8s.io", "CustomResourceDefinition"): Rule(_check_crd, limit_seconds=60),
}
