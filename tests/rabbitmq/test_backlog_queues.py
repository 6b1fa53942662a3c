"""The dead-letter service counts and purges backlogs, and replays overflow, with a real RabbitMQ."""

import contextlib
from dataclasses import replace
from functools import partial

import pytest

from automation.adapters.http.delivery_reports import HttpDeliveryReports
from automation.adapters.http.event_sinks import HttpSink
from automation.errors import BacklogFull
from automation.outbox.cloudevents import structured
from components.manifests.function import START_EVENT
from components.manifests.rabbitmq_topology import backlog_queue, internal_queue
from tests.automation.dead_letters.test_overflow import BACKLOG_FULL
from tests.rabbitmq.conftest import ARGS, Operator
from tests.rabbitmq.senders import path
from tests.rabbitmq.sinks import ids, list_dead_letters
from tests.rabbitmq.test_consumer_overload import flood, limit  # noqa: F401 - fixtures
from tests.support.waiting import eventually

INTERNAL = internal_queue(ARGS.events_queue)
QUEUES = (
    backlog_queue(ARGS.events_queue, "lambda-acme-slow"),
    backlog_queue(ARGS.events_queue, "ordered:lambda-acme-slow"),
    f"{ARGS.namespace}.lambda-acme-slow.1f",
)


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
        attributes |= {"id": name, "subject": function} | BACKLOG_FULL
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


def test_replays_wait_until_the_consumer_has_created_its_queue(start_handler, replica, subscriber, overflow):
    names = {f"e-{number}" for number in range(30)}
    for name in names:
        overflow(name, "slow")
    handler = start_handler(REPLAY_INTERVAL_SECONDS="0.2")
    eventually(lambda: len(list_dead_letters(handler)["letters"]) == len(names))

    replica()

    eventually(lambda: set(subscriber.delivered()) == names)
    assert handler.metric('dlq_replay_failure_total{category="transient"}') == 0


@pytest.fixture
def overflowing(replica, subscriber, flood, limit):  # noqa: F811
    """Returns a consumer whose function `slow` hangs with 100 events, of which its backlog holds a few."""

    def start():
        limit("backlogs", 10)
        subscriber.settings["slow"] = {"concurrency": 1, "durable": False}
        subscriber.hold(path("slow"))
        consumer = replica(SUBSCRIBER_TYPES=START_EVENT)
        consumer.accepted = flood(START_EVENT, "slow", 100)
        eventually(lambda: subscriber.paths.count("/") or subscriber.running["/"])
        return consumer

    return start


def test_all_overflow_is_delivered_once(overflowing, start_handler, subscriber):
    consumer = overflowing()
    handler = start_handler(REPLAY_INTERVAL_SECONDS="0.2")
    eventually(lambda: handler.metric('dlq_replay_success_total{category="transient"}') > 150)

    subscriber.release_all()

    def received(receiver):
        return sorted(
            seen[0] for at, seen in zip(subscriber.paths, subscriber.seen, strict=False) if at == receiver
        )

    eventually(lambda: set(received(path("slow"))) == set(consumer.accepted))
    assert received(path("slow")) == sorted(consumer.accepted), "no event is repeated"
    eventually(
        lambda: received("/") == sorted(consumer.accepted)
    )  # The control plane's copy is not repeated.
    assert [headers for _, _, headers, _ in subscriber.seen if "ce-replaycount" in headers] == []


def test_control_plane_sees_a_full_backlog_until_it_is_purged(overflowing, start_handler, subscriber):
    url, handler = str(overflowing().client.base_url), start_handler()
    event = {"id": "late", "source": "network.notifi.acme", "type": START_EVENT, "subject": "slow"}
    with (
        contextlib.closing(HttpDeliveryReports(url)) as reports,
        contextlib.closing(HttpSink(url, 10)) as sink,
    ):
        eventually(lambda: len(subscriber.delivered()) == 100)
        backlog = eventually(
            lambda: reports.read().backlogs.get("lambda-acme-slow"), until=lambda it: it and it.full
        )
        with pytest.raises(BacklogFull):
            sink.send(structured(event, has_sender=True))

        body = {"function": "acme/slow", "queues": [QUEUES[0]]}
        report = handler.api_request("POST", "/queues/purge", json=body).json()

        assert (backlog.age_seconds is not None, report["queued"] + report["overflow"]) == (True, 99)
        eventually(lambda: "lambda-acme-slow" not in reports.read().backlogs)
