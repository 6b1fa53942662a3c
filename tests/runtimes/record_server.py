"""A stand-in for the control plane's endpoints for invocation records and published events."""

import contextlib
import json
import socket
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from automation.runs.batches import MAX_BYTES, Batch, parse_batch
from components.manifests import invocation_records
from service.endpoints.record_endpoint import INTERVAL_HEADER, POD_HEADER


class RecordServer(ThreadingHTTPServer):
    """Accepts batches and events. It refuses connections until `listen`."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler, bind_and_activate=False)
        self.server_bind()
        self._thread = threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True)
        self.variables = {
            invocation_records.VARIABLE: f"http://127.0.0.1:{self.server_port}{invocation_records.PATH}"
        }
        self.interval, self.closes_connections = 0, False
        self.batches: list[Batch] = []
        self.clients: set[tuple[int, str]] = set()
        """The port and the stated pod of each connection."""
        self.events: list[dict[str, Any]] = []
        """Every attempt to publish an event."""
        self.rejections: list[tuple[int, dict[str, str]]] = []
        """The status and headers of the responses to the next attempts."""

    def ignore_connections(self) -> None:
        """Leave connection attempts unanswered until `listen`, by filling the socket's backlog."""
        self.socket.listen(0)
        socket.create_connection(self.server_address).close()

    def listen(self) -> None:
        """Start to serve."""
        self.server_activate()
        self._thread.start()

    def server_close(self) -> None:
        if self._thread.is_alive():
            self.shutdown()
            self._thread.join()
        super().server_close()

    def records(self, kind: str) -> list[Any]:
        """Return the accepted records of a kind: failed, samples or succeeded."""
        return [json.loads(line) for batch in self.batches for line in getattr(batch, kind)]

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore clients that are killed during a request."""


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # otherwise each body is sent 40 ms after its headers
    server: RecordServer

    def do_POST(self) -> None:
        server, body = self.server, self.rfile.read(int(self.headers["content-length"]))
        if self.path == "/publish/acme/p1":
            self._publish(body)
            return
        assert self.path == invocation_records.PATH
        assert len(body) <= MAX_BYTES
        server.clients.add((self.client_address[1], self.headers[POD_HEADER]))
        server.batches.append(parse_batch(body))
        self.send_response(204)
        self.send_header(INTERVAL_HEADER, str(server.interval))
        self.end_headers()
        self.close_connection = server.closes_connections

    def _publish(self, body: bytes) -> None:
        assert self.headers["content-type"] == "application/cloudevents+json"
        self.server.events.append(json.loads(body))
        status, headers = self.server.rejections.pop(0) if self.server.rejections else (202, {})
        content = b"{}" if status == 202 else b'{"error": "rejected", "details": ["for a reason"]}'
        self.send_response(status)
        for name, value in {**headers, "content-length": str(len(content))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_: Any) -> None:
        pass


@contextlib.contextmanager
def record_server(*, is_listening: bool = True) -> Iterator[RecordServer]:
    """Serve on a free loopback port."""
    with RecordServer() as server:
        if is_listening:
            server.listen()
        yield server
