"""Decodes requests: CloudEvents 1.0 in binary and structured mode, and plain JSON.

A request without `ce-` headers is a direct invocation of type `io.knative.lambda.invoke.sync`. Its body is
the data, or an object whose only key is `payload`.

`io.knative.lambda.invoke.*` events wrap their data in `payload`, which is unwrapped. Null means no data,
unless `isNull` is true. Their `invocationId`, `correlationId` and `metadata` (`deadlineAt`, `traceId`,
`spanId`) are honoured. `functionName` and `namespace` are not checked, because Triggers have already routed
the event. Through the Broker, such an event arrives as a `parser.start` whose `invocation` extension has the
original attributes.

Decoding has no side effects: callers pass `new_id`, which generates the IDs of events and invocations.
"""

import base64
import contextlib
import json
import os
import re
from codecs import BOM_UTF8
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, NamedTuple, NoReturn

DIRECT_TYPE = "io.knative.lambda.invoke.sync"
DIRECT_SOURCE = "io.knative.lambda/direct"
INVOKE_PREFIX = "io.knative.lambda.invoke."
START_TYPE = "network.notifi.lambda.parser.start"
CHAIN_ATTRIBUTES = ("hops", "lambdachain")
"""The extensions that responses and published events inherit, so that the platform can stop loops."""

_REQUIRED = ("specversion", "id", "source", "type")
CORE_ATTRIBUTES = frozenset((*_REQUIRED, "subject", "time", "data", "datacontenttype", "dataschema"))
"""Names of the standard CloudEvent attributes, including `data`."""
_ATTRIBUTE_NAME = re.compile(r"[a-z0-9]{1,64}")
_RFC_3339 = re.compile(
    r"\d{4}-\d\d-\d\dT(?!24)\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)", re.ASCII | re.IGNORECASE
)
_PLAIN = re.compile(r"[ !#$&-~]*")
"""Matches attribute values that need no encoding in a header."""
_PERCENT = re.compile(r"%([0-9A-Fa-f]{2})")
_QUOTED = re.compile(r'"((?:[^"\\]|\\.)*)"')
_ESCAPED = re.compile(r"\\(.)")
_FORM_TYPE = re.compile(r"\s*(?:multipart/[^;]|application/x-www-form-urlencoded\s*(?:;|$))", re.IGNORECASE)
_MEDIA_TYPE = re.compile(r".[^/\n]*/.+")
_JSON_TYPE = re.compile(r"[\w.!#$&^+-]+/(?:[\w.!#$&^-]+\+)?json", re.ASCII)


class InvalidEvent(Exception):
    """The request is not a valid event, and is never retried. The message lists every problem."""

    status = 400


class UnknownEncoding(InvalidEvent):
    """The body's content encoding is not supported."""

    status = 415


class Envelope(NamedTuple):
    """An event's context attributes, as strings."""

    id: str
    source: str
    type: str
    subject: str | None = None
    time: str | None = None
    specversion: str = "1.0"
    datacontenttype: str | None = "application/json"
    dataschema: str | None = None
    extensions: Mapping[str, str] = MappingProxyType({})


class Invocation(NamedTuple):
    """A decoded request: the event, and the IDs that an invocation event specified."""

    envelope: Envelope
    data: Any
    """Any JSON value, a string or bytes. `...` if the event has no data."""
    invocation_id: str | None = None
    correlation_id: str | None = None
    metadata: Mapping[str, Any] | None = None
    """An invocation event's metadata: retryCount and any other fields of its sender."""
    deadline_at: float | None = None
    """The caller's deadline, as a Unix timestamp."""
    trace: Mapping[str, str] = MappingProxyType({})
    """A traceparent, built from the metadata's traceId and spanId."""


