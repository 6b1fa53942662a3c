"""Accepts the events that arrive over HTTP, and pushes overload back to their senders."""

import asyncio
import contextlib
from collections.abc import Iterator, Mapping
from typing import Final

from automation.consumer.amqp_connection import PublishingBlocked, QueueFull
from automation.consumer.backlogs import Subscriber
from automation.consumer.messages import start_message, to_amqp_message
from automation.consumer.outbox import Outbox
from automation.consumer.replica import Replica
from automation.consumer.routes import FUNCTION
from automation.errors import DependencyUnavailable, InvalidEvent, OutcomesFull, Saturated
from automation.events import stored_data
from automation.events.event_content import Content
from automation.events.function_ids import TENANT_ATTRIBUTE, tenant_of
from automation.events.http_event import HttpEvent
from automation.events.types import NOTIFI_TYPE_PREFIX, TYPE_PREFIX
from automation.invocations.routing_decisions import FanOut, origin_of
from automation.invocations.start_events import TraceContext, start_attributes
from components import stages
from components.manifests.function import START_EVENT

_INVOCATION_PREFIXES: Final = (START_EVENT, f"{NOTIFI_TYPE_PREFIX}job.start", f"{TYPE_PREFIX}invoke.")


class Ingress:
    """Publishes events to a topic exchange, with their type as routing key."""

    def __init__(self, replica: Replica, exchange: str) -> None:
        self._replica = replica
        self._outbox = Outbox(replica)
        self._exchange = exchange

    async def publish(self, event: HttpEvent, *, is_accepted: bool = False) -> None:
        """Return once a queue has the event. Raises PlatformError.

        `is_accepted` says that it results from an accepted event, whose sender can no longer retry. Any
        sender could claim that, so such events use the internal queue only while it is nearly empty.
        """
        if not is_accepted and self._replica.backlogs.has_full():
            self._require_room(event.attributes)
        if not is_accepted:
            self._require_room_for_outcomes(event.attributes)
        message = to_amqp_message(event, self._replica.system.now())
        with _translate_errors():
            if is_accepted and not self._replica.backlogs.is_full(self._replica.queues.internal):
                await self._outbox.publish(message, self._exchange)
            else:
                await self._replica.publisher.publish(message, self._exchange, mandatory=True)

    async def fan_out(self, request: FanOut) -> None:
        """Return once a queue has each subscriber's start event. Raises PlatformError."""
        attributes, reference, functions = request
        self._require_room_for_outcomes(attributes)
        if not any(map(self._replica.backlogs.has_room, functions)):
            raise _no_room_error(attributes)
        trace = TraceContext(
            correlation_id=attributes["correlationid"],
            traceparent=attributes.get("traceparent"),
            tracestate=attributes.get("tracestate", ""),
        )
        content, now = Content(stored_data.CONTENT_TYPE, reference.encode()), self._replica.system.now()
        first, *others = (
            start_message(start_attributes(function, attributes, trace), content, now)
            for function in functions
        )
        with _translate_errors():
            # A full queue rejects only the first, so that the sender's retry runs no subscriber twice.
            await self._replica.publisher.publish(first, self._exchange, mandatory=True)
            publications = (self._outbox.publish(message, self._exchange) for message in others)
            for error in filter(None, await asyncio.gather(*publications, return_exceptions=True)):
                raise error

    def _require_room(self, attributes: Mapping[str, str]) -> None:
        """Only the main receiver counts. Every command is also a custom event, for example."""
        backlogs, destinations = self._replica.backlogs, self._replica.config.routes.destinations(attributes)
        if backlogs.is_full(origin_of(attributes)):
            raise _no_room_error(attributes)
        main = min(destinations, key=lambda destination: destination.route != FUNCTION, default=None)
        if main and backlogs.is_full(key := Subscriber(main.subscriber, main.function).key):
            raise Saturated(f"the backlog of {key} is full; retry later")

    def _require_room_for_outcomes(self, attributes: Mapping[str, str]) -> None:
        """Reject the events that can invoke a function. Commands pass, because they may end the outage."""
        if not self._replica.backlogs.by_name:
            return
        event_type = attributes["type"]
        if event_type.startswith(_INVOCATION_PREFIXES):
            tenant = tenant_of(attributes)
        elif event_type.startswith((NOTIFI_TYPE_PREFIX, TYPE_PREFIX)):
            return
        else:  # A source that looks like a tenant's may be shared.
            tenant = attributes.get(TENANT_ATTRIBUTE, "")
        if not self._replica.outcomes.admit(stages.owner_of(tenant)):
            raise OutcomesFull


def _no_room_error(attributes: Mapping[str, str]) -> Saturated:
    return Saturated(f"the subscribers of {attributes['type']} have no room for more events; retry later")


@contextlib.contextmanager
def _translate_errors() -> Iterator[None]:
    try:
        yield
    except PublishingBlocked as error:
        raise DependencyUnavailable(f"RabbitMQ has an alarm ({error}); resend the event later") from error
    except QueueFull as error:
        raise DependencyUnavailable(f"{error}; resend it") from error
    except OSError as error:
        raise DependencyUnavailable("RabbitMQ did not accept the event; resend it") from error
    except ValueError as error:
        raise InvalidEvent(f"RabbitMQ cannot store the event: {error}") from error
