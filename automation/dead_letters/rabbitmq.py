"""RabbitMQ: connections, and the queue of dead letters there."""

import asyncio
import datetime
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final, TypeVar
from urllib.parse import quote, urlsplit

import aio_pika
import aiormq.abc
from aio_pika.abc import AbstractChannel, AbstractConnection, AbstractIncomingMessage
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError, DeliveryError, PublishError
from aiormq.exceptions import ChannelLockedResource

from automation.dead_letters.letters import (
    DeadLetterQueue,
    LettersFull,
    LettersUnavailable,
    Message,
    QueueInUse,
    QueueSession,
    ReplayTarget,
    TakenMessage,
    TargetRefuses,
    Visit,
    last_death,
)

# Connections to RabbitMQ over AMQP, for adapters.

_Result = TypeVar("_Result")

CONNECT_SECONDS: Final = 5.0
ANSWER_SECONDS: Final = 5.0
"""Timeout for the confirmation of a message, which comes once a quorum of nodes has it on disk."""

HEARTBEAT_SECONDS: Final = 10
"""A dead connection is closed after three missed heartbeats. RabbitMQ's default interval is 60 seconds."""

FAILURES: Final = (AMQPError, ChannelInvalidStateError, OSError, TimeoutError)
"""Errors that the client raises when RabbitMQ or the connection fails."""


@dataclass(frozen=True, kw_only=True)
class Server:
    """Address and credentials of RabbitMQ."""

    url: str
    """amqp:// or amqps:// with host and port; credentials are not part of it."""
    username_file: Path
    password_file: Path
    ca_file: Path | None = None
    """CA certificates that RabbitMQ's certificate is checked against; None: the system's."""
    certificate_file: Path | None = None
    """Certificate to show to RabbitMQ, with its key in `key_file`. None: the password has to do."""
    key_file: Path | None = None


async def connect(server: Server) -> AbstractConnection:
    """Return a new connection. Credentials and certificates are read each time, as they may be renewed.

    Raises one of FAILURES.
    """
    return await aio_pika.connect(_address(server), timeout=CONNECT_SECONDS, ssl_context=_trust(server))


async def open_channel(
    connection: AbstractConnection, *, publisher_confirms: bool = False, on_return_raises: bool = False
) -> AbstractChannel:
    """Return a new channel. Raises one of FAILURES."""
    try:
        return await connection.channel(
            publisher_confirms=publisher_confirms, on_return_raises=on_return_raises
        )
    except RuntimeError as error:
        # The client raises only a RuntimeError if RabbitMQ has closed the connection.
        raise ConnectionError("RabbitMQ closed the connection") from error


class Link:
    """A connection that opens on first use and reopens after an error; for one event loop."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._connection: AbstractConnection | None = None
        self._publishing: AbstractChannel | None = None
        self._connecting = asyncio.Lock()

    async def publish(
        self, message: aio_pika.Message, exchange: str, routing_key: str, *, mandatory: bool
    ) -> None:
        """Publish a message; return once a quorum of nodes has it.

        Raises one of FAILURES; then call `drop`. RabbitMQ may have closed an existing connection unnoticed:
        then the message is published on a new one.
        """
        await self._reconnecting(partial(self._publish, message, exchange, routing_key, mandatory=mandatory))

    async def channel(self) -> AbstractChannel:
        """Return a new channel. Raises one of FAILURES; then call `drop`."""
        return await self._reconnecting(self._opened)

    async def _opened(self) -> AbstractChannel:
        return await open_channel(await self.connected())

    async def _reconnecting(self, request: Callable[[], Awaitable[_Result]]) -> _Result:
        """Send a request, and once more on a new connection if an existing one turns out to be closed."""
        is_reused = self._connection is not None
        try:
            return await request()
        except (DeliveryError, TimeoutError):
            raise
        except FAILURES:
            if not is_reused:
                raise
            await self.drop()
            return await request()

    async def _publish(
        self, message: aio_pika.Message, exchange: str, routing_key: str, *, mandatory: bool
    ) -> None:
        channel = await self._channel()
        target = await channel.get_exchange(exchange, ensure=False)
        await target.publish(message, routing_key, mandatory=mandatory, timeout=ANSWER_SECONDS)

    async def connected(self) -> AbstractConnection:
        """Return the connection; open it if necessary. Raises one of FAILURES."""
        async with self._connecting:
            # `is_closed` is True only for connections that this side has closed.
            if self._connection is None or not self._connection.connected.is_set():
                self._publishing = None
                self._connection = await connect(self._server)
            return self._connection

    async def drop(self) -> None:
        """Close the connection; the next call opens a new one."""
        connection, self._connection, self._publishing = self._connection, None, None
        if connection is not None:
            with suppress(*FAILURES):  # the connection is not used again
                async with asyncio.timeout(CONNECT_SECONDS):
                    await connection.close()

    async def _channel(self) -> AbstractChannel:
        connection = await self.connected()
        async with self._connecting:
            if self._publishing is None or self._publishing.is_closed:
                self._publishing = await open_channel(
                    connection, publisher_confirms=True, on_return_raises=True
                )
            return self._publishing


def _address(server: Server) -> str:
    files = (server.username_file, server.password_file)
    user, password = (quote(path.read_text().strip(), safe="") for path in files)
    parts = urlsplit(server.url)
    address = parts._replace(
        netloc=f"{user}:{password}@{parts.netloc}", query=f"heartbeat={HEARTBEAT_SECONDS}"
    )
    return address.geturl()


def _trust(server: Server) -> ssl.SSLContext | None:
    if not server.url.startswith("amqps:"):
        return None
    context = ssl.create_default_context(cafile=server.ca_file)
    if server.certificate_file:
        context.load_cert_chain(server.certificate_file, server.key_file)
    return context


# Keeps dead letters in RabbitMQ, reads its queues of them, and changes these.
#
# Letters are stored with publisher confirms. The user of the connection may do nothing else. One connection
# and one channel are opened on first use, and again after an error. Credentials are read from their files for
# each connection, so that they can be rotated. To go through a queue takes a connection for each session.
#
# AMQP cannot browse a queue: a message is delivered, and requeued unless it is acknowledged. Letters of a
# quorum queue that are requeued one by one keep their order. After the end of a connection, or one `nack` for
# all, they return in any order. Each requeue raises the delivery count, so its limit is a million.
#
# Other consumers do not see delivered letters. An exclusive queue is the lock that admits one process at a
# time: RabbitMQ deletes it with its owner's connection. Without the lock two processes would each see a part
# of the letters, and lose none.
#
# One consumer with the highest prefetch reads 20,000 letters of 2 KB in 1.8 seconds; `basic.get` took 17
# seconds for 10,000. A separate index would be faster still, but could disagree with the queue.

LOCK_SUFFIX: Final = ".desk"
"""Suffix of the lock's name, after that of the exchange."""
LOCK_SECONDS: Final = 8.0
"""Maximum wait for the lock."""
LOOK_SECONDS: Final = 15.0
"""Time limit for reading a queue: enough for tens of thousands of letters."""
QUIET_SECONDS: Final = 2.0
"""Wait for the next letter. After it, the remaining letters of the count are assumed to be gone."""
_ALL: Final = 65_535
"""Prefetch count: AMQP's maximum, and more than the queue holds."""
_RETRY_SECONDS: Final = 0.2


