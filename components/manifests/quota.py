"""The namespace's ResourceQuota, and the LimitRange with the defaults of containers.

A quota counts all pods in the namespace: those of functions, builds and the platform. The numbers in
`Capacity` are the functions' share. The requests of all other pods are added, so that the platform never uses
that share.
"""

import math
from dataclasses import replace
from typing import Any, Final

from components.manifests import acme_solver, function_defaults, schedule
from components.manifests.broker import INGRESS
from components.manifests.build_args import EXECUTOR_COMPUTE as EXECUTOR
from components.manifests.build_monitor import MONITOR_COMPUTE as MONITOR
from components.manifests.capacity import Capacity
from components.manifests.consumer import COMPUTE as CONSUMER
from components.manifests.containers import Compute, compute_resources, parse_millicores
from components.manifests.dead_letters import COMPUTE as DEAD_LETTERS
from components.manifests.kaniko import KEEPER_COMPUTE as COMPILER_CACHE
from components.manifests.knative import QUEUE_PROXY
from components.manifests.metadata import Manifest, manifest_of, platform_meta
from components.manifests.registry_proxy import COMPUTE as REGISTRY_PROXY
from components.manifests.scan import COMPUTE as SCANNER
from components.manifests.trigger import DISPATCHER

QUOTA: Final = "knative-lambda-quota"
LIMITS: Final = "knative-lambda-limits"

_PROXY_SHARE: Final = 200
"""Millicores of each queue-proxy's limit that `Capacity` already includes. The rest is added."""

_BROKER_PODS: Final = 2
"""The Broker's ingress and its dead letter dispatcher."""

_FIXED_PODS: Final = _BROKER_PODS + 1
"""The Broker's pods and the RabbitmqSource's adapter."""

WAIT_UNTIL_COUNTED: Final = {
    "pulumi.com/waitFor": "jsonpath={.status.used['count/services.serving.knative.dev']}",
    "pulumi.com/timeoutSeconds": "600",
}
"""A quota rejects Knative Services until it has counted them. Its controller discovers new kinds every 30
seconds, and a quota that is older than that discovery may wait five minutes for the next count."""


def enlarge_capacity(
    capacity: Capacity,
    *,
    pods: int | None,
    warm_pods: int,
    millicores: int,
    proxy: Compute | None = None,
) -> Capacity:
    """Return default capacity with room for warm instances, and for the default CPU limit.

    Kubernetes counts an idle pod like a busy one, and evicts none to admit another. The `warm_pods` are
    therefore added to the functions' share. The CPU limits are derived from the number of pods, because a
    limit reserves nothing on a node. `pods` is the operator's number, if there is one.
    """
    cpu_request, memory_request = function_defaults.REQUESTS
    _, memory_limit = function_defaults.LIMITS
    container = Compute(
        cpu_requests=round(parse_millicores(cpu_request)),
        memory_requests=int(memory_request.removesuffix("Mi")),
        cpu_limits=millicores,
        memory_limits=int(memory_limit.removesuffix("Mi")),
    )
    warm = (container + (proxy or QUEUE_PROXY)).times(warm_pods)
    all_pods = capacity.pods + warm_pods if pods is None else pods
    limits_cores = math.ceil(all_pods * (container.cpu_limits + _PROXY_SHARE) / 1000)
    return replace(
        capacity,
        pods=all_pods,
        requests_cores=capacity.requests_cores + math.ceil(warm.cpu_requests / 1000),
        requests_gib=capacity.requests_gib + math.ceil(warm.memory_requests / 1024),
        limits_cores=max(capacity.limits_cores + math.ceil(warm.cpu_limits / 1000), limits_cores),
        limits_gib=capacity.limits_gib + math.ceil(warm.memory_limits / 1024),
    )


def platform_compute(
    capacity: Capacity, triggers: int, *, consumers: int = 0, broker: bool = True
) -> Compute:
    """Return the resources of the platform's own pods.

    `triggers` is the number of dispatchers for the control plane's Triggers. Every function adds its own
    dispatcher. A rolling update adds one pod each for the control plane and the dead letter handler. The
    RabbitmqSource's adapter is as large as a dispatcher. The dispatchers of the control plane's own Triggers
    are smaller, but are counted at full size. `consumers` is the number of the consumer's pods. The
    schedules need short-lived pods. `broker` is whether Knative Eventing's pods exist.
    """
    handler_pods = capacity.dead_letter_pods + 1
    base = DEAD_LETTERS.times(handler_pods) + capacity.service.times(capacity.service_pods + 1)
    base += schedule.COMPUTE.raise_cpu_limit(capacity.helper_millicores).times(schedule.RESERVED_PODS)
    if consumers:
        base += CONSUMER.times(consumers + 1)
    if broker:
        base += INGRESS.times(_BROKER_PODS) + DISPATCHER.times(triggers + capacity.functions + 1)
    return base


