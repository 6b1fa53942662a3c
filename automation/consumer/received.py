"""Unacknowledged messages, and the tasks that process them."""

import asyncio
import logging
from collections.abc import Coroutine, Mapping
from functools import partial
from typing import Any, NamedTuple

from automation.consumer import messages
from automation.consumer.outbox import Outbox
from automation.consumer.routes import Destination, Routes
from automation.dead_letters.amqp_connection import AmqpConnection
from automation.dead_letters.model import ROUTE_HEADER
from automation.events.amqp_message import AmqpMessage

logger = logging.getLogger(__name__)


class Received(NamedTuple):
    """An unacknowledged message. If its connection closes, RabbitMQ redelivers it."""

    connection: AmqpConnection
    queue: str
    tag: int
    message: AmqpMessage

    async def read_attributes(self, outbox: Outbox) -> dict[str, str]:
        """Return the attributes of the event, whose body may be large."""
        return await outbox.parse(
            messages.parsing_cost(self.message), messages.event_attributes, self.message
        )

    def find_destinations(self, routes: Routes, attributes: Mapping[str, str]) -> list[Destination]:
        """Return the receivers that have not got the event yet."""
        only_route = self.message.headers.get(ROUTE_HEADER)
        return [each for each in routes.destinations(attributes) if only_route in (None, each.route)]


class MessageTasks:
    """Settles each message when its work ends. Use it from one event loop only."""

    def __init__(self) -> None:
        self.running: set[asyncio.Task[None]] = set()
        self.finished = 0
        """The number of messages that were settled."""

    def start(self, received: Received, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run the work for a message, and return its task."""
        task = asyncio.create_task(work)
        self.running.add(task)
        task.add_done_callback(partial(self._on_done, received.connection, received.tag))
        return task

    def settle(self, connection: AmqpConnection, tag: int, error: BaseException | None = None) -> None:
        """Acknowledge a message, or reject it after an unexpected error."""
        self.finished += 1
        if error:
            logger.error("moved an event to the dead-letter queue after an unexpected error", exc_info=error)
            connection.reject(tag, requeue=False)
        else:
            connection.acknowledge(tag)

    def _on_done(self, connection: AmqpConnection, tag: int, task: asyncio.Task[None]) -> None:
        self.running.discard(task)
        if not task.cancelled():
            self.settle(connection, tag, task.exception())
