"""Changes by others to a function's objects are found, emitted and repaired."""

import copy
import datetime
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from automation.background.drift import MINUTE, Action, DriftChecker, select_due_stacks
from automation.events.model import Kind
from automation.periodic_tasks import Position
from components.settings.drift import DriftSettings
from tests.automation import worlds
from tests.automation.fakes import away
from tests.automation.memory import MemoryScanCursor
from tests.automation.tables import cases
from tests.automation.telling import TellingWorld, valid


@pytest.fixture
async def world(make_world):
    await (world := make_world(TellingWorld, kinds=frozenset({Kind.LIFECYCLE, Kind.ALERTS}))).deploy()
    return world


def checker(world, *heals):
    settings = replace(world.settings, drift=DriftSettings(checks_per_minute=1, heal=heals))
    parts = world.connect(settings=settings)
    return DriftChecker(parts, MemoryScanCursor(), world.automation.apply)


def counted(checking):
    return {name: count for name, count in checking.counts().items() if count}


def remove(world, kind):
    del world.cluster.objects[next(key for key in world.cluster.objects if key[0] == kind)]


def told(world, *words):
    """Return the data of each event whose type ends with one of these words."""
    world.told()
    return [valid(one) for one in world.broker.events if one["type"].endswith(words)]


async def test_a_function_whose_job_has_expired_is_clean_and_a_deleted_one_is_not_checked(world):
    remove(world, "Job")
    before, checking = world.everything(), checker(world, "all")
    assert (checking.round(), checking.round()) == (0, 0), "the second one is not due"
    assert (counted(checking), world.everything()) == ({"clean": 1}, before)
    await world.send(world.delete())
    (checking := checker(world)).check(world.function)
    assert (checking.round(), counted(checking)) == (0, {})


async def test_drift_is_recorded_and_emitted_when_it_begins_or_grows_until_others_restore_the_objects(world):
    before, checking = copy.deepcopy(world.cluster.objects), checker(world, "Trigger")
    remove(world, "ConfigMap")
    for _ in range(3):
        checking.check(world.function)
        world.cluster.the("Trigger")["spec"]["broker"] = "another"
        world.clock.forward(minutes=1)
    changes = [f"{one['kind']} {one['change']}" for one in world.describe()["drift"]["resources"]]
    assert (changes, "ConfigMap" in world.cluster.kinds()) == (["ConfigMap gone", "Trigger changed"], False)
    assert world.describe()["drift"]["found_at"] == worlds.NOW.isoformat()
    world.cluster.objects |= before
    checking.check(world.function)
    _, grown, restored = told(world, "drifted", "restored")
    (changed,) = grown["drift"]["resources"][1]["properties"]
    assert (changed["path"], changed["found"]) == ("spec.broker", "another")
    warning, _, over = told(world, "warning", "info")
    assert (warning["alertName"], over["severity"]) == ("FunctionDrifted", "info")
    assert (world.describe()["drift"], restored["healed"]) == (None, False)


@cases(["Trigger", "Service"], ["all"])
async def test_drift_of_kinds_in_the_policy_is_repaired_and_emitted_and_no_job_is_made(heals, world):
    world.cluster.the("Trigger")["spec"]["broker"] = "another"
    remove(world, "Service")
    remove(world, "Job")
    checking = checker(world, *heals)
    assert checking.round() == 1
    assert world.cluster.kinds() == ["ConfigMap", "Service", "ServiceAccount", "Trigger"]
    assert world.cluster.the("Trigger")["spec"]["broker"] == world.settings.broker_name
    checking.check(world.function)
    assert counted(checking) == {"drifted": 1, "healed": 1, "clean": 1}
    assert (world.recorded.drift, world.recorded.healed_at) == (None, world.clock.now)
    assert [data.get("healed") for data in told(world, "drifted", "restored")] == [None, True]


async def test_drift_that_cannot_be_repaired_is_counted_and_tried_at_the_next_turn(world):
    remove(world, "Trigger")
    world.cluster.refuse("create", "Trigger")
    checking = checker(world, "all")
    assert (checking.round(), checking.counts()["failed"], bool(world.recorded.drift)) == (0, 1, True)
    world.cluster.refusals.clear()
    world.clock.forward(minutes=1)
    assert (checking.round(), checking.counts()["healed"], "Trigger" in world.cluster.kinds()) == (1, 1, True)


async def test_drift_found_during_an_update_is_ignored(world):
    """The check compares objects with a state that is no longer the function's."""
    remove(world, "Trigger")
    drift, update = world.engine.drift, world.build_start(force=True)
    world.engine.drift = lambda stack: (drift(stack), world.automation.carry_out(update))[0]
    checker(world).check(world.function)
    assert world.recorded.drift is None


async def test_drift_found_by_two_replicas_is_emitted_once(world):
    remove(world, "Trigger")
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda _: checker(world, "all").check(world.function), range(2)))
    assert "Trigger" in world.cluster.kinds()
    assert len(told(world, "drifted")) == 1


def test_drift_checks_keep_their_rate_and_take_stacks_in_turn():
    place, checked = Position(), []
    for seconds in (0, 29, 30, 60, 3600):
        place, due = select_due_stacks(
            place, lambda last: [one for one in "abcde" if one > last], 2, worlds.at(seconds)
        )
        checked.append("".join(due))
    assert checked == ["ab", "", "c", "d", "ea"], "after a pause, those of one minute"


async def test_a_restoration_applies_newer_settings_only_to_renew_and_needs_no_registry(world):
    world.ready()
    world.destination.has = away
    world.reconfigure(broker_name="newer")
    for renew in (False, True):
        found = await world.automation.restore(world.function, worlds.meta(), renew=renew)
        assert (found.action, found.has_image) == (Action.NONE, None)
        assert (world.cluster.the("Trigger")["spec"]["broker"] == "newer") == renew


@cases(
    ({"status": "True"}, 60, Action.NONE, ""),
    ({"status": "Unknown"}, 1, Action.WAIT, "Unknown"),
    ({"status": "False", "message": "no exchange"}, 9, Action.WAIT, "no exchange"),
    ({"status": "False", "message": "no exchange"}, 11, Action.IMPOSSIBLE, "no exchange"),
    (None, 1, Action.WAIT, "no controller"),
    (None, 11, Action.IMPOSSIBLE, "no controller"),
)
async def test_a_function_is_back_when_events_reach_it(ready, minutes, action, why, world):
    since = (datetime.datetime.now(datetime.UTC) - minutes * MINUTE).isoformat()
    conditions = ready and [{"type": "Ready", "lastTransitionTime": since, **ready}]
    status = {"status": {"conditions": conditions}} if ready else {}
    world.services.trigger = lambda name: {"metadata": {"creationTimestamp": since}, **status}
    world.restart()
    world.ready()
    found = await world.automation.plan_restoration(world.function)
    assert (found.action, why in found.why, "receives no events" in found.why) == (action, True, bool(why))
