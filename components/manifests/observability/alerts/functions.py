"""Alerts about functions: errors, latency, cold starts and drift. Those about one of them name it."""

from collections.abc import Iterator
from typing import Final

from components.manifests.observability.alert import CRITICAL, GET, NAME, Alert, as_list
from components.manifests.observability.alerts.delivery import BACKLOGS, waiting
from components.manifests.observability.promql import FAILING, Scope, bound, increase, rate, share, total

CALLS: Final = "knative_lambda:function_calls:increase5m"
"""Recorded rate of calls over five minutes, by function and status."""

FAILED_CALLS: Final = 'status="error"'

_FEW: Final = 5
_RESTARTS: Final = 3
_OF_FUNCTIONS: Final = 'function!=""'
_SLOW_SECONDS: Final = 30
_COLD_START_SECONDS: Final = 10
_SEVERAL: Final = 3
"""Functions whose calls fail at the same time by more than chance."""


@as_list
def alerts(scope: Scope) -> Iterator[Alert]:
    """Return the alerts."""
    # The service's numbers: a function's own count each delivery, and die with its process.
    failed = _named(scope.service("knative_lambda_failed_calls"))
    succeeded = "2 * " + total(scope.ours(CALLS, 'status="success"'), "function")  # of five minutes
    many = f"({failed} >= {_FEW} or {_crashes(scope)})"
    yield Alert(
        name="FunctionErrorRateHigh",
        when=f"{many} unless on (function) {succeeded} >= on (function) 99 * {many}",
        lasts="5m",
        summary=f"{{{{ $value }}}} invocations of {NAME} failed in the last 10 minutes.",
        command=GET,
    )
    yield Alert(
        name="FunctionDoesNotWork",
        when=_named(scope.service("knative_lambda_broken_functions")),
        lasts="2m",
        summary=f"{NAME} is unavailable: its revision does not start, or events cannot reach it.",
        command=GET,
    )
    failing = scope.service(FAILING, _OF_FUNCTIONS)
    yield Alert(
        name="FunctionEventsFail",
        when=f"max by (function, name, event_type) ({failing})",
        lasts="10m",
        summary=f"Events of type {{{{ $labels.event_type }}}} for {NAME} are failing repeatedly.",
        command=scope.log("{{ $labels.event_type }}.*error"),
    )
    yield Alert(
        name="FunctionsUnknown",
        when=f"count({_named(scope.service('knative_lambda_unknown_functions'))})",
        lasts="2m",
        severity=CRITICAL,
        summary="{{ $value }} running functions are missing from the state backend. Their invocations and "
        "deployments fail.",
        command="kn-lambda doctor",
    )
    events = f"sum by (function) ({waiting(scope)})"
    # A queue has the name of the function's objects alone, which may be cut. Its pods have the other one.
    pods = scope.ours("up", 'name!=""', _OF_FUNCTIONS)
    names = f"group by (function, name) (max_over_time({pods}[1h]))"
    named = f"{events} * on (function) group_left (name) {names} or on (function) {events}"
    for severity, most, lasts in BACKLOGS:
        yield Alert(
            name="FunctionBacklog",
            when=f"({named}) > {most} unless on (function) vector(1)",
            lasts=lasts,
            severity=severity,
            summary=f"{{{{ $value }}}} events are queued for {NAME}, which processes them more slowly "
            "than they arrive.",
            command=GET,
        )
    # For a median in the last bucket, whose bound a quantile never exceeds.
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
        when=f"{_named(f'max_over_time({started}[10m])')} > {_COLD_START_SECONDS}",
        lasts="0m",
        summary=f"{NAME} took {{{{ $value | humanizeDuration }}}} to start.",
        command=GET,
    )

    def looks(outcome: str) -> str:
        return increase(scope.service("knative_lambda_drift_checks_total", f'outcome="{outcome}"'), "30m")

    yield Alert(
        name="FunctionsDrifted",
        # Repaired drift has been counted as drift before.
        when=f"{looks('drifted')} - {looks('healed')} >= 1",
        lasts="0m",
        summary="Functions have drifted: their Kubernetes objects were modified after deployment.",
        command=scope.log("function has drifted"),
    )
    yield Alert(
        name="DriftChecksFailing",
        when=f"{looks('failed')} >= 3",
        lasts="10m",
        summary="Drift detection or drift correction is failing.",
        command=scope.log("failed to detect or repair drift"),
    )


def several_fail(scope: Scope, window: str) -> str:
    """Return a condition: calls have failed within a window, and not those of one or two functions alone."""
    failed = f"max_over_time({scope.service('knative_lambda_failed_calls')}[{window}])"
    return f"count(max by (function) ({failed}) >= {_FEW}) >= {_SEVERAL}"


def _named(series: str) -> str:
    """Return the highest value of each function, of all that replicas or instances say."""
    return f"max by (function, name) ({series})"


def _crashes(scope: Scope) -> str:
    """Return the restarts in ten minutes of functions that end again and again: each stands for a call.

    A process that is killed logs no call, and its pod waits up to five minutes before it takes the next.
    """
    restarts = scope.ours("kube_pod_container_status_restarts_total")
    lately, often = (increase(restarts, window, "pod") for window in ("10m", "1h"))
    pods = f"group by (pod, function, name) ({scope.ours('up', _OF_FUNCTIONS)})"
    ends = _named(f"{pods} * on (pod) group_left () (round({lately}) > 0 and {often} >= {_RESTARTS})")
    return f"({ends} unless on (function) {scope.service('knative_lambda_broken_functions')})"
