"""The output of `kubectl get`: columns per kind, as a meta.k8s.io/v1 Table.

Kinds without a local controller, such as Deployments, show only their name and age.
"""

import datetime
from collections.abc import Callable
from typing import Any

from local.emulator.apiserver import kinds
from local.emulator.apiserver.kinds import Kind
from local.emulator.objects import (
    Json,
    at,
    condition,
    is_terminating,
    is_true,
    iter_matches,
    label,
    now,
)

Columns = dict[str, str | Callable[[Json], Any]]
"""Maps each column's heading to the path of its value, or to a function that computes it."""


def table(kind: Kind, objects: list[Json], revision: str) -> Json:
    """Return objects as a Table."""
    wide = _WIDE.get(kind, {})
    columns: Columns = {"Name": "metadata.name", **_COLUMNS.get(kind, _AGE), **wide}
    return {
        "kind": "Table",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": {"resourceVersion": revision},
        "columnDefinitions": [
            {
                "name": name,
                "type": "string",
                "format": "name" * (name == "Name"),
                "priority": int(name in wide),
            }
            for name in columns
        ],
        "rows": [
            {
                "cells": [
                    column(obj) if callable(column) else at(obj, column, "") for column in columns.values()
                ],
                "object": obj,
            }
            for obj in objects
        ],
    }


def _format_age(start: str | None, end: str | None = None) -> str:
    """Return the time between two timestamps, or since one, as kubectl shows it: `45s`, `3m`, `5h`, `12d`."""
    if not start:
        return ""
    parse = datetime.datetime.fromisoformat
    seconds = max(0, int(((parse(end) if end else now()) - parse(start)).total_seconds()))
    for unit, size, limit in (("s", 1, 120), ("m", 60, 180), ("h", 3600, 48)):
        if seconds // size < limit:
            return f"{seconds // size}{unit}"
    return f"{seconds // 86400}d"


def _values_at(obj: Json, pattern: str) -> list[Any]:
    return [value for _, value in iter_matches(obj, pattern)]


def _pod_status(pod: Json) -> str:
    phase = at(pod, "status.phase")
    reasons = _values_at(pod, "status.reason") + _values_at(
        pod, "status.containerStatuses.*.state.waiting|terminated.reason"
    )
    reasons = [phase, *(reason for reason in reasons if (reason, phase) != ("Completed", "Running"))]
    return "Terminating" if is_terminating(pod) else str(reasons[-1])


def _job_status(job: Json) -> str:
    true_conditions = (name for name in ("Complete", "Failed", "Suspended") if is_true(job, name))
    return "Terminating" if is_terminating(job) else next(true_conditions, "Running")


_AGE: Columns = {"Age": lambda obj: _format_age(obj["metadata"]["creationTimestamp"])}
_DATA: Columns = {"Data": lambda obj: sum(map(len, _values_at(obj, "data|binaryData")))}
_ROLE: Columns = {
    "Role": lambda binding: f"{at(binding, 'roleRef.kind')}/{at(binding, 'roleRef.name')}",
    **_AGE,
}
_READY: Columns = {
    "Ready": lambda obj: condition(obj, "Ready").get("status", ""),
    "Reason": lambda obj: condition(obj, "Ready").get("reason", ""),
}
_LATEST: Columns = {
    "LatestCreated": "status.latestCreatedRevisionName",
    "LatestReady": "status.latestReadyRevisionName",
}
_COLUMNS: dict[Kind, Columns] = {
    kinds.POD: {
        "Ready": lambda pod: (
            f"{sum(_values_at(pod, 'status.containerStatuses.*.ready'))}/{len(pod['spec']['containers'])}"
        ),
        "Status": _pod_status,
        "Restarts": lambda pod: sum(_values_at(pod, "status.containerStatuses.*.restartCount")),
        **_AGE,
    },
    kinds.JOB: {
        "Status": _job_status,
        "Completions": lambda job: f"{at(job, 'status.succeeded', 0)}/{at(job, 'spec.completions', 1)}",
        "Duration": lambda job: _format_age(at(job, "status.startTime"), at(job, "status.completionTime")),
        **_AGE,
    },
    kinds.NAMESPACE: {"Status": "status.phase", **_AGE},
    kinds.CONFIGMAP: _DATA | _AGE,
    kinds.SECRET: {"Type": "type", **_DATA, **_AGE},
    kinds.EVENT: {
        "Last Seen": lambda event: _format_age(
            event.get("lastTimestamp") or event["metadata"]["creationTimestamp"]
        ),
        "Type": "type",
        "Reason": "reason",
        "Object": lambda event: "/".join(_values_at(event, "involvedObject.kind|name")).lower(),
        "Message": "message",
    },
    kinds.ROLEBINDING: _ROLE,
    kinds.CLUSTERROLEBINDING: _ROLE,
    kinds.KSERVICE: {"URL": "status.url", **_LATEST, **_READY},
    kinds.REVISION: {
        "Config Name": lambda obj: label(obj, "serving.knative.dev/configuration"),
        "Generation": lambda obj: label(obj, "serving.knative.dev/configurationGeneration"),
        **_READY,
        "Actual Replicas": "status.actualReplicas",
        "Desired Replicas": "status.desiredReplicas",
    },
    kinds.CONFIGURATION: _LATEST | _READY,
    kinds.ROUTE: {"URL": "status.url", **_READY},
    kinds.BROKER: {"URL": "status.address.url", **_READY, **_AGE},
    kinds.TRIGGER: {"Broker": "spec.broker", "Subscriber_URI": "status.subscriberUri", **_READY, **_AGE},
}
_WIDE: dict[Kind, Columns] = {
    kinds.POD: {"IP": "status.podIP"},
    kinds.JOB: {
        "Containers": lambda job: ",".join(_values_at(job, "spec.template.spec.containers.*.name")),
        "Images": lambda job: ",".join(_values_at(job, "spec.template.spec.containers.*.image")),
    },
}
"""Additional columns for `-o wide`."""
