"""Delivers custom events to the functions that subscribe to them.

Each subscriber receives the event as its own start event, through its single Trigger, as for `invoke.async`.
The RabbitMQ Broker filters only on equal attributes, and a Trigger per filter would keep a pod running. One
platform Trigger therefore routes all events here. An event without subscribers costs only a check of its
type.

Responses that contain events returned by a handler also arrive here, and their events are published to the
Broker. If the caller waited for the response, those events are delivered directly from here.

Events are sent from the event loop, because a thread and a blocking client would take a third of an event's
CPU time. Threads only read Triggers, store dead letters and encode large events.

An event without subscribers costs 0.2 ms of CPU time, or 1.5 ms if 500 functions filter on more than its
type. Delivery takes 1 ms longer with 2,000 filters than with 200.
"""

import contextlib
import difflib
import json
import logging
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import filterfalse
from typing import Any, Final, Protocol

from automation.concurrency import large_payloads
from automation.concurrency.async_slots import AsyncSlots
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor, FairSemaphore
from automation.dead_letters.model import add_failure_attributes, failure_attributes
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events import event_content, event_rules
from automation.events.event_content import Content, to_header_attributes
from automation.events.field_readers import format_value
from automation.events.function_ids import TENANT_ATTRIBUTE, tenant_of
from automation.events.http_binding import HOLDS_EVENTS
from automation.events.http_event import HttpEvent, parse_http_event
from automation.events.json_text import encode, to_json_text
from automation.events.model import CustomEvent, FunctionDeploy, FunctionId, Invocation, ResponseEvent
from automation.events.outbox_events import derive_event_id
from automation.events.parser import ACCEPTED_TYPES, is_custom_type
from automation.events.tenant_checks import translate_violations
from automation.functions.waiting_outcomes import NO_ROOM
from automation.invocations import event_routes
from automation.invocations.chains import CHAIN_ATTRIBUTES, MAX_HOPS, Chain, describe_long_chain
from automation.invocations.delayed_events import DelayedEvents
from automation.invocations.event_sources import EventSenders
from automation.invocations.fan_outs import FanOuts
from automation.invocations.function_events import CheckedEvent
from automation.invocations.function_triggers import FunctionTriggers
from automation.invocations.loops import LoopStopped, find_looping
from automation.invocations.routing_decisions import (
    Audience,
    RoutingDecision,
    describe_missed,
    filters_only_on_origin,
)
from automation.invocations.start_events import TraceContext, start_events
from automation.invocations.subscribers import Subscribers, Subscription
from automation.invocations.subscription_watcher import SubscriptionWatcher
from automation.outbox.cloudevents import Message, encode_event, structured
from automation.outbox.sinks import AsyncEventSink, EventRejected
from automation.periodic.periodic_tasks import ShouldStop
from automation.settings import UNORDERED_TRIGGERS
from components import naming
from components.naming.event_paths import MISSED_HEADER
from components.naming.stages import owner_of
from kn_common.system import REAL, System

_JSON: Final = "application/json"

UNREACHABLE_STATUS: Final = 424
"""Status of the dead letter for an unreachable function.

With a retryable status, it would be replayed automatically and lost.
"""
ALLOW_NO_SUBSCRIBERS: Final = "allownosubscribers"
"""Extension attribute of an event that is accepted even if no function subscribes to it."""
MAX_CONCURRENT_DELIVERIES: Final = 8
"""Maximum number of one tenant's events that are forwarded concurrently."""
MAX_QUEUED_DELIVERIES: Final = 256
"""Maximum number of its events being forwarded or queued. The Broker redelivers further ones."""
_DELIVERIES: Final = "events are being delivered to functions"
_LOG: Final = logging.getLogger(__name__)


class DeadLetterSink(Protocol):
    """Stores events until they are replayed."""

    def store(self, headers: dict[str, str], body: bytes) -> object:
        """Store a dead letter. Raises DependencyUnavailable, or EventRejected on permanent rejection."""

    def close(self) -> None:
        """Release connections."""


