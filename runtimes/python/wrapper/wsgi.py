"""Applications by WSGI (PEP 3333), such as Flask's and Django's."""

import io
import sys
from collections.abc import Callable
from typing import Any
from urllib.parse import unquote

from .exchanges import Exchange


def serve(application: Callable[..., Any], exchange: Exchange) -> None:
    """Have an application answer a request. Raises what the application raises."""

    def start_response(status: str, headers: list[tuple[str, str]], error: Any = None) -> Callable[..., None]:
        if error and exchange.begun:
            raise error[1]
        exchange.start(int(status[:3]), headers)
        return exchange.write

    pieces = application(_environ(exchange), start_response)
    try:
        if isinstance(pieces, list | tuple):
            exchange.write(b"".join(pieces), last=True)
            return
        for piece in pieces:
            if piece:
                exchange.write(piece)
            if exchange.broken:
                return
        exchange.write(b"", last=True)
    finally:
        if hasattr(pieces, "close"):
            pieces.close()


def _environ(exchange: Exchange) -> dict[str, Any]:
    request = exchange.request
    # A name with `_` could pass for a header that a proxy has set.
    named = {
        name.upper().replace("-", "_"): text for name, text in request.headers.items() if "_" not in name
    }
    named.pop("TRANSFER_ENCODING", None)  # the body is whole
    named.pop("CONTENT_LENGTH", None)
    return {
        "REQUEST_METHOD": request.method,
        "SCRIPT_NAME": "",
        "PATH_INFO": unquote(request.path, "latin-1"),
        "QUERY_STRING": request.query,
        "CONTENT_TYPE": named.pop("CONTENT_TYPE", ""),
        "CONTENT_LENGTH": str(len(request.body)),
        "SERVER_NAME": "localhost",
        "SERVER_PORT": "80",
        "SERVER_PROTOCOL": "HTTP/1.1",
        "REMOTE_ADDR": exchange.peer[0],
        **{f"HTTP_{name}": text for name, text in named.items()},
        "wsgi.version": (1, 0),
        "wsgi.url_scheme": exchange.scheme,
        "wsgi.input": io.BytesIO(request.body),
        "wsgi.errors": sys.stderr,
        "wsgi.multithread": True,
        "wsgi.multiprocess": True,
        "wsgi.run_once": False,
    }
