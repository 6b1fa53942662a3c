"""Connections to one server for many threads: urllib3's pool, without its client.

urllib3 opens and checks the connections. httptools' HTTP/1.1 parser reads the responses: urllib3's client
takes five times as long for each request, mostly because http.client parses headers as those of e-mails.
"""

import contextlib
import socket
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import quote

import httptools
import urllib3
from urllib3.exceptions import ReadTimeoutError, SSLError
from urllib3.util.ssl_match_hostname import CertificateError

CONNECT_TIMEOUT_SECONDS: Final = 10.0

_SAFE: Final = "".join(map(chr, range(33, 127)))
"""Characters that are not escaped in a request's target, because its parts are escaped already."""


class InvalidHeader(ValueError):
    """A header's value holds a line break or another control character."""


_CHUNK_BYTES: Final = 2**16
"""Bytes to read at once. A TLS record holds a quarter of it."""

_FRAMING: Final = ("Content-Length", "Transfer-Encoding")
"""Headers that give the end of a body. Without them the body ends when the connection closes."""


class BrokenAnswer(OSError):
    """The connection closed before the response was complete, or the data is not HTTP."""


@dataclass(frozen=True, slots=True)
class Answer:
    """A complete response. Header names are capitalised: `Retry-After`."""

    status: int
    headers: dict[str, str]
    data: bytes
    reusable: bool
    """Whether the connection can be used for another request."""


class _Reader:
    """Collects one response from the parser's callbacks."""

    def __init__(self) -> None:
        self.answer: Answer | None = None
        self._parser = httptools.HttpResponseParser(self)
        self._headers: dict[str, str] = {}
        self._parts: list[bytes] = []
        self._in_body = False

    def feed(self, data: bytes) -> None:
        """Parse received data. Empty data: the server closed the connection. Raises BrokenAnswer."""
        if not data:
            self._close()
            return
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            raise BrokenAnswer(f"the response is not valid HTTP: {error}") from error

    def on_header(self, name: bytes, value: bytes) -> None:
        """Store one header."""
        self._headers[name.decode("latin-1").title()] = value.decode("latin-1")

    def on_headers_complete(self) -> None:
        """Note that the headers are complete."""
        self._in_body = True

    def on_body(self, part: bytes) -> None:
        """Store a part of the body."""
        self._parts.append(part)

    def on_message_complete(self) -> None:
        """Complete the response, unless it is an interim one (1xx)."""
        if self._parser.get_status_code() < 200:
            self._headers, self._in_body = {}, False
        else:
            self._finish(reusable=self._parser.should_keep_alive())

    def _close(self) -> None:
        if not self._in_body or not self._headers.keys().isdisjoint(_FRAMING):
            raise BrokenAnswer("the connection was closed before the response was complete")
        self._finish(reusable=False)

    def _finish(self, *, reusable: bool) -> None:
        parser = self._parser
        self.answer = Answer(parser.get_status_code(), self._headers, b"".join(self._parts), reusable)
        del self._parser  # breaks a reference cycle, which only garbage collection would free


def exchange(channel: socket.socket, request: bytes, seconds: float) -> Answer:
    """Send a request and return the response.

    Raises TimeoutError if nothing could be sent or received for `seconds`, and OSError if the connection
    broke.
    """
    channel.settimeout(seconds)
    channel.sendall(request)
    return answer(channel)


def answer(channel: socket.socket) -> Answer:
    """Return the response to a request that was sent. Raises as `exchange`, with the socket's own timeout."""
    reader = _Reader()
    while reader.answer is None:
        reader.feed(channel.recv(_CHUNK_BYTES))
    return reader.answer


class Connections:
    """Kept-alive connections to one server. Thread-safe. `host` is the value of the Host header."""

    def __init__(self, pool: urllib3.HTTPConnectionPool, host: str) -> None:
        self._pool = pool
        self._host = host

    def request(
        self, method: str, target: str, headers: Iterable[tuple[str, str]], body: bytes | None, seconds: float
    ) -> Answer:
        """Send one request and return its response, whatever the status. Redirects are not followed.

        Raises urllib3's HTTPError, OSError and InvalidHeader.
        """
        request = self._text(method, target, headers, body)
        with self._borrowed(seconds) as connection:
            answer = exchange(connection.sock, request, seconds)
            if not answer.reusable:
                connection.close()
        return answer

    def close(self) -> None:
        """Close idle connections. Running requests end normally."""
        self._pool.close()

    def _text(
        self, method: str, target: str, headers: Iterable[tuple[str, str]], body: bytes | None
    ) -> bytes:
        """Return the whole request as one piece, so that the server wakes up once."""
        if not target.isascii() or not target.isprintable() or " " in target:
            target = quote(target, safe=_SAFE)
        pairs = [("Host", self._host), *headers]
        if body is not None:
            pairs.append(("Content-Length", str(len(body))))
        if not "".join(value for _, value in pairs).isprintable():
            raise InvalidHeader("a request header contains a line break or another control character")
        lines = [f"{method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in pairs)]
        return "\r\n".join((*lines, "\r\n")).encode("latin-1") + (body or b"")

    @contextlib.contextmanager
    def _borrowed(self, seconds: float) -> Iterator[Any]:
        """Borrow an open connection. After an error it is closed, and reopened for the next request."""
        connection: Any = self._pool._get_conn()
        try:
            if connection.is_closed:
                connection.timeout = min(CONNECT_TIMEOUT_SECONDS, seconds)
                connection.connect()
            yield connection
        except BaseException as error:
            connection.close()
            if isinstance(error, CertificateError):
                raise SSLError(error) from error
            if isinstance(error, TimeoutError):
                raise ReadTimeoutError(self._pool, "", f"Read timed out. (read timeout={seconds})") from error
            raise
        finally:
            self._pool._put_conn(connection)
