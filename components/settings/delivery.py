"""Delivery of the platform's own events: their types, delivery mode and addresses."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from components import naming
from components.constants.delivery_modes import AMQP, DELIVERIES, TRIGGERS
from components.manifests.schedule import PING
from components.settings import values
from components.settings.event_signature_keys import signature_key
from components.settings.fields import SECRET, Group, setting

if TYPE_CHECKING:
    import pulumi

EVENT_TYPES: Final = (
    "network.notifi.lambda.build.start",
    "network.notifi.lambda.build.complete",
    "network.notifi.lambda.build.failed",
    "network.notifi.lambda.job.start",
    "network.notifi.lambda.parser.complete",
    "network.notifi.lambda.service.delete",
    "io.knative.lambda.command.build.start",
    "io.knative.lambda.command.build.retry",
    "io.knative.lambda.command.build.cancel",
    "io.knative.lambda.command.function.deploy",
    "io.knative.lambda.command.function.promote",
    "io.knative.lambda.command.function.rollback",
    "io.knative.lambda.command.service.create",
    "io.knative.lambda.command.service.update",
    "io.knative.lambda.command.service.delete",
    "io.knative.lambda.lifecycle.build.completed",
    "io.knative.lambda.lifecycle.build.failed",
    "io.knative.lambda.lifecycle.build.timeout",
    "io.knative.lambda.invoke.async",
    "io.knative.lambda.invoke.scheduled",
    "io.knative.lambda.invoke.retry",
    PING,
)
"""Event types that are delivered to the control plane. `parser.start` goes only to its function."""

RESPONSES: Final = tuple(f"io.knative.lambda.response.{end}" for end in ("success", "error", "timeout"))
"""Additional event types when a scheduler or a backend waits for the results of functions."""

_RESPONSES_TRIGGER: Final = "knative-lambda-responses"
_INVOCATION_PREFIXES: Final = (
    "network.notifi.lambda.job.",
    "network.notifi.lambda.parser.",
    "io.knative.lambda.invoke.",
    "io.knative.lambda.response.",
    PING,
)
"""The types that arrive once for each invocation. All others are commands and build results."""

LIFECYCLE: Final = "lifecycle"
ALERTS: Final = "alerts"
AUDIT: Final = "audit"
CDEVENTS: Final = "cdevents"
EVENT_CATEGORIES: Final = (LIFECYCLE, ALERTS, AUDIT, CDEVENTS)
"""Categories of the platform's published events."""


def group_by_trigger(
    event_types: Iterable[str], *, is_shared: bool, separates_responses: bool = False
) -> dict[str, list[str]]:
    """Return the control plane's event types by the name of the Trigger that delivers them.

    With outcome callbacks, responses need their own. An outage of the receiver would block all schedules.
    Types share a Trigger through RabbitMQ's Bindings, which `local` lacks.
    """
    groups: dict[str, list[str]] = {}
    for event_type in event_types:
        if not is_shared:
            name = naming.event_trigger_name(event_type)
        elif separates_responses and event_type in RESPONSES:
            name = _RESPONSES_TRIGGER
        elif event_type.startswith(_INVOCATION_PREFIXES):
            name = naming.INVOCATIONS_TRIGGER
        else:
            name = naming.COMMANDS_TRIGGER
        groups.setdefault(name, []).append(event_type)
    return groups


def default_delivery(environment: str) -> str:
    """Return an environment's default mode. Only `amqp` is highly available, and can push back."""
    return AMQP if environment in {"stg", "prd"} else TRIGGERS


def _emits(value: str) -> tuple[str, ...]:
    """Parse the categories of events to publish; `none` is an empty list."""
    return () if value == "none" else values.choices(*EVENT_CATEGORIES)(value)


