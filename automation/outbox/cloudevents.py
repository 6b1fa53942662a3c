"""Encodes outbox events as HTTP requests: structured CloudEvents for the Broker, plain JSON for callbacks."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from automation import schemas
from automation.events.encoding import to_binary_headers, to_structured_body
from automation.events.event_content import Content, to_header_attributes
from automation.events.http_binding import STRUCTURED
from automation.events.json_text import encode
from automation.events.model import FunctionId
from automation.events.outbox_events import Kind, OutboxEvent
from automation.events.types import TYPE_PREFIX
from automation.outbox.cdevents import cdevents_source, cdevents_subject
from automation.outbox.lifecycle_data import timestamp
from kn_common.system import REAL, System


@dataclass(frozen=True, kw_only=True)
class Message:
    """The body of a POST and its content type."""

    body: bytes
    content_type: str
    headers: Mapping[str, str] = field(default_factory=dict)
    """Further headers, such as the attributes of an event in binary mode."""
    has_sender: bool = False
    """Whether a sender can retry the event. Otherwise it results from an event that was already accepted."""


def structured(event: Mapping[str, Any], *, has_sender: bool = False) -> Message:
    """Return the request that sends an event. Attributes that are None are omitted."""
    return Message(body=to_structured_body(event), content_type=STRUCTURED, has_sender=has_sender)


def encode_event(attributes: Mapping[str, Any], content: Content) -> Message:
    """Return the request that sends an event in the mode of its content."""
    if not content.is_binary_mode:
        return structured({**attributes, **content.to_members()})
    headers = to_binary_headers(to_header_attributes(attributes))
    headers.pop("content-type", None)
    return Message(body=content.data, content_type=content.content_type, headers=headers)


def source(function: FunctionId) -> str:
    """Return the `source` of the platform's events about a function."""
    return f"io.knative.lambda/builder/{function}"


def message(outbox_event: OutboxEvent, function: FunctionId) -> Message:
    """Return the request that sends an event. It is identical for each retry."""
    if outbox_event.kind is Kind.CALLBACKS:
        return callback(outbox_event.data)
    return structured(cloud_event(outbox_event, function))


def probe_event(system: System = REAL) -> Message:
    """Return an event without subscribers, to test whether the Broker accepts events."""
    attributes = {
        "id": str(system.uuid()),
        "type": f"{TYPE_PREFIX}trial",
        "source": "io.knative.lambda/builder",
    }
    return structured(attributes, has_sender=True)


def callback(data: Mapping[str, object]) -> Message:
    """Return the request of a callback."""
    return Message(body=encode(data), content_type="application/json")


def cloud_event(outbox_event: OutboxEvent, function: FunctionId) -> dict[str, Any]:
    """Return an outbox event as a structured CloudEvent."""
    is_cdevent = outbox_event.kind is Kind.CDEVENTS
    attributes = {
        "specversion": "1.0",
        "id": outbox_event.id,
        "type": outbox_event.type,
        "source": cdevents_source(function) if is_cdevent else source(function),
        "subject": cdevents_subject(outbox_event) if is_cdevent else str(function),
        "time": timestamp(outbox_event.at),
        "datacontenttype": "application/json",
        "dataschema": "" if is_cdevent else schemas.uri(outbox_event.type),
        "correlationid": outbox_event.correlation_id,
        "causationid": outbox_event.causation_id,
        "traceparent": outbox_event.traceparent,
        "tracestate": outbox_event.tracestate,
    }
    return {**{name: value for name, value in attributes.items() if value}, "data": dict(outbox_event.data)}
