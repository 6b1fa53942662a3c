"""RabbitMQ connections, and the dead-letter queue in RabbitMQ."""

import asyncio
import datetime
import ssl
import struct
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final, TypeVar
from urllib.parse import quote, urlsplit

import aio_pika
import aiormq.abc
from aio_pika.abc import AbstractChannel, AbstractConnection
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError, DeliveryError, PublishError
from aiormq.exceptions import ChannelLockedResource, ChannelNotFoundEntity

from automation.dead_letters import amqp_decoding
from automation.dead_letters.model import (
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
    last_death,
)
from automation.events.amqp_message import AmqpMessage
from automation.events.size_limits import MAX_MESSAGE_BYTES
from kn_common.tls import create_client_context

# Connections to RabbitMQ over AMQP, for adapters.

_Result = TypeVar("_Result")

CONNECT_SECONDS: Final = 5.0
CONFIRM_TIMEOUT_SECONDS: Final = 5.0
"""Timeout for a publisher confirm, which arrives once a quorum of nodes has stored the message."""

HEARTBEAT_SECONDS: Final = 10
"""A dead connection is closed after three missed heartbeats. RabbitMQ's default interval is 60 seconds."""

AMQP_ERRORS: Final = (AMQPError, ChannelInvalidStateError, OSError, TimeoutError)
"""Errors that the client raises when RabbitMQ or the connection fails."""


@dataclass(frozen=True, kw_only=True)
class Server:
    """Address and credentials of RabbitMQ."""

    url: str
    """An amqp:// or amqps:// URL with host and port, and without credentials."""
    username_file: Path
    password_file: Path
    ca_file: Path | None = None
    """CA certificates for verifying RabbitMQ's certificate. None means the system's CAs."""
    certificate_file: Path | None = None
    """Client certificate, with its key in `key_file`. None means password authentication only."""
    key_file: Path | None = None


async def connect(server: Server) -> AbstractConnection:
    """Return a new connection. Raises one of AMQP_ERRORS.

    Credentials and certificates are read each time, because they may be rotated.
    """
    return await aio_pika.connect(
        _connection_url(server), timeout=CONNECT_SECONDS, ssl_context=ssl_context(server)
    )


async def open_channel(
    connection: AbstractConnection, *, publisher_confirms: bool = False, on_return_raises: bool = False
) -> AbstractChannel:
    """Return a new channel. Raises one of AMQP_ERRORS."""
    try:
        return await connection.channel(
            publisher_confirms=publisher_confirms, on_return_raises=on_return_raises
        )
    except RuntimeError as error:
        # The client raises only a RuntimeError if RabbitMQ has closed the connection.
        raise ConnectionError("RabbitMQ closed the connection") from error


class ReconnectingConnection:
    """A connection that opens on first use and reopens after an error.

    Use it from one event loop only.
    """

    def __init__(self, server: Server) -> None:
        self._server = server
        self._connection: AbstractConnection | None = None
        self._publish_channel: AbstractChannel | None = None
        self._connect_lock = asyncio.Lock()

    async def publish(
        self, message: aio_pika.Message, exchange: str, routing_key: str, *, mandatory: bool
    ) -> None:
        """Publish a message, and return once a quorum of nodes has it.

        Raises one of AMQP_ERRORS, after which the caller must call `disconnect`. If RabbitMQ has closed an
        existing connection unnoticed, the message is published on a new one.
        """
        await self._with_reconnect(
            partial(self._publish, message, exchange, routing_key, mandatory=mandatory)
        )

    async def channel(self) -> AbstractChannel:
        """Return a new channel. Raises one of AMQP_ERRORS, after which `disconnect` must be called."""
        return await self._with_reconnect(self._open_channel)

    async def _open_channel(self) -> AbstractChannel:
        return await open_channel(await self.ensure_connected())

    async def _with_reconnect(self, request: Callable[[], Awaitable[_Result]]) -> _Result:
        """Send a request. Retry it once on a new connection if the existing one was closed."""
        is_reused = self._connection is not None
        try:
            return await request()
        except (DeliveryError, TimeoutError):
            raise
        except AMQP_ERRORS:
            if not is_reused:
                raise
            await self.disconnect()
            return await request()

    async def _publish(
        self, message: aio_pika.Message, exchange: str, routing_key: str, *, mandatory: bool
    ) -> None:
        channel = await self._ensure_publish_channel()
        target = await channel.get_exchange(exchange, ensure=False)
        await target.publish(message, routing_key, mandatory=mandatory, timeout=CONFIRM_TIMEOUT_SECONDS)

    async def ensure_connected(self) -> AbstractConnection:
        """Return the connection, and open it if necessary. Raises one of AMQP_ERRORS."""
        async with self._connect_lock:
            # `is_closed` is True only for connections that this side has closed.
            if self._connection is None or not self._connection.connected.is_set():
                self._publish_channel = None
                self._connection = await connect(self._server)
            return self._connection

    async def disconnect(self) -> None:
        """Close the connection. The next call opens a new one."""
        connection, self._connection, self._publish_channel = self._connection, None, None
        if connection is not None:
            with suppress(*AMQP_ERRORS):  # the connection is not used again
                async with asyncio.timeout(CONNECT_SECONDS):
                    await connection.close()

    async def _ensure_publish_channel(self) -> AbstractChannel:
        connection = await self.ensure_connected()
        async with self._connect_lock:
            if self._publish_channel is None or self._publish_channel.is_closed:
                self._publish_channel = await open_channel(
                    connection, publisher_confirms=True, on_return_raises=True
                )
            return self._publish_channel


