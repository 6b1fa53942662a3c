"""Dead letters replayed over HTTP, with a real RabbitMQ behind it."""

import contextlib
import json
import threading

import httpx
import pytest

from tests.rabbitmq.conftest import ARGS, eventually
from tests.rabbitmq.sinks import LETTER, ids, letters

POISON = f"{ARGS.dead_letter_queue}-poison"
ADDED = ("knativeerrorcode", "knativeerrordest", "knativeerrordata")


def test_a_replayed_event_is_what_it_was_but_for_the_count(start, taker):
    sink = start()
    sink.keep(id="e-1")

    report = sink.ask(
        "POST", "/api/dlq/replay", json={"filter": "category=transient", "maxAge": "24h"}
    ).json()

    assert (report["replayed"], report["failed"], report["stopped"]) == (1, 0, None)
    (event,) = eventually(lambda: list(taker))
    assert event.routing_key == LETTER["ce-type"]
    assert event.body == b"<not-json>\xff"
    assert event.headers["ce-id"] == "e-1"
    assert event.headers["ce-source"] == LETTER["ce-source"]
    assert event.headers["ce-replaycount"] == "1"
    assert event.content_type == LETTER["content-type"]
    assert not [name for name in event.headers if name.startswith("x-") or name.removeprefix("ce-") in ADDED]
    assert letters(sink)["total"] == 0
    assert sink.metric('dlq_replay_success_total{category="transient"}') == 1


def test_a_structured_event_is_replayed_structured(start, taker):
    sink = start()
    event = {"specversion": "1.0", "id": "s-1", "source": "s", "type": "network.notifi.lambda.job.start"}
    body = json.dumps({**event, "data": {"é": 1.5}, "knativeerrorcode": "503"}).encode()
    assert sink.post({"content-type": "application/cloudevents+json"}, body).status_code == 202

    sink.ask("POST", "/api/dlq/replay")

    (replayed,) = eventually(lambda: list(taker))
    found = json.loads(replayed.body)
    assert found.pop("time"), "when the letter died: it had none, and replays are to keep their order"
    assert found == {**event, "data": {"é": 1.5}, "replaycount": "1"}


def test_one_letter_is_replayed_and_the_others_stay(start, taker):
    sink = start()
    for number in range(3):
        sink.keep(id=f"e-{number}")
    wanted = next(one["id"] for one in letters(sink)["letters"] if one["event_id"] == "e-1")

    report = sink.ask("POST", f"/api/dlq/letters/{wanted}/replay").json()

    assert [one["event_id"] for one in report["letters"]] == ["e-1"]
    assert sorted(ids(letters(sink))) == ["e-0", "e-2"]
    assert sink.ask("POST", f"/api/dlq/letters/{wanted}/replay").status_code == 404


def test_a_letter_that_no_queue_takes_stays_and_the_answer_says_why(start, taker, rabbit, vhost):
    sink = start()
    rabbit.call("DELETE", f"bindings/{vhost}/e/cloud-events/q/{ARGS.events_queue}/%23")  # that of all types
    sink.keep(type="com.example.other")

    report = sink.ask("POST", "/api/dlq/replay").json()

    assert (report["replayed"], report["failed"]) == (0, 1)
    assert "no queue is bound to event type 'com.example.other'" in report["failures"][0]["error"]
    assert letters(sink)["total"] == 1


def test_letters_without_a_receiver_are_replayed_only_by_force(start, depth):
    sink = start()
    sink.keep()

    held_back = sink.ask("POST", "/api/dlq/replay").json()
    forced = sink.ask("POST", "/api/dlq/replay", json={"force": True}).json()

    assert (held_back["replayed"], held_back["stopped"]) == (0, "the target queue has no consumers")
    assert forced["replayed"] == 1
    eventually(lambda: depth(ARGS.events_queue) == 1)


def test_replays_stop_when_events_pile_up_at_the_target(start, idler, depth):
    sink = start(REPLAY_MAX_WAITING="2")
    for number in range(9):
        sink.keep(id=f"e-{number}")

    report = sink.ask("POST", "/api/dlq/replay").json()

    assert 0 < report["replayed"] < 9
    assert "events; the limit is 2" in report["stopped"]
    assert report["replayed"] + letters(sink)["total"] == 9


def test_letters_replayed_too_often_go_to_the_poison_queue(start, depth):
    sink = start()
    sink.keep(id="e-1", replaycount="3")

    assert letters(sink)["total"] == 0
    (letter,) = letters(sink, place="poison")["letters"]
    assert (letter["category"], letter["replays"]) == ("poison", 3)
    assert sink.metric("dlq_poison_messages_total") == 1
    eventually(lambda: depth(POISON) == 1)
    assert sink.metric("dlq_poison_depth") == 1


def test_two_programs_never_replay_one_letter_twice(start, taker):
    sinks = [start() for _ in range(2)]
    for number in range(20):
        sinks[0].keep(id=f"e-{number}")

    asking = [
        threading.Thread(target=sink.ask, args=("POST", "/api/dlq/replay"), kwargs={"json": {"count": 20}})
        for sink in sinks
    ]
    for thread in asking:
        thread.start()
    for thread in asking:
        thread.join()

    assert sorted(event.headers["ce-id"] for event in taker) == sorted(f"e-{number}" for number in range(20))


def test_a_program_that_dies_while_it_has_letters_in_hand_loses_none(start, taker):
    sink = start(REPLAY_DELAY_MS="60000")
    for number in range(5):
        sink.keep(id=f"e-{number}")

    def ask():
        with contextlib.suppress(httpx.HTTPError):  # the program dies while it is asked
            sink.ask("POST", "/api/dlq/replay")

    asking = threading.Thread(target=ask)
    asking.start()
    eventually(lambda: len(taker) == 1)

    sink.process.kill()
    asking.join()

    other = start()
    rest = eventually(lambda: ids(letters(other)))
    assert {event.headers["ce-id"] for event in taker} | set(rest) == {f"e-{number}" for number in range(5)}


@pytest.mark.parametrize(
    ("exchange", "key"),
    [("cloud-events", "network.notifi.lambda.job.start"), ("knative-broker", "job-events")],
)
def test_letters_by_rabbitmq_itself_are_listed_and_replayed(start, rabbit, vhost, depth, exchange, key):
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
    asked = {"count": 1, "ackmode": "reject_requeue_false", "encoding": "auto"}
    eventually(lambda: rabbit.call("POST", f"queues/{vhost}/{ARGS.events_queue}/get", asked))

    (letter,) = eventually(lambda: letters(sink)["letters"])
    assert (letter["event_id"], letter["reason"], letter["category"]) == ("n-1", "undelivered", "transient")
    assert letter["kept_at"] is not None
    assert sink.ask("POST", "/api/dlq/replay", json={"force": True}).json()["replayed"] == 1
    eventually(lambda: depth(ARGS.events_queue) == 1)
