"""Operators suspend, pause and purge in the console, and see each tenant's usage."""

import html
import re
import time
from unittest.mock import AsyncMock

import pytest

from automation.callbacks.stored_callbacks import _PREFIX
from automation.errors import DependencyUnavailable
from automation.functions.backlog import Backlog, Blocker
from automation.functions.waiting_outcomes import TenantOutcomes, WaitingOutcomes
from automation.metering.records import HourRecord, key_of, start_of_hour
from automation.outbox.sinks import CircuitBreaker, GuardedSink
from automation.status.backlogs import Purged
from service.console_pages.operations import VALID_SECONDS
from tests.automation.outbox_harness import NEVER_OPEN, RecordingSink, validated_data
from tests.service.console_helpers import (
    HOSTILE,
    assert_shows,
    follow,
    page_text,
    signed_in,
    submit_confirmation,
)
from tests.service.test_tenant_management import Platform

PAGE = "/console/functions/acme/app"
TENANTS = "/console/tenants"


@pytest.fixture
async def world(make):
    world = make(Platform, console=True)
    await world.create("acme/app")
    return world


@pytest.fixture
async def ann(world):
    return await signed_in(world)


@pytest.fixture
def audited(world):
    """A function that returns the audit events so far."""
    log, broker = world.automation.audit_log, RecordingSink()
    log._broker = GuardedSink(broker, CircuitBreaker(NEVER_OPEN))

    def read():
        log.send_stored(lambda: False)
        return sorted((data["user"], data["action"]) for data in map(validated_data, broker.events))

    return read


def block(world, event_id="block-7", age_seconds=600):
    blocker = Blocker.of(event_id, "backend", "it has expired", is_gap=True)
    backlog = Backlog(events=3, age_seconds=age_seconds, blocker=blocker)
    world.automation.backlogs.read_queued = lambda function: backlog


def set_waiting(world, **counts):
    by_tenant = {
        name: TenantOutcomes(count=count, size_bytes=count, age_seconds=600, error=HOSTILE)
        for name, count in counts.items()
    }
    world.automation.backlogs.stored_callbacks.waiting = WaitingOutcomes(1000, by_tenant)


async def test_suspends_and_resumes_a_tenant_once(world, ann, audited):
    prompt = await follow(ann, TENANTS, "Suspend")
    assert await world.settle() == "active"

    for _ in range(2):
        assert_shows(await submit_confirmation(ann, prompt), "Tenant acme is suspended")
    assert_shows(await submit_confirmation(ann, prompt, submission="another tab"), "already suspended")
    assert await world.settle() == "suspended"

    await submit_confirmation(ann, await follow(ann, PAGE, "Resume the tenant in all stages"))
    assert await world.settle() == "active"
    assert audited() == [("ann", "tenant.update")] * 2


async def test_pauses_and_resumes_a_function(world, ann, audited):
    assert_shows(await submit_confirmation(ann, await follow(ann, PAGE, "Pause")), "acme/app is paused")
    await world.settle()
    assert (await world.invoke("acme/app")).status_code == 403
    assert_shows(await ann.get(f"{TENANTS}?only=held"), "Resume the function")

    await submit_confirmation(ann, await follow(ann, PAGE, "Resume"))
    await world.settle()

    assert (await world.invoke("acme/app")).status_code == 200
    assert audited() == [("ann", "function.pause"), ("ann", "function.resume")]


async def test_resuming_a_function_leads_on_to_its_suspended_tenant(world, ann):
    await world.put_tenant(suspended=True)

    assert_shows(await follow(ann, f"{PAGE}/resume", "Resume the tenant in all stages"), "Resume tenant acme")


@pytest.mark.parametrize("shown_at", [int(time.time()) - 2 * VALID_SECONDS, "", "soon"])
async def test_old_or_missing_confirmation_is_asked_again(world, ann, shown_at):
    again = await submit_confirmation(ann, await ann.get(f"{TENANTS}/acme/suspend"), shown_at=shown_at)

    assert_shows(again, "Nothing was changed")
    assert await world.settle() == "active"
    assert_shows(await submit_confirmation(ann, again), "Tenant acme is suspended")


