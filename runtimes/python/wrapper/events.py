"""Requests to events: CloudEvents 1.0 over HTTP, binary and structured mode, and plain JSON. Pure.

A request with none of the `ce-` headers is a direct call: its body is the data, or has it as `payload` and
nothing else; its type is `io.knative.lambda.invoke.sync`. The `io.knative.lambda.invoke.*` events wrap their
data in `payload`; it is taken out, their `invocationId`, `correlationId` and `metadata` (`deadlineAt`,
`traceId`, `spanId`) are honoured. `functionName` and `namespace` are not compared with the function's own:
Triggers have chosen already. One that comes by the Broker is a `parser.start` whose extension `invocation`
says what it was.
"""

import base64
import contextlib
import json
import re
from codecs import BOM_UTF8
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, NamedTuple, NoReturn

DIRECT_TYPE = "io.knative.lambda.invoke.sync"
DIRECT_SOURCE = "io.knative.lambda/direct"
INVOKE_PREFIX = "io.knative.lambda.invoke."
START_TYPE = "network.notifi.lambda.parser.start"

_REQUIRED = ("specversion", "id", "source", "type")
ENVELOPE = frozenset((*_REQUIRED, "subject", "time", "data", "datacontenttype", "dataschema"))
"""Names of an event's own attributes, and of its data."""
_ATTRIBUTE_NAME = re.compile(r"[a-z0-9]{1,64}")
_RFC_3339 = re.compile(
    r"\d{4}-\d\d-\d\dT(?!24)\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)", re.ASCII | re.IGNORECASE
)
_PLAIN = re.compile(r"[ !#$&-~]*")
"""Attributes that headers hold as they are."""
_PERCENT = re.compile(r"%([0-9A-Fa-f]{2})")
_QUOTED = re.compile(r'"((?:[^"\\]|\\.)*)"')
_ESCAPED = re.compile(r"\\(.)")
_FORM_TYPE = re.compile(r"\s*(?:multipart/[^;]|application/x-www-form-urlencoded\s*(?:;|$))", re.IGNORECASE)
_MEDIA_TYPE = re.compile(r".[^/\n]*/.+")
_JSON_TYPE = re.compile(r"[\w.!#$&^+-]+/(?:[\w.!#$&^-]+\+)?json", re.ASCII)


class InvalidEvent(Exception):
    """The request holds no event; the text lists every problem. The sender's fault, never worth a retry."""

    status = 400


class UnknownEncoding(InvalidEvent):
    """The body is packed by what is not read here."""

    status = 415


class Envelope(NamedTuple):
    """An event's context attributes, all of them as text, and what an invocation event adds."""

    id: str
    source: str
    type: str
    subject: str | None = None
    time: str | None = None
    specversion: str = "1.0"
    datacontenttype: str | None = "application/json"
    dataschema: str | None = None
    extensions: Mapping[str, str] = MappingProxyType({})


class Call(NamedTuple):
    """A decoded request: the event, and the ids that an invocation event asked for."""

    envelope: Envelope
    data: Any
    """Any JSON value, a text or bytes; None when the event has none."""
    invocation_id: str | None = None
    correlation_id: str | None = None
    metadata: Mapping[str, Any] | None = None
    """What an invocation event tells about itself: retryCount and whatever else its sender put there."""
    deadline_at: float | None = None
    """When the caller no longer wants the answer, in seconds since 1970."""
    trace: Mapping[str, str] = MappingProxyType({})
    """A traceparent, made of the metadata's traceId and spanId."""


def decode(headers: Mapping[str, str], body: bytes, *, new_id: Callable[[], str]) -> Call:
    """Decode a request whose header names are lower case; `new_id` makes an id for an event that has none.

    Raises InvalidEvent.
    """
    media_type = headers.get("content-type", "")
    if media_type != "application/json":
        media_type = media_type.partition(";")[0].strip().lower()
    if not media_type and "ce-specversion" in headers:
        media_type = "application/json"  # eventing-rabbitmq drops a content type that is an AMQP property
    if "content-encoding" in headers and _is_text(media_type):
        body = _unpacked(body, headers["content-encoding"])
    if media_type == "application/cloudevents+json":
        envelope, data = _structured(body)
    elif media_type.startswith("application/cloudevents"):
        raise InvalidEvent(
            f"content type {media_type!r}: batches are not supported; send one event per request as "
            "application/cloudevents+json"
        )
    else:
        envelope, data = _binary_or_plain(headers, media_type, body, new_id)
    if envelope.type.startswith(INVOKE_PREFIX) and isinstance(data, dict) and "payload" in data:
        if envelope.source == DIRECT_SOURCE and len(data) > 1:
            return Call(envelope, data)
        if data.get("isBase64Encoded") is True:
            data["payload"] = _base64(
                data["payload"], "isBase64Encoded is true, but the payload is not valid base64"
            )
        return _unwrapped(envelope, data)
    if envelope.type == START_TYPE and "invocation" in envelope.extensions:
        return _restored(envelope, data)
    return Call(envelope, data)


