"""An HTTP/1.1 request parser without I/O. `server.py` does the I/O.

The parser is strict, to prevent request smuggling. Lines must end with CRLF. A message has a length or is
chunked, never both. Significant headers must not be repeated. All sizes are limited. Invalid input raises
`BadRequest` with the status to return.
"""

import functools
import re
import time
from collections.abc import Mapping
from typing import NamedTuple

from .clients import CORRECTED_HEADERS
from .limits import MAX_HEADER_BYTES

MAX_CHUNK_LINE_BYTES = 256
"""Limit for a chunk's size line, including the ignored extensions and CRLF."""

REASONS = {
    100: "Continue",
    200: "OK",
    400: "Bad Request",
    401: "Unauthorized",
    403: "Forbidden",
    404: "Not Found",
    405: "Method Not Allowed",
    408: "Request Timeout",
    413: "Content Too Large",
    415: "Unsupported Media Type",
    417: "Expectation Failed",
    422: "Unprocessable Content",
    431: "Request Header Fields Too Large",
    500: "Internal Server Error",
    501: "Not Implemented",
    503: "Service Unavailable",
    504: "Gateway Timeout",
    505: "HTTP Version Not Supported",
}
CONTINUE = b"HTTP/1.1 100 Continue\r\n\r\n"
CLOSE = "Connection: close\r\n"

NAME = r"[!#$%&'*+\-.^_`|~0-9A-Za-z]+"
_REQUEST_LINE = re.compile(rf"({NAME}) (/[\x21-\x7e]*|\*) HTTP/([0-9])\.([0-9])")
_AUTHORITY = re.compile(r" https?://[^/? ]+/?", re.IGNORECASE)
"""The scheme and authority of an absolute-form request target."""
_HEADER = re.compile(rf"^({NAME}):([\t\x20-\x7e\x80-\xff]*)\r\n", re.MULTILINE)
_LENGTH = re.compile(r"[0-9]{1,15}", re.ASCII)
_CHUNK_SIZE = re.compile(rb"([0-9A-Fa-f]{1,16})(?:[ \t]*;[^\r\n]*)?")
_UNIQUE_HEADERS = frozenset(
    {"authorization", "content-encoding", "content-length", "content-type", "expect", "host"}
    | {"transfer-encoding", "x-correlation-id"}
)


class BadRequest(Exception):
    """The peer sent an invalid request. The connection cannot be reused."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status
        """The HTTP status to return."""
        self.message = message


class Request(NamedTuple):
    """An HTTP request.

    Header names are lowercase. Repeated headers are joined by `, `, and repeated cookies by `; `.
    """

    method: str
    path: str
    """The target's path, without its query."""
    headers: dict[str, str]
    body: bytes
    keep_alive: bool
    """Whether the peer wants to send another request over this connection."""
    query: str = ""
    """The query string, without the `?`."""
    raw_headers: str = ""
    """The raw header lines if a header name is repeated, otherwise empty."""

    @property
    def is_websocket(self) -> bool:
        """Whether it asks for a WebSocket. Other upgrades, such as h2c, would bypass the wrapper's checks."""
        return (
            self.headers.get("upgrade", "").lower() == "websocket"
            and "upgrade" in self.headers.get("connection", "").lower()
            and self.method == "GET"
            and not has_body(self.headers)
        )

    def split_headers(self) -> list[tuple[str, str]]:
        """Return the headers with one entry for each line that was sent."""
        if not self.raw_headers:
            return list(self.headers.items())
        lines = ((name.lower(), value.strip(" \t")) for name, value in _HEADER.findall(self.raw_headers))
        corrected = ("host", *CORRECTED_HEADERS)
        return [
            *((name, value) for name, value in self.headers.items() if name in corrected),
            *((name, value) for name, value in lines if name not in corrected),
        ]


class Response(NamedTuple):
    """A response before framing. `encode` adds Content-Length and Connection."""

    status: int
    headers: tuple[str, ...] = ()
    """Header lines, without line endings."""
    body: bytes = b""


SENT = Response(0)
"""Marks a response that the application has already sent completely."""


def has_body(headers: Mapping[str, str]) -> bool:
    """Return whether a request's headers declare a body."""
    return "transfer-encoding" in headers or bool(headers.get("content-length", "").strip("0"))


