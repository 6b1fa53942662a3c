"""Tests what the consumer does in place of a Trigger per function: limits, backlogs, retries and routing."""

import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import httpx
import pytest

from automation.events.http_binding import STRUCTURED
from automation.invocations.routing_decisions import NO_SUBSCRIBERS_HEADER
from components.manifests.function import START_EVENT
from tests.rabbitmq.conftest import ARGS, TYPE
from tests.rabbitmq.senders import (
    BURST,
    DEFERRED,
    DROPPED,
    decide,
    invoke,
    list_backlogs,
    path,
    post,
    queue_depths,
    start_two,
)
from tests.support.waiting import eventually

RESPONSE = "io.knative.lambda.response.success"


def wait_for_acknowledgements(rabbit, vhost, count):
    """Wait until RabbitMQ has received this many acknowledgements for the events queue.

    A consumer counts an event before it sends the acknowledgement. A kill in between duplicates the event.
    RabbitMQ updates this count only once a second, so nothing may be acknowledged in the meantime.
    """

    def is_acknowledged():
        queue = rabbit.call("GET", f"queues/{vhost}/{ARGS.events_queue}")
        return queue.get("message_stats", {}).get("ack", 0) == count

    eventually(is_acknowledged)


def test_backlog_of_one_function_blocks_no_other(replica, subscriber, look, rabbit, vhost):
    subscriber.settings.update(busy={"concurrency": 3, "durable": False})
    subscriber.hold(path("busy"))
    consumer = replica(PREFETCH="10")
    waiting = invoke(consumer, "busy", 100)

    (other,) = invoke(consumer, "other")
    post(consumer, "command", TYPE)

    eventually(lambda: set(subscriber.delivered()) == {other, "command"})
    eventually(lambda: queue_depths(rabbit, vhost, "-backlog-")[-1] == 97)
    subscriber.release_all()
    eventually(lambda: look[0]() == 0 and set(waiting) <= set(subscriber.delivered()))
    assert subscriber.peak[path("busy")] == 3
    assert sorted(name for name in subscriber.delivered() if name in waiting) == sorted(waiting)


def test_function_without_a_backlog_waits_behind_none(replica, subscriber):
    """A limit of 1 is too low for two replicas, so the leader delivers all of these events."""
    busy = [f"busy{number}" for number in range(18)]
    subscriber.settings.update({name: {"concurrency": 1, "durable": False} for name in (*busy, "idle")})
    decide(subscriber, "/foreign-events", "idle", reusable=True)
    consumers = start_two(replica)
    for function in busy:
        subscriber.hold(path(function))
        invoke(consumers[0], function, 3)
    eventually(lambda: [backlog["events"] for backlog in list_backlogs(consumers[1])] == [2] * len(busy))

    for number in range(80):
        post(consumers[1], f"e-{number}", "order.paid")

    eventually(lambda: subscriber.paths.count(path("idle")) == 80)
    assert subscriber.peak[path("idle")] == 1


def test_hanging_functions_leave_room_in_the_events_queue(replica, subscriber):
    consumer = replica(PREFETCH="5")
    for function in map(str, range(6)):
        subscriber.hold(path(function))
        invoke(consumer, function)

    (other,) = invoke(consumer, "other")

    eventually(lambda: subscriber.delivered() == [other])
    assert sum(subscriber.running.values()) == 6


@pytest.mark.parametrize("limit", [1, 4])
def test_replicas_share_a_concurrency_limit(replica, subscriber, look, limit):
    subscriber.settings.update(busy={"concurrency": limit, "durable": False})
    subscriber.hold(path("busy"))
    consumers = start_two(replica)

    names = invoke(consumers[0], "busy", 40)

    eventually(lambda: sum(consumer.metric(DEFERRED) for consumer in consumers) == 40 - limit)
    eventually(lambda: subscriber.running[path("busy")] == limit)
    subscriber.release_all()
    eventually(lambda: sorted(subscriber.delivered()) == sorted(names) and look[0]() == 0)
    assert subscriber.peak[path("busy")] == limit


def test_retry_waits_in_rabbitmq_and_survives_the_consumer(replica, subscriber, look, rabbit, vhost):
    subscriber.answers["f-0"] = [503]
    options = {"DELIVERY_RETRIES": "1", "DELIVERY_FIRST_WAIT_SECONDS": "600"}
    first = replica(**options)
    invoke(first, "f")
    eventually(lambda: first.metric('knative_lambda_delivery_retries_total{receiver="function"}') == 1)
    wait_for_acknowledgements(rabbit, vhost, 1)
    first.process.kill()

    replica(**options)
    rabbit.reject_next(vhost, f"{ARGS.events_queue}-retry-step-1")  # ends the backoff

    (dead_letter,) = eventually(look[1])
    assert dead_letter["properties"]["headers"]["x-death-count"] == 1
    assert subscriber.paths.count(path("f")) == 2, "the second consumer knew of the first attempt"
    assert not [name for _, _, headers, _ in subscriber.seen for name in headers if name.startswith("x-")]


