"""CloudEvents HTTP binding: decodes messages, parses them into typed events, and encodes replies.

This module has no side effects and uses no web framework, so that large messages can be parsed in another
process. The cloudevents package fills in missing attributes and treats malformed JSON as text. This module
rejects both.
"""

import base64
import binascii
import contextlib
import datetime
import json
import re
import uuid
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final, Literal

from cloudevents.core.bindings.http import HTTPMessage
from cloudevents.core.exceptions import (
    BaseCloudEventException,
    CloudEventValidationError,
    CustomExtensionAttributeError,
)
from cloudevents.core.v1.event import CloudEvent

from automation.errors import InvalidEvent
from automation.events.encoding import to_binary_headers
from automation.events.event_rules import RuleViolation, check_content_type
from automation.events.field_readers import header_attributes, header_text, validation_error
from automation.events.function_ids import TENANT_ATTRIBUTE
from automation.events.http_binding import BATCH, REQUIRED, STRUCTURED, media_type
from automation.events.json_text import NULL
from automation.events.model import CustomEvent, Event, EventMeta, Invocation, Reply
from automation.events.parser import is_custom_type, parse, parse_custom_event
from components.manifests.function import START_EVENT
from service.http import strict_json
from service.http.event_data import parse_data, parse_structured
from service.http.request_context import RequestContext
from service.http.strict_json import InvalidJson

Mode = Literal["binary", "structured", "batch"]

MAX_BATCH: Final = 100
"""Maximum number of events in a batch. It equals the default size of the event queue."""
STRUCTURED_HEADERS: Final = (("content-type", STRUCTURED),)
"""Headers of the events that the control plane sends itself."""

_INVOCATION_TYPE: Final = START_EVENT
"""The control plane only observes these events. Their data is for the function, and may be text or bytes."""
_JSON: Final = re.compile(r"(?:application|text)/(?:[a-z0-9.!#$&^_-]+\+)?json")
_DEFAULT_TYPE: Final = "application/json"
_PLAIN_TYPE: Final = re.compile(r"[\w.-]*", re.ASCII)
_FORM: Final = "application/x-www-form-urlencoded"
_ALLOWED_TYPES: Final = f"application/json with Ce-* headers, {STRUCTURED}, or {BATCH}"
_ATTRIBUTE_HINT: Final = (
    f"send it as a Ce-* header, or inside a structured event with the content type {STRUCTURED}"
)
_ALLOWED: Final = {
    "specversion": "1.0",
    "time": "an RFC 3339 timestamp with a time zone, such as 2026-01-31T12:00:00Z",
    "dataschema": "a URI",
    "datacontenttype": "application/json",
}

_LOGGED: Final = ("id", "source", "type", "subject", "correlationid", "traceparent", "tracestate")
"""Attributes that are used in logs, traces and metrics. An event may have any number of others."""


@dataclass(frozen=True)
class Received:
    """A decoded event: its context attributes, its data (None if absent) and the content mode."""

    attributes: Mapping[str, Any]
    data: Any
    mode: Mode


def decode(headers: Iterable[tuple[str, str]], body: bytes) -> Received:
    """Decode an HTTP message with lower-case header names. Raises InvalidEvent with every problem."""
    fields = list(headers)
    by_name = dict(fields)
    event_type = read_header_type(by_name)
    if event_type == _INVOCATION_TYPE and not _is_json(by_name.get("content-type", "")):
        by_name.pop("content-type", None)
        body = b""
    problems = _duplicate_headers(fields) if len(by_name) < len(fields) else []
    if event_type and is_custom_type(event_type) and _is_opaque(by_name.get("content-type")):
        with _collect_problems(problems, "data"):
            received = _decode_binary(by_name, body)
    elif _check_content_type(by_name, problems).startswith("application/cloudevents"):
        with _collect_problems(problems, "body"):
            received = _decode_structured(parse_structured(body), "structured", by_name)
    else:
        data = None
        with _collect_problems(problems, "data"):
            data = parse_data(event_type, body) if body else None
        with _collect_problems(problems, "data"):
            received = _decode_binary(by_name, data)
    if problems:
        raise validation_error(problems)
    return received


