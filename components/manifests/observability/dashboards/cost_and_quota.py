"""The dashboard for an environment's cost and quota usage.

Cost is the pods' resource requests multiplied by adjustable prices.
"""

from collections.abc import Iterator

from components.constants.prices import CORE_HOUR, GIB_HOUR, HOURS_IN_A_MONTH
from components.manifests.observability.alerts.functions import CALLS
from components.manifests.observability.dashboards.panels import Dashboard, Panel, Row, graph, stat
from components.manifests.observability.dashboards.pod_panels import NOW
from components.manifests.observability.promql import (
    BUILD_PODS,
    CONTAINERS,
    DISPATCHER_PODS,
    FUNCTION_PODS,
    SERVICE_PODS,
    Scope,
    rate,
)

PRICES = {
    "core_hour": ("US$ per core-hour", str(CORE_HOUR)),
    "gib_hour": ("US$ per GiB-hour", str(GIB_HOUR)),
}

PARTS = {
    "functions": FUNCTION_PODS,
    "builds": BUILD_PODS,
    "control plane": SERVICE_PODS,
    "delivery": DISPATCHER_PODS,
}
_ALL = ".+"
_GIB = 2**30


def plan(scope: Scope) -> Dashboard:
    """Return the dashboard."""
    rows = (
        Row("Cost", _costs(scope)),
        Row("Requests and usage", _usage_panels(scope)),
        Row("Quota", _quota(scope)),
    )
    return Dashboard(key="cost", title="Cost", inputs=PRICES, rows=rows)


def requested(scope: Scope, pods: str, resource: str) -> str:
    """Return PromQL for the requests of running pods, in cores or bytes."""
    requests = scope.ours("kube_pod_container_resource_requests", f'pod=~"{pods}"', f'resource="{resource}"')
    running = scope.ours("kube_pod_status_phase", 'phase="Running"')
    return f"sum({requests} and on (pod) ({running} == 1))"


def hourly(scope: Scope, pods: str) -> str:
    """Return PromQL for the cost of running pods, in US dollars per hour."""
    cores, memory = requested(scope, pods, "cpu"), requested(scope, pods, "memory")
    return f"({cores} * $core_hour + {memory} / {_GIB} * $gib_hour)"


def _costs(scope: Scope) -> Iterator[Panel]:
    month = f"{HOURS_IN_A_MONTH} * {hourly(scope, _ALL)}"
    description = (
        "Based on the resource requests of running pods. Excludes storage, traffic, RabbitMQ and the "
        "control planes of Kubernetes and Knative."
    )
    yield stat("Projected monthly cost", month, description, unit="currencyUSD", width=4)
    per_call = f"1000 * avg_over_time(({hourly(scope, FUNCTION_PODS)} or vector(0))[1h:30s])"
    calls = f"sum(sum_over_time({scope.ours(CALLS)}[1h:5m]))"
    yield stat("Cost per 1,000 invocations", f"{per_call} / ({calls} > 0)", unit="currencyUSD", width=4)
    parts = {part: f"{hourly(scope, pods)} or vector(0)" for part, pods in PARTS.items()}
    yield graph("Hourly cost by component", parts, unit="currencyUSD", stacked=True, width=16)


def _usage_panels(scope: Scope) -> Iterator[Panel]:
    cores = rate(scope.ours("container_cpu_usage_seconds_total", CONTAINERS), NOW)
    yield graph("Cores", {"requested": requested(scope, _ALL, "cpu"), "used": cores})
    memory = f"sum({scope.ours('container_memory_working_set_bytes', CONTAINERS)})"
    yield graph("Memory", {"requested": requested(scope, _ALL, "memory"), "used": memory}, unit="bytes")
    build_cores = rate(scope.ours("container_cpu_usage_seconds_total", 'container="kaniko"'), NOW)
    yield graph("Build CPU usage", {"executors": f"{build_cores} or vector(0)"}, "CPU seconds per second.")


def _quota(scope: Scope) -> Iterator[Panel]:
    used, hard = (scope.ours("kube_resourcequota", f'type="{kind}"') for kind in ("used", "hard"))
    shares = {"{{resource}}": f"max by (resource) ({used}) / max by (resource) ({hard} > 0)"}
    yield graph("Quota usage", shares, unit="percentunit", kind="bargauge", steps=(0.8, 0.95), width=24)
