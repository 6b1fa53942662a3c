"""The CloudEvents 1.0 HTTP binding: media types, and attributes as headers.

Each receiver decides which events it accepts. The control plane accepts only JSON, a broker accepts any data,
and the dead-letter sink accepts even invalid events.
"""

import re
from typing import Final

NESTED_EVENTS_PREFIX: Final = "application/cloudevents"
"""Prefix of the content types whose data the Broker delivers as separate events."""
STRUCTURED: Final = "application/cloudevents+json"
BATCH: Final = "application/cloudevents-batch+json"

HOLDS_EVENTS: Final = "holdsevents"
"""Extension attribute of responses whose body is an event or a list of events."""

REQUIRED: Final = ("id", "source", "specversion", "type")
PREFIX: Final = "ce-"
"""Prefix of headers that are attributes, also in eventing-rabbitmq's messages."""
TRACE: Final = ("traceparent", "tracestate")
"""W3C Trace Context attributes, which are also sent as unprefixed headers."""


UNQUOTED: Final = "".join(chr(code) for code in range(0x21, 0x7F) if chr(code) not in '"%')
"""Characters that are not percent-encoded in the header of an attribute."""
CHARSET: Final = re.compile(r"""(charset\s*=\s*["']?)([\w.:-]+)""", re.IGNORECASE)


def media_type(content_type: str) -> str:
    """Return a content type without its parameters, in lower case."""
    return content_type.partition(";")[0].strip().lower()


def is_json(content_type: str) -> bool:
    """Return whether data of this content type is JSON."""
    return media_type(content_type).endswith(("/json", "+json"))


def with_utf8(content_type: str) -> str:
    """Return the content type for the text of a structured event, once it is a body of its own."""
    return CHARSET.sub(r"\1utf-8", content_type)


def is_structured(content_type: str | None) -> bool:
    """Return whether a content type denotes a single event in structured mode."""
    return (content_type or "").lower().startswith(STRUCTURED)
