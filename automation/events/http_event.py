"""An event as an HTTP message carries it, with its attributes read and its body unchanged."""

import datetime
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from automation.errors import InvalidEvent
from automation.events.field_readers import header_attributes
from automation.events.http_binding import REQUIRED, TRACE, is_structured
from automation.events.json_members import MAX_DECODED_BYTES, find_members
from automation.events.size_limits import MAX_STORED_ATTRIBUTES_BYTES

_DATA_MEMBERS: Final = ("data", "data_base64")


@dataclass(frozen=True, kw_only=True)
class HttpEvent:
    """A received event of any type. Its data is not parsed."""

    attributes: Mapping[str, str]
    """Context attributes and extensions, with all of REQUIRED."""
    content_type: str
    """Content type of the body. Empty if the sender did not set one."""
    body: bytes
    """As received."""
    structured: bool
    """Whether the event is in structured mode: its attributes are in the body."""

    def age_seconds(self, now: datetime.datetime) -> float | None:
        """Return the seconds since the event's `time`, or None if that is missing or invalid."""
        try:
            event_time = datetime.datetime.fromisoformat(self.attributes.get("time", ""))
        except ValueError:
            return None
        return max(0.0, (now - event_time).total_seconds()) if event_time.tzinfo else None


def parse_http_event(headers: Iterable[tuple[str, str]], body: bytes) -> HttpEvent:
    """Parse an HTTP message into an event. Header names must be in lower case.

    Any content type is accepted. Raises InvalidEvent, listing all problems, if the message is not a
    CloudEvent or its attributes are too large.
    """
    fields = dict(headers)
    content_type = fields.get("content-type", "")
    structured = is_structured(content_type)
    attributes = structured_attributes(body) if structured else header_attributes(fields)
    problems = [
        f"{name}: missing; every CloudEvent needs this attribute"
        for name in REQUIRED
        if not attributes.get(name)
    ]
    size = sum(len(name) + len(value.encode()) for name, value in attributes.items())
    if size > MAX_STORED_ATTRIBUTES_BYTES:
        problems.append(
            f"attributes: {size} bytes in total exceeds the limit of {MAX_STORED_ATTRIBUTES_BYTES}"
        )
    if problems:
        raise InvalidEvent("invalid event", details=tuple(problems))
    if "traceparent" not in attributes:
        attributes |= {name: fields[name] for name in TRACE if name in fields}
    return HttpEvent(attributes=attributes, content_type=content_type, body=body, structured=structured)


def structured_attributes(body: bytes) -> dict[str, str]:
    """Return the attributes of a structured event. Empty if the body is not a structured event."""
    try:
        document: Any = json.loads(body) if len(body) <= MAX_DECODED_BYTES else _read_scalars(body)
    except (ValueError, RecursionError):
        return {}
    if not isinstance(document, dict):
        return {}
    return {
        name: value.encode("utf-8", "replace").decode() if isinstance(value, str) else json.dumps(value)
        for name, value in document.items()
        if isinstance(value, str | int) and name not in _DATA_MEMBERS
    }


def _read_scalars(body: bytes) -> dict[str, Any]:
    members = ((name, text) for name, text in find_members(body).items() if name not in _DATA_MEMBERS)
    return {name: json.loads(bytes(text)) for name, text in members if text[0] not in b"[{"}