@contextlib.contextmanager
def _collect_problems(problems: list[str], part: str) -> Iterator[None]:
    """Add the block's validation errors to `problems`. `part` names where its JSON came from."""
    try:
        yield
    except InvalidJson as error:
        problems.append(f"{part}: {error}")
    except CloudEventValidationError as error:
        problems += [_describe_problem(name, str(reasons[0])) for name, reasons in error.errors.items()]


def _duplicate_headers(fields: list[tuple[str, str]]) -> list[str]:
    return [
        f"{name}: sent {count} times; send it once"
        for name, count in Counter(name for name, _ in fields).items()
        if count > 1 and (name.startswith("ce-") or name == "content-type")
    ]


def read_header_type(headers: Mapping[str, str]) -> str:
    """Return the type of an event in binary mode. An encoded command must not pass for a custom event."""
    text = headers.get("ce-type", "")
    return text if _PLAIN_TYPE.fullmatch(text) else header_attributes({"ce-type": text})["type"]


def is_batch(headers: Mapping[str, str]) -> bool:
    """Return whether a message is a batch of events. Header names must be lowercase."""
    return media_type(headers.get("content-type", "")) == BATCH


def decode_batch(headers: Iterable[tuple[str, str]], body: bytes) -> list[Received | InvalidEvent]:
    """Decode a batch in order. An invalid event becomes an error in the list.

    Raises InvalidEvent if the batch itself is invalid.
    """
    problems: list[str] = []
    _check_content_type(by_name := dict(headers), problems)
    with _collect_problems(problems, "body"):
        documents = strict_json.loads(body)
        if not isinstance(documents, list) or len(documents) > MAX_BATCH:
            raise InvalidJson(f"a batch must be a JSON array of at most {MAX_BATCH} structured events")
    if problems:
        raise validation_error(problems)
    return [_decode_batch_item(document, by_name) for document in documents]


def _decode_batch_item(document: Any, headers: Mapping[str, str]) -> Received | InvalidEvent:
    problems: list[str] = []
    with _collect_problems(problems, "body"):
        return _decode_structured(document, "batch", headers)
    return validation_error(problems)  # type: ignore[unreachable] # it is, after an error


def _decode_binary(headers: Mapping[str, str], data: Any) -> Received:
    attributes: dict[str, Any] = header_attributes(headers)
    if "content-type" in headers:
        attributes["datacontenttype"] = header_text(headers["content-type"])
    return Received(_validate_attributes(attributes), data, "binary")


def _decode_structured(document: Any, mode: Mode, headers: Mapping[str, str]) -> Received:
    """Decode the event in a JSON document. Raises InvalidJson or CloudEventValidationError."""
    if not isinstance(document, dict):
        raise InvalidJson("a structured event must be a JSON object")
    payload = _pop_payload(document)
    attributes = {name: value for name, value in document.items() if value is not None}
    _check_values(attributes)
    # A sender in binary mode may pass on a customer's content type, which makes the data an event.
    tenant_id = header_attributes(headers).get(TENANT_ATTRIBUTE)
    if tenant_id and attributes.setdefault(TENANT_ATTRIBUTE, tenant_id) != tenant_id:
        raise InvalidJson(f"{TENANT_ATTRIBUTE} differs from the header of that name; send only one of them")
    return Received(_validate_attributes(attributes), payload, mode)


def _validate_attributes(attributes: dict[str, Any]) -> dict[str, Any]:
    """Validate attributes and parse `time`. The SDK's constructor would fill in missing ones."""
    with contextlib.suppress(KeyError, TypeError, ValueError):
        attributes["time"] = datetime.datetime.fromisoformat(attributes["time"])
    CloudEvent._validate_attribute(attributes)
    return attributes