def test_only_the_failed_receiver_gets_a_retry(replica, subscriber, look):
    subscriber.answers["e-1", "/"] = [503, 200]

    post(replica(), "e-1", TYPE)

    eventually(lambda: len(subscriber.seen) == 3 and look[0]() == 0)
    assert sorted(subscriber.paths) == ["/", "/", "/foreign-events"]


def test_backoff_slows_down_a_failing_function(replica, subscriber, look):
    subscriber.settings.update(down={"concurrency": 2, "durable": False})
    subscriber.answers.update({f"down-{number}": [503] for number in range(20)})
    consumer = replica(DELIVERY_FIRST_WAIT_SECONDS="600")

    invoke(consumer, "down", 20)

    eventually(lambda: consumer.metric(DEFERRED) == 18 and len(subscriber.seen) == 2)
    eventually(lambda: look[0]() == 20)
    assert len(subscriber.seen) == 2


def test_durable_function_events_go_to_the_control_plane(replica, subscriber):
    subscriber.settings.update(flow={"concurrency": 1, "durable": True})
    consumer = replica()
    invoke(consumer, "flow")
    eventually(lambda: subscriber.paths == ["/start-events"])
    subscriber.settings.update(flow={"concurrency": 1, "durable": False})
    subscriber.answers["later", "/start-events"] = [409]

    post(consumer, "later", subject="flow")

    eventually(lambda: subscriber.paths[-1] == path("flow"))


def test_invokes_the_subscribers_of_each_custom_event(replica, subscriber):
    decide(subscriber, "/foreign-events", "a", "b", reusable=False)
    consumer = replica()

    for number in range(5):
        post(consumer, f"e-{number}", "order.paid", correlationid="order-17")

    eventually(lambda: sorted(subscriber.paths) == sorted(["/foreign-events", path("a"), path("b")] * 5))
    starts = [json.loads(body) for name, *_, body in subscriber.seen if not name.startswith("e-")]
    assert {(start["type"], start["correlationid"]) for start in starts} == {(START_EVENT, "order-17")}


def test_fans_out_a_large_structured_event_in_binary_mode(replica, subscriber):
    decide(subscriber, "/foreign-events", *"abcde", reusable=False)
    data = {"data": "x" * 400_000, "subject": "other"}
    event = {"specversion": "1.0", "data": data, "id": "e-1", "source": "chain", "type": "order.paid"}

    replica().client.post("/", json=event, headers={"content-type": STRUCTURED}).raise_for_status()

    eventually(lambda: sorted(subscriber.paths) == sorted(["/foreign-events", *map(path, "abcde")]))
    starts = [(headers["ce-type"], json.loads(body)) for *_, headers, body in subscriber.seen[1:]]
    assert starts == [(START_EVENT, data)] * 5


def test_reuses_a_decision_briefly_and_only_for_its_origin(replica, subscriber):
    decide(subscriber, "/foreign-events", "a", reusable=True)
    consumer, names = replica(), (f"e-{number}" for number in itertools.count())

    def is_reused():
        for _ in range(BURST):
            post(consumer, next(names), "order.paid")
        return subscriber.paths.count(path("a")) > subscriber.paths.count("/foreign-events")

    eventually(is_reused)
    post(consumer, "other-tenant", "order.paid", thirdpartyid="other")
    post(consumer, "loop", "order.paid", hops="100")
    decide(subscriber, "/foreign-events", "b", reusable=True)

    eventually(lambda: post(consumer, next(names), "order.paid") and path("b") in subscriber.paths)
    eventually(lambda: {"other-tenant", "loop"} <= set(subscriber.delivered()))


def test_function_cannot_return_a_routing_decision(replica, subscriber, look):
    decide(subscriber, path("f"), "victim", reusable=True)
    consumer = replica()

    invoke(consumer, "f")

    eventually(lambda: consumer.metric('knative_lambda_delivery_seconds_count{receiver="function"}', 0) == 1)
    invoke(consumer, "last")
    eventually(lambda: subscriber.paths == [path("f"), path("last")] and look[0]() == 0)


def test_skips_responses_without_subscribers(replica, subscriber):
    subscriber.replies["/foreign-events"] = {NO_SUBSCRIBERS_HEADER: "true"}
    consumer, numbers = replica(), itertools.count()

    def is_skipped():
        for _ in range(BURST):
            post(consumer, f"r-{next(numbers)}", RESPONSE)
        return consumer.metric(DROPPED)

    eventually(is_skipped)
    post(consumer, "with-events", RESPONSE, holdsevents="true")
    eventually(lambda: "with-events" in subscriber.delivered())

    del subscriber.replies["/foreign-events"]
    eventually(lambda: post(consumer, "subscribed", RESPONSE) and "subscribed" in subscriber.delivered())


