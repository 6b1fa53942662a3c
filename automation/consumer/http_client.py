"""Posts events to subscribers over HTTP/1.1, with persistent connections.

A delivery needs no redirects, cookies, proxies or streaming. General clients prepare each request for all of
those, which takes most of their CPU time. llhttp parses the responses.
"""

import asyncio
import contextlib
import fcntl
import functools
import logging
import re
import socket
import ssl
import termios
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final, NamedTuple, cast
from urllib.parse import urlsplit

import httptools

from automation.consumer.response_memory import FREE_BYTES, MEDIUM_BYTES, ResponseMemory
from automation.events.size_limits import MAX_HEADER_BYTES, MAX_MESSAGE_BYTES
from kn_common.dns import connect_to_host

MAX_HEAD_BYTES: Final = MAX_HEADER_BYTES
MAX_BODY_BYTES: Final = MAX_MESSAGE_BYTES
"""Limits of a response. RabbitMQ does not accept a larger message."""
TOO_LARGE: Final = f"the response is larger than {MAX_BODY_BYTES} bytes".encode()
"""Replaces the headers and the body of such a response. The status still says whether the event arrived."""
_MEMORY_POLL_SECONDS: Final = 0.05
_IDLE_SECONDS: Final = 4.0
"""Unused connections are closed before a server does so. Node.js does after five seconds."""
_FUNCTION_IDLE_SECONDS: Final = 50.0
"""One connection to each function stays open between slow events. Gateways allow at least a minute."""
_HEADER_NAMES: Final = re.compile(r"[-!#$%&'*+.^_`|~0-9A-Za-z]*")
_MIN_FINAL_STATUS: Final = 200
_DEAD_PEER_SECONDS: Final = 10
"""A failed node closes no connection. A live one acknowledges packets, however long its function takes."""
_BUFFERED_BYTES: Final = 32 * 1024
"""A request of this size fits the peer's receive buffer."""
_UNSENT_BYTES: Final = 512 * 1024
"""How much of a streamed body the kernel may hold for a peer. That counts towards the pod's memory."""

logger = logging.getLogger(__name__)


class HttpResponse(NamedTuple):
    """A subscriber's response. Status 0 means no response, and `body` then has the reason.

    Dead letters store that reason, and `causes.describe_failure` recognizes it by its text.
    """

    status: int
    headers: Mapping[str, str]
    """By their names in lower case."""
    body: bytes

    @property
    def is_success(self) -> bool:
        """Whether the subscriber accepted the request."""
        return 200 <= self.status < 300


class StreamedBody(NamedTuple):
    """A request's body that is read only as fast as its receiver takes it."""

    size_bytes: int
    read: Callable[[int], Awaitable[bytes]]
    """Returns the piece at an offset. An error ends the request, and reaches its caller."""


class _Origin(NamedTuple):
    host: str
    port: int
    is_secure: bool


@functools.lru_cache(maxsize=4096)
def _parse_url(method: str, url: str) -> tuple[_Origin, str]:
    """Return a URL's origin, and the start of a request for it."""
    parts = urlsplit(url)
    is_secure = parts.scheme == "https"
    target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    # Functions of the local platform have such names (RFC 6761, 6.3), and not every system resolves them.
    host = "127.0.0.1" if (parts.hostname or "").endswith(".localhost") else parts.hostname or ""
    origin = _Origin(host, parts.port or (443 if is_secure else 80), is_secure)
    return origin, f"{method} {target} HTTP/1.1\r\nhost: {parts.netloc}\r\n"