def encode(response: Response, *, keep_alive: bool, head_only: bool = False) -> bytes:
    """Frame a response. `head_only` omits the body, as required for HEAD.

    Raises ValueError if a header would break the framing.
    """
    status, headers, body = response
    lines = "\r\n".join(
        (
            f"HTTP/1.1 {status} {REASONS.get(status, 'Unknown')}",
            date_header(int(time.time())),
            *headers,
            f"Content-Length: {len(body)}",
        )
    )
    count = len(headers) + 2
    if lines.count("\n") != count or lines.count("\r") != count:
        raise ValueError("a response header contains a line break")
    head = f"{lines}\r\n{'' if keep_alive else CLOSE}\r\n".encode("latin-1", "replace")
    return head if head_only else head + body


@functools.lru_cache(maxsize=1)
def date_header(seconds: int) -> str:
    """Return the Date header. time.strftime would use the function's locale for the names."""
    now = time.gmtime(seconds)
    day, month = _DAYS[now.tm_wday], MONTHS[now.tm_mon - 1]
    return f"Date: {day}, {now.tm_mday:02} {month} {now.tm_year} {time.strftime('%H:%M:%S', now)} GMT"


_DAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")


class RequestReader:
    """Buffers the bytes of one connection and parses requests from them, in order.

    Call `receive` with all incoming data, then `next_request` until it returns None. The reader is unusable
    after a `BadRequest`.
    """

    def __init__(self, *, max_body_bytes: int) -> None:
        self._max_body_bytes = max_body_bytes
        self._buffer = bytearray()
        self._head: _Head | None = None
        self._body: _FixedBody | _ChunkedBody = _FixedBody(0)

    @property
    def in_head(self) -> bool:
        """Whether a request has started to arrive, but its headers are incomplete."""
        return self._head is None and bool(self._buffer)

    def receive(self, data: bytes) -> None:
        """Buffer bytes from the peer."""
        self._buffer += data

    def discard(self) -> None:
        """Free the buffered bytes of a rejected request."""
        self._buffer, self._body = bytearray(), _FixedBody(0)

    def next_head(self) -> Request | None:
        """Return the next request without its body, or None when more bytes are needed. Raises BadRequest."""
        if self._head is None:
            self._head = self._take_head()
            if self._head is None:
                return None
            self._body = _body_reader(self._head.request, self._max_body_bytes)
        return self._head.request

    def next_request(self) -> Request | None:
        """Return the next whole request, or None when more bytes are needed. Raises BadRequest."""
        if (head := self.next_head()) is None or (body := self._body.take(self._buffer)) is None:
            return None
        self._head = None
        return Request(
            head.method, head.path, head.headers, body, head.keep_alive, head.query, head.raw_headers
        )

    def take_continue(self) -> bool:
        """Return True, once per request, if the peer waits for `100 Continue`."""
        if self._head is None or not self._head.expects_continue or self._buffer:
            return False
        self._head = self._head._replace(expects_continue=False)
        return True

    def _take_head(self) -> "_Head | None":
        while self._buffer.startswith(b"\r\n"):  # Some clients send an empty line after a body.
            del self._buffer[:2]
        end = self._buffer.find(b"\r\n\r\n")
        if end > MAX_HEADER_BYTES or (end < 0 and len(self._buffer) > MAX_HEADER_BYTES):
            raise BadRequest(431, f"the request headers exceed {MAX_HEADER_BYTES} bytes")
        if end < 0:
            return None
        line, _, headers = self._buffer[: end + 2].decode("latin-1").partition("\r\n")
        del self._buffer[: end + 4]
        return _parse_head(line, headers)


class _Head(NamedTuple):
    request: Request
    """The request without its body."""
    expects_continue: bool


class _FixedBody:
    def __init__(self, length: int) -> None:
        self._length = length

    def take(self, buffer: bytearray) -> bytes | None:
        if len(buffer) < self._length:
            return None
        body = bytes(memoryview(buffer)[: self._length])  # A slice of the buffer would be a further copy.
        del buffer[: self._length]
        return body


