"""An AMQP connection with one channel, for the consumer's event path and for reading dead letters.

aio-pika, which the rest of the platform uses, passes each frame through several tasks, queues and locks, and
writes each frame separately. That alone costs more CPU time per event than RabbitMQ does. This connection
handles frames in the transport's callback, and writes once per iteration of the event loop.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final, NamedTuple, cast
from urllib.parse import unquote, urlsplit

import pamqp.frame
from pamqp import base, commands, header, heartbeat

from automation.dead_letters import amqp_frames as frames
from automation.dead_letters import rabbitmq_connections
from automation.dead_letters.rabbitmq_connections import CONFIRM_TIMEOUT_SECONDS, CONNECT_SECONDS
from automation.events.amqp_message import AmqpMessage
from components.manifests.amqp_variables import Server
from kn_common.dns import connect_to_host

OnMessage = Callable[[int, AmqpMessage], None]
"""Receives a delivery tag and its message."""
Decode = Callable[[str, bytes, bytes], AmqpMessage]
"""See `decode_message`."""

_PORTS: Final = {"amqp": 5672, "amqps": 5671}
_CAPABILITIES: Final = (
    "authentication_failure_close",
    "basic.nack",
    "connection.blocked",
    "consumer_cancel_notify",
)
_MISSED_HEARTBEATS: Final = 3
_ACK_DELAY_SECONDS: Final = 0.005
"""Acknowledgements within this time share one write."""
_CHECK_SECONDS: Final = 1.0
_METHOD_TIMEOUT_SECONDS: Final = 30.0
"""Declaring a quorum queue includes the election of its leader."""

logger = logging.getLogger(__name__)


class QueueFull(Exception):
    """A queue rejected a message. The connection is still usable."""


class Unroutable(QueueFull):
    """No queue received a mandatory message."""


class PublishingBlocked(OSError):
    """RabbitMQ has an alarm. A message that was sent already may still be stored when the alarm ends."""


class Fetched(NamedTuple):
    """An unacknowledged message from `AmqpConnection.get`."""

    tag: int
    message: AmqpMessage
    remaining: int = 0
    """How many messages wait behind it."""


class _Publication(NamedTuple):
    confirmation: asyncio.Future[None]
    started_at: float
    exchange: str
    routing_key: str


class AmqpConnection(asyncio.Protocol):
    """A connection. Any error closes it, and its methods then raise ConnectionError."""

    def __init__(self, decode: Decode = frames.decode_message) -> None:
        self._decode = decode
        self._loop = asyncio.get_running_loop()
        self.closed: asyncio.Future[str] = self._loop.create_future()
        """Has the reason once the connection is closed."""
        self.alarm = ""
        """RabbitMQ's reason for blocking this connection. It only blocks connections that publish."""
        self._transport: asyncio.Transport
        self._received = b""
        self._unsent: list[bytes] = []
        self._is_flushing = False
        self._calls: deque[asyncio.Future[Any]] = deque()
        """RabbitMQ responds to a channel's methods in order, so several can be in progress."""
        self._consumers: dict[bytes, OnMessage] = {}
        self._unconfirmed: dict[int, _Publication] = {}
        self._published = 0
        self._last_received = self._last_heartbeat = self._loop.time()
        # The message whose content is arriving.
        self._routing_key = ""
        self._on_message: Callable[[AmqpMessage], None] | None = None
        self._properties = b""
        self._body: list[bytes] = []
        self._missing_bytes = 0

    @classmethod
    async def open(cls, server: Server, decode: Decode = frames.decode_message) -> "AmqpConnection":
        """Return a new connection with publisher confirms. Raises OSError."""
        url = urlsplit(server.url)
        connection: AmqpConnection
        async with asyncio.timeout(CONNECT_SECONDS):
            _, connection = await connect_to_host(
                partial(asyncio.get_running_loop().create_connection, partial(cls, decode)),
                url.hostname or "",
                url.port or _PORTS[url.scheme],
                rabbitmq_connections.ssl_context(server),
            )
            try:
                await connection._log_in(
                    *rabbitmq_connections.read_credentials(server), unquote(url.path[1:]) or "/"
                )
            except BaseException:
                connection.abort("the login failed")
                raise
        return connection

    async def _log_in(self, user: str, password: str, virtual_host: str) -> None:
        await self.call(header.ProtocolHeader(), channel=0)
        properties = {"product": "knative-lambda", "capabilities": dict.fromkeys(_CAPABILITIES, True)}
        login = commands.Connection.StartOk(cast(Any, properties), response=f"\0{user}\0{password}")
        await self.call(login, channel=0)
        tuning = commands.Connection.TuneOk(
            frames.CHANNEL, frames.MAX_FRAME_BYTES, rabbitmq_connections.HEARTBEAT_SECONDS
        )
        self._send(tuning, channel=0)
        await self.call(commands.Connection.Open(virtual_host), channel=0)
        await self.call(commands.Channel.Open())
        await self.call(commands.Confirm.Select())
        self._check_liveness()

    async def call(self, method: base.Frame | header.ProtocolHeader, channel: int = frames.CHANNEL) -> Any:
        """Send a method, and return RabbitMQ's response."""
        self._require_open()
        self._send(method, channel)
        self._calls.append(call := self._loop.create_future())
        try:
            async with asyncio.timeout(_METHOD_TIMEOUT_SECONDS):
                response = await call
        except TimeoutError:
            self.abort(f"no response to {method.name}")
            raise
        if response is None:
            raise ConnectionError(self.closed.result())
        return response

    @property
    def calls_in_progress(self) -> int:
        """The number of methods that wait for their response."""
        return len(self._calls)

    async def consume(self, queue: str, prefetch: int, on_message: OnMessage, tag: str = "") -> None:
        """Start consuming a queue. Do not call it concurrently."""
        tag = tag or str(len(self._consumers))
        self._consumers[tag.encode()] = on_message
        await self.call(commands.Basic.Qos(prefetch_count=prefetch))
        await self.call(commands.Basic.Consume(queue=queue, consumer_tag=tag))

    async def get(self, queue: str) -> Fetched | None:
        """Return a queue's first message, or None if it is empty."""
        response = await self.call(commands.Basic.Get(queue=queue))
        return response if isinstance(response, Fetched) else None

    async def cancel_consumers(self) -> None:
        """Stop consuming. Earlier deliveries can still be acknowledged."""
        for tag in self._consumers:
            await self.call(commands.Basic.Cancel(tag.decode()))

    def acknowledge(self, delivery_tag: int) -> None:
        """Remove a message from its queue. If the connection is closed, RabbitMQ redelivers it."""
        if not self._unsent:
            self._loop.call_later(_ACK_DELAY_SECONDS, self._flush)
        self._unsent.append(frames.encode_ack(delivery_tag))

    def reject(self, delivery_tag: int, *, requeue: bool) -> None:
        """Return a message to its queue, or else to the dead-letter exchange of the queue's policy."""
        self._send(commands.Basic.Reject(delivery_tag, requeue=requeue))

    def requeue_through(self, delivery_tag: int) -> None:
        """Return a message and all earlier unacknowledged ones to their queues."""
        self._send(commands.Basic.Nack(delivery_tag, multiple=True, requeue=True))

    def publish(self, message: AmqpMessage, exchange: str, **options: Any) -> asyncio.Future[None]:
        """Return a future that completes when a quorum of nodes has the message.

        The options are those of `encode_publish`. Raises ValueError or OSError. The future raises QueueFull
        or OSError.
        """
        self._require_open()
        if self.alarm:
            raise PublishingBlocked(self.alarm)
        self._write(frames.encode_publish(message, exchange, **options))
        self._published += 1
        confirmation = self._loop.create_future()
        self._unconfirmed[self._published] = _Publication(
            confirmation, self._loop.time(), exchange, message.routing_key
        )
        return confirmation

    @property
    def is_reading(self) -> bool:
        """Whether frames are received. Otherwise `call` would get no response."""
        return self._transport.is_reading()

    def set_reading(self, is_reading: bool) -> None:
        """Pause or resume receiving."""
        if not self.closed.done() and is_reading != self.is_reading:
            (self._transport.resume_reading if is_reading else self._transport.pause_reading)()

    async def close(self) -> None:
        """Close the connection after RabbitMQ has received all acknowledgements."""
        try:
            async with asyncio.timeout(CONNECT_SECONDS):
                self.set_reading(True)
                await self.call(commands.Connection.Close(200, "", 0, 0), channel=0)
        except OSError:
            pass  # RabbitMQ redelivers what it has no acknowledgement for.
        finally:
            self.abort("the connection was closed")

    def abort(self, reason: str) -> None:
        """Close the connection immediately."""
        if self.closed.done():
            return
        self.closed.set_result(reason)
        self._transport.abort()
        while self._calls:
            self._respond(None)
        self._settle(list(self._unconfirmed), ConnectionError, reason)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def connection_lost(self, exc: Exception | None) -> None:
        self.abort(f"the connection was lost: {exc!r}" if exc else "RabbitMQ closed the connection")

    def data_received(self, data: bytes) -> None:
        self._last_received = self._loop.time()
        data, position = self._received + data, 0
        while len(data) - position >= frames.FRAME_OVERHEAD and not self.closed.done():
            kind, _, size = frames.FRAME_START.unpack_from(data, position)
            end = position + frames.FRAME_OVERHEAD + size
            if end > len(data):
                break
            payload = data[position + frames.FRAME_START.size : end - 1]
            if kind == frames.METHOD:
                self._on_method(payload, data, position)
            elif kind in (frames.HEADER, frames.BODY):
                self._on_content(kind, payload)
            position = end
        self._received = data[position:]

    def _on_method(self, payload: bytes, data: bytes, position: int) -> None:
        if payload.startswith(frames.DELIVER):
            consumer_tag, delivery_tag, self._routing_key = frames.decode_deliver(payload)
            self._on_message = partial(self._consumers[consumer_tag], delivery_tag)
            return
        if payload.startswith((frames.ACK, frames.NACK)):
            self._on_confirm(*frames.SETTLEMENT.unpack(payload))
            return
        method = pamqp.frame.unmarshal(data[position : position + frames.FRAME_OVERHEAD + len(payload)])[2]
        if isinstance(method, commands.Connection.Close | commands.Channel.Close):
            self.abort(f"RabbitMQ closed the connection: {method.reply_text}")
        elif isinstance(method, commands.Basic.Cancel):
            self.abort("RabbitMQ cancelled a consumer; its queue may have been deleted")
        elif isinstance(method, commands.Basic.Return):
            self._on_return(method.exchange, method.routing_key or "")
        elif isinstance(method, commands.Basic.GetOk):
            self._routing_key, self._on_message = method.routing_key or "", partial(self._on_get, method)
        elif isinstance(method, commands.Connection.Blocked):
            self.alarm = method.reason or "no reason was given"
            logger.warning("RabbitMQ has an alarm, and blocks publishers: %s", self.alarm)
            self._settle(list(self._unconfirmed), PublishingBlocked, self.alarm)
        elif isinstance(method, commands.Connection.Unblocked):
            self.alarm = ""
            logger.info("RabbitMQ's alarm has ended")
        else:
            self._respond(method)

    def _respond(self, response: Any) -> None:
        if self._calls and not (call := self._calls.popleft()).done():
            call.set_result(response)

    def _on_get(self, method: Any, message: AmqpMessage) -> None:
        self._respond(Fetched(method.delivery_tag, message, method.message_count))

    def _on_return(self, exchange: str, routing_key: str) -> None:
        """A returned message has no number, so all publications on its route fail."""
        self._on_message = None
        numbers = [
            number
            for number, publication in self._unconfirmed.items()
            if (publication.exchange, publication.routing_key) == (exchange, routing_key)
        ]
        reason = f"no queue is bound to {exchange}" if exchange else f"the queue {routing_key} does not exist"
        self._settle(numbers, Unroutable, reason)

    def _on_content(self, kind: int, payload: bytes) -> None:
        if kind == frames.HEADER:
            self._properties, self._missing_bytes = payload, frames.decode_body_size(payload)
        else:
            self._body.append(payload)
            self._missing_bytes -= len(payload)
        if self._missing_bytes:
            return
        body, self._body = b"".join(self._body), []
        if self._on_message is None:
            return
        try:
            message = self._decode(self._routing_key, self._properties, body)
        except ValueError as error:
            # Without attributes it becomes a dead letter, which every AMQP client can read.
            logger.warning("ignored the properties of a message: %s", error)
            message = AmqpMessage(
                routing_key="", message_id=None, content_type=None, headers={}, body=body, timestamp=None
            )
        self._on_message(message)

    def _on_confirm(self, method: bytes, last: int, flags: int) -> None:
        numbers = [number for number in self._unconfirmed if number <= last] if flags & 1 else [last]
        if method == frames.ACK:
            self._settle(numbers)
        else:
            self._settle(numbers, QueueFull, "RabbitMQ rejected the event; its queue may be full")

    def _settle(self, numbers: Iterable[int], error: type[Exception] | None = None, reason: str = "") -> None:
        """Complete publications, unless they have failed already."""
        for number in numbers:
            publication = self._unconfirmed.pop(number, None)
            if publication is None or publication.confirmation.done():
                continue
            if error:
                publication.confirmation.set_exception(error(reason))
            else:
                publication.confirmation.set_result(None)

    def _check_liveness(self) -> None:
        """Enforce the timeouts, and send heartbeats. One timer is cheaper than one per publication."""
        if self.closed.done():
            return
        now = self._loop.time()
        oldest = next((publication.started_at for publication in self._unconfirmed.values()), now)
        if not self.is_reading:
            self._last_received = now
        if now - oldest > CONFIRM_TIMEOUT_SECONDS:
            self.abort(f"RabbitMQ did not confirm an event within {CONFIRM_TIMEOUT_SECONDS:g} seconds")
        elif now - self._last_received > _MISSED_HEARTBEATS * rabbitmq_connections.HEARTBEAT_SECONDS:
            self.abort("RabbitMQ stopped sending heartbeats")
        elif now - self._last_heartbeat >= rabbitmq_connections.HEARTBEAT_SECONDS / 2:
            self._last_heartbeat = now
            self._send(heartbeat.Heartbeat(), channel=0)
        self._loop.call_later(_CHECK_SECONDS, self._check_liveness)

    def _require_open(self) -> None:
        if self.closed.done():
            raise ConnectionError(self.closed.result())

    def _send(self, frame: Any, channel: int = frames.CHANNEL) -> None:
        self._write([pamqp.frame.marshal(frame, channel)])

    def _write(self, encoded: list[bytes]) -> None:
        if not self._is_flushing:
            self._is_flushing = True
            self._loop.call_soon(self._flush)
        self._unsent += encoded

    def _flush(self) -> None:
        unsent, self._unsent, self._is_flushing = self._unsent, [], False
        if unsent and not self._transport.is_closing():
            self._transport.write(b"".join(unsent))