class CustomEventRouter:
    """Forwards events to their subscribers. Use it from one event loop only.

    When a loop is stopped, `on_loop` gets the function, the attributes and the reason. If a function
    `must_wait` for room for its outcomes, `defer` stores its start event, or returns False.
    """

    def __init__(
        self,
        subscribers: Subscribers,
        senders: EventSenders,
        delayed: DelayedEvents,
        broker: AsyncEventSink,
        watcher: SubscriptionWatcher,
        triggers: FunctionTriggers,
        dead_letters: DeadLetterSink | None = None,
        system: System = REAL,
        *,
        on_loop: Callable[[FunctionId, Mapping[str, str], str], None],
        must_wait: Callable[[FunctionId], bool],
        defer: Callable[[FunctionId, Message], bool],
        fan_outs: FanOuts | None,
        sends_to_consumer: bool,
        keeps_order: bool,
    ) -> None:
        self._must_wait = must_wait
        self._defer = defer
        self._fan_outs = fan_outs
        self._keeps_order = keeps_order
        self._sends_to_consumer = sends_to_consumer
        self._on_loop = on_loop
        self._subscribers = subscribers
        self._senders = senders
        self._delayed = delayed
        self._broker = broker
        self._watcher = watcher
        self._triggers = triggers
        self._dead_letters = dead_letters
        self._accepted = FairSemaphore[None](MAX_QUEUED_DELIVERIES, system)
        self._slots = AsyncSlots(MAX_CONCURRENT_DELIVERIES, system)
        self._threads = BoundedExecutor(MAX_CONCURRENT_DELIVERIES, MAX_QUEUED_DELIVERIES, _DELIVERIES, system)

    def may_have_subscribers(self, event_type: str, *, holds_events: bool) -> bool:
        """Return whether an event may have subscribers and must be read. Raises DependencyUnavailable."""
        self._watcher.require_loaded()
        return holds_events or self._subscribers.may_match(event_type)

    async def find_audience(self, attributes: Mapping[str, Any]) -> Audience:
        """Return the subscribers of an event. Raises PlatformError."""
        self._watcher.require_loaded()
        sender = None
        if self._subscribers.needs_sender(attributes):
            sender = await self._senders.find(attributes["source"], owner_of(tenant_of(attributes)))
        functions, missed = self._subscribers.find_audience(attributes, sender)
        if not self._keeps_order:  # They were deployed before a switch of the delivery mode.
            ordered = filter(self._subscribers.find_ordered, functions)
            missed = {
                **dict.fromkeys(ordered, f"the function is ordered, but {UNORDERED_TRIGGERS}"),
                **missed,
            }
        return Audience(functions, missed)

    def subscribers_in_other_tenants(self, attributes: Mapping[str, Any]) -> list[FunctionId]:
        """Return the functions that would receive the event if it belonged to their tenant."""
        return self._subscribers.matching_in_other_tenants(attributes)

    def no_subscriber_error(self, attributes: Mapping[str, Any]) -> InvalidEvent:
        """Return the error for an event without subscribers. It names only its own tenant's types."""
        tenant = tenant_of(attributes)
        error = unsubscribed_type_error(attributes["type"], self._subscribers.types_of(tenant))
        if tenant or not self.subscribers_in_other_tenants(attributes):
            return error
        return InvalidEvent(
            f"{TENANT_ATTRIBUTE}: the event names no tenant, so it reaches none of its subscribers; set "
            "this attribute, or use a source that functionSharedSources lists",
            public=error.public or error.message,
        )

    def preview_routing(self, event: FunctionDeploy) -> list[str]:
        """Describe, for a plan, which functions subscribe to the events that a function gets and publishes.

        For a deployment that changes `spec.on`, describe only the events that it gets. Thread-safe.
        Raises InvalidEvent if the functions would form a cycle that none of them allows.
        """
        subscriptions, configuration = dict(self._subscribers.subscriptions), event.configuration
        current = subscriptions.get(event.function, Subscription())
        subscriptions[event.function] = Subscription(
            configuration.on if "on" in event.specified_fields else current.on,
            configuration.answers if "answers" in event.specified_fields else current.answers,
        )
        has_new_subscription = subscriptions[event.function].on not in ("", current.on)
        if not (subscriptions[event.function].answers or event.meta.dry_run or has_new_subscription):
            return []  # a function that emits no events cannot close a cycle
        types_by_function = {
            function: event_routes.parse_event_types(subscription.on, subscription.answers)
            for function, subscription in subscriptions.items()
        }
        event_routes.reject_cycle(event.function, types_by_function)
        if not event.meta.dry_run:
            return (
                event_routes.describe_subscriptions(event.function, types_by_function)
                if has_new_subscription
                else []
            )
        serves_http = bool(configuration.http or configuration.public)
        return event_routes.describe_routing(event.function, types_by_function, serves_http=serves_http)

    def connections(
        self, function: FunctionId
    ) -> tuple[list[event_routes.EventRoute], list[event_routes.EventRoute]]:
        """Return the current event routes into and out of a function."""
        return event_routes.routes_of(
            function,
            {
                other: event_routes.parse_event_types(subscription.on, subscription.answers)
                for other, subscription in self._subscribers.subscriptions.items()
            },
        )

    async def route(self, event: HttpEvent, trace: TraceContext) -> list[FunctionId]:
        """Publish all events derived from an event, and return its subscribers.

        A redelivered event produces events with the same IDs. Raises PlatformError.
        """
        subscribers, missed = await self.find_audience(event.attributes)
        stopped = self._check_loops(event.attributes, subscribers)
        functions = [function for function in subscribers if function not in stopped]
        async with self._admit_returned_events(event, trace) as returned:
            if functions or returned:
                await self._fan_out(event, functions, missed, returned, trace)
        if stopped:  # The other subscribers have their events. The sender dead-letters this one.
            raise LoopStopped(stopped)
        return functions

    def _check_loops(
        self, attributes: Mapping[str, str], functions: Sequence[FunctionId]
    ) -> list[FunctionId]:
        stopped = find_looping(attributes, functions, self._subscribers.subscriptions)
        for function in stopped:
            self._on_loop(function, attributes, LoopStopped([function]).message)
        if Chain.of(attributes).hops >= MAX_HOPS:  # This also ends a loop that is allowed.
            for function in functions:
                self._on_loop(function, attributes, describe_long_chain(function, attributes))
        return stopped

    async def decide(self, attributes: Mapping[str, str]) -> RoutingDecision:
        """Return an event's subscribers for the consumer. Raises PlatformError."""
        audience = await self.find_audience(attributes)
        # Without subscribers, each event may have to be counted as withheld. Types of the platform have
        # further rules.
        is_reusable = (
            bool(audience.functions)
            and not audience.missed
            and is_custom_type(attributes["type"])
            and all(map(filters_only_on_origin, self._subscribers.candidate_filters(attributes)))
        )
        return RoutingDecision(audience, is_reusable)

    async def route_response(self, invocation: Invocation, response: ResponseEvent) -> None:
        """Route the events in the response to a synchronous invocation. Raises PlatformError."""
        trace = TraceContext(
            correlation_id=invocation.correlation_id,
            traceparent=response.headers.get("ce-traceparent") or invocation.meta.traceparent,
            tracestate=invocation.meta.tracestate,
        )
        event = await large_payloads.run(
            len(response.body), parse_http_event, [*response.headers.items()], response.body
        )
        if HOLDS_EVENTS not in event.attributes:
            await self.route(event, trace)
            return
        async with self._admit_returned_events(event, trace) as returned:
            for message in returned:
                headers = [("content-type", message.content_type)]
                await self.route(
                    await large_payloads.run(len(message.body), parse_http_event, headers, message.body),
                    trace,
                )

    async def publish_delayed(self, should_stop: ShouldStop) -> int:
        """Publish some of the returned events that were delayed, and return their number."""
        return await self._delayed.publish(self._publish_or_dead_letter, should_stop)

    @contextlib.asynccontextmanager
    async def _admit_returned_events(
        self, event: HttpEvent, trace: TraceContext
    ) -> AsyncIterator[Sequence[Message]]:
        """Yield the events in a response that the block publishes. The others follow later."""
        if HOLDS_EVENTS not in event.attributes:
            yield ()
            return
        events = await large_payloads.run(len(event.body), returned_events, event, trace)
        async with self._delayed.admit(tenant_of(event.attributes), events) as admitted:
            yield admitted

    def _publish_or_dead_letter(self, message: Message) -> None:
        """Publish an event that nobody waits for. One that is invalid must not hold up those behind it."""
        try:
            self._triggers.require_subscriptions()
            with _translate_rejection():
                self._broker.send(message)
        except InvalidEvent as error:
            _LOG.warning("a delayed event was rejected", extra={"kl_error": error.message})
            if self._dead_letters:
                with contextlib.suppress(InvalidEvent, EventRejected):
                    self._dead_letter(message, UNREACHABLE_STATUS, encode({"error": error.message}))

    async def publish(self, event: CustomEvent, audience: Audience) -> None:
        """Publish an event to the Broker, or queue it for its subscribers. Raises PlatformError."""
        meta = event.meta
        trace = TraceContext(
            correlation_id=meta.correlation_id, traceparent=meta.traceparent, tracestate=meta.tracestate
        )
        attributes = {**event.attributes, **trace.attributes()}
        with translate_violations():
            event_rules.check_size({name: value for name, value in attributes.items() if value is not None})
        content = await self._choose_mode(event.content, attributes)
        texts = to_header_attributes(attributes)
        needs_routing = not audience.functions or HOLDS_EVENTS in texts or Chain.of(texts).may_be_loop
        is_ordered = self._keeps_order and any(map(self._subscribers.find_ordered, audience.functions))
        if is_ordered and not (needs_routing or self._fan_outs):
            await self._route_in_order(encode_event(attributes, content), trace)
            return
        async with self._hold_slot():
            await self._require_subscriptions()
            if self._fan_outs and not needs_routing:
                is_shared = TENANT_ATTRIBUTE not in texts and self._subscribers.is_shared_source(texts)
                with _translate_rejection():
                    if await self._fan_outs.send(texts, content, audience, is_shared=is_shared):
                        return
            await self._send(replace(encode_event(attributes, content), has_sender=not meta.is_from_broker))

    async def _route_in_order(self, message: Message, trace: TraceContext) -> None:
        """Give the local Broker an event's start events before its sender can send the next one."""
        headers = [("content-type", message.content_type), *message.headers.items()]
        cost = 0 if message.headers else len(message.body)
        await self.route(await large_payloads.run(cost, parse_http_event, headers, message.body), trace)

    async def _choose_mode(self, content: Content, attributes: Mapping[str, Any]) -> Content:
        is_string = not content.is_binary_mode and content.data.startswith(b'"')  # Only that is decoded.
        cost = len(content.data) if is_string else 0
        choose = partial(event_content.choose_mode, may_escape=self._sends_to_consumer)
        chosen = await large_payloads.run(cost, choose, content, attributes)
        event_content.check_size(chosen)
        return chosen

    async def publish_checked(self, event: CheckedEvent) -> None:
        """Publish the event of a tenant's function to the Broker. Raises PlatformError."""
        headers = dict(event.headers)
        content_type = headers.pop("content-type", _JSON)
        message = Message(body=event.body, content_type=content_type, headers=headers, has_sender=True)
        async with self._hold_slot():
            await self._require_subscriptions()
            await self._send(message)

    @contextlib.asynccontextmanager
    async def _hold_slot(self) -> AsyncIterator[None]:
        """Wait for the current tenant's turn. Raises Saturated."""
        with self._accepted.hold(tenant := requester(), _DELIVERIES):
            async with self._slots.hold(tenant):
                yield

    async def _require_subscriptions(self) -> None:
        if not self._triggers.are_known_ready([naming.CUSTOM_EVENTS_TRIGGER]):
            await self._threads.call(self._triggers.require_subscriptions)

    def close(self) -> None:
        """Stop accepting events."""
        self._watcher.close()
        self._senders.close()
        self._delayed.close()
        self._threads.close()

    async def _fan_out(
        self,
        event: HttpEvent,
        functions: list[FunctionId],
        missed: Mapping[FunctionId, str],
        returned: Sequence[Message],
        trace: TraceContext,
    ) -> None:
        """Send an event to all subscribers or to none, so that a redelivery causes no duplicates."""
        async with self._hold_slot():
            if returned:
                await self._require_subscriptions()
            if not self._triggers.are_known_ready(function.name for function in functions):
                functions = await self._threads.call(self._select_reachable, event, functions, trace)
            for function in (function for function in functions if function in missed):
                await self._threads.call(self._fail, event, function, missed[function], trace)
            functions = [function for function in functions if function not in missed]
            # Held events would fall behind later ones, and only the local platform has order with Triggers.
            waiting = set(filterfalse(self._subscribers.find_ordered, filter(self._must_wait, functions)))
            for function in waiting:
                await self._threads.call(self._hold, event, function, trace)
            for message in returned:
                await self._send(message)
            functions = [function for function in functions if function not in waiting]
            encode_next = start_events(event, functions, trace).__next__
            is_large = len(event.body) > large_payloads.SHORT_BYTES
            for _ in functions:
                await self._send(await self._threads.call(encode_next) if is_large else encode_next())

    def _hold(self, event: HttpEvent, function: FunctionId, trace: TraceContext) -> None:
        if not self._defer(function, next(start_events(event, [function], trace))):
            self._fail(event, function, NO_ROOM, trace)

    def _fail(self, event: HttpEvent, function: FunctionId, reason: str, trace: TraceContext) -> None:
        """Give a subscriber a dead letter. Whoever stores it publishes the outcome."""
        start = next(start_events(event, [function], trace))
        with _translate_rejection():
            if self._keeps_order:  # Only those who keep the order can also mark a gap in it.
                self._broker.send(replace(start, headers={**start.headers, MISSED_HEADER: reason}))
            elif self._dead_letters:
                self._dead_letter(start, *describe_missed(reason))

    def _select_reachable(
        self, event: HttpEvent, functions: list[FunctionId], trace: TraceContext
    ) -> list[FunctionId]:
        """Return the subscribers that can get an event now. Raises DependencyUnavailable if it must wait.

        A subscriber that has long been unreachable does not block the others. Its event becomes a dead
        letter.
        """
        blocked = {
            subscriber: problem
            for subscriber in functions
            if (problem := self._triggers.check_delivery_cached(subscriber))
        }
        has_other_targets = len(blocked) < len(functions) or HOLDS_EVENTS in event.attributes
        for function, problem in blocked.items():
            may_skip = problem.is_cut_off and not (
                self._keeps_order and self._subscribers.find_ordered(function)
            )
            if not (may_skip and has_other_targets and self._dead_letters):
                self._triggers.require_ready(function)
        for function, problem in blocked.items():
            try:
                start = next(start_events(event, [function], trace))
                self._dead_letter(start, UNREACHABLE_STATUS, encode({"error": problem.why}))
            except EventRejected as error:
                message = f"{problem.why}; the event could not be stored either: {error}"
                raise DependencyUnavailable(message) from error
        return [function for function in functions if function not in blocked]

    def _dead_letter(self, message: Message, status: int, response: bytes) -> None:
        assert self._dead_letters is not None
        error_attributes = failure_attributes(status, "", response)
        headers = {"content-type": message.content_type, **message.headers}
        self._dead_letters.store(*add_failure_attributes(headers, message.body, error_attributes))

    async def _send(self, message: Message) -> None:
        with _translate_rejection():
            await self._broker.send_async(message)


