"""Builds the event that invokes a subscriber. The control plane and the consumer both use it."""

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from automation.errors import InvalidEvent
from automation.events import event_content, event_rules
from automation.events.event_content import JSON, Content
from automation.events.http_event import HttpEvent
from automation.events.json_members import read_members, replace_members
from automation.events.model import FunctionId
from automation.events.outbox_events import derive_event_id
from automation.events.size_limits import MAX_DATA_BYTES
from automation.invocations.chains import extend_chain
from automation.outbox.cloudevents import Message, encode_event
from components.manifests.function import START_EVENT, start_source

_CORE_ATTRIBUTES: Final = frozenset({"specversion", "id", "source", "type", "subject", "time", "dataschema"})


@dataclass(frozen=True, kw_only=True)
class TraceContext:
    """The correlation ID and trace context that related events share."""

    correlation_id: str
    traceparent: str | None
    tracestate: str

    def attributes(self) -> dict[str, str | None]:
        """Return the extension attributes."""
        return {
            "correlationid": self.correlation_id,
            "traceparent": self.traceparent,
            "tracestate": self.tracestate or None,
        }


def start_event_id(function: FunctionId, source: str, event_id: str) -> str:
    """Return the ID of the start event that an invocation with this source and ID becomes."""
    return derive_event_id(str(function), source, event_id, START_EVENT)


def start_events(event: HttpEvent, functions: Iterable[FunctionId], trace: TraceContext) -> Iterator[Message]:
    """Yield the start events for an event's subscribers. Raises InvalidEvent."""
    if not functions:
        return
    content = read_content(event)
    for function in functions:
        yield encode_event(start_attributes(function, event.attributes, trace), content)


def start_attributes(
    function: FunctionId, attributes: Mapping[str, str], trace: TraceContext
) -> dict[str, str | None]:
    """Return the attributes of a function's start event, including those of the original event."""
    return {
        **{name: value for name, value in attributes.items() if name not in _CORE_ATTRIBUTES},
        **extend_chain(function, attributes),
        "specversion": "1.0",
        "id": start_event_id(function, attributes["source"], attributes["id"]),
        "type": START_EVENT,
        "source": start_source(function.third_party_id),
        "subject": function.parser_id,
        "time": attributes.get("time"),
        "dataschema": attributes.get("dataschema"),
        **trace.attributes(),
        "invocation": json.dumps({name: attributes.get(name) for name in event_rules.RESTORED_ATTRIBUTES}),
    }


def read_content(event: HttpEvent) -> Content:
    """Return an event's data as its start events carry it. Raises InvalidEvent.

    Only a structured event's body is read.
    """
    attributes, content = event.attributes, Content(event.content_type or JSON, event.body)
    try:
        if event.structured:
            content = event_content.read_embedded(
                read_members(event.body), attributes.get("datacontenttype") or JSON
            )
        content = event_content.choose_mode(content, attributes)
        if attributes["type"] in event_rules.RESPONSE_TYPES and len(content.data) > MAX_DATA_BYTES:
            # The rejected event in a response is for the dead-letter sink, which gets its own copy.
            content = content._replace(data=replace_members(content.data, {}, removed=("deadLetter",)))
    except (ValueError, RecursionError) as error:
        raise InvalidEvent(f"cannot deliver the event's data: {error}") from None
    event_content.check_size(content)  # AMQP publishers and Knative's ingress bypass the platform's check.
    return content
