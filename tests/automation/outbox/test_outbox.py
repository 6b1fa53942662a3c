"""Emitted events arrive once despite failures and crashes, and never for failed updates."""

import contextlib
import dataclasses
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable, PlatformError
from automation.events.outbox_events import Kind
from automation.outbox import outbox
from automation.outbox.cloudevents import source
from automation.outbox.sinks import BreakerPolicy, CircuitBreaker, EventRejected, GuardedSink, retry_delay
from tests.automation.conftest import CODE
from tests.automation.factories import approving, dry, with_meta
from tests.automation.outbox_harness import EmittingWorld
from tests.automation.tables import cases
from tests.support.waiting import eventually

pytestmark = pytest.mark.virtual_clock

FIRST = ["build.started", "function.created", "build.completed", "service.created"]
LAST = ["build.started", "build.cancelled", "function.deleted", "service.deleted"]
LIFECYCLE_TYPES = [f"lifecycle.{type}" for type in FIRST + LAST]
"""The events of a function that is built, rolled out, rebuilt and deleted during the rebuild."""


def run_lifecycle(world):
    world.complete(world.start("first"))
    world.put(CODE + b"# newer\n")
    world.start()
    world.do(world.delete())


def settle(world):
    """Let the events arrive that a dead process left behind: time passes, and the sweep finds them."""
    world.clock.forward(minutes=10)
    world.cleanup.run_once()
    eventually(lambda: not world.recorded.outbox)


@pytest.fixture
def world(make_world):
    return make_world(EmittingWorld, kinds=frozenset({Kind.LIFECYCLE, Kind.CALLBACKS}))


def test_lifecycle_events_arrive_once_in_order(world):
    world.cluster.reject("create", "Job")
    with pytest.raises(PlatformError):
        world.start()
    world.cluster.refusals.clear()
    run_lifecycle(world)
    assert world.flush_events() == LIFECYCLE_TYPES
    settle(world)
    first, count = world.broker.events[0], len(world.broker.got)
    assert first.items() >= {"specversion": "1.0", "source": "io.knative.lambda/builder/tp1/p1"}.items()
    assert (first["subject"], first["causationid"], first["correlationid"]) == ("tp1/p1", "first", "c-first")
    assert first["time"] == "2026-01-31T12:00:00.000Z"
    assert (first["data"]["namespace"], first["data"]["name"]) == ("tp1", "p1")
    world.flush_events()
    settle(world)
    assert len(world.broker.got) == count, "a settled record is not sent again"


def test_next_update_prunes_sent_events(world):
    started = world.start()
    world.outbox.close(10)
    world.complete(started)
    assert [one.type for one in world.recorded.outbox] == [
        f"io.knative.lambda.{one}" for one in LIFECYCLE_TYPES[2:4]
    ]


def test_broker_outage_blocks_only_when_outbox_is_full(world, monkeypatch):
    monkeypatch.setattr(outbox, "MAX_UNSENT", 4)
    world.broker.failing = 1.0
    assert world.roll_out().status == "service_created"
    with pytest.raises(DependencyUnavailable, match="are waiting to be sent to the Broker"):
        world.do(world.delete())
    assert (world.recorded.deleted_at, "Job" in world.cluster.kinds()) == (None, True)
    world.broker.failing = 0.0
    eventually(lambda: world.broker.types == LIFECYCLE_TYPES[:4])


def test_tombstone_stays_until_events_are_sent(world):
    world.broker.failing = 1.0
    run_lifecycle(world)
    world.flush_events()
    world.clock.forward(hours=30)
    assert world.cleanup.run_once() == 0
    world.broker.failing = 0.0
    world.clock.forward(minutes=10)
    eventually(lambda: world.cleanup.run_once() == 1)
    assert world.broker.types[-1] == LIFECYCLE_TYPES[-1]


async def test_own_events_are_skipped(world):
    echo = with_meta(world.build_complete(world.start()), source=source(world.function))
    assert ((await world.send(echo)).status, world.cluster.kinds()) == ("skipped", ["Job"])
    world.put(CODE + b"# newer\n")
    plan = world.do(dry(event := world.build_start()))
    settle(world)
    assert world.do(approving(event, plan)).status == "started"


def test_callbacks_reach_every_context_id(world):
    started = world.start(context_id="began it")
    world.start(context_id="joined it")
    world.do(dataclasses.replace(world.build_start(context_id="newest"), other_contexts=("overtaken",)))
    world.flush_events()
    assert world.scheduler.got == []
    world.complete(started)
    world.start(context_id="came late")
    world.ready()
    world.flush_events()
    callbacks = sorted((callback["contextId"], callback["succeeded"]) for callback in world.scheduler.got)
    assert callbacks == [(id, True) for id in ("began it", "came late", "joined it", "newest", "overtaken")]


def test_failed_deliveries_do_not_block_others(world):
    world.broker.refused.add(f"io.knative.lambda.{LIFECYCLE_TYPES[0]}")
    world.scheduler.failing = 1.0
    world.complete(world.start(context_id="ctx-1"))
    eventually(lambda: world.broker.types == LIFECYCLE_TYPES[1:4])
    world.ready()
    assert world.outbox.stats().counts["lifecycle", "refused"] == 1
    world.scheduler.failing = 0.0
    assert eventually(lambda: world.scheduler.got)[0]["contextId"] == "ctx-1"


@cases(taken=(True, 1), the_list_is_full=(False, 2))
def test_consecutive_updates_schedule_one_delivery(is_taken, visits, monkeypatch):
    monkeypatch.setattr(outbox.OutboxSender, "schedule", schedule := Mock(return_value=is_taken))
    box = outbox.Outbox(None, None)
    for _ in range(2):
        box.schedule_recorded("stack", Mock(outbox=("event",)))
    assert [call.args[0] for call in schedule.call_args_list] == ["stack"] * visits


def test_outbox_cleanup_is_paced():
    (box := outbox.Outbox(None, None)).start((settled := []).append, None)
    assert [box._process(stack) for stack in "abcb"] == [
        None,
        pytest.approx(0.2, 0.01),
        pytest.approx(0.4, 0.01),
        None,
    ]
    assert settled == ["a", "b"]


def test_retries_back_off_exponentially():
    down = DependencyUnavailable("down")
    sender = outbox.OutboxSender("outbox", Mock(side_effect=[down, down, None, down]))
    sender.schedule = Mock()
    for _ in range(4):
        sender._process_stack("stack")
    assert [call.args[1] for call in sender.schedule.call_args_list] == [0.25, 0.5, 0.25]
    assert [retry_delay(failures) for failures in (3, 4, 8, 9, 10, 5000)] == [1, 2, 32, 60, 60, 60]


def test_breaker_opens_on_outage_not_rejection():
    sink, clock, outage = Mock(), Mock(), DependencyUnavailable("away")
    guarded = GuardedSink(sink, CircuitBreaker(BreakerPolicy(failures=5, open_seconds=60), clock))
    periods = [(0, EventRejected("400"), 8), (0, outage, 5), (60, outage, 1), (121, None, 8)]
    for seconds, error, tries in periods:
        clock.return_value = seconds
        sink.send = Mock(side_effect=error)
        for _ in range(8):
            with pytest.raises(type(error)) if error else contextlib.nullcontext():
                guarded.send(None)
        assert (sink.send.call_count, guarded.breaker.is_open) == (tries, error is outage)