class _ChunkedBody:
    def __init__(self, max_bytes: int) -> None:
        self._max_bytes = max_bytes
        self._body = bytearray()
        self._position = 0
        """Offset of the first chunk that is not yet in `_body`. The buffer is trimmed once, at the end."""
        self._last = False

    def take(self, buffer: bytearray) -> bytes | None:
        while not self._last:
            if not self._take_chunk(buffer):
                del buffer[: self._position]
                self._position = 0
                return None
        return self._take_trailers(buffer)

    def _take_chunk(self, buffer: bytearray) -> bool:
        line_end = buffer.find(b"\r\n", self._position, self._position + MAX_CHUNK_LINE_BYTES)
        if line_end < 0:
            if len(buffer) - self._position >= MAX_CHUNK_LINE_BYTES:
                raise BadRequest(400, "a chunk does not start with a hexadecimal size")
            return False
        size = self._parse_chunk_size(bytes(buffer[self._position : line_end]))
        if size == 0:
            self._last = True
            self._position = line_end  # Keep this line ending, so that empty trailers need no special case.
            return True
        end = line_end + 2 + size
        if len(buffer) < end + 2:
            return False
        if buffer[end : end + 2] != b"\r\n":
            raise BadRequest(400, "a chunk is longer than its declared size")
        self._body += buffer[line_end + 2 : end]
        self._position = end + 2
        return True

    def _parse_chunk_size(self, line: bytes) -> int:
        match = _CHUNK_SIZE.fullmatch(line)
        if match is None:
            raise BadRequest(400, "a chunk does not start with a hexadecimal size")
        size = int(match[1], 16)
        if len(self._body) + size > self._max_bytes:
            raise BadRequest(413, f"the body is larger than {self._max_bytes} bytes")
        return size

    def _take_trailers(self, buffer: bytearray) -> bytes | None:
        end = buffer.find(b"\r\n\r\n", self._position)
        size = (end if end >= 0 else len(buffer)) - self._position
        if size > MAX_HEADER_BYTES:
            raise BadRequest(431, f"the trailers are larger than {MAX_HEADER_BYTES} bytes")
        if end < 0:
            return None
        _parse_headers(buffer[self._position + 2 : end + 2].decode("latin-1"))
        del buffer[: end + 4]
        return bytes(self._body)


def _parse_head(line: str, lines: str) -> _Head:
    match = _REQUEST_LINE.fullmatch(line) or _REQUEST_LINE.fullmatch(_AUTHORITY.sub(" /", line, count=1))
    if match is None:
        raise BadRequest(400, "the request line is not `METHOD /path HTTP/1.1`")
    method, target, major, minor = match.groups()
    if major != "1":
        raise BadRequest(505, f"HTTP/{major}.{minor} is not supported; use HTTP/1.1 or HTTP/1.0")
    headers = _parse_headers(lines)
    is_http11 = minor != "0"
    if is_http11 and "host" not in headers:
        raise BadRequest(400, "the Host header is missing")
    if " " in headers.get("host", ""):
        raise BadRequest(400, "the Host header is invalid")
    if not is_http11 and "transfer-encoding" in headers:
        raise BadRequest(400, "HTTP/1.0 does not support Transfer-Encoding")
    path, _, query = target.partition("?")
    raw_headers = lines if len(headers) < lines.count("\n") else ""
    request = Request(method, path, headers, b"", _keep_alive(headers, is_http11), query, raw_headers)
    return _Head(request, _expects_continue(headers, is_http11))


def _parse_headers(lines: str) -> dict[str, str]:
    """Parse header lines. Each line must include its line ending."""
    pairs = _HEADER.findall(lines)
    if len(pairs) != lines.count("\n"):  # Every line must match exactly one header.
        raise BadRequest(400, "a header is not in the form `name: value`")
    headers: dict[str, str] = {}
    for name, value in pairs:
        name, value = name.lower(), value.strip(" \t")
        if name in headers:
            if name in _UNIQUE_HEADERS or name.startswith("ce-"):
                raise BadRequest(400, f"the header {name} is duplicated")
            value = headers[name] + ("; " if name == "cookie" else ", ") + value
        headers[name] = value
    return headers


def _keep_alive(headers: dict[str, str], is_http11: bool) -> bool:
    if not is_http11 or "connection" not in headers:
        return is_http11
    return "close" not in {option.strip().lower() for option in headers["connection"].split(",")}


def _expects_continue(headers: dict[str, str], is_http11: bool) -> bool:
    expectation = headers.get("expect")
    if not is_http11 or expectation is None:
        return False
    if expectation.lower() != "100-continue":
        raise BadRequest(417, "only Expect: 100-continue is supported")
    return True


def _body_reader(head: Request, max_bytes: int) -> _FixedBody | _ChunkedBody:
    length, encoding = head.headers.get("content-length"), head.headers.get("transfer-encoding")
    if encoding is not None:
        if length is not None:
            raise BadRequest(400, "Transfer-Encoding and Content-Length are mutually exclusive")
        if encoding.lower() != "chunked":
            raise BadRequest(501, "only chunked transfer encoding is supported")
        return _ChunkedBody(max_bytes)
    if length is None:
        return _FixedBody(0)
    if not _LENGTH.fullmatch(length):
        raise BadRequest(400, "Content-Length is not a number")
    if int(length) > max_bytes:
        raise BadRequest(413, f"the body is larger than {max_bytes} bytes")
    return _FixedBody(int(length))
