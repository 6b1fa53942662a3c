"""Connections to RabbitMQ over AMQP, for adapters."""

import asyncio
import ssl
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final, TypeVar
from urllib.parse import quote, urlsplit

import aio_pika
import aiormq.abc
from aio_pika.abc import AbstractChannel, AbstractConnection
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError, DeliveryError
from yarl import URL

from components.manifests.amqp_variables import Server
from kn_common.dns import connect_to_host
from kn_common.tls import create_client_context

_Result = TypeVar("_Result")

CONNECT_SECONDS: Final = 5.0
CONFIRM_TIMEOUT_SECONDS: Final = 5.0
"""Timeout for a publisher confirm, which arrives once a quorum of nodes has stored the message."""

HEARTBEAT_SECONDS: Final = 10
"""A dead connection is closed after three missed heartbeats. RabbitMQ's default interval is 60 seconds."""

AMQP_ERRORS: Final = (AMQPError, ChannelInvalidStateError, OSError, TimeoutError)
"""Errors that the client raises when RabbitMQ or the connection fails."""


class _TransportFactory(aiormq.TransportFactory):
    """Replaces aiormq's own, which leaves the DNS lookup to the event loop."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls

    async def create(self, url: URL, **_: Any) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        return await connect_to_host(asyncio.open_connection, url.host or "", url.port or 0, self._tls)


async def connect(server: Server) -> AbstractConnection:
    """Return a new connection. Raises one of AMQP_ERRORS.

    Credentials and certificates are read each time, because they may be rotated.
    """
    connection = aio_pika.Connection(URL(_connection_url(server)))
    # `aio_pika.connect` does not pass this argument on to aiormq.
    connection.kwargs["transport_factory"] = _TransportFactory(ssl_context(server))
    await connection.connect(CONNECT_SECONDS)
    return connection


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


async def open_query_channel(connection: AbstractConnection) -> aiormq.abc.AbstractChannel:
    """Like `open_channel`, but without aio-pika's wrapper, which stays in memory until the connection ends.

    RabbitMQ closes a channel that asks for a missing queue, so queries can need any number of channels.
    """
    if connection.transport is None or connection.transport.connection.is_closed:
        raise ConnectionError("RabbitMQ closed the connection")
    return await connection.transport.connection.channel(publisher_confirms=False)


class ReconnectingConnection:
    """A connection that opens on first use and reopens after an error.

    Use it from one event loop only.
    """

    def __init__(self, server: Server) -> None:
        self._server = server
        self._connection: AbstractConnection | None = None
        self._publish_channel: AbstractChannel | None = None
        self._query_channel: aiormq.abc.AbstractChannel | None = None
        self._query_lock = asyncio.Lock()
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

    async def query(self, request: Callable[[aiormq.abc.AbstractChannel], Awaitable[_Result]]) -> _Result:
        """Send a request that changes nothing. Raises what `publish` raises."""

        async def send() -> _Result:
            async with self._query_lock:
                channel, self._query_channel = self._query_channel, None
                if channel is None or channel.is_closed:
                    channel = await self._open_channel()
                result = await request(channel)  # An error or a cancellation closes the channel.
                self._query_channel = channel
                return result

        return await self._with_reconnect(send)

    async def _open_channel(self) -> aiormq.abc.AbstractChannel:
        return await open_query_channel(await self.ensure_connected())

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
        self._query_channel = None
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
