"""One HTTP server that stands in for the control plane and for all functions."""

import http.server
import json
import threading
from collections import Counter

from tests.support.waiting import eventually


class Subscriber(http.server.ThreadingHTTPServer):
    """Returns scripted statuses by event ID, and 200 by default."""

    request_queue_size = 256

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.seen, self.paths = [], []
        """The ID, status, headers and body of each finished request, and its path."""
        self.arrived = []
        """The ID of each request, whether or not it has finished."""
        self.answers = {}
        """Statuses by event ID. The last one repeats."""
        self.replies, self.bodies = {}, {}
        """Response headers and bodies by path."""
        self.settings = {}
        """Delivery settings by function name."""
        self.running, self.peak = Counter(), Counter()
        """The current and the highest number of concurrent requests, by path."""
        self.lock = threading.Lock()
        self.gates = {}

    def hold(self, path):
        """Let the requests for a path hang until `release_all`."""
        self.gates[path] = threading.Event()

    def wait_for_arrivals(self, count):
        """Return the IDs of the first requests. Events have no order, so these need not be the first sent."""
        eventually(lambda: len(self.arrived) >= count)
        return self.arrived[:count]

    def release_all(self):
        for gate in self.gates.values():
            gate.set()

    def delivered(self):
        """Return the IDs of the accepted events."""
        return [name for name, status, *_ in self.seen if status == 200]

    def find_callbacks(self, event_id=None):
        """Return the bodies of the outcome callbacks for an event, or of all."""
        bodies = [json.loads(body) for _, _, headers, body in self.seen[:] if "webhook-id" in headers]
        return [body for body in bodies if event_id in (None, body["event"]["id"])]

    def handle_error(self, request, client_address):
        """Ignore requests of consumers that a test has killed."""


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        settings = self.server.settings.get(self.path.rpartition("/")[2])
        self._respond(200 if settings else 404, {}, json.dumps(settings).encode())

    def do_POST(self):
        server, path = self.server, self.path
        body = self.rfile.read(int(self.headers["content-length"]))
        name = self.headers.get("ce-id") or self.headers.get("webhook-id") or json.loads(body)["id"]
        with server.lock:
            server.arrived.append(name)
            server.running[path] += 1
            server.peak[path] = max(server.peak[path], server.running[path])
        if gate := server.gates.get(path):
            gate.wait()
        with server.lock:
            statuses = server.answers.get((name, path)) or server.answers.get(name, [200])
            status = statuses.pop(0) if len(statuses) > 1 else statuses[0]
            server.running[path] -= 1
            server.paths.append(path)
            server.seen.append((name, status, dict(self.headers.items()), body))
        self._respond(status, server.replies.get(path, {}), server.bodies.get(path, b""))

    def _respond(self, status, headers, body):
        self.send_response(status)
        for name, value in {**headers, "content-length": len(body)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass
