"""Tests that a backlog belongs to its function, and survives its replicas."""

import psutil
import pytest

from components.manifests.consumer import COMPUTE, PREFETCH
from components.manifests.rabbitmq_topology import backlog_queue
from components.naming.event_paths import ACCEPTED_HEADER
from tests.rabbitmq.conftest import ARGS
from tests.rabbitmq.senders import (
    BURST,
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

QUEUE = backlog_queue(ARGS.events_queue, "lambda-acme-busy")


@pytest.fixture(autouse=True)
def _busy_function(subscriber):
    subscriber.settings.update(busy={"concurrency": 2, "durable": False})
    subscriber.hold(path("busy"))


def wait_for_backlog(consumer, events):
    (backlog,) = eventually(lambda: [each for each in list_backlogs(consumer) if each["events"] == events])
    return backlog


def test_every_replica_reports_size_and_age(replica):
    consumers = start_two(replica)

    invoke(consumers[0], "busy", 30, body=b"x" * 1000)

    for consumer in consumers:
        backlog = wait_for_backlog(consumer, 28)
        assert (backlog["name"], backlog["function"], backlog["full"]) == (
            "lambda-acme-busy",
            "acme/busy",
            False,
        )
        assert 28_000 < backlog["bytes"] < 40_000
        assert consumer.metric('knative_lambda_backlog_events{function="lambda-acme-busy"}') == 28
    eventually(lambda: 1 < consumers[1].metric("knative_lambda_backlog_age_seconds{") < 60)


def test_full_backlog_pushes_back_and_delivers_what_was_accepted(replica, subscriber, look):
    consumers, accepted = start_two(replica, BACKLOG_BYTES="20000"), []

    def is_rejected(consumer):
        response = post(consumer, name := f"busy-{len(accepted)}", subject="busy")
        if response.status_code == 202:
            accepted.append(name)
        return response.status_code == 429 and response

    accepted += [f"first-{number}" for number in range(66)]
    for name in accepted:
        assert post(consumers[0], name, subject="busy").status_code == 202
    responses = [eventually(lambda consumer=consumer: is_rejected(consumer)) for consumer in consumers]

    assert {(each.json()["error"], each.headers["retry-after"]) for each in responses} == {
        ("the backlog of acme/busy is full; retry later", "5")
    }
    assert post(consumers[1], "other", subject="other").status_code == 202
    subscriber.release_all()
    eventually(lambda: look[0]() == 0 and len(subscriber.delivered()) + len(look[1]()) == len(accepted) + 1)
    eventually(lambda: not is_rejected(consumers[1]))


def test_custom_event_is_rejected_only_if_no_subscriber_has_room(replica, subscriber):
    consumer = replica(BACKLOG_BYTES="2000")
    decide(subscriber, "/foreign-events", "busy", reusable=True)
    eventually(lambda: any(post(consumer, "e", "order.paid").status_code == 429 for _ in range(BURST)))

    decide(subscriber, "/foreign-events", "busy", "idle", reusable=True)

    eventually(lambda: post(consumer, "e", "order.paid") and subscriber.paths.count(path("idle")) > 3)
    consumer.client.headers[ACCEPTED_HEADER] = "true"
    assert post(consumer, "result", subject="busy").status_code == 202


def test_tenant_without_room_for_a_further_backlog_gets_429(replica, subscriber):
    subscriber.settings.update(late={"concurrency": 2, "durable": False})
    subscriber.hold(path("late"))
    consumers = start_two(replica, BACKLOG_BYTES="20000", BACKLOG_QUEUES="1")
    for consumer in consumers:
        consumer.client.headers[ACCEPTED_HEADER] = "true"
    eventually(
        lambda: (
            invoke(consumers[0], "busy", 20)
            and any(each["bytes"] > 9800 for each in list_backlogs(consumers[0]))
        )
    )

    for consumer in consumers:
        del consumer.client.headers[ACCEPTED_HEADER]
        eventually(lambda consumer=consumer: post(consumer, "e", subject="late").status_code == 429)


def test_routing_errors_of_one_tenant_delay_no_other(replica, subscriber):
    subscriber.answers["limited"] = [429]
    consumer = replica(DELIVERY_FIRST_WAIT_SECONDS="600")
    for _ in range(60):
        post(consumer, "limited", "order.paid", thirdpartyid="noisy")
    wait_for_backlog(consumer, 10)

    post(consumer, "other", "order.paid", thirdpartyid="quiet")

    eventually(lambda: subscriber.delivered() == ["other"])


def test_new_leader_keeps_the_size_and_the_age(replica):
    first = replica(SHUTDOWN_GRACE_SECONDS="0.1")
    second = replica()
    eventually(lambda: all(each.metric("knative_lambda_consumer_replicas") == 2 for each in (first, second)))
    invoke(first, "busy", 30, body=b"x" * 5000)
    age = eventually(lambda: (seconds := wait_for_backlog(second, 28)["age_seconds"]) > 1 and seconds)

    first.process.terminate()
    first.process.wait()

    eventually(lambda: second.metric("knative_lambda_consumer_replicas") == 1)
    (backlog,) = list_backlogs(second)
    assert backlog["bytes"] > 5000 * backlog["events"] * 0.9
    assert backlog["age_seconds"] > age


def test_backlog_is_deleted_with_its_function(replica, subscriber):
    consumer = replica()
    invoke(consumer, "busy", 30)
    wait_for_backlog(consumer, 28)

    settings = subscriber.settings.pop("busy")

    eventually(lambda: consumer.metric(DROPPED) == 28 and not list_backlogs(consumer))
    subscriber.settings.update(busy=settings)
    subscriber.answers.update({name: [404] for name in subscriber.wait_for_arrivals(2)})
    subscriber.release_all()
    post(consumer, "new", subject="busy")
    eventually(lambda: subscriber.delivered() == ["new"] and consumer.metric(DROPPED) == 30)


def test_function_without_a_record_keeps_its_backlog(replica, subscriber):
    """The control plane does not know the functions of a Pulumi program."""
    del subscriber.settings["busy"]
    consumer = replica(PREFETCH=str(PREFETCH))
    names = invoke(consumer, "busy", 60)

    eventually(lambda: wait_for_backlog(consumer, 10)["age_seconds"] > 3)

    subscriber.release_all()
    eventually(lambda: sorted(subscriber.delivered()) == sorted(names))


def test_purge_removes_all_events_that_are_not_running(replica, subscriber, look, rabbit, vhost):
    consumer = replica()
    invoke(consumer, "busy", 30)
    wait_for_backlog(consumer, 28)

    rabbit.call("DELETE", f"queues/{vhost}/{QUEUE}/contents")

    eventually(lambda: not list_backlogs(consumer))
    subscriber.release_all()
    running = sorted(subscriber.wait_for_arrivals(2))
    eventually(lambda: look[0]() == 0 and sorted(subscriber.delivered()) == running)


def test_backlog_survives_all_replicas_and_its_queue_is_then_deleted(replica, subscriber, rabbit, vhost):
    first = replica()
    names = invoke(first, "busy", 30)
    wait_for_backlog(first, 28)
    first.process.kill()
    first.process.wait()

    start_two(replica, FUNCTION_TIMEOUT_SECONDS="2", DELIVERY_TIMEOUT_SECONDS="2", DELIVERY_RETRIES="100")
    subscriber.release_all()

    eventually(lambda: set(subscriber.delivered()) == set(names))
    eventually(
        lambda: queue_depths(rabbit, vhost, QUEUE) == [] and queue_depths(rabbit, vhost, "-leader") == [0]
    )


def test_large_events_of_many_functions_fit_the_memory_limit(replica, subscriber):
    functions, body = [f"big{number}" for number in range(6)], b"x" * (10 * 2**20)
    consumer = replica(PREFETCH=str(PREFETCH))
    for function in functions:
        subscriber.hold(path(function))
        invoke(consumer, function, 3, body=body)
    eventually(
        lambda: sum(each["events"] for each in list_backlogs(consumer)) + subscriber.running.total() == 18
    )

    (small,) = invoke(consumer, "small")

    eventually(lambda: subscriber.delivered() == [small])
    assert subscriber.running.total() * len(body) <= 32 * 2**20
    assert psutil.Process(consumer.process.pid).memory_info().rss < COMPUTE.memory_limits * 2**20 * 0.6
    subscriber.release_all()
    eventually(lambda: len(subscriber.delivered()) == 19)
