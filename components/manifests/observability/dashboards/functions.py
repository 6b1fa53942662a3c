"""Functions: invocations, errors, latency, cold starts and resources."""

from collections.abc import Iterator

from components.manifests.observability.alerts.functions import CALLS, FAILED_CALLS
from components.manifests.observability.dashboards.panels import Dashboard, Panel, Row, graph, rates
from components.manifests.observability.dashboards.pod_panels import NOW, cores, logs, memory
from components.manifests.observability.promql import FUNCTION_PODS, Scope, quantile, rate, share, total

_TOP_N = 10
"""Maximum number of functions in a panel."""


def plan(scope: Scope) -> Dashboard:
    """Return the dashboard."""
    rows = (
        Row("Invocations", _calls(scope)),
        Row("Cold starts and replicas", _instances(scope)),
        Row("Pods", [usage(scope, FUNCTION_PODS, "pod", width=12) for usage in (cores, memory)]),
        Row("Logs", logs(scope, FUNCTION_PODS, "functions", message="message")),
    )
    return Dashboard(key="functions", title="Functions", rows=rows)


def _top(expr: str) -> dict[str, str]:
    return {"{{function}}": f"topk({_TOP_N}, {expr})"}


def _calls(scope: Scope) -> Iterator[Panel]:
    calls = total(scope.ours(CALLS), "function")
    description = "Averaged over 5 minutes. Includes the first invocations of each replica."
    yield rates(f"Invocations (top {_TOP_N} functions)", _top(f"{calls} / 300 > 0"), description)
    worst = _top(share(total(scope.ours(CALLS, FAILED_CALLS), "function"), calls))
    title = f"Error rate (top {_TOP_N} functions)"
    yield graph(title, worst, unit="percentunit", steps=(0.01,))
    errors = rate(scope.ours("knative_lambda_function_errors_total"), NOW, "error_type")
    yield rates("Errors by type", {"{{error_type}}": errors})
    failed = f"max by (name) ({scope.service('knative_lambda_failed_calls')})"
    description = (
        "As recorded by the control plane. Each event counts once, even if the function's process crashed."
    )
    yield graph("Failed invocations in the last 10 minutes", {"{{name}}": failed}, description)
    slow = quantile(0.95, scope.ours("knative_lambda_function_duration_seconds_bucket"), NOW, "function")
    yield graph(f"p95 latency ({_TOP_N} slowest functions)", _top(slow), unit="s")
    running = total(scope.ours("knative_lambda_function_in_flight"), "function")
    yield graph("Invocations in progress", {"{{function}}": running}, stacked=True)


def _instances(scope: Scope) -> Iterator[Panel]:
    started = scope.ours("knative_lambda_function_cold_start_seconds")
    cold_starts = f"count by (function) (present_over_time({started}[1h]) unless {started} offset 1h)"
    yield graph("Cold starts per hour", {"{{function}}": cold_starts}, stacked=True, width=6)
    longest = {"{{function}}": f"max by (function) ({started})"}
    yield graph("Longest startup time", longest, unit="s", steps=(10,), width=6)
    running, waiting = (
        total(scope.ours("kube_pod_status_phase", f'pod=~"{FUNCTION_PODS}"', phase)) + " or vector(0)"
        for phase in ('phase="Running"', 'phase="Pending"')
    )
    yield graph("Replicas", {"running": running, "waiting for a node or an image": waiting}, width=6)
    yield graph(
        "Functions",
        {"functions": function_quota(scope, "used"), "limit": function_quota(scope, "hard")},
        width=6,
    )
    starts = {}
    for until in ("ready", "first_call"):
        histogram = scope.ours("knative_lambda_function_start_duration_seconds_bucket", f'until="{until}"')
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
