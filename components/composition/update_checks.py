"""Finds what forbids an environment's update: a skipped release, or the loss of queued events.

The program cannot read the length of a queue, so every recorded queue counts as holding events.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from components import naming
from components.checks.recorded_state import RecordedResource
from components.constants.delivery_modes import AMQP, TRIGGERS
from components.constants.version import PREVIOUS_VERSION, VERSION
from components.manifests import consumer, service
from components.settings import PlatformSettings

_UPGRADE_GUIDE: Final = "docs/operations/upgrade.md"
_SWITCH_GUIDE: Final = "docs/operations/event-delivery.md#switch-the-delivery-mode"
_GUIDE: Final = "docs/operations/maintenance.md#changes-that-would-lose-events"
_RESPONSES_TRIGGER: Final = "knative-lambda-responses"
_RABBITMQ_COMPONENT: Final = "knative-lambda:components:Rabbitmq"

_Recorded = Sequence[RecordedResource]


def list_update_problems(settings: PlatformSettings, recorded: _Recorded) -> list[str]:
    """Return why a Platform with these recorded resources cannot be updated, each with its remedy."""
    if problems := [*_check_release(recorded)]:
        return problems
    # RabbitMQ is empty before its queues are created, and `local` has none.
    if not (_select(recorded, "Queue") or (not settings.is_local and _select(recorded, "Broker"))):
        return []
    return [*_check_location(settings, recorded)] or [
        *_check_rabbitmq(settings, recorded),
        *_check_delivery_mode(settings, recorded),
        *_check_broker(settings, recorded),
    ]


def _check_release(recorded: _Recorded) -> Iterator[str]:
    for deployment in _select(recorded, "Deployment", service.NAME):
        release = deployment.get("spec", "template", "metadata", "labels", service.VERSION_LABEL)
        if not release or _parse_minor(release) < _parse_minor(PREVIOUS_VERSION):
            yield (
                f"the stack has {f'the release {release}' if release else 'an early release'}, and {VERSION} "
                f"updates only from {PREVIOUS_VERSION}; update it with {PREVIOUS_VERSION} first; see "
                f"{_UPGRADE_GUIDE}"
            )


def _check_location(settings: PlatformSettings, recorded: _Recorded) -> Iterator[str]:
    """Reject another environment or namespace. Both are part of the identity of the queues."""
    prefix = naming.events_queue("")
    for queue in _select(recorded, "Queue"):
        if (name := queue.get("metadata", "name")).startswith(prefix):
            yield from _keep("environment", name.removeprefix(prefix), settings.environment)
    holder = next(iter(_select(recorded, "Queue") or _select(recorded, "Broker")))
    yield from _keep("namespace", holder.get("metadata", "namespace"), settings.namespace)


def _check_rabbitmq(settings: PlatformSettings, recorded: _Recorded) -> Iterator[str]:
    rabbitmq = settings.rabbitmq
    for queue in _select(recorded, "Queue")[:1]:
        reference = queue.get("spec", "rabbitmqClusterReference")
        yield from _keep("rabbitmqCluster", reference["name"], rabbitmq.cluster)
        yield from _keep("rabbitmqNamespace", reference["namespace"], rabbitmq.namespace)
    # The component stays in the state if a refresh finds that its RabbitmqCluster is gone.
    was_managed = any(each.types[-1] == _RABBITMQ_COMPONENT for each in recorded)
    effect = "delete RabbitMQ" if was_managed else "replace the existing RabbitMQ"
    yield from _keep("rabbitmqManaged", str(was_managed).lower(), str(rabbitmq.managed).lower(), effect)
    for cluster in _select(recorded, "RabbitmqCluster"):
        storage_class = cluster.get("spec", "persistence", "storageClassName") or ""
        yield from _keep("rabbitmqStorageClass", storage_class, rabbitmq.storage_class)


def _check_delivery_mode(settings: PlatformSettings, recorded: _Recorded) -> Iterator[str]:
    """Allow the removal of a mode only after an earlier update has moved new events to the other."""
    delivery, mode = settings.delivery, _read_delivery_mode(recorded)
    has_broker = bool(_select(recorded, "Broker"))
    has_consumer = bool(_select(recorded, "Deployment", consumer.NAME))
    if has_broker and not delivery.has_broker and not (mode == AMQP and has_consumer):
        yield (
            f"the stack delivers events with Triggers, and eventingDelivery {AMQP} would delete the Broker "
            f"with its queued events; to keep the Triggers, set eventingDelivery to {TRIGGERS}; to switch "
            f"to {AMQP}, set eventingSwitch to true; see {_SWITCH_GUIDE}"
        )
    elif mode == AMQP and not has_broker and not delivery.over_amqp:
        yield (
            f"the stack delivers events with {AMQP}, and with eventingDelivery {TRIGGERS} they would reach "
            f"the Broker before the functions have Triggers; set eventingDelivery to {AMQP}; to switch, also "
            f"set eventingSwitch to true; see {_SWITCH_GUIDE}"
        )
    elif has_consumer and not delivery.has_consumer and not (mode == TRIGGERS and has_broker):
        yield (
            "this would delete the consumer, which still receives new events; set eventingSwitch to true "
            f"until the consumer's queues are empty; see {_SWITCH_GUIDE}"
        )


def _check_broker(settings: PlatformSettings, recorded: _Recorded) -> Iterator[str]:
    """Reject the replacement of a Broker that stays, or of a Trigger whose events still have a receiver."""
    delivery = settings.delivery
    if not delivery.has_broker:
        return
    for broker in _select(recorded, "Broker"):
        uri = broker.get("spec", "delivery", "deadLetterSink", "uri") or ""
        yield from _keep("deadLetterUri", uri, delivery.dead_letter_uri)
    names = {trigger.get("metadata", "name") for trigger in _select(recorded, "Trigger")}
    if _RESPONSES_TRIGGER in names and delivery.scheduler_uri and not delivery.outcome_callback_uri:
        yield (
            f"without outcomeCallbackUri, the update would delete the Trigger {_RESPONSES_TRIGGER} "
            "with the responses that wait for the scheduler; when its queue is empty, delete it with kubectl "
            f"and refresh the stack; see {_GUIDE}"
        )


def _keep(key: str, recorded: str, wanted: str, effect: str = "replace the queues") -> Iterator[str]:
    if wanted != recorded:
        remedy = f"set {key} to {recorded}" if recorded else f"remove {key}"
        yield (
            f"{key} has changed to {wanted!r}, which would {effect} and lose the queued events; {remedy}, or "
            f"see {_GUIDE}"
        )


def _read_delivery_mode(recorded: _Recorded) -> str:
    """Return the mode in which the control plane sends new events, or "" if it does not exist."""
    for deployment in _select(recorded, "Deployment", service.NAME):
        containers = deployment.get("spec", "template", "spec", "containers")
        variables = {each["name"]: each.get("value") for one in containers for each in one.get("env") or ()}
        has_triggers = variables.get("FUNCTION_TRIGGERS") != "false"
        return variables.get("SWITCHING_TO") or (TRIGGERS if has_triggers else AMQP)
    return ""


def _select(recorded: _Recorded, kind: str, name: str = "") -> list[RecordedResource]:
    """Return the Kubernetes objects of a kind. Components, such as `Broker`, have no metadata."""
    objects = (each for each in recorded if each.kind == kind and each.get("metadata", "name"))
    return [each for each in objects if name in ("", each.get("metadata", "name"))]


def _parse_minor(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")[:2]))
