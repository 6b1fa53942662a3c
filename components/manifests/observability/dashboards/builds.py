"""Builds: number, duration, failure reasons and resources."""

from collections.abc import Iterator

from components.manifests.observability.alerts.builds import DONE_TYPES, START_TYPES
from components.manifests.observability.dashboards.panels import Dashboard, Panel, Row, graph, stat
from components.manifests.observability.dashboards.pod_panels import NOW, cores, logs, memory, quantiles
from components.manifests.observability.promql import (
    BUILD_JOBS,
    BUILD_PODS,
    EVENT_SECONDS,
    EVENTS,
    FAILED,
    Scope,
    increase,
    quantile,
    rate,
    share,
)

_DURATION = "build_duration_seconds_bucket"


def plan(scope: Scope) -> Dashboard:
    """Return the dashboard."""
    rows = (
        Row("Last 24 hours", _daily_summary_panels(scope)),
        Row("Builds", _builds(scope)),
        Row("Before and after the build", _pre_and_post_build_panels(scope)),
        Row("Pods", [usage(scope, BUILD_PODS, "container", width=12) for usage in (cores, memory)]),
        Row("Logs", logs(scope, BUILD_PODS, "build monitors")),
    )
    return Dashboard(key="builds", title="Builds", rows=rows)


def _daily_summary_panels(scope: Scope) -> Iterator[Panel]:
    finished = increase(scope.service("builds_total"), "1d")
    yield stat("Builds", finished, width=6)
    success_rate = share(increase(scope.service("builds_total", 'status="success"'), "1d"), finished)
    yield stat("Successful", success_rate, unit="percentunit", steps=(0.9, 0.95), good_above=True, width=6)
    p95, target = quantile(0.95, scope.service(_DURATION, 'status="success"'), "1d"), scope.build_seconds
    yield stat("Build duration (p95)", p95, unit="s", steps=(target, 2 * target), width=6)
    failed_jobs = f"count({scope.ours('kube_job_status_failed', BUILD_JOBS)} > 0) or vector(0)"
    yield stat("Remaining failed Jobs", failed_jobs, steps=(5, 10), width=6)


def _builds(scope: Scope) -> Iterator[Panel]:
    finished = increase(scope.service("builds_total"), "1h", "status")
    yield graph("Finished builds per hour by status", {"{{status}}": finished}, stacked=True)
    failed = f"{increase(scope.service('build_failures_total'), '1h', 'reason')} > 0"
    description = "The function's author must fix dockerfile and dependency_install failures."
    yield graph("Failed builds per hour by reason", {"{{reason}}": failed}, description, stacked=True)
    durations = quantiles(scope.service(_DURATION), "1h", 0.5, 0.95)
    yield graph("Duration", durations, unit="s", steps=(scope.build_seconds,))
    running = f"sum({scope.ours('kube_job_status_active', BUILD_JOBS)}) or vector(0)"
    yield graph("Running", {"running": running, "limit": f"vector({scope.builds})"}, width=12)
    requests = increase(scope.service("build_requests_total"), "1h", "status")
    yield graph("Build requests per hour by status", {"{{status}}": requests}, stacked=True, width=12)


def _pre_and_post_build_panels(scope: Scope) -> Iterator[Panel]:
    types = {"before": f'event_type=~"{START_TYPES}"', "after": f'event_type=~"{DONE_TYPES}"'}
    before, after = (
        quantiles(scope.service(EVENT_SECONDS, matcher), NOW, 0.5, 0.95) for matcher in types.values()
    )
    description = "Time to read the code, create and store the build context, and apply the Job."
    yield graph("Time from event to build Job", before, description, unit="s", steps=(15,))
    yield graph("Time from build.complete to deployment", after, unit="s")
    failed = {legend: rate(scope.service(EVENTS, matcher, FAILED), NOW) for legend, matcher in types.items()}
    yield graph("Failures before and after the build", failed, unit="reqps")
