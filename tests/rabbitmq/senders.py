"""Sends events to a consumer, and observes its queues."""

import json

from automation.invocations.routing_decisions import MEDIA_TYPE
from components.manifests.function import START_EVENT
from tests.support.waiting import eventually

DEFERRED = 'knative_lambda_delivery_deferrals_total{receiver="function"}'
DROPPED = 'knative_lambda_deliveries_total{outcome="dropped",receiver="nobody"}'
BURST = 20
"""Events to send in a row, so that one reuses a routing decision. It expires between two polls of a test."""


def start_two(replica, **variables):
    """Return two consumers that know of each other."""
    consumers = [replica(**variables), replica(**variables)]
    eventually(lambda: all(each.metric("knative_lambda_consumer_replicas") == 2 for each in consumers))
    return consumers


def list_backlogs(consumer):
    return consumer.client.get("/backlogs").json()["backlogs"]


def path(function):
    return f"/lambda-acme-{function}"


def post(consumer, name, event_type=START_EVENT, subject="", body=b"{}", **extensions):
    attributes = {"specversion": "1.0", "id": name, "source": "network.notifi.acme", "type": event_type}
    headers = {f"ce-{key}": value for key, value in {**attributes, "subject": subject, **extensions}.items()}
    return consumer.client.post("/", headers=headers, content=body)


def invoke(consumer, function, count=1, **options):
    """Send events to a function, and return their IDs."""
    names = [f"{function}-{number}" for number in range(count)]
    for name in names:
        assert post(consumer, name, subject=function, **options).status_code == 202
    return names


def queue_depths(rabbit, vhost, infix):
    queues = rabbit.call("GET", f"queues/{vhost}")
    return sorted(queue.get("messages", 0) for queue in queues if infix in queue["name"])


def decide(subscriber, path, *functions, reusable):
    subscriber.replies[path] = {"content-type": MEDIA_TYPE}
    decision = {"functions": [["acme", name] for name in functions], "reusable": reusable}
    subscriber.bodies[path] = json.dumps(decision).encode()
