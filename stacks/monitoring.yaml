# Helm values for the kube-prometheus-stack chart. Use them to install Prometheus, Alertmanager and Grafana in a cluster
# that has no monitoring. See docs/operations/grafana.md.
prometheus:
  prometheusSpec:
    # Select monitors and rules even if they lack the chart's release label.
    serviceMonitorSelectorNilUsesHelmValues: false
    podMonitorSelectorNilUsesHelmValues: false
    ruleSelectorNilUsesHelmValues: false
    enableFeatures: [exemplar-storage]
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
    datasources:
      exemplarTraceIdDestinations: {datasourceUid: tempo, traceIdLabelName: trace_id}
  # These two work once loki.yaml and tempo.yaml are installed.
  additionalDataSources:
    - name: Loki
      uid: loki
      type: loki
      url: http://loki.monitoring.svc:3100
      jsonData:
        derivedFields:
          - {name: Trace, matcherRegex: '"trace_id": ?"([0-9a-f]{32})"', datasourceUid: tempo, url: "$${__value.raw}"}
    - name: Tempo
      uid: tempo
      type: tempo
      url: http://tempo.monitoring.svc:3200
      jsonData:
        tracesToLogsV2:
          datasourceUid: loki
          spanStartTimeShift: -1m
          spanEndTimeShift: 1m
          customQuery: true
          query: '{namespace=~"knative-lambda-.+"} |= "$${__span.traceId}"'
# Most clusters do not expose the metrics of these components, so alerts would report them as down.
kubeControllerManager: {enabled: false}
kubeScheduler: {enabled: false}
kubeEtcd: {enabled: false}
kubeProxy: {enabled: false}
# Alertmanager sends no notifications until you configure a receiver: prometheus.io/docs/alerting/latest/configuration
# alertmanager:
#   config:
#     receivers:
#       - name: "null"
#       - name: team
#         slack_configs:
#           - api_url: "https://..."
#             channel: "#alerts"
#             send_resolved: true
#             text: "{{ range .Alerts }}{{ .Annotations.summary }} <{{ or .Annotations.console_url .GeneratorURL }}|Details>\nRunbook: {{ .Annotations.runbook_url }}\n{{ end }}"
#     route: {receiver: team, group_by: [namespace, alertname, tenant, stage]}
#     inhibit_rules: # The chart's rules would let one function's alert mute another's.
#       - source_matchers: [severity=critical]
#         target_matchers: [severity=warning]
#         equal: [namespace, alertname, function, queue]
#       - {source_matchers: [alertname=InfoInhibitor], target_matchers: [severity=info], equal: [namespace]}
#       - target_matchers: [alertname=InfoInhibitor]
