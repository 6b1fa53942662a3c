"""The table under "Failed callbacks" in docs/reference/retries.md, in both delivery modes.

Retries and limits have their defaults. Only the automatic replay starts after seconds instead of minutes.
"""

import http.server
import json
import time
import uuid

import httpx
import pytest

from components.manifests.function import START_EVENT
from tests.rabbitmq import delivery_modes
from tests.rabbitmq.test_delivery_contract import command, create_headers
from tests.servers import serve_in_thread
from tests.waiting import eventually

REPLAYS = {"REPLAY_INTERVAL_SECONDS": "2", "REPLAY_FIRST_WAIT_SECONDS": "10"}


class Backend(http.server.ThreadingHTTPServer):
    """Responds with `status`, except to the results in `oversized`."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.status, self.oversized = 200, set()
        self.callbacks = []
        """The event's ID and the status of each callback."""

    def count(self, event_id, status):
        return self.callbacks.count((event_id, status))


class _Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        event_id = json.loads(self.rfile.read(int(self.headers["content-length"])))["event"]["id"]
        status = 413 if event_id in self.server.oversized else self.server.status
        self.server.callbacks.append((event_id, status))
        self.send_response(status)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture
def backend():
    with serve_in_thread(server := Backend()):
        yield server


@pytest.fixture(params=["amqp", "triggers"])
def platform(request, tmp_path, backend):
    """Each test has its own, because the control plane remembers a minute of callbacks."""
    with getattr(delivery_modes, request.param)(tmp_path, request, backend.url, **REPLAYS) as platform:
        source = {"type": "inline", "inline": {"code": "def handler(event, context):\n    return event\n"}}
        command(
            platform, "function.deploy", "echo", spec={"runtime": {"language": "python"}, "source": source}
        )
        eventually(lambda: platform.api.get("/functions/acme/echo").json()["phase"] == "ready", 180)
        platform.reconcile()
        yield platform


def invoke(platform, event_id=None):
    """Invoke the function, and return the event's ID."""
    headers = create_headers(START_EVENT, "echo") | {"ce-id": (event_id := event_id or str(uuid.uuid4()))}
    response = httpx.post(platform.broker_url, headers=headers, json={}, trust_env=False)
    assert response.status_code == 202, response.text
    return event_id


def list_permanent(platform):
    return [each for each in platform.list_dead_letters() if each["category"] == "permanent"]


def test_every_outcome_arrives_after_a_wrong_key_is_fixed(platform, backend):
    first_accepted = invoke(platform)
    eventually(lambda: backend.count(first_accepted, 200), 120)
    backend.status = 400
    event_ids = [invoke(platform) for _ in range(5)]
    # Outlast the usual retries. With Triggers, the outcome then waits in the dead-letter queue.
    eventually(lambda: platform.list_dead_letters() or backend.count(event_ids[0], 400) > 6, 150)
    event_ids.append(invoke(platform))
    eventually(lambda: backend.count(event_ids[-1], 400))
    assert list_permanent(platform) == []

    backend.status = 200

    eventually(lambda: all(backend.count(event_id, 200) for event_id in event_ids), 150)
    eventually(lambda: not platform.list_dead_letters())


def test_oversized_result_becomes_permanent_while_others_are_accepted(platform, backend):
    backend.oversized.add("oversized")
    invoke(platform, "oversized")
    eventually(lambda: backend.count("oversized", 413), 120)
    first_rejected_at = time.monotonic()

    def deliver_another_result():
        event_id = invoke(platform)
        eventually(lambda: backend.count(event_id, 200))
        return platform.list_dead_letters()

    (dead_letter,) = eventually(deliver_another_result, 120)

    assert time.monotonic() - first_rejected_at < 60
    assert dead_letter["category"] == "permanent"
