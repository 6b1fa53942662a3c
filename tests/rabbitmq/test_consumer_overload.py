"""Fills the queues and raises an alarm. Other functions still get their events, and delivery resumes."""

import asyncio
import json
import re
from pathlib import Path

import aio_pika
import pytest

from components.manifests.consumer import COMPUTE
from components.manifests.function import START_EVENT
from components.manifests.rabbitmq_topology import internal_queue
from tests.rabbitmq.conftest import ARGS
from tests.rabbitmq.senders import decide, invoke, list_backlogs, path, post
from tests.support.waiting import eventually

POLICIES = {
    "events": ARGS.events_queue,
    "backlogs": f"{ARGS.events_queue}-waiting",
    "dead letters": ARGS.dead_letter_queue,
}
REPLY = {
    "ce-specversion": "1.0",
    "ce-id": "r",
    "ce-source": "f",
    "ce-type": "io.knative.lambda.response.success",
}


@pytest.fixture
def limit(rabbit, vhost):
    """Lowers the length limit in one of the environment's policies."""

    def change(name, length):
        policy = rabbit.call("GET", f"policies/{vhost}/{POLICIES[name]}")
        policy["definition"]["max-length"] = length
        rabbit.call("PUT", f"policies/{vhost}/{POLICIES[name]}", policy)

    return change


@pytest.fixture
def flood(rabbit, vhost):
    """Publishes over AMQP, where no 429 protects a function. Returns the IDs of the confirmed events."""

    async def send(event_type, subject, names):
        attributes = {
            "specversion": "1.0",
            "source": "network.notifi.acme",
            "type": event_type,
            "subject": subject,
        }
        headers = {f"ce-{name}": text for name, text in attributes.items()}
        async with await aio_pika.connect(
            f"amqp://guest:guest@{rabbit.host}:{rabbit.amqp_port}/{vhost}"
        ) as amqp:
            exchange, confirmed = await (await amqp.channel()).get_exchange("cloud-events"), []
            for name in names:
                try:
                    await exchange.publish(
                        aio_pika.Message(b"{}", headers=headers | {"ce-id": name}), event_type
                    )
                    confirmed.append(name)
                except aio_pika.exceptions.DeliveryError:
                    pass
            return confirmed

    return lambda event_type, subject, count: asyncio.run(
        send(event_type, subject, [f"{subject}-{number}" for number in range(count)])
    )


def read_log(consumer):
    lines = (consumer.lines.get() for _ in range(consumer.lines.qsize()))
    return [json.loads(line)["msg"] for line in lines if line.startswith("{")]


@pytest.mark.parametrize("full", [*([name] for name in POLICIES), list(POLICIES)], ids=" + ".join)
def test_full_queues_stop_no_other_function(replica, start, subscriber, limit, flood, full):
    for name in full:
        limit(name, 10)
    subscriber.settings.update(busy={"concurrency": 1, "durable": False})
    subscriber.answers.update({f"flaky-{number}": [503, 200] for number in range(30)})
    subscriber.hold(path("busy"))
    consumer = replica(**({"BACKLOG_BYTES": "3000"} if "dead letters" in full else {}))
    accepted = [*flood(START_EVENT, "busy", 60), *flood(START_EVENT, "flaky", 30)]

    status = post(consumer, "other", subject="other").status_code
    assert status == 202 or (status == 503 and "events" in full)
    eventually(lambda: status == 503 or "other" in subscriber.delivered())

    subscriber.release_all()
    start(
        REPLAY_INTERVAL_SECONDS="1",
        REPLAY_FIRST_WAIT_SECONDS="0",
        INTERNAL_QUEUE=internal_queue(ARGS.events_queue),
    )
    # Overflow uses its tenant's share of the dead-letter queue. No other event may be missing.
    eventually(
        lambda: len({*accepted} - {*subscriber.delivered()}) == consumer.metric("dlq_discarded_total"), 120
    )
    assert bool(consumer.metric("dlq_discarded_total")) == ("dead letters" in full)
    eventually(lambda: post(consumer, "later", subject="busy") and "later" in subscriber.delivered())


def test_full_events_queue_of_custom_events_drains(replica, subscriber, limit, flood):
    limit("events", 100)
    decide(subscriber, "/foreign-events", "a", "b", reusable=True)
    accepted = eventually(lambda: len(confirmed := flood("order.paid", "e", 150)) < 150 and confirmed)

    replica()

    eventually(lambda: all(subscriber.paths.count(path(name)) >= len(accepted) for name in "ab"))