@dataclass(frozen=True, kw_only=True)
class DeliverySettings(Group):
    """Delivery mode, and addresses that replace the platform's own Services."""

    eventing_delivery: str = setting(
        values.choice(*DELIVERIES), TRIGGERS, derived=lambda environment, _: default_delivery(environment)
    )
    """How events are delivered.

    `triggers` uses Knative Eventing's Broker and Triggers. `amqp` uses the platform's own consumer, which
    reads directly from RabbitMQ.
    """
    eventing_switch: bool = setting(values.flag, False)
    """Whether both delivery modes run, so that a change of `eventingDelivery` loses no event.

    New events use the mode of `eventingDelivery`. The other mode delivers the events that it already has.
    """
    eventing_stored_data: bool | None = setting(values.flag, None, variable="EVENTING_STORED_DATA")
    """Whether the data of a large shared event is stored once, instead of being queued for each subscriber.

    It applies with `eventingDelivery: amqp`, and uses [the context bucket](../operations/large-events.md).

    Default: `true` if the stack creates the buckets in AWS.
    """
    consumer_replicas: int | None = setting(values.count, None)
    """Number of the consumer's pods, with `eventingDelivery: amqp`.

    Default: 1 in `dev`, otherwise 2.
    """
    subscriber_uri: str = setting(values.url, "")
    """URL at which the control plane receives events.

    Default: the Service `knative-lambda-builder`.
    """
    broker_uri: str = setting(values.url, "", variable="BROKER_URL")
    """URL at which pods reach the Broker.

    Default: the Service of the RabbitMQ Broker.
    """
    emits: tuple[str, ...] = setting(
        _emits, (), derived=lambda *_: (LIFECYCLE, ALERTS, AUDIT), variable="EMIT_EVENTS"
    )
    """Categories of events that the platform publishes.

    `cdevents` is added automatically if `gitopsReceiver` is `cdevents`.

    Type: list of `lifecycle`, `alerts`, `audit`, `cdevents`; or `none`.
    """
    sink_uri: str = setting(values.url, "", variable="K_SINK")
    """URL that receives the events selected by `emits`.

    Default: the Broker.
    """
    scheduler_uri: str = setting(values.url, "", variable="SCHEDULER_URL")
    """URL of Notifi's scheduler, such as `http://notifi-scheduler.notifi.svc.cluster.local:5000`.

    The scheduler is notified when a build with a `context_id` or a run with a `contextId` finishes.
    """
    outcome_callback_uri: str = setting(values.url, "", variable="OUTCOME_CALLBACK_URL")
    """URL that receives a signed callback with the outcome of every asynchronous invocation.

    It requires `outcomeCallbackKey`. With Triggers, it creates one more.
    """
    outcome_callback_key: "pulumi.Output[str] | None" = setting(SECRET, None, lines=signature_key)
    """Key that signs the outcome callbacks: `whsec_` followed by 24 to 64 bytes in base64.

    With one key on each line, a callback has a signature for each. Creates the Secret
    `knative-lambda-outcome-key`.
    """
    dead_letter_uri: str = setting(values.url, "")
    """URL that receives events whose retries are exhausted. It needs `eventingDelivery: triggers`.

    It cannot be changed after the environment is created.

    Default: the Service `knative-lambda-dlq-handler`.
    """
    dead_letter_replay_seconds: int = setting(values.interval, 300)
    """Interval in seconds between automatic replays of dead letters that have a transient cause.

    With 0, dead letters are replayed only on request.
    """

    @property
    def over_amqp(self) -> bool:
        """Whether new events go to the platform's consumer instead of the Broker."""
        return self.eventing_delivery == AMQP

    @property
    def has_consumer(self) -> bool:
        """Whether the consumer is deployed."""
        return self.over_amqp or self.eventing_switch

    @property
    def has_broker(self) -> bool:
        """Whether the Broker and the Triggers are deployed."""
        return not self.over_amqp or self.eventing_switch

    def problems(self, environment: str) -> list[str]:
        """Reject what the delivery mode cannot do, and what needs RabbitMQ in `local`, which has none."""
        if self.outcome_callback_uri and self.outcome_callback_key is None:
            return [
                "outcomeCallbackUri needs a key that signs its requests; set the secret outcomeCallbackKey "
                'to "whsec_$(openssl rand -base64 32)"'
            ]
        if self.dead_letter_uri and not self.has_broker:
            return [
                f"deadLetterUri is {self.dead_letter_uri!r}, but the consumer stores dead letters only in "
                f"RabbitMQ; remove deadLetterUri, or set eventingDelivery to {TRIGGERS}"
            ]
        if self.over_amqp and environment == "local":
            return [
                f"eventingDelivery is {AMQP!r}, but the local environment has no RabbitMQ; set it to "
                f"{TRIGGERS}"
            ]
        if self.eventing_switch and environment == "local":
            return ["eventingSwitch is true, but the local environment has only Triggers; set it to false"]
        return []
