"""Service level objectives: remaining error budget and burn rate."""

from collections.abc import Iterator

from components.manifests.observability.dashboards.panels import Dashboard, Panel, Row, graph, stat
from components.manifests.observability.objectives import (
    BUDGET,
    PERIOD,
    URGENCIES,
    Objective,
    budget_left,
    objectives,
    ratio,
)
from components.manifests.observability.promql import Scope


def plan(scope: Scope) -> Dashboard:
    """Return the dashboard."""
    rows = tuple(Row(f"{each.title}: {each.percent:g} %", _panels(scope, each)) for each in objectives(scope))
    return Dashboard(key="slo", title="Objectives", rows=rows)


def _panels(scope: Scope, promise: Objective) -> Iterator[Panel]:
    title, left = f"Error budget remaining ({PERIOD})", budget_left(promise, scope.namespace)
    about = (
        "A value below 0 means that the objective is missed. Every hour has the same weight, "
        "regardless of traffic."
    )
    yield stat(title, left, about, unit="percentunit", steps=(0, 0.25), good_above=True, width=4)
    slo = f'slo="{promise.name}"'
    allowed = scope.ours(BUDGET, slo)
    shares = {"over 1h": scope.ours(ratio("1h"), slo), "allowed": allowed}
    yield graph("Error rate", shares, unit="percentunit", width=10)
    speeds = {
        f"over {burn.long}": f"{scope.ours(ratio(burn.long), slo)} / on (namespace, slo) {allowed}"
        for urgency in URGENCIES
        for burn in urgency.burns
    }
    about = (
        "A burn rate of 1 uses up the error budget in exactly one period. The alert thresholds are "
        "14.4, 6, 3 and 1."
    )
    yield graph("Burn rate", speeds, about, steps=(1, 14.4), width=10)
