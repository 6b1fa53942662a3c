"""The dead-letter service counts and purges backlogs, and replays overflow, with a real RabbitMQ."""

from dataclasses import replace
from functools import partial

import pytest

from components.manifests.function import START_EVENT
from components.manifests.rabbitmq_topology import backlog_queue, internal_queue
from tests.rabbitmq.conftest import ARGS, Operator
from tests.rabbitmq.sinks import ids, list_dead_letters
from tests.waiting import eventually

INTERNAL = internal_queue(ARGS.events_queue)
QUEUES = (backlog_queue(ARGS.events_queue, "lambda-acme-slow"), f"{ARGS.namespace}.lambda-acme-slow.1f")


@pytest.fixture
def start_handler(start, rabbit, vhost):
    """Starts the dead-letter service as it runs while both delivery modes do."""
    Operator(rabbit, vhost, replace(ARGS, consumer=True, source=True)).declare()
    return partial(start, INTERNAL_QUEUE=INTERNAL)


@pytest.fixture
def overflow(publish):
    """Stores a dead letter as the consumer does for a full backlog."""

    def store(name, function):
        attributes = {"specversion": "1.0", "type": START_EVENT, "source": "network.notifi.acme"}
        attributes |= {"id": name, "subject": function, "knativeerrorcode": "429"}
        headers = {f"ce-{key}": value for key, value in attributes.items()} | {"x-death-count": 0}
        publish(name, prefix="", to=("knative-lambda-dlq", "dlq.parser.start"), **headers)

    return store


@pytest.mark.parametrize("queue", QUEUES)
def test_counts_and_purges_without_a_delivery(queue, start_handler, rabbit, vhost, publish, overflow):
    handler = start_handler()
    purge = partial(
        handler.api_request, "POST", "/queues/purge", json={"function": "acme/slow", "queues": [queue]}
    )
    assert handler.api_request("GET", f"/queues/{queue}").json() == {"events": 0}
    assert purge().json() == {"queued": 0, "overflow": 0, "complete": True}

    rabbit.call("PUT", f"queues/{vhost}/{queue}", {"durable": True, "arguments": {"x-queue-type": "quorum"}})
    for name in "abc":
        publish(name, to=("amq.default", queue))
    overflow("own", "slow")
    overflow("other", "fast")
    handler.store(id="failed", type=START_EVENT, subject="slow", knativeerrorcode="429")

    eventually(lambda: handler.api_request("GET", f"/queues/{queue}").json() == {"events": 3})
    (first,) = rabbit.call(
        "POST",
        f"queues/{vhost}/{queue}/get",
        {"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"},
    )
    assert first["redelivered"] is False
    assert purge().json() == {"queued": 2, "overflow": 1, "complete": True}
    assert sorted(ids(list_dead_letters(handler))) == ["failed", "other"]


def test_cannot_purge_the_queues_of_the_platform(start_handler, publish, depth):
    handler = start_handler()
    publish("command")
    body = {"function": "acme/slow", "queues": [ARGS.events_queue]}
    assert handler.api_request("POST", "/queues/purge", json=body).status_code == 503
    eventually(lambda: depth(ARGS.events_queue) == 1)


def test_replays_to_the_events_queue_until_the_internal_queue_exists(start_handler, taker, overflow):
    for number in range(30):
        overflow(f"e-{number}", "slow")
    handler = start_handler(REPLAY_INTERVAL_SECONDS="0.2")

    eventually(lambda: len(taker) == 30)
    assert [event for event in taker if "ce-replaycount" in event.headers] == []
    assert handler.metric('dlq_replay_failure_total{category="transient"}') == 0
