"""Tests an environment's topology in a real RabbitMQ."""

import aio_pika
import pytest
from aio_pika.exceptions import AMQPError, ChannelInvalidStateError

from components.manifests import rabbitmq_topology
from tests.rabbitmq.conftest import ARGS, PASSWORD
from tests.support.waiting import eventually, eventually_async

EVENT = b'{"specversion":"1.0"}'
LIMITED_TO_TWO = {"pattern": ".*", "apply-to": "queues", "priority": 99, "definition": None}


@pytest.fixture
async def connect(rabbit, vhost):
    """Connects a user to the test's virtual host."""
    connections = []

    async def login(user, password=PASSWORD):
        url = f"amqp://{user}:{password}@{rabbit.host}:{rabbit.amqp_port}/{vhost}"
        connections.append(await aio_pika.connect(url))
        return connections[-1]

    yield login
    for connection in connections:
        await connection.close()


async def publish(connection, exchange, key, body=EVENT):
    channel = await connection.channel(publisher_confirms=True, on_return_raises=True)
    target = await channel.get_exchange(exchange, ensure=False) if exchange else channel.default_exchange
    await target.publish(aio_pika.Message(body), key, mandatory=True, timeout=60)


async def next_message(connection, queue, **options):
    """Wait for a queue's next message."""
    channel = await connection.channel()
    source = await channel.get_queue(queue, ensure=False)
    return await eventually_async(lambda: source.get(fail=False, timeout=60, **options))


def test_queues_are_replicated_and_have_their_limits(rabbit, vhost):
    def effective(name):
        def described():
            queue = rabbit.call("GET", f"queues/{vhost}/{name}")
            return queue if queue.get("effective_policy_definition") else None  # its statistics come late

        queue = eventually(described)
        return queue["type"], queue["durable"], queue["effective_policy_definition"]

    assert effective("lambda-dlq-queue-dev") == (
        "quorum",
        True,
        {
            "message-ttl": 604_800_000,
            "max-length": 50_000,
            "max-length-bytes": 2_000_000_000,
            "overflow": "reject-publish",
            "delivery-limit": 1_000_000,
        },
    )
    assert effective("lambda-events-dev") == (
        "quorum",
        True,
        {
            "dead-letter-exchange": "knative-lambda-dlx",
            "dead-letter-routing-key": "dlq",
            "dead-letter-strategy": "at-least-once",
            "max-length": 7_812_500,
            "max-length-bytes": 2_000_000_000,
            "overflow": "reject-publish",
            "delivery-limit": 20,
        },
    )


async def test_published_events_are_queued_once(connect):
    publisher, reader = await connect("notifi-publisher"), await connect("guest", "guest")
    for sender, exchange, key in [
        (publisher, "cloud-events", "network.notifi.lambda.build.start"),
        (publisher, "cloud-events", "io.knative.lambda.command.function.deploy"),
        (publisher, "cloud-events", "com.example.something"),  # functions may subscribe to it
        (publisher, "knative-broker", "network.notifi.lambda.build.start"),
        (publisher, "knative-broker", "com.example.something"),
        (publisher, "knative-broker", "build-events"),
        (publisher, "knative-broker", "job-events"),
        (reader, "", "build-events"),  # straight into the queue
    ]:
        for body in (b"1", b"2"):
            await publish(sender, exchange, key, body)

        messages = [await next_message(reader, "lambda-events-dev", no_ack=True) for _ in range(2)]

        assert sorted((message.routing_key, message.body) for message in messages) == [
            (key, b"1"),
            (key, b"2"),
        ], exchange


async def test_events_wait_while_queue_is_full(rabbit, vhost, connect):
    limits = rabbitmq_topology.topology(ARGS)["events-policy"]["spec"]["definition"]
    smaller = {"pattern": "^lambda-events-dev$", "definition": {**limits, "max-length": 1}}
    rabbit.call("PUT", f"policies/{vhost}/smaller", {**LIMITED_TO_TWO, **smaller})
    bodies = [str(number).encode() for number in range(50)]
    publisher = await connect("notifi-publisher")
    for body in bodies:
        await publish(publisher, "knative-broker", "build-events", body)
    reader = await connect("guest", "guest")

    messages = [await next_message(reader, "lambda-events-dev", no_ack=True) for _ in bodies]

    assert {message.body for message in messages} == set(bodies)


async def test_rejected_event_becomes_dead_letter(connect):
    await publish(await connect("notifi-publisher"), "cloud-events", "network.notifi.lambda.build.start")
    reader = await connect("guest", "guest")

    await (await next_message(reader, "lambda-events-dev")).reject(requeue=False)
    dead_letter = await next_message(reader, "lambda-dlq-queue-dev", no_ack=True)

    assert dead_letter.body == EVENT
    assert dead_letter.headers["x-death"][0]["queue"] == "lambda-events-dev"
    assert dead_letter.headers["x-death"][0]["routing-keys"] == ["network.notifi.lambda.build.start"]


async def test_repeated_requeue_keeps_dead_letter(connect):
    await publish(await connect("guest", "guest"), "knative-lambda-dlq", "dlq.build.start")
    reader = await connect("knative-lambda-dead-letters")

    for _ in range(30):
        await (await next_message(reader, "lambda-dlq-queue-dev")).nack(requeue=True)

    assert (await next_message(reader, "lambda-dlq-queue-dev", no_ack=True)).body == EVENT


async def test_full_queue_rejects_dead_letters(rabbit, vhost, connect):
    limits = rabbitmq_topology.topology(ARGS)["dead-letters-policy"]["spec"]["definition"]
    smaller = {**LIMITED_TO_TWO, "definition": {**limits, "max-length": 2}}
    rabbit.call("PUT", f"policies/{vhost}/smaller", smaller)
    writer = await connect("knative-lambda-dead-letters")

    async def many():
        for _ in range(20):  # a quorum queue checks its length late, so a few more get in
            await publish(writer, "knative-lambda-dlq", "dlq.build.start")

    with pytest.raises(aio_pika.exceptions.DeliveryError):
        await many()


async def test_users_have_least_privilege(connect):
    async def declare(connection):
        await (await connection.channel()).declare_queue("lambda-dlq-queue-mine", durable=True)

    for user, action, *arguments in [
        ("notifi-publisher", publish, "knative-lambda-dlq", "network.notifi.lambda.build.start"),
        ("notifi-publisher", publish, "knative-lambda-dlx", "network.notifi.lambda.build.start"),
        ("notifi-publisher", publish, "amq.topic", "network.notifi.lambda.build.start"),
        ("notifi-publisher", next_message, "lambda-events-dev"),
        ("knative-lambda-dead-letters", publish, "amq.topic", "network.notifi.lambda.build.start"),
        ("knative-lambda-dead-letters", next_message, "lambda-events-dev"),
        ("knative-lambda-dead-letters", declare),
    ]:
        with pytest.raises((AMQPError, ChannelInvalidStateError), match="ACCESS_REFUSED"):
            await action(await connect(user), *arguments)
