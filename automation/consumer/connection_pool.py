"""Connections to RabbitMQ that open on first use, and again after an error."""

import asyncio
from typing import Any

from automation.dead_letters.amqp_connection import AmqpConnection
from automation.events.amqp_message import AmqpMessage
from components.manifests.amqp_variables import Server


class ConnectionPool:
    """Opens up to `size` connections, as they are needed. Use it from one event loop only."""

    def __init__(self, server: Server, size: int) -> None:
        self._server = server
        self._size = size
        self._connections: list[AmqpConnection] = []
        self._opening: asyncio.Task[AmqpConnection] | None = None

    @property
    def alarm(self) -> str:
        """RabbitMQ's reason for blocking publishers, or ""."""
        return next((each.alarm for each in self._connections if each.alarm and not each.closed.done()), "")

    async def select(self) -> AmqpConnection:
        """Return the least busy connection. Raises OSError."""
        self._connections = [connection for connection in self._connections if not connection.closed.done()]
        best = min(self._connections, key=lambda connection: connection.calls_in_progress, default=None)
        is_opening = self._opening is not None and not self._opening.done()
        if best and (is_opening or not best.calls_in_progress or len(self._connections) >= self._size):
            return best
        # Callers share one attempt. With a lock, each would wait for the timeouts of all before it.
        if self._opening is None or not is_opening:
            self._opening = asyncio.create_task(self._open())
        return await asyncio.shield(self._opening)

    async def publish(self, message: AmqpMessage, exchange: str, **options: Any) -> None:
        """Return once a quorum of nodes has the message. Raises QueueFull, OSError or ValueError."""
        await (await self.select()).publish(message, exchange, **options)

    async def close(self) -> None:
        """Close the connections."""
        if self._opening:
            self._opening.cancel()
        await asyncio.gather(*(connection.close() for connection in self._connections))

    async def _open(self) -> AmqpConnection:
        connection = await AmqpConnection.open(self._server)
        self._connections.append(connection)
        return connection
