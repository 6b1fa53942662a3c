"""Tests that all interfaces report the same status for functions, runs and environments."""

import datetime
import html
import re
import threading
from functools import partial

import pytest

from automation.errors import DependencyUnavailable
from automation.events.configuration import Configuration, RolloutPolicy
from automation.functions.inputs import RolloutObserved
from automation.runs.record import REQUESTED, STARTED, Entry, TriggeringEvent
from service.console.advice import omit_asides
from tests.automation.tables import cases
from tests.service.console_helpers import deletion, page_text, signed_in
from tests.service.durable_helpers import REFUNDS, begin, deploy_refunds, start_waiting_run
from tests.service.rest_harness import GATES, client_of
from tests.service.shop_harness import PRICES, WORKS, ShopHarness
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.virtual_clock

NO_NODE = {"type": "PodScheduled", "reason": "Unschedulable", "message": "1 Insufficient cpu"}
NOT_READY = {"type": "Ready", "status": "False", "lastTransitionTime": "2026-01-01T00:00:00Z"}


class Interfaces:
    """The CLI, console and REST API of one environment in which shop/prices runs."""

    def __init__(self, world, kn, browser):
        self.world, self.kn, self.browser, self.rest = world, kn, browser, client_of(world)
        self.json = self.rest.json

    async def cli_output(self, *arguments):
        return " ".join("".join((await self.kn(*arguments))[1:]).split())

    async def page(self, path=""):
        return (
            html.unescape(page_text(await self.browser.get(f"/console{path}"))).replace(" :", ":").casefold()
        )

    async def wait_for_pending_callback(self, is_pending):
        find_pending = partial(self.world.automation.durable_runs.awaiting_callback, "")
        await eventually_async(find_pending, until=lambda runs: bool(runs) == is_pending)


@pytest.fixture
async def places(make, terminal):
    world = make(ShopHarness, console=True, gates=GATES, holder="name=Vera rights=deploy")
    await world.roll_out(PRICES, WORKS, "Ben", hours=1)
    return Interfaces(world, await terminal(world), await signed_in(world))


async def start_build(world, **fields):
    code = {"parser.py": b"def handler(e): 1"}
    return await world.send(world.function_deploy(code=code, language="python", **fields))


async def deploy_new_revision(world, **fields):
    await world.send(world.build_complete(await start_build(world, **fields)))


async def calls_fail(places):
    for order in (1, 2):
        places.world.fail_call(PRICES, order, revision=1, minutes_ago=order)


async def build_fails(places):
    started = await start_build(places.world)
    await places.world.send(places.world.build_failed(started, message="no PIL", exit_code=1))


async def build_has_no_node(places):
    started = await start_build(places.world)
    places.world.jobs.pods[started.fields["job_name"]] = {"status": {"conditions": [NO_NODE]}}
    places.world.clock.forward(seconds=10)


async def revision_has_no_node(places):
    await deploy_new_revision(places.world)
    places.world.parts.rollouts.observe_function = lambda _: RolloutObserved(
        number=2, ready=False, message="no node"
    )
    places.world.clock.forward(seconds=10)


async def revision_fails(places):
    await deploy_new_revision(places.world)
    places.world.fail("exit code 1")


async def canary_waits(places):
    policy = RolloutPolicy(steps=(10,), pause_seconds=0)
    await deploy_new_revision(places.world, configuration=Configuration(rollout=policy))
    places.world.ready()


async def plan_waits(places):
    await places.rest.post_event(deletion(PRICES), "/events")


async def trigger_fails(places):
    places.world.parts.triggers._find_trigger = lambda name: {"status": {"conditions": [NOT_READY]}}


async def run_asks(places):
    await deploy_refunds(places.world)
    places.world.ready()
    run = await start_waiting_run(places.rest)
    await places.wait_for_pending_callback(True)
    return run


FUNCTION_PAGE_PATTERNS = {
    revision_fails: "revision 1 as revision 3: the previous revision failed",
    canary_waits: "traffic revision 1 90% revision 2 10% .*send all traffic to revision 2",
}


