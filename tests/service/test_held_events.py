"""Held events are a function's backlog, and each of them ends with a delivery, a purge or an outcome."""

import itertools
from unittest.mock import DEFAULT, Mock

import pytest

from automation.errors import DependencyUnavailable
from automation.functions.backlog import Backlog
from automation.functions.waiting_outcomes import TenantOutcomes, WaitingOutcomes
from automation.invocations.subscribers import Subscription
from automation.outbox.sinks import EventRejected
from automation.tenants import held_event_search, held_events
from automation.tenants.held_event_expiry import HeldEventExpiry
from tests.automation.tables import cases
from tests.service.clients import Client
from tests.service.messages import binary
from tests.service.test_tenant_management import Platform
from tests.support.tinyserver import Response

PATH = "/functions/acme/app"


@pytest.fixture
async def world(make):
    world = make(Platform, console=True)
    await world.create("acme/app")
    await world.api.put(f"{PATH}/pause")
    await world.settle()
    return world


async def hold(world, count):
    for number in range(count):
        await world.deliver(f"e{number}")


async def test_status_and_console_share_one_bounded_listing(world, monkeypatch):
    monkeypatch.setattr(held_events, "MAX_COUNTED", 3)
    await hold(world, 4)
    world.clock.forward(minutes=3)
    world.objects.keys = keys = Mock(wraps=world.objects.keys)
    assert (await world.api.json(PATH))["status"]["backlog"]["events"] == 3
    assert "Backlog: at least 3 events, oldest 3m" in (await world.api.get(f"/console{PATH}")).text
    assert sum(call.args[0].startswith(held_events.FOLDER) for call in keys.call_args_list) == 1


async def test_purged_events_do_not_run(world, terminal, monkeypatch):
    for module in ("automation.status.backlogs", "kn_lambda.commands.backlog"):
        monkeypatch.setattr(f"{module}.MAX_PURGED_HELD", 2)
    await hold(world, 5)
    world.objects.put(foreign := f"{held_events.FOLDER}acme/app/notes.txt", b"", "text/plain")
    _, out, _ = await (await terminal(world))("backlog", "purge", "acme/app", "--yes")
    await world.api.delete(f"{PATH}/pause")
    await world.settle()
    assert (out, world.starts.sent, foreign in world.list_keys()) == ("5 events deleted\n", [], True)


async def test_release_follows_the_pace_of_the_function(world):
    await hold(world, 50)
    await world.api.delete(f"{PATH}/pause")
    (task := world.automation.suspensions).run_once()
    queued = [Backlog(), Backlog(), Backlog(events=5), Backlog(events=101), Backlog(events=5, full=True)]
    task._read_queued = Mock(side_effect=queued)
    assert [task.run_once() for _ in queued] == [10, 20, 10, 0, 0]


@cases((True,), (False,))
async def test_event_gets_a_final_outcome_before_its_object_expires(has_room, make, other_program):
    counts = {"functions": {}, "above_share": {}, "ample_room": has_room, "lost_outcomes": {}}
    other_program.handler = lambda request: Response(200, counts)
    world = make(Platform, dead_letters_url=other_program.url, settings={"triggers": False})
    await world.create("acme/app")
    await world.put_tenant(suspended=True)
    automation = world.automation
    task = HeldEventExpiry(world.parts, automation.held_events, automation.backlogs.count_dead_letters)
    await world.deliver("old")
    world.clock.forward(days=6, hours=17)
    await world.deliver("recent")
    assert task.run_once() == 0

    world.clock.forward(hours=2)
    world.starts.error = DependencyUnavailable("the Broker is down")
    assert task.run_once() == 0
    world.starts.error = None
    assert [task.run_once(), task.run_once()] == [1, 0]

    (outcome,) = world.starts.sent
    assert (outcome["causationid"], outcome["willreplay"]) == ("old", "false")
    is_stored = any(request.headers.get("ce-id") == "old" for request in other_program.requests)
    assert (is_stored, "eventdiscarded" in outcome) == (has_room, not has_room)
    assert world.automation.held_events.read_backlog(world.function).events == 1


async def test_event_that_may_expire_meanwhile_is_not_released(world):
    held = world.automation.held_events
    await world.deliver("old")
    world.clock.forward(days=6, hours=17, minutes=59)
    await world.deliver("recent")
    assert held.release(world.function, 1) == 1
    world.clock.forward(minutes=2)
    assert held.expire(world.function, 10, lambda: False) == 1
    released, outcome = world.starts.sent
    assert (released["id"], outcome["causationid"]) == ("recent", "old")


