"""Service level objectives, and alerts on the burn rate of their error budgets.

An alert fires when both a long and a short window exceed the burn rate. The long one shows that the problem
matters, and the short one that it continues (sre.google/workbook/alerting-on-slos, "Multiwindow,
Multi-Burn-Rate Alerts"). A plain threshold on the error rate pages for short peaks, or misses a slow burn.

An alert is critical if one hour uses 2 % of the budget, or six hours use 5 %. It is a warning if one day uses
10 %, or the burn rate over three days exceeds 1. Both need at least ten requests, and resolve when the errors
stop.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Final

from components.manifests.metadata import Manifest
from components.manifests.observability.alert import CRITICAL, WARNING, Alert, as_list
from components.manifests.observability.alerts.builds import USER_ERROR_REASONS
from components.manifests.observability.alerts.functions import CALLS, FAILED_CALLS, several_fail
from components.manifests.observability.promql import (
    ACCEPTED,
    EVENTS,
    FAILED,
    OWN_TIME,
    Scope,
    bound,
    increase,
    increase_from_zero,
    selector,
)

WINDOWS: Final = ("5m", "30m", "1h", "2h", "6h", "1d", "3d")
"""Windows over which failed and all requests are counted."""

PERIOD: Final = "30d"
"""Period of an error budget."""

BUDGET: Final = "knative_lambda:slo_errors:budget"
"""Name of the recorded error budget."""

_MIN_REQUESTS: Final = 10
"""Minimum number of requests in the guard window. It prevents alerts at very low traffic."""


@dataclass(frozen=True)
class Burn:
    """Burn rate, with its long and short window. A rate of 1 uses up the budget in exactly the period."""

    speed: float
    long: str
    short: str


@dataclass(frozen=True)
class Urgency:
    """Burn rates of a severity, and the guard window that must contain a minimum of requests."""

    severity: str
    burns: tuple[Burn, ...]
    guard: str


URGENCIES: Final = (
    Urgency(CRITICAL, (Burn(14.4, "1h", "5m"), Burn(6, "6h", "30m")), "1h"),
    Urgency(WARNING, (Burn(3, "1d", "2h"), Burn(1, "3d", "6h")), "1d"),
)
"""Critical: 2 % of a budget in 1 hour or 5 % in 6 hours. Warning: 10 % in 1 to 3 days."""


@dataclass(frozen=True, kw_only=True)
class Objective:
    """An objective: the share of requests that must succeed."""

    name: str
    """Label `slo` of its recorded series."""
    alert: str
    """Name of its alerts."""
    title: str
    percent: float
    failed: dict[str, str]
    """PromQL for the number of failures by window, with the label `namespace` only."""
    all: dict[str, str]
    """PromQL for the total number of requests by window, with the label `namespace` only."""
    command: str = ""
    """The first command to run when its alerts fire."""
    is_widespread: Callable[[str], str] | None = None
    """Builds a condition that several functions fail in a window.

    Separate alerts cover the failures of a single function.
    """

    @property
    def budget(self) -> float:
        """The fraction of requests that may fail."""
        return round(1 - self.percent / 100, 6)


@as_list
def objectives(scope: Scope) -> Iterator[Objective]:
    """Return the objectives. Build failures caused by the function's code do not count."""
    yield Objective(
        name="events-availability",
        alert="EventsAvailabilityBudgetBurn",
        title="Events are processed successfully",
        percent=scope.availability_percent,
        failed=_increase_by_window(scope.service(EVENTS, FAILED)),
        all=_increase_by_window(scope.service(EVENTS, ACCEPTED)),
        command=scope.log(),
        is_widespread=scope.several_fail,
    )
    seconds = "knative_lambda_event_processing_time_seconds"
    within = _increase_by_window(scope.service(f"{seconds}_bucket", OWN_TIME, bound(3)))
    totals = _increase_by_window(scope.service(f"{seconds}_count", OWN_TIME))
    yield Objective(
        name="events-latency",
        alert="EventsLatencyBudgetBurn",
        title="Events receive a response within 3 s",
        percent=95,
        failed={window: f"{totals[window]} - {within[window]}" for window in WINDOWS},
        all=totals,
        command="kn-lambda doctor",
    )
    user_reasons = "|".join(USER_ERROR_REASONS)
    user_failures = _increase_by_window(scope.service("build_failures_total", f'reason=~"{user_reasons}"'))
    finished = _increase_by_window(scope.service("builds_total"))
    yield Objective(
        name="builds",
        alert="BuildsBudgetBurn",
        title="Builds succeed (excluding errors in function code)",
        percent=95,
        failed=_increase_by_window(scope.service("build_failures_total", f'reason!~"{user_reasons}"')),
        all={window: f"{finished[window]} - {user_failures[window]}" for window in WINDOWS},
        command="kn-lambda build ls",
    )
    yield Objective(
        name="functions",
        alert="FunctionsBudgetBurn",
        title="Function invocations succeed",
        percent=99,
        failed=_sum_by_window(scope.ours(CALLS, FAILED_CALLS)),
        all=_sum_by_window(scope.ours(CALLS)),
        command="kn-lambda ls",
        is_widespread=partial(several_fail, scope),
    )


