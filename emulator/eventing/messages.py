"""Events inside a broker, and their way from and to HTTP by the `cloudevents` package. Pure."""

import base64
import contextlib
import datetime
import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any
from unicodedata import category

from cloudevents.core.base import BaseCloudEvent
from cloudevents.core.bindings import http
from cloudevents.core.exceptions import CloudEventValidationError
from cloudevents.core.formats.json import JSONFormat
from cloudevents.core.v1.event import CloudEvent

from automation.events.http_binding import BATCH, STRUCTURED, is_structured, media_type
from emulator.objects import Json

TTL = "knativebrokerttl"
"""The extension in which Knative's brokers count hops. Subscribers never see it."""
MAX_HOPS = 255
_PASSED = ("traceparent", "tracestate", "x-request-id")
_JSON = JSONFormat()


class InvalidEventError(ValueError):
    """The message is not a valid CloudEvent. The text tells the sender which field is missing or wrong."""


class _AsSent(CloudEvent):
    """An event with the attributes that it came with. The package's own class makes up missing ones."""

    def __init__(self, attributes: Json, data: Any = None) -> None:
        self._attributes, self._data = attributes, data


class _Untouched(JSONFormat):
    """Leaves the body of binary mode as it is: a broker passes data on byte by byte."""

    def read_data(self, body: bytes, datacontenttype: str | None) -> bytes | None:
        return body or None


@dataclass(frozen=True)
class Message:
    """An event, its remaining hops, and the HTTP headers that are passed on, with names in lower case."""

    attributes: Mapping[str, str]
    """With extensions, as the texts that filters compare."""
    data: bytes | None = None
    hops: int = MAX_HOPS
    headers: Mapping[str, str] = field(default_factory=dict)

    def to_http(self) -> http.HTTPMessage:
        """Return the event in binary mode."""
        return http.to_binary(_AsSent({"specversion": "1.0", **self.attributes}, self.data), _JSON)

    def to_document(self) -> Json:
        """Return the event in the JSON event format. Data that is no JSON is in base64."""
        data: Any = self.data
        if self.data and _is_json(self.attributes):
            with contextlib.suppress(ValueError):
                data = json.loads(self.data)
        document: Json = json.loads(_JSON.write(_AsSent({"specversion": "1.0", **self.attributes}, data)))
        return document

    def to_entry(self) -> Json:
        """Return the message as an entry of the journal."""
        return vars(self) | {"data": None if self.data is None else base64.b64encode(self.data).decode()}

    @classmethod
    def from_entry(cls, entry: Json) -> "Message":
        """Return the message of a journal's entry."""
        return cls(**entry | {"data": None if entry["data"] is None else base64.b64decode(entry["data"])})

    def answered_by(self, reply: "Message") -> "Message":
        """Return a subscriber's reply with this message's headers, and one hop less."""
        return replace(reply, hops=self.hops - 1, headers=self.headers)


def is_event(headers: Mapping[str, str]) -> bool:
    """Return whether a message with these headers (names in lower case) is marked as a single CloudEvent."""
    return "ce-specversion" in headers or is_structured(headers.get("content-type"))


def decode(headers: Mapping[str, str], body: bytes) -> list[Message]:
    """Return the events of an HTTP message; only batch mode has several. Raises InvalidEventError.

    Header names are in lower case.
    """
    mode = media_type(headers.get("content-type", ""))
    if mode != BATCH and not is_event(headers):
        raise InvalidEventError(
            "no CloudEvent: the header ce-specversion is missing; send binary mode (ce-specversion: 1.0,"
            f" ce-id, ce-source, ce-type) or structured mode (content-type: {STRUCTURED})"
        )
    try:
        if mode in (STRUCTURED, BATCH):
            events = [_structured(one) for one in (json.loads(body) if mode == BATCH else [json.loads(body)])]
        else:
            events = [http.from_binary(http.HTTPMessage(dict(headers), body), _Untouched(), _AsSent)]
        return [_received(event.get_attributes(), event.get_data(), headers) for event in events]
    except CloudEventValidationError as error:
        problems = "; ".join(str(reasons[0]) for reasons in error.errors.values())
        raise InvalidEventError(f"invalid CloudEvent: {problems}") from None
    except (ValueError, TypeError, OverflowError, RecursionError) as error:
        raise InvalidEventError(f"invalid CloudEvent, or invalid time or data in it: {error}") from None


def _structured(document: Any) -> BaseCloudEvent:
    """Return the event of a JSON document, with its data as bytes."""
    if not isinstance(document, dict):
        raise ValueError("a structured event is a JSON object, and a batch is an array of them")
    event = _JSON.read(_AsSent, json.dumps({name: one for name, one in document.items() if one is not None}))
    attributes, data = event.get_attributes(), event.get_data()
    if not isinstance(data, bytes | None):
        is_text = isinstance(data, str) and not _is_json(attributes)
        data = (str(data) if is_text else json.dumps(data, separators=(",", ":"))).encode()
    return _AsSent(attributes, data)


def _received(given: Json, data: Any, headers: Mapping[str, str]) -> Message:
    """Return the message of a valid event, whose hop count is reduced by one."""
    _AsSent._validate_attribute(given)
    attributes = {name: _text(name, value) for name, value in given.items() if name != "specversion"}
    passed = {
        name: value for name, value in headers.items() if name in _PASSED or name.startswith("knative-")
    }
    ttl = attributes.pop(TTL, None)
    hops = MAX_HOPS if ttl is None else min(int(ttl) if ttl.isdecimal() else 0, MAX_HOPS) - 1
    return Message(attributes, data, hops, {name: value for name, value in passed.items() if value.isascii()})


def _text(name: str, value: Any) -> str:
    if isinstance(value, datetime.datetime):
        return value.isoformat().replace("+00:00", "Z")
    # Undecodable bytes of a header have become surrogates, which cannot be sent on.
    if isinstance(value, str) and not any(category(sign) in ("Cc", "Cs") for sign in value):
        return value
    if isinstance(value, int):
        return json.dumps(value)
    raise ValueError(f"{name} is no integer, boolean, or text in UTF-8 without control characters")


def _is_json(attributes: Mapping[str, Any]) -> bool:
    return bool(_JSON.JSON_CONTENT_TYPE_PATTERN.match(attributes.get("datacontenttype", "application/json")))