def read_credentials(server: Server) -> tuple[str, str]:
    """Return the current user name and password. Raises OSError."""
    return server.username_file.read_text().strip(), server.password_file.read_text().strip()


def _connection_url(server: Server) -> str:
    user, password = (quote(text, safe="") for text in read_credentials(server))
    parts = urlsplit(server.url)
    address = parts._replace(
        netloc=f"{user}:{password}@{parts.netloc}", query=f"heartbeat={HEARTBEAT_SECONDS}"
    )
    return address.geturl()


def ssl_context(server: Server) -> ssl.SSLContext | None:
    """Return the TLS settings for a new connection, or None without TLS. Raises OSError."""
    if not server.url.startswith("amqps:"):
        return None
    context = create_client_context(server.ca_file)
    if server.certificate_file:
        context.load_cert_chain(server.certificate_file, server.key_file)
    return context


# Stores, reads and removes dead letters in RabbitMQ.
#
# Dead letters are stored with publisher confirms. The connection's user has no other permissions. One
# connection and one channel are opened on first use, and again after an error. Credentials are read from
# their files for each connection, so that they can be rotated. Each session that scans a queue has its own
# connection.
#
# AMQP cannot browse a queue: a message is delivered, and requeued unless it is acknowledged. Messages of a
# quorum queue keep their order if they are requeued one by one. After a connection closes, or after one
# `nack` for all, they return in any order. Each requeue increments the delivery count, so its limit is a
# million.
#
# Other consumers do not see delivered messages. An exclusive queue is the lock that admits one process at a
# time, and RabbitMQ deletes it with its owner's connection. Without the lock, two processes would each see
# some of the dead letters, but none would be lost.
#
# One consumer with the maximum prefetch reads 20,000 dead letters of 2 KB in 1.8 seconds. `basic.get` took 17
# seconds for 10,000. A separate index would be faster still, but could disagree with the queue.

LOCK_SUFFIX: Final = ".desk"
"""Suffix that is appended to the exchange name to form the name of the lock."""
LOCK_SECONDS: Final = 8.0
"""Maximum wait for the lock."""
SCAN_TIMEOUT_SECONDS: Final = 15.0
"""Timeout for scanning a queue. It is enough for tens of thousands of dead letters."""
IDLE_TIMEOUT_SECONDS: Final = 2.0
"""Time to wait for the next message before assuming that no more will arrive."""
_MAX_PREFETCH: Final = 65_535
"""Prefetch count. This is AMQP's maximum, and exceeds the queue's capacity."""
_RETRY_SECONDS: Final = 0.2
_MAX_PROPERTIES_BYTES: Final = 128 * 1024 - 20
"""The properties must fit in one frame, after the frame's and the header's own fields."""


@dataclass(frozen=True, kw_only=True)
class RabbitmqSettings:
    """RabbitMQ server, and its exchanges and queues for dead letters."""

    server: Server
    exchange: str
    """Topic exchange for dead letters."""
    queue: str
    """Queue of waiting dead letters."""
    poison_queue: str
    """Queue of dead letters that failed again after too many replays."""
    target_exchange: str
    """Topic exchange for replayed events."""
    target_queue: str
    """Queue of replayed events. Only its length and consumer count are read."""
    internal_queue: str = ""
    """The consumer's queue without a length limit. While it is consumed, it replaces both targets."""


