"""Applies the size limits to events that are sent to the Broker, and to those that it delivers to `/`."""

import contextlib
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Final

from automation.events import event_content, event_rules
from automation.events.event_content import JSON
from automation.events.event_rules import DATA_FIELDS
from automation.events.http_binding import is_structured
from automation.events.http_event import HttpEvent, parse_http_event, structured_attributes
from automation.events.invocation_events import INVOCATION_RULES
from automation.events.json_members import MAX_DECODED_BYTES, read_members
from automation.events.json_text import encode
from automation.events.parser import ACCEPTED_TYPES, is_custom_type
from automation.events.size_limits import MAX_API_BYTES, MAX_START_ATTRIBUTES, MAX_START_ATTRIBUTES_BYTES
from automation.events.tenant_checks import translate_violations
from components.manifests.function import START_EVENT
from service.http.request_body import too_large_error

OBSERVED_TYPES: Final = frozenset({START_EVENT, *event_rules.RESPONSE_TYPES})
"""The types that the control plane gets a copy of. They can be as large as any event."""
_COMMAND_TYPES: Final = frozenset(ACCEPTED_TYPES) - OBSERVED_TYPES - INVOCATION_RULES.keys()


def parse_sent_event(headers: Iterable[tuple[str, str]], body: bytes) -> HttpEvent:
    """Parse an event at the Broker's ingress. Raises PlatformError if a later hop would reject its size."""
    event = _parse_once(dict(headers), body)
    event_type = event.attributes["type"]
    if len(body) > MAX_API_BYTES and event_type in _COMMAND_TYPES:
        raise too_large_error(MAX_API_BYTES)
    limits = (MAX_START_ATTRIBUTES_BYTES, MAX_START_ATTRIBUTES) if event_type == START_EVENT else ()
    with translate_violations():
        event_rules.check_size({"datacontenttype": event.content_type, **event.attributes}, *limits)
    return event


def _parse_once(headers: Mapping[str, str], body: bytes) -> HttpEvent:
    """Return a large custom event in binary mode, so that no later hop has to scan its data."""
    if len(body) > MAX_DECODED_BYTES and is_structured(headers.get("content-type")):
        with contextlib.suppress(ValueError, RecursionError):  # It is then queued or rejected as it is.
            members = read_members(body)
            envelope = encode({name: text for name, text in members.items() if name not in DATA_FIELDS})
            event = replace(parse_http_event(headers.items(), envelope), body=body)
            return _to_binary_mode(event, members) if is_custom_type(event.attributes["type"]) else event
    return parse_http_event(headers.items(), body)


def _to_binary_mode(event: HttpEvent, members: Mapping[str, bytes]) -> HttpEvent:
    content = event_content.read_embedded(members, event.attributes.get("datacontenttype") or JSON)
    if not (content := event_content.choose_mode(content, event.attributes)).is_binary_mode:
        return event
    attributes = event_content.to_header_attributes(event.attributes)
    return HttpEvent(
        attributes=attributes, content_type=content.content_type, body=content.data, structured=False
    )


def read_type(body: bytes) -> str:
    """Return the type of a structured event, or an empty string."""
    return structured_attributes(body).get("type", "")
