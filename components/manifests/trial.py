"""The Job of a trial: new code answers past calls beside the code that runs, where neither reaches anything.

The pod has the running code twice, so that what is new in each answer can be told from what has changed. No
policy opens a way for its label, it has no Secret, and it writes to its own empty folders only. Policies do
not hold a new pod at once, so `guard` keeps the functions from starting until they do.
"""

import base64
from dataclasses import dataclass
from typing import Final

from components.manifests import kept_calls
from components.manifests.containers import (
    NO_API_ACCESS,
    on_nodes_of,
    resources,
    restricted,
    variables,
)
from components.manifests.function import HEALTH, FunctionArgs, environment
from components.manifests.metadata import Manifest, function_labels, manifest_of, object_meta

COMPONENT: Final = "trial"
GUARD: Final = "guard"
CALLER: Final = "caller"
OLD, AGAIN, NEW = "old", "again", "new"
"""Containers of the functions."""
DEADLINE_SECONDS: Final = 900

_PORTS: Final = {OLD: 18081, AGAIN: 18082, NEW: 18083}
_SEEDS: Final = {OLD: "1", AGAIN: "2", NEW: "1"}
"""Python orders sets by this: unchanged code has the old order, and the copy shows that it is chance."""
_CALLS: Final = "/trial/calls.gz"
_MOUNT: Final = {"name": "calls", "mountPath": "/trial", "readOnly": True}
_WITHOUT_MESH: Final = {"sidecar.istio.io/inject": "false", "istio.io/dataplane-mode": "none"}
"""A mesh's proxy would accept the connections that have to fail."""


@dataclass(frozen=True, kw_only=True)
class TrialArgs:
    """The two revisions of a trial."""

    name: str
    """Name of the Job, and of the ConfigMap with the calls."""
    old: FunctionArgs
    new: FunctionArgs
    monitor_image: str


def job(args: TrialArgs) -> Manifest:
    """Return the Job; it waits for its turn and its calls."""
    new = args.new
    labels = function_labels(new.third_party_id, new.parser_id, COMPONENT)
    spec = {
        "suspend": True,
        "backoffLimit": 1000,  # restarts count, and a call may end a function's process
        "activeDeadlineSeconds": DEADLINE_SECONDS,
        "template": {
            "metadata": {
                "labels": {**labels, **_WITHOUT_MESH},
                "annotations": {"linkerd.io/inject": "disabled"},
            },
            "spec": _pod(args),
        },
    }
    return manifest_of("batch/v1", "Job", object_meta(args.name, new.namespace, labels), spec=spec)


def calls(job: Manifest, packed: bytes) -> Manifest:
    """Return the ConfigMap with the calls of a Job that exists; it goes with the Job."""
    own = job["metadata"]
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": own["name"], "uid": own["uid"]}
    files = {_CALLS.rpartition("/")[2]: base64.b64encode(packed).decode()}
    metadata = {**object_meta(own["name"], own["namespace"], own["labels"]), "ownerReferences": [owner]}
    return manifest_of("v1", "ConfigMap", metadata, binaryData=files)


def _pod(args: TrialArgs) -> Manifest:
    functions = {OLD: args.old, AGAIN: args.old, NEW: args.new}
    caller = _own(CALLER, args, "caller", _CALLS, *map(str, _PORTS.values()))
    return {
        "restartPolicy": "OnFailure",
        "terminationGracePeriodSeconds": 1,
        "serviceAccountName": args.new.function_name,
        **NO_API_ACCESS,
        # Nobody answers there, so a name fails at once, where a closed address takes its time.
        "dnsPolicy": "None",
        "dnsConfig": {"nameservers": ["127.0.0.1"]},
        **on_nodes_of(args.new.architecture),
        "initContainers": [_own(GUARD, args, "guard")],
        "containers": [*map(_function, functions, functions.values()), {**caller, "volumeMounts": [_MOUNT]}],
        "volumes": [
            {"name": "calls", "configMap": {"name": args.name}},
            *({"name": name, "emptyDir": {}} for name in functions),
        ],
    }


def _function(name: str, function: FunctionArgs) -> Manifest:
    values = {
        "PYTHONHASHSEED": _SEEDS[name],
        **environment(function),
        **dict(function.variables),
        **{each: kept_calls.MASKED for each, _, _ in function.secret_variables},
        "PORT": str(_PORTS[name]),
        "LOG_LEVEL": "debug",  # so that replies have stacks
        "OTEL_SDK_DISABLED": "true",
        kept_calls.VARIABLE: "false",
        "KNATIVE_LAMBDA_TRIAL": _CALLS,
    }
    return {
        "name": name,
        "image": function.image,
        "env": variables(values),
        "readinessProbe": {"httpGet": {"path": HEALTH, "port": _PORTS[name]}, "periodSeconds": 1},
        "resources": resources(function.requests, function.limits),
        "securityContext": restricted(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [_MOUNT, {"name": name, "mountPath": "/tmp"}],  # noqa: S108 - inside the container
    }


def _own(name: str, args: TrialArgs, program: str, *arguments: str) -> Manifest:
    return {
        "name": name,
        "image": args.monitor_image,
        "command": ["python", "-m", f"monitor.trial.{program}", *arguments],
        "resources": resources(("50m", "64Mi"), ("500m", "256Mi")),
        "securityContext": restricted(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
    }
