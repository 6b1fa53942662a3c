"""Publishes events to RabbitMQ."""

import asyncio
from typing import Any

from automation.consumer.amqp_connection import AmqpConnection, QueueFull
from automation.consumer.messages import to_amqp_message
from automation.dead_letters.model import DeadLetter, Message
from automation.dead_letters.rabbitmq import Server
from automation.errors import DependencyUnavailable, InvalidEvent
from kn_common.state_storage.system import REAL, System


class Publisher:
    """Publishes over a connection that opens on first use, and reopens after an error.

    Deliveries use another connection, because RabbitMQ throttles a connection that publishes too fast, and
    that would delay their acknowledgements. Use it from one event loop only.
    """

    def __init__(self, server: Server) -> None:
        self._server = server
        self._connection: AmqpConnection | None = None
        self._connecting: asyncio.Task[AmqpConnection] | None = None

    async def publish(self, message: Message, exchange: str, **options: Any) -> None:
        """Return once a quorum of nodes has the message. Raises QueueFull, OSError or ValueError."""
        connection = self._connection
        if connection is None or connection.closed.done():
            # Callers share one attempt. With a lock, each would wait for the timeouts of all before it.
            if self._connecting is None or self._connecting.done():
                self._connecting = asyncio.create_task(self._connect())
            connection = await asyncio.shield(self._connecting)
        await connection.publish(message, exchange, **options)

    async def _connect(self) -> AmqpConnection:
        self._connection = await AmqpConnection.open(self._server)
        return self._connection

    async def close(self) -> None:
        """Close the connection."""
        if self._connecting:
            self._connecting.cancel()
        if self._connection:
            await self._connection.close()


class Ingress:
    """Publishes events that arrive over HTTP to a topic exchange, with their type as routing key."""

    def __init__(self, publisher: Publisher, exchange: str, system: System = REAL) -> None:
        self._system = system
        self._publisher = publisher
        self._exchange = exchange

    async def publish(self, event: DeadLetter) -> None:
        """Return once the event is stored, or no queue accepts its type. Raises PlatformError."""
        try:
            await self._publisher.publish(to_amqp_message(event, self._system.now()), self._exchange)
        except (QueueFull, OSError) as error:
            raise DependencyUnavailable("RabbitMQ did not accept the event; resend it") from error
        except ValueError as error:
            raise InvalidEvent(f"RabbitMQ cannot store the event: {error}") from error
