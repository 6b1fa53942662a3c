"""A substitute for the Broker that records events and forwards them to the control plane.

Like the Triggers, it forwards only the subscribed types. It does not forward dead letters.
"""

import http.server
import json
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from components.settings import EVENT_TYPES
from tests.cluster.server import RequestRejected, Server

DEAD_LETTERS = "/dead-letters"


@dataclass
class Delivered:
    """An event that the control plane accepted or rejected."""

    type: str
    body: bytes
    status: int
    at: float
    """When the relay received the event, in seconds since 1970."""

    @property
    def data(self) -> dict[str, Any]:
        return json.loads(self.body)


@dataclass
class Relay:
    """A listener on an address of this machine."""

    url: str = ""
    target: str = ""
    """The service's URL, once it is known; until then there is no Broker, 404."""
    delivered: list[Delivered] = field(default_factory=list)

    def deliver(self, body: bytes, headers: dict[str, str]) -> int:
        """Forward an event to the control plane, and return the status for the sender."""
        return forward(self.target, body, headers) if self.target else 404


@contextmanager
def running(address: str) -> Iterator[Relay]:
    relay = Relay()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            received_at = time.time()
            body = self.rfile.read(int(self.headers["Content-Length"]))
            kind = self.headers["ce-type"] or json.loads(body)["type"]
            wanted = kind in EVENT_TYPES and self.path != DEAD_LETTERS
            status = relay.deliver(body, dict(self.headers)) if wanted else 202
            relay.delivered.append(Delivered(kind, body, status, received_at))
            self.send_response(status)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *_: Any) -> None:
            """Keep quiet."""

    with http.server.ThreadingHTTPServer((address, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        relay.url = f"http://{address}:{server.server_port}"
        yield relay
        server.shutdown()


@contextmanager
def ready_triggers(server: Server, namespace: str) -> Iterator[None]:
    """Mark the namespace's Triggers as ready within this context, as their controller would."""
    path, ended = f"/apis/eventing.knative.dev/v1/namespaces/{namespace}/triggers", threading.Event()
    status = {"conditions": [{"type": "Ready", "status": "True"}]}

    def mark_ready() -> None:
        for trigger in server.call(path)["items"]:
            if not trigger.get("status"):
                server.merge(f"{path}/{trigger['metadata']['name']}/status", {"status": status})

    def reconcile() -> None:
        while not ended.wait(1):
            with suppress(RequestRejected, OSError):  # what was deleted meanwhile
                mark_ready()

    mark_ready()  # the service rejects events while the platform's own Triggers are not ready
    thread = threading.Thread(target=reconcile)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def forward(url: str, body: bytes, headers: dict[str, str]) -> int:
    """Post an event and return the response status, or 503 if there is no response."""
    forwarded = {name: value for name, value in headers.items() if name.lower() != "host"}
    request = urllib.request.Request(url, data=body, headers=forwarded)
    try:
        with urllib.request.urlopen(request, timeout=35) as response:
            return int(response.status)
    except urllib.error.HTTPError as error:
        error.close()
        return error.code
    except OSError:
        return 503
