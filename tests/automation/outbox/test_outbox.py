"""Emitted events arrive once each after failures and deaths on the way, and never for failed updates."""

import contextlib
import dataclasses
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import Kind
from automation.outbox import outbox
from automation.outbox.cloudevents import source
from automation.outbox.outbox import BreakerPolicy, CircuitBreaker, EventRejected, GuardedSink, retry_delay
from tests.automation.conftest import CODE
from tests.automation.tables import cases
from tests.automation.telling import TellingWorld
from tests.automation.worlds import approving, dry, with_meta
from tests.waiting import wait_for

FIRST = ["build.started", "function.created", "build.completed", "service.created"]
LAST = ["build.started", "build.cancelled", "function.deleted", "service.deleted"]
LIFE = [f"lifecycle.{type}" for type in FIRST + LAST]
"""Of a function that is built, rolled out, built anew and deleted meanwhile."""


def live(world):
    world.complete(world.start("first"))
    world.put(CODE + b"# newer\n")
    world.start()
    world.do(world.delete())


def settle(world):
    """Let the events arrive that a dead process left behind: time passes, and the sweep finds them."""
    world.clock.forward(minutes=10)
    world.cleanup.round()
    wait_for(lambda: not world.recorded.outbox)


@pytest.fixture
def world(make_world, monkeypatch):
    monkeypatch.setattr(outbox, "FIRST_DELAY_SECONDS", 0.002)
    monkeypatch.setattr(outbox, "CLEANUP_INTERVAL_SECONDS", 0.002)
    return make_world(TellingWorld, kinds=frozenset({Kind.LIFECYCLE, Kind.CALLBACKS}))


def test_events_of_a_functions_life_arrive_in_order_once_and_none_for_a_failed_update(world):
    world.cluster.refuse("create", "Job")
    with pytest.raises(PlatformError):
        world.start()
    world.cluster.refusals.clear()
    live(world)
    assert world.told() == LIFE
    settle(world)
    first, count = world.broker.events[0], len(world.broker.got)
    assert first.items() >= {"specversion": "1.0", "source": "io.knative.lambda/builder/tp1/p1"}.items()
    assert (first["subject"], first["causationid"], first["correlationid"]) == ("tp1/p1", "first", "c-first")
    assert first["time"] == "2026-01-31T12:00:00.000Z"
    assert (first["data"]["namespace"], first["data"]["name"]) == ("tp1", "p1")
    world.told()
    settle(world)
    assert len(world.broker.got) == count, "a settled record is not sent again"


def test_events_that_were_sent_leave_the_record_with_the_next_update(world):
    started = world.start()
    world.outbox.close(10)
    world.complete(started)
    assert [one.type for one in world.recorded.outbox] == [f"io.knative.lambda.{one}" for one in LIFE[2:4]]


def test_answers_do_not_wait_for_a_broker_that_is_down_until_too_many_events_do(world, monkeypatch):
    monkeypatch.setattr(outbox, "MAX_UNSENT", 4)
    world.broker.failing = 1.0
    assert world.roll_out().status == "service_created"
    with pytest.raises(DependencyUnavailable, match="are waiting to be sent to the Broker"):
        world.do(world.delete())
    assert (world.recorded.deleted_at, "Job" in world.cluster.kinds()) == (None, True)
    world.broker.failing = 0.0
    wait_for(lambda: world.broker.types == LIFE[:4])


def test_a_deleted_function_is_not_forgotten_before_its_last_events_are_sent(world):
    world.broker.failing = 1.0
    live(world)
    world.told()
    world.clock.forward(hours=30)
    assert world.cleanup.round() == 0
    world.broker.failing = 0.0
    world.clock.forward(minutes=10)
    wait_for(lambda: world.cleanup.round() == 1)
    assert world.broker.types[-1] == LIFE[-1]


async def test_events_of_the_platform_itself_are_skipped_when_they_return_and_outdate_no_plan(world):
    echo = with_meta(world.build_complete(world.start()), source=source(world.function))
    assert ((await world.send(echo)).status, world.cluster.kinds()) == ("skipped", ["Job"])
    world.put(CODE + b"# newer\n")
    plan = world.do(dry(event := world.build_start()))
    settle(world)
    assert world.do(approving(event, plan)).status == "started"


def test_callbacks_go_to_every_context_id_of_a_build(world):
    started = world.start(context_id="began it")
    world.start(context_id="joined it")
    world.do(dataclasses.replace(world.build_start(context_id="newest"), other_contexts=("overtaken",)))
    world.told()
    assert world.scheduler.got == []
    world.complete(started)
    world.start(context_id="came late")
    world.told()
    heard = sorted((answer["contextId"], answer["succeeded"]) for answer in world.scheduler.got)
    assert heard == [(id, True) for id in ("began it", "came late", "joined it", "newest", "overtaken")]


def test_a_refused_event_and_a_scheduler_that_is_down_delay_no_other_event(world):
    world.broker.refused.add(f"io.knative.lambda.{LIFE[0]}")
    world.scheduler.failing = 1.0
    world.complete(world.start(context_id="ctx-1"))
    wait_for(lambda: world.broker.types == LIFE[1:4])
    assert world.outbox.numbers().counts["lifecycle", "refused"] == 1
    world.scheduler.failing = 0.0
    world.scheduler.wait_for(lambda got: got and got[0]["contextId"] == "ctx-1")


@cases(taken=(True, 1), the_list_is_full=(False, 2))
def test_deliveries_are_scheduled_once_for_updates_in_a_row(is_taken, visits, monkeypatch):
    monkeypatch.setattr(outbox.OutboxSender, "schedule", schedule := Mock(return_value=is_taken))
    box = outbox.Outbox(None, None)
    for _ in range(2):
        box.schedule_recorded("stack", Mock(outbox=("event",)))
    assert [call.args[0] for call in schedule.call_args_list] == ["stack"] * visits


def test_records_are_cleared_of_sent_events_one_after_the_other_with_a_pause(monkeypatch):
    monkeypatch.setattr(outbox.REAL, "monotonic", lambda: 100)
    (box := outbox.Outbox(None, None)).start((settled := []).append)
    assert [box._process(stack) for stack in "abcb"] == [None, pytest.approx(0.2), pytest.approx(0.4), None]
    assert settled == ["a", "b"]


def test_retries_begin_after_a_quarter_of_a_second_and_double_with_each_failure_in_a_row():
    down = DependencyUnavailable("down")
    sender = outbox.OutboxSender("outbox", Mock(side_effect=[down, down, None, down]))
    sender.schedule = Mock()
    for _ in range(4):
        sender._process_stack("stack")
    assert [call.args[1] for call in sender.schedule.call_args_list] == [0.25, 0.5, 0.25]
    assert [retry_delay(failures) for failures in (3, 4, 8, 9, 10, 5000)] == [1, 2, 32, 60, 60, 60]


def test_a_sink_that_fails_repeatedly_is_paused_and_then_tried_once_and_one_that_refuses_is_not():
    sink, clock, away = Mock(), Mock(), DependencyUnavailable("away")
    guarded = GuardedSink(sink, CircuitBreaker(BreakerPolicy(failures=5, open_seconds=60), clock))
    periods = [(0, EventRejected("400"), 8), (0, away, 5), (60, away, 1), (121, None, 8)]
    for seconds, error, tries in periods:
        clock.return_value = seconds
        sink.send = Mock(side_effect=error)
        for _ in range(8):
            with pytest.raises(type(error)) if error else contextlib.nullcontext():
                guarded.send(None)
        assert (sink.send.call_count, guarded.breaker.is_open) == (tries, error is away)
