"""Tests the AMQP consumer: no event is lost, and none is acknowledged before delivery."""

import datetime
import json
from functools import partial

import aio_pika
import pamqp.encode
import pytest

from components.manifests.rabbitmq_topology import CONSUMER_USER
from tests.rabbitmq.conftest import ARGS, TYPE, Operator
from tests.rabbitmq.proxy import Proxy
from tests.rabbitmq.senders import invoke, list_backlogs, path, post
from tests.rabbitmq.sinks import Forked, spawn
from tests.support.waiting import eventually

START = "network.notifi.lambda.parser.start"


def test_delivers_event_in_broker_format(consume, publish, subscriber, look):
    consume()
    for prefix, to in [
        ("cloudEvents:", ("cloud-events", TYPE)),
        ("cloudEvents_", ("cloud-events", TYPE)),
        ("ce-", ("cloud-events", TYPE)),
        ("ce-", ("knative-broker", TYPE)),
        ("ce-", ("knative-broker", "job-events")),
    ]:
        publish("e-1", prefix, '{"a": 1}', to)

        name, _, headers, body = eventually(lambda: subscriber.seen and subscriber.seen.pop())

        assert (name, headers["ce-type"], headers["content-type"]) == ("e-1", TYPE, "application/json"), (
            prefix,
            to,
        )
        assert body == b'{"a": 1}'
    eventually(lambda: look[0]() == 0)


def test_retries_transient_and_dead_letters_permanent_failures(consume, publish, subscriber, look):
    subscriber.answers.update({"later": [503, 429, 200], "bad": [400], "never": [500]})
    consume(DELIVERY_RETRIES="3")
    for name in ("later", "bad", "never"):
        publish(name)

    letters = eventually(lambda: len(found := look[1]()) == 2 and found)
    eventually(subscriber.delivered)

    codes = {
        name: [code for event_id, code, *_ in subscriber.seen if event_id == name]
        for name in subscriber.answers
    }
    assert codes == {"later": [503, 429, 200], "bad": [400], "never": [500] * 4}
    reasons = {
        dead_letter["properties"]["headers"]["ce-id"]: dead_letter["properties"]["headers"]
        for dead_letter in letters
    }
    assert {name: headers["x-death-reason"] for name, headers in reasons.items()} == {
        "bad": "rejected",
        "never": "retry_exhausted",
    }
    assert reasons["bad"]["ce-knativeerrorcode"] == "400"
    eventually(lambda: look[0]() == 0)


def test_invalid_unicode_does_not_block_queue(consume, publish, subscriber, look, rabbit, vhost):
    subscriber.answers["bad"] = [400]  # as the service does
    consume(PREFETCH="2")
    body = json.dumps({"specversion": "1.0", "id": "bad", "source": "s", "type": TYPE, "subject": "x\ud83d"})
    properties = {"content_type": "application/cloudevents+json"}
    message = {"routing_key": TYPE, "payload": body, "payload_encoding": "string", "properties": properties}
    for _ in range(2):
        rabbit.call("POST", f"exchanges/{vhost}/cloud-events/publish", message)
    eventually(lambda: len(subscriber.seen) == 2)
    publish("good")

    eventually(lambda: "good" in [name for name, *_ in subscriber.seen])
    eventually(lambda: look[0]() == 0 and len(look[1]()) == 2)


def test_closed_connections_lose_no_event(consume, publish, subscriber, look, rabbit, vhost):
    consume()
    names = [f"e-{number}" for number in range(60)]
    for number, name in enumerate(names):
        publish(name)
        if number % 20 == 10:
            rabbit.disconnect(vhost, user=CONSUMER_USER)

    eventually(lambda: {name for name, *_ in subscriber.seen} == set(names))
    eventually(lambda: look[0]() == 0)


def test_killed_consumer_events_are_redelivered(consume, publish, subscriber, look):
    subscriber.hold("/")
    first = consume()
    publish("e-1")
    eventually(lambda: subscriber.running["/"] == 1)
    first.process.kill()

    consume()

    eventually(lambda: subscriber.running["/"] == 2)
    subscriber.release_all()
    eventually(lambda: look[0]() == 0)


