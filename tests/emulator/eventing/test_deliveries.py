"""What Triggers deliver, how often, and what becomes of an event that nobody takes."""

import asyncio
import json
from base64 import b64decode
from datetime import UTC, datetime

import pytest

from emulator.addresses import BROKER, Addresses
from emulator.eventing.retries import Policy, PolicyError, Response, compile_policy
from local.settings import dead_letter_environment
from tests.emulator.eventing.conftest import NS, binary
from tests.rabbitmq.sinks import Sink

TWICE_MORE = {"retry": 2, "backoffPolicy": "linear", "backoffDelay": "PT0S"}
REPLY = json.dumps({"specversion": "1.0", "id": "r", "source": "f", "type": "done", "data": [1]}).encode()


async def test_each_trigger_gets_what_it_wants_as_it_was_sent(world):
    of_a = {"all": [{"prefix": {"type": "a"}}, {"not": {"exact": {"subject": "p3"}}}]}
    one, two = await world.subscriber(), await world.takes("two", filters=[of_a])
    host = one.url.replace("http://127.0.0.1", f"fn.{NS}.localhost")
    await world.trigger(f"http://{host}/events?x=1", wants={"type": "a", "subject": "p1", "ext": ""})
    others = {"traceparent": "00-1-2-01", "X-Request-Id": "r", "Authorization": "secret"}
    for name, kind, subject in [("0", "b", "p1"), ("1", "a", "p2"), ("2", "a", "p1")]:
        headers = binary(id=name, type=kind, subject=subject, ext="ä %E2%82%AC") | others
        assert await world.send(f"/{NS}/default", headers, b'{"a": 1}') == (202, "")

    (got,) = await one.gets()
    assert sorted(await two.ids(2)) == ["1", "2"]
    assert (got["body"], got["host"], got["path"], got["id"]) == (b'{"a": 1}', host, "/events", "2")
    assert got.items() >= {"ext": "%C3%A4%20%E2%82%AC", "content-type": "application/json"}.items()
    assert (got["traceparent"], got["x-request-id"], got["prefer"]) == ("00-1-2-01", "r", "reply")
    assert not {"authorization", "knativebrokerttl"} & got.keys()


async def test_parallelism_limits_a_slow_trigger_which_holds_up_no_other(world):
    slow, quick = await world.takes("slow", parallelism=3), await world.takes("quick", parallelism=1)
    slow.open.clear()
    for number in "0123456789":
        await world.post(id=number)
    assert ("".join(await quick.ids(10)), len({one["over"] for one in quick.received})) == ("0123456789", 1)
    await slow.gets(3)
    slow.open.set()
    await slow.gets(10)


@pytest.mark.parametrize(
    ("headers", "body"),
    [(binary(id="r", type="done"), b"[1]"), ({"Content-Type": "application/cloudevents+json"}, REPLY)],
)
async def test_a_reply_that_is_an_event_goes_back_into_the_broker(world, headers, body):
    await world.takes("function", [200], headers=headers, body=body, wants={"type": "test"})
    listener = await world.takes(wants={"type": "done"})
    await world.post()
    assert [(one["id"], one["body"]) for one in await listener.gets()] == [("r", b"[1]")]


async def test_an_event_that_goes_in_circles_ends_as_a_dead_letter(world):
    echo = await world.takes(headers=binary())
    await world.post(knativebrokerttl="5")
    assert b"hop limit" in b64decode((await world.letters())[0]["knativeerrordata"])
    await echo.gets(4)


@pytest.mark.parametrize(
    ("status", "headers", "tries", "code", "why"),
    [
        *((status, {}, 3, status, b"no") for status in (404, 408, 409, 429, 500, 503)),
        *((status, {"Location": "/"}, 1, status, b"no") for status in (302, 400, 401, 403, 410, 422)),
        (200, {}, 3, 502, b"the reply is neither empty nor a CloudEvent: no"),
        (200, {"ce-specversion": "1.0"}, 3, 502, b"the reply is malformed"),
    ],
)
async def test_the_sink_gets_an_event_with_the_reason_in_the_end(world, status, headers, tries, code, why):
    sink = await world.subscriber()
    delivery = TWICE_MORE | {"deadLetterSink": {"uri": sink.url}}
    subscriber = await world.takes("t", [status], headers=headers, body=b"no", delivery=delivery)
    await world.post()

    (got,) = await sink.gets()
    assert (got["knativeerrordest"], got["knativeerrorcode"]) == (subscriber.url, str(code))
    assert got["body"] == b'{"n": 7}'
    assert (b64decode(got["knativeerrordata"])[: len(why)], len(subscriber.received)) == (why, tries)


async def test_a_retry_waits_as_long_as_it_is_asked_to_and_a_success_leaves_no_letter(world):
    delivery = TWICE_MORE | {"retryAfterMax": "PT0.1S"}
    slower = {"Retry-After": "60"}
    subscriber = await world.takes("t", [503, 200], headers=slower, delivery=delivery, parallelism=1)
    await world.post()
    await world.post(id="next")
    first, second, third = await subscriber.gets(3)
    assert (second["at"] - first["at"] > 0.09, third["id"], await world.letters(0)) == (True, "next", [])