@contextlib.contextmanager
def _translate_rejection() -> Iterator[None]:
    try:
        yield
    except EventRejected as error:
        raise InvalidEvent(f"the Broker rejected the event: {error}") from error


def unsubscribed_type_error(event_type: str, subscribed_types: Iterable[str] = ()) -> InvalidEvent:
    """Return the error for an event without subscribers, with suggestions of similar types."""
    platform_types = [name for name in ACCEPTED_TYPES if name.endswith(f".{event_type}")]
    similar = platform_types[:3] or difflib.get_close_matches(event_type, subscribed_types, n=3)
    suggestion = f" (did you mean {' or '.join(similar)}?)" if similar else ""
    summary = f"type: no function subscribes to {format_value(event_type)}"
    remedy = "; the event was not published; to subscribe, add the type to spec.on in function.yaml"
    return InvalidEvent(summary + suggestion + remedy, public=None if platform_types else summary + remedy)


def contains_events(response: ResponseEvent) -> bool:
    """Return whether a function's response contains events, or is itself a custom event."""
    return f"ce-{HOLDS_EVENTS}" in response.headers or is_custom_type(response.headers.get("ce-type"))


def returned_events(response: HttpEvent, trace: TraceContext) -> list[Message]:
    """Return the events that a handler returned. Raises InvalidEvent."""
    try:
        document = json.loads(response.body)
        body = (document["data"] if response.structured else document)["result"]["body"]
    except (ValueError, TypeError, KeyError, RecursionError):
        raise InvalidEvent(f"a response with {HOLDS_EVENTS} must have its events in result.body") from None
    events = body if isinstance(body, list) else [body]
    with translate_violations():
        return [
            _complete_event(event, index, response.attributes, trace) for index, event in enumerate(events)
        ]


def _complete_event(event: Any, index: int, response: Mapping[str, str], trace: TraceContext) -> Message:
    event_type = event.get("type") if isinstance(event, dict) else None
    event_rules.check_returned_type(event_type)
    defaults = {
        "id": derive_event_id(
            response["source"], response["source"], response["id"], f"{index} {event_type}"
        ),
        "source": response["source"],
        "time": response.get("time"),
        **({"datacontenttype": "application/json"} if "data" in event else {}),
    }
    explicit = {name: value for name, value in event.items() if value is not None}
    inherited = {name: response.get(name) for name in (TENANT_ATTRIBUTE, *CHAIN_ATTRIBUTES, "causationid")}
    completed = {"specversion": "1.0", **defaults, **explicit, **inherited, **trace.attributes()}
    event_rules.check_deliverable(event_rules.check_attributes(completed.items()))
    if "data" in (explicit if "data_base64" in explicit else event):
        completed["data"] = to_json_text(event["data"])
    return structured(completed)
