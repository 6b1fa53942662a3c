"""Tests replaying dead letters with a real RabbitMQ."""

import contextlib
import json
import threading

import httpx
import pytest

from tests.rabbitmq.conftest import ARGS
from tests.rabbitmq.sinks import LETTER, ids, list_dead_letters
from tests.support.waiting import eventually

POISON = f"{ARGS.dead_letter_queue}-poison"
ADDED = ("knativeerrorcode", "knativeerrordest", "knativeerrordata")


def test_replay_changes_only_replay_count(start, taker):
    sink = start()
    sink.store(id="e-1", subject="Q1%25202026.pdf")

    report = sink.api_request(
        "POST", "/api/dlq/replay", json={"filter": "category=transient", "maxAge": "24h"}
    ).json()

    assert (report["replayed"], report["failed"], report["stopped"]) == (1, 0, None)
    (event,) = eventually(lambda: list(taker))
    assert event.routing_key == LETTER["ce-type"]
    assert event.body == b"<not-json>\xff"
    assert event.headers["ce-id"] == "e-1"
    assert event.headers["ce-subject"] == "Q1%25202026.pdf", "Knative copies it into a header as it is"
    assert event.headers["ce-source"] == LETTER["ce-source"]
    assert event.headers["ce-replaycount"] == "1"
    assert event.content_type == LETTER["content-type"]
    assert not [name for name in event.headers if name.startswith("x-") or name.removeprefix("ce-") in ADDED]
    assert list_dead_letters(sink)["total"] == 0
    assert sink.metric('dlq_replay_success_total{category="transient"}') == 1


def test_structured_event_is_replayed_structured(start, taker):
    sink = start()
    event = {"specversion": "1.0", "id": "s-1", "source": "s", "type": "network.notifi.lambda.job.start"}
    body = json.dumps({**event, "data": {"é": 1.5}, "knativeerrorcode": "503"}).encode()
    assert sink.post({"content-type": "application/cloudevents+json"}, body).status_code == 202

    sink.api_request("POST", "/api/dlq/replay")

    (replayed,) = eventually(lambda: list(taker))
    document = json.loads(replayed.body)
    assert document.pop("time"), "when the letter died: it had none, and replays are to keep their order"
    assert document == {**event, "data": {"é": 1.5}, "replaycount": "1"}


def test_replays_single_dead_letter(start, taker):
    sink = start()
    for number in range(3):
        sink.store(id=f"e-{number}")
    wanted = next(entry["id"] for entry in list_dead_letters(sink)["letters"] if entry["event_id"] == "e-1")

    report = sink.api_request("POST", f"/api/dlq/letters/{wanted}/replay").json()

    assert [entry["event_id"] for entry in report["letters"]] == ["e-1"]
    assert sorted(ids(list_dead_letters(sink))) == ["e-0", "e-2"]
    assert sink.api_request("POST", f"/api/dlq/letters/{wanted}/replay").status_code == 404


def test_unroutable_dead_letter_stays_with_reason(start, taker, rabbit, vhost):
    sink = start()
    # the binding for all types
    rabbit.call("DELETE", f"bindings/{vhost}/e/cloud-events/q/{ARGS.events_queue}/%23")
    sink.store(type="com.example.other")

    report = sink.api_request("POST", "/api/dlq/replay").json()

    assert (report["replayed"], report["failed"]) == (0, 1)
    assert "no queue is bound to event type 'com.example.other'" in report["failures"][0]["error"]
    assert list_dead_letters(sink)["total"] == 1


def test_replay_without_consumer_requires_force(start, depth):
    sink = start()
    sink.store()

    blocked = sink.api_request("POST", "/api/dlq/replay").json()
    forced = sink.api_request("POST", "/api/dlq/replay", json={"force": True}).json()

    assert (blocked["replayed"], blocked["stopped"]) == (0, "the target queue has no consumers")
    assert forced["replayed"] == 1
    eventually(lambda: depth(ARGS.events_queue) == 1)


def test_replay_stops_on_target_backlog(start, idler, depth):
    sink = start(REPLAY_MAX_WAITING="2")
    for number in range(9):
        sink.store(id=f"e-{number}")

    report = sink.api_request("POST", "/api/dlq/replay").json()

    assert 0 < report["replayed"] < 9
    assert "events; the limit is 2" in report["stopped"]
    assert report["replayed"] + list_dead_letters(sink)["total"] == 9


def test_too_many_replays_go_to_poison_queue(start, depth):
    sink = start()
    sink.store(id="e-1", replaycount="3")

    assert list_dead_letters(sink)["total"] == 0
    (dead_letter,) = list_dead_letters(sink, place="poison")["letters"]
    assert (dead_letter["category"], dead_letter["replays"]) == ("poison", 3)
    assert sink.metric("dlq_poison_messages_total") == 1
    eventually(lambda: depth(POISON) == 1)
    assert sink.metric("dlq_poison_depth") == 1


def test_concurrent_replays_do_not_duplicate(start, taker, depth):
    sinks = [start() for _ in range(2)]
    for number in range(20):
        sinks[0].store(id=f"e-{number}")

    threads = [
        threading.Thread(
            target=sink.api_request, args=("POST", "/api/dlq/replay"), kwargs={"json": {"count": 20}}
        )
        for sink in sinks
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    eventually(lambda: len(taker) >= 20 and depth(ARGS.events_queue) == 0)
    assert sorted(event.headers["ce-id"] for event in taker) == sorted(f"e-{number}" for number in range(20))


def test_crash_during_replay_loses_nothing(start, taker):
    sink = start(REPLAY_DELAY_MS="60000")
    for number in range(5):
        sink.store(id=f"e-{number}")

    def request_replay():
        with contextlib.suppress(httpx.HTTPError):  # the process dies during the request
            sink.api_request("POST", "/api/dlq/replay")

    thread = threading.Thread(target=request_replay)
    thread.start()
    eventually(lambda: len(taker) == 1)

    sink.process.kill()
    thread.join()

    other = start()
    rest = eventually(lambda: ids(list_dead_letters(other)))
    assert {event.headers["ce-id"] for event in taker} | set(rest) == {f"e-{number}" for number in range(5)}


@pytest.mark.parametrize(
    ("exchange", "key"),
    [("cloud-events", "network.notifi.lambda.job.start"), ("knative-broker", "job-events")],
)
def test_replays_dead_letters_from_rabbitmq(start, rabbit, vhost, depth, exchange, key):
    sink = start()
    event = {"specversion": "1.0", "id": "n-1", "source": "network.notifi.acme"}
    body = json.dumps({**event, "type": "network.notifi.lambda.job.start"})
    published = {
        "routing_key": key,
        "payload": body,
        "payload_encoding": "string",
        "properties": {"content_type": "application/cloudevents+json", "delivery_mode": 2},
    }
    rabbit.call("POST", f"exchanges/{vhost}/{exchange}/publish", published)
    rabbit.reject_next(vhost, ARGS.events_queue)

    (dead_letter,) = eventually(lambda: list_dead_letters(sink)["letters"])
    assert (dead_letter["event_id"], dead_letter["reason"], dead_letter["category"]) == (
        "n-1",
        "undelivered",
        "transient",
    )
    assert dead_letter["kept_at"] is not None
    assert sink.api_request("POST", "/api/dlq/replay", json={"force": True}).json()["replayed"] == 1
    eventually(lambda: depth(ARGS.events_queue) == 1)