class _Connection(asyncio.BufferedProtocol):
    """Sends one request at a time. The `on_` methods are the parser's callbacks."""

    def __init__(self, memory: ResponseMemory, buffer: memoryview) -> None:
        self._memory = memory
        self._buffer = buffer
        self.idle_since = 0.0
        self.is_unsent = False
        """Whether the peer is known to have closed the connection before it had the whole request."""
        self.transport: asyncio.Transport
        self._parser = httptools.HttpResponseParser(self)
        self._response: asyncio.Future[HttpResponse] | None = None
        self._status = self._size = 0
        self._headers: dict[str, str] = {}
        self._body = bytearray()
        self.tenant = ""
        self._owner: asyncio.Task[Any] | None = None
        self._reserved_bytes = FREE_BYTES
        self._memory_poll: asyncio.TimerHandle | None = None
        self._is_writable = asyncio.Event()
        self._is_writable.set()

    async def send(
        self, head: bytes, body: bytes | StreamedBody, seconds: float, tenant: str
    ) -> HttpResponse:
        self.tenant, self._owner = tenant, asyncio.current_task()
        self._reserved_bytes = FREE_BYTES if tenant else MAX_BODY_BYTES
        loop = asyncio.get_running_loop()
        response: asyncio.Future[HttpResponse] = loop.create_future()
        self._response = response
        self._status = self._size = 0
        if len(head) + _measure(body) > _BUFFERED_BYTES:
            # This timeout also expires if a live peer does not read, as during a cold start.
            self._set_tcp_options(TCP_USER_TIMEOUT=0)
        timer = loop.call_later(seconds, self._fail, f"no response within {seconds:g} seconds")
        try:
            if isinstance(body, StreamedBody):
                await self._stream(head, body, response)
            else:
                self.transport.writelines((head, body))
            return await response
        except BaseException:
            self.transport.abort()
            raise
        finally:
            timer.cancel()
            if self._memory_poll:
                self._memory_poll.cancel()
            self._memory_poll = self._owner = None

    async def _stream(self, head: bytes, body: StreamedBody, response: asyncio.Future[HttpResponse]) -> None:
        self._set_tcp_options(TCP_NOTSENT_LOWAT=_UNSENT_BYTES)
        self.transport.write(head)
        offset = 0
        while offset < body.size_bytes:
            await self._is_writable.wait()
            piece = b"" if response.done() else await body.read(offset)
            if response.done() or self.transport.is_closing():
                self.transport.abort()  # The next request would be taken for the rest of this body.
                return
            self.transport.write(piece)
            offset += len(piece)

    def pause_writing(self) -> None:
        self._is_writable.clear()

    def resume_writing(self) -> None:
        self._is_writable.set()

    def _read_in_turn(self) -> None:
        """Go on reading once there is memory for the whole response."""
        assert self._owner
        length = self._headers.get("content-length", "").strip()
        if self._status and length.isdecimal():
            size = min(self._size - len(self._body) + int(length), MAX_BODY_BYTES)
        else:
            size = MEDIUM_BYTES if self._size < MEDIUM_BYTES else MAX_BODY_BYTES
        if self._memory.reserve(self.tenant, size, self._owner):
            self._reserved_bytes = size
            self.transport.resume_reading()
        else:
            self.transport.pause_reading()
            self._memory_poll = asyncio.get_running_loop().call_later(
                _MEMORY_POLL_SECONDS, self._read_in_turn
            )

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        # Keepalive probes cover the wait for a response, and the user timeout an unacknowledged request.
        half = _DEAD_PEER_SECONDS // 2
        self._set_tcp_options(
            TCP_KEEPIDLE=half, TCP_KEEPINTVL=1, TCP_KEEPCNT=half, TCP_USER_TIMEOUT=_DEAD_PEER_SECONDS * 1000
        )

    def _set_tcp_options(self, **options: int) -> None:
        for name, value in options.items():
            if hasattr(socket, name) and not self.transport.is_closing():  # Only Linux has all of them.
                self.transport.get_extra_info("socket").setsockopt(
                    socket.IPPROTO_TCP, getattr(socket, name), value
                )

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer[:FREE_BYTES] if self._reserved_bytes == FREE_BYTES else self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        if self._response is None:  # It would be taken for the response to the next request.
            self.transport.abort()
            return
        self._size += nbytes
        if self._size > MAX_BODY_BYTES:  # Before parsing, because this data may complete the response.
            logger.warning("discarded a response of more than %d bytes from %s", MAX_BODY_BYTES, self.tenant)
            self._finish(HttpResponse(self._status, {}, TOO_LARGE))
            self.transport.abort()
            return
        try:
            self._parser.feed_data(self._buffer[:nbytes])
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            self._fail(f"invalid response: {error}")
        if not self._status and self._size > MAX_HEAD_BYTES:
            self._fail(f"the response's headers are larger than {MAX_HEAD_BYTES} bytes")
        elif self._response and self._reserved_bytes <= min(self._size, MAX_BODY_BYTES - 1):
            self._read_in_turn()

    def eof_received(self) -> None:
        # The packet that closes a connection acknowledges everything that the peer has received.
        if self._response and not self._size and _has_unacknowledged_data(self.transport):
            self.is_unsent = True
            self.transport.abort()

    def connection_lost(self, exc: Exception | None) -> None:
        if self._response and not self._size and isinstance(exc, BrokenPipeError):
            self.is_unsent = True
        has_length = "content-length" in self._headers or "transfer-encoding" in self._headers
        if self._status and not has_length and exc is None:
            self._finish(HttpResponse(self._status, self._headers, bytes(self._body)))
        else:
            self._fail(f"the connection was closed before the response ended{f': {exc}' if exc else ''}")

    def on_message_begin(self) -> None:
        if self._response is None:
            self.transport.abort()

    def on_header(self, name: bytes, value: bytes) -> None:
        self._headers[name.decode("latin-1").lower()] = value.decode("latin-1")

    def on_headers_complete(self) -> None:
        status = self._parser.get_status_code()
        self._status = status if status >= _MIN_FINAL_STATUS else 0

    def on_body(self, body: bytes) -> None:
        self._body += body

    def on_message_complete(self) -> None:
        response = HttpResponse(self._status, self._headers, bytes(self._body))
        self._headers, self._body = {}, bytearray()
        if response.status:
            self._finish(response)
            if not self._parser.should_keep_alive() or self.transport.get_write_buffer_size():
                self.transport.abort()

    def _fail(self, reason: str) -> None:
        self._finish(HttpResponse(0, {}, reason.encode()))
        self.transport.abort()

    def _finish(self, response: HttpResponse) -> None:
        waiting, self._response = self._response, None
        self._is_writable.set()
        if waiting and not waiting.done():
            waiting.set_result(response)


