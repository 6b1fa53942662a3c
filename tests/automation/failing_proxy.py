"""A proxy in front of a real server that can reject, drop or stall requests."""

import http.client
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from tests.support.servers import serve_in_thread

S3_ERROR = "<?xml version='1.0'?><Error><Code>{code}</Code><Message>as the test says</Message></Error>"


class Proxy:
    """Forwards requests to a server; `fail` says what happens to those that match."""

    def __init__(self, target: str) -> None:
        self.requests: list[str] = []
        """Method and path of every request, in order."""
        self.credentials: list[str | None] = []
        """The Authorization header of each request."""
        self._target = urlsplit(target).netloc
        self._faults: list[tuple[str, str, int, Callable[[BaseHTTPRequestHandler], None]]] = []
        self._lock = threading.Lock()
        self.ended = threading.Event()

    def fail(self, method: str, part: str, how: Callable[..., None], times: int = 1_000_000) -> None:
        """Let requests of a method whose path contains a text fail, so many times."""
        self._faults.append((method, part, times, how))

    def clear_faults(self) -> None:
        self._faults.clear()

    def s3_error(self, status: int, code: str) -> Callable[..., None]:
        """Returns a fault that responds with an S3 error."""
        return self.respond_with(status, S3_ERROR.format(code=code).encode())

    def respond_with(self, status: int, body: bytes, **headers: str) -> Callable[..., None]:
        """Returns a fault that sends this response. `_` in a header name becomes a dash."""

        def how(handler: BaseHTTPRequestHandler) -> None:
            handler.send_response(status)
            for name, value in headers.items():
                handler.send_header(name.replace("_", "-"), value)
            handler.send_header("Content-Length", str(len(body)))
            handler.end_headers()
            handler.wfile.write(body if handler.command != "HEAD" else b"")

        return how

    def drop(self, handler: BaseHTTPRequestHandler) -> None:
        """Closes the connection without a response."""
        handler.close_connection = True

    def break_off(self, handler: BaseHTTPRequestHandler) -> None:
        """Promise a body and close the connection in the middle of it."""
        handler.send_response(200)
        handler.send_header("Content-Length", "1000")
        handler.end_headers()
        handler.wfile.write(b"x" * 10)
        handler.close_connection = True

    def stall(self, handler: BaseHTTPRequestHandler) -> None:
        """Sends nothing until the test ends."""
        self.ended.wait()
        handler.close_connection = True

    def _fault(self, method: str, path: str) -> Callable[[BaseHTTPRequestHandler], None] | None:
        with self._lock:
            self.requests.append(f"{method} {path}")
            for number, (verb, part, times, how) in enumerate(self._faults):
                if verb == method and part in path and times > 0:
                    self._faults[number] = (verb, part, times - 1, how)
                    return how
        return None

    def answer(self, handler: BaseHTTPRequestHandler) -> None:
        """Injects a fault, or forwards the request and its response."""
        length = int(handler.headers.get("Content-Length") or 0)
        body = handler.rfile.read(length)
        self.credentials.append(handler.headers.get("Authorization"))
        fault = self._fault(handler.command, handler.path)
        if fault is not None:
            fault(handler)
            return
        connection = http.client.HTTPConnection(self._target, timeout=30)
        connection.request(handler.command, handler.path, body, dict(handler.headers.items()))
        response = connection.getresponse()
        data = response.read()
        connection.close()
        handler.send_response(response.status)
        for name, value in response.getheaders():
            if name.lower() not in {"transfer-encoding", "connection", "date", "server", "content-length"}:
                handler.send_header(name, value)
        known = response.getheader("Content-Length") if handler.command == "HEAD" else None
        handler.send_header("Content-Length", known or str(len(data)))
        handler.end_headers()
        handler.wfile.write(data)


@contextmanager
def proxy(target: str, host: str = "127.0.0.1") -> Iterator[tuple[Proxy, str]]:
    """Runs a proxy on `host` in front of `target`. Yields the proxy and its URL."""
    instance = Proxy(target)

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True  # else each body waits 40 ms behind its headers

        def _handle(self) -> None:
            instance.answer(self)

        do_GET = do_PUT = do_POST = do_HEAD = do_DELETE = do_PATCH = _handle

        def log_message(self, format: str, *args: object) -> None:
            del format, args

    with serve_in_thread(ThreadingHTTPServer((host, 0), Handler)) as server:
        try:
            yield instance, f"http://{host}:{server.server_port}"
        finally:
            instance.ended.set()
