"""Connections for reading and managing backlog queues."""

import asyncio
from typing import Final

from automation.consumer.amqp_connection import AmqpConnection
from automation.dead_letters.rabbitmq_connections import Server

_CONNECTIONS: Final = 4
"""RabbitMQ processes a connection's requests one at a time, and each read waits for its disk."""


class ConnectionPool:
    """Opens connections as they are needed. Use it from one event loop only."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._connections: list[AmqpConnection] = []
        self._opening: asyncio.Task[AmqpConnection] | None = None

    async def select(self) -> AmqpConnection:
        """Return the least busy connection. Raises OSError."""
        self._connections = [connection for connection in self._connections if not connection.closed.done()]
        best = min(self._connections, key=lambda connection: connection.calls_in_progress, default=None)
        is_opening = self._opening is not None and not self._opening.done()
        if best and (is_opening or not best.calls_in_progress or len(self._connections) >= _CONNECTIONS):
            return best
        if self._opening is None or not is_opening:
            self._opening = asyncio.create_task(self._open())
        return await asyncio.shield(self._opening)

    async def close(self) -> None:
        """Close the connections."""
        if self._opening:
            self._opening.cancel()
        await asyncio.gather(*(connection.close() for connection in self._connections))

    async def _open(self) -> AmqpConnection:
        connection = await AmqpConnection.open(self._server)
        self._connections.append(connection)
        return connection
