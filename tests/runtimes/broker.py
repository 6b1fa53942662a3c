"""Knative's Broker for RabbitMQ, as far as it hands on answers: tests/rabbitmq has the real programs.

Its dispatcher takes any status that is not worth a retry for a delivery that went well, and sends the answer
to the Broker if it is an event (eventing-rabbitmq at bd1ee99, pkg/dispatcher/dispatcher.go).
"""

import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from automation.events.filters import Filter
from emulator.eventing.messages import decode
from emulator.eventing.statuses import compile_filter
from tests.runtimes.process import FunctionProcess, Reply
from tests.servers import answering


def deliver(function: FunctionProcess, message: Any) -> Reply:
    """Hand a message of the service on to a function: structured in, binary out."""
    (event,) = decode({"content-type": message.content_type}, message.body)
    sent = event.to_http()
    return function.request("POST", "/", sent.body, sent.headers)


class Broker:
    """Takes events, and brings each to those who want it before it answers."""

    def __init__(self) -> None:
        self.url = ""
        self.seen: list[str] = []
        """Types of all events, answers included."""
        self._subscribers: list[tuple[Filter, str]] = []

    def subscribe(self, trigger: Mapping[str, Any], url: str) -> None:
        """Deliver what a Trigger asks for."""
        self._subscribers.append((compile_filter(trigger["spec"]), url))

    def publish(self, headers: Mapping[str, str], body: bytes) -> None:
        """Take an event in any mode."""
        (event,) = decode({name.lower(): value for name, value in headers.items()}, body)
        self.seen.append(event.attributes["type"])
        for wanted, url in self._subscribers:
            if wanted(event.attributes):
                self._deliver(url, **vars(event.to_http()))

    def _deliver(self, url: str, headers: Mapping[str, str], body: bytes) -> None:
        request = urllib.request.Request(url, data=body, headers=dict(headers))
        try:
            response = urllib.request.urlopen(request, timeout=20)
        except urllib.error.HTTPError as refusal:
            response = refusal
        with response:
            assert response.status < 500, "what is delivered again is no matter of this Broker's"
            if response.headers["ce-type"]:
                self.publish(response.headers, response.read())


@contextmanager
def running() -> Iterator[Broker]:
    """Run a Broker without Triggers."""
    broker = Broker()

    class Ingress(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            broker.publish(self.headers, self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(202)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, *_: object) -> None:
            """Keep quiet."""

    with answering(ThreadingHTTPServer(("127.0.0.1", 0), Ingress)) as server:
        broker.url = f"http://127.0.0.1:{server.server_port}"
        yield broker
