"""What senders may cost: the length and time of bodies, the memory that they share, and rates of events."""

import asyncio
import contextlib
import gc
import gzip
import json
import time
import zlib

import pytest

from service import strict_json
from service.rate_limits import MAX_KEYS, Rate, RateLimited, RateLimits
from service.request_body import SMALL_BODY_BYTES, ByteBudget
from tests.automation.tables import cases
from tests.service.clients import Clock, refusal
from tests.service.messages import (
    BUILT,
    COMPLETE,
    DATA,
    FAILED,
    NEWER,
    NOT_BUILT,
    NOTICE,
    STRUCTURED,
    binary,
    raw,
    structured,
)

PLAIN = json.dumps(DATA).encode()
PACKED = gzip.compress(PLAIN)
NONE, ONE = Rate(0, 1), Rate(0.1, 1)
DRY_RUN = binary(dryrun="true")


async def pieces(*chunks, then=None):
    """Yield a body, which ends when an event is set."""
    for chunk in chunks:
        yield chunk
    if then:
        await then.wait()


async def test_a_body_is_taken_up_to_its_limit_and_may_be_packed(client, automation):
    lies = (None, "10", "x", "-1", "9" * 30)
    for body, headers, status in [
        (PLAIN.ljust(4096), {}, 200),
        (PACKED, {"content_encoding": "gzip"}, 200),
        (PACKED, {"content_encoding": "X-GZIP"}, 200),
        (PLAIN, {"content_encoding": "identity"}, 200),
        (PACKED[:-4], {"content_encoding": "gzip"}, 400),
        (PLAIN, {"content_encoding": "gzip"}, 400),
        (gzip.compress(bytes(5000)), {"content_encoding": "gzip"}, 413),
        (zlib.compress(PLAIN), {"content_encoding": "deflate"}, 415),
        (gzip.compress(PACKED), {"content_encoding": "gzip, gzip"}, 415),
        *[(pieces(*[b" " * 1000] * 5), {"content_length": lie}, 413) for lie in lies],
    ]:
        assert (await client.tell(binary(body=body), **headers)).status_code == status, headers

    assert [str(each.function) for each in automation.events] == ["acme/greeter"] * 4


async def test_a_long_or_slow_body_is_refused_and_ends_its_connection(serve, automation):
    long = await serve().tell(binary(body=PLAIN.ljust(4097)))
    slow = await serve(body_timeout_seconds=0.01).tell(binary(body=pieces(b"{", then=asyncio.Event())))

    assert "exceeds the limit of 4096 bytes" in refusal(long, 413)
    assert refusal(slow, 408)
    assert long.headers["connection"] == slow.headers["connection"] == "close"
    assert automation.events == []


async def test_long_bodies_under_way_keep_out_long_bodies_of_their_port_only(serve, monkeypatch):
    monkeypatch.setattr("service.app.MAX_IN_FLIGHT_BYTES", 150_000)
    client, long = serve(max_body_bytes=200_000), PLAIN.ljust(100_000)
    read, end = asyncio.Event(), asyncio.Event()

    async def held():
        yield long
        read.set()
        await end.wait()

    slow = asyncio.create_task(client.tell(binary(body=held())))
    await read.wait()

    assert "bodies are being received; retry later" in refusal(await client.tell(binary(body=long)), 429)
    assert (await client.tell(binary(body=PLAIN.ljust(SMALL_BODY_BYTES)))).status_code == 200
    assert (await client.tell(binary(body=long), "http://service:8080/")).status_code == 200
    end.set()
    assert ((await slow).status_code, (await client.tell(binary(body=long))).status_code) == (200, 200)


@cases(
    within_the_budget=((4, 6, 1), None, [4, 6], [4, 6, 1]),
    small_ones_do_not_overtake=((5, 8, 1), None, [5], [5, 8, 1]),
    one_above_it_gets_all=((1000,), None, [1000], [1000]),
    a_cancelled_wait=((10, 7, 10), 1, [10], [10, 10]),
)
async def test_letters_are_held_within_a_budget_of_bytes(sizes, cancelled, at_once, in_the_end):
    budget, release, held = ByteBudget(10), asyncio.Event(), []

    async def hold(size):
        async with budget.reserve(size):
            held.append(size)
            await release.wait()

    tasks = [asyncio.create_task(hold(size)) for size in sizes]
    for _ in range(5):
        await asyncio.sleep(0)
    assert held == at_once

    if cancelled:
        tasks[cancelled].cancel()
    release.set()
    await asyncio.wait(tasks)
    assert held == in_the_end