def test_dead_letter_takes_the_fallback_exchange_without_a_binding(
    consume, publish, subscriber, look, rabbit, vhost
):
    subscriber.answers["bad"] = [400]
    bindings = f"bindings/{vhost}/e/knative-lambda-dlq/q/{ARGS.dead_letter_queue}"
    (bound,) = rabbit.call("GET", bindings)
    rabbit.call("DELETE", f"{bindings}/{bound['properties_key'].replace('#', '%23')}")
    consume()

    publish("bad")

    (dead_letter,) = eventually(look[1])
    assert dead_letter["properties"]["headers"]["cloudEvents:id"] == "bad"
    eventually(lambda: look[0]() == 0)


def test_unroutable_event_is_not_accepted(replica, rabbit, vhost):
    consumer, bindings = replica(), f"bindings/{vhost}/e/cloud-events/q/{ARGS.events_queue}"
    rabbit.call("DELETE", f"{bindings}/%2523")

    response = post(consumer, "e-1", "order.paid")

    assert (response.status_code, response.json()["error"]) == (
        503,
        "no queue is bound to cloud-events; resend it",
    )
    assert post(consumer, "e-2", TYPE).status_code == 202


@pytest.mark.parametrize("is_property", [True, False])
async def test_timestamp_in_microseconds_breaks_nothing(
    consume, subscriber, look, rabbit, vhost, monkeypatch, is_property
):
    """Delivery does not need the property. An unreadable header leaves a dead letter without properties."""
    microseconds = (2**50).to_bytes(8, "big")
    monkeypatch.setitem(pamqp.encode.METHODS, "timestamp", lambda _: microseconds)
    monkeypatch.setattr(pamqp.encode, "timestamp", lambda _: microseconds)
    body, now = b'{"id": "e-1"}', datetime.datetime.now(datetime.UTC)
    headers = {"ce-specversion": "1.0", "ce-id": "e-1", "ce-source": "s", "ce-type": TYPE}
    message = aio_pika.Message(
        body,
        **{"headers": headers, "timestamp": now} if is_property else {"headers": headers | {"ce-time": now}},
    )
    subscriber.answers["e-1"] = [200 if is_property else 400]
    consume()

    async with await aio_pika.connect(
        f"amqp://guest:guest@{rabbit.host}:{rabbit.amqp_port}/{vhost}"
    ) as connection:
        await (await (await connection.channel()).get_exchange("cloud-events")).publish(message, TYPE)

    ((_, _, received, _),) = eventually(lambda: list(subscriber.seen))
    assert ("ce-type" in received) == is_property
    if not is_property:
        (dead_letter,) = eventually(look[1])
        assert dead_letter["payload"] == body.decode()
        assert "ce-time" not in dead_letter["properties"]["headers"]


def test_lost_connection_does_not_exceed_a_concurrency_limit(replica, subscriber, vhost, proxy):
    subscriber.settings.update(slow={"concurrency": 1, "durable": False})
    subscriber.hold(path("slow"))
    consumer = replica(RABBITMQ_URL=f"amqps://{proxy.host}:{proxy.port}/{vhost}")
    invoke(consumer, "slow")
    eventually(lambda: subscriber.running[path("slow")])

    proxy.cut()

    eventually(lambda: list_backlogs(consumer))
    assert subscriber.peak[path("slow")] == 1


def test_service_ends_on_sigterm(consume, publish, subscriber):
    process = consume(launch=spawn).process
    publish("e-1")
    eventually(lambda: subscriber.seen)

    process.terminate()

    assert process.wait(20) == 0


@pytest.fixture
def proxy(rabbit):
    """Between a consumer and RabbitMQ."""
    tcp_proxy = Proxy(rabbit.host, rabbit.tls_port)
    yield tcp_proxy
    tcp_proxy.close()


