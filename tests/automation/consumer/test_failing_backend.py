"""The rules under "Failed callbacks" in docs/reference/retries.md, for a stream of blocks in both modes."""

import asyncio
import math
import random
from typing import NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from automation.concurrency.large_payloads import SHORT_BYTES
from automation.errors import OutcomesFull
from automation.functions.waiting_outcomes import FULL_SHARE, RETENTION_SECONDS
from service.servers.connections import MAX_CONNECTIONS
from tests.automation.consumer.outcome_stream import CONFIG, TIMEOUT, Stream
from tests.automation.consumer.trigger_stream import TriggerStream
from tests.automation.tables import cases

START = 24
"""When the backend begins to fail."""
MAX_OUTCOMES = 500
"""The real time of a stream depends on this, so many tenants get a short failure or few blocks."""
SMALL_BACKLOG_BYTES = 40_000
both_modes = pytest.mark.parametrize("mode", [Stream, TriggerStream])


class Failure(NamedTuple):
    status: int | str
    tenants: int
    failing_tenants: int
    callback_share: float = 1
    seconds: int = 120
    noise: float = 0
    """The share of the other tenants' callbacks that fail at random."""
    block_seconds: int = 1
    result_bytes: int = 600
    backlog_bytes: int = CONFIG.backlog_bytes

    def stream(self, mode=Stream):
        chance = random.Random(0).random

        def respond(tenant, block, seconds):
            if not START <= seconds < START + self.seconds:
                return 204
            if tenant < self.failing_tenants:
                return self.status if chance() < self.callback_share else 204
            return 500 if chance() < self.noise else 204

        sizes = {"result_bytes": self.result_bytes, "backlog_bytes": self.backlog_bytes}
        return mode(respond, tenants=self.tenants, **sizes)

    def run(self, stream):
        return stream.run(START + self.seconds + 20, block_seconds=self.block_seconds, drain_seconds=900)


