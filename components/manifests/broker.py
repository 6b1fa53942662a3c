"""The environment's Knative Broker, backed by RabbitMQ."""

import hashlib
from typing import Any, Final

from components.manifests import function_defaults
from components.manifests.containers import Compute
from components.manifests.function import build_delivery
from components.manifests.metadata import Manifest, manifest_of, platform_meta
from components.manifests.rabbitmq_topology import VHOST
from components.manifests.trigger import IN_BACKGROUND, compute_annotations

BROKER_CLASS: Final = "RabbitMQBroker"
RETRIES: Final = function_defaults.RETRIES
RETRY_SECONDS: Final = function_defaults.RETRY_SECONDS

INGRESS: Final = Compute(cpu_requests=50, memory_requests=32, cpu_limits=1000, memory_limits=400)
"""Resources of the Broker's ingress and of its dead letter dispatcher.
Both read the same annotations (eventing-rabbitmq, pkg/reconciler/broker/broker.go).
"""

_MAX_NAME: Final = 63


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
    of undeliverable events. eventing-rabbitmq rejects every change of the spec, and replacing the Broker
    would delete its queues.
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
        "delivery": {**build_delivery(RETRIES), "deadLetterSink": dead_letters},
    }
    metadata = platform_meta(name, namespace, "broker", annotations)
    return manifest_of("eventing.knative.dev/v1", "Broker", metadata, spec=spec)


def binding(
    name: str,
    namespace: Any,
    *,
    broker: str,
    broker_uid: Any,
    exchange: Any,
    queue: Any,
    attributes: dict[str, str],
    cluster: str,
    cluster_namespace: str,
) -> Manifest:
    """Return a Binding that adds the events with these attributes from a Broker's exchange to a queue.

    A Trigger's filter can name only one type, and each Trigger runs a pod. However, eventing-rabbitmq filters
    only through the queue's binding, so the dispatcher also delivers what further bindings add. The Binding
    is deleted with the Broker, whose UID is part of the names of the exchange and the queue.
    """
    spec = {
        "vhost": VHOST,
        "source": exchange,
        "destination": queue,
        "destinationType": "queue",
        "arguments": {"x-match": "all", **attributes},
        "rabbitmqClusterReference": {"name": cluster, "namespace": cluster_namespace},
    }
    owner = {"apiVersion": "eventing.knative.dev/v1", "kind": "Broker", "name": broker, "uid": broker_uid}
    metadata = {**platform_meta(name, namespace, "trigger"), "ownerReferences": [owner]}
    return manifest_of("rabbitmq.com/v1beta1", "Binding", metadata, spec=spec)


def name_queue(namespace: str, trigger: str, broker_uid: str) -> str:
    """Return the name of a Trigger's queue (eventing-rabbitmq, pkg/rabbitmqnaming)."""
    return f"{namespace}.{trigger}.{broker_uid}"


def name_exchange(namespace: str, broker: str, broker_uid: str) -> str:
    """Return the name of a Broker's exchange (eventing-rabbitmq, pkg/rabbitmqnaming).

    No release can change it without losing the queued events of all Brokers.
    """
    return _name_child(f"b.{namespace}.{broker}.", broker_uid)


def name_dead_letter_exchange(namespace: str, broker: str, broker_uid: str) -> str:
    """Return the name of the exchange to which a Broker's dispatchers publish what they cannot deliver."""
    return _name_child(f"b.{namespace}.{broker}.dlx.", broker_uid)


def _name_child(prefix: str, broker_uid: str) -> str:
    if len(prefix + broker_uid) <= _MAX_NAME:
        return prefix + broker_uid
    digest = hashlib.md5((prefix + broker_uid).encode(), usedforsecurity=False).hexdigest()
    return (prefix[: _MAX_NAME - len(digest)] + digest + broker_uid)[:_MAX_NAME]
