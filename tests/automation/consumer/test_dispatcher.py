"""Events of a queue on their way to their receivers; tests/rabbitmq has a real queue."""

import asyncio
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest

from automation import consumer
from automation.consumer import DEAD, DELIVERED, SERVICE, Dispatcher, DispatcherConfig, Routes
from tests.servers import answering

HEADERS = {"ce-specversion": "1.0", "ce-id": "1", "ce-source": "shop", "ce-type": "order.created"}


class Receiver(BaseHTTPRequestHandler):
    """Answers with one status after the other, the last one for good."""

    def do_POST(self):
        statuses = self.server.statuses
        self.send_response(statuses.pop(0) if len(statuses) > 1 else statuses[0])
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


class Rabbit:
    """A connection, its channel and a queue with one event."""

    def __init__(self, headers=None):
        self.headers = HEADERS | (headers or {})
        self.close_callbacks, self.on_consumer_cancel_callbacks = set(), set()
        self.acknowledged = asyncio.Event()
        self.task = None

    async def consume(self, take):
        event = SimpleNamespace(
            headers=self.headers, body=b"{}", routing_key="order.created", message_id="1", timestamp=None,
            content_type="application/json", ack=self.ack,
        )  # fmt: skip
        self.task = asyncio.create_task(take(event))

    async def ack(self):
        self.acknowledged.set()

    async def itself(self, *_, **__):
        return self

    get_underlay_channel = set_qos = get_queue = cancel = __aenter__ = itself

    async def __aexit__(self, *_):
        pass


class Letters:
    """See Letters."""

    def __init__(self):
        self.kept = []

    async def put(self, message):
        self.kept.append(message)

    async def close(self):
        pass


class Counts:
    """See Counts."""

    def __init__(self):
        self.outcomes, self.retries = [], 0

    def count_delivery(self, receiver, outcome, seconds):
        self.outcomes.append((receiver, outcome))

    def count_retry(self, receiver):
        self.retries += 1


@pytest.fixture
def deliver(monkeypatch):
    """Deliver one event to a receiver that answers so; return the dead letters and the counts."""

    async def delivered(*statuses, **attributes):
        rabbit, letters, counts = Rabbit(attributes), Letters(), Counts()
        monkeypatch.setattr(consumer, "connect", rabbit.itself)
        monkeypatch.setattr(consumer, "open_channel", rabbit.itself)
        with answering(ThreadingHTTPServer(("127.0.0.1", 0), Receiver)) as server:
            server.statuses = list(statuses)
            routes = Routes(service_url=f"http://127.0.0.1:{server.server_port}/")
            config = DispatcherConfig(queue="events", routes=routes, retries=2, first_wait_seconds=0.001)
            taking = Dispatcher(None, letters, config, counts)
            running = asyncio.create_task(taking.run(grace_seconds=5))
            await asyncio.wait_for(rabbit.acknowledged.wait(), 20)
            taking.end()
            await running
        return letters.kept, counts

    return delivered


async def test_an_event_that_is_not_taken_now_is_delivered_again(deliver):
    letters, counts = await deliver(503, 404, 202)

    assert (letters, counts.outcomes, counts.retries) == ([], [(SERVICE, DELIVERED)], 2)


@pytest.mark.parametrize(("status", "retries", "reason"), [(503, 2, "retry_exhausted"), (422, 0, "rejected")])
async def test_an_event_that_nobody_takes_is_a_dead_letter(deliver, status, retries, reason):
    (letter,), counts = await deliver(status)

    assert (counts.outcomes, counts.retries) == ([(SERVICE, DEAD)], retries)
    assert (letter.headers["x-death-reason"], letter.headers["ce-knativeerrorcode"]) == (reason, str(status))


@pytest.mark.parametrize("name", ["ce-größe", "cloudEvents:shop:order", "ce-a\nb"])
async def test_an_event_that_http_cannot_carry_is_a_dead_letter(deliver, name):
    """Without one it would stay unacknowledged, and ten of them would stop the queue."""
    (letter,), counts = await deliver(202, **{name: "4"})

    assert (counts.outcomes, counts.retries) == ([(SERVICE, DEAD)], 0)
    assert letter.headers["x-death-reason"] == "rejected"