def encode_reply(
    meta: EventMeta, reply: Reply, *, source: str, trace_id: str | None, now: datetime.datetime
) -> HTTPMessage:
    """Return the reply as a binary-mode CloudEvent with JSON data; see `reply_body`.

    A Knative Trigger treats a reply that is not a CloudEvent as a failed delivery. The reply's ID is derived
    from the request's source and ID, so that receivers can deduplicate it. For a plan it also depends on the
    plan ID.
    """
    id_parts = (meta.source, meta.id, reply.kind, *filter(None, [reply.fields.get("plan_id")]))
    attributes = {
        "id": str(uuid.uuid5(uuid.NAMESPACE_URL, "\n".join(map(str, id_parts)))),
        "type": f"{meta.type}.{reply.kind}",
        "source": source,
        "subject": meta.subject,
        "time": now.isoformat().replace("+00:00", "Z"),
        "correlationid": meta.correlation_id,
        "causationid": meta.id,
        "traceparent": meta.traceparent,
        "tracestate": meta.tracestate,
    }
    headers = to_binary_headers({name: value for name, value in attributes.items() if value})
    body = reply_body(meta, reply, trace_id, now)
    return HTTPMessage({**headers, "content-type": _DEFAULT_TYPE}, json.dumps(body).encode())


def reply_body(
    meta: EventMeta, reply: Reply, trace_id: str | None, now: datetime.datetime | None = None
) -> dict[str, Any]:
    """Return the JSON body of the reply to one event."""
    return {
        **reply.fields,
        "status": reply.status,
        "message": reply.message,
        "timestamp": (now or datetime.datetime.now(datetime.UTC)).isoformat(),
        "event_id": meta.id,
        "correlation_id": meta.correlation_id,
        **({"trace_id": trace_id} if trace_id else {}),
    }


def _check_content_type(headers: Mapping[str, str], problems: list[str]) -> str:
    # eventing-rabbitmq drops the content type of messages that have it as an AMQP property.
    default = _DEFAULT_TYPE if "ce-specversion" in headers else ""
    content_type = headers.get("content-type") or default
    kind = media_type(content_type)
    charset = re.search(r"charset\s*=\s*\"?([^\s;\"]+)", content_type.lower().partition(";")[2])
    if kind not in (STRUCTURED, BATCH) and (
        not _JSON.fullmatch(kind) or kind.startswith("application/cloudevents")
    ):
        problems.append(f"content-type: {content_type[:80]!a} is not allowed; allowed: {_ALLOWED_TYPES}")
    if charset and charset[1] not in ("utf-8", "utf8", "us-ascii"):
        problems.append(f"content-type: charset {charset[1][:40]!a} is not allowed; allowed: utf-8")
    return kind


def _pop_payload(document: dict[str, Any]) -> Any:
    """Remove the data from a structured event and return it. Only a custom event's need not be JSON."""
    has_data = "data" in document
    data, encoded = document.pop("data", None), document.pop("data_base64", None)
    event_type, datacontenttype = document.get("type"), document.get("datacontenttype") or "application/json"
    is_json = isinstance(datacontenttype, str) and _is_json(datacontenttype)
    if not is_json and event_type == _INVOCATION_TYPE:
        return None
    if not (is_json or (is_custom_type(event_type) and _is_opaque(datacontenttype))):
        raise InvalidJson("datacontenttype is not JSON; allowed: application/json")
    if encoded is None:
        return parse_data(event_type, NULL) if has_data and data is None and is_json else data
    if data is not None:
        raise InvalidJson("data and data_base64 are mutually exclusive; send only one of them")
    try:
        content = base64.b64decode(encoded, validate=True)
        return parse_data(event_type, content) if is_json else content
    except (binascii.Error, TypeError, ValueError) as error:
        expected = "JSON" if is_json else "base64"
        raise InvalidJson(f"data_base64 does not contain valid {expected}: {error}") from None


def _is_opaque(content_type: object) -> bool:
    """Return whether a value is the media type of data that is neither JSON nor further events."""
    try:
        check_content_type(content_type)
    except RuleViolation:
        return False
    # curl sends the type of a form by default, so the sender of such data has usually meant JSON.
    return media_type(str(content_type)) not in ("", _FORM) and not _is_json(str(content_type))


def _is_json(content_type: str) -> bool:
    return _JSON.fullmatch(media_type(content_type)) is not None