def test_function_reply_is_published(consume, publish, subscriber, look):
    reply = {
        "specversion": "1.0",
        "id": "r-1",
        "source": "f",
        "type": "network.notifi.lambda.parser.complete",
    }
    subscriber.replies["/lambda-acme-greeter"] = {f"ce-{name}": value for name, value in reply.items()}
    consumer = consume(
        SUBSCRIBER_TYPES=f"{START},{reply['type']}",
        FUNCTION_URL=f"http://127.0.0.1:{subscriber.server_port}/{{name}}",
        REPLY_EXCHANGE="cloud-events",
    )
    publish("e-1", type=START, subject="greeter")

    # Functions may subscribe to the reply, so the control plane receives it too.
    eventually(lambda: sorted(subscriber.paths) == ["/", "/", "/foreign-events", "/lambda-acme-greeter"])
    assert sorted(name for name, *_ in subscriber.seen) == ["e-1", "e-1", "r-1", "r-1"]
    eventually(lambda: look[0]() == 0)
    delivered = 'knative_lambda_deliveries_total{outcome="delivered",receiver='
    eventually(lambda: consumer.metric(delivered + '"function"}') == 1)
    eventually(lambda: consumer.metric(delivered + '"service"}') == 3)


def test_checks_responses_of_isolated_functions(consume, publish, subscriber, look):
    envelope = {"ce-specversion": "1.0", "ce-source": "network.notifi.globex"}
    subscriber.replies["/lambda-acme-greeter"] = envelope | {"ce-id": "r-1", "ce-type": "order.paid"}
    subscriber.replies["/lambda-acme-forger"] = envelope | {"ce-id": "r-2", "ce-type": TYPE}
    consume(
        TENANT_ISOLATION="true",
        SUBSCRIBER_TYPES=TYPE,
        FUNCTION_URL=f"http://127.0.0.1:{subscriber.server_port}/{{name}}",
        REPLY_EXCHANGE="cloud-events",
    )
    publish("e-1", type=START, subject="greeter")
    publish("e-2", type=START, subject="forger")

    (dead_letter,) = eventually(lambda: look[1]())
    (headers,) = eventually(lambda: [headers for name, _, headers, _ in subscriber.seen if name == "r-1"])

    stored = dead_letter["properties"]["headers"]
    assert (stored["ce-id"], stored["ce-knativeerrorcode"]) == ("e-2", "403")
    assert headers["ce-thirdpartyid"] == "acme"
    eventually(lambda: look[0]() == 0)
    (outcome,) = eventually(lambda: [each for _, _, each, _ in subscriber.seen if "ce-willreplay" in each])
    assert (outcome["ce-causationid"], outcome["ce-willreplay"]) == ("e-2", "false")
    assert sorted(name for name, *_ in subscriber.seen if name != outcome["ce-id"]) == ["e-1", "e-2", "r-1"]


def test_function_failure_alone_causes_dead_letter(consume, publish, subscriber, look):
    consume(FUNCTION_URL="http://127.0.0.1:1/{name}", DELIVERY_RETRIES="1")
    publish("e-1", type=START, subject="greeter")

    (dead_letter,) = eventually(lambda: look[1]())

    assert (
        dead_letter["properties"]["headers"]["ce-knativeerrordest"]
        == "http://127.0.0.1:1/lambda-acme-greeter"
    )
    eventually(lambda: subscriber.paths and look[0]() == 0)
    assert subscriber.paths == ["/"]


def test_events_without_a_subscriber_are_acknowledged(consume, publish, subscriber, look):
    consumer = consume(SUBSCRIBER_TYPES=TYPE)
    publish("e-1", type=START)  # it names no function

    dropped = 'knative_lambda_deliveries_total{outcome="dropped",receiver="nobody"}'
    eventually(lambda: consumer.metric(dropped) == 1)
    eventually(lambda: look[0]() == 0)
    assert subscriber.seen == []


def test_custom_events_are_offered_to_functions(consume, publish, subscriber, look):
    consume(SUBSCRIBER_TYPES=START)
    publish("e-1", type="order.paid")

    eventually(lambda: subscriber.paths == ["/foreign-events"])
    eventually(lambda: look[0]() == 0)


