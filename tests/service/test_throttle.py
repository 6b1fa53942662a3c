"""A tenant that ignores rejections gets only spare CPU time."""

import asyncio
import time
from collections import Counter

import pytest

from automation.concurrency import large_payloads
from automation.concurrency.requesters import OPERATOR, acting_as
from automation.errors import Saturated
from service.http import throttle as limits
from service.http.throttle import Throttle
from tests.automation.tables import cases

pytestmark = pytest.mark.virtual_clock

FLOOD = 2 * limits.TOLERATED_REJECTIONS.burst


async def reject(throttle, tenant, count):
    async def request():
        with acting_as(tenant), pytest.raises(Saturated):
            async with throttle.delay_rejections():
                raise Saturated("full")

    await asyncio.gather(*(request() for _ in range(count)))


async def start_time(throttle, tenant, method="GET"):
    with acting_as(tenant):
        began = time.monotonic()
        await throttle.wait(method)
        return time.monotonic() - began


@cases(("acme", FLOOD, True), ("acme", limits.TOLERATED_REJECTIONS.burst, False), (OPERATOR, FLOOD, False))
async def test_only_a_tenant_with_many_rejections_is_throttled(tenant, rejections, is_throttled):
    throttle = Throttle(lambda: 0.0)
    await reject(throttle, tenant, rejections)
    assert (throttle.is_throttled(tenant), throttle.is_throttled("other")) == (is_throttled, False)

    await asyncio.sleep(limits.THROTTLE_SECONDS)
    assert not throttle.is_throttled(tenant)


async def test_tenant_whose_requests_are_mostly_accepted_is_not_throttled():
    throttle = Throttle(lambda: 0.0)
    for _ in range(10):
        await reject(throttle, "acme", 40)
        for _ in range(40):
            with acting_as("acme"):
                async with throttle.delay_rejections():
                    pass

    assert not throttle.is_throttled("acme")


@cases((0.1, 0), (1.0, limits.MAX_TURN_SECONDS))
async def test_throttled_requests_wait_only_while_the_process_is_busy(cpu_share, turn_seconds):
    throttle = Throttle(lambda: cpu_share * time.monotonic())
    await reject(throttle, "acme", FLOOD)

    *throttled, other = await asyncio.gather(
        *(start_time(throttle, name) for name in [*["acme"] * 10, "other"])
    )

    assert other == pytest.approx(0, abs=0.001)
    assert 8 * turn_seconds <= max(throttled) <= 10 * (turn_seconds + limits.PROBE_SECONDS) + 0.05


async def test_throttled_tenants_take_turns():
    cpu_share = 0
    throttle = Throttle(lambda: cpu_share * time.monotonic())
    await asyncio.gather(reject(throttle, "acme", FLOOD), reject(throttle, "other", FLOOD))
    cpu_share = 1

    *_, other = await asyncio.gather(*(start_time(throttle, name) for name in [*["acme"] * 30, "other"]))

    assert other < 4 * limits.MAX_TURN_SECONDS


async def test_rejections_of_a_burst_do_not_all_end_at_once():
    throttle, began = Throttle(time.monotonic), time.monotonic()

    async def end_time():
        await reject(throttle, "acme", 1)
        return round(time.monotonic() - began)

    seconds = Counter(await asyncio.gather(*(end_time() for _ in range(4 * FLOOD))))

    assert max(seconds) <= limits.MAX_PAUSE_SECONDS
    assert max(seconds.values()) < 2 * FLOOD


async def test_change_does_not_wait_behind_reads():
    throttle = Throttle(time.monotonic)
    await reject(throttle, "acme", FLOOD)

    *_, change = await asyncio.gather(
        *(start_time(throttle, "acme", method) for method in [*["GET"] * 30, "DELETE"])
    )

    assert change < 3 * limits.MAX_TURN_SECONDS


async def test_events_wait_while_their_tenant_keeps_the_parser_busy(monkeypatch):
    throttle = Throttle(lambda: 0.0)
    await asyncio.gather(reject(throttle, "acme", FLOOD), reject(throttle, "other", FLOOD))
    busy_until = time.monotonic() + 5
    monkeypatch.setattr(
        large_payloads, "is_busy_with", lambda tenant: tenant == "acme" and time.monotonic() < busy_until
    )

    requests = ("acme", "POST"), ("acme", "GET"), ("other", "POST")
    seconds = await asyncio.gather(*(start_time(throttle, *request) for request in requests))

    assert [round(value) for value in seconds] == [5, 0, 0]
