"""Emitted events arrive once each after failures and deaths on the way, and never for failed updates."""

import contextlib
import dataclasses
import functools
import itertools
import threading
from unittest.mock import Mock

import pytest

from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import Kind
from automation.outbox import outbox
from automation.outbox.cloudevents import source
from automation.outbox.outbox import Breaker, BreakerPolicy, EventRefused, GuardedSink, retry_delay
from tests.automation.conftest import CODE
from tests.automation.fakes import Killed
from tests.automation.tables import cases
from tests.automation.telling import TellingWorld
from tests.automation.worlds import approving, dry, with_meta
from tests.waiting import wait_for

FIRST = ["build.started", "function.created", "build.completed", "service.created"]
LAST = ["build.started", "build.cancelled", "function.deleted", "service.deleted"]
LIFE = [f"lifecycle.{type}" for type in FIRST + LAST]
"""Of a function that is built, rolled out, built anew and deleted meanwhile."""


class World(TellingWorld):
    """A function whose events reach a broker and a scheduler of the tests' own."""

    def __init__(self, folder):
        super().__init__(folder, frozenset({Kind.LIFECYCLE, Kind.CALLBACKS}))
        self.put()

    def handle(self, event):
        """Deliver as a broker does: again, to a process that was started again, until there is an answer."""
        try:
            return self.automation.carry_out(event)
        except Killed:
            self.revive()
            return self.automation.carry_out(event)

    def roll_out(self, **fields):
        return self.handle(self.build_complete(self.handle(self.build_start("e1", **fields)), "e2"))

    def live(self):
        self.roll_out()
        self.put(CODE + b"# newer\n")
        self.handle(self.build_start("e3"))
        self.handle(self.delete("e4"))

    def settle(self):
        """Let the events arrive that a dead process left behind: time passes, and the sweep finds them."""
        self.clock.forward(minutes=10)
        self.cleanup.round()
        wait_for(lambda: not self.recorded.outbox)

    def steps(self):
        """Return what a process does to the world, by owner and name."""
        store = [(self.store, name) for name in ("read", "put_context", "remove_context", "remove_contexts")]
        return [(self.engine, "outputs"), (self.engine, "up"), (self.broker, "send"), *store]

    def end_at(self, last):
        """End the process at the n-th of the moments before and after its steps."""
        moments, self.is_dead = itertools.count(1), False

        def moment():
            if next(moments) == last:
                self.is_dead = True
            if self.is_dead:  # senders get a usual error, so that they end silently
                raise DependencyUnavailable("dead") if "outbox" in threading.current_thread().name else Killed

        def step(do, *given, **more):
            moment()
            result = do(*given, **more)
            moment()
            return result

        for owner, name in self.steps():
            setattr(owner, name, functools.partial(step, getattr(owner, name)))

    def revive(self):
        for owner, name in self.steps()[2:]:
            vars(owner).pop(name, None)
        self.restart()


@pytest.fixture
async def world(tmp_path, monkeypatch):
    monkeypatch.setattr(outbox, "FIRST_DELAY_SECONDS", 0.002)
    monkeypatch.setattr(outbox, "PACE_SECONDS", 0.002)
    yield (world := World(tmp_path))
    await world.automation.close(10)


def test_events_of_a_functions_life_arrive_in_order_once_with_source_subject_and_cause(world):
    world.live()
    assert world.told() == LIFE
    world.settle()
    first, count = world.broker.events[0], len(world.broker.got)
    assert first.items() >= {"specversion": "1.0", "source": "io.knative.lambda/builder/tp1/p1"}.items()
    assert (first["subject"], first["causationid"], first["correlationid"]) == ("tp1/p1", "e1", "c-e1")
    assert first["time"] == "2026-01-31T12:00:00.000Z"
    assert (first["data"]["namespace"], first["data"]["name"]) == ("tp1", "p1")
    world.told()
    world.settle()
    assert len(world.broker.got) == count, "a settled record is not sent again"


def test_events_are_not_sent_for_a_failed_update(world):
    world.cluster.refuse("create", "Job")
    with pytest.raises(PlatformError):
        world.handle(world.build_start())
    assert world.told() == []


def test_events_that_were_sent_leave_the_record_with_the_next_update(world):
    started = world.handle(world.build_start())
    world.outbox.close(10)
    world.handle(world.build_complete(started))
    first, second = world.broker.got
    assert not {first["id"], second["id"]} & {one.id for one in world.recorded.outbox}
    assert first["data"]["jobName"] == started.fields["job_name"]


def test_answers_do_not_wait_for_a_broker_that_is_down_until_too_many_events_do(world, monkeypatch):
    monkeypatch.setattr(outbox, "LONGEST", 4)
    world.broker.failing = 1.0
    assert world.roll_out().status == "service_created"
    with pytest.raises(DependencyUnavailable, match="wait for the broker"):
        world.handle(world.delete("e3"))
    assert (world.recorded.deleted_at, "Job" in world.cluster.kinds()) == (None, True)
    world.broker.failing = 0.0
    wait_for(lambda: world.broker.types == LIFE[:4])


