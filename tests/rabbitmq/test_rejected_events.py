"""Tests that rejected events become dead letters, although a dispatcher drops a 400."""

from unittest.mock import Mock

import pytest

from service.app import create_app
from tests.rabbitmq.conftest import ARGS
from tests.service.clients import Client, settings_of_app

EVENT = {
    "ce-id": "e-1",
    "ce-source": "network.notifi.acme",
    "ce-specversion": "1.0",
    "ce-type": "network.notifi.lambda.build.start",
    "content-type": "application/json",
}


@pytest.fixture
def deliver():
    """Posts an event to the service as a dispatcher does; these events never get as far as automation."""

    async def post(sink):
        app = create_app(
            Mock(process_exits=None), settings_of_app(refused_events_url=str(sink.client.base_url))
        )
        return await Client(app).post("/", headers=EVENT, content=b'{"third_party_id": "acme"}')

    return post


async def test_rejected_event_is_stored_with_error(start, deliver):
    sink = start()

    assert (await deliver(sink)).status_code == 400

    (dead_letter,) = sink.api_request("GET", "/api/dlq/letters").json()["letters"]
    assert (dead_letter["event_id"], dead_letter["reason"], dead_letter["category"]) == (
        "e-1",
        "rejected",
        "permanent",
    )
    shown = sink.api_request("GET", f"/api/dlq/letters/{dead_letter['id']}").json()
    assert shown["data"] == '{"third_party_id": "acme"}'
    assert "parser_id" in shown["error_data"]
    assert sink.api_request("POST", "/dlq/process").json()["replayed"] == 0


async def test_returns_503_if_dead_letter_cannot_be_stored(start, deliver, rabbit, vhost):
    sink = start(PATIENCE_SECONDS="0")
    bindings = f"bindings/{vhost}/e/knative-lambda-dlq/q/{ARGS.dead_letter_queue}"
    (bound,) = rabbit.call("GET", bindings)
    rabbit.call("DELETE", f"{bindings}/{bound['properties_key'].replace('#', '%23')}")

    assert (await deliver(sink)).status_code == 503

    rabbit.call("POST", bindings, {"routing_key": "dlq.#"})
    assert (await deliver(sink)).status_code == 400
    assert len(sink.api_request("GET", "/api/dlq/letters").json()["letters"]) == 1
