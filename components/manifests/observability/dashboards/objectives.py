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
    rows = tuple(
        Row(f"{objective.title}: {objective.percent:g} %", _panels(scope, objective))
        for objective in objectives(scope)
    )
    return Dashboard(key="slo", title="Objectives", rows=rows)


def _panels(scope: Scope, objective: Objective) -> Iterator[Panel]:
    title, remaining = f"Error budget remaining ({PERIOD})", budget_left(objective, scope.namespace)
    description = (
        "A value below 0 means that the objective is missed. Every hour has the same weight, "
        "regardless of traffic."
    )
    yield stat(title, remaining, description, unit="percentunit", steps=(0, 0.25), good_above=True, width=4)
    slo = f'slo="{objective.name}"'
    allowed = scope.ours(BUDGET, slo)
    shares = {"over 1h": scope.ours(ratio("1h"), slo), "allowed": allowed}
    yield graph("Error rate", shares, unit="percentunit", width=10)
    burn_rates = {
        f"over {burn.long}": f"{scope.ours(ratio(burn.long), slo)} / on (namespace, slo) {allowed}"
        for urgency in URGENCIES
        for burn in urgency.burns
    }
    description = (
        "A burn rate of 1 uses up the error budget in exactly one period. The alert thresholds are "
        "14.4, 6, 3 and 1."
    )
    yield graph("Burn rate", burn_rates, description, steps=(1, 14.4), width=10)
