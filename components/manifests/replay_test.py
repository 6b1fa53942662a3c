"""The Job of a replay test: new and current code process recorded invocations in isolation.

The pod runs the current code twice, to distinguish nondeterministic parts of a response from real changes. No
network policy lets it open a connection, it has no Secrets, and it writes only to its own empty volumes.
Network policies do not apply to a new pod immediately, so `guard` delays the functions until they do. Then
`loader` receives the data of large events from the control plane.
"""

import base64
from dataclasses import dataclass, replace
from typing import Final

from components.manifests import invocation_history, invocation_records
from components.manifests.containers import (
    NO_API_ACCESS,
    Compute,
    compute_resources,
    from_field,
    resources,
    restricted,
    variables,
)
from components.manifests.function import (
    HEALTH,
    FunctionArgs,
    build_tmp_volume,
    environment,
    program,
    select_account_without_role,
)
from components.manifests.metadata import Manifest, function_labels, manifest_of, object_meta
from components.manifests.network_policies import REPLAY_TEST_LOADER
from components.manifests.placement import ANYWHERE, Placement

COMPONENT: Final = "trial"
GUARD: Final = "guard"
LOADER: Final = "loader"
CALLER: Final = "caller"
OLD, AGAIN, NEW = "old", "again", "new"
"""Containers of the functions."""
DEADLINE_SECONDS: Final = 900
MAX_STORED_EVENTS: Final = 32
"""The number of events whose data comes from the bucket. Each takes up to 11 MiB of the node's disk."""

_MONITOR_COMPUTE: Final = Compute(cpu_requests=50, memory_requests=64, cpu_limits=500, memory_limits=256)
_CALLER_COMPUTE: Final = replace(_MONITOR_COMPUTE, memory_limits=512)
"""It parses three responses of up to 8 MiB at a time, and keeps their differences."""
_PORTS: Final = {OLD: 18081, AGAIN: 18082, NEW: 18083}
_SEEDS: Final = {OLD: "1", AGAIN: "2", NEW: "1"}
"""The seed determines Python's set order.

Unchanged code keeps the old order, and the second copy reveals that the order is arbitrary.
"""
_CALLS: Final = "/trial/calls.gz"
_MOUNT: Final = {"name": "calls", "mountPath": "/trial", "readOnly": True}
_STORED: Final = {"name": "stored", "mountPath": "/stored"}
_WITHOUT_MESH: Final = {"sidecar.istio.io/inject": "false", "istio.io/dataplane-mode": "none"}
"""Disables service meshes, whose proxy would accept connections that must fail."""


@dataclass(frozen=True, kw_only=True)
class ReplayTestArgs:
    """The two revisions of a replay test."""

    name: str
    """Name of the Job, and of the ConfigMap with the recorded invocations."""
    old: FunctionArgs
    new: FunctionArgs
    monitor_image: str
    placement: Placement = ANYWHERE


def job(args: ReplayTestArgs) -> Manifest:
    """Return the Job. It is suspended until it has a slot and its ConfigMap exists."""
    new = args.new
    labels = function_labels(new.third_party_id, new.parser_id, COMPONENT)
    spec = {
        "suspend": True,
        "backoffLimit": 1000,  # restarts count, and an invocation may crash a function's process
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


def calls(job: Manifest, compressed: bytes) -> Manifest:
    """Return the ConfigMap with an existing Job's invocations. The Job owns it."""
    job_metadata = job["metadata"]
    owner = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "name": job_metadata["name"],
        "uid": job_metadata["uid"],
    }
    files = {_CALLS.rpartition("/")[2]: base64.b64encode(compressed).decode()}
    metadata = {
        **object_meta(job_metadata["name"], job_metadata["namespace"], job_metadata["labels"]),
        "ownerReferences": [owner],
    }
    return manifest_of("v1", "ConfigMap", metadata, binaryData=files)


def read_calls(config_map: Manifest) -> bytes:
    """Return the compressed invocations in a ConfigMap of `calls`."""
    return base64.b64decode(config_map["binaryData"][_CALLS.rpartition("/")[2]])


def _pod(args: ReplayTestArgs) -> Manifest:
    functions = {OLD: args.old, AGAIN: args.old, NEW: args.new}
    paths, mounts = (_CALLS, _STORED["mountPath"]), {"volumeMounts": [_MOUNT, _STORED]}
    guard = _monitor_container(GUARD, args, _MONITOR_COMPUTE)
    loader = _monitor_container(LOADER, args, _MONITOR_COMPUTE, *paths, str(REPLAY_TEST_LOADER))
    caller = _monitor_container(CALLER, args, _CALLER_COMPUTE, *paths, *map(str, _PORTS.values()))
    return {
        "restartPolicy": "OnFailure",
        "terminationGracePeriodSeconds": 1,
        **select_account_without_role(args.new),
        **NO_API_ACCESS,
        # No DNS server listens there, so lookups fail immediately instead of timing out.
        "dnsPolicy": "None",
        "dnsConfig": {"nameservers": ["127.0.0.1"]},
        **args.placement.pod_fields(args.new.architecture),
        "initContainers": [guard, {**loader, **mounts, "env": [from_field("HOST", "status.podIP")]}],
        "containers": [*map(_function, functions, functions.values()), {**caller, **mounts}],
        "volumes": [
            {"name": "calls", "configMap": {"name": args.name}},
            {"name": _STORED["name"], "emptyDir": {"sizeLimit": f"{11 * MAX_STORED_EVENTS}Mi"}},
            *({**build_tmp_volume(function), "name": name} for name, function in functions.items()),
        ],
    }


def _function(name: str, function: FunctionArgs) -> Manifest:
    values = {
        "PYTHONHASHSEED": _SEEDS[name],
        **environment(function),
        **dict(function.variables),
        **{variable_name: invocation_history.MASKED for variable_name, _, _ in function.secret_variables},
        "PORT": str(_PORTS[name]),
        "LOG_LEVEL": "debug",  # so that replies include stack traces
        "OTEL_SDK_DISABLED": "true",
        invocation_history.VARIABLE: "false",
        invocation_records.VARIABLE: "",
        "KNATIVE_LAMBDA_TRIAL": _CALLS,
    }
    return {
        "name": name,
        **program(function),
        "env": variables(values),
        "readinessProbe": {"httpGet": {"path": HEALTH, "port": _PORTS[name]}, "periodSeconds": 1},
        "resources": resources(function.requests, function.limits),
        "securityContext": restricted(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [_MOUNT, {"name": name, "mountPath": "/tmp"}],  # noqa: S108 - inside the container
    }


def _monitor_container(name: str, args: ReplayTestArgs, compute: Compute, *arguments: str) -> Manifest:
    return {
        "name": name,
        "image": args.monitor_image,
        "command": ["python", "-m", f"monitor.trial.{name}", *arguments],
        "resources": compute_resources(compute.raise_cpu_limit(args.new.helper_millicores)),
        "securityContext": restricted(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
    }