async def test_purges_only_the_backlog_that_was_shown(world, ann, audited):
    purge = world.automation.backlogs.purge = AsyncMock(return_value=Purged(3, 1, complete=False))
    block(world)
    prompt = await follow(ann, PAGE, "Purge the backlog")
    assert_shows(prompt, "3 events, oldest 10m", "block-7")

    block(world, age_seconds=5)  # Another operator has purged it, and the events were sent again.
    assert_shows(
        await submit_confirmation(ann, prompt, shown_at=int(time.time()) - 60), "Nothing was changed"
    )
    block(world, HOSTILE)
    assert_shows(prompt := await submit_confirmation(ann, prompt), "Nothing was changed", HOSTILE)
    purge.assert_not_called()

    assert_shows(await submit_confirmation(ann, prompt), "4 events deleted", "Purge the rest")
    assert (str(purge.call_args.args[0]), audited()) == ("acme/app", [("ann", "backlog.purge")])


@pytest.mark.parametrize("path", [PAGE, "/console/platform"])
async def test_purges_outcomes_from_their_conditions(world, ann, audited, path):
    keys = {name: f"{_PREFIX}{name}/callback/1" for name in ("acme", "other")}
    for key in keys.values():
        world.objects.put(key, b"{}", "application/json")
    set_waiting(world, acme=1000)

    prompt = await follow(ann, path, "Purge the tenant's outcomes")
    assert_shows(prompt, "1,000 outcomes, oldest 10m", HOSTILE)
    assert_shows(await submit_confirmation(ann, prompt), "The waiting outcomes are deleted")

    assert world.list_keys() & {*keys.values()} == {keys["other"]}
    assert audited() == [("ann", "outcomes.purge")]


async def test_moves_runs_only_to_the_revision_that_was_shown(world, ann):
    move = world.automation.durable_checks.move = AsyncMock(return_value={"moved": 2, "count": 3})
    prompt = await ann.get(f"{PAGE}/move")
    await world.request_deployment("acme/app", env=[{"name": "A", "value": "1"}])

    assert_shows(prompt := await submit_confirmation(ann, prompt), "Nothing was changed", "to revision 2")
    move.assert_not_called()
    assert_shows(await submit_confirmation(ann, prompt), "2 of 3 runs moved")


@pytest.mark.parametrize(
    ("holder", "allowed"), [("rights=read", []), ("rights=deploy tenant=acme", [f"{PAGE}/purge"])]
)
async def test_offers_and_allows_only_what_the_api_does(world, holder, allowed):
    await world.api.put("/functions/acme/app/pause")
    await world.settle()
    block(world)
    set_waiting(world, acme=1000)
    user = await signed_in(world, holder)
    paths = [f"{PAGE}/{action}" for action in ("pause", "resume", "purge")]
    paths += [f"{TENANTS}/acme/{action}" for action in ("suspend", "resume", "purge")]

    pages = "".join([(await user.get(path)).text for path in (PAGE, TENANTS, "/console")])

    assert [path for path in paths if path in pages] == allowed
    for method in ("GET", "POST"):
        assert [path for path in paths if (await user.request(method, path)).status_code != 403] == allowed
    assert ("1,000 outcomes" in pages) == ("tenant" not in holder)


async def test_lists_usage_and_outcomes_of_a_thousand_tenants(world, ann):
    hour = start_of_hour(world.clock().timestamp()) - 2 * 24 * 3600
    record = HourRecord(uncounted=[], core_seconds={f"t{number:03}": 5400 for number in range(1000)})
    world.objects.put(key_of(hour), record.dumps(), "application/json")
    set_waiting(world, t998=12)

    first = await ann.get(f"{TENANTS}?since=7d")
    second = await ann.get(html.unescape(re.search('href="([^"]+)" rel="next"', first.text)[1]))
    waiting = await ann.get(f"{TENANTS}?only=waiting")

    assert re.findall(r"\bt\d{3}\b", page_text(second)) == [f"t{number:03}" for number in range(24, 49)]
    assert page_text(second).count("Core-hours 1.500") == 25
    assert re.findall(r"(\w+) Suspend ", page_text(waiting)) == ["t998"]
    assert_shows(waiting, "Waiting outcomes 12", "CPU (millicores)", HOSTILE)
    assert "1.500" not in page_text(waiting)


async def test_tenants_can_be_suspended_while_their_figures_are_unknown(world, ann):
    failure = AsyncMock(side_effect=DependencyUnavailable("no route"))
    world.automation.usage_reports.read = world.automation.backlogs.read_outcomes = failure

    page = await ann.get(TENANTS)

    assert_shows(
        page, "Usage could not be loaded", "Attempts unknown", "Waiting outcomes unknown", "/suspend"
    )
