"""Serves WSGI applications (PEP 3333), such as Flask and Django."""

import io
import sys
import threading
from collections.abc import Callable, Iterable
from typing import Any
from urllib.parse import unquote

from .exchanges import HEAD_DELAY_SECONDS, Exchange


def serve(application: Callable[..., Any], exchange: Exchange) -> None:
    """Run an application for one request, and propagate its exceptions."""
    response = _Response(exchange)
    chunks: Iterable[bytes] = ()
    try:
        chunks = application(_environ(exchange), response.start)
        if isinstance(chunks, list | tuple):
            response.write(b"".join(chunks), last=True)
            return
        response.begin_stream()
        for chunk in chunks:
            if chunk:
                response.write(chunk)
            if exchange.broken:
                return
        response.write(b"", last=True)
    finally:
        response.cancel_pending_head()
        if hasattr(chunks, "close"):
            chunks.close()


class _Response:
    """Writes a response. A timer sends the head of a stream, because a generator blocks its thread."""

    def __init__(self, exchange: Exchange) -> None:
        self._exchange = exchange
        self._lock = threading.Lock()
        self._pending_head: threading.Timer | None = None
        self._is_stream = False

    def start(self, status: str, headers: list[tuple[str, str]], error: Any = None) -> Callable[..., None]:
        """WSGI's `start_response`."""
        self.cancel_pending_head()
        if error and self._exchange.begun:
            raise error[1]
        self._exchange.start(int(status[:3]), headers)
        if self._is_stream:
            self.begin_stream()
        return self.write

    def begin_stream(self) -> None:
        self._is_stream, exchange = True, self._exchange
        if exchange.status and not exchange.begun and not exchange.header("content-length"):
            self._pending_head = threading.Timer(HEAD_DELAY_SECONDS, self._send_head)
            self._pending_head.start()

    def write(self, chunk: bytes, *, last: bool = False) -> None:
        self.cancel_pending_head()
        self._exchange.write(chunk, last=last)

    def cancel_pending_head(self) -> None:
        """Once this returns, the timer is not writing and will not write."""
        with self._lock:
            if self._pending_head:
                self._pending_head.cancel()
            self._pending_head = None

    def _send_head(self) -> None:
        with self._lock:
            if self._pending_head is threading.current_thread():
                self._exchange.write(b"")


def _environ(exchange: Exchange) -> dict[str, Any]:
    request = exchange.request
    # A name with `_` could spoof a header that a proxy has set.
    headers = {
        name.upper().replace("-", "_"): text for name, text in request.headers.items() if "_" not in name
    }
    headers.pop("TRANSFER_ENCODING", None)  # The body is already complete.
    headers.pop("CONTENT_LENGTH", None)
    target = f"{request.path}?{request.query}" if request.query else request.path
    return {
        "REQUEST_METHOD": request.method,
        "SCRIPT_NAME": "",
        "PATH_INFO": unquote(request.path, "latin-1"),
        "QUERY_STRING": request.query,
        "CONTENT_TYPE": headers.pop("CONTENT_TYPE", ""),
        "CONTENT_LENGTH": str(len(request.body)),
        "RAW_URI": target,
        "REQUEST_URI": target,
        "SERVER_NAME": exchange.server[0],
        "SERVER_PORT": str(exchange.server[1]),
        "SERVER_PROTOCOL": "HTTP/1.1",
        "REMOTE_ADDR": exchange.peer[0],
        **{f"HTTP_{name}": text for name, text in headers.items()},
        "wsgi.version": (1, 0),
        "wsgi.url_scheme": exchange.scheme,
        "wsgi.input": io.BytesIO(request.body),
        "wsgi.errors": sys.stderr,
        "wsgi.multithread": True,
        "wsgi.multiprocess": True,
        "wsgi.run_once": False,
    }