def test_backlog_drains_during_an_alarm(replica, subscriber, rabbit):
    subscriber.settings.update(busy={"concurrency": 2, "durable": False})
    subscriber.replies[path("busy")] = REPLY
    decide(subscriber, "/foreign-events", reusable=True)
    subscriber.hold(path("busy"))
    consumer = replica()
    names = invoke(consumer, "busy", 60)
    eventually(lambda: [backlog["events"] for backlog in list_backlogs(consumer)] == [58])

    with rabbit.alarm():
        eventually(lambda: consumer.client.get("/backlogs").json()["alarm"] == "low on memory")
        eventually(lambda: consumer.metric("knative_lambda_consumer_stalled_seconds") > 0)
        response = post(consumer, "during", subject="other")
        subscriber.release_all()
        eventually(lambda: set(names) <= set(subscriber.delivered()))

    assert (response.status_code, response.headers["retry-after"]) == (503, "5")
    assert "alarm (low on memory)" in response.json()["error"]
    assert "RabbitMQ has an alarm, and blocks publishers: low on memory" in read_log(consumer)
    eventually(lambda: post(consumer, "after", subject="other") and "after" in subscriber.delivered())
    assert subscriber.paths.count(path("busy")) == len(names)
    eventually(lambda: consumer.metric("knative_lambda_consumer_stalled_seconds") == 0)


def test_events_queue_drains_during_an_alarm(replica, subscriber, rabbit, flood):
    subscriber.settings.update(busy={"concurrency": 2, "durable": False})
    names = flood(START_EVENT, "busy", 40)

    with rabbit.alarm():
        replica()
        eventually(lambda: set(subscriber.delivered()) == set(names))

    assert subscriber.peak[path("busy")] <= 2


def test_results_that_wait_for_rabbitmq_fit_the_memory_limit(replica, subscriber, rabbit, vhost, flood):
    rabbit.call("PUT", f"queues/{vhost}/witness", {"durable": True, "arguments": {"x-max-length": 1}})
    rabbit.call("POST", f"bindings/{vhost}/e/cloud-events/q/witness", {"routing_key": REPLY["ce-type"]})
    decide(subscriber, "/foreign-events", "listener", reusable=False)
    subscriber.settings.update(busy={"concurrency": 100, "durable": False})
    subscriber.replies[path("busy")], subscriber.bodies[path("busy")] = REPLY, bytes(5_000_000)
    subscriber.hold(path("busy"))
    consumer, names = replica(), flood(START_EVENT, "busy", 100)
    subscriber.wait_for_arrivals(len(names))
    delivered = 'knative_lambda_delivery_seconds_count{receiver="function"}'

    with rabbit.alarm():
        subscriber.release_all()
        eventually(lambda: consumer.metric("knative_lambda_consumer_stalled_seconds") > 2)

    eventually(lambda: consumer.metric(delivered, 0) >= len(names), 120)
    peak = re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{consumer.process.pid}/status").read_text())
    assert int(peak[1]) < 0.8 * COMPUTE.memory_limits * 1024


def test_reply_is_published_only_for_subscribers(replica, subscriber, rabbit, vhost):
    rabbit.call("PUT", f"queues/{vhost}/witness", {"durable": True})
    rabbit.call("POST", f"bindings/{vhost}/e/cloud-events/q/witness", {"routing_key": REPLY["ce-type"]})
    subscriber.replies[path("f")], subscriber.bodies[path("f")] = REPLY, b"x" * 100_000
    decide(subscriber, "/foreign-events", reusable=False)
    consumer, query = replica(), {"count": 10, "ackmode": "ack_requeue_false", "encoding": "auto"}
    invoke(consumer, "f")
    eventually(lambda: consumer.metric('knative_lambda_delivery_seconds_count{receiver="function"}', 0) == 1)
    assert rabbit.call("POST", f"queues/{vhost}/witness/get", query) == []

    decide(subscriber, "/foreign-events", "listener", reusable=False)
    invoke(consumer, "f")

    assert len(eventually(lambda: rabbit.call("POST", f"queues/{vhost}/witness/get", query))) == 1
