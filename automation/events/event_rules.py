"""The rules for the attributes of an event that a tenant's function or credential sends.

The control plane, `kn-lambda dev` and `FakeContext` all apply this module. `FakeContext` runs in users' test
processes, where `automation` is not on the import path. The module therefore imports only the standard
library and, relatively, `http_binding` and `size_limits`. The JavaScript test context repeats the rules, and
is tested with the same cases.

The Broker, the consumer and the dead-letter queue read an event later. They differ in details: Go's SDK
ignores the case of names and trims values, and a replay decodes percent signs. The rules reject every
spelling that one of them could read as another type or tenant.
"""

import contextlib
import datetime
import json
import re
from collections.abc import Iterable, Mapping
from json.encoder import encode_basestring_ascii
from typing import Any, Final

from .http_binding import HOLDS_EVENTS, NESTED_EVENTS_PREFIX, REQUIRED
from .size_limits import MAX_ATTRIBUTES, MAX_ATTRIBUTES_BYTES

RESPONSE_TYPES: Final = frozenset(
    {
        *(f"io.knative.lambda.response.{end}" for end in ("success", "error", "timeout")),
        "network.notifi.lambda.parser.complete",
    }
)
"""Types that report the outcome of an invocation."""
RESTORED_ATTRIBUTES: Final = ("id", "source", "type", "subject")
"""Attributes that a start event overwrites. It carries them as JSON, and the wrappers restore them."""
DATA_FIELDS: Final = ("data", "data_base64")
"""The members of a structured event that are not attributes."""

_PLATFORM_TYPE: Final = re.compile(
    r"io\.knative\.lambda\.|network\.notifi\.lambda\.|dev\.knative\.sources\.ping\Z"
)
_DATA_TYPE: Final = "datacontenttype"
_REJECTION: Final = "deadletter"
_CHECKED_NAMES: Final = frozenset(
    {*REQUIRED, "subject", _DATA_TYPE, "thirdpartyid", HOLDS_EVENTS, _REJECTION}
)
_MEDIA_TYPE: Final = re.compile(r"[\w.+-]+/[ -~]+", re.ASCII)
_AMBIGUOUS_IN_TYPE: Final = re.compile(r'[%"\x00-\x1f\x7f]|^\s|\s$')
_UNPRINTABLE: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]")
_TIME: Final = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d):(?:[0-5]\d|60)(?:\.\d+)?(Z|[+-]\d\d:\d\d)", re.ASCII)
_MAX_SHOWN_CHARACTERS: Final = 80

Attributes = Mapping[str, Any]


class RuleViolation(ValueError):
    """An event is invalid. The message names the attribute, and says what is allowed."""


class ReservedForPlatform(RuleViolation):
    """An event is valid, but only the platform may publish it."""


def check_published(event: Attributes) -> None:
    """Apply all rules to a structured event. One that passes is accepted by every Broker.

    Raises RuleViolation.
    """
    attributes = check_attributes(event.items())
    check_type(attributes["type"])
    check_deliverable(attributes)
    _check_portable(attributes)


def check_attributes(members: Iterable[tuple[str, Any]]) -> Attributes:
    """Return an event's attributes if they are unambiguous and contain no other event.

    Raises RuleViolation.
    """
    attributes: dict[str, Any] = {}
    for name, value in members:
        if (expected := name.lower()) in _CHECKED_NAMES and (name != expected or name in attributes):
            raise RuleViolation(f"{_format(name)}: set this attribute once, with the name {expected}")
        if name not in DATA_FIELDS:
            attributes[name] = value
    if missing := [name for name in REQUIRED if not _is_text(attributes.get(name))]:
        raise RuleViolation(
            f"{', '.join(missing)}: missing or not a string; a CloudEvent needs {', '.join(REQUIRED)}"
        )
    event_type = attributes["type"]
    if attributes["specversion"] != "1.0":
        raise RuleViolation(f"specversion: {_format(attributes['specversion'])} is not allowed; allowed: 1.0")
    if _AMBIGUOUS_IN_TYPE.search(event_type):
        raise RuleViolation(
            f"type: {_format(event_type)} is not allowed; remove percent signs, quotes, control "
            "characters and surrounding spaces"
        )
    check_content_type(attributes.get(_DATA_TYPE) or "")
    reserved = {_REJECTION} if event_type in RESPONSE_TYPES else {_REJECTION, HOLDS_EVENTS}
    if names := sorted(reserved & attributes.keys()):
        raise ReservedForPlatform(f"{names[0]}: this attribute is reserved for the platform; remove it")
    return attributes


