"""Builds the start events of a custom event, from the control plane's routing decisions."""

import asyncio
import contextlib
import datetime
from collections.abc import AsyncIterator, Hashable, Iterator, Mapping
from dataclasses import replace
from typing import NamedTuple

from automation.consumer import messages
from automation.consumer.http_client import HttpResponse
from automation.errors import InvalidEvent
from automation.events.amqp_message import AmqpMessage
from automation.events.event_content import JSON, Content
from automation.events.http_binding import HOLDS_EVENTS, PREFIX
from automation.events.http_event import HttpEvent, parse_http_event
from automation.events.json_text import to_json_text
from automation.events.trace_context import CORRELATION_HEADER, correlation_id, parse_trace
from automation.events.types import TYPE_PREFIX
from automation.invocations import routing_decisions
from automation.invocations.chains import Chain
from automation.invocations.routing_decisions import (
    NO_SUBSCRIBERS_HEADER,
    REUSE_SECONDS,
    Audience,
    RoutingDecision,
)
from automation.invocations.start_events import TraceContext, read_content, start_attributes
from kn_common.system import System


class RoutableEvent(NamedTuple):
    """An event whose start events the consumer can build."""

    event: HttpEvent
    headers: Mapping[str, str]
    content: Content
    """The data for its start events. `event` has no body, so that a worker process does not return both."""

    def build_routing_request(self) -> tuple[dict[str, str], bytes]:
        """Return the headers and the body that ask the control plane for the subscribers."""
        headers = {**self.headers, "accept": routing_decisions.MEDIA_TYPE}
        if self.event.structured:
            return headers, to_json_text(self.event.attributes)
        # A filter must not depend on the content mode, and so on the size of the data.
        return headers | {f"{PREFIX}datacontenttype": headers.get("content-type", JSON)}, b""


class Subscriptions:
    """Remembers recent routing decisions. Use it from one event loop only."""

    def __init__(self, system: System) -> None:
        self._system = system
        self._decisions: dict[Hashable, Audience] = {}
        """Subscribers by origin, or by type if it has none at all."""
        self._first_requests: dict[str, asyncio.Event] = {}
        """By type, whether the first request for the current decisions has ended."""
        self._expires_at = 0.0

    @property
    def decisions(self) -> dict[Hashable, Audience]:
        """The current decisions. They expire together, which also bounds their memory."""
        now = self._system.monotonic()
        if now >= self._expires_at:
            self._decisions, self._first_requests, self._expires_at = {}, {}, now + REUSE_SECONDS
        return self._decisions

    def has_no_subscribers(self, attributes: Mapping[str, str]) -> bool:
        """Return whether nothing subscribes to an event's type, as is usual for functions' responses."""
        return attributes.get("type") in self.decisions and HOLDS_EVENTS not in attributes

    @contextlib.asynccontextmanager
    async def share_first_request(self, event_type: str) -> AsyncIterator[None]:
        """Let events of one of the platform's types wait briefly for the first request about that type.

        A shared event's responses arrive together, and each would ask only to learn that nothing subscribes.
        """
        has_ended = asyncio.Event()
        first = self._first_requests.setdefault(event_type, has_ended)
        if first is not has_ended and event_type.startswith(TYPE_PREFIX):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(REUSE_SECONDS):
                    await first.wait()
        try:
            yield
        finally:
            has_ended.set()

    def start_messages(self, routable: RoutableEvent, audience: Audience) -> Iterator[AmqpMessage]:
        """Return the messages that invoke an event's subscribers."""
        event, headers, content = routable
        traceparent, tracestate = parse_trace(headers)
        if not traceparent:
            traceparent, tracestate = parse_trace(event.attributes)
        provided_id = correlation_id(headers.get(CORRELATION_HEADER), event.attributes.get("correlationid"))
        trace = TraceContext(
            correlation_id=provided_id or str(self._system.uuid()),
            traceparent=traceparent,
            tracestate=tracestate,
        )
        return build_starts(event.attributes, content, audience, trace, self._system.now())


def build_starts(
    attributes: Mapping[str, str],
    content: Content,
    audience: Audience,
    trace: TraceContext,
    now: datetime.datetime,
) -> Iterator[AmqpMessage]:
    """Yield the start event of each subscriber."""
    for function in audience.functions:
        start = messages.start_message(start_attributes(function, attributes, trace), content, now)
        yield messages.mark_missed(start, audience.missed.get(function) if audience.missed else None)


def parse_routable(headers: Mapping[str, str], body: bytes) -> RoutableEvent | None:
    """Return an event, or None if the control plane must route or reject it."""
    try:
        event = parse_http_event(headers.items(), body)
        if HOLDS_EVENTS in event.attributes or Chain.of(event.attributes).may_be_loop:
            return None
        return RoutableEvent(replace(event, body=b""), headers, read_content(event))
    except InvalidEvent:
        return None


def read_decision(response: HttpResponse, event: HttpEvent, decisions: dict[Hashable, Audience]) -> Audience:
    """Return the functions that the consumer must invoke, and add a reusable decision to `decisions`."""
    if NO_SUBSCRIBERS_HEADER in response.headers:
        decisions[event.attributes["type"]] = Audience()
    if response.headers.get("content-type") != routing_decisions.MEDIA_TYPE:
        return Audience()
    decision = RoutingDecision.decode(response.body)
    if decision.is_reusable:
        decisions[routing_decisions.origin_of(event.attributes)] = decision.audience
    return decision.audience
