"""Tests that the CLI, the console and the REST API advise a rollback only with evidence."""

import asyncio
import datetime
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable
from automation.runs import outcomes
from automation.runs.record import FAILURE_RESPONSE, REQUESTED, STARTED, SUCCEEDED, Entry, TriggeringEvent
from tests.service.console_helpers import page_text, signed_in
from tests.service.rest_harness import client_of
from tests.service.shop_harness import FAILS, PAGE, PRICES, WORKS, ShopHarness

pytestmark = pytest.mark.virtual_clock

ROLLBACK = "next: kn-lambda rollback shop/prices 1"


@pytest.fixture
async def world(make):
    world = make(ShopHarness, console=True, holder="name=Vera rights=deploy")
    await world.roll_out(PRICES, WORKS, "Ben", hours=1)
    await world.roll_out(PRICES, FAILS, "Ada", minutes=10)
    return world


@pytest.fixture
async def cli(world, terminal):
    kn = await terminal(world)

    async def output(line):
        return " ".join("".join((await kn(*line.split()))[1:]).split())

    return output


async def restart(world, cli):
    await cli("restart shop/prices --no-wait")
    world.ready()


async def test_advice_appears_only_with_evidence(world, cli):
    browser = await signed_in(world)
    world.fail_call(PRICES, 1, revision=2, minutes_ago=1)
    for text in (await cli("ls"), await cli("describe shop/prices"), page_text(await browser.get(PAGE))):
        assert "1 invocation failed since revision 2" in text
        assert not any(advice in text for advice in ("did not have", "rollback", "Roll back to"))

    world.succeed_calls(PRICES, 3, revision=1, minutes_ago=30)

    evidence = "Revision 1 did not have this failure in 3 comparable invocations."
    assert f"{evidence} Roll back to revision 1" in page_text(await browser.get(PAGE))
    assert evidence in (described := await cli("describe shop/prices"))
    assert ROLLBACK in described
    assert ROLLBACK in await cli("ls")


async def test_successful_jobs_are_evidence(world, cli):
    now = datetime.datetime.now(datetime.UTC)
    for revision, result in ((1, SUCCEEDED), (2, FAILURE_RESPONSE)):
        event = TriggeringEvent(id=f"job-{revision}", source="shop", type="job.start")
        world.parts.runs.add(
            Entry(kind=kind, function=PRICES, event=event, at=now, revision=revision, pod="job")
            for kind in (REQUESTED, STARTED, result)
        )

    assert "did not have this failure in 1 comparable invocation." in await cli("describe shop/prices")


async def test_lists_read_the_history_rarely(world, monkeypatch):
    history, rest = world.parts.invocation_history, client_of(world)
    monkeypatch.setattr(history, "list_invocations", read := Mock(wraps=history.list_invocations))
    await rest.json("/functions/shop/prices")
    assert read.call_count == 0
    world.fail_call(PRICES, 1, revision=2, minutes_ago=1)

    for _ in range(3):
        await rest.json("/functions")
    assert read.call_count == 1
    await asyncio.sleep(outcomes.CACHE_SECONDS + 1)
    await rest.json("/functions")
    assert read.call_count == 2


async def test_unreadable_history_is_no_evidence(world, cli, monkeypatch):
    world.succeed_calls(PRICES, 3, revision=1, minutes_ago=30)
    world.fail_call(PRICES, 1, revision=2, minutes_ago=1)
    unavailable = Mock(side_effect=DependencyUnavailable("the bucket is unavailable"))
    monkeypatch.setattr(world.parts.invocation_history, "list_invocations", unavailable)

    assert "1 invocation failed" in (described := await cli("describe shop/prices"))
    assert ROLLBACK not in described


async def test_unreadable_failures_are_reported_as_unknown(world, cli, monkeypatch):
    monkeypatch.setattr(world.parts.runs, "failures", Mock(side_effect=DependencyUnavailable("no bucket")))

    assert "it is unknown whether invocations are failing: no bucket" in await cli("describe shop/prices")


async def test_restart_is_shown_as_a_restart(world, cli):
    await restart(world, cli)
    run, browser = world.fail_call(PRICES, 1, revision=3, minutes_ago=0), await signed_in(world)

    described = await cli("describe shop/prices")
    assert "user Vera restarted revision 2 as revision 3" in described
    assert "after a change by Ada" in described
    assert "runtime python" in described
    assert "Vera restart of 2" in await cli("history shop/prices")
    assert "restart_of 2" in await cli("why shop/prices")
    page = await browser.get(PAGE)
    assert "You restarted revision 2 as revision 3" in page_text(page)
    assert [f"Roll back to revision {number}" in page.text for number in (1, 2, 3)] == [True, False, False]
    assert "in 1 invocation since revision 2" in page_text(await browser.get(f"/console/runs/{run}"))


async def test_abandoned_revision_is_marked(world, cli):
    await cli("rollback shop/prices --no-wait")
    world.ready()

    assert (await cli("history shop/prices")).count("was abandoned") == 1
    assert "abandoned yes" in await cli("why shop/prices@2")
    assert page_text(await (await signed_in(world)).get(PAGE)).count("was abandoned") == 1
