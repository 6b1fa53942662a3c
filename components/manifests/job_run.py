"""The Job of a run: a single invocation of a function that may take hours.

The function runs as a sidecar, with the image, variables and service account of its revision. It stops when
the caller container receives the response. Any image that serves events can therefore run as a Job.
"""

import copy
import json
from dataclasses import dataclass, replace
from typing import Any, Final

from components.manifests import iam, invocation_records
from components.manifests.containers import (
    NO_API_ACCESS,
    Compute,
    compute_resources,
    plain_values,
    resources,
    restricted,
    variable,
    variables,
)
from components.manifests.function import (
    NUMBER,
    PORT,
    FunctionArgs,
    build_health_check,
    build_tmp_volume,
    container,
    environment,
    pod_labels,
    variables_from,
)
from components.manifests.metadata import NO_EVICTION, Manifest, manifest_of, object_meta
from components.manifests.placement import ANYWHERE, Placement
from kn_common.job_variables import CALL, CALL_REVISION

COMPONENT: Final = "run"
RUN: Final = "build.notifi.network/run"
"""Label of a run's Jobs and pods, with its id."""
TRY: Final = "build.notifi.network/try"
"""Annotation with the attempt number, starting at 1."""
LAST_ATTEMPT: Final = "build.notifi.network/last-try"
FREE_EVICTIONS: Final = "build.notifi.network/free-evictions"
"""Annotation with the number of further evictions that do not count as attempts."""
MAX_FREE_EVICTIONS: Final = 10
"""Ends a run that makes its nodes fail, or that takes longer than they live."""
REQUESTED_AT: Final = "build.notifi.network/asked-at"
CALLER: Final = "caller"
UNRECORDED_TTL_SECONDS: Final = 30 * 86_400
"""The TTL of a Job whose result is not recorded yet. It is the longest tolerated control plane outage."""
RECORDED_TTL_SECONDS: Final = 3600
"""The TTL of a finished Job whose result is recorded."""
START_SECONDS: Final = 600
"""Time to schedule the pod, pull the image and start, in addition to the invocation's timeout."""

_CALLER_COMPUTE: Final = Compute(cpu_requests=10, memory_requests=64, cpu_limits=100, memory_limits=128)


@dataclass(frozen=True, kw_only=True)
class RunArgs:
    """A run's function, event and limits."""

    name: str
    run_id: str
    function: FunctionArgs
    event: str
    """The event as JSON, in structured mode."""
    number: int
    """The attempt number, starting at 1."""
    last: int
    """The number of the last allowed attempt."""
    asked_at: str
    """Time of the event, RFC 3339. Earlier requests start first."""
    timeout_seconds: int
    cpu: str
    memory: str
    devices: tuple[tuple[str, int], ...] = ()
    """Extended node resources, such as `nvidia.com/gpu`, with their quantities."""
    node_selector: tuple[tuple[str, str], ...] = ()
    """The node labels that the tenant requests. They apply only if there is no `placement`."""
    placement: Placement = ANYWHERE
    """The placement that the environment sets."""
    monitor_image: str
    """The control plane's image, which contains the program that calls the function."""
    priority_class: str = ""
    """PriorityClass of the pod. If empty, the default class is used, as for functions."""
    suspended: bool = False
    """Whether the Job is queued."""


def job(args: RunArgs) -> Manifest:
    """Return the Job of one attempt."""
    function = args.function
    template_labels = pod_labels(function) | {RUN: args.run_id}
    labels = {**template_labels, "app.kubernetes.io/component": COMPONENT}
    annotations = {TRY: str(args.number), LAST_ATTEMPT: str(args.last), REQUESTED_AT: args.asked_at}
    if args.last > args.number:  # A run with one attempt must never start twice.
        annotations[FREE_EVICTIONS] = str(MAX_FREE_EVICTIONS)
    spec = {
        "suspend": args.suspended,
        "backoffLimit": 0,
        "activeDeadlineSeconds": args.timeout_seconds + START_SECONDS,
        "ttlSecondsAfterFinished": UNRECORDED_TTL_SECONDS,
        "template": {
            "metadata": {
                "labels": template_labels,
                "annotations": {
                    NUMBER: str(function.number),
                    **NO_EVICTION,
                    **({iam.SKIP_CONTAINERS: CALLER} if function.has_role else {}),
                    **invocation_records.annotations(sends_records=function.sends_records),
                },
            },
            "spec": _pod(args),
        },
    }
    metadata = object_meta(args.name, function.namespace, labels, annotations)
    return manifest_of("batch/v1", "Job", metadata, spec=spec)