@cases(
    (calls_fail, "failing", "2 invocations failed since revision 1: KeyError: 'vat' in parser.py, line 8"),
    (build_fails, "ready", "the last build failed: no PIL"),
    (build_has_no_node, "updating", "a build is in progress: waiting for a node: 1 Insufficient cpu"),
    (revision_has_no_node, "updating", "revision 2 is not ready yet: no node"),
    (revision_fails, "updating", "revision 2 was aborted and rolled back to revision 1: exit code 1"),
    (canary_waits, "ready", "revision 2 receives 10% of traffic and is waiting to be promoted"),
    (plan_waits, "ready", "a change by Vera is pending approval: "),
    (
        trigger_fails,
        "failing",
        "the function is running but receives no events: the Trigger lambda-shop-prices is not",
    ),
    (run_asks, "ready", "a run is waiting for a callback: Pay 240.00 back?"),
)
async def test_function_status_matches_in_all_interfaces(happens, state, line, places):
    await happens(places)
    function = places.world.function

    status = (await places.json(f"/functions/{function}"))["status"]
    (listed,) = (await places.json(f"/functions?q={function}"))["functions"]
    worst = status["conditions"][0]
    commands = [f"kn-lambda {remedy['command']}" for remedy in worst["remedies"] if remedy["command"]]

    assert (status["state"], worst["line"][: len(line)]) == (state, line)
    assert listed["status"] == status
    rows = await places.cli_output("ls")
    assert f"{function} {state}" in rows
    for output in (rows, await places.cli_output("describe", str(function))):
        assert worst["line"] in output
        assert worst["level"] == "waits" or commands[0] in output
    if worst["level"] != "waits":
        advice = commands[0].replace("kn-lambda doctor", "in the environment's project folder")
        assert f"{worst['line']} {advice}" in await places.cli_output("doctor")
    assert omit_asides(worst["line"]).casefold() in await places.page()
    headline = omit_asides(f"{worst['title']} {worst['headline']}").strip().casefold()
    page = await places.page(f"/functions/{function}")
    assert headline in page
    assert re.search(FUNCTION_PAGE_PATTERNS.get(happens, ""), page), page


async def test_stale_ended_runs_do_not_hide_pending_callback(places):
    ended, open_runs = await run_asks(places), places.world.parts.open_runs
    await places.cli_output("runs", "cancel", ended)
    await places.wait_for_pending_callback(False)
    run = await begin(places.rest, "order-8")
    await places.wait_for_pending_callback(True)
    for stale_run in (ended, *(f"{number:032}" for number in range(6))):
        open_runs.set_awaiting_callback(REFUNDS, stale_run, asks=True)

    assert "a run is waiting for a callback" in await places.cli_output("ls")
    assert open_runs.awaiting_callback("", 10) == {REFUNDS: [run]}


async def test_unschedulable_job_is_waiting_in_all_interfaces(places):
    cause, now = TriggeringEvent(id="e", source="s", type="job.start"), datetime.datetime.now(datetime.UTC)
    entries = [
        Entry(kind=kind, function=PRICES, event=cause, at=now, pod="job") for kind in (REQUESTED, STARTED)
    ]
    places.world.parts.runs.add(entries)
    places.world.jobs.pods["job"] = {"status": {"conditions": [NO_NODE]}}
    run, reason = entries[0].run_id, "waiting for a node: 1 Insufficient cpu"

    runs = [await places.json(f"/runs/{run}"), *(await places.json("/runs"))["runs"]]
    assert [(run_details["state"], run_details["obstacle"]) for run_details in runs] == [
        ("waiting", reason)
    ] * 2
    for arguments in (("ls", "--state", "waiting"), ("show", run)):
        output = await places.cli_output("runs", *arguments)
        assert reason in output
        assert "running" not in output
    for path in (f"/runs/{run}", "/functions/shop/prices", "/functions/shop/prices/runs"):
        assert reason.casefold() in await places.page(path)


@cases("it answers 500", "no response within 3 s")
async def test_broker_failure_is_reported_immediately(why, places, monkeypatch):
    released = threading.Event()
    places.world.starts.error = DependencyUnavailable(why)
    if why.startswith("no response"):
        monkeypatch.setattr(places.world.starts, "send", lambda message: released.wait(60))

    assert f"the Broker is not accepting events: {why}" in await places.cli_output("ls")
    for path in ("", "/platform"):
        assert f"the broker is not accepting events {why}" in await places.page(path)
    released.set()


async def test_suggested_command_restores_deleted_function(places):
    world = places.world
    before = world.describe()["revisions"][0]
    world.parts.gates.rules = ()
    await world.send(world.delete())

    assert "roll back to revision 1 to restore it" in await places.cli_output("rollback", "shop/prices")
    assert "kn-lambda rollback shop/prices 1" in await places.cli_output("describe", "shop/prices")
    assert "the function can be restored" in await places.page("/functions/shop/prices")
    assert "is being restored" in await places.cli_output("rollback", "shop/prices", "1", "--no-wait")

    after = world.describe()["revisions"][0]
    assert (after["image_uri"], after["configuration"]) == (before["image_uri"], before["configuration"])
    assert world.stored_code_hashes() == {before["content_hash"]}
