"""Alerts about the control plane: availability, errors, latency and queues."""

from collections.abc import Iterator
from typing import Final

from components.manifests import stores
from components.manifests.ecr_lifecycle import WARNING_IMAGES
from components.manifests.observability.alert import CRITICAL, Alert, as_list
from components.manifests.observability.alerts import delivery
from components.manifests.observability.promql import (
    ACCEPTED,
    CONTAINERS,
    EVENTS,
    FAILED,
    OWN_TIME,
    REFUSED,
    SERVICE_PODS,
    Scope,
    failure_rate_above,
    increase,
    increase_from_zero,
    missing,
    p95_above,
    rate,
    selector,
    share,
)
from components.manifests.storage_volume import WARNING_SHARE

_POST: Final = 'method="POST"'
_MIN_FAILURES: Final = 5
"""Minimum number of failures for a failure rate alert. It prevents alerts at very low traffic."""
_MIN_HTTP_ERRORS: Final = 30
"""Exceeds the number of delivery attempts for a single event in five minutes."""


@as_list
def alerts(scope: Scope) -> Iterator[Alert]:
    """Return the alerts, most severe first."""
    yield Alert(
        name="BuilderServiceDown",
        # Individual replicas are replaced routinely. The alert fires only if none responds or exists.
        when=f"absent({scope.service('up')} == 1)",
        lasts="2m",
        severity=CRITICAL,
        summary="The control plane is down: Prometheus cannot scrape any of its pods. Events are not "
        "processed.",
        command=scope.pods("service"),
    )
    yield Alert(
        name="DependencyServiceDown",
        when=f"min by (dependency) ({scope.service('knative_lambda_dependency_up')}) == 0",
        lasts="1m",
        severity=CRITICAL,
        summary="The control plane cannot reach {{ $labels.dependency }}.",
        command=scope.log(),
    )
    requests, errors = "http_requests_total", "errors_total"
    api_requests = scope.service(requests, 'path!~"/(health|ready|metrics).*"')
    # Count by error type, because a synchronous invocation returns its function's HTTP status.
    system_errors = scope.service(errors, 'error_type="system_error"')
    yield Alert(
        name="HttpErrorRateHigh",
        when=failure_rate_above(system_errors, api_requests, "5m", above=0.05, min_failures=_MIN_HTTP_ERRORS),
        lasts="5m",
        summary="{{ $value | humanizePercentage }} of requests return a server error.",
        command=scope.log(),
    )
    failed, accepted = scope.service(EVENTS, FAILED), scope.service(EVENTS, ACCEPTED)
    failing = failure_rate_above(failed, accepted, "5m", "event_type", above=0.1, min_failures=_MIN_FAILURES)
    yield Alert(
        name="HighEventFailureRate",
        when=f"{failing} and on () {scope.several_fail()}",
        lasts="5m",
        severity=CRITICAL,
        summary="{{ $value | humanizePercentage }} of events of type {{ $labels.event_type }} are failing.",
        command=scope.log(),
    )
    yield Alert(
        name="PoisonMessageDetected",
        when=f"{rate(scope.service(EVENTS, REFUSED), '5m', 'event_type')} > 0.1",
        lasts="1m",
        summary="Events of type {{ $labels.event_type }} are being rejected at {{ $value | humanize }} "
        "per second.",
        command="kn-lambda dlq ls",
    )
    withheld = scope.service("knative_lambda_withheld_events_total", 'third_party="none"')
    yield Alert(
        name="EventsWithheld",
        when=f"{increase_from_zero(withheld, '15m', 'event_type')} > 0",
        lasts="0m",
        summary="{{ $value }} events of type {{ $labels.event_type }} were not delivered because they have "
        "no thirdpartyid.",
        command=scope.log("event not delivered"),
    )
    yield Alert(
        name="EventProcessingTimeout",
        when=f"{rate(scope.service('knative_lambda_event_timeouts_total'), '5m')} > 0.1",
        lasts="2m",
        summary="{{ $value | humanize }} events per second exceed the request timeout.",
        command=scope.log("background processing of an event"),
    )
    posted = scope.service(requests, _POST)
    limited = scope.service(errors, 'error_type="rate_limit_exceeded"')
    yield Alert(
        name="EventsRateLimited",
        when=f"{share(rate(limited, '5m'), rate(posted, '5m'))} > 0.2",
        lasts="5m",
        summary="{{ $value | humanizePercentage }} of events are rejected because the control plane is "
        "at capacity.",
        command=scope.log("rate_limit_exceeded"),
    )
    yield Alert(
        name="EventProcessingSlow",
        when=p95_above(scope, OWN_TIME, "5m", seconds=10, min_events=_MIN_FAILURES),
        lasts="5m",
        severity=CRITICAL,
        summary="The 95th percentile of event processing time is {{ $value | humanizeDuration }}.",
        command="kn-lambda doctor",
    )
    waiting = f"{scope.service('async_job_queue_depth')} + {scope.service('async_jobs_active')}"
    yield Alert(
        name="EventQueueNearlyFull",
        when=f"max(({waiting}) / {scope.service('knative_lambda_queue_limit')}) > 0.8",
        lasts="5m",
        summary="A pod's event queue is {{ $value | humanizePercentage }} full. Events are rejected when "
        "it is full.",
        command=scope.pods("service"),
    )
    pods = f'pod=~"{SERVICE_PODS}"'
    used = f"max by (pod) ({scope.ours('container_memory_working_set_bytes', pods, CONTAINERS)})"
    limits = scope.ours("kube_pod_container_resource_limits", pods, 'resource="memory"')
    yield Alert(
        name="ConsumerHighMemoryUsage",
        when=f"{used} / max by (pod) ({limits}) > 0.8",
        lasts="5m",
        summary="{{ $labels.pod }} uses {{ $value | humanizePercentage }} of its memory limit.",
        command=scope.kubectl("describe pod {{ $labels.pod }}"),
    )
    yield Alert(
        name="BackgroundTaskFailing",
        when=f"max by (task) ({scope.service('knative_lambda_background_task_failing')}) > 0",
        lasts="5m",
        summary="The background task {{ $labels.task }} keeps failing.",
        command="kn-lambda ls",
    )
    yield Alert(
        name="OutboxStuck",
        when=f"max({scope.service('knative_lambda_outbox_age_seconds')}) > 300",
        lasts="5m",
        summary="An outgoing event has been pending for {{ $value | humanizeDuration }} because its sink "
        "is not accepting events.",
        command=scope.log("failed to send an event"),
    )
    dropped = scope.service("knative_lambda_outbox_events_total", 'outcome="refused"')
    yield Alert(
        name="OutboxEventsRefused",
        when=f"{increase(dropped, '15m', 'kind')} > 0",
        lasts="0m",
        summary="{{ $value | humanize }} outgoing events of kind {{ $labels.kind }} were dropped because "
        "their sink rejected them.",
        command=scope.log("event rejected by the sink"),
    )
    expired = scope.service("knative_lambda_gated_plans_total", 'outcome="expired"')
    yield Alert(
        name="GatedPlansExpire",
        when=f"{increase(expired, '1d')} > 0",
        lasts="0m",
        summary="{{ $value | humanize }} plans expired in the last 24 hours without being approved or "
        "rejected.",
        command="kn-lambda ls",
    )
    yield Alert(
        name="DurableRunsOverdue",
        when=f"max({scope.service('knative_lambda_durable_overdue_runs')}) > 0",
        lasts="5m",
        summary="{{ $value }} durable runs are overdue and have not resumed.",
        command=scope.log("failed to process a durable run"),
    )
    free_bytes, size, free_inodes, inodes = (
        selector(f"kubelet_volume_stats_{name}", f'namespace="{stores.namespace_name(scope.namespace)}"')
        for name in ("available_bytes", "capacity_bytes", "inodes_free", "inodes")
    )
    is_short = f"{free_bytes} / {size} < {WARNING_SHARE} or {free_inodes} / {inodes} < {WARNING_SHARE}"
    yield Alert(
        name="StoreVolumeFilling",
        when=f"min by (persistentvolumeclaim) ({is_short})",
        lasts="5m",
        summary="The volume of the {{ $labels.persistentvolumeclaim }} has only "
        "{{ $value | humanizePercentage }} of its bytes or inodes free.",
        command="kn-lambda doctor",
    )
    yield Alert(
        name="ImageRepositoryFilling",
        when=f"max({scope.service('knative_lambda_repository_images')}) >= {WARNING_IMAGES}",
        lasts="5m",
        summary="The ECR repository of functions has {{ $value }} images. Set registryUnusedImageMinutes "
        "before builds fail at its quota.",
        command="kn-lambda doctor",
    )
    # Without these external metrics, other alerts could never fire.
    cluster = {
        "kube-state-metrics": scope.ours("kube_pod_status_phase"),
        "the kubelet": scope.ours("container_memory_working_set_bytes", CONTAINERS),
    }
    queues = {"RabbitMQ's queues": scope.broker(delivery.DEPTH, scope.dead_letter_queues)}
    rabbitmq_missing = f"{missing('source', queues)} and on () {delivery.nodes(scope)}"
    yield Alert(
        name="MetricsMissing",
        when=f"{missing('source', cluster)} or ({rabbitmq_missing})",
        lasts="5m",
        summary="Prometheus has no metrics from {{ $labels.source }}. Alerts that depend on them cannot "
        "fire.",
        command="kubectl get servicemonitors --all-namespaces --show-labels",
    )
