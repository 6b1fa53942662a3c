"""Drift in a function's objects is detected, reported and repaired."""

import copy
import datetime
from concurrent.futures import ThreadPoolExecutor

import pytest

from automation.events.outbox_events import Kind
from automation.periodic.task_leases import Position
from automation.repair.drift_checker import MINUTE, DriftChecker, select_due_stacks
from automation.repair.restoration import Action
from components.settings.drift import DriftSettings
from kn_common.system import REAL
from tests.automation import factories
from tests.automation.conftest import each_engine
from tests.automation.fakes import raise_unavailable
from tests.automation.memory_stores import MemoryScanCursor
from tests.automation.outbox_harness import EmittingWorld, validated_data
from tests.automation.tables import cases


@pytest.fixture
async def world(make_world):
    await (world := make_world(EmittingWorld, kinds=frozenset({Kind.LIFECYCLE, Kind.ALERTS}))).deploy()
    return world


def checker(world, *heals):
    return DriftChecker(
        settings=DriftSettings(checks_per_minute=1, heal=heals),
        stacks=world.engine,
        list_stacks=world.parts.function_list.list_recent,
        clock=world.clock,
        system=REAL,
        cursor=MemoryScanCursor(),
        apply=world.automation.updates.process_observation,
    )


def nonzero_counts(checking):
    return {name: count for name, count in checking.counts().items() if count}


def remove(world, kind):
    del world.cluster.objects[next(key for key in world.cluster.objects if key[0] == kind)]


def emitted(world, *words):
    """Return the data of each event whose type ends with one of these words."""
    world.flush_events()
    return [validated_data(event) for event in world.broker.events if event["type"].endswith(words)]


@each_engine
async def test_ignores_expired_job_and_deleted_function(world):
    remove(world, "Job")
    before, checking = world.snapshot_all(), checker(world, "all")
    assert (checking.run_once(), checking.run_once()) == (0, 0), "the second one is not due"
    assert (nonzero_counts(checking), world.snapshot_all()) == ({"clean": 1}, before)
    await world.send(world.delete())
    (checking := checker(world)).check(world.function)
    assert (checking.run_once(), nonzero_counts(checking)) == (0, {})


@each_engine
async def test_drift_is_reported_until_restored(world):
    before, checking = copy.deepcopy(world.cluster.objects), checker(world, "Trigger")
    remove(world, "ConfigMap")
    for _ in range(3):
        checking.check(world.function)
        world.cluster.the("Trigger")["spec"]["broker"] = "another"
        world.clock.forward(minutes=1)
    changes = [
        f"{resource['kind']} {resource['change']}" for resource in world.describe()["drift"]["resources"]
    ]
    assert (changes, "ConfigMap" in world.cluster.kinds()) == (["ConfigMap gone", "Trigger changed"], False)
    assert world.describe()["drift"]["found_at"] == factories.NOW.isoformat()
    world.cluster.objects |= before
    checking.check(world.function)
    assert nonzero_counts(checking) == {"drifted": 3, "clean": 1}
    _, grown, restored = emitted(world, "drifted", "restored")
    (changed,) = grown["drift"]["resources"][1]["properties"]
    assert (changed["path"], changed["found"]) == ("spec.broker", "another")
    warning, _, over = emitted(world, "warning", "info")
    assert (warning["alertName"], over["severity"]) == ("FunctionDrifted", "info")
    assert (world.describe()["drift"], restored["healed"]) == (None, False)


@cases(["Trigger", "Service"], ["all"])
@each_engine
async def test_repairs_drift_of_configured_kinds(heals, world):
    world.cluster.the("Trigger")["spec"]["broker"] = "another"
    remove(world, "Service")
    remove(world, "Job")
    checking = checker(world, *heals)
    assert checking.run_once() == 1
    assert world.cluster.kinds() == ["ConfigMap", "Service", "ServiceAccount", "Trigger"]
    assert world.cluster.the("Trigger")["spec"]["broker"] == world.settings.broker_name
    checking.check(world.function)
    assert nonzero_counts(checking) == {"drifted": 1, "healed": 1, "clean": 1}
    assert (world.recorded.drift, world.recorded.healed_at) == (None, world.clock.now)
    assert [data.get("healed") for data in emitted(world, "drifted", "restored")] == [None, True]


@each_engine
async def test_failed_repair_is_counted_and_retried(world):
    remove(world, "Trigger")
    world.cluster.reject("create", "Trigger")
    checking = checker(world, "all")
    assert (checking.run_once(), checking.counts()["failed"], bool(world.recorded.drift)) == (0, 1, True)
    world.cluster.refusals.clear()
    world.clock.forward(minutes=1)
    assert (checking.run_once(), checking.counts()["healed"], "Trigger" in world.cluster.kinds()) == (
        1,
        1,
        True,
    )


@each_engine
async def test_drift_found_during_an_update_is_ignored(world):
    """The check compares objects with a state that is no longer the function's."""
    remove(world, "Trigger")
    drift, update = world.engine.drift, world.build_start(force=True)
    world.engine.drift = lambda *arguments: (
        drift(*arguments),
        world.automation.updates.process_event(update),
    )[0]
    checking = checker(world, "all")
    assert (checking.run_once(), nonzero_counts(checking), world.recorded.drift) == (0, {}, None)


@each_engine
async def test_two_replicas_emit_drift_once(world):
    remove(world, "Trigger")
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda _: checker(world, "all").check(world.function), range(2)))
    assert "Trigger" in world.cluster.kinds()
    assert len(emitted(world, "drifted")) == 1


def test_checks_are_rate_limited_round_robin():
    cursor, checked = Position(), []
    for seconds in (0, 29, 30, 60, 3600):
        cursor, due = select_due_stacks(
            cursor, lambda last: [name for name in "abcde" if name > last], 2, factories.at(seconds)
        )
        checked.append("".join(due))
    assert checked == ["ab", "", "c", "d", "ea"], "after a pause, those of one minute"


@each_engine
async def test_restore_applies_new_settings_only_on_renew(world):
    world.ready()
    world.destination.has_image = raise_unavailable
    world.reconfigure(broker_name="newer")
    for renew in (False, True):
        restoration = await world.automation.restore(world.function, factories.meta(), renew=renew)
        assert (restoration.action, restoration.has_image) == (Action.NONE, None)
        assert (world.cluster.the("Trigger")["spec"]["broker"] == "newer") == renew


@cases(
    ({"status": "True"}, 60, Action.NONE, ""),
    ({"status": "Unknown"}, 1, Action.WAIT, "Unknown"),
    ({"status": "False", "message": "no exchange"}, 9, Action.WAIT, "no exchange"),
    ({"status": "False", "message": "no exchange"}, 11, Action.IMPOSSIBLE, "no exchange"),
    (None, 1, Action.WAIT, "no controller"),
    (None, 11, Action.IMPOSSIBLE, "no controller"),
)
async def test_restore_waits_for_trigger(ready, minutes, action, why, world):
    since = (datetime.datetime.now(datetime.UTC) - minutes * MINUTE).isoformat()
    conditions = ready and [{"type": "Ready", "lastTransitionTime": since, **ready}]
    status = {"status": {"conditions": conditions}} if ready else {}
    world.services.trigger = lambda name: {"metadata": {"creationTimestamp": since}, **status}
    world.restart()
    world.ready()
    restoration = world.automation.restorer.plan(world.function)
    assert (restoration.action, why in restoration.why, "receives no events" in restoration.why) == (
        action,
        True,
        bool(why),
    )
