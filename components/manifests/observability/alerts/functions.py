"""Alerts about functions: errors, latency, cold starts and drift."""

from collections.abc import Iterator
from typing import Final

from components.manifests.observability.alert import CRITICAL, GET, NAME, Alert, as_list
from components.manifests.observability.alerts.delivery import BACKLOGS, queued_events
from components.manifests.observability.promql import FAILING, Scope, bound, increase, rate, share, total

CALLS: Final = "knative_lambda:function_calls:increase5m"
"""Recorded invocations over five minutes, by function and status."""

FAILED_CALLS: Final = 'status="error"'

_MIN_FAILURES: Final = 5
_RESTARTS: Final = 3
_HAS_FUNCTION: Final = 'function!=""'
_SLOW_SECONDS: Final = 30
_COLD_START_SECONDS: Final = 10
_MIN_FAILING_FUNCTIONS: Final = 3
"""The number of simultaneously failing functions that is unlikely to be a coincidence."""


@as_list
def alerts(scope: Scope) -> Iterator[Alert]:
    """Return the alerts."""
    # Use the control plane's count. A function's own metrics count each delivery and are lost with its
    # process.
    failed = _max_by_function(scope.service("knative_lambda_failed_calls"))
    succeeded = "2 * " + total(scope.ours(CALLS, 'status="success"'), "function")  # CALLS covers five minutes
    failing_often = f"({failed} >= {_MIN_FAILURES} or {_crashes(scope)})"
    yield Alert(
        name="FunctionErrorRateHigh",
        when=f"{failing_often} unless on (function) {succeeded} >= on (function) 99 * {failing_often}",
        lasts="5m",
        summary=f"{{{{ $value }}}} invocations of {NAME} failed in the last 10 minutes.",
        command=GET,
    )
    yield Alert(
        name="FunctionDoesNotWork",
        when=_max_by_function(scope.service("knative_lambda_broken_functions")),
        lasts="2m",
        summary=f"{NAME} is unavailable: its revision does not start, or events cannot reach it.",
        command=GET,
    )
    yield Alert(
        name="FunctionsWaitForCapacity",
        when=f"count({_max_by_function(scope.service('knative_lambda_functions_without_capacity'))})",
        lasts="5m",
        summary="{{ $value }} functions are waiting for capacity: the nodes or a resource quota are full.",
        command="kn-lambda doctor",
    )
    failing = scope.service(FAILING, _HAS_FUNCTION)
    yield Alert(
        name="FunctionEventsFail",
        when=f"max by (function, name, event_type) ({failing})",
        lasts="10m",
        summary=f"Events of type {{{{ $labels.event_type }}}} for {NAME} are failing repeatedly.",
        command=scope.log("{{ $labels.event_type }}.*error"),
    )
    yield Alert(
        name="FunctionsUnknown",
        when=f"count({_max_by_function(scope.service('knative_lambda_unknown_functions'))})",
        lasts="2m",
        severity=CRITICAL,
        summary="{{ $value }} running functions are missing from the state backend. Their invocations and "
        "deployments fail.",
        command="kn-lambda doctor",
    )
    events = f"sum by (function) ({queued_events(scope)})"
    # A queue has only the name of the function's objects, which may be truncated. The pods have the display
    # name.
    pods = scope.ours("up", 'name!=""', _HAS_FUNCTION)
    names = f"group by (function, name) (max_over_time({pods}[1h]))"
    named = f"{events} * on (function) group_left (name) {names} or on (function) {events}"
    for severity, threshold, lasts in BACKLOGS:
        yield Alert(
            name="FunctionBacklog",
            when=f"({named}) > {threshold} unless on (function) vector(1)",
            lasts=lasts,
            severity=severity,
            summary=f"{{{{ $value }}}} events are queued for {NAME}, which processes them more slowly "
            f"than they arrive. {_describe_backlog_age(scope)}",
            command=GET,
        )
    yield Alert(
        name="FunctionBlocked",
        when=_max_by_function(scope.ours("knative_lambda_backlog_blocked")),
        lasts="2m",
        summary=f"{NAME} is ordered, and has stopped at an event that fails or that it has missed. "
        + _describe_backlog_age(scope),
        command=GET,
    )
    # A quantile never exceeds the last bucket's bound, so compare counts to detect a median above it.
    name, by = "knative_lambda_function_duration_seconds", ("function", "name")
    within = rate(scope.ours(f"{name}_bucket", bound(_SLOW_SECONDS)), "10m", *by)
    yield Alert(
        name="ParserConsistentlySlow",
        when=f"{share(within, rate(scope.ours(f'{name}_count'), '10m', *by))} < 0.5",
        lasts="10m",
        summary=f"Most invocations of {NAME} take longer than {_SLOW_SECONDS} seconds.",
        command=GET,
    )
    started = scope.ours("knative_lambda_function_cold_start_seconds")
    yield Alert(
        name="FunctionColdStartSlow",
        when=f"{_max_by_function(f'max_over_time({started}[10m])')} > {_COLD_START_SECONDS}",
        lasts="0m",
        summary=f"{NAME} took {{{{ $value | humanizeDuration }}}} to start.",
        command=GET,
    )

    def drift_checks(outcome: str) -> str:
        return increase(scope.service("knative_lambda_drift_checks_total", f'outcome="{outcome}"'), "30m")

    yield Alert(
        name="FunctionsDrifted",
        # Repaired drift was also counted when it was detected.
        when=f"{drift_checks('drifted')} - {drift_checks('healed')} >= 1",
        lasts="0m",
        summary="Functions have drifted: their Kubernetes objects were modified after deployment.",
        command=scope.log("function has drifted"),
    )
    yield Alert(
        name="DriftChecksFailing",
        when=f"{drift_checks('failed')} >= 3",
        lasts="10m",
        summary="Drift detection or drift correction is failing.",
        command=scope.log("failed to detect or repair drift"),
    )


def several_fail(scope: Scope, window: str) -> str:
    """Return a condition: invocations of more than two production functions failed within the window."""
    in_production = scope.service("knative_lambda_failed_calls", 'name!~".*[.][.].*"')
    failed = f"max_over_time({in_production}[{window}])"
    return f"count(max by (function) ({failed}) >= {_MIN_FAILURES}) >= {_MIN_FAILING_FUNCTIONS}"


def _describe_backlog_age(scope: Scope) -> str:
    """Return a sentence about the age of a function's backlog, which only the consumer knows."""
    age = scope.ours("knative_lambda_backlog_age_seconds", 'function="%s"')
    known = "The oldest has waited for {{ . | first | value | humanizeDuration }}."
    lookup = "{{ with printf `max(" + age + ")` $labels.function | query }}"
    return lookup + known + "{{ else }}Their age is unknown.{{ end }}"


def _max_by_function(series: str) -> str:
    """Return each function's highest value across all replicas or instances."""
    return f"max by (function, name) ({series})"


def _crashes(scope: Scope) -> str:
    """Return the restarts of crash-looping functions in ten minutes. Each counts as a failure.

    A killed process logs no invocation, and its pod waits up to five minutes before it accepts the next.
    """
    restarts = scope.ours("kube_pod_container_status_restarts_total")
    recent, hourly = (increase(restarts, window, "pod") for window in ("10m", "1h"))
    pods = f"group by (pod, function, name) ({scope.ours('up', _HAS_FUNCTION)})"
    crashes = _max_by_function(
        f"{pods} * on (pod) group_left () (round({recent}) > 0 and {hourly} >= {_RESTARTS})"
    )
    return f"({crashes} unless on (function) {scope.service('knative_lambda_broken_functions')})"