@st.composite
def failures(draw):
    tenants = draw(st.integers(1, 5) | st.integers(1, 200))
    seconds = draw(st.integers(2, max(70, min(900, MAX_OUTCOMES // tenants))))
    return Failure(
        status=draw(st.sampled_from([301, 400, 401, 404, 408, 409, 413, 415, 422, 429, 500, 503, TIMEOUT])),
        tenants=tenants,
        failing_tenants=draw(st.integers(1, tenants)),
        callback_share=draw(st.just(1) | st.floats(0.05, 1)),
        seconds=seconds,
        noise=draw(st.sampled_from([0, 0.02])),
        block_seconds=min(24, math.ceil(tenants * (seconds + START) / MAX_OUTCOMES)),
        result_bytes=draw(st.sampled_from([600, SHORT_BYTES])),
        backlog_bytes=draw(st.sampled_from([CONFIG.backlog_bytes, SMALL_BACKLOG_BYTES])),
    )


@both_modes
@settings(max_examples=settings().max_examples, deadline=None)
@given(failure=failures(), has_no_share=st.booleans())
def test_each_accepted_event_ends_in_a_callback_and_no_result_is_lost(mode, failure, has_no_share):
    stream = failure.stream(mode)
    if has_no_share and mode is Stream:
        stream.exceed_shares()

    failure.run(stream)

    assert (stream.missing, stream.dead_letters, stream.lost) == (set(), {}, {})
    assert not stream.results & stream.backend.discarded


@both_modes
@cases(
    wrong_key=Failure(400, 12, 12),
    wrong_key_in_half_of_the_pods=Failure(400, 12, 12, callback_share=0.5),
    wrong_model=Failure(422, 2, 2, block_seconds=60, seconds=1800),
    load_shedding=Failure(429, 8, 8, callback_share=0.5),
    slow_database=Failure(TIMEOUT, 1, 1, callback_share=0.7),
    two_of_three_shards=Failure(500, 3, 2),
)
def test_outcomes_arrive_soon_after_a_repair(failure, mode):
    stream = failure.run(failure.stream(mode))

    assert (stream.missing, stream.rejected_at) == (set(), [])
    assert max(stream.arrivals.values()) < START + failure.seconds + 60


@both_modes
@cases(500, 413, TIMEOUT)
def test_refused_tenants_delay_no_other(status, mode):
    failure = Failure(status, 10, 3)

    stream = failure.run(failure.stream(mode))

    assert (stream.missing, stream.rejected_at) == (set(), [])
    assert stream.measure_delay(range(3, 10)) < 1


@both_modes
@cases(400, 500, TIMEOUT)
def test_result_that_can_never_be_stored_affects_no_other(status, mode):
    stream = mode(lambda tenant, block, _: status if (tenant, block) == (0, 2) else 204, tenants=2).run(150)

    assert (stream.missing, stream.rejected_at, stream.dead_letters) == ({(0, 2)}, [], {})
    assert stream.measure_delay(range(2)) < 1
    ((tenant, waiting),) = stream.waiting.by_tenant.items()
    assert (tenant, waiting.count, waiting.status) == ("0", 1, None if status == TIMEOUT else status)
    assert (60 < waiting.age_seconds < 150, "outcomeCallbackUri" in waiting.error) == (True, True)


@both_modes
def test_good_results_of_a_short_refusal_pass_the_unstorable_ones_of_their_tenant(mode):
    def respond(tenant, block, seconds):
        return 400 if block % 2 or 60 <= seconds < 75 else 204

    stream = mode(respond, tenants=1).run(100, drain_seconds=120)

    assert stream.missing == {(0, block) for block in range(1, 100, 2)}


@both_modes
def test_retries_of_a_long_backlog_are_limited(mode):
    stream = mode(lambda *_: 500, tenants=2).run(300, drain_seconds=300)

    assert sum(at >= 540 for at in stream.backend.failed_at) <= 3 * 50


@both_modes
def test_only_410_is_final_at_once(mode):
    stream = mode(lambda *_: 410, tenants=1).run(1, drain_seconds=60)

    assert (list(stream.dead_letters), len(stream.backend.failed_at)) == ([(0, 0)], 1)


@both_modes
@cases(
    younger=(RETENTION_SECONDS - 600, 500, 1, []),
    expired=(RETENTION_SECONDS, 500, 0, ["0"]),
    repaired_during_an_outage_of_the_platform=(2 * RETENTION_SECONDS, 204, 0, []),
)
def test_outcome_expires_only_by_a_failure_after_seven_days(age, status, waiting_count, lost, mode):
    stream = mode(lambda *_: status if stream.clock.skipped_seconds else 500, tenants=1)
    stream.actions[40] = lambda: setattr(stream.clock, "skipped_seconds", age)

    stream.run(1, drain_seconds=300)

    assert (len(stream.waiting.by_tenant) if stream.missing else 0, list(stream.lost)) == (
        waiting_count,
        lost,
    )
    assert bool(stream.missing) == (status != 204)


@both_modes
def test_purge_ends_the_retries_of_one_tenant(mode):
    stream = mode(lambda _, __, seconds: 500 if seconds < 200 else 204, tenants=2)
    stream.actions[120] = lambda: stream.purge("0")

    stream.run(100, drain_seconds=300)

    assert (stream.missing, stream.lost) == ({(0, block) for block in range(100)}, {})


@both_modes
def test_tenant_without_room_gets_429_and_the_others_do_not(mode):
    sizes = {"backlog_bytes": SMALL_BACKLOG_BYTES} if mode is Stream else {"backlog_bytes": 1_000_000}
    stream, checked = mode(lambda tenant, _, __: 204 if tenant else 400, tenants=2, **sizes), []

    async def send_own_events():
        await stream.admit("1")
        for tenant_id in ("0", "0..staging"):
            with pytest.raises(OutcomesFull):
                await stream.admit(tenant_id)
            checked.append(tenant_id)

    stream.actions[190] = send_own_events
    stream.run(200)

    assert (len(checked), stream.rejected_at) == (2, [])
    assert ({tenant for tenant, _ in stream.missing}, stream.measure_delay([1]) < 1) == ({0}, True)


@both_modes
def test_total_outage_ends_in_429_for_shared_events(mode):
    failure = Failure(503, 20, 20, seconds=200, backlog_bytes=200_000 if mode is Stream else 2_000_000)

    stream = failure.run(failure.stream(mode))

    assert (bool(stream.rejected_at), stream.missing, stream.backend.discarded) == (True, set(), set())
    assert mode is not Stream or stream.peak_bytes < 10 * FULL_SHARE * failure.backlog_bytes


def test_stopped_function_gets_no_events_and_its_overflow_is_reported():
    failure = Failure(400, 2, 1, seconds=400, backlog_bytes=SMALL_BACKLOG_BYTES)
    (stream := failure.stream()).exceed_shares()

    failure.run(stream)

    assert (stream.missing, {tenant for tenant, _ in stream.backend.discarded}) == (set(), {0})
    assert stream.results == stream.arrivals.keys() - stream.backend.discarded


@cases(small=(600, 30), large=(SHORT_BYTES, 0))
def test_consumer_posts_small_results_itself(result_bytes, direct_count):
    stream = Stream(lambda *_: 204, tenants=3, result_bytes=result_bytes).run(10, drain_seconds=5)

    assert (stream.missing, stream.direct_count) == (set(), direct_count)


def test_outcomes_in_the_bucket_outlast_a_restart_and_leave_nothing_behind():
    failure = Failure(500, 5, 5)
    stream = failure.stream(TriggerStream)
    stream.actions |= {60: stream.restart, 400: stream.restart}

    failure.run(stream)

    assert stream.missing == set()
    assert [key for key in stream.objects.objects if not key.endswith("summary")] == []


@both_modes
def test_rate_limit_of_the_backend_spreads_a_burst(mode):
    requests = {}

    def respond(tenant, block, seconds):
        requests[int(seconds)] = requests.get(int(seconds), 0) + 1
        return 204 if requests[int(seconds)] <= 3 else 429

    assert mode(respond, tenants=30).run(10, drain_seconds=3000).missing == set()


def limit_control_plane(stream):
    """Let it handle 500 requests a second. Return a list that gets the queue's length at each request."""
    report, processor, waiting, lengths = stream.callbacks.report, asyncio.Lock(), set(), []

    async def report_in_turn(notice, outcome):
        waiting.add(notice.meta.id)
        lengths.append(len(waiting))
        async with processor:
            await asyncio.sleep(1 / 500)
        waiting.discard(notice.meta.id)
        await report(notice, outcome)

    stream.callbacks.report = report_in_turn
    return lengths


@pytest.mark.long
def test_recovery_of_a_thousand_tenants_does_not_flood_the_control_plane():
    stream = Stream(lambda _, __, seconds: 500 if seconds < 100 else 204, tenants=1000)
    lengths = limit_control_plane(stream)

    stream.run(100, block_seconds=25, drain_seconds=200)

    assert stream.missing == set()
    assert max(lengths) < MAX_CONNECTIONS / 2


@pytest.mark.long
def test_timeouts_of_many_tenants_do_not_slow_the_recovery_of_others():
    def respond(tenant, block, seconds):
        return 500 if seconds < 120 else TIMEOUT if tenant < 200 else 204

    stream = Stream(respond, tenants=500)
    limit_control_plane(stream)

    stream.run(120, block_seconds=12, drain_seconds=60)

    assert {tenant for tenant, _ in stream.missing} == set(range(200))