def test_a_broker_that_fails_a_third_of_all_calls_gets_all_events(world):
    world.broker.failing = 0.3
    world.live()
    world.told()
    world.settle()
    assert sorted(world.broker.types) == sorted(LIFE)


def test_a_deleted_function_is_not_forgotten_before_its_last_events_are_sent(world):
    world.broker.failing = 1.0
    world.live()
    world.told()
    world.clock.forward(hours=30)
    assert world.cleanup.round() == 0
    world.broker.failing = 0.0
    world.clock.forward(minutes=10)
    wait_for(lambda: world.cleanup.round() == 1)
    assert world.broker.types[-1] == LIFE[-1]


def test_a_process_killed_before_or_after_any_step_emits_the_same_events_in_the_end(tmp_path):
    outcomes = []
    for last in itertools.count(1):
        (world := World(tmp_path / str(last))).end_at(last)
        world.live()
        world.outbox.close(10)
        world.revive()
        world.settle()
        world.outbox.close(10)
        outcomes.append({(event["id"], event["type"]) for event in world.broker.events})
        if not world.is_dead:
            break
    assert (last > 40, outcomes) == (True, [outcomes[-1]] * last)


async def test_events_of_the_platform_itself_are_skipped_when_they_return_and_outdate_no_plan(world):
    echo = with_meta(world.build_complete(world.handle(world.build_start())), source=source(world.function))
    assert ((await world.send(echo)).status, world.cluster.kinds()) == ("skipped", ["Job"])
    world.put(CODE + b"# newer\n")
    plan = world.handle(dry(event := world.build_start()))
    world.settle()
    assert world.handle(approving(event, plan)).status == "started"


def test_callbacks_go_to_every_context_id_of_a_build(world):
    started = world.handle(world.build_start(context_id="began it"))
    world.handle(world.build_start(context_id="joined it"))
    world.handle(dataclasses.replace(world.build_start(context_id="newest"), other_contexts=("overtaken",)))
    world.told()
    assert world.scheduler.got == []
    world.handle(world.build_complete(started))
    world.handle(world.build_start(context_id="came late"))
    world.told()
    heard = sorted((answer["contextId"], answer["succeeded"]) for answer in world.scheduler.got)
    assert heard == [(id, True) for id in ("began it", "came late", "joined it", "newest", "overtaken")]


def test_a_refused_event_and_a_scheduler_that_is_down_delay_no_other_event(world):
    world.broker.refused.add(f"io.knative.lambda.{LIFE[0]}")
    world.scheduler.failing = 1.0
    world.roll_out(context_id="ctx-1")
    wait_for(lambda: world.broker.types == LIFE[1:4])
    assert world.outbox.numbers().counts["lifecycle", "refused"] == 1
    world.scheduler.failing = 0.0
    world.scheduler.wait_for(lambda got: got and got[0]["contextId"] == "ctx-1")


@cases(taken=(True, 1), the_list_is_full=(False, 2))
def test_deliveries_are_scheduled_once_for_updates_in_a_row(is_taken, visits, monkeypatch):
    monkeypatch.setattr(outbox.OutboxSender, "schedule", schedule := Mock(return_value=is_taken))
    box = outbox.Outbox(None, None)
    for _ in range(2):
        box.recorded("stack", Mock(outbox=("event",)))
    assert [call.args[0] for call in schedule.call_args_list] == ["stack"] * visits


def test_records_are_cleared_of_sent_events_one_after_the_other_with_a_pause(monkeypatch):
    monkeypatch.setattr(outbox, "time", Mock(monotonic=lambda: 100))
    (box := outbox.Outbox(None, None)).start((settled := []).append)
    assert [box._attend(stack) for stack in "abcb"] == [None, pytest.approx(0.2), pytest.approx(0.4), None]
    assert settled == ["a", "b"]


def test_retries_begin_after_a_quarter_of_a_second_and_double_with_each_failure_in_a_row():
    down = DependencyUnavailable("down")
    sender = outbox.OutboxSender("outbox", Mock(side_effect=[down, down, None, down]))
    sender.schedule = Mock()
    for _ in range(4):
        sender._attend_to("stack")
    assert [call.args[1] for call in sender.schedule.call_args_list] == [0.25, 0.5, 0.25]
    assert [retry_delay(failures) for failures in (3, 4, 8, 9, 10, 5000)] == [1, 2, 32, 60, 60, 60]


def test_a_sink_that_fails_repeatedly_is_paused_and_then_tried_once_and_one_that_refuses_is_not():
    sink, clock, away = Mock(), Mock(), DependencyUnavailable("away")
    guarded = GuardedSink(sink, Breaker(BreakerPolicy(failures=5, open_seconds=60), clock))
    periods = [(0, EventRefused("400"), 8), (0, away, 5), (60, away, 1), (121, None, 8)]
    for seconds, error, tries in periods:
        clock.return_value = seconds
        sink.send = Mock(side_effect=error)
        for _ in range(8):
            with pytest.raises(type(error)) if error else contextlib.nullcontext():
                guarded.send(None)
        assert (sink.send.call_count, guarded.breaker.is_open) == (tries, error is away)
