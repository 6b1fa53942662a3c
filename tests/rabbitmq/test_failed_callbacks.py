"""The rules under "Failed callbacks" in docs/reference/retries.md, in each mode with its defaults."""

import http.server
import json
import uuid

import httpx
import pytest

from components.manifests.broker import RETRIES
from components.manifests.function import START_EVENT
from tests.rabbitmq import delivery_modes
from tests.rabbitmq.test_delivery_contract import command, create_headers
from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually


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


@pytest.fixture(params=["amqp", "triggers", "emulator"])
def platform(request, tmp_path, backend):
    with getattr(delivery_modes, request.param)(tmp_path, request, backend.url) as platform:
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


def read_waiting(platform):
    return platform.api.get("/tenants/acme/outcomes").raise_for_status().json()


def test_every_outcome_arrives_after_a_wrong_key_is_fixed(platform, backend):
    backend.oversized.add(invoke(platform, "oversized"))
    first_accepted = invoke(platform)
    eventually(lambda: backend.count(first_accepted, 200), 120)
    backend.status = 400
    event_ids = [invoke(platform) for _ in range(5)]
    eventually(lambda: all(backend.count(event_id, 400) > RETRIES for event_id in event_ids), 240)
    waiting = read_waiting(platform)
    assert (waiting["count"], waiting["age_seconds"] > 20, waiting["status"] in (400, 413)) == (6, True, True)

    backend.status = 200

    eventually(lambda: all(backend.count(event_id, 200) for event_id in event_ids), 90)
    backend.oversized.clear()
    eventually(lambda: backend.count("oversized", 200), 90)
    assert platform.list_dead_letters() == []


def test_410_is_a_permanent_dead_letter(platform, backend):
    backend.status = 410
    event_id = invoke(platform)

    (dead_letter,) = eventually(platform.list_dead_letters, 120)

    assert (dead_letter["category"], backend.count(event_id, 410)) == ("permanent", 1)
