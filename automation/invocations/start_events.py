"""Builds the event that invokes a subscriber. The control plane and the consumer both use it."""

import base64
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from automation.errors import InvalidEvent
from automation.events import event_rules
from automation.events.encoding import to_binary_headers, to_structured_body
from automation.events.http_binding import STRUCTURED, is_json, with_utf8
from automation.events.http_event import HttpEvent
from automation.events.json_members import read_members, replace_members
from automation.events.json_text import JsonText
from automation.events.model import FunctionId
from automation.events.outbox_events import derive_event_id
from automation.events.size_limits import MAX_DATA_BYTES, MAX_EMBEDDED_DATA_BYTES, MAX_EVENT_BYTES
from automation.invocations.chains import extend_chain
from automation.outbox.cloudevents import Message
from components.manifests.function import START_EVENT, start_source

_CORE_ATTRIBUTES: Final = frozenset({"specversion", "id", "source", "type", "subject", "time", "dataschema"})
_NAME: Final = re.compile("[a-z0-9]+")
_JSON: Final = "application/json"
_NULL: Final = b"null"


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


def start_event_body(
    function: FunctionId, attributes: Mapping[str, str], content: Mapping[str, Any], trace: TraceContext
) -> bytes:
    """Return the structured event for a function, including the original event's attributes."""
    return to_structured_body({**_start_attributes(function, attributes, trace), **content})


def start_events(event: HttpEvent, functions: Iterable[FunctionId], trace: TraceContext) -> Iterator[Message]:
    """Yield the start events for an event's subscribers. Raises InvalidEvent.

    Large data is sent in binary mode, where it keeps its size, so that it fits every later hop.
    """
    if not functions:
        return
    if len(event.body) <= MAX_EMBEDDED_DATA_BYTES:
        content = event_content(event)
        for function in functions:
            yield Message(
                body=start_event_body(function, event.attributes, content, trace), content_type=STRUCTURED
            )
        return
    content_type, data = _binary_content(event)
    # Other names are not valid in a header, or could stand for another attribute there.
    attributes = {name: value for name, value in event.attributes.items() if _NAME.fullmatch(name)}
    for function in functions:
        headers = to_binary_headers(_start_attributes(function, attributes, trace))
        headers.pop("content-type", None)
        yield Message(body=data, content_type=content_type, headers=headers)


def _start_attributes(
    function: FunctionId, attributes: Mapping[str, str], trace: TraceContext
) -> dict[str, str | None]:
    return {
        **{name: value for name, value in attributes.items() if name not in _CORE_ATTRIBUTES},
        **extend_chain(function, attributes),
        "id": start_event_id(function, attributes["source"], attributes["id"]),
        "type": START_EVENT,
        "source": start_source(function.third_party_id),
        "subject": function.parser_id,
        "time": attributes.get("time"),
        "dataschema": attributes.get("dataschema"),
        **trace.attributes(),
        "invocation": json.dumps({name: attributes.get(name) for name in event_rules.RESTORED_ATTRIBUTES}),
    }


def event_content(event: HttpEvent) -> dict[str, Any]:
    """Return an event's data with its content type.

    Binary-mode data is always base64-encoded, because embedding invalid JSON could inject attributes into the
    start event.
    """
    if not event.structured:
        # Base64 needs no escaping, and the JSON encoder would block every thread while it checks that.
        data = {"data_base64": JsonText(b'"%b"' % base64.b64encode(event.body))}
        content_type = event.content_type or _JSON
        return {"datacontenttype": content_type, **(data if event.body or not is_json(content_type) else {})}
    members = read_members(event.body)
    fields = {name: members[name] for name in event_rules.DATA_FIELDS if members.get(name, _NULL) != _NULL}
    return {"datacontenttype": event.attributes.get("datacontenttype") or _JSON, **fields}


def _binary_content(event: HttpEvent) -> tuple[str, bytes]:
    """Return an event's content type and data for binary mode. Raises InvalidEvent."""
    try:
        content_type, data = (
            _decode_content(event_content(event)) if event.structured else (event.content_type, event.body)
        )
        if event.attributes["type"] in event_rules.RESPONSE_TYPES and len(data) > MAX_DATA_BYTES:
            # The rejected event in a response is for the dead-letter sink, which gets its own copy.
            data = replace_members(data, {}, removed=("deadLetter",))
        event_rules.check_content_type(content_type)
    except (ValueError, TypeError, RecursionError) as error:
        raise InvalidEvent(f"cannot deliver the event's data: {error}") from None
    if len(data) > MAX_EVENT_BYTES:  # AMQP publishers and Knative's ingress bypass the platform's check.
        raise InvalidEvent(
            f"the event's data has {len(data)} bytes; allowed: {MAX_DATA_BYTES}; store the data and publish "
            "its location"
        )
    return content_type or _JSON, data


def _decode_content(content: Mapping[str, Any]) -> tuple[str, bytes]:
    """Convert the result of `event_content` for a structured event. Raises ValueError or TypeError."""
    content_type, data = content["datacontenttype"], content.get("data", b"")
    if "data_base64" in content:
        return content_type, base64.b64decode(json.loads(content["data_base64"]), validate=True)
    if data.startswith(b'"') and not is_json(content_type):
        return with_utf8(content_type), json.loads(data).encode()
    return content_type, data
