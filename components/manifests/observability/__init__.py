"""Manifests of an environment's monitors, alert rules and dashboards. Pure.

  promql      selectors of an environment's metrics, and PromQL expressions
  logql       queries of Loki
  monitors    scrape configurations for Prometheus
  objectives  service level objectives and their burn rate alerts
  alerts/     alerts by part of the platform
  prometheus_rules  objectives and alerts as one PrometheusRule
  dashboards/ the dashboards, one per file, of `panels`
  telemetry   environment variables of OpenTelemetry SDKs

Every query uses a metric that the control plane, the functions' runtimes, RabbitMQ, kube-state-metrics or the
kubelet exports. tests/components/manifests/observability compares them with the exported metrics.
"""
