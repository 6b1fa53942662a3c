"""A tenant whose events always fail, with a dead-letter queue for ten events."""

import json
import time

import pytest

from automation.events.outcome_events import ERROR, SUCCESS
from automation.events.size_limits import MAX_MESSAGE_BYTES
from automation.functions.waiting_outcomes import RETENTION_SECONDS
from components.manifests.function import START_EVENT
from components.manifests.rabbitmq_topology import TENANT_OUTCOMES, backlog_queue, internal_queue
from tests.rabbitmq.conftest import ARGS
from tests.rabbitmq.senders import list_backlogs, path, post
from tests.rabbitmq.sinks import LETTER, PLATFORM_LETTER, ids, list_dead_letters
from tests.rabbitmq.test_consumer_overload import REPLY
from tests.rabbitmq.test_consumer_overload import limit as limit
from tests.support.waiting import eventually

SHARES = {"DLQ_MAX_LENGTH": "10"}
INVOCATION = {"ce-type": START_EVENT, "ce-subject": "pay", "ce-knativeerrordest": ""}


@pytest.fixture
def fail(subscriber):
    """Sends an event that fails, and returns its outcome."""
    subscriber.replies[path("pay")] = REPLY | {"ce-type": ERROR}
    subscriber.bodies[path("pay")] = b'{"functionName":"pay","error":{"code":"RUNTIME_ERROR"}}'

    def list_outcomes():
        return [
            json.loads(seen[3])
            for url, seen in zip(subscriber.paths, subscriber.seen, strict=False)
            if url == "/"
        ]

    def send(consumer, status):
        count = len(list_outcomes())
        subscriber.answers[name := f"e-{count}"] = [status]
        eventually(lambda: post(consumer, name, subject="pay").status_code == 202)
        (outcome,) = eventually(lambda: list_outcomes()[count:])
        return outcome

    return send


@pytest.mark.parametrize("status", [422, 500])
def test_consumer_discards_until_the_tenant_has_room_again(replica, start, fail, status):
    consumer = replica(**SHARES, SUBSCRIBER_TYPES=ERROR, DELIVERY_RETRIES="1")
    assert not any("eventDiscarded" in fail(consumer, status) for _ in range(5))
    sink = start(**SHARES, INTERNAL_QUEUE=internal_queue(ARGS.events_queue))

    outcome = eventually(lambda: fail(consumer, status), until=lambda outcome: "eventDiscarded" in outcome)

    assert not outcome.get("willReplay")
    eventually(lambda: consumer.metric("dlq_discarded_total") == 1)
    sink.api_request("POST", "/api/dlq/purge", json={"confirm": True}).raise_for_status()
    eventually(lambda: "eventDiscarded" not in fail(consumer, status))


def test_every_consumer_knows_of_an_expired_outcome(replica, subscriber, publish):
    def read_losses(consumer):
        return consumer.client.get("/backlogs").json()["lost_outcomes"]

    first, second = (replica(**SHARES, SUBSCRIBER_TYPES=SUCCESS) for _ in range(2))
    assert read_losses(first) == read_losses(second) == {}

    subscriber.answers["outcome"] = [500]
    expired = {"x-consumer-since": f"{time.time() - RETENTION_SECONDS - 1:.3f}"}
    publish("outcome", type=SUCCESS, thirdpartyid="acme", to=("cloud-events", SUCCESS), headers=expired)

    eventually(lambda: [*read_losses(first)] == [*read_losses(second)] == ["acme"])
    later = replica(**SHARES, SUBSCRIBER_TYPES=SUCCESS)
    eventually(lambda: [*read_losses(later)] == ["acme"])
    assert later.metric('dlq_outcome_discarded_timestamp_seconds{tenant="acme"}') > 0
    assert later.metric("dlq_discarded_total") == 0


def test_purge_reaches_the_outcomes_in_the_queue_and_between_attempts(replica, start, subscriber, publish):
    sink = start(INTERNAL_QUEUE=internal_queue(ARGS.events_queue))
    consumers = [replica(SUBSCRIBER_TYPES=SUCCESS) for _ in range(2)]

    def count_waiting(consumer):
        waiting = consumer.client.get("/backlogs").json()["outcomes"]["by_tenant"]
        return {tenant: fields["count"] for tenant, fields in waiting.items() if tenant}

    for name, tenant in [("other", "other"), *((f"acme-{number}", "acme") for number in range(150))]:
        subscriber.answers[name] = [503] * 1000
        publish(name, type=SUCCESS, thirdpartyid=tenant, to=("cloud-events", SUCCESS))
    eventually(lambda: len({seen[0] for seen in subscriber.seen}) == 151)

    fields = {"tenant": "acme", "queue": backlog_queue(ARGS.events_queue, f"{TENANT_OUTCOMES}acme")}
    sink.api_request("POST", "/outcomes/purge", json=fields).raise_for_status()

    eventually(lambda: all(count_waiting(each).keys() == {"other"} for each in consumers), 60)
    eventually(lambda: not any(each["name"].endswith("acme") for each in list_backlogs(consumers[0])))


@pytest.mark.parametrize("headers", [{}, REPLY | {"ce-type": SUCCESS}], ids=["plain", "event"])
def test_response_above_the_message_limit_is_a_final_failure(replica, subscriber, fail, headers):
    subscriber.replies[path("pay")], subscriber.bodies[path("pay")] = headers, bytes(MAX_MESSAGE_BYTES + 1)

    outcome = fail(replica(SUBSCRIBER_TYPES=f"{ERROR},{SUCCESS}"), 200)

    assert (outcome["error"]["code"], outcome["willReplay"]) == ("RUNTIME_ERROR", False)
    assert "the response is larger than" in outcome["error"]["message"]
    assert subscriber.paths.count(path("pay")) == 1


def test_sink_keeps_room_for_other_tenants(start, taker):
    sink = start(**SHARES, REPLAY_INTERVAL_SECONDS="300")
    eventually(lambda: sink.api_request("GET", "/dlq/counts").is_success)

    for number, tenant in enumerate([*["acme"] * 30, "other"]):
        event = {"ce-id": str(number), "ce-source": f"network.notifi.{tenant}"}
        assert sink.post(LETTER | INVOCATION | event).status_code == 202

    eventually(lambda: len(taker) == 31)
    kept = ids(list_dead_letters(sink))
    assert ("30" in kept, 6 <= len(kept) < 10) == (True, True)
    assert sink.metric("dlq_discarded_total") == 31 - len(kept)
    for outcome in (json.loads(message.body) for message in taker):
        is_kept = outcome["invocationId"] in kept
        assert outcome["willReplay"] == is_kept != outcome.get("eventDiscarded", False)
        assert ("was not kept" in outcome["error"]["message"]) != is_kept


def test_sink_reports_once_while_the_queue_is_full(start, taker, limit):
    limit("dead letters", 1)
    sink = start(REPLAY_INTERVAL_SECONDS="300")
    eventually(lambda: sink.post(PLATFORM_LETTER).status_code == 503)

    assert {sink.post(LETTER | INVOCATION | {"ce-id": name}).status_code for name in "aab"} == {503}

    eventually(lambda: len(taker) >= 2)
    outcomes = [json.loads(message.body) for message in taker]
    assert [(each["invocationId"], each["willReplay"]) for each in outcomes] == [("a", False), ("b", False)]