def decode(headers: Mapping[str, str], body: bytes, *, new_id: Callable[[], str]) -> Invocation:
    """Decode a request. Header names must be lowercase.

    `new_id` generates an ID for an event that has none. Raises InvalidEvent.
    """
    media_type = headers.get("content-type", "")
    if media_type != "application/json":
        media_type = media_type.partition(";")[0].strip().lower()
    if not media_type and "ce-specversion" in headers:
        # eventing-rabbitmq drops the content type if it is stored as an AMQP property.
        media_type = "application/json"
    if "content-encoding" in headers and _is_text(media_type):
        body = _decompress(body, headers["content-encoding"])
    if media_type == "application/cloudevents+json":
        envelope, data = _decode_structured(body)
    elif media_type.startswith("application/cloudevents"):
        raise InvalidEvent(
            f"content type {media_type!r}: batches are not supported; send one event per request as "
            "application/cloudevents+json"
        )
    else:
        envelope, data = _decode_binary_or_plain(headers, media_type, body, new_id)
    if envelope.type.startswith(INVOKE_PREFIX) and isinstance(data, dict) and "payload" in data:
        if envelope.source == DIRECT_SOURCE and len(data) > 1:
            return Invocation(envelope, data)
        if data.get("isBase64Encoded") is True:
            data["payload"] = _decode_base64(
                data["payload"], "isBase64Encoded is true, but the payload is not valid base64"
            )
        if data["payload"] is None and envelope.source != DIRECT_SOURCE and data.get("isNull") is not True:
            data["payload"] = ...
        return _unwrap_payload(envelope, data)
    if envelope.type == START_TYPE and "invocation" in envelope.extensions:
        return _restore_invocation(envelope, data)
    return Invocation(envelope, data)


def is_form(headers: Mapping[str, str], body: bytes) -> bool:
    """Return whether a request is a form submission and not an event."""
    if "ce-specversion" in headers or not body:
        return False
    return _FORM_TYPE.match(headers.get("content-type", "")) is not None


def describe_rejected(headers: Mapping[str, str], body: bytes, *, new_id: Callable[[], str]) -> Invocation:
    """Return what is readable in a rejected request, so that the response names the sender's event."""
    attributes = {name[3:]: unquote(value) for name, value in headers.items() if name.startswith("ce-")}
    if headers.get("content-type", "").lower().startswith("application/cloudevents+json"):
        with contextlib.suppress(InvalidEvent):
            document = _parse_json(body)
            items = document.items() if isinstance(document, dict) else ()
            attributes = {name: value for name, value in items if isinstance(value, str)}
    envelope = Envelope(
        attributes.get("id") or new_id(),
        attributes.get("source", ""),
        attributes.get("type", ""),
        extensions=attributes,
    )
    if envelope.type == START_TYPE and "invocation" in attributes:
        with contextlib.suppress(InvalidEvent):
            envelope = _restore_attributes(envelope)[0]
            return _restore_invocation(envelope, None)
    return Invocation(envelope, None)


def _restore_invocation(envelope: Envelope, payload: Any) -> Invocation:
    """Restore the original invocation from a `parser.start` that was used to route it."""
    envelope, original = _restore_attributes(envelope)
    return _unwrap_payload(envelope, {**original, "payload": payload})


def _restore_attributes(envelope: Envelope) -> tuple[Envelope, dict[str, Any]]:
    original = _parse_json(envelope.extensions["invocation"].encode(errors="backslashreplace"))
    if not isinstance(original, dict):
        raise InvalidEvent("the invocation attribute must be a JSON object")
    attributes = {
        name: original[name] for name in ("id", "source", "type") if isinstance(original.get(name), str)
    }
    # Set for an event from a subscription. It is null if that event had no subject.
    if "subject" in original:
        attributes["subject"] = original["subject"] if isinstance(original["subject"], str) else None
    if original.pop("data", None):  # The key of stored data. A handler might log it or pass it on.
        attributes["extensions"] = {**envelope.extensions, "invocation": json.dumps(original)}
    return envelope._replace(**attributes), original


def _unwrap_payload(envelope: Envelope, data: Mapping[str, Any]) -> Invocation:
    ids = (data.get("invocationId"), data.get("correlationId"))
    invocation_id, correlation_id = (value if isinstance(value, str) and value else None for value in ids)
    metadata = data.get("metadata")
    if metadata is None:
        return Invocation(envelope, data["payload"], invocation_id, correlation_id)
    if not isinstance(metadata, dict):
        raise InvalidEvent("metadata must be a JSON object")
    trace = {"traceparent": f"00-{metadata.get('traceId')}-{metadata.get('spanId')}-01"}
    deadline = metadata.get("deadlineAt")
    deadline_at = None if deadline is None else _parse_deadline(deadline)
    return Invocation(envelope, data["payload"], invocation_id, correlation_id, metadata, deadline_at, trace)


