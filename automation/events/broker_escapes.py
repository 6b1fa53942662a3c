"""Escapes attributes for Knative's Broker, which copies them into HTTP headers as they are.

A receiver decodes a header's percent signs, and removes its outer quotes and spaces. An event that is sent in
binary mode already has the necessary escapes. The Broker also sends a structured event's text as UTF-8,
whichever charset its content type names.
"""

import json
import re
from dataclasses import replace
from typing import Final
from urllib.parse import quote

from automation.events.amqp_message import AmqpMessage
from automation.events.event_rules import DATA_FIELDS
from automation.events.http_binding import PREFIX, is_structured, with_utf8
from automation.events.json_members import find_members, replace_members

_CHANGED: Final = re.compile(r'%|\A[" ]| \Z')
_SIGNS: Final = (b"%", rb"\u0025", rb'"\"', b':" ', b': " ', b' ",', b' "}', b"harset")
"""How those cases appear in JSON. A search for these is much faster than parsing an event's data."""
_DATA_TYPE: Final = "datacontenttype"


def may_need_escapes(body: bytes) -> bool:
    """Return whether `escape_structured` may change an event."""
    return any(sign in body for sign in _SIGNS)


def escape_structured(body: bytes) -> bytes:
    """Return a structured event whose attributes a receiver decodes to their present values."""
    try:
        members = find_members(body) if may_need_escapes(body) else {}
        values = {name: json.loads(bytes(text)) for name, text in members.items() if name not in DATA_FIELDS}
    except (ValueError, RecursionError):
        return body  # The Broker rejects it.
    strings = {name: value for name, value in values.items() if isinstance(value, str)}
    escaped = {name: _escape(value) for name, value in strings.items() if name != _DATA_TYPE}
    if _DATA_TYPE in strings and "data" in members:
        escaped[_DATA_TYPE] = with_utf8(strings[_DATA_TYPE])
    changed = {name: value for name, value in escaped.items() if value != strings[name]}
    return replace_members(body, changed) if changed else body


def escape_message(message: AmqpMessage) -> AmqpMessage:
    """Like `escape_structured`, for a message that Knative reads from RabbitMQ."""
    if is_structured(message.content_type):
        return replace(message, body=escape_structured(message.body))
    escaped = {
        PREFIX + name: _escape(value)
        for name, value in message.binary_attributes.items()
        if isinstance(value, str) and name != _DATA_TYPE
    }
    return replace(message, headers={**message.headers, **escaped})


def _escape(value: str) -> str:
    return _CHANGED.sub(lambda match: quote(match[0]), value)
