"""Publishes events to RabbitMQ."""

import asyncio
from typing import Any

from automation.consumer.amqp_connection import AmqpConnection
from automation.dead_letters.rabbitmq_connections import Server
from automation.events.amqp_message import AmqpMessage


class Publisher:
    """Publishes over a connection that opens on first use, and reopens after an error.

    Deliveries use another connection, because RabbitMQ throttles a connection that publishes too fast, and
    that would delay their acknowledgements. Use it from one event loop only.
    """

    def __init__(self, server: Server) -> None:
        self._server = server
        self._connection: AmqpConnection | None = None
        self._connecting: asyncio.Task[AmqpConnection] | None = None

    @property
    def alarm(self) -> str:
        """RabbitMQ's reason for blocking publishers, or ""."""
        connection = self._connection
        return connection.alarm if connection and not connection.closed.done() else ""

    async def publish(self, message: AmqpMessage, exchange: str, **options: Any) -> None:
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
