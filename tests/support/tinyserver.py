"""A small HTTP server that returns scripted responses and records requests."""

import contextlib
import json
import queue
import ssl
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import TracebackType
from typing import Any
from urllib.parse import parse_qs, urlsplit

from tests.support.servers import serve_in_thread


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    query: dict[str, str]
    headers: dict[str, str]
    body: Any


@dataclass(frozen=True)
class Response:
    status: int = 200
    body: Any = None
    headers: dict[str, str] = field(default_factory=dict)
    stream: "queue.Queue[Any] | None" = None
    """JSON lines or bytes to send as they are queued. None ends the response."""


Handler = Callable[[Request], Response]


def _parse_body(raw: bytes) -> Any:
    try:
        return json.loads(raw) if raw else None
    except ValueError:
        return raw.decode(errors="replace")


def status(code: int, reason: str, message: str, **details: Any) -> Response:
    """Return a failure in the API server's Status format."""
    body = {"kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": message}
    return Response(code, body | ({"details": details} if details else {}))


class _Server(ThreadingHTTPServer):
    request_queue_size = 128  # a client that finds the queue full retries only after a second

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exception(), ConnectionError):  # a client may disconnect
            super().handle_error(request, client_address)


class TinyServer:
    """Returns the queued `answers`, then uses `handler`. Records requests and counts connections."""

    def __init__(self, tls: ssl.SSLContext | None = None, port: int = 0) -> None:
        self.requests: list[Request] = []
        self.answers: list[Response] = []
        self.handler: Handler = lambda request: status(404, "NotFound", f"nothing at {request.path}")
        self.connections = 0
        self._server = _Server(("127.0.0.1", port), self._handler_class())
        self._scheme = "https" if tls else "http"
        if tls:
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
            self._server.handle_error = lambda *arguments: None  # type: ignore[method-assign]
        self._serving = contextlib.ExitStack()

    @property
    def port(self) -> int:
        return self._server.server_port

    @property
    def url(self) -> str:
        return f"{self._scheme}://127.0.0.1:{self.port}"

    def kubeconfig(self, token: str = "secret-token") -> str:
        """Return a kubeconfig for this server, as text."""
        return json.dumps(
            {
                "apiVersion": "v1",
                "kind": "Config",
                "current-context": "tiny",
                "clusters": [{"name": "tiny", "cluster": {"server": self.url}}],
                "users": [{"name": "admin", "user": {"token": token}}],
                "contexts": [{"name": "tiny", "context": {"cluster": "tiny", "user": "admin"}}],
            }
        )

    def __enter__(self) -> "TinyServer":
        self._serving.enter_context(serve_in_thread(self._server))
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()

    def stop(self) -> None:
        """Stop accepting connections."""
        self._serving.close()

    def _handler_class(self) -> type[BaseHTTPRequestHandler]:
        owner = self

        class RequestHandler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True  # otherwise each body is sent 40 ms after its headers

            def setup(self) -> None:
                owner.connections += 1
                super().setup()

            def handle_any(self) -> None:
                parts = urlsplit(self.path)
                raw = self.rfile.read(int(self.headers.get("Content-Length") or 0))
                request = Request(
                    self.command,
                    parts.path,
                    {key: values[0] for key, values in parse_qs(parts.query).items()},
                    {name: ", ".join(self.headers.get_all(name, ())) for name in self.headers},
                    _parse_body(raw),
                )
                owner.requests.append(request)
                self._send(owner.answers.pop(0) if owner.answers else owner.handler(request))

            def _send(self, response: Response) -> None:
                self.send_response(response.status)
                for key, value in response.headers.items():
                    self.send_header(key, value)
                if response.status in (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED):
                    self.end_headers()  # a client would read a body as the start of the next response
                    return
                if response.stream is not None:
                    self.send_header("Transfer-Encoding", "chunked")
                    self.end_headers()
                    self._stream(response.stream)
                    return
                data = (
                    response.body if isinstance(response.body, bytes) else json.dumps(response.body).encode()
                )
                self.send_header("Content-Length", str(len(data)))
                self.end_headers()
                self.wfile.write(data)

            def _stream(self, lines: "queue.Queue[Any]") -> None:
                while (line := lines.get(timeout=30)) is not None:
                    data = line if isinstance(line, bytes) else json.dumps(line).encode() + b"\n"
                    self.wfile.write(f"{len(data):x}\r\n".encode() + data + b"\r\n")
                    self.wfile.flush()
                self.wfile.write(b"0\r\n\r\n")

            def log_message(self, *arguments: Any) -> None:
                """Suppress request logging."""

        for method in ("GET", "POST", "PUT", "PATCH", "DELETE"):
            setattr(RequestHandler, f"do_{method}", RequestHandler.handle_any)
        return RequestHandler