def _check_values(attributes: Mapping[str, Any]) -> None:
    errors: dict[str, list[BaseCloudEventException]] = {
        name: [CustomExtensionAttributeError(name, "an object or a list")]
        for name, value in attributes.items()
        if isinstance(value, dict | list)
    }
    if errors:
        raise CloudEventValidationError(errors)


def _describe_problem(name: str, reason: str) -> str:
    if reason.startswith("Missing"):
        return f"{name}: missing; {_ATTRIBUTE_HINT}"
    if name in _ALLOWED:
        return f"{name}: not valid; allowed: {_ALLOWED[name]}"
    if name in (*REQUIRED, "subject"):
        return f"{name}: must be a non-empty string; {_ATTRIBUTE_HINT}"
    return (
        f"{name[:80]!a}: not valid; allowed: names of lower-case letters and digits, with string, number "
        "or boolean values"
    )


@dataclass(frozen=True)
class IncomingEvent:
    """A received event, parsed or rejected."""

    attributes: Mapping[str, Any]
    """Attributes for logs, traces and metrics."""
    mode: Mode
    event: Event | InvalidEvent
    """The typed event, or the error with its problems."""
    is_from_operator: bool = False
    """Whether its original sender may act for every tenant."""
    tenant_id: str = ""
    """The value of `thirdpartyid`."""


def read(headers: Iterable[tuple[str, str]], body: bytes, context: RequestContext) -> IncomingEvent:
    """Parse a message with lowercase header names. Raises InvalidEvent if it is not a CloudEvent."""
    return parse_received(decode(headers, body), context)


def read_batch(
    headers: Iterable[tuple[str, str]], body: bytes, context: RequestContext
) -> list[IncomingEvent | InvalidEvent]:
    """Parse a batch in order. An invalid event becomes an error in the list.

    Raises InvalidEvent if the batch itself is invalid.
    """
    return [
        received if isinstance(received, InvalidEvent) else parse_received(received, context)
        for received in decode_batch(headers, body)
    ]


def serialize_message(
    headers: Iterable[tuple[str, str]], body: bytes, *, is_from_operator: bool = False
) -> bytes:
    """Serialize a message for storage, with only the headers that belong to its event."""
    event_headers = {name: text for name, text in headers if name == "content-type" or name.startswith("ce-")}
    stored = {"headers": event_headers, "body": base64.b64encode(body).decode(), "operator": is_from_operator}
    return json.dumps(stored).encode()


def read_stored(message: bytes, extensions: Mapping[str, Any], context: RequestContext) -> IncomingEvent:
    """Parse a stored message, with additional attributes. It stays its sender's, whoever reads it."""
    stored = json.loads(message)
    received = decode(stored["headers"].items(), base64.b64decode(stored["body"]))
    incoming = parse_received(replace(received, attributes={**received.attributes, **extensions}), context)
    return replace(incoming, is_from_operator=stored.get("operator", False))


def _drop_null(event: Event) -> Event:
    if isinstance(event, Invocation) and event.payload == NULL:
        return replace(event, payload=None)
    if isinstance(event, CustomEvent) and event.content.data == NULL and not event.content.is_binary_mode:
        return replace(event, content=event.content._replace(data=b""))
    return event


def parse_received(received: Received, context: RequestContext) -> IncomingEvent:
    """Parse a decoded event into a typed event, without modifying the request's context."""
    event_context = replace(context, log={})
    event_context.use_attributes(received.attributes)
    attributes = {name: received.attributes[name] for name in _LOGGED if name in received.attributes}
    parser = parse_custom_event if is_custom_type(received.attributes["type"]) else parse
    try:
        event = parser(received.attributes, received.data, **event_context.ids)
        event = event if context.is_null_data or context.is_from_broker else _drop_null(event)
        tenant_id = str(received.attributes.get(TENANT_ATTRIBUTE, ""))
        return IncomingEvent(
            attributes, received.mode, event, is_from_operator=not context.tenant, tenant_id=tenant_id
        )
    except InvalidEvent as error:
        return IncomingEvent(attributes, received.mode, error)