def refund_attempt(job: Manifest) -> Manifest:
    """Return a copy of an evicted Job that allows one more attempt, if it has a free eviction left."""
    annotations = dict(job["metadata"]["annotations"])
    if remaining := int(annotations.get(FREE_EVICTIONS, 0)):
        annotations[FREE_EVICTIONS] = str(remaining - 1)
        annotations[LAST_ATTEMPT] = str(int(annotations[LAST_ATTEMPT]) + 1)
    return {**job, "metadata": {**job["metadata"], "annotations": annotations}}


def retry_job(job: Manifest, name: str) -> Manifest:
    """Return the Job of the next attempt: a copy with a higher `retryCount` in its event."""
    metadata, spec = job["metadata"], job["spec"]
    number = int(metadata["annotations"][TRY]) + 1
    template = copy.deepcopy(spec["template"])
    labels = {
        key: value
        for key, value in template["metadata"]["labels"].items()
        if not _is_job_controller_label(key)
    }
    template["metadata"] = {"labels": labels, "annotations": template["metadata"].get("annotations", {})}
    (caller,) = template["spec"]["containers"]
    event = json.loads(event_of(caller))
    event["data"].setdefault("metadata", {})["retryCount"] = number - 1
    other_variables = [entry for entry in caller["env"] if entry["name"] != CALL]
    caller["env"] = [variable(CALL, _compact_json(event)), *other_variables]
    copied_keys = ("backoffLimit", "activeDeadlineSeconds", "ttlSecondsAfterFinished")
    spec = {"suspend": True, **{key: spec[key] for key in copied_keys}, "template": template}
    metadata = {
        "name": name,
        "namespace": metadata["namespace"],
        "labels": {
            key: value for key, value in metadata["labels"].items() if not _is_job_controller_label(key)
        },
        "annotations": {**metadata["annotations"], TRY: str(number)},
    }
    return manifest_of("batch/v1", "Job", metadata, spec=spec)


def _compact_json(event: Any) -> str:
    """Return an event as compact JSON, because Linux limits a variable to 128 KiB.

    Lone surrogates, which UTF-8 cannot encode, stay escaped.
    """
    text = json.dumps(event, ensure_ascii=False, separators=(",", ":"))
    return text.encode(errors="backslashreplace").decode()


def event_of(caller: Manifest) -> str:
    """Return the event in the container that calls the function, as JSON."""
    return plain_values(caller)[CALL]


def _is_job_controller_label(label: str) -> bool:
    """Return whether Kubernetes sets a label for the pods of one Job."""
    return label.endswith(("controller-uid", "job-name"))


def _pod(args: RunArgs) -> Manifest:
    placement = Placement(node_selector=args.node_selector) if args.placement == ANYWHERE else args.placement
    return {
        "restartPolicy": "Never",
        **({"priorityClassName": args.priority_class} if args.priority_class else {}),
        "serviceAccountName": args.function.function_name,
        **NO_API_ACCESS,
        **placement.pod_fields(args.function.architecture),
        "initContainers": [_function(args)],
        "containers": [_caller(args)],
        "volumes": [build_tmp_volume(args.function)],
    }


def _function(args: RunArgs) -> Manifest:
    """Return the function's container.

    Its variables are set inline, because the shared ConfigMap may change during the run.
    """
    function = args.function
    overrides = {"TIMEOUT_SECONDS": str(args.timeout_seconds), "MAX_CONCURRENCY": "1"}
    values = {**environment(function), **dict(function.variables), **overrides}
    entries = [*variables(values), *variables_from(function)]
    devices = {name: str(count) for name, count in args.devices}
    limits = resources((args.cpu, args.memory), (args.cpu, args.memory))
    base = container(replace(function, tmp_volume=True))  # A Job gains little from starting 0.3 s sooner.
    del base["envFrom"], base["readinessProbe"]
    return {
        **base,
        "restartPolicy": "Always",
        "env": list({entry["name"]: entry for entry in entries}.values()),
        "startupProbe": {
            **build_health_check(function),
            "periodSeconds": 1,
            "failureThreshold": START_SECONDS,
        },
        "resources": {key: {**value, **devices} for key, value in limits.items()},
    }


def _caller(args: RunArgs) -> Manifest:
    values = {
        CALL: args.event,
        CALL_REVISION: str(args.function.number),
        "TIMEOUT_SECONDS": str(args.timeout_seconds),
        "BROKER_URL": args.function.broker_url,
        "PORT": str(PORT),
    }
    return {
        "name": CALLER,
        "image": args.monitor_image,
        "command": ["python", "-m", "monitor.caller"],
        "env": variables(values),
        "resources": compute_resources(_CALLER_COMPUTE.raise_cpu_limit(args.function.helper_millicores)),
        "securityContext": restricted(),
    }
