"""Tests Trigger delivery, retries and dead letters."""

import asyncio
import json
from base64 import b64decode
from datetime import UTC, datetime
from unittest.mock import Mock

import pytest

from local.emulator.addresses import BROKER, Addresses
from local.emulator.eventing.dead_letters import DeadLetters
from local.emulator.eventing.retries import Policy, PolicyError, Response, compile_policy
from local.settings import dead_letter_environment
from tests.emulator.eventing.conftest import NS, binary
from tests.rabbitmq.sinks import Sink

TWICE_MORE = {"retry": 2, "backoffPolicy": "linear", "backoffDelay": "PT0S"}
REPLY = json.dumps({"specversion": "1.0", "id": "r", "source": "f", "type": "done", "data": [1]}).encode()


async def test_triggers_receive_matching_events_unchanged(world):
    of_a = {"all": [{"prefix": {"type": "a"}}, {"not": {"exact": {"subject": "p3"}}}]}
    one, two = await world.subscriber(), await world.subscribe("two", filters=[of_a])
    host = one.url.replace("http://127.0.0.1", f"fn.{NS}.localhost")
    await world.trigger(f"http://{host}/events?x=1", wants={"type": "a", "subject": "p1", "ext": ""})
    others = {"traceparent": "00-1-2-01", "X-Request-Id": "r", "Authorization": "secret"}
    for name, kind, subject in [("0", "b", "p1"), ("1", "a", "p2"), ("2", "a", "p1")]:
        headers = binary(id=name, type=kind, subject=subject, ext="ä %E2%82%AC") | others
        assert await world.send(f"/{NS}/default", headers, b'{"a": 1}') == (202, "")

    (received,) = await one.wait_for_requests()
    assert sorted(await two.ids(2)) == ["1", "2"]
    assert (received["body"], received["host"], received["path"], received["id"]) == (
        b'{"a": 1}',
        host,
        "/events",
        "2",
    )
    assert received.items() >= {"ext": "ä %E2%82%AC", "content-type": "application/json"}.items()
    assert (received["traceparent"], received["x-request-id"], received["prefer"]) == (
        "00-1-2-01",
        "r",
        "reply",
    )
    assert not {"authorization", "knativebrokerttl"} & received.keys()


async def test_slow_trigger_does_not_block_others(world):
    slow, quick = await world.subscribe("slow", parallelism=3), await world.subscribe("quick", parallelism=1)
    slow.open.clear()
    for number in "0123456789":
        await world.post(id=number)
    assert ("".join(await quick.ids(10)), len({request["over"] for request in quick.received})) == (
        "0123456789",
        1,
    )
    await slow.wait_for_requests(3)
    slow.open.set()
    await slow.wait_for_requests(10)


@pytest.mark.parametrize(
    ("headers", "body"),
    [(binary(id="r", type="done"), b"[1]"), ({"Content-Type": "application/cloudevents+json"}, REPLY)],
)
async def test_reply_event_is_published_to_broker(world, headers, body):
    await world.subscribe("function", [200], headers=headers, body=body, wants={"type": "test"})
    listener = await world.subscribe(wants={"type": "done"})
    await world.post()
    assert [(request["id"], request["body"]) for request in await listener.wait_for_requests()] == [
        ("r", b"[1]")
    ]


async def test_event_loop_ends_as_dead_letter(world):
    echo = await world.subscribe(headers=binary())
    await world.post(knativebrokerttl="5")
    assert b"hop limit" in b64decode((await world.wait_for_dead_letters())[0]["knativeerrordata"])
    await echo.wait_for_requests(4)


