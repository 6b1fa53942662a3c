"""The environment's Knative Broker, backed by RabbitMQ."""

from typing import Any, Final

from components.manifests.containers import Compute
from components.manifests.function import MAX_TIMEOUT_SECONDS, TIMEOUT_MARGIN
from components.manifests.metadata import Manifest, manifest_of, platform_meta
from components.manifests.trigger import IN_BACKGROUND, compute_annotations

BROKER_CLASS: Final = "RabbitMQBroker"
RETRIES: Final = 5
"""Retries after the first delivery."""
RETRY_SECONDS: Final = 1
"""Delay before the first retry. It doubles with each retry."""

INGRESS: Final = Compute(cpu_requests=50, memory_requests=32, cpu_limits=1000, memory_limits=400)
"""Resources of the Broker's ingress and of its dead letter dispatcher.
Both read the same annotations (eventing-rabbitmq, pkg/reconciler/broker/broker.go).
"""


def broker_config(name: str, namespace: Any, *, cluster: str, cluster_namespace: str) -> Manifest:
    """Return the RabbitmqBrokerConfig: the cluster, and replicated (quorum) queues."""
    spec = {
        "rabbitmqClusterReference": {"name": cluster, "namespace": cluster_namespace},
        "queueType": "quorum",
    }
    metadata = platform_meta(name, namespace, "broker")
    return manifest_of("eventing.knative.dev/v1alpha1", "RabbitmqBrokerConfig", metadata, spec=spec)


def broker(name: str, namespace: Any, *, config: str, dead_letters: Manifest) -> Manifest:
    """Return the Broker. `config` is the name of its RabbitmqBrokerConfig in this namespace.

    Its delivery spec applies to every Trigger that does not define its own. `dead_letters` is the destination
    of undeliverable events.
    """
    broker_class = {"eventing.knative.dev/broker.class": BROKER_CLASS}
    annotations = {**IN_BACKGROUND, **broker_class, **compute_annotations(INGRESS)}
    spec = {
        "config": {
            "apiVersion": "eventing.knative.dev/v1alpha1",
            "kind": "RabbitmqBrokerConfig",
            "name": config,
            "namespace": namespace,
        },
        "delivery": {
            "retry": RETRIES,
            "backoffPolicy": "exponential",
            "backoffDelay": f"PT{RETRY_SECONDS}S",
            # With a shorter timeout, an event would be delivered again while its function still runs.
            "timeout": f"PT{MAX_TIMEOUT_SECONDS + TIMEOUT_MARGIN}S",
            "deadLetterSink": dead_letters,
        },
    }
    metadata = platform_meta(name, namespace, "broker", annotations)
    return manifest_of("eventing.knative.dev/v1", "Broker", metadata, spec=spec)