def check_type(event_type: str) -> None:
    """Raise ReservedForPlatform unless a function may publish this type."""
    if event_type not in RESPONSE_TYPES and _PLATFORM_TYPE.match(event_type):
        raise ReservedForPlatform(
            f"type: {_format(event_type)} belongs to the platform; a function can publish only custom "
            "events; send commands to the event API with a token, and invoke functions through FUNCTIONS_URL"
        )


def check_returned_type(event_type: Any) -> None:
    """Raise RuleViolation unless a handler may return an event of this type."""
    if not _is_text(event_type) or _PLATFORM_TYPE.match(event_type):
        raise RuleViolation(
            f"type: {_format(event_type)} is not allowed in a function's response; allowed: custom event "
            "types"
        )


def check_content_type(content_type: Any) -> None:
    """Raise RuleViolation unless a content type is empty, or a media type that holds no events."""
    if content_type == "":
        return
    if not (isinstance(content_type, str) and _MEDIA_TYPE.fullmatch(content_type)):
        raise RuleViolation(
            f"content type: {_format(content_type)} is not allowed; allowed: a media type such as "
            "application/json"
        )
    if is_nested(content_type):
        raise ReservedForPlatform(
            f"content type: {_format(content_type)} is not allowed, because the data would be delivered "
            "as further events; publish each event separately"
        )


def check_deliverable(attributes: Attributes) -> None:
    """Raise RuleViolation if an event could not reach a handler in any delivery mode."""
    values = {name: value for name, value in attributes.items() if isinstance(value, str | int)}
    for name in values:
        if not (name.isascii() and name.isalnum()):
            raise _invalid_name(name)
    check_size(values)


def check_size(
    attributes: Attributes, max_bytes: int = MAX_ATTRIBUTES_BYTES, max_count: int = MAX_ATTRIBUTES
) -> None:
    """Raise RuleViolation if there are too many attributes, or if they are too large in a start event."""
    if len(attributes) > max_count:
        raise RuleViolation(
            f"the event has {len(attributes)} attributes; allowed: {max_count}; move values to the data"
        )
    texts = [
        name + (encode_basestring_ascii(str(value))[1:-1] if name in RESTORED_ATTRIBUTES else str(value))
        for name, value in attributes.items()
    ]
    if len("".join(texts).encode(errors="replace")) > max_bytes:
        raise RuleViolation(f"the attributes exceed {max_bytes} bytes; move values to the data")


def is_nested(content_type: str) -> bool:
    """Return whether the Broker would deliver data of this content type as further events."""
    return content_type.strip().lower().startswith(NESTED_EVENTS_PREFIX)


def _check_portable(attributes: Attributes) -> None:
    """Apply the rest of the CloudEvents specification.

    The control plane leaves this to the Broker. Some Brokers change or drop such attributes instead of
    rejecting the event, and deployed functions may rely on that.
    """
    for name, value in attributes.items():
        if value is None:
            continue
        if not (name.isascii() and name.isalnum() and name == name.lower()):
            raise _invalid_name(name)
        if name == "time":
            is_valid, allowed = _is_time(value), "a timestamp with a time zone, such as 2026-01-31T12:00:00Z"
        elif name in ("subject", "dataschema", _DATA_TYPE):
            is_valid, allowed = (
                value and _is_printable(value),
                "a non-empty string without control characters",
            )
        else:
            is_valid = isinstance(value, int) or _is_printable(value)
            allowed = "an integer, a boolean, or a string without control characters"
        if not is_valid:
            raise RuleViolation(f"{name}: {_format(value)} is not allowed; allowed: {allowed}")


def _invalid_name(name: str) -> RuleViolation:
    return RuleViolation(f"{_format(name)} is not a valid attribute name; allowed: a-z and 0-9")


def _is_time(value: Any) -> bool:
    if isinstance(value, str) and (match := _TIME.fullmatch(value.upper())):
        with contextlib.suppress(ValueError):  # Without the seconds, because `datetime` has no leap seconds.
            return bool(datetime.datetime.fromisoformat(match[1] + match[2]))
    return False


def _is_text(value: Any) -> bool:
    return isinstance(value, str) and value != ""


def _is_printable(value: Any) -> bool:
    return isinstance(value, str) and not _UNPRINTABLE.search(value)


def _format(value: Any) -> str:
    if isinstance(value, dict | list | tuple):
        return "a list or an object"
    text = json.dumps(value)
    return text if len(text) <= _MAX_SHOWN_CHARACTERS else f"{text[:_MAX_SHOWN_CHARACTERS]}..."


def are_events(result: Any) -> bool:
    """Return whether a handler's result is an event or a list of events.

    The runtime wrappers use the same check.
    """
    events = result if isinstance(result, list) else [result]
    return bool(events) and all(
        isinstance(event, dict) and event.get("specversion") == "1.0" and event.get("type")
        for event in events
    )
