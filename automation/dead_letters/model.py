"""Turns an event that could not be delivered into a dead letter.

The body is stored unchanged, because a dead letter is often an event that cannot be parsed. Attributes are
stored as headers with the prefix `ce-`. This is the CloudEvents binding of eventing-rabbitmq, so that a
RabbitmqSource can publish the event again as it was.
"""

import base64
import datetime
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from automation.dead_letters.causes import (
    MAX_ERROR_DATA_BYTES,
    RETRIES_EXHAUSTED,
    is_overflow,
    reason_of_failure,
)
from automation.events.amqp_message import AmqpMessage
from automation.events.http_binding import PREFIX, TRACE
from automation.events.http_event import HttpEvent, parse_http_event
from automation.events.json_members import replace_members
from automation.events.size_limits import MAX_MESSAGE_BYTES

WAITING_KEY: Final = "dlq"
POISON_KEY: Final = "poison"
"""Routing key prefixes for waiting dead letters, and for those that exceeded the replay limit."""

REPLAY_COUNT_ATTRIBUTE: Final = "replaycount"
"""Extension attribute with the number of replays.

It is part of the event, so that every store recognizes an event that fails again.
"""
FAILURE_ATTRIBUTES: Final = frozenset(("knativeerrorcode", "knativeerrordest", "knativeerrordata"))
"""Extension attributes for a failed delivery (Knative Eventing, kncloudevents)."""
REJECTION_ATTRIBUTE: Final = "deadletter"
"""Extension attribute of a function's response that contains a permanently rejected event."""
ROUTE_HEADER: Final = "x-consumer-route"
"""Restricts the copy of an event to the one destination that has not received it yet."""


_PREFIXES: Final = ("network.notifi.lambda.", "io.knative.lambda.")
_MAX_SHORT_BYTES: Final = 255
"""Maximum size of AMQP's short strings: routing keys, message ids, content types."""


def replay_count(attributes: Mapping[str, str]) -> int:
    """Return the replay count in these attributes. An invalid value counts as 0."""
    text = attributes.get(REPLAY_COUNT_ATTRIBUTE, "")
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 10 else 0


def to_stored_message(
    letter: HttpEvent, *, retries: int, most_replays: int, now: datetime.datetime
) -> AmqpMessage:
    """Return the message to store for a dead letter. `retries` is the delivery's retry count.

    An event that fails again after the maximum number of replays is poison, and is routed to a separate
    queue.
    """
    reason = reason_of_failure(letter.attributes)
    is_poison = replay_count(letter.attributes) >= most_replays and not is_overflow(
        letter.attributes, retries
    )
    death_headers: dict[str, str | int] = {
        "x-death-reason": reason,
        "x-death-count": retries if reason == RETRIES_EXHAUSTED else 0,
        "x-original-routing-key": letter.attributes["type"],
    }
    attribute_headers = (
        {} if letter.structured else {f"ce-{name}": text for name, text in letter.attributes.items()}
    )
    content_type_header = {"content-type": letter.content_type} if letter.content_type else {}
    return AmqpMessage(
        routing_key=_routing_key(letter, POISON_KEY if is_poison else WAITING_KEY),
        message_id=_short_string(letter.attributes["id"]),
        content_type=_short_string(letter.content_type),
        headers={**attribute_headers, **content_type_header, **death_headers},
        body=letter.body,
        timestamp=now,
    )


def _routing_key(dead_letter: HttpEvent, queue_prefix: str) -> str:
    """Return the queue prefix plus the event type without its namespace, as in `dlq.build.start`."""
    event_type = dead_letter.attributes["type"]
    for prefix in _PREFIXES:
        event_type = event_type.removeprefix(prefix)
    return shorten_routing_key(f"{queue_prefix}.{event_type}")


def shorten_routing_key(key: str) -> str:
    """Return as much of a routing key as AMQP can carry."""
    return key.encode()[:_MAX_SHORT_BYTES].decode(errors="ignore")


def _short_string(text: str) -> str | None:
    return text if 0 < len(text.encode()) <= _MAX_SHORT_BYTES else None


def failure_attributes(status: int, destination: str, data: bytes) -> dict[str, str]:
    """Return the extension attributes for a failed delivery. Status 0 means no response."""
    return {
        "knativeerrorcode": str(status or 500),
        "knativeerrordest": destination,
        "knativeerrordata": base64.b64encode(data[:MAX_ERROR_DATA_BYTES]).decode(),
    }


def with_failure(letter: HttpEvent, failure: Mapping[str, str]) -> HttpEvent:
    """Return a dead letter with the `failure` attributes added, according to its content mode."""
    attributes = {**letter.attributes, **failure}
    if not letter.structured:
        return replace(letter, attributes=attributes)
    body = replace_members(letter.body, failure)
    # Only an AMQP publisher can send an event that leaves no room. RabbitMQ would refuse its dead letter.
    return replace(
        letter, attributes=attributes, body=body if len(body) <= MAX_MESSAGE_BYTES else letter.body
    )


def add_failure_attributes(
    headers: Mapping[str, str], body: bytes, failure: Mapping[str, str]
) -> tuple[dict[str, str], bytes]:
    """Return an event's headers and body for a dead-letter sink, with the `failure` attributes.

    Header names are in lower case. Headers that do not belong to the event are dropped. Raises InvalidEvent
    for an event that cannot be stored.
    """
    dead_letter = parse_http_event(headers.items(), body)
    event_headers = {
        name: value
        for name, value in headers.items()
        if name.startswith(PREFIX) or name in ("content-type", *TRACE)
    }
    if not dead_letter.structured:
        return {**event_headers, **{PREFIX + name: value for name, value in failure.items()}}, body
    return event_headers, with_failure(dead_letter, failure).body