def _parse_deadline(text: Any) -> float:
    """Convert an RFC 3339 timestamp to a Unix timestamp."""
    import datetime  # Imported lazily: it adds 2 ms to a cold start.

    try:
        if isinstance(text, str) and _RFC_3339.fullmatch(text):
            return datetime.datetime.fromisoformat(text.upper()).timestamp()
    except (ValueError, OverflowError):
        pass
    raise InvalidEvent(
        f"metadata.deadlineAt is {str(text)[:40]!r}; expected an RFC 3339 timestamp, such as "
        "2026-01-31T12:00:00Z"
    )


def _decode_binary_or_plain(
    headers: Mapping[str, str], media_type: str, body: bytes, new_id: Callable[[], str]
) -> tuple[Envelope, Any]:
    attributes = {name[3:]: value for name, value in headers.items() if name.startswith("ce-")}
    if not _PLAIN.fullmatch("".join(attributes.values())):
        attributes = {name: unquote(value) for name, value in attributes.items()}
    if not attributes:
        content_type = media_type or "application/json"
        envelope = Envelope(new_id(), DIRECT_SOURCE, DIRECT_TYPE, datacontenttype=content_type)
        data = _decode_body(body, media_type, headers.get("content-type", ""))
        if media_type == "text/plain" and isinstance(data, str) and _is_object(data):  # Browsers' default.
            raise InvalidEvent("content type 'text/plain': the body is JSON; send it as application/json")
        return envelope, data
    if media_type:  # Multipart data cannot be read without its boundary.
        is_multipart = media_type.startswith("multipart/")
        attributes["datacontenttype"] = headers["content-type"] if is_multipart else media_type
    data = _decode_body(body, media_type, headers.get("content-type", ""))
    return _build_envelope(attributes, "the header ce-{}"), data


def _is_text(media_type: str) -> bool:
    """Return whether a body is decoded here. Other bodies reach the handler as raw bytes."""
    return media_type.startswith("text/") or _JSON_TYPE.fullmatch(media_type) is not None


def _decompress(body: bytes, encoding: str) -> bytes:
    from .body_encodings import decompress

    try:
        return decompress(body, encoding)
    except LookupError as error:
        raise UnknownEncoding(str(error)) from error
    except ValueError as error:
        raise InvalidEvent(str(error)) from error


def _decode_body(body: bytes, media_type: str, content_type: str) -> Any:
    """Return the parsed JSON, a string, or the raw bytes, depending on the media type."""
    if media_type == "application/json" or _JSON_TYPE.fullmatch(media_type):
        return _parse_json(body)
    if not body and (_FORM_TYPE.match(media_type) or not _MEDIA_TYPE.fullmatch(media_type)):
        return ...  # As from `curl -d ''`.
    if not _MEDIA_TYPE.fullmatch(media_type):
        raise InvalidEvent(
            f"content type {media_type!r}: the body must be JSON (application/json or "
            "application/cloudevents+json), text (text/plain) or binary (application/octet-stream)"
        )
    if not media_type.startswith("text/"):
        return body
    from .body_encodings import decode_text

    return decode_text(body, content_type)


def _is_object(text: str) -> bool:
    try:
        return text.lstrip().startswith("{") and isinstance(json.loads(text), dict)
    except (ValueError, RecursionError):
        return False


def _decode_structured(body: bytes) -> tuple[Envelope, Any]:
    document = _parse_json(body)
    if not isinstance(document, dict):
        raise InvalidEvent("a structured event must be a JSON object")
    data = document.pop("data", ...)
    encoded = document.pop("data_base64", None)
    envelope = _build_envelope(_stringify_attributes(document), "the attribute {}")
    if encoded is not None:
        if data not in (None, ...):
            raise InvalidEvent("data and data_base64 are mutually exclusive")
        content_type = envelope.datacontenttype or ""
        media_type = content_type.partition(";")[0].strip().lower()
        data = _decode_body(
            _decode_base64(encoded, "data_base64 is not valid base64"), media_type, content_type
        )
    return envelope, data


