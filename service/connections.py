"""Limits what a client may cost before its request has begun: the request's head, and idle connections.

uvicorn limits heads for h11 only, which is slower; httptools keeps headers of any length, for any time.
"""

import asyncio
import heapq
from http import HTTPStatus
from typing import Final

from httptools import HttpParserError
from uvicorn.protocols.http.httptools_impl import STATUS_LINE, HttpToolsProtocol

from service.request_body import LINGER_IDLE_SECONDS

MAX_HEAD_BYTES: Final = 64 * 1024
"""Longest request line with its headers, and longest trailers."""
MAX_HEADERS: Final = 256
HEAD_SECONDS: Final = 10.0
"""How long a head may take from its first byte, and a TLS handshake."""

MAX_CONNECTIONS: Final = 1000
"""Open connections of each port: strangers on one take no place of the Broker's on another."""


class Connection(HttpToolsProtocol):
    """A client's connection."""

    _since = 0.0
    """When it was opened, or its latest request began."""
    _in_head = False
    _unread = 0
    """Bytes since the last complete head or piece of a body."""
    _refused = False

    @property
    def _port(self) -> int | None:
        return self.server[1] if self.server else None

    @property
    def _is_idle(self) -> bool:
        """Whether no request is being answered."""
        return self.cycle is None or self.cycle.response_complete

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override] # as in uvicorn
        """Wait for the first request as long as for the next ones; uvicorn would wait for ever."""
        super().connection_made(transport)
        self._since = self.loop.time()
        self._end_at(self._since + self.timeout_keep_alive)
        if len(self.connections) > MAX_CONNECTIONS:
            self._make_room()

    def connection_lost(self, exc: Exception | None) -> None:
        """Forget the connection; uvicorn would keep one that was reset until its time is over."""
        super().connection_lost(exc)
        self._unset_keepalive_if_required()

    def data_received(self, data: bytes) -> None:
        """Take bytes. Those of a refused client are discarded, so that it gets to read why."""
        if self._refused:
            return
        self._unread += len(data)
        super().data_received(data)
        if self._unread > MAX_HEAD_BYTES or len(self.headers or ()) > MAX_HEADERS:
            self._refuse_head()
        elif self._is_idle:
            now, wait = self.loop.time(), self.timeout_keep_alive
            self._end_at(self._since + HEAD_SECONDS if self._in_head else now + wait)

    def on_message_begin(self) -> None:
        """Begin a head."""
        super().on_message_begin()
        self._since, self._in_head = self.loop.time(), True

    def on_headers_complete(self) -> None:
        """Begin the request, unless its head came at once and is beyond the limits."""
        size = len(self.url) + sum(len(name) + len(value) + 4 for name, value in self.headers)
        if size > MAX_HEAD_BYTES or len(self.headers) > MAX_HEADERS:
            self._refuse_head()
            raise HttpParserError
        self._in_head, self._unread = False, 0
        super().on_headers_complete()
        self.headers = []  # trailers would become headers of the request, past whatever has checked these

    def on_body(self, body: bytes) -> None:
        """Take a piece of a body, which the application limits."""
        self._unread = 0
        super().on_body(body)

    def on_response_complete(self) -> None:
        """Wait for the next request, or for the client to take the last answer."""
        super().on_response_complete()
        if self.transport.is_closing():
            self._end_at(self.loop.time() + self.timeout_keep_alive)

    def send_400_response(self, msg: str) -> None:
        """Refuse what is no HTTP."""
        self._refuse(HTTPStatus.BAD_REQUEST, msg)

    def timeout_keep_alive_handler(self) -> None:
        """End an idle connection, also one whose client does not take its answer."""
        if self._in_head and self._is_idle:
            self._refuse(
                HTTPStatus.REQUEST_TIMEOUT,
                f"The request headers did not arrive within {HEAD_SECONDS:g} seconds; retry the request.",
            )
        elif self.transport.get_write_buffer_size():
            self.transport.abort()
        else:
            self.transport.close()

    def _refuse_head(self) -> None:
        self._refuse(
            HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE,
            f"The request headers are too large; allowed: {MAX_HEAD_BYTES} bytes and {MAX_HEADERS} headers.",
        )

    def _refuse(self, status: int, text: str) -> None:
        """Answer what has not become a request, and end the connection soon."""
        if self._refused:
            return
        self._refused = True
        if not self._is_idle:  # trailers: the answer to the request may have begun
            self.transport.close()
            return
        kind = "content-type: text/plain; charset=utf-8"
        head = f"{kind}\r\ncontent-length: {len(text)}\r\nconnection: close\r\n\r\n"
        self.transport.write(STATUS_LINE[status] + (head + text).encode())
        if self.transport.can_write_eof():
            self.transport.write_eof()
        # Closed at once, it would be reset by what the client still sends, and the answer lost.
        self.loop.call_later(LINGER_IDLE_SECONDS, self.transport.abort)

    def _end_at(self, time: float) -> None:
        self._unset_keepalive_if_required()
        self.timeout_keep_alive_task = self.loop.call_at(time, self.timeout_keep_alive_handler)

    def _make_room(self) -> None:
        """Beyond the limit of a port, end the connections there that have been idle for longest."""
        connections = [each for each in self.connections if isinstance(each, Connection)]
        beside = [each for each in connections if each._port == self._port]
        idle = (each for each in beside if each._is_idle)
        for each in heapq.nsmallest(len(beside) - MAX_CONNECTIONS, idle, key=lambda each: each._since):
            each.transport.abort()
