"""Tests listing, filtering, showing and purging dead letters with a real RabbitMQ."""

import asyncio
import base64
import gc

import aio_pika
import aiormq

from automation.dead_letters.rabbitmq import RabbitmqDeadLetterStore
from service.dead_letters.settings import read
from tests.rabbitmq.conftest import ARGS
from tests.rabbitmq.sinks import ids, list_dead_letters


def test_listing_paginates_without_consuming(start):
    sink = start()
    for number in range(5):
        sink.store(id=f"e-{number}")

    first = list_dead_letters(sink, count=3)
    rest = list_dead_letters(sink, count=3, after=first["next"])

    assert sorted(ids(first) + ids(rest)) == [f"e-{number}" for number in range(5)]
    assert (first["total"], first["complete"], rest["next"]) == (5, True, None)
    assert list_dead_letters(sink)["total"] == 5


def test_filters_select_dead_letters(start):
    sink = start()
    sink.store(id="later")
    sink.store(id="bad", knativeerrorcode="400")
    sink.store(id="other", source="network.notifi.globex", type="network.notifi.lambda.service.delete")
    for query, expected in [
        ({"filter": "category=transient"}, ["later", "other"]),
        ({"filter": "class=permanent"}, ["bad"]),
        ({"filter": "type=network.notifi.lambda.service.delete"}, ["other"]),
        ({"filter": "type=network.notifi.lambda.*"}, ["bad", "later", "other"]),
        ({"filter": "third_party=globex"}, ["other"]),
        ({"filter": "source=network.notifi.acme,reason=rejected"}, ["bad"]),
        ({"minAge": "1h"}, []),
        ({"maxAge": "24h"}, ["bad", "later", "other"]),
    ]:
        assert sorted(ids(list_dead_letters(sink, **query))) == expected, query

    wrong = sink.api_request("GET", "/api/dlq/letters", params={"filter": "colour=red", "maxAge": "long"})
    assert wrong.status_code == 400
    assert [line.split(":")[0] for line in wrong.json()["details"]] == ["filter", "maxAge"]


def test_shows_reason_category_and_body(start):
    sink = start()
    error_data = base64.b64encode(b"no such parser").decode()
    sink.store(b'{"a": 1}', id="e-9", knativeerrorcode="400", knativeerrordata=error_data)
    (listed,) = list_dead_letters(sink)["letters"]

    shown = sink.api_request("GET", f"/api/dlq/letters/{listed['id']}").json()

    assert (shown["reason"], shown["category"], shown["replays"]) == ("rejected", "permanent", 0)
    assert (shown["data"], shown["error_data"]) == ('{"a": 1}', "no such parser")
    assert shown["attributes"]["subject"] == "café"
    assert sink.api_request("GET", "/api/dlq/letters/nothing").status_code == 404


def test_purge_requires_confirmation_and_honors_filter(start):
    sink = start()
    sink.store(id="keep-me")
    sink.store(id="away", knativeerrorcode="400")

    unconfirmed = sink.api_request("POST", "/api/dlq/purge", json={"filter": "category=permanent"})
    done = sink.api_request("POST", "/api/dlq/purge", json={"filter": "category=permanent", "confirm": True})

    assert (unconfirmed.status_code, done.json()["purged"]) == (400, 1)
    assert ids(list_dead_letters(sink)) == ["keep-me"]


def test_no_dead_letter_returns_after_a_large_purge(start, rabbit, vhost):
    async def store(count):
        url = f"amqp://guest:guest@{rabbit.host}:{rabbit.amqp_port}/{vhost}"
        async with await aio_pika.connect(url) as connection:
            exchange = await (await connection.channel()).get_exchange("knative-lambda-dlq")
            messages = (aio_pika.Message(b"{}", message_id=f"e-{number}") for number in range(count))
            await asyncio.gather(*(exchange.publish(message, "dlq.parser.start") for message in messages))

    sink = start()
    for _ in range(10):  # RabbitMQ loses acknowledgements only while the queue lags behind them.
        asyncio.run(store(100))
        purged = sink.api_request("POST", "/api/dlq/purge", json={"count": 100, "confirm": True}).json()
        assert (purged["purged"], list_dead_letters(sink)["total"]) == (100, 0)


def test_reports_queue_summary(start, taker):
    sink = start()
    sink.store()

    summary = sink.api_request("GET", "/api/dlq").json()

    (cause,) = summary.pop("causes")
    assert (cause["cause"], cause["count"], cause["subjects"]) == ("dependency_error", 1, ["café"])
    assert cause["oldest"] == cause["newest"]
    assert summary == {
        "waiting": 1,
        "categories": {"transient": 1, "permanent": 0, "poison": 0},
        "complete": True,
        "target": {"waiting": 0, "takers": 1, "pressure": None},
    }


async def test_reading_queue_depths_keeps_no_channels(variables):
    def count_channels():
        gc.collect()
        return sum(type(each) in (aio_pika.Channel, aiormq.Channel) for each in gc.get_objects())

    store, initial_count = RabbitmqDeadLetterStore(read(variables).rabbitmq), count_channels()
    try:
        for queue in ("missing", ARGS.events_queue) * 20:
            assert await store.backlog_depth(queue) == 0
        assert count_channels() - initial_count < 5
    finally:
        await store.close()
