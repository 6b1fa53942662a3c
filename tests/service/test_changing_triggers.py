"""A start event whose copy is delayed, while its function's Trigger is created or deleted."""

import asyncio
import datetime
import threading
import time
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable
from automation.functions.backlog import Backlog
from automation.invocations.function_triggers import TRIGGER_CACHE_SECONDS, FunctionTriggers
from automation.invocations.trigger_changes import (
    MAX_PROBE_SECONDS,
    OVERTAKING_SECONDS,
    RETRY_SECONDS,
    TriggerChanges,
)
from automation.invocations.trigger_lifecycle import MAX_DRAIN_SECONDS, TriggerLifecycle
from components.manifests.function import START_EVENT
from components.naming.event_paths import CUSTOM_EVENTS_PATH
from kn_common.system import REAL
from tests.automation.factories import FUNCTION
from tests.automation.fakes import Broker
from tests.automation.tables import cases
from tests.service.clients import Client
from tests.service.messages import binary
from tests.support.waiting import eventually_async


class Cluster:
    """Has one Trigger, which was bound at a time."""

    def __init__(self, bound_at, uid="first"):
        conditions = [
            {"type": name, "status": "True", "lastTransitionTime": bound_at.isoformat()}
            for name in ("Ready", "SubscriptionReady")
        ]
        labels = dict(pair.split("=") for pair in f"parser-id=p1,{FUNCTION.selector}".split(","))
        metadata = {"uid": uid, "labels": labels, "annotations": {}}
        self.found = {"metadata": metadata, "status": {"conditions": conditions}}

    def trigger(self, name):
        return self.found

    def annotate_trigger(self, name, annotations):
        self.found["metadata"]["annotations"] |= annotations
        return True


def start_replica(cluster, broker=None, requested_at=None):
    state = Mock(build=requested_at and Mock(requested_at=requested_at), deployment=None)
    changes = TriggerChanges(cluster, broker or Broker(), lambda _: state, REAL)
    return FunctionTriggers(cluster.trigger, changes=changes)


def find_loss(replica, *, was_checked=False):
    return replica.find_loss(FUNCTION, time.time(), was_checked=was_checked)


@pytest.mark.virtual_clock
def test_copies_are_in_doubt_until_the_probe_has_passed_them():
    cluster, broker = Cluster(REAL.now()), Broker()
    watching, other = start_replica(cluster, broker), start_replica(cluster)
    assert "is being tested" in watching.check_delivery(FUNCTION).why

    time.sleep(MAX_PROBE_SECONDS + 1)  # The queue of copies is slow, which holds up no deployment.
    assert not watching.check_delivery(FUNCTION)
    assert "was being created" in find_loss(watching)
    assert not find_loss(watching, was_checked=True)

    ahead_of_probe = time.time()
    other.changes.receive_probe(broker.sent[0], time.time())
    time.sleep(0.2)
    assert watching.find_loss(FUNCTION, ahead_of_probe, was_checked=False)
    assert (find_loss(watching), find_loss(other)) == ("", "")


@pytest.mark.virtual_clock
@cases(crash_during_the_deployment=(True,), deployment_after_the_start=(False,))
def test_copy_that_is_retried_after_a_crash_is_in_doubt(has_crashed):
    requested_at = REAL.now() + datetime.timedelta(seconds=-5 if has_crashed else 1)
    replica = start_replica(Cluster(REAL.now()), broker := Broker(), requested_at)
    time.sleep(2)
    replica.check_delivery(FUNCTION)
    replica.changes.receive_probe(broker.sent[0], time.time())

    time.sleep(RETRY_SECONDS - 5)
    assert bool(find_loss(replica)) == has_crashed
    time.sleep(5)
    assert not find_loss(replica)


@pytest.mark.virtual_clock
def test_probe_of_an_earlier_trigger_proves_nothing():
    start_replica(Cluster(REAL.now()), broker := Broker()).check_delivery(FUNCTION)
    replica = start_replica(Cluster(REAL.now(), uid="second"))
    replica.changes.receive_probe(broker.sent[0], time.time())
    time.sleep(1)
    assert find_loss(replica)


@pytest.mark.virtual_clock
def test_trigger_of_an_earlier_release_needs_no_probe():
    replica = start_replica(Cluster(REAL.now()), broker := Broker())
    time.sleep(3601)
    assert (find_loss(replica), broker.sent) == ("", [])


@pytest.mark.virtual_clock
@cases(
    (True, 0, TRIGGER_CACHE_SECONDS),
    (True, 5, MAX_DRAIN_SECONDS),
    (False, 0, 0),
)
def test_deletion_waits_for_the_replicas_and_the_queue(has_other_replicas, queued, seconds):
    cluster = Cluster(REAL.now())
    time.sleep(3601)
    deleting, other = start_replica(cluster), start_replica(cluster)
    assert not find_loss(other)
    lifecycle = TriggerLifecycle(
        deleting, lambda _: Backlog(events=queued), REAL, has_other_replicas=has_other_replicas
    )

    began_at = time.monotonic()
    lifecycle.before(Mock(function=FUNCTION, suspended=False), Mock(is_gone=True))

    assert time.monotonic() - began_at == pytest.approx(seconds, abs=0.1)
    assert "was being deleted" in find_loss(other if has_other_replicas else deleting, was_checked=True)
    time.sleep(61)  # The deletion has failed.
    assert not find_loss(deleting)


@pytest.fixture
async def world(make):
    """Its function's Trigger has just been bound."""
    world = make(parts={"dead_letters": Mock()})
    await world.deploy()
    world.bound, triggers = Cluster(REAL.now()), world.parts.triggers
    triggers._find_trigger, triggers.changes._services = world.bound.trigger, world.bound
    triggers._ready_at.clear()
    return world


async def deliver_copy(world):
    start = binary(START_EVENT, {}, id="early", source="network.notifi.tp1", subject="p1")
    return (await Client(world.app).post_event(start, CUSTOM_EVENTS_PATH)).status_code


async def deliver_probe(world):
    probe = {name: value for name, value in world.starts.sent[0].items() if name != "data"}
    await Client(world.app).post_event(binary(probe.pop("type"), {}, **probe), CUSTOM_EVENTS_PATH)


@cases((False,), (True,))
async def test_late_copy_becomes_a_dead_letter(was_retried, world):
    sink = world.parts.dead_letters
    sink.store.side_effect = [DependencyUnavailable("the sink is down")] * was_retried + [None]
    assert await deliver_copy(world) == (503 if was_retried else 202)
    await deliver_probe(world)

    assert sink.store.call_args.args[0]["ce-id"] == "early"
    assert bool(world.bound.found["metadata"]["annotations"]) != was_retried


async def test_probe_waits_for_a_copy_that_is_being_stored(world):
    sink, is_released = world.parts.dead_letters, threading.Event()
    sink.store.side_effect = lambda *_: is_released.wait(10)
    copy = asyncio.create_task(deliver_copy(world))
    await eventually_async(lambda: sink.store.called)

    probe = asyncio.create_task(deliver_probe(world))
    await asyncio.wait([probe], timeout=3 * OVERTAKING_SECONDS)
    early = dict(world.bound.found["metadata"]["annotations"])
    is_released.set()
    await asyncio.gather(copy, probe)

    assert (bool(early), bool(world.bound.found["metadata"]["annotations"])) == (False, True)
