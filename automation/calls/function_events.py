"""Checks each event that a function publishes or returns, and sets its tenant.

The publishing endpoint, both delivery modes and synchronous invocations share this check. It is pure.

The Broker, the consumer and the dead-letter queue read an event after it. They differ in details: Go's SDK
ignores the case of names and trims values, and a replay decodes percent signs. The check rejects every
spelling that one of them could read as another type or tenant.
"""

import json
import re
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from automation.dead_letters.model import MAX_ATTRIBUTES_BYTES, REJECTION_ATTRIBUTE
from automation.errors import EventNotAllowed, InvalidEvent
from automation.events.field_readers import TENANT_ATTRIBUTE, format_value, header_attributes
from automation.events.http_binding import (
    HOLDS_EVENTS,
    NESTED_EVENTS_PREFIX,
    PREFIX,
    REQUIRED,
    TRACE,
    is_structured,
)
from automation.events.model import FunctionId
from automation.events.parser import is_custom_type, parse
from automation.events.types import LEGACY, NEWER

RESPONSE_TYPES: Final = frozenset(
    {*(f"{NEWER}response.{end}" for end in ("success", "error", "timeout")), f"{LEGACY}parser.complete"}
)
"""Types that report the outcome of an invocation."""

_INVOCATION_TYPE: Final = f"{NEWER}invoke.async"
"""The wrapper of a durable function responds with this type, to make the control plane start a run."""
_CONTENT_TYPE: Final = "content-type"
_DATA_TYPE: Final = "datacontenttype"
_CHECKED_NAMES: Final = frozenset(
    {*REQUIRED, "subject", _DATA_TYPE, TENANT_ATTRIBUTE, HOLDS_EVENTS, REJECTION_ATTRIBUTE}
)
_MEDIA_TYPE: Final = re.compile(r"[\w.+-]+/[ -~]+", re.ASCII)
_AMBIGUOUS_IN_TYPE: Final = re.compile(r'[%"\x00-\x1f\x7f]|^\s|\s$')

Attributes = Mapping[str, Any]


class CheckedEvent(NamedTuple):
    """An HTTP message with an event that may go to the Broker."""

    headers: dict[str, str]
    """Only the headers that belong to the event."""
    body: bytes


def is_event(headers: Mapping[str, str]) -> bool:
    """Return whether a receiver could take an HTTP message for an event. Header names are in lower case."""
    return "ce-type" in headers or _is_nested(headers.get(_CONTENT_TYPE, ""))


def parsing_cost(headers: Mapping[str, str], body: bytes) -> int:
    """Return how many bytes `check_event` parses. Most events in binary mode need only their headers."""
    is_binary = not _is_nested(headers.get(_CONTENT_TYPE, ""))
    return 0 if is_binary and headers.get("ce-type") != _INVOCATION_TYPE else len(body)


def check_event(
    function: FunctionId, headers: Mapping[str, str], body: bytes, *, is_response: bool
) -> CheckedEvent:
    """Return a function's event with its tenant set. The content mode and the data do not change.

    Header names are in lower case. Raises InvalidEvent, or EventNotAllowed.
    """
    tenant, content_type = function.third_party_id, headers.get(_CONTENT_TYPE, "")
    kept = {name: headers[name] for name in (_CONTENT_TYPE, *TRACE) if name in headers}
    if is_structured(content_type):
        attributes = check_attributes(_read_members(body))
        if TENANT_ATTRIBUTE not in attributes:
            body = body.rstrip().removesuffix(b"}") + f',"{TENANT_ATTRIBUTE}":"{tenant}"}}'.encode()
    else:
        _check_content_type(content_type)
        kept |= {name: value for name, value in headers.items() if name.startswith(PREFIX)}
        if is_response:  # The platform stores the rejected event itself, not the function's copy of it.
            kept.pop(PREFIX + REJECTION_ATTRIBUTE, None)
        if sum(map(len, (*kept, *kept.values()))) > MAX_ATTRIBUTES_BYTES:
            raise InvalidEvent(f"the attributes exceed {MAX_ATTRIBUTES_BYTES} bytes; move values to the data")
        attributes = check_attributes(header_attributes(kept).items())
        kept[PREFIX + TENANT_ATTRIBUTE] = tenant
    if attributes.get(TENANT_ATTRIBUTE, tenant) != tenant:
        raise EventNotAllowed(
            f"{TENANT_ATTRIBUTE}: {format_value(attributes[TENANT_ATTRIBUTE])} is not the tenant of "
            f"{function}; remove the attribute"
        )
    event_type = attributes["type"]
    if is_response and event_type == _INVOCATION_TYPE and headers.get("ce-type") == event_type:
        _check_invocation(function, attributes, body)
    elif event_type not in RESPONSE_TYPES and not is_custom_type(event_type):
        raise EventNotAllowed(
            f"type: {format_value(event_type)} belongs to the platform; a function can publish only custom "
            "events; send commands to the event API with a token, and invoke functions through FUNCTIONS_URL"
        )
    return CheckedEvent(kept, body)


