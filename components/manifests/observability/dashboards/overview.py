"""Events, errors, latency and resources of the platform."""

from collections.abc import Iterator

from components.manifests.observability.alerts.delivery import dead_letters, queued_events
from components.manifests.observability.dashboards.functions import function_quota
from components.manifests.observability.dashboards.panels import (
    Dashboard,
    Panel,
    Row,
    graph,
    rates,
    stat,
)
from components.manifests.observability.dashboards.pod_panels import NOW, cores, logs, memory, quantiles
from components.manifests.observability.promql import (
    ACCEPTED,
    BUILD_JOBS,
    EVENT_SECONDS,
    EVENTS,
    FAILED,
    OWN_TIME,
    SERVICE_PODS,
    Scope,
    increase,
    quantile,
    rate,
    share,
)

_SUBJECT_LABELS = "name, queue, event_type, dependency, component, source, pod"
"""The labels that identify an alert's subject."""


def plan(scope: Scope) -> Dashboard:
    """Return the dashboard."""
    rows = (
        Row("Current status", _status(scope)),
        Row("Events", _events(scope)),
        Row("Control plane", _service(scope)),
        Row("Logs", logs(scope, SERVICE_PODS, "the control plane")),
    )
    return Dashboard(key="overview", title="Overview", rows=rows)


def _status(scope: Scope) -> Iterator[Panel]:
    firing = f'ALERTS{{alertstate="firing",platform="knative-lambda",environment="{scope.environment}"}}'
    alerts = {"": f"group by (alertname, severity, {_SUBJECT_LABELS}) ({firing})"}
    description = (
        "Alerts that are firing. For each alert's summary and suggested command, see Alerting > Alert rules."
    )
    yield graph("Alerts", alerts, description, kind="table", width=24)
    yield stat("Pods up", f"sum({scope.service('up')}) or vector(0)", steps=(1,), good_above=True, width=3)
    yield stat("Events", rate(scope.service(EVENTS), "5m"), unit="reqps", width=3)
    failing = share(rate(scope.service(EVENTS, FAILED), "5m"), rate(scope.service(EVENTS, ACCEPTED), "5m"))
    yield stat(
        "Event error rate", f"{failing} or vector(0)", unit="percentunit", steps=(0.001, 0.01), width=3
    )
    p95 = quantile(0.95, scope.service(EVENT_SECONDS, OWN_TIME), "5m")
    yield stat("Event latency (p95)", p95, unit="s", steps=(3, 10), width=3)
    yield stat("Queued events", f"sum({queued_events(scope)})", steps=(100, 1000), width=3)
    building = scope.ours("kube_job_status_active", BUILD_JOBS)
    yield stat("Builds running", f"sum({building}) or vector(0)", width=3)
    yield stat("Functions", function_quota(scope, "used"), width=3)
    yield stat("Dead letters", dead_letters(scope), steps=(1, scope.dead_letters), width=3)


def _events(scope: Scope) -> Iterator[Panel]:
    events = scope.service(EVENTS)
    yield rates("Events by type", {"{{event_type}}": f"{rate(events, NOW, 'event_type')} > 0"})
    description = "refused: client error. limited: rate limit exceeded. failed: platform error."
    yield rates("Events by outcome", {"{{outcome}}": rate(events, NOW, "outcome")}, description)
    latencies = quantiles(scope.service(EVENT_SECONDS), NOW, 0.5, 0.95, 0.99)
    yield graph("Response time", latencies, unit="s", steps=(3, 10))
    posted = scope.service("http_requests_total", 'method="POST"')
    yield rates("Requests by status", {"{{status}}": rate(posted, NOW, "status")})
    yield rates("Errors by type", {"{{error_type}}": rate(scope.service("errors_total"), NOW, "error_type")})
    unprocessed = {
        "skipped as duplicates": rate(scope.service("duplicate_events_skipped_total"), NOW),
        "timed out": rate(scope.service("knative_lambda_event_timeouts_total"), NOW),
        "rate limited: {{limit_type}}": rate(scope.service("rate_limit_rejected_total"), NOW, "limit_type"),
    }
    description = "Events that were already processed, did not finish in time, or exceeded a rate limit."
    yield graph("Duplicate, timed out and rate-limited events", unprocessed, description, unit="reqps")


def _service(scope: Scope) -> Iterator[Panel]:
    queue = {
        "waiting": f"sum({scope.service('async_job_queue_depth')})",
        "in progress": f"sum({scope.service('async_jobs_active')})",
        "limit": f"sum({scope.service('knative_lambda_queue_limit')})",
    }
    yield graph("Queue", queue)
    yield cores(scope, SERVICE_PODS, "pod")
    yield memory(scope, SERVICE_PODS, "pod")
    up = f"min by (dependency) ({scope.service('knative_lambda_dependency_up')})"
    yield graph(
        "Dependencies",
        {"{{dependency}}": up},
        "1 means that the dependency responded to the last readiness check.",
    )
    versions = f"count by (version) ({scope.service('knative_lambda_build_info')})"
    yield graph("Versions", {"{{version}}": versions}, stacked=True)
    restarts = increase(scope.ours("kube_pod_container_status_restarts_total"), "1h", "pod")
    yield graph("Restarts per hour", {"{{pod}}": f"{restarts} > 0"})
