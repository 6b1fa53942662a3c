"""Changes by others to a function's objects are found, emitted and repaired."""

import copy
import datetime
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from automation.background.drift import MINUTE, Action, DriftChecker, Restorer, taken
from automation.errors import DependencyUnavailable
from automation.events.model import Kind
from automation.functions.plans import Step
from automation.periodic_tasks import Place
from automation.rollout_watcher import FunctionTriggers
from components.settings.drift import DriftSettings
from tests.automation import worlds
from tests.automation.memory import MemoryScanCursor
from tests.automation.tables import cases
from tests.automation.telling import TellingWorld, valid


@pytest.fixture
async def world(make_world):
    await (world := make_world(TellingWorld, kinds=frozenset({Kind.LIFECYCLE}))).deploy()
    return world


def checker(world, *heals, cursor=None):
    settings = replace(world.settings, drift=DriftSettings(checks_per_minute=1, heal=heals))
    parts = world.connect(settings=settings)
    return DriftChecker(parts, cursor or MemoryScanCursor(), world.automation.apply)


def counted(checking):
    return {name: count for name, count in checking.counts().items() if count}


def remove(world, kind):
    del world.cluster.objects[next(key for key in world.cluster.objects if key[0] == kind)]


def told(world):
    """Return the last word of the type, and the data, of each event about drift."""
    world.told()
    events = [(one["type"].rpartition(".")[2], valid(one)) for one in world.broker.events]
    return [(word, data) for word, data in events if word in ("drifted", "restored")]


def away(*_):
    raise DependencyUnavailable("it is away")


async def test_a_function_whose_job_has_expired_is_clean_and_a_deleted_one_is_not_checked(world):
    remove(world, "Job")
    before, checking = world.everything(), checker(world, "all")
    assert (checking.round(), checking.round()) == (0, 0), "the second one is not due"
    assert (counted(checking), world.everything()) == ({"clean": 1}, before)
    await world.send(world.delete())
    (checking := checker(world)).check(world.function)
    assert (checking.round(), counted(checking)) == (0, {})
    with pytest.raises(DependencyUnavailable):
        checker(world, cursor=SimpleNamespace(place=away)).round()


async def test_drift_is_recorded_and_emitted_once_until_others_restore_the_objects(world):
    before, checking = copy.deepcopy(world.cluster.objects), checker(world, "Trigger")
    world.cluster.the("Trigger")["spec"]["broker"] = "another"
    remove(world, "ConfigMap")
    for _ in range(2):
        checking.check(world.function)
        world.clock.forward(minutes=1)
    drift = world.describe()["drift"]
    assert (drift["found_at"], "ConfigMap" in world.cluster.kinds()) == (worlds.NOW.isoformat(), False)
    changes = [f"{one['kind']} {one['change']}" for one in drift["resources"]]
    assert changes == ["ConfigMap gone", "Trigger changed"]
    world.cluster.objects |= before
    checking.check(world.function)
    (_, found), (_, restored) = told(world)
    (changed,) = found["drift"]["resources"][1]["properties"]
    assert (changed["path"], changed["found"]) == ("spec.broker", "another")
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
    assert [data.get("healed") for _, data in told(world)] == [None, True]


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
    assert [word for word, _ in told(world)].count("drifted") == 1


TURNS = st.lists(st.tuples(st.integers(0, 2), st.integers(1, 50)), min_size=1, max_size=60)


@given(st.integers(1, 40), st.integers(1, 90), TURNS)
def test_drift_checks_keep_the_rate_over_all_replicas_and_take_stacks_in_turn(count, per_minute, turns):
    """Replicas take turns at any time; one whose cursor has changed since it was read checks no stack."""
    stacks = [f"fn-{number:03}" for number in range(count)]
    cursor, now, order = MemoryScanCursor(), worlds.NOW, []
    seen = dict.fromkeys(range(3), Place())
    for replica, seconds in turns:
        now += datetime.timedelta(seconds=seconds)
        after, due = taken(seen[replica], lambda last: [one for one in stacks if one > last], per_minute, now)
        assert len(set(due)) == len(due)
        order += due if due and cursor.move(after) else []
        seen[replica] = cursor.place()
    assert len(order) <= per_minute * ((now - worlds.NOW) / MINUTE + 1) + 1
    assert order == [stacks[number % count] for number in range(len(order))]


GONE = Step(op="delete", type="kubernetes:serving.knative.dev/v1:Service", name="s", id="ns/s")


def restorer(applied, *differences, has_image=bool, trigger=None):
    return Restorer(
        lambda function: worlds.running(),
        SimpleNamespace(available=lambda function: frozenset()),
        differences=lambda stack: differences,
        apply=lambda function, heal: applied.append(([one.kind for one in heal.resources], heal.renew)),
        repository=worlds.REPOSITORY,
        look=lambda function: None,
        triggers=FunctionTriggers(trigger and {worlds.FUNCTION.name: trigger}.get),
        has_image=has_image,
        jobs=frozenset,
    )


@cases(
    ([GONE], False, Action.HEAL, [(["Service"], False)]),
    ([], False, Action.NONE, []),
    ([], True, Action.NONE, [([], True)]),
)
def test_a_restoration_puts_back_what_is_gone_and_changes_more_only_to_renew_it(gone, renew, action, heals):
    restoring = restorer(applied := [], *gone)
    assert (restoring.plan(worlds.FUNCTION).action, applied) == (action, [])
    assert (restoring.restore(worlds.FUNCTION, renew=renew).action, applied) == (action, heals)


def test_a_registry_that_is_away_leaves_open_whether_the_image_exists():
    assert restorer([], GONE, has_image=away).plan(worlds.FUNCTION).has_image is None


@cases(
    ({"status": "True"}, 60, Action.NONE, ""),
    ({"status": "Unknown"}, 1, Action.WAIT, "Unknown"),
    ({"status": "False", "message": "no exchange"}, 9, Action.WAIT, "no exchange"),
    ({"status": "False", "message": "no exchange"}, 11, Action.IMPOSSIBLE, "no exchange"),
    (None, 1, Action.WAIT, "no controller"),
    (None, 11, Action.IMPOSSIBLE, "no controller"),
)
def test_a_function_is_back_when_events_reach_it(ready, minutes, action, why):
    since = (datetime.datetime.now(datetime.UTC) - minutes * MINUTE).isoformat()
    conditions = ready and [{"type": "Ready", "lastTransitionTime": since, **ready}]
    status = {"status": {"conditions": conditions}} if ready else {}
    found = restorer([], trigger={"metadata": {"creationTimestamp": since}, **status}).plan(worlds.FUNCTION)
    assert (found.action, why in found.why, "no events reach it" in found.why) == (action, True, bool(why))