class HttpClient:
    """A pool of connections. Use it from one event loop only."""

    def __init__(self) -> None:
        self._idle: dict[_Origin, list[_Connection]] = {}
        self._cleanup: asyncio.TimerHandle | None = None
        self._memory = ResponseMemory()
        self._buffer = memoryview(bytearray(MEDIUM_BYTES))
        """All connections share it, because each read is parsed before the next one."""

    async def request(
        self,
        method: str,
        url: str,
        headers: Mapping[str, str],
        body: bytes | StreamedBody,
        seconds: float,
        tenant: str = "",
    ) -> HttpResponse:
        """Return the response. Raises ValueError for an invalid header name.

        Header values must be percent-encoded, or come from an HTTP message. `tenant` owns the receiver,
        and the response counts towards its memory until the calling task ends.
        """
        if not _HEADER_NAMES.fullmatch("".join(headers)):
            name = next(name for name in headers if not _HEADER_NAMES.fullmatch(name))
            raise ValueError(f"{name!a} is not a valid header name")
        origin, start = _parse_url(method, url)
        lines = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
        head = f"{start}{lines}content-length: {_measure(body)}\r\n\r\n".encode("latin-1")
        if connection := self._take_idle(origin):
            response = await connection.send(head, body, seconds, tenant)
        # A request that may have arrived is not sent again here, because its handler may have run.
        if not connection or connection.is_unsent:
            try:
                connection = await self._connect(origin, seconds)
            except OSError as error:
                reason = f"cannot connect to {origin.host}:{origin.port}: {error!r}"
                return HttpResponse(0, {}, reason.encode())
            response = await connection.send(head, body, seconds, tenant)
        if not connection.transport.is_closing():
            self._put_idle(origin, connection)
        return response

    def close(self) -> None:
        """Close the idle connections."""
        if self._cleanup:
            self._cleanup.cancel()
        idle, self._idle, self._cleanup = self._idle, {}, None
        for connections in idle.values():
            for connection in connections:
                connection.transport.abort()

    async def _connect(self, origin: _Origin, seconds: float) -> _Connection:
        connect = functools.partial(
            asyncio.get_running_loop().create_connection, lambda: _Connection(self._memory, self._buffer)
        )
        tls = _tls_context() if origin.is_secure else None
        connection: _Connection
        async with asyncio.timeout(min(seconds, _DEAD_PEER_SECONDS)):
            _, connection = await connect_to_host(connect, origin.host, origin.port, tls)
        return connection

    def _take_idle(self, origin: _Origin) -> _Connection | None:
        idle = self._idle.get(origin)
        while idle:
            connection = idle.pop()
            if not connection.transport.is_closing():
                return connection
        return None

    def _put_idle(self, origin: _Origin, connection: _Connection) -> None:
        loop = asyncio.get_running_loop()
        connection.idle_since = loop.time()
        self._idle.setdefault(origin, []).append(connection)
        self._cleanup = self._cleanup or loop.call_later(_IDLE_SECONDS / 2, self._close_expired)

    def _close_expired(self) -> None:
        """Close the connections that would have been idle for too long at the next call."""
        idle, self._idle, self._cleanup = self._idle, {}, None
        loop, interval = asyncio.get_running_loop(), _IDLE_SECONDS / 2
        next_call_at = loop.time() + interval
        for origin, connections in idle.items():
            for connection in connections:
                is_kept = connection.tenant and connection is connections[-1]
                limit = _FUNCTION_IDLE_SECONDS if is_kept else _IDLE_SECONDS
                if next_call_at - connection.idle_since >= limit:
                    connection.transport.abort()
                else:
                    self._idle.setdefault(origin, []).append(connection)
        if self._idle:
            self._cleanup = loop.call_later(interval, self._close_expired)


def _has_unacknowledged_data(transport: asyncio.Transport) -> bool:
    with contextlib.suppress(OSError):  # Only Linux tells.
        return any(fcntl.ioctl(transport.get_extra_info("socket").fileno(), termios.TIOCOUTQ, bytes(4)))
    return False


def _measure(body: bytes | StreamedBody) -> int:
    return body.size_bytes if isinstance(body, StreamedBody) else len(body)


@functools.cache
def _tls_context() -> ssl.SSLContext:
    return ssl.create_default_context()