@cases((True,), (False,))
async def test_event_that_the_broker_rejects_gets_an_outcome(is_discarded, world):
    await world.deliver("rejected")
    held = world.automation.held_events
    held.dead_letters = Mock(store=Mock(return_value=is_discarded))
    world.starts.send = Mock(wraps=world.starts.send, side_effect=[EventRejected("413"), DEFAULT])
    assert [held.release(world.function, 10) for _ in range(2)] == [1, 0]
    (outcome,) = world.starts.sent
    assert (outcome["causationid"], "eventdiscarded" in outcome) == ("rejected", is_discarded)


async def ask(world, event_id, **filters):
    return await world.api.json("/event-status", event_id=event_id, **filters)


async def read_answers(world, event_id, **filters):
    return [(each["state"], each["note"]) for each in (await ask(world, event_id, **filters))["functions"]]


async def test_event_is_held_with_the_current_reason(world, terminal):
    async def require_reason(reason):
        assert await read_answers(world, "e0") == [("held", reason)]
        listed = (await world.api.json("/functions"))["functions"][0]
        for status in (listed["status"], (await world.api.json(PATH))["status"]):
            assert status["conditions"][0]["title"].lower() == reason

    await hold(world, 1)
    await require_reason("the function is paused")
    row = (await (await terminal(world))("runs", "show", "e0"))[1].splitlines()[1]
    assert (row.split()[:2], "the function is paused" in row) == (["acme/app", "held"], True)
    await world.put_tenant(suspended=True)
    await require_reason("the function is paused, and its tenant is suspended")
    await world.api.delete(f"{PATH}/pause")
    await require_reason("the function's tenant is suspended")
    await world.put_tenant(suspended=False)
    assert await read_answers(world, "e0") == [("held", "it is being released")]
    await world.settle()
    assert await read_answers(world, "e0") == []


async def test_event_is_held_for_a_tenant_without_room_for_outcomes(make):
    world = make(Platform)
    await world.create("acme..qa/app")
    world.automation.subscribers.replace({world.function: Subscription('[{"type": "order.paid"}]')})
    outcomes = {"acme": TenantOutcomes(count=1, size_bytes=100)}
    world.automation.stored_callbacks.waiting = WaitingOutcomes(100, outcomes)
    message = binary("order.paid", {}, id="X/1_a", source="shop", subject="order 7", thirdpartyid="acme..qa")

    assert (await Client(world.app).post_event(message, "/foreign-events")).is_success

    (found,) = (await ask(world, "X/1_a", third_party_id="acme"))["functions"]
    assert (found["state"], found["run_id"], "too many outcomes" in found["note"]) == ("held", None, True)
    assert found["event"] == {"id": "X/1_a", "source": "shop", "type": "order.paid", "subject": "order 7"}
    for filters in ({"stage": "production"}, {"third_party_id": "other"}, {"parser_id": "other"}):
        assert await read_answers(world, "X/1_a", **filters) == []


async def test_structured_invocation_is_found(world):
    await world.post("invoke.async", "acme/app", {"payload": 1}, path="/")
    assert await read_answers(world, "t1") == [("held", "the function is paused")]


async def test_lookup_reads_only_the_matching_event(world):
    await hold(world, 20)
    world.objects.get, world.objects.stream = reads = (
        Mock(wraps=world.objects.get),
        Mock(wraps=world.objects.stream),
    )

    assert [len(await read_answers(world, name)) for name in ("e17", "e20")] == [1, 0]

    keys = [call.args[0] for read in reads for call in read.call_args_list]
    assert 1 <= len(keys := [key for key in keys if key.startswith(held_events.FOLDER)]) <= 2
    assert len(set(keys)) == 1


@cases("timeout", "earlier release")
async def test_lookup_names_the_functions_that_it_could_not_search(cause, world, monkeypatch):
    await hold(world, 1)
    if cause == "timeout":
        readings = itertools.count(step=held_event_search.MAX_SECONDS)
        monkeypatch.setattr(world.automation.deps.system, "monotonic", lambda: next(readings))
    else:
        (key,) = world.automation.held_events.list_keys(world.function)
        earlier_key = key.replace(f"_{held_events.digest_id('e0')}", "")
        world.objects.objects[earlier_key] = world.objects.objects.pop(key)

    status = await ask(world, "e0")

    assert (status["functions"], "unsearched held events of acme/app" in status["notes"][-1]) == ([], True)
    assert world.automation.held_events.release(world.function, 1) == 1
