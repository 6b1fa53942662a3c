"""Stores, reads and removes dead letters in RabbitMQ.

Dead letters are stored with publisher confirms. The connection's user has no other permissions. One
connection and one channel are opened on first use, and again after an error. Credentials are read from
their files for each connection, so that they can be rotated. Each session that scans a queue has its own
connections.

Other consumers do not see delivered messages. An exclusive queue is the lock that admits one process at a
time, and RabbitMQ deletes it with its owner's connection. Without the lock, two processes would each see
some of the dead letters, but none would be lost.
"""

import asyncio
import gc
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Final

import aio_pika
import aiormq.abc
from aio_pika.abc import AbstractChannel, AbstractConnection
from aio_pika.exceptions import DeliveryError, PublishError
from aiormq.exceptions import ChannelLockedResource, ChannelNotFoundEntity

from automation.dead_letters import amqp_decoding
from automation.dead_letters.amqp_connection import AmqpConnection
from automation.dead_letters.rabbitmq_connections import (
    AMQP_ERRORS,
    CONFIRM_TIMEOUT_SECONDS,
    ReconnectingConnection,
    connect,
    open_channel,
    open_query_channel,
)
from automation.dead_letters.rabbitmq_reader import QueueReader
from automation.dead_letters.stores import (
    DeadLetterQueue,
    DeadLetterQueueFull,
    DeadLetterStoreUnavailable,
    QueueInUse,
    QueueSession,
    ReplayRejected,
    ReplayTarget,
    ReplayTargetFull,
    SelectedMessage,
    Visit,
)
from automation.events.amqp_message import AmqpMessage
from automation.events.broker_escapes import escape_message
from automation.events.size_limits import MAX_MESSAGE_BYTES
from components.manifests.amqp_variables import QueueVariables, Server
from components.manifests.rabbitmq_topology import ORDERED_EVENTS, shares_exchange

LOCK_SUFFIX: Final = ".desk"
"""Suffix that is appended to the exchange name to form the name of the lock."""
LOCK_SECONDS: Final = 8.0
"""Maximum wait for the lock."""
SCAN_TIMEOUT_SECONDS: Final = 20.0
"""Time for the lock and the scan of a queue. The control plane waits 28 seconds for the response."""
BACKGROUND_SCAN_SECONDS: Final = 90.0
"""The same if no user waits. Counts, replays and deletions must get through a full queue on a slow node."""
_RETRY_SECONDS: Final = 0.2
_TURN_SECONDS: Final = 2.5 * _RETRY_SECONDS
"""A session that takes longer leaves the lock to the waiters for this long."""
_MAX_PROPERTIES_BYTES: Final = 128 * 1024 - 20
"""The properties must fit in one frame, after the frame's and the header's own fields."""


@dataclass(frozen=True, kw_only=True)
class RabbitmqSettings(QueueVariables):
    """RabbitMQ server, and its exchanges and queues for dead letters."""

    server: Server


