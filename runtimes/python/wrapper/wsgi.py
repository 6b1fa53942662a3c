"""Serves WSGI applications (PEP 3333), such as Flask and Django."""

import io
import sys
from collections.abc import Callable
from typing import Any
from urllib.parse import unquote

from .exchanges import Exchange


def serve(application: Callable[..., Any], exchange: Exchange) -> None:
    """Run an application for one request, and propagate its exceptions."""

    def start_response(status: str, headers: list[tuple[str, str]], error: Any = None) -> Callable[..., None]:
        if error and exchange.begun:
            raise error[1]
        exchange.start(int(status[:3]), headers)
        return exchange.write

    chunks = application(_environ(exchange), start_response)
    try:
        if isinstance(chunks, list | tuple):
            exchange.write(b"".join(chunks), last=True)
            return
        for chunk in chunks:
            if chunk:
                exchange.write(chunk)
            if exchange.broken:
                return
        exchange.write(b"", last=True)
    finally:
        if hasattr(chunks, "close"):
            chunks.close()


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
