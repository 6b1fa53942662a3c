"""Applies the size limits to events that are sent to the Broker, and to those that it delivers to `/`."""

from collections.abc import Iterable
from typing import Final

from automation.events import event_rules
from automation.events.http_event import HttpEvent, parse_http_event, structured_attributes
from automation.events.invocation_events import INVOCATION_RULES
from automation.events.parser import ACCEPTED_TYPES
from automation.events.size_limits import MAX_API_BYTES, MAX_START_ATTRIBUTES, MAX_START_ATTRIBUTES_BYTES
from automation.events.tenant_checks import translate_violations
from components.manifests.function import START_EVENT
from service.http.request_body import too_large_error

OBSERVED_TYPES: Final = frozenset({START_EVENT, *event_rules.RESPONSE_TYPES})
"""The types that the control plane gets a copy of. They can be as large as any event."""
_COMMAND_TYPES: Final = frozenset(ACCEPTED_TYPES) - OBSERVED_TYPES - INVOCATION_RULES.keys()


def parse_sent_event(headers: Iterable[tuple[str, str]], body: bytes) -> HttpEvent:
    """Parse an event at the Broker's ingress. Raises PlatformError if a later hop would reject its size."""
    event = parse_http_event(headers, body)
    event_type = event.attributes["type"]
    if len(body) > MAX_API_BYTES and event_type in _COMMAND_TYPES:
        raise too_large_error(MAX_API_BYTES)
    limits = (MAX_START_ATTRIBUTES_BYTES, MAX_START_ATTRIBUTES) if event_type == START_EVENT else ()
    with translate_violations():
        event_rules.check_size({"datacontenttype": event.content_type, **event.attributes}, *limits)
    return event


def read_type(body: bytes) -> str:
    """Return the type of a structured event, or an empty string."""
    return structured_attributes(body).get("type", "")