class RabbitmqDeadLetterStore:
    """See DeadLetterStore. Use it from one event loop only."""

    def __init__(self, settings: RabbitmqSettings) -> None:
        self._settings = settings
        self._connection = ReconnectingConnection(settings.server)

    async def put(self, message: AmqpMessage) -> None:
        """Publish, and return when a quorum of nodes has the message."""
        async with self._translate_errors():
            exchange = self._settings.exchange
            await self._connection.publish(
                to_pika_message(message), exchange, message.routing_key, mandatory=True
            )

    async def depth(self) -> int:
        return await self._message_count(self._settings.queue)

    async def _message_count(self, name: str) -> int:
        async with (
            self._translate_errors(),
            asyncio.timeout(CONFIRM_TIMEOUT_SECONDS),
            await self._connection.channel() as channel,
        ):
            queue = await channel.get_queue(name, ensure=True)
            return queue.declaration_result.message_count or 0

    async def poison_depth(self) -> int:
        return await self._message_count(self._settings.poison_queue)

    async def backlog_depth(self, queue: str) -> int:
        async with (
            self._translate_errors(),
            asyncio.timeout(CONFIRM_TIMEOUT_SECONDS),
            await self._connection.channel() as channel,
        ):
            return (await _inspect(channel, queue)).waiting

    async def check(self) -> None:
        """Check that RabbitMQ responds and has the exchange and the queue."""
        await self.depth()
        async with (
            self._translate_errors(),
            asyncio.timeout(CONFIRM_TIMEOUT_SECONDS),
            await self._connection.channel() as channel,
        ):
            await channel.get_exchange(self._settings.exchange, ensure=True)

    async def close(self) -> None:
        await self._connection.disconnect()

    @asynccontextmanager
    async def _translate_errors(self) -> AsyncIterator[None]:
        """Convert the client's errors. After a connection error, the next call reconnects."""
        try:
            yield
        except PublishError as error:
            raise DeadLetterStoreUnavailable("no dead-letter queue is bound in RabbitMQ") from error
        except DeliveryError as error:
            raise DeadLetterQueueFull("the dead-letter queue in RabbitMQ is full") from error
        except AMQP_ERRORS as error:
            await self._connection.disconnect()
            raise DeadLetterStoreUnavailable("RabbitMQ request failed") from error


async def _inspect(channel: AbstractChannel, name: str) -> ReplayTarget:
    """Return a queue's counts without a delivery. A missing queue has none, and closes the channel."""
    try:
        result = (await channel.get_queue(name, ensure=True)).declaration_result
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

    def __init__(self, settings: RabbitmqSettings) -> None:
        self._settings = settings
        amqp_decoding.install()

    @asynccontextmanager
    async def open(self, place: DeadLetterQueue) -> AsyncIterator[QueueSession]:
        queue = self._settings.poison_queue if place is DeadLetterQueue.POISON else self._settings.queue
        try:
            connection = await connect(self._settings.server)
        except AMQP_ERRORS as error:
            raise DeadLetterStoreUnavailable("RabbitMQ is unreachable") from error
        try:
            await self._lock(connection)
            session = RabbitmqSession(connection, self._settings, queue)
            yield session
            await session.requeue_remaining()
        except AMQP_ERRORS as error:
            raise DeadLetterStoreUnavailable(
                "RabbitMQ request failed; unacknowledged dead letters were requeued"
            ) from error
        finally:
            await connection.close()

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

    def __init__(self, connection: AbstractConnection, settings: RabbitmqSettings, queue: str) -> None:
        self._connection = connection
        self._settings = settings
        self._queue = queue
        self._consume_channel: AbstractChannel | None = None
        self._publish_channel: AbstractChannel | None = None
        self._opening = asyncio.Lock()
        self._uses_internal_queue = False
        self._unacknowledged: set[int] = set()

    async def scan(self, visitor: Callable[[AmqpMessage], Visit]) -> tuple[list[SelectedMessage], bool]:
        self._consume_channel = await open_channel(self._connection)
        await self._consume_channel.set_qos(prefetch_count=_MAX_PREFETCH)
        queue = await self._consume_channel.get_queue(self._queue, ensure=True)
        queue_scan = _QueueScan(visitor, queue.declaration_result.message_count or 0)
        channel = await self._channel()  # aio-pika's own messages reject properties that RabbitMQ allows.
        consumer = await channel.basic_consume(self._queue, queue_scan.on_message)
        await queue_scan.wait()
        await channel.basic_cancel(consumer.consumer_tag or "")
        self._unacknowledged = queue_scan.delivery_tags
        for deleted in queue_scan.deleted_tags:
            await self._acknowledge(deleted)
        return queue_scan.selected, queue_scan.complete

    async def target(self) -> ReplayTarget:
        """See QueueSession. The consumer of an earlier release has no internal queue."""
        if self._settings.internal_queue:
            async with await open_channel(self._connection) as channel:
                target = await _inspect(channel, self._settings.internal_queue)
            self._uses_internal_queue = target.takers > 0
            if self._uses_internal_queue:
                return target
        async with await open_channel(self._connection) as channel:
            return await _inspect(channel, self._settings.target_queue)

    async def replay(self, selected: SelectedMessage, message: AmqpMessage) -> None:
        """Publish an event, and acknowledge its dead letter once RabbitMQ has confirmed it."""
        _require_publishable(message)
        async with self._opening:
            if self._publish_channel is None:
                self._publish_channel = await open_channel(
                    self._connection, publisher_confirms=True, on_return_raises=True
                )
        name, key = self._settings.target_exchange, message.routing_key
        if self._uses_internal_queue:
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
        await self._acknowledge(selected.receipt)

    async def _acknowledge(self, tag: int) -> None:
        await (await self._channel()).basic_ack(tag)
        self._unacknowledged.discard(tag)

    async def purge_backlog(self, queue: str) -> int:
        """See QueueSession. The consumer deletes a function's queue when it is no longer needed."""
        with suppress(ChannelNotFoundEntity):
            async with await open_channel(self._connection) as channel:
                backlog = await channel.get_queue(queue, ensure=False)
                return (await backlog.purge(timeout=SCAN_TIMEOUT_SECONDS)).message_count or 0
        return 0

    async def requeue_remaining(self) -> None:
        """Requeue the dead letters that were not removed, in their original order."""
        if self._consume_channel is None:
            return
        channel = await self._channel()
        for tag in sorted(self._unacknowledged):
            await channel.basic_nack(tag, requeue=True)
        await self._consume_channel.close()

    async def _channel(self) -> aiormq.abc.AbstractChannel:
        assert self._consume_channel is not None, (
            "the channel must be open while a dead letter is unacknowledged"
        )
        return await self._consume_channel.get_underlay_channel()