class RabbitmqDeadLetterStore:
    """See DeadLetterStore. Use it from one event loop only."""

    def __init__(self, settings: RabbitmqSettings) -> None:
        self._settings = settings
        self._connection = ReconnectingConnection(settings.server)
        self._shares_connection = ReconnectingConnection(settings.server)
        """An error closes a connection. During an upgrade, announcements can lack their permission."""

    async def put(self, message: AmqpMessage) -> None:
        """Publish, and return when a quorum of nodes has the message."""
        async with self._translate_errors():
            exchange = self._settings.exchange
            await self._connection.publish(
                to_pika_message(message), exchange, message.routing_key, mandatory=True
            )

    async def publish(self, event: AmqpMessage) -> None:
        if not self._settings.internal_queue:
            event = escape_message(event)
        async with self._translate_errors("events"):
            exchange = self._settings.target_exchange
            await self._connection.publish(
                to_pika_message(event), exchange, event.routing_key, mandatory=True
            )

    async def announce_shares(self, body: bytes) -> None:
        if not self._settings.internal_queue:
            return
        exchange = shares_exchange(self._settings.target_queue)
        try:
            async with asyncio.timeout(CONFIRM_TIMEOUT_SECONDS):
                await self._shares_connection.publish(aio_pika.Message(body), exchange, "", mandatory=False)
        except DeliveryError:
            pass  # The queue of a consumer on a lost node rejects it. The other consumers have it.
        except AMQP_ERRORS as error:
            await self._shares_connection.disconnect()
            if not isinstance(error, ChannelNotFoundEntity):  # The first consumer creates the exchange.
                raise DeadLetterStoreUnavailable(f"cannot publish to the exchange {exchange}") from error

    async def depth(self) -> int:
        return await self._message_count(self._settings.queue)

    async def _message_count(self, name: str) -> int:
        async with self._translate_errors(), asyncio.timeout(CONFIRM_TIMEOUT_SECONDS):
            queue = await self._connection.query(lambda channel: channel.queue_declare(name, passive=True))
            return queue.message_count or 0

    async def poison_depth(self) -> int:
        return await self._message_count(self._settings.poison_queue)

    async def backlog_depth(self, queue: str) -> int:
        async with self._translate_errors(), asyncio.timeout(CONFIRM_TIMEOUT_SECONDS):
            return (await self._connection.query(lambda channel: _inspect(channel, queue))).waiting

    async def check(self) -> None:
        """Check that RabbitMQ responds and has the exchange and the queue."""
        await self.depth()
        async with self._translate_errors(), asyncio.timeout(CONFIRM_TIMEOUT_SECONDS):
            exchange = self._settings.exchange
            await self._connection.query(lambda channel: channel.exchange_declare(exchange, passive=True))

    async def close(self) -> None:
        await self._connection.disconnect()
        await self._shares_connection.disconnect()

    @asynccontextmanager
    async def _translate_errors(self, queue: str = "dead-letter") -> AsyncIterator[None]:
        """Convert the client's errors. After a connection error, the next call reconnects."""
        try:
            yield
        except PublishError as error:
            raise DeadLetterStoreUnavailable(f"no {queue} queue is bound in RabbitMQ") from error
        except DeliveryError as error:
            raise DeadLetterQueueFull(f"the {queue} queue in RabbitMQ is full") from error
        except AMQP_ERRORS as error:
            await self._connection.disconnect()
            raise DeadLetterStoreUnavailable("RabbitMQ request failed") from error


async def _inspect(channel: aiormq.abc.AbstractChannel, name: str) -> ReplayTarget:
    """Return a queue's counts without a delivery. A missing queue has none, and closes the channel."""
    try:
        result = await channel.queue_declare(name, passive=True)
    except ChannelNotFoundEntity:
        return ReplayTarget(waiting=0, takers=0)
    return ReplayTarget(waiting=result.message_count or 0, takers=result.consumer_count or 0)


def to_pika_message(message: AmqpMessage) -> aio_pika.Message:
    """Convert a message to aio-pika's type."""
    return aio_pika.Message(
        message.body,
        headers=dict(message.headers),
        content_type=message.content_type,
        message_id=message.message_id,
        timestamp=message.timestamp,
        delivery_mode=aio_pika.DeliveryMode.PERSISTENT,
    )


def _require_publishable(message: AmqpMessage) -> None:
    """Raise ReplayRejected for a message that would close the connection, and so end all other replays."""
    try:
        properties = to_pika_message(message).properties.marshal()
    except (TypeError, ValueError, ArithmeticError, RecursionError, struct.error) as error:
        raise ReplayRejected(
            f"its properties cannot be encoded ({error}); inspect it, then purge it"
        ) from None
    if len(message.body) > MAX_MESSAGE_BYTES or len(properties) > _MAX_PROPERTIES_BYTES:
        raise ReplayRejected("it is too large for RabbitMQ; inspect it, then purge it")


class RabbitmqSessions:
    """See QueueSessions."""

    def __init__(self, settings: RabbitmqSettings, scan_seconds: float = SCAN_TIMEOUT_SECONDS) -> None:
        self._settings = settings
        self._scan_seconds = scan_seconds
        self._next_turn_at = 0.0
        """Waiters poll for the lock, so a caller that asks again at once would keep them out."""
        amqp_decoding.install()

    @asynccontextmanager
    async def open(self, place: DeadLetterQueue) -> AsyncIterator[QueueSession]:
        queue = self._settings.poison_queue if place is DeadLetterQueue.POISON else self._settings.queue
        clock = asyncio.get_running_loop().time
        deadline = clock() + self._scan_seconds
        await asyncio.sleep(max(0, self._next_turn_at - clock()))
        try:
            connection = await connect(self._settings.server)
        except AMQP_ERRORS as error:
            raise DeadLetterStoreUnavailable("RabbitMQ is unreachable") from error
        try:
            await self._lock(connection)
            locked_at = clock()
            session = RabbitmqSession(connection, self._settings, queue, deadline - locked_at)
            try:
                yield session
            finally:
                await session.requeue_remaining()
            if clock() - locked_at > _TURN_SECONDS:
                self._next_turn_at = clock() + _TURN_SECONDS
        except AMQP_ERRORS as error:
            raise DeadLetterStoreUnavailable(
                "RabbitMQ request failed; unacknowledged dead letters were requeued"
            ) from error
        finally:
            await connection.close()
            # A closed connection is a reference cycle that holds messages. Python schedules its collections
            # by the number of objects, not by their size, so several sessions' messages would pile up.
            asyncio.get_running_loop().call_soon(gc.collect)

    async def _lock(self, connection: AbstractConnection) -> None:
        deadline = asyncio.get_running_loop().time() + LOCK_SECONDS
        while True:
            channel = await open_channel(connection)
            try:
                await channel.declare_queue(
                    self._settings.exchange + LOCK_SUFFIX, exclusive=True, timeout=CONFIRM_TIMEOUT_SECONDS
                )
                return
            except ChannelLockedResource:
                if asyncio.get_running_loop().time() > deadline:
                    raise QueueInUse(
                        "the dead-letter queue is locked by another request; retry later"
                    ) from None
            await asyncio.sleep(_RETRY_SECONDS)