@pytest.mark.parametrize("structured", [False, True])
def test_posted_events_are_delivered_unchanged(consume, subscriber, look, structured):
    attributes = {"id": "e-1", "source": "network.notifi.acme", "specversion": "1.0", "type": TYPE}
    event = {
        False: {
            "headers": {"content-type": "text/plain", **{f"ce-{k}": v for k, v in attributes.items()}},
            "content": b"caf\xe9",
        },
        True: {
            "headers": {"content-type": "application/cloudevents+json"},
            "content": json.dumps({**attributes, "data": 1}).encode(),
        },
    }[structured]

    response = consume().client.post("/", **event)

    assert (response.status_code, response.content) == (202, b"")
    ((name, _, headers, body),) = eventually(lambda: list(subscriber.seen))
    assert (name, body, headers["content-type"]) == (
        "e-1",
        event["content"],
        event["headers"]["content-type"],
    )
    assert structured or headers["ce-type"] == TYPE


def test_rejects_posted_non_event(consume):
    response = consume().client.post("/", content=b"{}")

    assert response.status_code == 400
    assert "id: missing" in response.json()["details"][0]


def test_reset_connections_lose_no_event(consume, publish, subscriber, look, rabbit, vhost, proxy):
    consume(RABBITMQ_URL=f"amqps://{proxy.host}:{proxy.port}/{vhost}")
    names = [f"e-{number}" for number in range(30)]
    for number, name in enumerate(names):
        publish(name)
        if number % 10 == 5:
            eventually(lambda: subscriber.seen)
            proxy.cut()

    eventually(lambda: {name for name, *_ in subscriber.seen} == set(names))
    eventually(lambda: look[0]() == 0)


def test_detects_and_recovers_from_partition(consume, publish, subscriber, look, vhost, proxy):
    impatient = partial(Forked, heartbeat_seconds=1)
    consumer = consume(launch=impatient, RABBITMQ_URL=f"amqps://{proxy.host}:{proxy.port}/{vhost}")
    eventually(lambda: consumer.client.get("/ready").status_code == 200)
    subscriber.answers["e-0"] = [503, 503, 503, 200]
    publish("e-0")
    eventually(lambda: subscriber.seen)

    proxy.hold()
    publish("e-1")
    eventually(lambda: consumer.client.get("/ready").status_code == 503)
    assert consumer.client.get("/health").status_code == 200
    proxy.release()

    eventually(lambda: {name for name, *_ in subscriber.seen} == {"e-0", "e-1"})
    eventually(lambda: look[0]() == 0)


def test_rabbitmq_restart_loses_no_event(consume, publish, subscriber, look, rabbit):
    consumer = consume()
    before, after = ([f"{when}-{number}" for number in range(20)] for when in ("before", "after"))
    for name in before:
        subscriber.answers[name] = [503, 503, 200]
        publish(name)
    eventually(lambda: subscriber.seen)

    rabbit.restart()
    for name in after:
        publish(name)

    eventually(lambda: {*before, *after} <= {name for name, code, *_ in subscriber.seen if code == 200})
    eventually(lambda: look[0]() == 0)
    assert consumer.process.wait(0) is None
    assert look[1]() == []


def test_consumes_recreated_queue(consume, publish, subscriber, look, rabbit, vhost):
    consumer = consume()
    publish("before")
    eventually(lambda: subscriber.seen)

    rabbit.call("DELETE", f"queues/{vhost}/{ARGS.events_queue}")
    eventually(lambda: consumer.client.get("/ready").status_code == 503)
    Operator(rabbit, vhost).declare()
    publish("after")

    eventually(lambda: [name for name, *_ in subscriber.seen] == ["before", "after"])
    eventually(lambda: consumer.client.get("/ready").status_code == 200)


def test_kill_causes_bounded_duplicates_and_no_loss(consume, publish, subscriber, look):
    first = consume(PREFETCH="5")
    names = [f"e-{number}" for number in range(40)]
    for name in names:
        publish(name)
    eventually(lambda: len(subscriber.seen) > 10)
    first.process.kill()
    first.process.wait()

    consume(PREFETCH="5")

    eventually(lambda: {name for name, *_ in subscriber.seen} == set(names))
    eventually(lambda: look[0]() == 0)
    duplicates = len(subscriber.seen) - len(names)
    assert 0 <= duplicates <= 10, "only the unacknowledged events of two queues are delivered again"
