"""Prometheus rules of an environment: recordings for objectives, and all alerts."""

from typing import Any

from components.manifests.metadata import Manifest
from components.manifests.observability import objectives
from components.manifests.observability.alert import Alert
from components.manifests.observability.alerts import builds, delivery, functions, service
from components.manifests.observability.monitors import monitoring_object
from components.manifests.observability.promql import Scope

RULES = "knative-lambda"
"""Name of the PrometheusRule."""


def alerts(scope: Scope) -> list[Alert]:
    """Return all alerts of an environment."""
    all_alerts = [alert for part in (service, builds, delivery, functions) for alert in part.alerts(scope)]
    for objective in objectives.objectives(scope):
        all_alerts += objectives.burn_alerts(scope, objective)
    return all_alerts


def groups(scope: Scope) -> list[Manifest]:
    """Return the groups of rules. Prometheus evaluates the rules of a group in order."""
    recorded: list[Manifest] = [objectives.calls_rule(scope)]
    for objective in objectives.objectives(scope):
        recorded += objectives.recordings(scope, objective)
    alert_rules = [alert.rule(scope) for alert in alerts(scope)]
    return [
        {"name": f"{scope.namespace}.objectives", "interval": "1m", "rules": recorded},
        {"name": f"{scope.namespace}.alerts", "interval": "30s", "rules": alert_rules},
    ]


def prometheus_rule(scope: Scope, namespace: Any, labels: dict[str, str]) -> Manifest:
    """Return the PrometheusRule. `labels` match the selector of the cluster's Prometheus."""
    return monitoring_object("PrometheusRule", RULES, namespace, labels, {"groups": groups(scope)})
