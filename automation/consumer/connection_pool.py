"""Connections for reading and managing backlog queues."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Final

from automation.consumer.amqp_connection import AmqpConnection
from automation.dead_letters.rabbitmq import Server

_CONNECTIONS: Final = 4
"""RabbitMQ processes a connection's requests one at a time, and each read waits for its disk."""


class ConnectionPool:
    """Opens connections as they are needed. Use it from one event loop only."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._slots = asyncio.Semaphore(_CONNECTIONS)
        self._idle: list[AmqpConnection] = []

    @contextlib.asynccontextmanager
    async def borrow(self) -> AsyncIterator[AmqpConnection]:
        """Lend a connection for requests. Its messages can be acknowledged afterwards. Raises OSError."""
        async with self._slots:
            self._idle = [connection for connection in self._idle if not connection.closed.done()]
            connection = self._idle.pop() if self._idle else await AmqpConnection.open(self._server)
            try:
                yield connection
            finally:
                self._idle.append(connection)

    async def close(self) -> None:
        """Close the connections that are not lent."""
        await asyncio.gather(*(connection.close() for connection in self._idle))
