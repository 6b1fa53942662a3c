"""Knative Triggers.

Only a Trigger without a delivery spec uses the Broker's dead letter sink. Any other needs its own, which
costs a second queue and dispatcher. Without one, it drops the events that it gives up, and those in progress
when its dispatcher stops (eventing-rabbitmq, pkg/reconciler/trigger/trigger.go and pkg/dispatcher).
"""

import dataclasses
from typing import Any, Final

from components.manifests.containers import Compute
from components.manifests.metadata import Manifest, manifest_of, object_meta

DISPATCHER: Final = Compute(cpu_requests=50, memory_requests=64, cpu_limits=500, memory_limits=256)
"""Resources of a dispatcher.
Without annotations its limits are 4 CPU and 600Mi, for a parallelism of 1000 (eventing-rabbitmq,
pkg/reconciler/trigger/resources/dispatcher.go). 26 of them would exceed any quota.
"""

IDLE_DISPATCHER: Final = dataclasses.replace(DISPATCHER, cpu_requests=10, memory_requests=32)
"""Resources of a dispatcher with little load.

The control plane's own events can need 23 of them, and a small node must fit them together with a build.
"""

LONG_RETRY_DELIVERY: Final = {
    "retry": 55,
    "backoffPolicy": "linear",
    "backoffDelay": "PT1S",
    "timeout": "PT30S",
}
"""The delivery spec for custom events and outcomes to the control plane: 25 minutes of retries.

Otherwise all events would become dead letters during an outage, although most have no subscriber. RabbitMQ
requeues an unacknowledged message after 30 minutes.
"""

IN_BACKGROUND: Final = {"pulumi.com/deletionPropagationPolicy": "background"}
"""Annotation that deletes an object without waiting the 30 seconds that its pods take to exit."""

DEAD_LETTER_SERVICE: Final = "knative-lambda-dlq-handler"

MAX_PARALLELISM: Final = 50
"""The maximum number of concurrent deliveries of a Trigger."""

_RABBITMQ: Final = "rabbitmq.eventing.knative.dev"


def sink(namespace: Any, *, uri: str = "", service: str = "", api_version: str = "v1") -> Manifest:
    """Return a destination: the URI if set, otherwise the Service (core or Knative)."""
    if uri:
        return {"uri": uri}
    return {"ref": {"apiVersion": api_version, "kind": "Service", "name": service, "namespace": namespace}}


def trigger(
    *,
    name: str,
    namespace: Any,
    labels: dict[str, str],
    broker: Any,
    attributes: dict[str, str] | None,
    subscriber: Manifest,
    parallelism: int = MAX_PARALLELISM,
    dispatcher: Compute = DISPATCHER,
    delivery: Manifest | None = None,
    dead_letter_uri: str = "",
) -> Manifest:
    """Return a Trigger of the RabbitMQ broker.

    `parallelism` is the number of concurrent deliveries. Without `attributes` it receives all events. With
    `delivery`, dead letters go to `dead_letter_uri`, or else to the dead letter handler in this namespace.
    """
    dead_letters = sink(namespace, uri=dead_letter_uri, service=DEAD_LETTER_SERVICE)
    pods = {f"{_RABBITMQ}/parallelism": str(parallelism), **compute_annotations(dispatcher)}
    spec = {
        "broker": broker,
        **({"filter": {"attributes": attributes}} if attributes else {}),
        "subscriber": subscriber,
        **({"delivery": {**delivery, "deadLetterSink": dead_letters}} if delivery else {}),
    }
    metadata = object_meta(name, namespace, labels, {**IN_BACKGROUND, **pods})
    return manifest_of("eventing.knative.dev/v1", "Trigger", metadata, spec=spec)


def compute_annotations(compute: Compute) -> dict[str, str]:
    """Return eventing-rabbitmq's resource annotations for Brokers, Triggers and sources (its pkg/utils)."""
    return compute.quantities(f"{_RABBITMQ}/")
