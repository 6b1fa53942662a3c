"""Checks that warm instances leave room in the namespace's quota for functions to scale out.

The default quota has that room for instances of the default size. It can be missing if the operator has set
the quota, if warm instances are larger, or if functions are kept warm without `functionKeepWarmSeconds`.
"""

import math
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from components.manifests.function import MIN_SCALE, SERVING, list_pod_containers, read_keep_warm_seconds
from components.manifests.quota import QUOTA
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.network import find_manifest
from kn_common.kubernetes_client.pod_resources import parse_quantity

SUBJECT: Final = "warm instances"
_KEYS: Final = {
    "pods": "quotaPods",
    "requests.cpu": "quotaRequestsCores",
    "requests.memory": "quotaRequestsGib",
    "limits.cpu": "quotaLimitsCores",
    "limits.memory": "quotaLimitsGib",
}
"""The stack key that raises each resource of the quota."""
_THOUSANDTHS: Final = 1000
"""Amounts are counted in thousandths, so that sums of millicores are exact."""
_GIB: Final = 1024**3


@dataclass(frozen=True, kw_only=True)
class _Function:
    name: str
    instance: Mapping[str, int]
    """What one instance uses of the quota."""
    min_scale: int
    max_scale: int
    is_warm: bool
    """Whether it keeps an instance that its minimum scale would not keep."""


def check(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report the resources in which warm instances could keep a function from reaching `maxReplicas`."""
    quota, kind = find_manifest(manifests, "ResourceQuota", QUOTA), cluster.kind(SERVING, "Service")
    if quota is None or kind is None:
        return
    namespace = quota["metadata"]["namespace"]
    functions = [_read_function(service) for service in cluster.client.pages(kind.path(namespace))]
    warm_count = sum(function.is_warm for function in functions)
    if not warm_count:
        return
    others = _measure_other_pods(cluster, namespace)
    findings = [
        _check_resource(
            resource, _parse_amount(quota["spec"]["hard"][resource]) - others[resource], functions
        )
        for resource in _KEYS
    ]
    summary = f"every function can scale out next to the warm instances (functions: {warm_count})"
    yield from [*filter(None, findings)] or [Finding(SUBJECT, State.OK, summary)]


def _check_resource(resource: str, available: int, functions: Sequence[_Function]) -> Finding | None:
    """Return a finding for the function that lacks the most of a resource because of warm instances."""
    permanent = sum(function.min_scale * function.instance[resource] for function in functions)
    warm = sum(function.instance[resource] for function in functions if function.is_warm)
    shortfalls = {}
    for function in functions:
        size = function.instance[resource]
        # Without warm instances, the quota itself may already stop the function below its maximum.
        room = available - permanent
        needed = min(function.max_scale - function.min_scale, room // size if size else 0) * size
        if needed > 0:
            shortfalls[function.name] = needed + warm - function.is_warm * size - room
    name = max(shortfalls, key=shortfalls.__getitem__, default="")
    if not name or shortfalls[name] <= 0:
        return None
    increase = math.ceil(shortfalls[name] / _THOUSANDTHS / (_GIB if resource.endswith("memory") else 1))
    return Finding(
        SUBJECT,
        State.NOTE,
        f"they can use so much of the quota's {resource} that {name} cannot scale out fully",
        f"raise {_KEYS[resource]} by at least {increase}, or keep fewer functions warm",
    )


def _read_function(service: Manifest) -> _Function:
    annotations = service["spec"]["template"].get("metadata", {}).get("annotations", {})
    min_scale = int(annotations.get(MIN_SCALE, 0))
    return _Function(
        name=service["metadata"]["name"],
        instance=_measure_pod(list_pod_containers(service)),
        min_scale=min_scale,
        max_scale=int(annotations.get("autoscaling.knative.dev/max-scale", min_scale)),
        is_warm=read_keep_warm_seconds(service) > 0 and not min_scale,
    )


def _measure_other_pods(cluster: Cluster, namespace: str) -> Counter[str]:
    """Return what the namespace's running pods use of the quota, apart from the instances of functions."""
    total = Counter[str]()
    for pod in cluster.pods:
        metadata, spec = pod["metadata"], pod["spec"]
        is_instance = "serving.knative.dev/service" in metadata.get("labels", {})
        is_finished = pod["status"].get("phase") in ("Succeeded", "Failed")
        if metadata["namespace"] == namespace and not is_instance and not is_finished:
            sidecars = [
                init for init in spec.get("initContainers", ()) if init.get("restartPolicy") == "Always"
            ]
            total += _measure_pod([*spec["containers"], *sidecars])
    return total


def _measure_pod(containers: Iterable[Manifest]) -> Counter[str]:
    amounts = Counter(pods=_parse_amount("1"))
    for container in containers:
        for kind in ("requests", "limits"):
            for name, quantity in container.get("resources", {}).get(kind, {}).items():
                amounts[f"{kind}.{name}"] += _parse_amount(quantity)
    return amounts


def _parse_amount(quantity: str) -> int:
    return round(parse_quantity(quantity) * _THOUSANDTHS)
