"""Tests limits on senders: body size, body timeout, shared memory budget and event rates."""

import asyncio
import contextlib
import gc
import gzip
import json
import time
import zlib

import pytest

from automation.concurrency.requesters import OPERATOR
from service.http import strict_json
from service.http.rate_limits import MAX_KEYS, UNPACED_REQUESTS, FairRate, Rate, RateLimited, RateLimits
from service.http.request_body import SMALL_BODY_BYTES, ByteBudget
from tests.automation.tables import cases
from tests.service.clients import Clock, error_text
from tests.service.messages import (
    BUILT,
    COMPLETE,
    DATA,
    FAILED,
    NOT_BUILT,
    NOTICE,
    STRUCTURED,
    TYPE_PREFIX,
    binary,
    raw,
    structured,
)

PLAIN = json.dumps(DATA).encode()
COMPRESSED = gzip.compress(PLAIN)
UNLIMITED, SINGLE_EVENT_RATE = Rate(0, 1), Rate(0.1, 1)
DRY_RUN = binary(dryrun="true")


async def stream_body(*chunks, then=None):
    """Yield the chunks of a body, then wait for the event `then` if there is one."""
    for chunk in chunks:
        yield chunk
    if then:
        await then.wait()


async def test_body_size_limit_and_content_encodings(client, automation):
    wrong_lengths = (None, "10", "x", "-1", "9" * 30)
    for body, headers, status in [
        (PLAIN.ljust(4096), {}, 200),
        (COMPRESSED, {"content_encoding": "gzip"}, 200),
        (COMPRESSED, {"content_encoding": "X-GZIP"}, 200),
        (PLAIN, {"content_encoding": "identity"}, 200),
        (COMPRESSED[:-4], {"content_encoding": "gzip"}, 400),
        (PLAIN, {"content_encoding": "gzip"}, 400),
        (gzip.compress(bytes(5000)), {"content_encoding": "gzip"}, 413),
        (zlib.compress(PLAIN), {"content_encoding": "deflate"}, 415),
        (gzip.compress(COMPRESSED), {"content_encoding": "gzip, gzip"}, 415),
        *[(stream_body(*[b" " * 1000] * 5), {"content_length": length}, 413) for length in wrong_lengths],
    ]:
        assert (await client.post_event(binary(body=body), **headers)).status_code == status, headers

    assert [str(event.function) for event in automation.events] == ["acme/greeter"] * 4


@pytest.mark.virtual_clock
async def test_oversized_or_slow_body_closes_connection(serve, automation):
    oversized = await serve().post_event(binary(body=PLAIN.ljust(4097)))
    slow = await serve().post_event(binary(body=stream_body(b"{", then=asyncio.Event())))

    assert "exceeds the limit of 4096 bytes" in error_text(oversized, 413)
    assert error_text(slow, 408)
    assert oversized.headers["connection"] == slow.headers["connection"] == "close"
    assert automation.events == []


async def test_large_body_budget_is_per_port(serve, monkeypatch):
    monkeypatch.setattr("service.app.MAX_IN_FLIGHT_BYTES", 150_000)
    client, large_body = serve(max_body_bytes=200_000), PLAIN.ljust(100_000)
    read, end = asyncio.Event(), asyncio.Event()

    async def stalled_body():
        yield large_body
        read.set()
        await end.wait()

    slow = asyncio.create_task(client.post_event(binary(body=stalled_body())))
    await read.wait()

    assert "bodies are being received; retry later" in error_text(
        await client.post_event(binary(body=large_body)), 429
    )
    assert (await client.post_event(binary(body=PLAIN.ljust(SMALL_BODY_BYTES)))).status_code == 200
    assert (await client.post_event(binary(body=large_body), "http://service:8080/")).status_code == 200
    end.set()
    assert ((await slow).status_code, (await client.post_event(binary(body=large_body))).status_code) == (
        200,
        200,
    )


@cases(
    within_the_budget=((4, 6, 1), None, [4, 6], [4, 6, 1]),
    small_ones_do_not_overtake=((5, 8, 1), None, [5], [5, 8, 1]),
    one_above_it_gets_all=((1000,), None, [1000], [1000]),
    a_cancelled_wait=((10, 7, 10), 1, [10], [10, 10]),
)
async def test_byte_budget_admits_requests_in_order(sizes, cancelled, at_once, in_the_end):
    budget, release, admitted_sizes = ByteBudget(10), asyncio.Event(), []

    async def hold(size):
        async with budget.reserve(size):
            admitted_sizes.append(size)
            await release.wait()

    tasks = [asyncio.create_task(hold(size)) for size in sizes]
    for _ in range(5):
        await asyncio.sleep(0)
    assert admitted_sizes == at_once

    if cancelled:
        tasks[cancelled].cancel()
    release.set()
    await asyncio.wait(tasks)
    assert admitted_sizes == in_the_end