class RabbitmqSession:
    """See QueueSession."""

    def __init__(
        self, connection: AbstractConnection, settings: RabbitmqSettings, queue: str, scan_seconds: float
    ) -> None:
        self._scan_seconds = scan_seconds
        self._connection = connection
        self._settings = settings
        self._queue = queue
        self._reader: QueueReader | None = None
        self._publish_channel: AbstractChannel | None = None
        self._query_channel: aiormq.abc.AbstractChannel | None = None
        self._opening = asyncio.Lock()

    async def scan(self, visitor: Callable[[AmqpMessage], Visit]) -> tuple[list[SelectedMessage], bool]:
        connection = await AmqpConnection.open(self._settings.server, amqp_decoding.decode_dead_letter)
        self._reader = QueueReader(connection, self._queue, visitor)
        is_complete = await self._reader.read(self._scan_seconds)
        return self._reader.selected, is_complete

    async def target(self) -> ReplayTarget:
        """See QueueSession."""
        queue = self._settings.internal_queue or self._settings.target_queue
        if self._query_channel is None or self._query_channel.is_closed:
            self._query_channel = await open_query_channel(self._connection)
        return await _inspect(self._query_channel, queue)

    async def replay(self, selected: SelectedMessage, message: AmqpMessage) -> None:
        """Publish an event, and acknowledge its dead letter once RabbitMQ has confirmed it."""
        # The sink has decoded the attributes. What RabbitMQ has dead-lettered is as it was published.
        if not self._settings.internal_queue and "x-death" not in selected.message.headers:
            message = escape_message(message)
        _require_publishable(message)
        async with self._opening:
            if self._publish_channel is None:
                self._publish_channel = await open_channel(
                    self._connection, publisher_confirms=True, on_return_raises=True
                )
        name, key = self._settings.target_exchange, message.routing_key
        if self._settings.internal_queue:
            name, key = "", self._settings.internal_queue
        exchange = await self._publish_channel.get_exchange(name, ensure=False)
        try:
            await exchange.publish(
                to_pika_message(message), key, mandatory=True, timeout=CONFIRM_TIMEOUT_SECONDS
            )
        except PublishError:
            raise ReplayRejected(f"no queue is bound to event type {message.routing_key[:128]!a}") from None
        except DeliveryError:
            raise ReplayTargetFull("the target queue is full") from None
        await self.delete(selected)

    async def delete(self, selected: SelectedMessage) -> None:
        """Acknowledge a dead letter."""
        assert self._reader, "only a scan selects dead letters"
        self._reader.acknowledge(selected.receipt)

    async def purge_backlog(self, queue: str) -> int:
        """See QueueSession. The consumer deletes a function's queue when it is no longer needed."""
        with suppress(ChannelNotFoundEntity):
            async with await open_channel(self._connection) as channel:
                if ORDERED_EVENTS in queue:  # A purge would leave the event that the consumer holds.
                    deleted = await channel.queue_delete(queue, timeout=SCAN_TIMEOUT_SECONDS)
                    return deleted.message_count or 0
                backlog = await channel.get_queue(queue, ensure=False)
                return (await backlog.purge(timeout=SCAN_TIMEOUT_SECONDS)).message_count or 0
        return 0

    async def requeue_remaining(self) -> None:
        """Requeue the dead letters that were not removed."""
        if self._reader:
            await self._reader.close()
