"""Converts invocations to events and requests for functions.

A function has one Trigger. It matches events of type `parser.start` with the function's tenant as source
and its name as subject. An invocation is sent as such an event, with the payload as data. Its other fields,
including the original event's id, source and type, are in the extension `invocation` as a JSON string. The
runtime wrappers restore them (runtimes/*/events).

The Trigger cannot also match the invocation events themselves, because the RabbitMQ Broker binds a Trigger
by equal attributes. A second Trigger would keep two more pods running.
"""

import datetime
import json
from dataclasses import replace
from typing import Final

from automation.events.event_content import DATA, JSON, Content, choose_mode
from automation.events.json_text import NULL, encode
from automation.events.model import Invocation
from automation.events.types import PING, TYPE_PREFIX
from automation.invocations.start_events import start_event_id
from automation.outbox.cloudevents import Message, encode_event
from components.manifests.function import START_EVENT, start_source

SCHEDULED: Final = TYPE_PREFIX + "invoke.scheduled"


def start_event(invocation: Invocation, **attributes: str | None) -> Message:
    """Return the structured event for the function's Trigger. A duplicate invocation gets the same event ID.

    `attributes` are further attributes of the original event, which the handler sees.
    """
    return encode_event(_start_attributes(invocation, **attributes), _content(invocation, invocation.payload))


def compact_start_event(invocation: Invocation) -> Message:
    """Like `start_event`, but a large payload travels in binary mode, where it keeps its size."""
    attributes = _start_attributes(invocation)
    return encode_event(attributes, choose_mode(_content(invocation, invocation.payload), attributes))


def _start_attributes(invocation: Invocation, **attributes: str | None) -> dict[str, str]:
    function, meta = invocation.function, invocation.meta
    original = {
        "id": meta.id,
        "source": meta.source,
        "type": handler_event_type(invocation),
        "invocationId": invocation.invocation_id,
        "metadata": invocation.metadata,
    }
    return _attributes(
        invocation,
        id=start_event_id(function, meta.source, meta.id),
        type=START_EVENT,
        source=start_source(function.third_party_id),
        subject=function.parser_id,
        causationid=meta.id,
        invocation=json.dumps({name: value for name, value in original.items() if value} | attributes),
    )


def direct_request(invocation: Invocation, deadline: datetime.datetime | None) -> Message:
    """Return the request for a direct invocation, with an optional deadline."""
    metadata = {name: value for name, value in invocation.metadata.items() if name != "deadlineAt"}
    if deadline:
        metadata["deadlineAt"] = deadline.isoformat()
    if invocation.is_bytes:  # An event's data can be binary, but a field within the data cannot.
        return compact_start_event(replace(invocation, metadata=metadata))
    data = {
        "functionName": invocation.function.parser_id,
        "namespace": invocation.function.third_party_id,
        "invocationId": invocation.invocation_id,
        "correlationId": invocation.correlation_id,
        "payload": invocation.payload,
        "metadata": metadata,
        **({"isNull": True} if invocation.payload == NULL else {}),  # Otherwise null means no data.
    }
    attributes = _attributes(
        invocation,
        id=invocation.meta.id,
        type=handler_event_type(invocation),
        source=invocation.meta.source,
        subject=str(invocation.function),
    )
    return encode_event(attributes, _content(invocation, encode(data)))


def has_null_payload(body: bytes) -> bool:
    """Return whether the body of a `direct_request` has null as its payload, rather than none."""
    return body.endswith(b',"isNull":true}}')


def handler_event_type(invocation: Invocation) -> str:
    """Return the event type that the handler sees. A schedule's PingSource type is replaced."""
    return SCHEDULED if invocation.meta.type == PING else invocation.meta.type


def _content(invocation: Invocation, text: bytes | None) -> Content:
    content_type, member = (
        ("application/octet-stream", "data_base64") if invocation.is_bytes else (JSON, DATA)
    )
    return Content(content_type, text or b"", member)


def _attributes(invocation: Invocation, /, **attributes: str) -> dict[str, str]:
    meta = invocation.meta
    document = {
        **attributes,
        **invocation.chain,
        "time": meta.time.isoformat() if meta.time else None,
        "correlationid": invocation.correlation_id,
        "traceparent": meta.traceparent,
        "tracestate": meta.tracestate or None,
    }
    return {name: value for name, value in document.items() if value is not None}