def large_json_array(item):
    return "[" + ",".join([item] * (400_000 // len(item))) + "]"


@pytest.mark.long
async def test_parsing_large_event_does_not_block_loop(serve):
    client, result = serve(max_body_bytes=10**6), '"contextId":"c","result"'
    await client.post_event(binary(body=PLAIN.ljust(100_000)))  # starts the parser process
    for type, names, value in [
        ("response.success", result, large_json_array('{"a":1}')),
        ("response.success", result, large_json_array("[" * 30 + "]" * 30)),
        (
            "invoke.async",
            '"functionName":"greeter","namespace":"acme","payload"',
            large_json_array('{"a":[]}'),
        ),
        ("command.function.deploy", '"spec"', json.dumps({f"x{number}": 1 for number in range(50_000)})),
    ]:
        body = structured(TYPE_PREFIX + type, "DATA")["content"].replace(
            b'"DATA"', f"{{{names}:{value}}}".encode()
        )
        before = time.thread_time()
        strict_json.loads(body)
        parse_seconds, max_blocked_seconds = time.thread_time() - before, 0.0
        gc.collect()

        sending = asyncio.create_task(client.post_event(raw(STRUCTURED, body)))
        while not sending.done():
            before = time.thread_time()
            await asyncio.sleep(0.001)
            max_blocked_seconds = max(max_blocked_seconds, time.thread_time() - before)

        assert sending.result().status_code in (200, 400)
        assert max_blocked_seconds < parse_seconds / 3, type


def count_admitted(limits, tenant, tries=1):
    count = 0
    for _ in range(tries):
        with contextlib.suppress(RateLimited):
            limits.admit_build(tenant)
            count += 1
    return count


@cases(
    (UNLIMITED, Rate(10, 20), [(0, "a", 20), (0.5, "a", 5), (0, "b", 20)]),
    (Rate(5, 10), Rate(10, 8), [(0, "a", 8), (0, "b", 6), (0, "c", 3), (10, "c", 8)]),
    (Rate(1, 4), UNLIMITED, [*zip([0] * 5, "abcde", (4, 2, 1, 1, 0), strict=True), (0, OPERATOR, 1)]),
    (UNLIMITED, UNLIMITED, [(0, "a", 30)]),
)
def test_build_rate_allows_burst_then_refills(total, each, turns):
    limits = RateLimits(total, each, clock := Clock())
    for pause, tenant, expected in turns:
        clock.now += pause
        assert count_admitted(limits, tenant, 30) == expected


@cases(
    ((Rate(2, 3), UNLIMITED, UNLIMITED), RateLimits.admit_build, "total", "for all tenants: 2 builds"),
    (
        (UNLIMITED, Rate(2, 3), UNLIMITED),
        RateLimits.admit_build,
        "third_party",
        "for tenant a: 2 builds or function changes",
    ),
    (
        (UNLIMITED, UNLIMITED, Rate(2, 3)),
        lambda limits, *event: limits.admit_event("t", *event),
        "source",
        'for source "a": 2 events',
    ),
)
def test_duplicates_are_free_and_rejections_have_retry_after(rates, count, limit, words):
    limits = RateLimits(*rates[:2], clock := Clock(), rates[2])
    for event_id in (1, 2, 1, 3, 3):
        count(limits, "a", event_id)

    with pytest.raises(RateLimited, match=f"{words}.* per second, burst 3") as rejected:
        count(limits, "a", 4)

    seconds = 1.5 if limit == "total" else 0.5  # A shared rate releases a burst as a whole.
    assert (rejected.value.limit, rejected.value.retry_after) == (limit, seconds)
    count(limits, "b", 5)
    clock.now += seconds
    count(limits, "a", 4)


@pytest.mark.virtual_clock
@cases(("a", ["b"], True), ("a", [], False), (OPERATOR, ["b"], False))
async def test_burst_of_reads_is_paced_while_others_read(tenant, others, is_paced):
    rate, began = FairRate(Rate(50, 100), time.monotonic), time.monotonic()

    async def start_time(name):
        await rate.admit_and_pace(name)
        return time.monotonic() - began

    seconds = await asyncio.gather(*map(start_time, [*others, *[tenant] * (UNPACED_REQUESTS + 50), *others]))

    assert max(seconds) == pytest.approx(1 if is_paced else 0, abs=0.01)
    assert seconds[-1] == pytest.approx(0, abs=0.01)


@pytest.mark.virtual_clock
@cases((1.8, False), (1.0, True))
async def test_tenant_below_half_of_its_share_waits_for_another_burst_to_expire(seconds, is_rejected):
    rate = FairRate(Rate(50, 100), time.monotonic)
    for tenant in ["a"] * 100 + ["b"] * 50:
        rate.admit(tenant)
    await asyncio.sleep(seconds)
    for _ in range(25):
        rate.admit("c")

    with pytest.raises(RateLimited) if is_rejected else contextlib.nullcontext():
        await rate.admit_and_pace("c")


def test_limiter_keeps_only_recent_tenants_and_events():
    limits = RateLimits(UNLIMITED, Rate(1, 1), Clock())
    for number in range(MAX_KEYS + 1):
        limits.admit_build(str(number), number)

    assert (count_admitted(limits, "1"), count_admitted(limits, "0")) == (0, 1)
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
async def test_rate_limited_event_returns_429(setting, limit, first, second, free, serve, automation):
    client = serve(**{setting: SINGLE_EVENT_RATE})

    accepted, rejected, other = [await client.post_event(message) for message in (first, second, free)]

    assert (accepted.status_code, other.status_code, len(automation.events)) == (200, 200, 2)
    assert error_text(rejected, 429).startswith("rate_limit_exceeded: ")
    assert 1 < int(rejected.headers["retry-after"]) <= 10
    assert (rejected.headers["x-ratelimit-limit"], rejected.headers["x-ratelimit-remaining"]) == ("1", "0")
    assert client.metric("rate_limit_rejected_total", limit_type=limit) == 1
    labels = {"event_type": second["headers"]["ce-type"]}
    assert client.metric("knative_lambda_events_total", outcome="limited", **labels) == 1
    assert client.metric("knative_lambda_events_total", outcome="failed", **labels) == 0
    assert client.metric("knative_lambda_event_processing_time_seconds_count", **labels) == 1