def check_attributes(members: Iterable[tuple[str, Any]]) -> Attributes:
    """Return an event's attributes if they are unambiguous and contain no other event.

    Raises InvalidEvent, or EventNotAllowed.
    """
    attributes: dict[str, Any] = {}
    for name, value in members:
        if (expected := name.lower()) in _CHECKED_NAMES and (name != expected or name in attributes):
            raise InvalidEvent(f"{format_value(name)}: set this attribute once, with the name {expected}")
        attributes[name] = value
    if missing := [name for name in REQUIRED if not _is_text(attributes.get(name))]:
        raise InvalidEvent(
            f"{', '.join(missing)}: missing or not a string; a CloudEvent needs {', '.join(REQUIRED)}"
        )
    event_type = attributes["type"]
    if attributes["specversion"] != "1.0":
        raise InvalidEvent(
            f"specversion: {format_value(attributes['specversion'])} is not allowed; allowed: 1.0"
        )
    if _AMBIGUOUS_IN_TYPE.search(event_type):
        raise InvalidEvent(
            f"type: {format_value(event_type)} is not allowed; remove percent signs, quotes, control "
            "characters and surrounding spaces"
        )
    _check_content_type(attributes.get(_DATA_TYPE) or "")
    reserved = {REJECTION_ATTRIBUTE} if event_type in RESPONSE_TYPES else {REJECTION_ATTRIBUTE, HOLDS_EVENTS}
    if names := sorted(reserved & attributes.keys()):
        raise EventNotAllowed(f"{names[0]}: this attribute is reserved for the platform; remove it")
    return attributes


def _read_members(body: bytes) -> Iterable[tuple[str, Any]]:
    """Return the members of a structured event, including repeated ones."""
    try:
        members = json.loads(body.decode(), object_pairs_hook=tuple)
    except (ValueError, RecursionError):
        members = None
    if not isinstance(members, tuple):
        raise InvalidEvent("body: a structured event must be a JSON object in UTF-8")
    return members


def _check_content_type(content_type: Any) -> None:
    if content_type == "":
        return
    if not (isinstance(content_type, str) and _MEDIA_TYPE.fullmatch(content_type)):
        raise InvalidEvent(
            f"content type: {format_value(content_type)} is not allowed; allowed: a media type such as "
            "application/json"
        )
    if _is_nested(content_type):
        raise EventNotAllowed(
            f"content type: {format_value(content_type)} is not allowed, because the data would be delivered "
            "as further events; publish each event separately"
        )


def _check_invocation(function: FunctionId, attributes: Attributes, body: bytes) -> None:
    try:
        data = json.loads(body.decode())
    except (ValueError, RecursionError):
        raise InvalidEvent(f"the data of {_INVOCATION_TYPE} must be JSON in UTF-8") from None
    target = parse(attributes, data, correlation_id="", traceparent=None).function
    if target != function:
        raise EventNotAllowed(f"a response of {function} cannot invoke {target}; use FUNCTIONS_URL instead")


def _is_nested(content_type: str) -> bool:
    return content_type.strip().lower().startswith(NESTED_EVENTS_PREFIX)


def _is_text(value: Any) -> bool:
    return isinstance(value, str) and value != ""
