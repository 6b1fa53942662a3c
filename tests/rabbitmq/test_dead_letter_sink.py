"""Tests the dead-letter sink process over TLS with a real RabbitMQ."""

import base64
import json
import os
import re
import threading
from pathlib import Path

import pytest

from components.manifests import rabbitmq_topology
from components.manifests.dead_letters import COMPUTE
from components.manifests.function import START_EVENT
from components.naming import incoming_queue
from tests.rabbitmq.conftest import ARGS, PASSWORD
from tests.rabbitmq.sinks import LETTER, PLATFORM_LETTER, Forked, spawn
from tests.support.waiting import eventually

QUEUE = ARGS.dead_letter_queue


@pytest.fixture
def waiting(rabbit, vhost):
    """Returns the queued dead letters without consuming them."""

    def peek():
        messages = rabbit.peek_dead_letters(vhost, "base64")
        for message in messages:
            message["properties"]["headers"].pop("x-delivery-count", None)  # RabbitMQ 3 adds it at once
        return messages

    return peek


@pytest.fixture
def small_queue(rabbit, vhost, start):
    """Limits the dead-letter queue to one message. Returns a function that fills it."""
    limits = rabbitmq_topology.topology(ARGS)["dead-letters-policy"]["spec"]["definition"]
    policy = {"pattern": ".*", "apply-to": "queues", "priority": 99}
    rabbit.call("PUT", f"policies/{vhost}/small", {**policy, "definition": {**limits, "max-length": 1}})

    def fill(sink):
        """Post dead letters until one is rejected, and return how many were stored."""
        statuses = []
        eventually(lambda: statuses.append(sink.post(PLATFORM_LETTER).status_code) or statuses[-1] == 503)
        return statuses.count(202)

    return fill


def cut(rabbit, vhost):
    """Have RabbitMQ close the live connections to a virtual host, and wait until they are gone."""
    closed = rabbit.disconnect(vhost)
    eventually(lambda: not closed.intersection(rabbit.connections(vhost)))


def test_stores_body_attributes_and_reason(start, waiting):
    response = start().post()

    assert (response.status_code, response.content) == (202, b"")
    (dead_letter,) = waiting()
    assert dead_letter["payload"] == "PG5vdC1qc29uPv8="
    assert dead_letter["routing_key"] == "dlq.build.start"
    assert dead_letter["exchange"] == "knative-lambda-dlq"
    properties = dead_letter["properties"]
    assert properties["delivery_mode"] == 2
    assert properties["message_id"] == "e-1"
    assert properties["content_type"] == "text/xml; charset=latin-1"
    assert properties["headers"] == {
        "ce-id": "e-1",
        "ce-source": "network.notifi.acme",
        "ce-specversion": "1.0",
        "ce-type": "network.notifi.lambda.build.start",
        "ce-subject": "café",
        "ce-time": "2026-01-31T12:00:00Z",
        "ce-knativeerrorcode": "503",
        "ce-knativeerrordest": "http://knative-lambda-builder.knative-lambda-dev.svc.cluster.local",
        "ce-traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
        "content-type": "text/xml; charset=latin-1",
        "x-death-reason": "retry_exhausted",
        "x-death-count": 5,
        "x-original-routing-key": "network.notifi.lambda.build.start",
    }


def test_stores_structured_event_unchanged(start, waiting):
    event = {"specversion": "1.0", "id": "e-2", "source": "s", "type": "t", "data": {"a": 1}}
    body = json.dumps(event).encode()

    response = start().post({"content-type": "application/cloudevents+json"}, body)

    assert response.status_code == 202
    (dead_letter,) = waiting()
    assert dead_letter["properties"]["content_type"] == "application/cloudevents+json"
    assert set(dead_letter["properties"]["headers"]) == {
        "content-type",
        "x-death-reason",
        "x-death-count",
        "x-original-routing-key",
    }
    assert dead_letter["routing_key"] == "dlq.t"