class _QueueScan:
    """One pass through a queue: the consumer's callback, and the condition that ends it."""

    def __init__(self, visitor: Callable[[AmqpMessage], Visit], expected: int) -> None:
        self.selected: list[SelectedMessage] = []
        self.delivery_tags: set[int] = set()
        """Delivery tags of all messages. Only the selected messages stay in memory."""
        self.deleted_tags: list[int] = []
        self.complete = True
        self._visitor = visitor
        self._remaining = expected
        self._done = asyncio.Event()
        self._received = asyncio.Event()
        if expected == 0:
            self._done.set()

    async def on_message(self, incoming: aiormq.abc.DeliveredMessage) -> None:
        """Process one delivery."""
        tag = incoming.delivery_tag or 0
        self.delivery_tags.add(tag)
        self._remaining -= 1
        self._received.set()
        decision = Visit.PASS if self._done.is_set() else self._visitor(message_of(incoming))
        if decision is Visit.HOLD:
            self.selected.append(SelectedMessage(message=message_of(incoming), receipt=tag))
        if decision is Visit.DELETE:
            self.deleted_tags.append(tag)
        if decision is Visit.STOP:
            self.complete = False
        if decision is Visit.STOP or self._remaining <= 0:
            self._done.set()

    async def wait(self) -> None:
        """Return when all expected messages were read, the visitor stops, or the timeout expires."""
        try:
            async with asyncio.timeout(SCAN_TIMEOUT_SECONDS):
                while not self._done.is_set():
                    self._received.clear()
                    async with asyncio.timeout(IDLE_TIMEOUT_SECONDS):
                        await self._received.wait()
        except TimeoutError:
            self.complete = self._remaining <= 0


def message_of(incoming: aiormq.abc.DeliveredMessage) -> AmqpMessage:
    """Return a delivery as a Message."""
    properties = incoming.header.properties
    headers: dict[str, Any] = dict(properties.headers or {})
    return AmqpMessage(
        routing_key=incoming.routing_key or "",
        message_id=properties.message_id,
        content_type=properties.content_type,
        headers=headers,
        body=incoming.body,
        timestamp=_stored_at(properties.timestamp or last_death(headers).get("time")),
    )


def _stored_at(timestamp: Any) -> datetime.datetime | None:
    """Return when a dead letter was stored, from the sink's timestamp or that of RabbitMQ's `x-death`."""
    if not isinstance(timestamp, datetime.datetime):
        return None
    return timestamp if timestamp.tzinfo else timestamp.replace(tzinfo=datetime.UTC)
