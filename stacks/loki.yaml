# Helm values for version 6 of the loki chart: one replica on a volume. See docs/operations/grafana.md.
deploymentMode: SingleBinary
singleBinary:
  replicas: 1
  persistence: {size: 20Gi}
loki:
  auth_enabled: false
  commonConfig: {replication_factor: 1}
  storage: {type: filesystem}
  schemaConfig:
    configs:
      - {from: "2026-01-01", schema: v13, store: tsdb, object_store: filesystem, index: {prefix: index_, period: 24h}}
  limits_config: {retention_period: 168h}
  compactor: {retention_enabled: true, delete_request_store: filesystem}
# One replica needs none of the chart's other workloads.
read: {replicas: 0}
write: {replicas: 0}
backend: {replicas: 0}
gateway: {enabled: false}
chunksCache: {enabled: false}
resultsCache: {enabled: false}
lokiCanary: {enabled: false}
test: {enabled: false}