def _stringify_attributes(document: Mapping[str, Any]) -> dict[str, str]:
    attributes: dict[str, str] = {}
    for name, value in document.items():
        if isinstance(value, bool):
            attributes[name] = "true" if value else "false"
        elif isinstance(value, str | int):
            attributes[name] = str(value)
        elif value is not None:
            raise InvalidEvent(f"the attribute {name!r} must be a string, an integer or a boolean")
    return attributes


def _build_envelope(attributes: dict[str, str], label: str) -> Envelope:
    extensions = {name: value for name, value in attributes.items() if name not in CORE_ATTRIBUTES}
    if (
        not all(map(attributes.get, _REQUIRED))
        or attributes["specversion"] != "1.0"
        or "data" in attributes
        or not all(map(_ATTRIBUTE_NAME.fullmatch, extensions))
    ):
        raise InvalidEvent("; ".join(_problems(attributes, label)))
    get = attributes.get
    return Envelope(
        attributes["id"],
        attributes["source"],
        attributes["type"],
        get("subject"),
        get("time"),
        "1.0",
        get("datacontenttype", "application/json"),
        get("dataschema"),
        extensions,
    )


def _problems(attributes: Mapping[str, str], label: str) -> list[str]:
    problems = [f"{label.format(name)} is missing or empty" for name in _REQUIRED if not attributes.get(name)]
    if attributes.get("specversion", "1.0") not in ("1.0", ""):
        problems.append(f"specversion is {attributes['specversion'][:20]!r}; only 1.0 is supported")
    if "data" in attributes:
        problems.append(f"{label.format('data')} is not allowed; send the data in the body")
    return problems + [
        f"{name[:80]!r} is not a valid attribute name (use a-z and 0-9)"
        for name in attributes
        if not _ATTRIBUTE_NAME.fullmatch(name)
    ]


def _decode_base64(encoded: Any, message: str) -> bytes:
    try:
        return base64.b64decode(encoded, validate=True)
    except (TypeError, ValueError) as error:
        raise InvalidEvent(message) from error


def _parse_json(body: bytes) -> Any:
    """Parse strict UTF-8 JSON without NaN. An empty body is `...`. A byte order mark is ignored."""
    body = body.removeprefix(BOM_UTF8)
    if not body:
        return ...
    try:
        return _decode_json(body.decode("utf-8"))
    except RecursionError as error:
        raise InvalidEvent("the body is nested too deeply") from error
    except ValueError as error:
        raise InvalidEvent(f"the body is not JSON: {error}") from error


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")


_decode_json = json.JSONDecoder(parse_constant=_reject_constant).decode


def unquote(value: str) -> str:
    """Decode an attribute's header value, which is percent-encoded or raw UTF-8 read as latin-1.

    The HTTP binding requires the former, and Knative sends the latter. Either may be in double quotes.
    """
    if quoted := _QUOTED.fullmatch(value):
        value = _ESCAPED.sub(r"\1", quoted[1])
    if value.isascii() and "%" not in value:
        return value
    octets = _PERCENT.sub(lambda match: chr(int(match[1], 16)), value)
    try:
        return octets.encode("latin-1").decode()
    except UnicodeDecodeError:
        return octets


def new_id() -> str:
    """Return a random UUID (version 4) as a string. Thread-safe.

    Importing uuid would add 8 ms to a cold start. IDs are generated in batches, with one system call.
    """
    while True:
        try:
            return _ids.pop()  # atomic
        except IndexError:
            digits = os.urandom(16 * _ID_BATCH_SIZE).hex()
            _ids.extend(_uuid(digits[offset : offset + 32]) for offset in range(0, len(digits), 32))


def _uuid(digits: str) -> str:
    variant = "89ab"[int(digits[16], 16) & 3]
    return f"{digits[:8]}-{digits[8:12]}-4{digits[13:16]}-{variant}{digits[17:20]}-{digits[20:]}"


_ID_BATCH_SIZE = 64
_ids: list[str] = []
os.register_at_fork(after_in_child=_ids.clear)
