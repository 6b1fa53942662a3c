"""Checks each event that a function publishes or returns, and sets its tenant.

The publishing endpoint, both delivery modes and synchronous invocations share this check. It is pure.
`event_rules` has the rules that do not depend on the function.
"""

import contextlib
import json
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from automation.dead_letters.model import REJECTION_ATTRIBUTE
from automation.errors import EventNotAllowed, InvalidEvent
from automation.events import event_rules
from automation.events.event_rules import Attributes, is_nested
from automation.events.field_readers import TENANT_ATTRIBUTE, format_value, header_attributes
from automation.events.http_binding import PREFIX, TRACE, is_structured
from automation.events.model import FunctionId
from automation.events.parser import parse
from automation.events.types import NEWER

_INVOCATION_TYPE: Final = f"{NEWER}invoke.async"
"""The wrapper of a durable function responds with this type, to make the control plane start a run."""
_CONTENT_TYPE: Final = "content-type"


class CheckedEvent(NamedTuple):
    """An HTTP message with an event that may go to the Broker."""

    headers: dict[str, str]
    """Only the headers that belong to the event."""
    body: bytes


def is_event(headers: Mapping[str, str]) -> bool:
    """Return whether a receiver could take an HTTP message for an event. Header names are in lower case."""
    return "ce-type" in headers or is_nested(headers.get(_CONTENT_TYPE, ""))


def parsing_cost(headers: Mapping[str, str], body: bytes) -> int:
    """Return how many bytes `check_event` parses. Most events in binary mode need only their headers."""
    is_binary = not is_nested(headers.get(_CONTENT_TYPE, ""))
    return 0 if is_binary and headers.get("ce-type") != _INVOCATION_TYPE else len(body)


@contextlib.contextmanager
def translate_violations() -> Iterator[None]:
    """Raise a violation of `event_rules` as InvalidEvent, or as EventNotAllowed."""
    try:
        yield
    except event_rules.ReservedForPlatform as error:
        raise EventNotAllowed(str(error)) from None
    except event_rules.RuleViolation as error:
        raise InvalidEvent(str(error)) from None


@translate_violations()
def check_event(
    function: FunctionId, headers: Mapping[str, str], body: bytes, *, is_response: bool
) -> CheckedEvent:
    """Return a function's event with its tenant set. The content mode and the data do not change.

    Header names are in lower case. Raises InvalidEvent, or EventNotAllowed.
    """
    tenant, content_type = function.third_party_id, headers.get(_CONTENT_TYPE, "")
    kept = {name: headers[name] for name in (_CONTENT_TYPE, *TRACE) if name in headers}
    if is_structured(content_type):
        attributes = event_rules.check_attributes(_read_members(body))
        if TENANT_ATTRIBUTE not in attributes:
            body = body.rstrip().removesuffix(b"}") + f',"{TENANT_ATTRIBUTE}":"{tenant}"}}'.encode()
    else:
        event_rules.check_content_type(content_type)
        kept |= {name: value for name, value in headers.items() if name.startswith(PREFIX)}
        if is_response:  # The platform stores the rejected event itself, not the function's copy of it.
            kept.pop(PREFIX + REJECTION_ATTRIBUTE, None)
        event_rules.check_size(sum(map(len, (*kept, *kept.values()))))
        attributes = event_rules.check_attributes(header_attributes(kept).items())
        kept[PREFIX + TENANT_ATTRIBUTE] = tenant
    if attributes.get(TENANT_ATTRIBUTE, tenant) != tenant:
        raise EventNotAllowed(
            f"{TENANT_ATTRIBUTE}: {format_value(attributes[TENANT_ATTRIBUTE])} is not the tenant of "
            f"{function}; remove the attribute"
        )
    event_type = attributes["type"]
    if is_response and event_type == _INVOCATION_TYPE and headers.get("ce-type") == event_type:
        _check_invocation(function, attributes, body)
    else:
        event_rules.check_type(event_type)
        if event_type not in event_rules.RESPONSE_TYPES:
            event_rules.check_deliverable(attributes)
    return CheckedEvent(kept, body)


def _read_members(body: bytes) -> Iterable[tuple[str, Any]]:
    """Return the members of a structured event, including repeated ones."""
    try:
        members = json.loads(body.decode(), object_pairs_hook=tuple)
    except (ValueError, RecursionError):
        members = None
    if not isinstance(members, tuple):
        raise InvalidEvent("body: a structured event must be a JSON object in UTF-8")
    return members


def _check_invocation(function: FunctionId, attributes: Attributes, body: bytes) -> None:
    try:
        data = json.loads(body.decode())
    except (ValueError, RecursionError):
        raise InvalidEvent(f"the data of {_INVOCATION_TYPE} must be JSON in UTF-8") from None
    target = parse(attributes, data, correlation_id="", traceparent=None).function
    if target != function:
        raise EventNotAllowed(f"a response of {function} cannot invoke {target}; use FUNCTIONS_URL instead")
