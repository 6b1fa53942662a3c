"""An event as RabbitMQ carries it."""

import datetime
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from automation.events.http_binding import PREFIX

BINDING_PREFIXES: Final = ("cloudEvents:", "cloudEvents_")
"""Attribute prefixes of the CloudEvents AMQP binding 1.0.2. eventing-rabbitmq uses `ce-` instead."""


@dataclass(frozen=True, kw_only=True)
class AmqpMessage:
    """An event as an AMQP message."""

    routing_key: str
    message_id: str | None
    """The event ID, or None if it is not set or is too long for AMQP."""
    content_type: str | None
    headers: Mapping[str, Any]
    body: bytes
    timestamp: datetime.datetime | None
    """When the message was stored, or None if that is unknown."""

    @property
    def binary_attributes(self) -> dict[str, Any]:
        """The attributes of an event in binary mode."""
        names = (name for name in self.headers if name.startswith(PREFIX))
        return {name.removeprefix(PREFIX): self.headers[name] for name in names}


def with_knative_binding(message: AmqpMessage) -> AmqpMessage:
    """Return a message with `ce-` as the prefix of all attributes.

    A message that RabbitMQ has dead-lettered still has its publisher's, which may be the AMQP binding's.
    """

    def rename(name: str) -> str:
        prefix = next(filter(name.startswith, BINDING_PREFIXES), "")
        return PREFIX + name.removeprefix(prefix).lower() if prefix else name

    return replace(message, headers={rename(name): value for name, value in message.headers.items()})
