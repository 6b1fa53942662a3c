"""Events inside a broker, and their conversion from and to HTTP.

The `cloudevents` package only validates attributes, because it would change what a broker must forward
unchanged. As in Knative, attributes are copied to and from headers without percent-encoding.
"""

import base64
import contextlib
import datetime
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any
from unicodedata import category

from cloudevents.core.bindings import http
from cloudevents.core.exceptions import CloudEventValidationError
from cloudevents.core.v1.event import CloudEvent

from automation.events.field_readers import header_attributes
from automation.events.http_binding import BATCH, PREFIX, STRUCTURED, is_json, is_structured, media_type
from automation.events.json_members import read_items, read_members
from components.naming.event_paths import MISSED_HEADER
from local.emulator.objects import Json

TTL = "knativebrokerttl"
"""The extension in which Knative's brokers count hops. Subscribers never see it."""
MAX_HOPS = 255
_FORWARDED_HEADERS = ("traceparent", "tracestate", "x-request-id", MISSED_HEADER)
_MAX_BATCH = 1000
_TIME = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d):(?:[0-5]\d|60)(?:\.\d+)?(Z|[+-]\d\d:\d\d)", re.ASCII)


class InvalidEventError(ValueError):
    """The message is not a valid CloudEvent. The error names the missing or invalid field."""


@dataclass(frozen=True)
class Message:
    """An event, its remaining hops, and the forwarded HTTP headers with lowercase names."""

    attributes: Mapping[str, str]
    """Attributes and extensions, as the strings that filters compare."""
    data: bytes | None = None
    hops: int = MAX_HOPS
    headers: Mapping[str, str] = field(default_factory=dict)

    def to_http(self) -> http.HTTPMessage:
        """Return the event in binary mode."""
        attributes = {"specversion": "1.0", **self.attributes}
        headers = {
            "content-type" if name == "datacontenttype" else PREFIX + name: value.strip(" ")
            for name, value in attributes.items()
        }
        return http.HTTPMessage(headers, self.data or b"")

    def decode_attributes(self) -> dict[str, str]:
        """Return the attributes as a receiver reads them from the headers."""
        headers = {name: text.encode().decode("latin-1") for name, text in self.to_http().headers.items()}
        return {**self.attributes, **header_attributes(headers)}

    def to_entry(self) -> Json:
        """Return the message as an entry of the journal."""
        return vars(self) | {"data": None if self.data is None else base64.b64encode(self.data).decode()}

    @classmethod
    def from_entry(cls, entry: Json) -> "Message":
        """Return the message of a journal's entry."""
        return cls(**entry | {"data": None if entry["data"] is None else base64.b64decode(entry["data"])})

    def with_reply(self, reply: "Message") -> "Message":
        """Return a subscriber's reply with this message's headers and a decremented hop count."""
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
            "not a CloudEvent: the ce-specversion header is missing; use binary mode (ce-specversion: "
            f"1.0, ce-id, ce-source, ce-type) or structured mode (content-type: {STRUCTURED})"
        )
    try:
        if mode not in (STRUCTURED, BATCH):
            return [_to_message(_binary(headers), body or None, headers)]
        parsed = json.loads(body)
        if mode == BATCH and (not isinstance(parsed, list) or len(parsed) > _MAX_BATCH):
            raise ValueError(f"a batch must be an array of at most {_MAX_BATCH} events")
        documents = zip(parsed, read_items(body), strict=True) if mode == BATCH else [(parsed, body)]
        return [_to_message(*_structured(*document), headers) for document in documents]
    except CloudEventValidationError as error:
        problems = "; ".join(str(reasons[0]) for reasons in error.errors.values())
        raise InvalidEventError(f"invalid CloudEvent: {problems}") from None
    except (ValueError, TypeError, RecursionError) as error:
        raise InvalidEventError(f"invalid CloudEvent: {error}") from None


def _binary(headers: Mapping[str, str]) -> dict[str, str]:
    """Return the attributes of binary mode."""
    attributes = {
        name.removeprefix(PREFIX): _attribute_string(name.removeprefix(PREFIX), value.strip())
        for name, value in headers.items()
        if name.startswith(PREFIX)
    }
    if "content-type" in headers:
        attributes["datacontenttype"] = _attribute_string("datacontenttype", headers["content-type"])
    return attributes


def _structured(document: Any, text: bytes) -> tuple[dict[str, str], bytes | None]:
    """Return the attributes and the data of a JSON document. The data keeps its text."""
    if not isinstance(document, dict):
        raise ValueError("a structured event must be a JSON object")
    has_data = "data" in document
    data, encoded = document.pop("data", None), document.pop("data_base64", None)
    attributes = {
        name: _attribute_string(name, value) for name, value in document.items() if value is not None
    }
    has_json = is_json(attributes.get("datacontenttype", "application/json"))
    if data is None and not (has_data and has_json and encoded is None):
        return attributes, None if encoded is None else base64.b64decode(encoded, validate=True)
    if encoded is not None:
        raise ValueError("an event cannot have both data and data_base64")
    if isinstance(data, str) and not has_json:
        return attributes, data.encode(errors="surrogatepass")
    return attributes, bytes(read_members(text)["data"])


def _to_message(raw_attributes: dict[str, str], data: bytes | None, headers: Mapping[str, str]) -> Message:
    """Return the message of a valid event, whose hop count is reduced by one."""
    CloudEvent._validate_attribute(
        raw_attributes | ({"time": _minute(raw_attributes["time"])} if "time" in raw_attributes else {})
    )
    attributes = {name: value for name, value in raw_attributes.items() if name != "specversion"}
    forwarded = {
        name: value
        for name, value in headers.items()
        if name in _FORWARDED_HEADERS or name.startswith("knative-")
    }
    ttl = attributes.pop(TTL, None)
    hops = MAX_HOPS if ttl is None else min(int(ttl) if ttl.isdecimal() else 0, MAX_HOPS) - 1
    return Message(
        attributes, data, hops, {name: value for name, value in forwarded.items() if value.isascii()}
    )


def _minute(time: str) -> datetime.datetime:
    """Parse a timestamp without its seconds, because `datetime` has no leap seconds.

    Raises ValueError.
    """
    if match := _TIME.fullmatch(time.upper()):
        with contextlib.suppress(ValueError):
            return datetime.datetime.fromisoformat(match[1] + match[2])
    raise ValueError(f"time is {time[:64]!r}; expected RFC 3339, such as 2024-01-31T12:00:00Z")


def _attribute_string(name: str, value: Any) -> str:
    # Undecodable header bytes become surrogates, which cannot be forwarded.
    if isinstance(value, str) and not any(category(char) in ("Cc", "Cs") for char in value):
        return value
    if isinstance(value, int):
        return json.dumps(value)
    raise ValueError(f"{name} must be an integer, a boolean, or a UTF-8 string without control characters")