def test_largest_event_fits_memory_limit(start, vhost, rabbit):
    sink = start(launch=spawn, PATIENCE_SECONDS="20")
    body = os.urandom(10 * 1024 * 1024)

    statuses = [sink.post(body=body).status_code for _ in range(3)]

    assert statuses == [202] * 3
    peak = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{sink.process.pid}/status").read_text())
    assert int(peak[1]) < 0.8 * COMPUTE.memory_limits * 1024


def test_rejects_event_with_missing_attributes(start, waiting):
    response = start().post({"content-type": "application/json"}, b"{}")

    assert response.status_code == 400
    assert [line.split(":")[0] for line in response.json()["details"]] == [
        "id",
        "source",
        "specversion",
        "type",
    ]
    assert waiting() == []


def test_full_queue_delays_then_returns_503(start, small_queue, waiting):
    sink = start()
    stored = small_queue(sink)

    response = sink.post(PLATFORM_LETTER)

    assert response.status_code == 503
    assert response.headers["retry-after"] == "5"
    assert response.elapsed.total_seconds() > 0.2
    assert "the dead-letter queue in RabbitMQ is full" in response.json()["error"]
    assert len(waiting()) == stored


def test_outcome_that_cannot_be_published_is_the_reply(start, waiting):
    invocation = {
        "ce-type": START_EVENT,
        "ce-subject": "pay",
        "ce-knativeerrordest": "http://lambda-acme-pay",
    }

    response = start(TARGET_EXCHANGE="missing").post(LETTER | invocation)

    assert (response.status_code, response.headers["ce-type"]) == (202, "io.knative.lambda.response.error")
    assert len(waiting()) == 1


def send_through_broker(rabbit, vhost, headers, body="{}"):
    """Queue a dead letter, as a Trigger's dispatcher and the platform's Binding do."""
    properties = {"headers": headers, "delivery_mode": 2}
    message = {
        "routing_key": incoming_queue(QUEUE),
        "properties": properties,
        "payload": body,
        "payload_encoding": "string",
    }
    assert rabbit.call("POST", f"exchanges/{vhost}/amq.default/publish", message)["routed"]


BROKER_LETTER = {
    "specversion": "1.0",
    "id": "é-1",
    "source": "network.notifi.acme",
    "type": START_EVENT,
    "subject": "pay",
    "time": "0001-01-01T00:00:00Z",
    "content-type": "application/json",
    "knativeerrorcode": 503,
    "knativeerrordest": "http://lambda-acme-pay",
}


def test_dead_letter_of_the_broker_waits_for_the_service(rabbit, vhost, start, waiting, depth):
    send_through_broker(rabbit, vhost, BROKER_LETTER, '{"a": 1}')
    eventually(lambda: depth(incoming_queue(QUEUE)) == 1)

    start()

    (dead_letter,) = eventually(waiting)
    headers = dead_letter["properties"]["headers"]
    assert base64.b64decode(dead_letter["payload"]) == b'{"a": 1}'
    assert (headers["ce-id"], headers["ce-knativeerrorcode"], "ce-time" in headers) == ("é-1", "503", False)
    eventually(lambda: (depth(incoming_queue(QUEUE)), depth(ARGS.events_queue)) == (0, 1))  # its outcome


def test_invalid_dead_letter_of_the_broker_is_kept_and_blocks_no_other(rabbit, vhost, start, waiting):
    start()
    send_through_broker(rabbit, vhost, {"id": "no event"})
    eventually(waiting)
    cut(rabbit, vhost)

    send_through_broker(rabbit, vhost, BROKER_LETTER)

    invalid, *valid = eventually(waiting, until=lambda letters: len(letters) > 1)
    assert invalid["properties"]["headers"]["id"] == "no event"
    assert valid[-1]["properties"]["headers"]["ce-id"] == "é-1"


def test_dispatchers_copy_is_stored_only_until_the_queue_proves_to_be_bound(rabbit, vhost, start, waiting):
    sink, posted = start(), LETTER | {"user-agent": "Go-http-client/1.1"}
    assert (sink.post(posted).status_code, len(waiting())) == (202, 1)
    send_through_broker(rabbit, vhost, BROKER_LETTER)
    eventually(lambda: len(waiting()) == 2)

    assert (sink.post(posted).status_code, len(waiting())) == (202, 2)
    assert (sink.post(LETTER).status_code, len(waiting())) == (202, 3)