def is_form(headers: Mapping[str, str], body: bytes) -> bool:
    """Return whether a request holds a form, and is no event."""
    if "ce-specversion" in headers or not body:
        return False
    return _FORM_TYPE.match(headers.get("content-type", "")) is not None


def described(headers: Mapping[str, str], body: bytes, *, new_id: Callable[[], str]) -> Envelope:
    """Return what a request that is refused says of its event, as far as that can be read, for the log."""
    found = {name[3:]: unquote(value) for name, value in headers.items() if name.startswith("ce-")}
    if headers.get("content-type", "").lower().startswith("application/cloudevents+json"):
        with contextlib.suppress(InvalidEvent):
            document = _json(body)
            given = document.items() if isinstance(document, dict) else ()
            found = {name: value for name, value in given if isinstance(value, str)}
    return Envelope(
        found.get("id") or new_id(), found.get("source", ""), found.get("type", ""), extensions=found
    )


def _restored(envelope: Envelope, payload: Any) -> Call:
    """Return the call that an event stands for which had to take its function's address to get here."""
    said = _json(envelope.extensions["invocation"].encode(errors="backslashreplace"))
    if not isinstance(said, dict):
        raise InvalidEvent("the invocation attribute must be a JSON object")
    own = {name: said[name] for name in ("id", "source", "type") if isinstance(said.get(name), str)}
    if "subject" in said:  # of an event that the function asked for; null: it had none
        own["subject"] = said["subject"] if isinstance(said["subject"], str) else None
    return _unwrapped(envelope._replace(**own), {**said, "payload": payload})


def _unwrapped(envelope: Envelope, data: Mapping[str, Any]) -> Call:
    ids = (data.get("invocationId"), data.get("correlationId"))
    invocation_id, correlation_id = (value if isinstance(value, str) and value else None for value in ids)
    metadata = data.get("metadata")
    if metadata is None:
        return Call(envelope, data["payload"], invocation_id, correlation_id)
    if not isinstance(metadata, dict):
        raise InvalidEvent("metadata must be a JSON object")
    trace = {"traceparent": f"00-{metadata.get('traceId')}-{metadata.get('spanId')}-01"}
    deadline = metadata.get("deadlineAt")
    deadline_at = None if deadline is None else _time(deadline)
    return Call(envelope, data["payload"], invocation_id, correlation_id, metadata, deadline_at, trace)


def _time(text: Any) -> float:
    """Return a time of RFC 3339 in seconds since 1970."""
    import datetime  # worth 2 ms of a cold start, and few events have a deadline

    try:
        if isinstance(text, str) and _RFC_3339.fullmatch(text):
            return datetime.datetime.fromisoformat(text.upper()).timestamp()
    except (ValueError, OverflowError):
        pass
    raise InvalidEvent(
        f"metadata.deadlineAt is {str(text)[:40]!r}; expected an RFC 3339 timestamp, such as "
        "2026-01-31T12:00:00Z"
    )


def _binary_or_plain(
    headers: Mapping[str, str], media_type: str, body: bytes, new_id: Callable[[], str]
) -> tuple[Envelope, Any]:
    attributes = {name[3:]: value for name, value in headers.items() if name.startswith("ce-")}
    if not _PLAIN.fullmatch("".join(attributes.values())):
        attributes = {name: unquote(value) for name, value in attributes.items()}
    if not attributes:
        kind = media_type or "application/json"
        envelope = Envelope(new_id(), DIRECT_SOURCE, DIRECT_TYPE, datacontenttype=kind)
        data = _content(body, media_type, headers.get("content-type", ""))
        if (
            body and media_type == "text/plain" and _is_object(data)
        ):  # as browsers send it where code names no type
            raise InvalidEvent("content type 'text/plain': the body is JSON; send it as application/json")
        return envelope, data
    if media_type:
        attributes["datacontenttype"] = media_type
    data = _content(body, media_type, headers.get("content-type", ""))
    return _envelope(attributes, "the header ce-{}"), data


def _is_text(media_type: str) -> bool:
    """Return whether a body is read here; bytes reach the handler as they were sent."""
    return media_type.startswith("text/") or _JSON_TYPE.fullmatch(media_type) is not None


