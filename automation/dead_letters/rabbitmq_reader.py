"""Reads a quorum queue in windows, and returns what was not removed.

AMQP cannot browse a queue: a message is delivered, and requeued unless it is acknowledged. Each requeue
increments the delivery count, so its limit is a million. A separate index would be faster, but could disagree
with the queue.

RabbitMQ loads all that a consumer may receive into memory, however slowly it is read, and `basic.get` takes
a round trip for each message. For each window, the reader therefore consumes again with a larger prefetch
count. It keeps its consumer tag, so RabbitMQ counts the earlier deliveries toward that limit.
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Final

from pamqp import commands

from automation.dead_letters.amqp_connection import AmqpConnection
from automation.dead_letters.stores import SelectedMessage, Visit
from automation.events.amqp_message import AmqpMessage

_WINDOW_BYTES: Final = 4 * 1024 * 1024
_MAX_WINDOW: Final = 100
"""Large messages may follow small ones, and then fill a whole window."""
_MAX_PREFETCH: Final = 65_535
"""AMQP's maximum, which exceeds the queue's capacity."""
_IDLE_SECONDS: Final = 2.0
"""After this time without a message, the rest is counted again, because some may have expired."""
_MAX_SORTED: Final = 4000
"""RabbitMQ searches all earlier deliveries for each message that is requeued out of turn."""
_CONSUMER_TAG: Final = "reader"

logger = logging.getLogger(__name__)


class QueueReader:
    """One pass through a queue. Its methods raise OSError."""

    def __init__(
        self, connection: AmqpConnection, queue: str, visitor: Callable[[AmqpMessage], Visit]
    ) -> None:
        self.selected: list[SelectedMessage] = []
        self._connection = connection
        self._queue = queue
        self._visitor = visitor
        self._stored_at: dict[int, float] = {}
        """The Unix time of each unacknowledged message, by delivery tag."""
        self._deleted_tags: list[int] = []
        self._consumed_count = self._window_end = self._remaining = self._largest_bytes = 0
        self._window_read = asyncio.Event()
        self._is_stopped = self._has_acknowledged = False

    async def read(self, seconds: float) -> bool:
        """Visit messages until the visitor stops or the time is over. Return whether all were visited."""
        clock = asyncio.get_running_loop().time
        deadline, window = clock() + seconds, 1
        await self._fetch_and_count()
        while self._remaining > 0 and not self._is_stopped and clock() < deadline:
            window = max(1, min(4 * window, _MAX_WINDOW, _WINDOW_BYTES // max(1, self._largest_bytes)))
            if not await self._read_window(min(window, self._remaining)):
                await self._fetch_and_count()
        is_complete = self._remaining <= 0 and not self._is_stopped
        self._is_stopped = True
        for tag in self._deleted_tags:
            self.acknowledge(tag)
        return is_complete

    def acknowledge(self, tag: int) -> None:
        """Remove a message from the queue."""
        self._connection.acknowledge(tag)
        del self._stored_at[tag]
        self._has_acknowledged = True

    async def close(self) -> None:
        """Requeue the other messages, and close the connection.

        RabbitMQ puts them behind those that earlier passes have requeued, so the pass after a partial one
        starts with other messages. A complete pass through a short queue restores the order. If they are
        returned all at once, or by closing the channel, their order is arbitrary.
        """
        self._is_stopped, times = True, self._stored_at
        try:
            if self._has_acknowledged:
                # RabbitMQ holds back acknowledgements while a queue is busy, and drops them if the channel
                # closes (rabbitmq-server#10327). These requests return only after the queue has caught up.
                await self._connection.consume(self._queue, 1, self._on_message, _CONSUMER_TAG)
                await self._connection.cancel_consumers()
            if len(times) > _MAX_SORTED:
                for tag in [*times][::-_MAX_WINDOW][::-1]:
                    self._connection.requeue_through(tag)
            else:
                for tag in sorted(times, key=times.__getitem__):
                    self._connection.reject(tag, requeue=True)
            await self._connection.call(commands.Channel.Close(200, "", 0, 0))
        finally:
            await self._connection.close()

    async def _fetch_and_count(self) -> None:
        """Unlike a declaration's count, this one includes what the previous pass is still requeuing."""
        fetched = await self._connection.get(self._queue)
        self._remaining = fetched.remaining if fetched else 0
        if fetched:
            self._visit(fetched.tag, fetched.message)

    async def _read_window(self, count: int) -> bool:
        """Return whether any message has arrived."""
        start = self._consumed_count
        self._window_end, self._largest_bytes = start + count, 0
        self._window_read.clear()
        prefetch = min(self._window_end, _MAX_PREFETCH)
        await self._connection.consume(self._queue, prefetch, self._on_message, _CONSUMER_TAG)
        with suppress(TimeoutError):
            await asyncio.wait_for(self._window_read.wait(), _IDLE_SECONDS)
        await self._connection.cancel_consumers()
        return self._consumed_count > start

    def _on_message(self, tag: int, message: AmqpMessage) -> None:
        self._visit(tag, message)
        self._consumed_count += 1
        self._remaining -= 1
        if self._consumed_count >= self._window_end:
            self._window_read.set()

    def _visit(self, tag: int, message: AmqpMessage) -> None:
        self._stored_at[tag] = message.timestamp.timestamp() if message.timestamp else 0
        self._largest_bytes = max(self._largest_bytes, len(message.body))
        try:
            visit = Visit.STOP if self._is_stopped else self._visitor(message)
        except Exception:  # One message must not hide the others.
            logger.exception("skipped a dead letter that cannot be read")
            return
        match visit:
            case Visit.HOLD:
                self.selected.append(SelectedMessage(message=message, receipt=tag))
            case Visit.MARK:
                self.selected.append(SelectedMessage(message=replace(message, body=b""), receipt=tag))
            case Visit.DELETE:
                self._deleted_tags.append(tag)
            case Visit.STOP:
                self._is_stopped = True