def filled(item):
    return "[" + ",".join([item] * (400_000 // len(item))) + "]"


@pytest.mark.long
async def test_the_loop_is_free_while_a_long_event_is_read(serve):
    client, result = serve(max_body_bytes=10**6), '"contextId":"c","result"'
    await client.tell(binary(body=PLAIN.ljust(100_000)))  # starts the process that reads
    for type, names, value in [
        ("response.success", result, filled('{"a":1}')),
        ("response.success", result, filled("[" * 30 + "]" * 30)),
        ("invoke.async", '"functionName":"greeter","namespace":"acme","payload"', filled('{"a":[]}')),
        ("command.function.deploy", '"spec"', json.dumps({f"x{number}": 1 for number in range(50_000)})),
    ]:
        body = structured(NEWER + type, "DATA")["content"].replace(b'"DATA"', f"{{{names}:{value}}}".encode())
        before = time.thread_time()
        strict_json.loads(body)
        needed, busiest = time.thread_time() - before, 0.0
        gc.collect()

        sending = asyncio.create_task(client.tell(raw(STRUCTURED, body)))
        while not sending.done():
            before = time.thread_time()
            await asyncio.sleep(0.001)
            busiest = max(busiest, time.thread_time() - before)

        assert sending.result().status_code in (200, 400)
        assert busiest < needed / 3, type


def admitted(limits, whose, tries=1):
    count = 0
    for _ in range(tries):
        with contextlib.suppress(RateLimited):
            limits.admit(whose)
            count += 1
    return count


@cases(
    (NONE, Rate(10, 20), [(0, "a", 20), (0.5, "a", 5), (0, "b", 20)]),
    (Rate(5, 10), Rate(10, 8), [(0, "a", 8), (0, "b", 2), (0, "c", 0), (10, "c", 8)]),
    (NONE, NONE, [(0, "a", 30)]),
)
def test_of_30_builds_a_burst_is_taken_and_then_the_rate(total, each, turns):
    limits = RateLimits(total, each, clock := Clock())
    for pause, whose, taken in turns:
        clock.now += pause
        assert admitted(limits, whose, 30) == taken


@cases(
    ((Rate(2, 3), NONE, NONE), RateLimits.admit_build, "total", "for all tenants: 2 builds"),
    (
        (NONE, Rate(2, 3), NONE),
        RateLimits.admit_build,
        "third_party",
        "for tenant a: 2 builds or function changes",
    ),
    ((NONE, NONE, Rate(2, 3)), RateLimits.admit_event, "source", 'for source "a": 2 events'),
)
def test_a_repetition_costs_nothing_and_a_refusal_says_how_long_to_wait(rates, count, limit, words):
    limits = RateLimits(*rates[:2], clock := Clock(), rates[2])
    for event_id in (1, 2, 1, 3, 3):
        count(limits, "a", event_id)

    with pytest.raises(RateLimited, match=f"{words}.* per second, burst 3") as refused:
        count(limits, "a", 4)

    assert (refused.value.limit, refused.value.retry_after) == (limit, 0.5)
    if limit != "total":
        count(limits, "b", 5)
    clock.now += 0.5
    count(limits, "a", 4)


def test_only_the_latest_third_parties_and_events_are_remembered():
    limits = RateLimits(NONE, Rate(1, 1), Clock())
    for number in range(MAX_KEYS + 1):
        limits.admit_build(str(number), number)

    assert (admitted(limits, "1"), admitted(limits, "0")) == (0, 1)
    limits.admit_build("0", 1)
    with pytest.raises(RateLimited):
        limits.admit_build("0", 0)


@cases(
    ("build_rate", "total", binary(), binary(id="2"), binary(NOTICE)),
    ("third_party_build_rate", "third_party", binary(), binary(id="2"), binary(NOTICE)),
    ("third_party_build_rate", "third_party", DRY_RUN, DRY_RUN, binary(NOTICE)),
    ("source_rate", "source", binary(NOTICE), binary(NOTICE, id="2"), binary(COMPLETE, BUILT, id="3")),
    ("source_rate", "source", binary(NOTICE), binary(NOTICE, id="2"), binary(FAILED, NOT_BUILT, id="3")),
)
async def test_an_event_beyond_a_rate_is_answered_429(setting, limit, first, second, free, serve, automation):
    client = serve(**{setting: ONE})

    taken, refused, other = [await client.tell(message) for message in (first, second, free)]

    assert (taken.status_code, other.status_code, len(automation.events)) == (200, 200, 2)
    assert refusal(refused, 429).startswith("rate_limit_exceeded: ")
    assert 1 < int(refused.headers["retry-after"]) <= 10
    assert (refused.headers["x-ratelimit-limit"], refused.headers["x-ratelimit-remaining"]) == ("1", "0")
    assert client.metric("rate_limit_rejected_total", limit_type=limit) == 1
    kind = {"event_type": second["headers"]["ce-type"]}
    assert client.metric("knative_lambda_events_total", outcome="limited", **kind) == 1
    assert client.metric("knative_lambda_events_total", outcome="failed", **kind) == 0
    assert client.metric("knative_lambda_event_processing_time_seconds_count", **kind) == 1