@pytest.mark.parametrize(
    ("status", "headers", "tries", "code", "why"),
    [
        *((status, {}, 3, status, b"no") for status in (404, 408, 409, 429, 500, 503)),
        *((status, {"Location": "/"}, 1, status, b"no") for status in (302, 400, 401, 403, 410, 422)),
        (200, {}, 3, 502, b"the reply is neither empty nor a CloudEvent: no"),
        (200, {"ce-specversion": "1.0"}, 3, 502, b"the reply is malformed"),
    ],
)
async def test_dead_letter_sink_gets_event_and_reason(world, status, headers, tries, code, why):
    sink = await world.subscriber()
    delivery = TWICE_MORE | {"deadLetterSink": {"uri": sink.url}}
    subscriber = await world.subscribe("t", [status], headers=headers, body=b"no", delivery=delivery)
    await world.post()

    (received,) = await sink.wait_for_requests()
    assert (received["knativeerrordest"], received["knativeerrorcode"]) == (subscriber.url, str(code))
    assert received["body"] == b'{"n": 7}'
    assert (b64decode(received["knativeerrordata"])[: len(why)], len(subscriber.received)) == (why, tries)


async def test_reply_above_the_message_limit_is_a_failure(world):
    sink = await world.subscriber()
    headers = {"ce-specversion": "1.0", "ce-id": "2", "ce-source": "function", "ce-type": "reply"}
    delivery = TWICE_MORE | {"deadLetterSink": {"uri": sink.url}}
    await world.subscribe("t", [200], headers=headers, body=bytes(2**20), delivery=delivery)
    await world.post()

    (received,) = await sink.wait_for_requests()
    assert b64decode(received["knativeerrordata"]).startswith(b"the reply is larger than")


async def test_retry_honors_retry_after(world):
    delivery = TWICE_MORE | {"retryAfterMax": "PT0.1S"}
    slower = {"Retry-After": "60"}
    subscriber = await world.subscribe("t", [503, 200], headers=slower, delivery=delivery, parallelism=1)
    await world.post()
    await world.post(id="next")
    first, second, third = await subscriber.wait_for_requests(3)
    assert (second["at"] - first["at"] > 0.09, third["id"], await world.wait_for_dead_letters(0)) == (
        True,
        "next",
        [],
    )


async def test_broker_sink_is_default_for_triggers(world, nowhere):
    sink = "http://broker.localhost/dead-letters"
    world.broker("other", delivery={"retry": 0, "deadLetterSink": {"uri": sink}})
    assert (await world.trigger(nowhere, broker="other"))["deadLetterSinkUri"] == sink
    await world.post(broker="other")
    (dead_letter,) = await world.wait_for_dead_letters()
    assert (dead_letter["id"], dead_letter["data"], dead_letter["knativeerrorcode"]) == (
        "e1",
        {"n": 7},
        "500",
    )
    assert b64decode(dead_letter["knativeerrordata"]).startswith(b"dispatch error")

    await world.trigger(sink, "direct")
    await world.post()
    assert "knativeerrorcode" not in (await world.wait_for_dead_letters(2))[1], (
        "the ingress is reached without its port"
    )


async def test_timed_out_event_is_stored_without_sink(world):
    (await world.subscribe(delivery={"timeout": "PT0.05S"})).open.clear()
    await world.send(f"/{NS}/default", binary() | {"content-type": "text/plain"}, b"7")
    (dead_letter,) = await world.wait_for_dead_letters()
    assert dead_letter["data_base64"] == "Nw=="
    assert b64decode(dead_letter["knativeerrordata"]) == b"no response within 0.05 s"


@pytest.mark.parametrize(
    ("spec", "status", "asked", "waits"),
    [
        ({}, 503, "", [1, 2, 4, 8]),
        ({"backoffPolicy": "linear", "backoffDelay": "PT1M0.5S"}, 500, "", [0, 60.5, 121, 181.5]),
        ({"backoffDelay": "P1W1DT2H"}, 500, "", [698400, 1396800, 2793600, 5587200]),
        ({}, 503, "3", [3, 3, 4, 8]),
        ({}, 429, "Thu, 01 Jan 2026 00:00:05 GMT", [5, 5, 5, 8]),
        ({}, 503, "Wed, 31 Dec 2025 00:00:00 GMT", [1, 2, 4, 8]),
        ({}, 503, "soon", [1, 2, 4, 8]),
        ({}, 500, "7", [1, 2, 4, 8]),
        ({"retryAfterMax": "PT3S"}, 503, "10", [3, 3, 4, 8]),
        ({"retryAfterMax": "PT0S"}, 503, "10", [1, 2, 4, 8]),
    ],
)
def test_backoff_follows_policy_and_retry_after(spec, status, asked, waits):
    policy = compile_policy({"backoffPolicy": "exponential", "backoffDelay": "PT1S"} | spec, None)
    retry_after = Response(status, {"retry-after": asked}, b"").retry_after(datetime(2026, 1, 1, tzinfo=UTC))
    assert [policy.wait(attempt, retry_after) for attempt in range(4)] == waits


