"""Sets default values and server-managed fields on objects.

Only the defaults that clients and controllers rely on are set. They come from the API server for built-in
kinds, and from the webhooks for Knative kinds.
"""

import copy
import uuid
from collections.abc import Callable

from local.emulator.apiserver import kinds
from local.emulator.apiserver.kinds import Kind
from local.emulator.objects import Json, at, iter_matches, timestamp, with_metadata

Defaults = list[tuple[str, Json | Callable[[Json], Json]]]
"""Pairs of a path pattern and its default values, or a function that returns them. Applied in order."""

_SERVER_METADATA = (
    "uid",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "generation",
)


def _pull_policy(container: Json) -> Json:
    name = container.get("image", "").rpartition("/")[2]
    is_latest = "@" not in name and (":" not in name or name.endswith(":latest"))
    return {"imagePullPolicy": "Always" if is_latest else "IfNotPresent"}


def _pod_spec(path: str) -> Defaults:
    containers, volumes = f"{path}.initContainers|containers.*", f"{path}.volumes.*"
    probes = f"{containers}.livenessProbe|readinessProbe|startupProbe"
    return [
        (
            path,
            {"restartPolicy": "Always", "dnsPolicy": "ClusterFirst", "schedulerName": "default-scheduler"},
        ),
        (path, {"terminationGracePeriodSeconds": 30, "securityContext": {}}),
        (path, lambda spec: {"serviceAccount": spec.get("serviceAccountName")}),
        (containers, {"terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File"}),
        (containers, _pull_policy),
        (f"{containers}.ports.*", {"protocol": "TCP"}),
        (f"{containers}.env.*.valueFrom.fieldRef", {"apiVersion": "v1"}),
        (probes, {"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3}),
        (f"{probes}.httpGet", {"path": "/", "scheme": "HTTP"}),
        (volumes, lambda volume: {"emptyDir": {}} if set(volume) == {"name"} else {}),
        (f"{volumes}.configMap|secret|projected|downwardAPI", {"defaultMode": 0o644}),
        (f"{volumes}.projected.sources.*.serviceAccountToken", {"expirationSeconds": 3600}),
        (f"{volumes}.projected.sources.*.downwardAPI.items.*.fieldRef", {"apiVersion": "v1"}),
    ]


def _revision_spec(path: str) -> Defaults:
    return [
        (path, {"containerConcurrency": 0, "timeoutSeconds": 300, "enableServiceLinks": False}),
        (f"{path}.containers.*", {"resources": {}, "readinessProbe": {"tcpSocket": {"port": 0}}}),
        (f"{path}.containers.*.readinessProbe", {"successThreshold": 1}),
        (
            f"{path}.containers.*.readinessProbe",
            lambda probe: {"timeoutSeconds": 1, "failureThreshold": 3} if probe.get("periodSeconds") else {},
        ),
    ]


_TEMPLATE = _pod_spec("spec.template.spec")
_BINDING: Defaults = [
    ("roleRef", {"apiGroup": kinds.ROLE.group}),
    (
        "subjects.*",
        lambda one: {"apiGroup": kinds.ROLE.group} if one.get("kind") in ("User", "Group") else {},
    ),
]
_DEFAULTS: dict[Kind, Defaults] = {
    kinds.POD: [("spec", {"enableServiceLinks": True, "serviceAccountName": "default"}), *_pod_spec("spec")],
    kinds.JOB: [
        ("spec", lambda spec: {} if "parallelism" in spec else {"completions": 1}),
        ("spec", {"parallelism": 1, "backoffLimit": 6, "suspend": False}),
        ("spec", {"completionMode": "NonIndexed", "podReplacementPolicy": "TerminatingOrFailed"}),
        *_TEMPLATE,
    ],
    kinds.CRONJOB: [
        ("spec", {"concurrencyPolicy": "Allow", "suspend": False}),
        ("spec", {"successfulJobsHistoryLimit": 3, "failedJobsHistoryLimit": 1}),
        *_pod_spec("spec.jobTemplate.spec.template.spec"),
    ],
    kinds.DEPLOYMENT: [
        ("spec", {"replicas": 1, "revisionHistoryLimit": 10, "progressDeadlineSeconds": 600}),
        ("spec.strategy", {"type": "RollingUpdate"}),
        ("spec.strategy", lambda one: {"rollingUpdate": {}} if one["type"] == "RollingUpdate" else {}),
        ("spec.strategy.rollingUpdate", {"maxUnavailable": "25%", "maxSurge": "25%"}),
        *_TEMPLATE,
    ],
    kinds.REPLICASET: [("spec", {"replicas": 1}), *_TEMPLATE],
    kinds.STATEFULSET: [("spec", {"replicas": 1}), *_TEMPLATE],
    kinds.SERVICE: [
        ("spec", {"type": "ClusterIP", "sessionAffinity": "None"}),
        ("spec", lambda spec: {} if spec["type"] == "ExternalName" else {"internalTrafficPolicy": "Cluster"}),
        ("spec.ports.*", lambda port: {"protocol": "TCP", "targetPort": port.get("port")}),
    ],
    kinds.SECRET: [("", {"type": "Opaque"})],
    kinds.ROLEBINDING: _BINDING,
    kinds.CLUSTERROLEBINDING: _BINDING,
    kinds.HPA: [("spec", {"minReplicas": 1})],
    kinds.NETWORKPOLICY: [
        ("spec", lambda spec: {"policyTypes": ["Ingress", "Egress"] if "egress" in spec else ["Ingress"]}),
        ("spec.ingress|egress.*.ports.*", {"protocol": "TCP"}),
    ],
    kinds.KSERVICE: [
        ("spec", {"traffic": [{"latestRevision": True, "percent": 100}]}),
        *_revision_spec("spec.template.spec"),
    ],
    kinds.REVISION: _revision_spec("spec"),
    kinds.TRIGGER: [("spec", {"broker": "default", "filter": {}})],
}


def set_defaults(kind: Kind, obj: Json) -> None:
    """Set the defaults of a decoded object, in place."""
    for pattern, values in _DEFAULTS.get(kind, ()):
        for _, target in iter_matches(obj, pattern):
            for name, value in (values(target) if callable(values) else values).items():
                if value is not None and name not in target:
                    target[name] = copy.deepcopy(value)
    metadata = obj["metadata"]
    if kind is kinds.NAMESPACE and "name" in metadata:
        metadata.setdefault("labels", {})["kubernetes.io/metadata.name"] = metadata["name"]
    elif kind is kinds.JOB and (labels := at(obj, "spec.template.metadata.labels")):
        metadata.setdefault("labels", dict(labels))
    elif kind is kinds.KSERVICE and len(containers := at(obj, "spec.template.spec.containers", ())) == 1:
        containers[0].setdefault("name", "user-container")
    elif kind is kinds.TRIGGER and "spec" in obj:
        metadata.setdefault("labels", {})["eventing.knative.dev/broker"] = obj["spec"]["broker"]
        at(obj, "spec.subscriber.ref", {}).setdefault("namespace", metadata.get("namespace", ""))


def with_server_fields(kind: Kind, obj: Json) -> Json:
    """Return a new object with its UID, generation 1 and initial status. It shares parts with `obj`."""
    uid, generation = str(uuid.uuid4()), 1 if "spec" in obj else None
    server_fields = {"uid": uid, "creationTimestamp": timestamp(), "generation": generation}
    obj = with_metadata(obj, **dict.fromkeys(_SERVER_METADATA) | server_fields)
    if kind is kinds.NAMESPACE:
        return obj | {"spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"}}
    if kind is kinds.JOB and not obj["spec"].get("manualSelector"):
        labels = {"controller-uid": uid, "job-name": obj["metadata"].get("name", "")}
        labels |= {f"batch.kubernetes.io/{name}": value for name, value in labels.items()}
        obj["spec"]["template"]["metadata"].setdefault("labels", {}).update(labels)
        obj["spec"]["selector"] = {"matchLabels": {"batch.kubernetes.io/controller-uid": uid}}
    if kind.status and not kind.custom:
        obj["status"] = {"phase": "Pending"} if kind is kinds.POD else {}
    return obj


def merge_update(kind: Kind, live: Json, obj: Json, subresource: str) -> Json:
    """Return the object to store for an update.

    Fields that the caller may write come from `obj`, and the rest from `live`.
    """
    rest, with_status = (live, obj) if subresource else (obj, live)
    if kind.status:
        rest = {name: value for name, value in rest.items() if name != "status"}
        rest |= {"status": with_status["status"]} if "status" in with_status else {}
    server_fields = {name: live["metadata"].get(name) for name in (*_SERVER_METADATA, "resourceVersion")}
    if rest.get("spec") != live.get("spec"):
        server_fields["generation"] = (server_fields["generation"] or 0) + 1
    return with_metadata(rest, **server_fields)