@dataclass(frozen=True, kw_only=True)
class RabbitmqSettings:
    """RabbitMQ server, and its exchanges and queues for dead letters."""

    server: Server
    exchange: str
    """Topic exchange for dead letters."""
    queue: str
    """Queue of waiting letters."""
    poison_queue: str
    """Queue of letters that failed again after too many replays."""
    target_exchange: str
    """Topic exchange for replayed events."""
    target_queue: str
    """Queue of replayed events; only its length and its consumers are read."""


class RabbitmqLetters:
    """See Letters. For one event loop."""

    def __init__(self, settings: RabbitmqSettings) -> None:
        self._settings = settings
        self._link = Link(settings.server)

    async def put(self, message: Message) -> None:
        """Publish, and return when a quorum of nodes has the message."""
        async with self._translated():
            exchange = self._settings.exchange
            await self._link.publish(amqp(message), exchange, message.routing_key, mandatory=True)

    async def depth(self) -> int:
        return await self._ready_in(self._settings.queue)

    async def _ready_in(self, name: str) -> int:
        async with self._translated(), asyncio.timeout(ANSWER_SECONDS), await self._link.channel() as channel:
            queue = await channel.get_queue(name, ensure=True)
            return queue.declaration_result.message_count or 0

    async def poison(self) -> int:
        return await self._ready_in(self._settings.poison_queue)

    async def check(self) -> None:
        """Check that RabbitMQ responds and has the exchange and the queue."""
        await self.depth()
        async with self._translated(), asyncio.timeout(ANSWER_SECONDS), await self._link.channel() as channel:
            await channel.get_exchange(self._settings.exchange, ensure=True)

    async def close(self) -> None:
        await self._link.drop()

    @asynccontextmanager
    async def _translated(self) -> AsyncIterator[None]:
        """Raise the client's errors as ours. After a connection error the next call connects again."""
        try:
            yield
        except PublishError as error:
            raise LettersUnavailable("no dead-letter queue is bound in RabbitMQ") from error
        except DeliveryError as error:
            raise LettersFull("the dead-letter queue in RabbitMQ is full") from error
        except FAILURES as error:
            await self._link.drop()
            raise LettersUnavailable("RabbitMQ request failed") from error


def amqp(message: Message) -> aio_pika.Message:
    """Return a message in the client's type."""
    return aio_pika.Message(
        message.body,
        headers=dict(message.headers),
        content_type=message.content_type,
        message_id=message.message_id,
        timestamp=message.timestamp,
        delivery_mode=aio_pika.DeliveryMode.PERSISTENT,
    )


