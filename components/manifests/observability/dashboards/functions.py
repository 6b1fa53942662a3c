"""Functions: invocations, errors, latency, cold starts and resources."""

from collections.abc import Iterator
from dataclasses import replace

from components.manifests.observability.alerts.functions import CALLS, FAILED_CALLS
from components.manifests.observability.dashboards.panels import Dashboard, Panel, Row, graph, rates
from components.manifests.observability.dashboards.pod_panels import NOW, logs
from components.manifests.observability.promql import (
    CONTAINERS,
    FUNCTION_PODS,
    Scope,
    increase_from_zero,
    rate,
    share,
    total,
)

_TOP_N = 10
"""Maximum number of functions in a panel."""
_SELECTED = 'name=~"$tenant/$function"'
_SELECTED_LINES = ' | third_party_id=~"$tenant" | parser_id=~"$function"'
_LEGEND = "{{name}}"


def plan(scope: Scope) -> Dashboard:
    """Return the dashboard."""

    def add_link(panel: Panel) -> Panel:
        has_page = scope.console_url and panel.queries[0].legend == _LEGEND
        return (
            replace(panel, link=scope.console_url + "/functions/${__field.labels.name:raw}")
            if has_page
            else panel
        )

    rows = (
        Row("Invocations", map(add_link, _calls(scope))),
        Row("Cold starts and replicas", map(add_link, _instances(scope))),
        Row("Pods", map(add_link, _resources(scope))),
        Row("Logs", logs(scope, FUNCTION_PODS, "functions", message="message", filters=_SELECTED_LINES)),
    )
    of_tenant = scope.ours("up", 'name=~"$tenant/.+"')
    selectors = {
        "tenant": (f"label_values({scope.ours('up')}, name)", r"(.+)\/"),
        "function": (f"label_values({of_tenant}, name)", r"\/(.+)"),
    }
    return Dashboard(key="functions", title="Functions", rows=rows, selectors=selectors)


def _top(expr: str) -> dict[str, str]:
    return {_LEGEND: f"topk({_TOP_N}, {expr})"}


def _select(scope: Scope, metric: str, *matchers: str) -> str:
    return scope.ours(f"knative_lambda_function_{metric}", _SELECTED, *matchers)


def _sum_by_function(scope: Scope, by_pod: str) -> str:
    """Return the sums for the selected functions. Kubernetes' own metrics name only the pod."""
    return total(
        f"{by_pod} * on (pod) group_left (name) group by (pod, name) ({scope.ours('up', _SELECTED)})", "name"
    )


def _calls(scope: Scope) -> Iterator[Panel]:
    calls = total(scope.ours(CALLS, _SELECTED), "name")
    description = "Averaged over 5 minutes. Includes the first invocations of each replica."
    yield rates(f"Invocations (top {_TOP_N} functions)", _top(f"{calls} / 300 > 0"), description)
    worst = _top(share(total(scope.ours(CALLS, _SELECTED, FAILED_CALLS), "name"), calls))
    title = f"Error rate (top {_TOP_N} functions)"
    yield graph(title, worst, unit="percentunit", steps=(0.01,))
    errors = increase_from_zero(_select(scope, "errors_total"), "5m", "error_type")
    yield rates("Errors by type", {"{{error_type}}": f"{errors} / 300"})
    failed = f"max by (name) ({scope.service('knative_lambda_failed_calls', _SELECTED)})"
    description = (
        "As recorded by the control plane. Each event counts once, even if the function's process crashed."
    )
    yield graph("Failed invocations in the last 10 minutes", _top(failed), description)
    buckets = increase_from_zero(_select(scope, "duration_seconds_bucket"), "5m", "le", "name")
    slow = f"histogram_quantile(0.95, {buckets}) >= 0"  # An idle function has NaN.
    yield graph(f"p95 latency ({_TOP_N} slowest functions)", _top(slow), unit="s")
    yield graph("Invocations in progress", _top(total(_select(scope, "in_flight"), "name")), stacked=True)


def _resources(scope: Scope) -> Iterator[Panel]:
    cores = rate(scope.ours("container_cpu_usage_seconds_total", CONTAINERS), NOW, "pod")
    yield graph("CPU usage (cores)", _top(_sum_by_function(scope, cores)), width=12)
    memory = total(scope.ours("container_memory_working_set_bytes", CONTAINERS), "pod")
    yield graph("Memory usage", _top(_sum_by_function(scope, memory)), unit="bytes", width=12)


def _instances(scope: Scope) -> Iterator[Panel]:
    started = _select(scope, "cold_start_seconds")
    earlier = f"present_over_time({started}[5m] offset 1h)"
    cold_starts = f"count by (name) (present_over_time({started}[1h]) unless {earlier})"
    yield graph("Cold starts per hour", _top(cold_starts), stacked=True, width=6)
    yield graph("Longest startup time", _top(f"max by (name) ({started})"), unit="s", steps=(10,), width=6)
    pending = scope.ours("kube_pod_status_phase", f'pod=~"{FUNCTION_PODS}"', 'phase="Pending"')
    replicas = {
        "running": f"sum({scope.ours('up', _SELECTED)}) or vector(0)",
        "waiting for a node or an image (all functions)": f"sum({pending}) or vector(0)",
    }
    yield graph("Replicas", replicas, width=6)
    yield graph(
        "Functions",
        {"functions": function_quota(scope, "used"), "limit": function_quota(scope, "hard")},
        width=6,
    )
    starts = {}
    for until in ("ready", "first_call"):
        histogram = _select(scope, "start_duration_seconds_bucket", f'until="{until}"')
        # An instance starts only once, before its first scrape, so `rate` would miss it.
        buckets = f"sum by (le) (max_over_time({histogram}[1h]))"
        for level in (0.5, 0.95):
            starts[f"p{100 * level:g} {until.replace('_call', ' invocation')}"] = (
                f"histogram_quantile({level}, {buckets})"
            )
    description = (
        "Time from process start to readiness and to the first invocation. Each replica counts once."
    )
    yield graph("Cold start duration (p50 and p95 over 1 hour)", starts, description, unit="s", width=24)


def function_quota(scope: Scope, kind: str) -> str:
    """Return PromQL for the function count in the quota. `kind` is `used` or `hard`."""
    matchers = ('resource="count/services.serving.knative.dev"', f'type="{kind}"')
    return f"max({scope.ours('kube_resourcequota', *matchers)})"
