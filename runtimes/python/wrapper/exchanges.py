"""A request of the web with its answer, which is sent piece by piece as an application makes it."""

import re
import threading
import time
from collections.abc import Iterable
from http import HTTPStatus

from .http11 import CLOSE, NAME, Request, date
from .request_origins import client_address
from .response_headers import filter_headers
from .server import Connection

_HEADER = re.compile(rf"{NAME}: [\t\x20-\x7e\x80-\xff]*")
_OF_CONNECTION = frozenset({"connection", "keep-alive", "transfer-encoding"})
"""Headers that are the server's own."""
_REASONS = {each.value: each.phrase for each in HTTPStatus}


class Exchange:
    """One whose answer is kept, as for an event."""

    peer = ("127.0.0.1", 0)
    """Address and port of who asks."""

    def __init__(self, request: Request) -> None:
        self.request = request
        self.status = 0
        """0 until the application has said one."""
        self.headers: list[tuple[str, str]] = []
        """Names are lower case."""
        self.body = bytearray()
        self.begun = self.ended = False
        self.broken = False
        """Whether nothing more can be sent: the caller has gone, or the time is over."""

    @property
    def scheme(self) -> str:
        """The scheme by which the caller has reached the gateway."""
        return "https" if self.request.headers.get("x-forwarded-proto") == "https" else "http"

    def start(self, status: int, headers: Iterable[tuple[str, str]]) -> None:
        """Take the head, which is sent with the first piece. Raises ValueError."""
        if not 200 <= status <= 599:
            raise ValueError(f"the response status is {status}; it must be between 200 and 599")
        said = [(name.lower(), value) for name, value in headers]
        for name, value in said:
            if not _HEADER.fullmatch(f"{name}: {value}") or ":" in name:
                raise ValueError(f"the response header {name!r} contains an invalid character")
        self.status, self.headers = status, [each for each in said if each[0] not in _OF_CONNECTION]

    def header(self, name: str) -> str:
        """Return a header of the answer, empty if it has none."""
        return next((value for each, value in self.headers if each == name), "")

    def write(self, piece: bytes, *, last: bool = False) -> None:
        """Add a piece to the answer. Raises ValueError for one that does not fit its head."""
        if not self.status or self.ended:
            raise ValueError("response data was sent before the status or after the end of the response")
        self._send(piece, last)
        self.ended = last

    def is_gone(self) -> bool:
        """Return whether nobody waits for the answer any more."""
        return self.broken

    def _send(self, piece: bytes, last: bool) -> None:
        self.begun = True
        self.body += piece


class Connected(Exchange):
    """One whose answer goes to a connection."""

    def __init__(self, request: Request, connection: Connection) -> None:
        super().__init__(request)
        self.peer = client_address(request.headers, connection.peer, connection.admission.address_header)
        self._connection = connection
        self._admission = connection.admission
        self._lock = threading.Lock()
        self._has_body = self._chunked = False
        self._left: int | None = None
        """Bytes that are missing to its Content-Length; None: it has none."""

    def is_gone(self) -> bool:
        """See Exchange."""
        return self.broken or self._connection.is_gone()

    def take_away(self) -> None:
        """Let the application send nothing more, from any thread; `begun` is final then."""
        with self._lock:
            self.broken = True

    def _send(self, piece: bytes, last: bool) -> None:
        head = b"" if self.begun else self._head(len(piece) if last else None)
        piece = self._framed(piece, last) if self._has_body else b""
        with self._lock:
            if self.broken:
                return
            self.begun = True
        try:
            if head or piece:
                self._connection.socket.sendall(head + piece)
            elif not last:  # no failed write would end an endless answer to HEAD
                self.broken = self.is_gone()
        except OSError:
            self.broken = True

    def _head(self, length: int | None) -> bytes:
        """Return the head; `length` is that of the whole body, if it is known."""
        self.headers = filter_headers(self.headers, self._admission)
        lines = [f"{name}: {value}" for name, value in self.headers]
        is_head_only = self.request.method == "HEAD" or self._admission.is_preflight
        self._has_body = not is_head_only and self.status not in (204, 304)
        said = self.header("content-length")
        self._left = int(said) if said else length
        # Without chunks, which HTTP/1.0 does not have, the end of the connection is that of the body.
        self._chunked = self._has_body and self._left is None and self.request.keep_alive
        if self._chunked:
            lines.append("Transfer-Encoding: chunked")
        elif self._has_body and not said and length is not None:
            lines.append(f"Content-Length: {length}")
        if not self.header("date"):
            lines.append(date(int(time.time())))
        first = f"HTTP/1.1 {self.status} {_REASONS.get(self.status, 'Unknown')}"
        return "\r\n".join((first, *lines, "\r\n" if self.request.keep_alive else f"{CLOSE}\r\n")).encode(
            "latin-1"
        )

    def _framed(self, piece: bytes, last: bool) -> bytes:
        if self._chunked:
            return (b"%x\r\n%b\r\n" % (len(piece), piece) if piece else b"") + (b"0\r\n\r\n" if last else b"")
        if self._left is not None:
            self._left -= len(piece)
            if self._left < 0 or (last and self._left):
                raise ValueError("the length of the response body does not match Content-Length")
        return piece