async def test_the_brokers_sink_serves_triggers_without_one_and_may_be_the_built_in_store(world, nowhere):
    sink = "http://broker.localhost/dead-letters"
    world.broker("other", delivery={"retry": 0, "deadLetterSink": {"uri": sink}})
    assert (await world.trigger(nowhere, broker="other"))["deadLetterSinkUri"] == sink
    await world.post(broker="other")
    (letter,) = await world.letters()
    assert (letter["id"], letter["data"], letter["knativeerrorcode"]) == ("e1", {"n": 7}, "500")
    assert b64decode(letter["knativeerrordata"]).startswith(b"dispatch error")

    await world.trigger(sink, "direct")
    await world.post()
    assert "knativeerrorcode" not in (await world.letters(2))[1], "the ingress is reached without its port"


async def test_without_a_sink_the_letter_is_kept_also_of_a_receiver_that_is_too_slow(world):
    (await world.takes(delivery={"timeout": "PT0.05S"})).open.clear()
    await world.send(f"/{NS}/default", binary() | {"content-type": "text/plain"}, b"7")
    (letter,) = await world.letters()
    assert letter["data_base64"] == "Nw=="
    assert b64decode(letter["knativeerrordata"]) == b"no response within 0.05 s"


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
def test_waits_grow_as_the_policy_says_and_retry_after_only_stretches_them(spec, status, asked, waits):
    policy = compile_policy({"backoffPolicy": "exponential", "backoffDelay": "PT1S"} | spec, None)
    wish = Response(status, {"retry-after": asked}, b"").retry_after(datetime(2026, 1, 1, tzinfo=UTC))
    assert [policy.wait(attempt, wish) for attempt in range(4)] == waits


def test_a_triggers_policy_goes_before_the_brokers_and_that_before_the_default():
    assert [compile_policy(own, {"retry": 2}).retry for own in ({"retry": 1}, {})] == [1, 2]
    assert compile_policy(None, None) == Policy(10, exponential=True, delay=0.2, timeout=300)


@pytest.mark.parametrize(
    "spec",
    [
        *({"retry": value} for value in (-1, "x")),
        {"backoffPolicy": "random"},
        *({"timeout": text} for text in ("", "30", 5, "P", "PT", "10s", "PT1", "P1DT", "PT-1S", "P1Y")),
    ],
)
def test_a_policy_that_cannot_be_used_is_refused(spec):
    with pytest.raises(PolicyError, match=r"delivery\."):
        compile_policy(spec, None)


async def test_the_program_for_dead_letters_works_on_the_brokers_folder_as_on_a_queue(world):
    async def ask(path, **body):
        token = {"authorization": f"Bearer {(world.data.parent / 'api-token').read_text().strip()}"}
        how = {"method": "POST", "json": body} if body else {"method": "GET"}
        answer = await asyncio.to_thread(program.client.request, url=f"/api/dlq{path}", headers=token, **how)
        return answer.raise_for_status().json()

    world.broker(BROKER)
    subscriber = await world.takes("t", [500, 202], broker=BROKER, delivery={"retry": 0})
    await world.post(broker=BROKER)
    await world.letters()
    urls = dict.fromkeys(["api", "storage", "service", "eventing", "gateway"], world.eventing.url)
    here = Addresses(**urls, dead_letter_api="http://127.0.0.1:0", data=str(world.data.parent))
    variables = dead_letter_environment(here) | {"LOG_LEVEL": "info", "DRAIN_DELAY_SECONDS": "0"}
    program = await asyncio.to_thread(Sink, variables)
    try:
        (letter,) = (await ask("/letters"))["letters"]
        assert letter.items() >= {"event_id": "e1", "category": "transient", "cause": "system_error"}.items()
        assert '"n": 7' in (await ask(f"/letters/{letter['id']}"))["data"]
        assert (await ask("/replay", force=False))["replayed"] == 1
        again = (await subscriber.gets(2))[1]
        assert (again["id"], again["replaycount"], "knativeerrorcode" in again) == ("e1", "1", False)
        assert await world.letters(0) == []

        assert (await asyncio.to_thread(program.post)).status_code == 202
        await world.send("/dead-letters", binary(id="p", replaycount="3"), b"x")
        (poison,) = (await ask("/letters?place=poison"))["letters"]
        assert (poison["event_id"], poison["category"], (await ask(""))["waiting"]) == ("p", "poison", 1)

        await world.eventing.stop()
        report = await ask("/replay", force=True)
        assert (report["replayed"], report["failed"], (await ask("/letters"))["total"]) == (0, 1, 1)
        assert ((await ask("/purge", confirm=True))["purged"], (await ask("/letters"))["total"]) == (1, 0)
    finally:
        await asyncio.to_thread(program.close)
