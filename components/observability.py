"""Observability: Prometheus' scrape configuration and rules, and Grafana's dashboards."""

from dataclasses import dataclass

import pulumi

from components.manifests.observability.dashboards.config_maps import config_maps
from components.manifests.observability.monitors import monitors
from components.manifests.observability.prometheus_rules import prometheus_rule
from components.manifests.observability.promql import Scope
from components.resources.kubernetes_objects import BaseComponent


@dataclass(frozen=True, kw_only=True)
class ObservabilityArgs:
    """Namespace, thresholds and labels of the objects."""

    namespace: pulumi.Input[str]
    """Namespace of the objects and of the monitored pods."""
    scope: Scope
    """Selectors of the metrics, and thresholds."""
    labels: dict[str, str]
    """Additional labels on monitors and rules."""
    dashboard_labels: dict[str, str]
    """Additional labels on the dashboards' ConfigMaps."""
    rabbitmq_ca_secret: str = ""
    """Secret with the `ca.crt` of a RabbitMQ cluster that uses TLS. Empty if it does not."""


class Observability(BaseComponent):
    """ServiceMonitors, a PodMonitor, a PrometheusRule, and a ConfigMap per dashboard."""

    dashboards: pulumi.Output[list[str]]
    """Names of the dashboards' ConfigMaps, in order."""

    def __init__(
        self, name: str, args: ObservabilityArgs, opts: pulumi.ResourceOptions | None = None
    ) -> None:
        super().__init__("Observability", name, opts)
        for role, monitor in monitors(
            args.scope, args.namespace, args.labels, args.rabbitmq_ca_secret
        ).items():
            self._add(f"{role}-monitor", monitor)
        self._add("rules", prometheus_rule(args.scope, args.namespace, args.labels))
        dashboards = config_maps(args.scope, args.namespace, args.dashboard_labels)
        for key, manifest in dashboards.items():
            self._add(f"{key}-dashboard", manifest)
        self._finish(dashboards=[manifest["metadata"]["name"] for manifest in dashboards.values()])