def test_trigger_policy_overrides_broker_and_default():
    assert [compile_policy(trigger_policy, {"retry": 2}).retry for trigger_policy in ({"retry": 1}, {})] == [
        1,
        2,
    ]
    assert compile_policy(None, None) == Policy(10, exponential=True, delay=0.2, timeout=300)


@pytest.mark.parametrize(
    "spec",
    [
        *({"retry": value} for value in (-1, "x")),
        {"backoffPolicy": "random"},
        *({"timeout": text} for text in ("", "30", 5, "P", "PT", "10s", "PT1", "P1DT", "PT-1S", "P1Y")),
    ],
)
def test_rejects_invalid_policy(spec):
    with pytest.raises(PolicyError, match=r"delivery\."):
        compile_policy(spec, None)


async def test_dead_letter_service_works_on_broker_folder(world):
    async def call_api(path, **body):
        token = {"authorization": f"Bearer {(world.data.parent / 'api-token').read_text().strip()}"}
        options = {"method": "POST", "json": body} if body else {"method": "GET"}
        response = await asyncio.to_thread(
            program.client.request, url=f"/api/dlq{path}", headers=token, **options
        )
        return response.raise_for_status().json()

    world.broker(BROKER)
    subscriber = await world.subscribe("t", [500, 202], broker=BROKER, delivery={"retry": 0})
    await world.post(broker=BROKER)
    await world.wait_for_dead_letters()
    urls = dict.fromkeys(["api", "storage", "service", "eventing", "gateway"], world.eventing.ingress_url)
    addresses = Addresses(**urls, dead_letter_api="http://127.0.0.1:0", data=str(world.data.parent))
    variables = dead_letter_environment(addresses) | {"LOG_LEVEL": "info", "DRAIN_DELAY_SECONDS": "0"}
    program = await asyncio.to_thread(Sink, variables)
    try:
        (dead_letter,) = (await call_api("/letters"))["letters"]
        assert (
            dead_letter.items()
            >= {"event_id": "e1", "category": "transient", "cause": "system_error"}.items()
        )
        assert '"n": 7' in (await call_api(f"/letters/{dead_letter['id']}"))["data"]
        assert (await call_api("/replay", force=False))["replayed"] == 1
        again = (await subscriber.wait_for_requests(2))[1]
        assert (again["id"], again["replaycount"], "knativeerrorcode" in again) == ("e1", "1", False)
        assert await world.wait_for_dead_letters(0) == []

        assert (await asyncio.to_thread(program.post)).status_code == 202
        await world.send("/dead-letters", binary(id="p", replaycount="3"), b"x")
        (poison,) = (await call_api("/letters?place=poison"))["letters"]
        assert (poison["event_id"], poison["category"], (await call_api(""))["waiting"]) == ("p", "poison", 1)

        await world.eventing.stop()
        report = await call_api("/replay", force=True)
        assert (report["replayed"], report["failed"], (await call_api("/letters"))["total"]) == (0, 1, 1)
        assert (
            (await call_api("/purge", confirm=True))["purged"],
            (await call_api("/letters"))["total"],
        ) == (1, 0)
    finally:
        await asyncio.to_thread(program.close)


async def test_delivery_is_repeated_if_its_dead_letter_cannot_be_stored(world, monkeypatch):
    monkeypatch.setattr("local.emulator.eventing.broker.REQUEUE_SECONDS", 0)  # real time: a socket
    disk = Mock(side_effect=[OSError("no space left"), None])
    monkeypatch.setattr(DeadLetters, "add", disk)
    await world.restart()
    subscriber = await world.subscribe("t", [400], delivery={"retry": 0})

    await world.post()

    assert await subscriber.ids(2) == ["e1", "e1"]