def test_waits_for_queue_capacity(rabbit, vhost, start, small_queue):
    sink = start(PATIENCE_SECONDS="25")
    small_queue(start())
    statuses = []
    sending = threading.Thread(target=lambda: statuses.append(sink.post(PLATFORM_LETTER).status_code))

    sending.start()
    rabbit.call("DELETE", f"queues/{vhost}/{QUEUE}/contents")
    sending.join(20)

    assert statuses == [202]


def test_broken_connection_loses_no_dead_letter(rabbit, vhost, start, waiting):
    sink = start(PATIENCE_SECONDS="20")
    assert sink.post().status_code == 202

    cut(rabbit, vhost)

    assert sink.post({**LETTER, "ce-id": "e-2"}).status_code == 202
    first, *others = sorted(dead_letter["properties"]["headers"]["ce-id"] for dead_letter in waiting())
    # The second is stored twice if the connection closed before its confirmation.
    assert (first, set(others)) == ("e-1", {"e-2"})


def test_reconnects_on_next_request(rabbit, vhost, start):
    sink = start(PATIENCE_SECONDS="0")
    eventually(lambda: sink.client.get("/ready").status_code == 200)

    cut(rabbit, vhost)

    assert sink.client.get("/ready").status_code == 200
    cut(rabbit, vhost)
    assert sink.post().status_code == 202


def test_picks_up_rotated_credentials(rabbit, start, tmp_path):
    sink = start()
    (tmp_path / "password").write_text("changed")
    rabbit.call("PUT", f"users/{rabbitmq_topology.HANDLER_USER}", {"password": "changed", "tags": ""})

    try:
        assert sink.post().status_code == 202
    finally:
        rabbit.call("PUT", f"users/{rabbitmq_topology.HANDLER_USER}", {"password": PASSWORD, "tags": ""})


def test_only_readiness_depends_on_rabbitmq(start):
    sink = start(RABBITMQ_URL="amqp://127.0.0.1:9", PATIENCE_SECONDS="0")

    ready = sink.client.get("/ready")

    assert ready.status_code == 503
    assert "Connection" in ready.json()["dependencies"]["rabbitmq"]
    assert sink.client.get("/health").status_code == 200
    assert sink.post().status_code == 503


def test_service_is_not_ready_before_its_queue_exists(rabbit, vhost, start):
    rabbit.call("DELETE", f"queues/{vhost}/{QUEUE}")
    sink = start()

    assert sink.client.get("/ready").status_code == 503
    assert sink.post().status_code == 503


def test_rejects_untrusted_server(start):
    sink = start(RABBITMQ_CA_FILE="", PATIENCE_SECONDS="0")

    assert "CERTIFICATE_VERIFY_FAILED" in sink.client.get("/ready").json()["dependencies"]["rabbitmq"]
    assert sink.post().status_code == 503


def test_metrics_report_count_and_depth(start):
    sink = start()
    assert sink.client.get("/ready").json() == {
        "status": "ready",
        "ready": True,
        "dependencies": {"rabbitmq": "ok"},
        "version": sink.client.get("/health").json()["version"],
    }

    sink.post()

    assert sink.metric('dlq_messages_total{reason="retry_exhausted"}') == 1
    assert sink.metric('dlq_messages_total{reason="rejected"}') == 0
    assert eventually(lambda: sink.metric("dlq_depth_gauge") == 1)
    assert sink.metric("dlq_message_age_seconds_count") == 1


def test_service_ends_on_sigterm(start):
    sink = start(launch=spawn)

    sink.process.terminate()

    assert sink.process.wait(20) == 0


def test_reports_all_invalid_settings(variables):
    wrong = {**variables, "RABBITMQ_URL": "http://x", "DLQ_NAME": "", "IN_FLIGHT_BYTES": "0"}

    with (process := Forked("service.dead_letters", wrong)).stdout as output:
        assert [line.split(":")[0] for line in output][1:] == [
            "- RABBITMQ_URL",
            "- DLQ_NAME",
            "- IN_FLIGHT_BYTES",
        ]
    assert process.wait(20) == 2
