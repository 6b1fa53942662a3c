# Helm values for version 1 of the alloy chart. It sends the logs of all environments to Loki. See docs/operations/grafana.md.
controller: {type: deployment, replicas: 1} # It reads through the API server, so a second replica would duplicate lines.
alloy:
  configMap:
    content: |
      discovery.kubernetes "pods" {
        role = "pod"
      }

      discovery.relabel "environments" {
        targets = discovery.kubernetes.pods.targets
        rule {
          action        = "keep"
          source_labels = ["__meta_kubernetes_namespace"]
          regex         = "knative-lambda-.+"
        }
        rule {
          action = "labelmap"
          regex  = "__meta_kubernetes_(namespace)"
        }
        rule {
          action = "labelmap"
          regex  = "__meta_kubernetes_(?:pod_)?(pod|container)_name"
        }
        rule {
          action = "labelmap"
          regex  = "__meta_kubernetes_pod_label_(third_party_id|parser_id)"
        }
      }

      loki.source.kubernetes "environments" {
        targets    = discovery.relabel.environments.output
        forward_to = [loki.process.environments.receiver]
      }

      // Each cold start has a new pod. As a label, its name would create a stream.
      loki.process "environments" {
        stage.structured_metadata {
          values = { pod = "" }
        }
        stage.label_drop {
          values = ["pod", "instance"]
        }
        forward_to = [loki.write.cluster.receiver]
      }

      loki.write "cluster" {
        endpoint {
          url = "http://loki.monitoring.svc:3100/loki/api/v1/push"
        }
      }