@pytest.mark.parametrize("queue", ["-retry-step-1", "-backlog-internal"])
def test_deleted_queue_is_declared_again(replica, subscriber, rabbit, vhost, queue):
    subscriber.answers["f-0"] = [503, 200]
    consumer = replica()
    rabbit.call("DELETE", f"queues/{vhost}/{ARGS.events_queue}{queue}")

    invoke(consumer, "f")

    eventually(lambda: "f-0" in subscriber.delivered() and queue_depths(rabbit, vhost, queue))


def test_large_events_pass_the_backlog_unchanged(replica, subscriber, look):
    subscriber.settings.update(big={"concurrency": 1, "durable": False})
    subscriber.hold(path("big"))
    consumer, body = replica(), bytes(range(256)) * 8192

    names = invoke(consumer, "big", 4, body=body)

    eventually(lambda: consumer.metric(DEFERRED) == 3)
    subscriber.release_all()
    eventually(lambda: sorted(subscriber.delivered()) == names)
    assert all(received == body for *_, received in subscriber.seen)


@pytest.mark.parametrize("header", ["ce-größe", "cloudEvents:shop:order", "ce-a\nb"])
def test_attribute_that_http_cannot_carry_makes_a_dead_letter(
    replica, subscriber, look, rabbit, vhost, header
):
    attributes = {"id": "1", "source": "s", "specversion": "1.0", "type": "order.paid"}
    headers = {**{f"ce-{name}": value for name, value in attributes.items()}, header: "4"}
    message = {"routing_key": "x", "payload": "", "payload_encoding": "string"}
    rabbit.call(
        "POST", f"exchanges/{vhost}/cloud-events/publish", {**message, "properties": {"headers": headers}}
    )

    replica()

    (dead_letter,) = eventually(look[1])
    assert (dead_letter["properties"]["headers"]["x-death-reason"], subscriber.seen) == ("rejected", [])


def test_stopping_replica_hands_over_its_waiting_events(replica, subscriber, look):
    subscriber.settings.update(busy={"concurrency": 2, "durable": False})
    subscriber.hold(path("busy"))
    first = replica(SHUTDOWN_GRACE_SECONDS="60")
    names = invoke(first, "busy", 8)
    eventually(lambda: first.metric(DEFERRED) == 6)

    first.process.terminate()
    replica()

    eventually(lambda: subscriber.running[path("busy")] > 2)
    subscriber.release_all()
    assert first.process.wait(30) == 0
    eventually(lambda: look[0]() == 0 and sorted(subscriber.delivered()) == names)


def test_kills_and_a_restart_under_load_lose_no_accepted_event(replica, subscriber, look, rabbit):
    subscriber.settings.update({name: {"concurrency": 2, "durable": False} for name in "ab"})
    start = partial(replica, DELIVERY_RETRIES="20")
    consumers, accepted, stopped = [start(), start()], set(), threading.Event()

    def send(function):
        for number in itertools.takewhile(lambda _: not stopped.is_set(), itertools.count()):
            name = f"{function}-{number}"
            subscriber.answers[name] = [503, 200] if number % 10 == 0 else [200]
            try:
                if post(consumers[number % 2], name, subject=function).status_code == 202:
                    accepted.add(name)
                    continue
            except httpx.TransportError:
                pass
            stopped.wait(0.02)

    def wait_for_more_events():
        goal = len(accepted) + 100
        eventually(lambda: len(accepted) > goal)

    with ThreadPoolExecutor() as senders:
        sending = [senders.submit(send, function) for function in "abc"]
        try:
            for index in (0, 1, 0):
                wait_for_more_events()
                consumers[index].process.kill()
                consumers[index] = start()
            rabbit.restart()
            wait_for_more_events()
        finally:
            stopped.set()
    assert [sender.result() for sender in sending] == [None] * 3

    eventually(lambda: accepted <= set(subscriber.delivered()), 120)
    eventually(lambda: look[0]() == 0)
    assert look[1]() == []


def test_switch_to_triggers_loses_no_waiting_event(replica, subscriber, look, rabbit, vhost, request):
    subscriber.settings.update(busy={"concurrency": 1, "durable": False})
    subscriber.answers["busy-5"] = [503, 200]
    subscriber.hold(path("busy"))
    first = replica()
    names = invoke(first, "busy", 20)
    eventually(lambda: first.metric(DEFERRED) == 19 and subscriber.running[path("busy")])
    wait_for_acknowledgements(rabbit, vhost, 19)

    first.process.kill()
    source = request.getfixturevalue("taker")
    draining = replica(DRAIN_ONLY="true")
    names += invoke(draining, "new")
    subscriber.release_all()

    # The source gets the interrupted event and the new one. The consumer delivers the backlog and the retry.
    for_broker = {*subscriber.wait_for_arrivals(1), "new-0"}
    eventually(lambda: {message.headers["ce-id"] for message in source} == for_broker)
    eventually(lambda: for_broker | set(subscriber.delivered()) == set(names) and look[0]() == 0)
