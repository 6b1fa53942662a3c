"""Limits the size and duration of request headers, and the number of idle connections.

uvicorn limits headers only with h11, which is slower. httptools buffers headers of any size for any time.
"""

import asyncio
import heapq
from http import HTTPStatus
from typing import Final

from httptools import HttpParserError
from uvicorn.protocols.http.httptools_impl import STATUS_LINE, HttpToolsProtocol

from automation.events.size_limits import MAX_ATTRIBUTES_BYTES, MAX_HEADER_BYTES, MAX_HEADERS
from service.http.request_body import LINGER_IDLE_SECONDS

HEAD_SECONDS: Final = 10.0
"""Timeout for the headers from their first byte, and for a TLS handshake."""

MAX_CONNECTIONS: Final = 1000
"""Limit per port, so that anonymous clients on one port cannot displace the Broker on another."""


class Connection(HttpToolsProtocol):
    """A client's connection."""

    max_head_bytes = MAX_ATTRIBUTES_BYTES
    """Maximum size of the request line and headers, and of the trailers."""
    _since = 0.0
    """When the connection was opened, or when its latest request started."""
    _in_head = False
    _unread = 0
    """Bytes received since the last complete headers or body chunk."""
    _rejected = False

    @property
    def _port(self) -> int | None:
        return self.server[1] if self.server else None

    @property
    def _is_idle(self) -> bool:
        """Whether no request is in progress."""
        return self.cycle is None or self.cycle.response_complete

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override] # as in uvicorn
        """Apply the keep-alive timeout to the first request too. uvicorn would wait forever."""
        super().connection_made(transport)
        self._since = self.loop.time()
        self._schedule_timeout(self._since + self.timeout_keep_alive)
        if len(self.connections) > MAX_CONNECTIONS:
            self._evict_idle()

    def connection_lost(self, exc: Exception | None) -> None:
        """Cancel the timer. uvicorn would keep a reset connection until its timeout."""
        super().connection_lost(exc)
        self._unset_keepalive_if_required()

    def data_received(self, data: bytes) -> None:
        """Parse received bytes. Discard those of a rejected client, so that it can read the response."""
        if self._rejected:
            return
        self._unread += len(data)
        super().data_received(data)
        if self._unread > self.max_head_bytes or len(self.headers or ()) > MAX_HEADERS:
            self._reject_headers()
        elif self._is_idle:
            now, wait = self.loop.time(), self.timeout_keep_alive
            self._schedule_timeout(self._since + HEAD_SECONDS if self._in_head else now + wait)

    def on_message_begin(self) -> None:
        """Start the timer for the headers."""
        super().on_message_begin()
        self._since, self._in_head = self.loop.time(), True

    def on_headers_complete(self) -> None:
        """Start the request, unless its headers arrived in one read and exceed the limits."""
        size = len(self.url) + sum(len(name) + len(value) + 4 for name, value in self.headers)
        if size > self.max_head_bytes or len(self.headers) > MAX_HEADERS:
            self._reject_headers()
            raise HttpParserError
        self._in_head, self._unread = False, 0
        super().on_headers_complete()
        # Otherwise trailers would be added to the request's headers after those were checked.
        self.headers = []

    def on_body(self, body: bytes) -> None:
        """Receive a body chunk. The application limits the body's size."""
        self._unread = 0
        super().on_body(body)

    def on_response_complete(self) -> None:
        """Wait for the next request, or for the client to read the last response."""
        super().on_response_complete()
        if self.transport.is_closing():
            self._schedule_timeout(self.loop.time() + self.timeout_keep_alive)

    def send_400_response(self, msg: str) -> None:
        """Reject invalid HTTP."""
        self._reject(HTTPStatus.BAD_REQUEST, msg)

    def timeout_keep_alive_handler(self) -> None:
        """Close an idle connection, including one whose client does not read its response."""
        if self._in_head and self._is_idle:
            self._reject(
                HTTPStatus.REQUEST_TIMEOUT,
                f"The request headers did not arrive within {HEAD_SECONDS:g} seconds; retry the request.",
            )
        elif self.transport.get_write_buffer_size():
            self.transport.abort()
        else:
            self.transport.close()

    def _reject_headers(self) -> None:
        self._reject(
            HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE,
            f"The request headers are too large; allowed: {self.max_head_bytes} bytes and {MAX_HEADERS} "
            "headers.",
        )

    def _reject(self, status: int, text: str) -> None:
        """Send an error for input that never became a request, and close the connection shortly."""
        if self._rejected:
            return
        self._rejected = True
        if not self._is_idle:  # Invalid trailers: the response may already have started.
            self.transport.close()
            return
        content_type = "content-type: text/plain; charset=utf-8"
        head = f"{content_type}\r\ncontent-length: {len(text)}\r\nconnection: close\r\n\r\n"
        self.transport.write(STATUS_LINE[status] + (head + text).encode())
        if self.transport.can_write_eof():
            self.transport.write_eof()
        # If the connection closed immediately, the client's remaining data would reset it and the response
        # would be lost.
        self.loop.call_later(LINGER_IDLE_SECONDS, self.transport.abort)

    def _schedule_timeout(self, time: float) -> None:
        self._unset_keepalive_if_required()
        self.timeout_keep_alive_task = self.loop.call_at(time, self.timeout_keep_alive_handler)

    def _evict_idle(self) -> None:
        """Close the longest-idle connections of a port that is over its limit."""
        connections = [connection for connection in self.connections if isinstance(connection, Connection)]
        same_port = [connection for connection in connections if connection._port == self._port]
        idle = (connection for connection in same_port if connection._is_idle)
        for connection in heapq.nsmallest(
            len(same_port) - MAX_CONNECTIONS, idle, key=lambda connection: connection._since
        ):
            connection.transport.abort()


class BrokerConnection(Connection):
    """A connection to a port that the Broker delivers to. Its headers have room for any accepted event."""

    max_head_bytes = MAX_HEADER_BYTES
