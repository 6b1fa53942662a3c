# Helm values for version 1 of the tempo chart: one replica on a volume. See docs/operations/grafana.md.
tempo:
  retention: 168h
  server: {http_listen_port: 3200}
  receivers:
    otlp:
      protocols:
        grpc: {endpoint: "0.0.0.0:4317"}
        http: {endpoint: "0.0.0.0:4318"}
persistence: {enabled: true, size: 10Gi}
