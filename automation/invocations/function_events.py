"""Checks each event that a function publishes or returns, and sets its tenant.

The publishing endpoint, both delivery modes and synchronous invocations share this check. It is pure.
`tenant_checks` has the part that does not depend on the function.
"""

import json
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from automation.dead_letters.model import REJECTION_ATTRIBUTE
from automation.errors import EventNotAllowed, InvalidEvent
from automation.events import event_rules
from automation.events.dense_json import is_dense, separate_data, split_document
from automation.events.event_rules import is_nested
from automation.events.field_readers import format_value, header_attributes
from automation.events.function_ids import TENANT_ATTRIBUTE
from automation.events.http_binding import PREFIX, TRACE, is_structured
from automation.events.model import FunctionId
from automation.events.size_limits import MAX_ATTRIBUTES_BYTES, MAX_START_ATTRIBUTES_BYTES
from automation.events.tenant_checks import (
    INVOCATION_TYPE,
    check_tenant_event,
    read_invoked_function,
    translate_violations,
)

_CONTENT_TYPE: Final = "content-type"
_DATA_TYPE: Final = "datacontenttype"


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
    return 0 if is_binary and headers.get("ce-type") != INVOCATION_TYPE else len(body)


@translate_violations()
def check_event(
    function: FunctionId, headers: Mapping[str, str], body: bytes, *, is_response: bool
) -> CheckedEvent:
    """Return a function's event with its tenant set. The content mode and the data do not change.

    Header names are in lower case. Raises InvalidEvent, or EventNotAllowed.
    """
    tenant, content_type = function.third_party_id, headers.get(_CONTENT_TYPE, "")
    kept = {name: headers[name] for name in (_CONTENT_TYPE, *TRACE) if name in headers}
    invocations = (INVOCATION_TYPE,) if is_response and headers.get("ce-type") == INVOCATION_TYPE else ()
    if is_structured(content_type):
        attributes = check_tenant_event(_read_members(body), invocations)
        if TENANT_ATTRIBUTE not in attributes:
            body = body.rstrip().removesuffix(b"}") + f',"{TENANT_ATTRIBUTE}":"{tenant}"}}'.encode()
    else:
        event_rules.check_content_type(content_type)
        kept |= {name: value for name, value in headers.items() if name.startswith(PREFIX)}
        if is_response:  # The platform stores the rejected event itself, not the function's copy of it.
            kept.pop(PREFIX + REJECTION_ATTRIBUTE, None)
        attributes = check_tenant_event(header_attributes(kept).items(), invocations)
        kept[PREFIX + TENANT_ATTRIBUTE] = tenant
    if attributes.get(TENANT_ATTRIBUTE, tenant) != tenant:
        raise EventNotAllowed(
            f"{TENANT_ATTRIBUTE}: {format_value(attributes[TENANT_ATTRIBUTE])} is not the tenant of "
            f"{function}; remove the attribute"
        )
    # A response repeats the ID of its event, which may be as large as all attributes together.
    max_bytes = MAX_START_ATTRIBUTES_BYTES if is_response else MAX_ATTRIBUTES_BYTES
    event_rules.check_size({_DATA_TYPE: content_type, **attributes, TENANT_ATTRIBUTE: tenant}, max_bytes)
    if (
        attributes["type"] == INVOCATION_TYPE
        and (target := read_invoked_function(attributes, body)) != function
    ):
        raise EventNotAllowed(f"a response of {function} cannot invoke {target}; use FUNCTIONS_URL instead")
    return CheckedEvent(kept, body)


def _read_members(body: bytes) -> Iterable[tuple[str, Any]]:
    """Return the members of a structured event, including repeated ones."""
    try:
        if is_dense(body):
            for part in split_document(body):
                json.loads(part.decode())
            body, _ = separate_data(body)
        members = json.loads(body.decode(), object_pairs_hook=tuple)
    except (ValueError, RecursionError):
        members = None
    if not isinstance(members, tuple):
        raise InvalidEvent("body: a structured event must be a JSON object in UTF-8")
    return members
