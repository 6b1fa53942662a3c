"""Accepts the events that arrive over HTTP, and pushes overload back to their senders."""

import asyncio
import contextlib
from collections.abc import Iterator, Mapping
from typing import Final

from automation.consumer.attempts import BATCH_BYTES
from automation.consumer.backlogs import Subscriber
from automation.consumer.delivery import Deliveries
from automation.consumer.messages import mark_missed, to_amqp_message
from automation.consumer.replica import Replica
from automation.consumer.routes import FUNCTION
from automation.consumer.subscriptions import build_starts
from automation.dead_letters.amqp_connection import PublishingBlocked, QueueFull
from automation.errors import DependencyUnavailable, InvalidEvent, OutcomesFull, Saturated
from automation.events.function_ids import TENANT_ATTRIBUTE, tenant_of
from automation.events.http_event import HttpEvent
from automation.events.model import FunctionId
from automation.events.types import NOTIFI_TYPE_PREFIX, TYPE_PREFIX
from automation.invocations.routing_decisions import Audience, FanOut, find_only_tenant, origin_of
from automation.invocations.start_events import TraceContext
from components.manifests.function import START_EVENT
from components.naming import stages
from components.naming.event_paths import ACCEPTED_HEADER, MISSED_HEADER, ORDERED_HEADER

_INVOCATION_PREFIXES: Final = (START_EVENT, f"{NOTIFI_TYPE_PREFIX}job.start", f"{TYPE_PREFIX}invoke.")


class Ingress:
    """Publishes events to a topic exchange, with their type as routing key."""

    def __init__(self, replica: Replica, deliveries: Deliveries, exchange: str) -> None:
        self._replica = replica
        self._deliveries = deliveries
        self._outbox = deliveries.outbox
        self._exchange = exchange

    async def publish(self, event: HttpEvent, headers: Mapping[str, str]) -> None:
        """Return once a queue has the event of a request with these headers. Raises PlatformError.

        Any sender could set ACCEPTED_HEADER, so such events use the internal queue only while it is nearly
        empty.
        """
        is_accepted = ACCEPTED_HEADER in headers
        if not is_accepted and self._replica.backlogs.has_full():
            self._require_room(event.attributes)
        if not is_accepted:
            self._require_room_for_outcomes(event.attributes)
        message = mark_missed(to_amqp_message(event, self._replica.system.now()), headers.get(MISSED_HEADER))
        with _translate_errors():
            if ORDERED_HEADER in headers and (function := self._find_function(event.attributes)):
                self._require_order()
                await self._deliveries.add_in_order(message, function.with_name(headers[ORDERED_HEADER]))
            elif is_accepted and not self._replica.backlogs.is_full(self._replica.queues.internal):
                await self._outbox.publish(message, self._exchange)
            else:
                await self._replica.publisher.publish(message, self._exchange, mandatory=True)

    async def fan_out(self, request: FanOut) -> None:
        """Return once a queue has each subscriber's start event. Raises PlatformError."""
        attributes, content, (functions, missed), ordered = request
        self._require_room_for_outcomes(attributes)
        has_room = all if find_only_tenant(attributes, functions) else any
        if not has_room(map(self._replica.backlogs.has_room, functions)):
            raise _no_room_error(attributes)
        if ordered:
            self._require_order()
        trace = TraceContext(
            correlation_id=attributes["correlationid"],
            traceparent=attributes.get("traceparent"),
            tracestate=attributes.get("tracestate", ""),
        )
        # A full queue rejects only the first copy, so that the sender's retry runs no subscriber twice.
        # Ordered functions follow at once, because their copies must arrive before the sender gives up.
        others = [function for function in functions if function not in ordered]
        first, rest = others[:1], (*ordered, *others[1:])
        audience, now = Audience((*first, *rest), missed), self._replica.system.now()
        starts = build_starts(attributes, content, audience, trace, now)
        batch_size = max(1, BATCH_BYTES // max(1, len(content.data)))
        with _translate_errors():
            if first:
                await self._replica.publisher.publish(next(starts), self._exchange, mandatory=True)
            for offset in range(0, len(rest), batch_size):
                publications = (
                    self._deliveries.add_in_order(start, function)
                    if function in ordered
                    else self._outbox.publish(start, self._exchange)
                    for function, start in zip(rest[offset : offset + batch_size], starts, strict=False)
                )
                for error in filter(None, await asyncio.gather(*publications, return_exceptions=True)):
                    raise error

    def _find_function(self, attributes: Mapping[str, str]) -> FunctionId | None:
        destinations = self._replica.config.routes.destinations(attributes)
        return next((destination.function for destination in destinations if destination.function), None)

    def _require_order(self) -> None:
        if not self._deliveries.ordered.is_usable:
            raise DependencyUnavailable(
                "not every replica of the consumer can keep the order yet; resend the event"
            )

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