def _increase_by_window(series: str) -> dict[str, str]:
    return {window: increase(series, window, "namespace") for window in WINDOWS}


def _sum_by_window(recorded: str) -> dict[str, str]:
    """Return the sum of a series that is recorded every five minutes."""
    sums = {window: f"sum_over_time({recorded}[{window}:5m])" for window in WINDOWS} | {"5m": recorded}
    return {window: f"sum by (namespace) ({series})" for window, series in sums.items()}


def ratio(window: str) -> str:
    """Return the name of the recorded failure rate over a window."""
    return f"knative_lambda:slo_errors:ratio_{window}"


def requests(window: str) -> str:
    """Return the name of the recorded number of requests in a guard window."""
    return f"knative_lambda:slo_requests:increase{window}"


def calls_rule(scope: Scope) -> Manifest:
    """Return the rule that records functions' invocations, because instances are short-lived."""
    calls = scope.ours("knative_lambda_function_invocations_total")
    return {
        "record": CALLS,
        "expr": increase_from_zero(calls, "5m", "namespace", "function", "name", "status"),
    }


@as_list
def recordings(scope: Scope, objective: Objective) -> Iterator[Manifest]:
    """Return the rules that record an objective's failure rate for each window, and its requests."""
    labels = {"slo": objective.name}
    for window in WINDOWS:
        failing = f"({objective.failed[window]}) / (({objective.all[window]}) > 0)"
        yield {"record": ratio(window), "expr": failing, "labels": labels}
    for urgency in URGENCIES:
        yield {"record": requests(urgency.guard), "expr": objective.all[urgency.guard], "labels": labels}
    allowed = f"vector({objective.budget:g})"
    yield {"record": BUDGET, "expr": allowed, "labels": {**labels, "namespace": scope.namespace}}


@as_list
def burn_alerts(scope: Scope, objective: Objective) -> Iterator[Alert]:
    """Return the alerts of an objective, one per severity."""
    slo = f'slo="{objective.name}"'

    def exceeds(burn: Burn, window: str) -> str:
        return f"{scope.ours(ratio(window), slo)} > {burn.speed * objective.budget:g}"

    for urgency in URGENCIES:
        burning = " or ".join(
            f"({exceeds(burn, burn.long)} and {exceeds(burn, burn.short)})" for burn in urgency.burns
        )
        if objective.is_widespread:
            burning = f"({burning}) and on () {objective.is_widespread(urgency.burns[0].short)}"
        yield Alert(
            name=objective.alert,
            when=f"({burning}) and {scope.ours(requests(urgency.guard), slo)} >= {_MIN_REQUESTS}",
            lasts="2m" if urgency.severity == CRITICAL else "15m",
            severity=urgency.severity,
            summary=f'The objective "{objective.title}" is at risk: the error rate is '
            f"{{{{ $value | humanizePercentage }}}}, and the error budget is "
            f"{100 * objective.budget:g} %.",
            command=objective.command,
        )


def budget_left(objective: Objective, namespace: str) -> str:
    """Return PromQL for the remaining share of the budget. Below 0 the objective is missed."""
    recorded = selector(ratio("1h"), f'namespace="{namespace}"', f'slo="{objective.name}"')
    return f"1 - avg_over_time({recorded}[{PERIOD}]) / {objective.budget:g}"
