"""A parser for exposed metrics, and the metrics that third-party exporters provide."""

from prometheus_client.parser import text_string_to_metric_families

from service.dead_letters.metrics import Metrics


def series(text):
    """Return the labels of each series in Prometheus' text format, by the names of samples."""
    labels_by_name = {}
    for family in text_string_to_metric_families(text):
        for sample in family.samples:
            labels_by_name.setdefault(sample.name, []).append(sample.labels)
    return labels_by_name


KUBE_STATE_METRICS = {
    "kube_job_status_active": {"job_name", "namespace"},
    "kube_job_status_failed": {"job_name", "namespace", "reason"},
    "kube_job_status_start_time": {"job_name", "namespace"},
    "kube_pod_container_resource_limits": {"container", "namespace", "pod", "resource"},
    "kube_pod_container_resource_requests": {"container", "namespace", "pod", "resource"},
    "kube_pod_container_status_restarts_total": {"container", "namespace", "pod"},
    "kube_pod_status_phase": {"namespace", "phase", "pod"},
    "kube_resourcequota": {"namespace", "resource", "resourcequota", "type"},
}
"""kubernetes/kube-state-metrics at c92fe0c5: docs/metrics/{workload,policy}/*.md, all of them STABLE."""

CADVISOR = {
    "container_cpu_usage_seconds_total": {"container", "namespace", "pod"},
    "container_memory_working_set_bytes": {"container", "namespace", "pod"},
}
"""The kubelet's /metrics/cadvisor: google/cadvisor, docs/storage/prometheus.md."""

KUBELET = {
    f"kubelet_volume_stats_{name}": {"namespace", "persistentvolumeclaim"}
    for name in ("available_bytes", "capacity_bytes", "inodes", "inodes_free")
}
"""The kubelet's /metrics: kubernetes/kubernetes, pkg/kubelet/metrics/collectors/volume_stats.go."""

RABBITMQ = {
    "rabbitmq_detailed_queue_messages": {"namespace", "queue"},
    "rabbitmq_detailed_queue_consumers": {"namespace", "queue"},
    "rabbitmq_alarms_memory_used_watermark": {"namespace"},
    "rabbitmq_alarms_free_disk_space_watermark": {"namespace"},
    "rabbitmq_disk_space_available_bytes": {"namespace"},
    "rabbitmq_disk_space_available_limit_bytes": {"namespace"},
    "rabbitmq_unreachable_cluster_peers_count": {"namespace"},
}
"""rabbitmq/rabbitmq-server at 5b09e556da, deps/rabbitmq_prometheus: metrics.md, and the families
queue_coarse_metrics and queue_consumer_count in src/collectors; `namespace` is the target's."""

PROMETHEUS = {
    "up": {"job", "namespace", "function", "name"},
    "ALERTS": {"alertname", "alertstate", "environment", "platform", "severity"},
}
"""Prometheus' own: prometheus.io/docs/concepts/jobs_instances and .../configuration/alerting_rules."""

DEAD_LETTERS = {
    name: {"job", "namespace", *(label for labels in labelled for label in labels)}
    for name, labelled in series(Metrics().render("")[0].decode()).items()
    if name.startswith(("dlq_replay_", "dlq_messages_by_cause"))
    and name.endswith("_total")
    and name != "dlq_replay_total"
}
"""The dead letter handler's queried metrics, with their target labels."""

CONSUMER = {
    "knative_lambda_backlog_blocked": {"job", "namespace", "function", "name"},
    "knative_lambda_consumer_stalled_seconds": {"job", "namespace"},
    "knative_lambda_waiting_outcome_age_seconds": {"job", "namespace", "tenant"},
    "dlq_outcome_discarded_timestamp_seconds": {"job", "namespace", "tenant"},
}
"""The consumer's queried metrics, with their target labels."""

FOREIGN = {**CONSUMER, **DEAD_LETTERS, **KUBE_STATE_METRICS, **CADVISOR, **KUBELET, **RABBITMQ, **PROMETHEUS}
"""The labels of third-party metrics, by metric name."""

TARGET_LABELS = {"job", "namespace", "pod", "instance", "function", "name"}
"""What Prometheus adds to a scraped series; the last two are the monitor's relabelling."""