class RabbitmqSessions:
    """See QueueSessions."""

    def __init__(self, settings: RabbitmqSettings) -> None:
        self._settings = settings

    @asynccontextmanager
    async def open(self, place: DeadLetterQueue) -> AsyncIterator[QueueSession]:
        queue = self._settings.poison_queue if place is DeadLetterQueue.POISON else self._settings.queue
        try:
            connection = await connect(self._settings.server)
        except FAILURES as error:
            raise LettersUnavailable("RabbitMQ is unreachable") from error
        try:
            await self._lock(connection)
            session = RabbitmqSession(connection, self._settings, queue)
            yield session
            await session.leave()
        except FAILURES as error:
            raise LettersUnavailable(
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
                    self._settings.exchange + LOCK_SUFFIX, exclusive=True, timeout=ANSWER_SECONDS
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
        self._reading: AbstractChannel | None = None
        self._publishing: AbstractChannel | None = None
        self._in_hand: set[int] = set()

    async def look(self, wish: Callable[[Message], Visit]) -> tuple[list[TakenMessage], bool]:
        self._reading = await open_channel(self._connection)
        await self._reading.set_qos(prefetch_count=_ALL)
        queue = await self._reading.get_queue(self._queue, ensure=True)
        look = _Look(wish, queue.declaration_result.message_count or 0)
        tag = await queue.consume(look.see)
        await look.wait()
        await queue.cancel(tag)
        self._in_hand = look.seen
        return look.held, look.complete

    async def target(self) -> ReplayTarget:
        async with await open_channel(self._connection) as channel:
            found = await channel.get_queue(self._settings.target_queue, ensure=True)
            result = found.declaration_result
            return ReplayTarget(waiting=result.message_count or 0, takers=result.consumer_count or 0)

    async def send(self, held: TakenMessage, message: Message) -> None:
        """Publish an event, and acknowledge its letter once RabbitMQ has confirmed it."""
        if self._publishing is None:
            self._publishing = await open_channel(
                self._connection, publisher_confirms=True, on_return_raises=True
            )
        exchange = await self._publishing.get_exchange(self._settings.target_exchange, ensure=False)
        try:
            await exchange.publish(amqp(message), message.routing_key, mandatory=True, timeout=ANSWER_SECONDS)
        except PublishError:
            raise TargetRefuses(f"no queue is bound to event type {message.routing_key[:128]!a}") from None
        except DeliveryError:
            raise TargetRefuses("the target queue is full") from None
        await self.drop(held)

    async def drop(self, held: TakenMessage) -> None:
        """Acknowledge a letter."""
        await (await self._channel()).basic_ack(held.receipt)
        self._in_hand.discard(held.receipt)

    async def leave(self) -> None:
        """Requeue the letters that were not removed, in their original order."""
        if self._reading is None:
            return
        channel = await self._channel()
        for tag in sorted(self._in_hand):
            await channel.basic_nack(tag, requeue=True)
        await self._reading.close()

    async def _channel(self) -> aiormq.abc.AbstractChannel:
        assert self._reading is not None, "the channel must be open while a dead letter is unacknowledged"
        return await self._reading.get_underlay_channel()


class _Look:
    """One pass through a queue: the consumer's callback, and the condition that ends it."""

    def __init__(self, wish: Callable[[Message], Visit], expected: int) -> None:
        self.held: list[TakenMessage] = []
        self.seen: set[int] = set()
        """Delivery tags of all letters. Only the letters that were taken stay in memory."""
        self.complete = True
        self._wish = wish
        self._missing = expected
        self._done = asyncio.Event()
        self._seen = asyncio.Event()
        if expected == 0:
            self._done.set()

    async def see(self, incoming: AbstractIncomingMessage) -> None:
        """Process one delivery."""
        number = incoming.delivery_tag or 0
        self.seen.add(number)
        self._missing -= 1
        self._seen.set()
        wish = Visit.PASS if self._done.is_set() else self._wish(message_of(incoming))
        if wish is Visit.HOLD:
            self.held.append(TakenMessage(message=message_of(incoming), receipt=number))
        if wish is Visit.STOP:
            self.complete = False
        if wish is Visit.STOP or self._missing <= 0:
            self._done.set()

    async def wait(self) -> None:
        """Return when all expected letters were read, the callback stops, or the time is up."""
        try:
            async with asyncio.timeout(LOOK_SECONDS):
                while not self._done.is_set():
                    self._seen.clear()
                    async with asyncio.timeout(QUIET_SECONDS):
                        await self._seen.wait()
        except TimeoutError:
            self.complete = self._missing <= 0


def message_of(incoming: AbstractIncomingMessage) -> Message:
    """Return a delivery as a Message."""
    headers: dict[str, Any] = dict(incoming.headers)
    return Message(
        routing_key=incoming.routing_key or "",
        message_id=incoming.message_id,
        content_type=incoming.content_type,
        headers=headers,
        body=incoming.body,
        timestamp=_kept_at(incoming),
    )


def _kept_at(incoming: AbstractIncomingMessage) -> datetime.datetime | None:
    """Return the time when a letter was stored, from our sink or from RabbitMQ's `x-death`."""
    stamp: Any = incoming.timestamp or last_death(incoming.headers).get("time")
    if not isinstance(stamp, datetime.datetime):
        return None
    return stamp if stamp.tzinfo else stamp.replace(tzinfo=datetime.UTC)