def _unpacked(body: bytes, encoding: str) -> bytes:
    from .body_encodings import unpacked

    try:
        return unpacked(body, encoding)
    except LookupError as error:
        raise UnknownEncoding(str(error)) from error
    except ValueError as error:
        raise InvalidEvent(str(error)) from error


def _content(body: bytes, media_type: str, content_type: str) -> Any:
    """Return JSON's value, a text, or the bytes of anything else."""
    if not body or media_type == "application/json" or _JSON_TYPE.fullmatch(media_type):
        return _json(body)
    if _FORM_TYPE.match(media_type) or not _MEDIA_TYPE.fullmatch(media_type):
        raise InvalidEvent(
            f"content type {media_type!r}: the body must be JSON (application/json or "
            "application/cloudevents+json), text (text/plain) or binary (application/octet-stream)"
        )
    if not media_type.startswith("text/"):
        return body
    try:
        return body.decode()
    except UnicodeDecodeError:
        from .body_encodings import text_of
    try:
        return text_of(body, content_type)
    except ValueError as error:
        raise InvalidEvent(f"content type {media_type!r}: {error}") from error


def _is_object(text: str) -> bool:
    try:
        return text.lstrip().startswith("{") and isinstance(json.loads(text), dict)
    except (ValueError, RecursionError):
        return False


def _structured(body: bytes) -> tuple[Envelope, Any]:
    document = _json(body)
    if not isinstance(document, dict):
        raise InvalidEvent("a structured event must be a JSON object")
    data = document.pop("data", None)
    encoded = document.pop("data_base64", None)
    envelope = _envelope(_texts(document), "the attribute {}")
    if encoded is not None:
        if data is not None:
            raise InvalidEvent("data and data_base64 are mutually exclusive")
        content_type = envelope.datacontenttype or ""
        media_type = content_type.partition(";")[0].strip().lower()
        data = _content(_base64(encoded, "data_base64 is not valid base64"), media_type, content_type)
    return envelope, data


def _texts(document: Mapping[str, Any]) -> dict[str, str]:
    texts: dict[str, str] = {}
    for name, value in document.items():
        if isinstance(value, bool):
            texts[name] = "true" if value else "false"
        elif isinstance(value, str | int):
            texts[name] = str(value)
        elif value is not None:
            raise InvalidEvent(f"the attribute {name!r} must be a string, an integer or a boolean")
    return texts


def _envelope(attributes: dict[str, str], place: str) -> Envelope:
    extensions = {name: value for name, value in attributes.items() if name not in ENVELOPE}
    if (
        not all(map(attributes.get, _REQUIRED))
        or attributes["specversion"] != "1.0"
        or "data" in attributes
        or not all(map(_ATTRIBUTE_NAME.fullmatch, extensions))
    ):
        raise InvalidEvent("; ".join(_problems(attributes, place)))
    found = attributes.get
    return Envelope(
        attributes["id"],
        attributes["source"],
        attributes["type"],
        found("subject"),
        found("time"),
        "1.0",
        found("datacontenttype", "application/json"),
        found("dataschema"),
        extensions,
    )


def _problems(attributes: Mapping[str, str], place: str) -> list[str]:
    problems = [f"{place.format(name)} is missing or empty" for name in _REQUIRED if not attributes.get(name)]
    if attributes.get("specversion", "1.0") not in ("1.0", ""):
        problems.append(f"specversion is {attributes['specversion'][:20]!r}; only 1.0 is supported")
    if "data" in attributes:
        problems.append(f"{place.format('data')} is not allowed; send the data in the body")
    return problems + [
        f"{name[:80]!r} is not a valid attribute name (use a-z and 0-9)"
        for name in attributes
        if not _ATTRIBUTE_NAME.fullmatch(name)
    ]


def _base64(encoded: Any, refusal: str) -> bytes:
    try:
        return base64.b64decode(encoded, validate=True)
    except (TypeError, ValueError) as error:
        raise InvalidEvent(refusal) from error


def _json(body: bytes) -> Any:
    """Parse strictly: UTF-8, no NaN; an empty body is no data, a byte order mark is none of it."""
    body = body.removeprefix(BOM_UTF8)
    if not body:
        return None
    try:
        return _decode_json(body.decode("utf-8"))
    except RecursionError as error:
        raise InvalidEvent("the body is nested too deeply") from error
    except ValueError as error:
        raise InvalidEvent(f"the body is not JSON: {error}") from error


def _no_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not JSON")


_decode_json = json.JSONDecoder(parse_constant=_no_constant).decode


def unquote(value: str) -> str:
    """Return the text of an attribute, whose octets came as latin-1: percent-encoded, or UTF-8 as it is.

    The binding wants the first, and Knative sends the second. Either may stand in double quotes.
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