def resource_quota(
    namespace: Any,
    capacity: Capacity,
    triggers: int,
    *,
    executor: Compute = EXECUTOR,
    consumers: int = 0,
    broker: bool = True,
    scanned: bool = False,
    rescanned: bool = False,
    sidecars: bool = False,
    acme_solvers: bool = False,
    isolated: bool = False,
) -> Manifest:
    """Return the quota: the functions' share, all concurrent builds, and the platform's own pods.

    Services are not counted. Knative creates three for a function and two for each further revision, so
    a useful limit would block updates. Functions are counted. Services of type LoadBalancer are forbidden,
    and those of type NodePort are limited to what cert-manager's HTTP-01 solvers need.
    """
    platform = platform_compute(capacity, triggers, consumers=consumers, broker=broker)
    monitor, cache = (
        helper.raise_cpu_limit(capacity.helper_millicores) for helper in (MONITOR, COMPILER_CACHE)
    )
    builds = (executor + monitor + cache + REGISTRY_PROXY.times(isolated)).times(capacity.builds)
    rescanner = scanned or rescanned  # one more scanner, for running images
    scanners = SCANNER.times(scanned * capacity.builds + rescanner)
    solvers = acme_solver.MAX_CONCURRENT_CHALLENGES if acme_solvers else 0
    pods = _pods(capacity, triggers, consumers=consumers, broker=broker) + rescanner + solvers
    # A sidecar that specifies no resources gets the LimitRange's defaults.
    total = _functions(capacity) + builds + scanners + platform + QUEUE_PROXY.times(pods * sidecars)
    total += acme_solver.COMPUTE.times(solvers)
    spec = {
        "hard": {
            "requests.cpu": f"{total.cpu_requests}m",
            "requests.memory": f"{total.memory_requests}Mi",
            "limits.cpu": f"{total.cpu_limits}m",
            "limits.memory": f"{total.memory_limits}Mi",
            "pods": str(pods),
            "persistentvolumeclaims": str(capacity.volume_claims),
            "count/services.serving.knative.dev": str(capacity.functions),
            "services.loadbalancers": "0",
            "services.nodeports": str(solvers),
        }
    }
    return manifest_of("v1", "ResourceQuota", platform_meta(QUOTA, namespace, "quota"), spec=spec)


def limit_range(namespace: Any, executor: Compute = EXECUTOR) -> Manifest:
    """Return the defaults and maximums of containers.

    By default Knative's queue-proxy requests 25m CPU and sets no limits (serving,
    pkg/deployment/config.go). A quota on limits rejects pods without them. The maximums are those of
    Kaniko (memory) and of a RabbitmqSource's adapter (CPU, pkg/reconciler/source/resources).
    """
    defaults = compute_resources(QUEUE_PROXY)
    cpu, memory = max(4000, executor.cpu_limits), max(EXECUTOR.memory_limits, executor.memory_limits)
    maximum = {"cpu": f"{cpu}m", "memory": f"{memory}Mi"}
    container = {
        "type": "Container",
        "default": defaults["limits"],
        "defaultRequest": defaults["requests"],
        "max": maximum,
    }
    spec = {"limits": [container]}
    return manifest_of("v1", "LimitRange", platform_meta(LIMITS, namespace, "quota"), spec=spec)


def _functions(capacity: Capacity) -> Compute:
    return Compute(
        cpu_requests=capacity.requests_cores * 1000,
        memory_requests=capacity.requests_gib * 1024,
        cpu_limits=capacity.limits_cores * 1000 + (QUEUE_PROXY.cpu_limits - _PROXY_SHARE) * capacity.pods,
        memory_limits=capacity.limits_gib * 1024,
    )


def _pods(capacity: Capacity, triggers: int, *, consumers: int, broker: bool) -> int:
    spare = 2  # one for each Deployment
    base = capacity.pods + capacity.builds + capacity.service_pods + capacity.dead_letter_pods + spare
    base += schedule.RESERVED_PODS
    if consumers:
        base += consumers + 1
    if broker:
        base += triggers + capacity.functions + _FIXED_PODS
    return base
