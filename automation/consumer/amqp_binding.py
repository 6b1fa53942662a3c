"""Converts CloudEvents between AMQP and HTTP: messages to requests, and replies to messages. Pure.

Attributes may have any of three prefixes: `cloudEvents:` and `cloudEvents_` of the CloudEvents AMQP binding
1.0.2, and `ce-` of eventing-rabbitmq. Structured events and batches are sent unchanged.
"""

import datetime
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import quote

from automation.dead_letters.letters import Letter, Message, inside
from automation.dead_letters.rabbitmq import FAILURES, Link, amqp
from automation.errors import DependencyUnavailable
from automation.events.field_readers import header_attributes
from automation.events.http_binding import PREFIX, TRACE, UNQUOTED, is_structured

PREFIXES: Final = ("cloudEvents:", "cloudEvents_", PREFIX)
_DATA_TYPE: Final = "datacontenttype"
_FORWARDED: Final = frozenset((*TRACE, "x-correlation-id"))


def request(message: Message) -> dict[str, str]:
    """Return the HTTP headers that deliver a message; the body stays that of the message."""
    content_type = _content_type(message)
    headers = {"content-type": quote(content_type, safe=UNQUOTED + ' "')} if content_type else {}
    for name, value in message.headers.items():
        attribute = _attribute(name)
        if attribute == _DATA_TYPE:
            continue
        if attribute:
            headers[PREFIX + attribute] = quote(_text(value), safe=UNQUOTED)
        elif name.lower() in _FORWARDED:
            headers[name.lower()] = quote(_text(value), safe=UNQUOTED)
    return headers


def attributes(message: Message) -> dict[str, str]:
    """Return the attributes of the event in a message; empty if it is no event."""
    if is_structured(_content_type(message)):
        return inside(message.body)
    found = {_attribute(name): _text(value) for name, value in message.headers.items()}
    return {name: value for name, value in found.items() if name}


def published(letter: Letter, now: datetime.datetime) -> Message:
    """Return the message to publish for an event that came over HTTP."""
    beside = {} if letter.structured else dict(letter.attributes)
    trace: dict[str, Any] = {name: beside.pop(name) for name in TRACE if name in beside}
    return Message(
        routing_key=letter.attributes["type"],
        message_id=None,
        content_type=letter.content_type or None,
        headers={**{PREFIX + name: value for name, value in beside.items()}, **trace},
        body=letter.body,
        timestamp=now,
    )


def reply(headers: Mapping[str, str], body: bytes, now: datetime.datetime) -> Message | None:
    """Return the message to publish for an HTTP response; None if it is no event.

    Header names are in lower case.
    """
    if "ce-specversion" not in headers or not headers.get("ce-type"):
        return None
    return Message(
        routing_key=headers["ce-type"],
        message_id=None,
        content_type=headers.get("content-type"),
        headers={PREFIX + name: value for name, value in header_attributes(headers).items()},
        body=body,
        timestamp=now,
    )


def _content_type(message: Message) -> str:
    """Return the content type: the header's, which Knative's source reads, else that of the AMQP property."""
    named = {_attribute(name) or name.lower(): _text(value) for name, value in message.headers.items()}
    said = message.content_type or ""
    if is_structured(said):
        return said
    return named.get("content-type") or named.get(_DATA_TYPE) or said


def _attribute(name: str) -> str:
    return next((name.removeprefix(prefix).lower() for prefix in PREFIXES if name.startswith(prefix)), "")


def _text(value: Any) -> str:
    """Return a value as text in the format of CloudEvents."""
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, bytes | bytearray):
        return bytes(value).decode("utf-8", "replace")
    if isinstance(value, datetime.datetime):
        return (value if value.tzinfo else value.replace(tzinfo=datetime.UTC)).isoformat()
    return str(value)


# Publishes events that come over HTTP to RabbitMQ, as a Broker's ingress does.


class Ingress:
    """Publishes events to a topic exchange, with their type as routing key. For one event loop."""

    def __init__(self, link: Link, exchange: str) -> None:
        self._link = link
        self._exchange = exchange

    async def take(self, event: Letter) -> None:
        """Return once the event is stored, or no queue accepts its type. Raises DependencyUnavailable."""
        message = published(event, datetime.datetime.now(datetime.UTC))
        key = message.routing_key.encode()[:255].decode(errors="ignore")
        try:
            await self._link.publish(amqp(message), self._exchange, key, mandatory=False)
        except FAILURES as error:
            await self._link.drop()
            raise DependencyUnavailable("RabbitMQ did not take the event; send it again") from error

    async def close(self) -> None:
        """Close the connection."""
        await self._link.drop()
