# Helm values for the kube-prometheus-stack chart. Use them to install Prometheus, Alertmanager and Grafana in a cluster
# that has no monitoring. See docs/operations/monitoring.md.
prometheus:
  prometheusSpec:
    # Select monitors and rules even if they lack the chart's release label.
    serviceMonitorSelectorNilUsesHelmValues: false
    podMonitorSelectorNilUsesHelmValues: false
    ruleSelectorNilUsesHelmValues: false
    retention: 30d # the period of the service level objectives
    retentionSize: 18GB
    storageSpec:
      volumeClaimTemplate:
        spec:
          accessModes: [ReadWriteOnce]
          resources: {requests: {storage: 20Gi}}
grafana:
  sidecar:
    dashboards:
      folderAnnotation: grafana_folder
      provider: {foldersFromFilesStructure: true}
# Most clusters do not expose the metrics of these components, so alerts would report them as down.
kubeControllerManager: {enabled: false}
kubeScheduler: {enabled: false}
kubeEtcd: {enabled: false}
kubeProxy: {enabled: false}
# Alertmanager sends no notifications until you configure a receiver: prometheus.io/docs/alerting/latest/configuration
# alertmanager:
#   config:
#     receivers: [{name: "null"}, {name: team, slack_configs: [{api_url: "https://...", channel: "#alerts"}]}]
#     route: {receiver: team}
