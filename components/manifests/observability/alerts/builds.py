"""Alerts about failed, slow and queued builds, and about their rollout."""

from collections.abc import Iterator
from typing import Final

from components.manifests.observability.alert import CRITICAL, Alert, as_list
from components.manifests.observability.promql import (
    ACCEPTED,
    BUILD_JOBS,
    EVENTS,
    FAILED,
    FAILING,
    Scope,
    affects_several_functions,
    failure_rate_above,
    increase,
    p95_above,
    quantile,
)

START_TYPES: Final = (
    "network.notifi.lambda.build.start"
    "|io.knative.lambda.command.(build.start|build.retry|function.deploy|service.create|service.update)"
)
"""Event types that request a build or a deployment. `kn-lambda deploy` sends a deployment request."""
DONE_TYPES: Final = r"network.notifi.lambda.build.complete|io.knative.lambda.lifecycle.build.completed"

USER_ERROR_REASONS: Final = ("dockerfile", "dependency_install")
"""Failure reasons that the user's code or dependencies cause."""

_OUT_OF_MEMORY: Final = 'reason="oom"'
_STUCK_SECONDS: Final = 20 * 60
_MIN_FAILURES: Final = 3


@as_list
def alerts(scope: Scope) -> Iterator[Alert]:
    """Return the alerts, most severe first."""
    not_user_error = f'reason!~"{"|".join(USER_ERROR_REASONS)}"'
    failed, finished = scope.service("build_failures_total", not_user_error), scope.service("builds_total")
    yield Alert(
        name="BuildFailureRateHigh",
        when=failure_rate_above(failed, finished, "15m", above=0.1, min_failures=_MIN_FAILURES),
        lasts="5m",
        severity=CRITICAL,
        summary="{{ $value | humanizePercentage }} of builds are failing for reasons other than their code.",
        command="kn-lambda build ls",
    )
    yield Alert(
        name="KanikoOOMKilled",
        when=f"{increase(scope.service('build_failures_total', _OUT_OF_MEMORY), '15m')} > 0",
        lasts="0m",
        summary="A build ran out of memory and was killed (exit status 137).",
        command="kn-lambda build ls",
    )
    buckets = scope.service("build_duration_seconds_bucket", 'status="success"')
    yield Alert(
        name="BuildSlow",
        when=f"{quantile(0.95, buckets, '30m')} > {scope.build_seconds}",
        lasts="10m",
        summary="The 95th percentile of build duration is {{ $value | humanizeDuration }}.",
        command="kn-lambda build ls",
    )
    active = scope.ours("kube_job_status_active", BUILD_JOBS)
    age = f"time() - {scope.ours('kube_job_status_start_time', BUILD_JOBS)}"
    yield Alert(
        name="BuildJobStuck",
        when=f"max by (job_name) ({age} and on (job_name) ({active} > 0)) > {_STUCK_SECONDS}",
        lasts="1m",
        summary="The build {{ $labels.job_name }} has been running for {{ $value | humanizeDuration }}.",
        command=scope.kubectl("describe pods -l app.kubernetes.io/component=build"),
    )
    yield Alert(
        name="BuildsNearLimit",
        when=f"sum({active}) >= {0.9 * scope.builds:g}",
        lasts="10m",
        summary=f"{{{{ $value }}}} builds are running. The limit is {scope.builds}, and additional builds "
        "are queued.",
        command="kn-lambda build ls",
    )
    starts, done = f'event_type=~"{START_TYPES}"', f'event_type=~"{DONE_TYPES}"'
    yield Alert(
        name="BuildContextsFailing",
        when=_event_failure_condition(scope, starts),
        lasts="5m",
        summary="{{ $value | humanizePercentage }} of builds are failing to start.",
        command=scope.log(),
    )
    yield Alert(
        name="BuildContextSlow",
        when=p95_above(scope, starts, "15m", seconds=15, min_events=_MIN_FAILURES),
        lasts="5m",
        summary="The 95th percentile of the time to start a build is {{ $value | humanizeDuration }}.",
        command="kn-lambda doctor",
    )
    yield Alert(
        name="ServiceCreationFailing",
        when=_event_failure_condition(scope, done),
        lasts="5m",
        severity=CRITICAL,
        summary="{{ $value | humanizePercentage }} of completed builds are failing to deploy.",
        command=scope.log(),
    )


def _event_failure_condition(scope: Scope, types: str) -> str:
    failed, accepted = scope.service(EVENTS, types, FAILED), scope.service(EVENTS, types, ACCEPTED)
    is_widespread = affects_several_functions(scope.service(FAILING, types))
    return (
        f"{failure_rate_above(failed, accepted, '15m', above=0.05, min_failures=_MIN_FAILURES)} and on () "
        f"{is_widespread}"
    )
