"""The build queue: admission by any replica, limits, cancellation and cleanup."""

from itertools import chain, repeat
from unittest.mock import DEFAULT, Mock

import pytest

from automation.builds.build_starts import BuildStarter
from automation.builds.queue import CACHE_TTL, RESERVATION_TTL
from automation.errors import DeployFailed, Saturated, StackBusy
from automation.events.model import FunctionId
from automation.ports import Admissions, Reservation
from components.settings.builds import BuildSettings
from tests.automation.conftest import CODE, World
from tests.automation.factories import dry
from tests.automation.fakes import raise_unavailable
from tests.automation.tables import cases, expect_error

OTHER = FunctionId("tp2", "p1")


@pytest.fixture
def world(make_world):
    """Every build is queued first. Two may run at once, one per tenant."""
    return make_world(build_limit=2, third_party_build_limit=1, waiting_build_limit=4)


@pytest.fixture
def one_slot(make_world):
    """One build may run, and does so at once."""
    return make_world(slots=True, build_limit=1)


def start(world, *functions, id=None):
    """Request builds of functions, ten seconds apart; return the last reply."""
    for function in (FunctionId(*name.split("/")) for name in functions):
        world.put(parser=function.parser_id)
        world.clock.forward(seconds=10)
        reply = world.start(id, function=function)
    return reply


def running(world):
    """Return the functions whose Jobs may run."""
    jobs = [job for job in world.observer.jobs() if not job["spec"]["suspend"]]
    return sorted(str(FunctionId.from_labels(job)) for job in jobs)


def test_queued_build_deadline_starts_on_admission(world):
    start(world, "tp1/p1")
    world.clock.forward(days=3)
    assert world.cleanup.run_once() == 0
    build = world.latest_build()
    assert (build.status, build.lost_at, build.started_at, running(world)) == ("queued", None, None, [])
    newer = world.replica(build=BuildSettings(executor_image="registry.test/kaniko:newer"))
    assert (newer.build_starter.run_once(), newer.build_starter.run_once()) == (1, 0)
    build, pod = world.latest_build(), world.cluster.the("Job")["spec"]["template"]["spec"]
    assert (build.status, build.started_at, running(world)) == ("running", world.clock.now, ["tp1/p1"])
    assert (build.lost_at - build.started_at).total_seconds() == 1800 + 300
    assert [verb for verb, _ in world.cluster.writes_to("Job")] == ["create", "update"]
    assert pod["containers"][0]["image"] == "registry.test/kaniko:1"


async def test_queue_reports_position_and_rejects_when_full(world):
    first = start(world, "tp1/p1")
    world.build_starter.run_once()
    third = start(world, "tp1/p2", "tp1/p3")
    world.clock.forward(seconds=10)
    build = world.describe(FunctionId("tp1", "p3"))["build"]
    assert (first.status, third.status, build["status"]) == ("started", "queued", "queued")
    assert build["job_name"] == third.fields["job_name"]
    assert build["queue"] == {"position": 2, "waiting": 2, "running": 1, "limit": 2}
    with expect_error("of tenant tp1: 2 (limit 2)", Saturated) as error:
        start(world, "tp1/p9", id="again")
    assert error.value.retry_after
    assert not world.describe(FunctionId("tp1", "p9"))
    await world.send(world.build_failed(first))
    assert (world.build_starter.run_once(), running(world)) == (1, ["tp1/p2"])
    assert start(world, "tp1/p9", id="again").status == "queued"


def test_unschedulable_builds_block_admission(world):
    start(world, "tp1/p1")
    world.build_starter.run_once()
    start(world, "tp2/p1")
    world.observer.full = True
    assert (world.build_starter.run_once(), bool(world.build_starter.next_interval())) == (0, True)
    world.observer.full = False
    assert world.build_starter.run_once() == 1


@cases(World.cancel, World.delete)
def test_queued_build_is_superseded_and_cleaned_up(end, world):
    first = start(world, "tp1/p1")
    world.reconfigure(waiting_build_limit=1)  # now the queue is full
    since = world.latest_build().queued_at
    world.clock.forward(seconds=60)
    world.put(CODE + b"# newer")
    world.start()
    assert world.latest_build().queued_at == since
    assert len(world.observer.jobs()) == len(world.contexts()) == 1
    world.do(end(world))
    assert not world.automation.updates.admit_build(world.function, first.fields["job_name"])
    assert (world.observer.jobs(), world.contexts(), world.build_starter.run_once()) == ([], [], 0)


def test_queued_build_without_job_is_lost(world):
    start(world, "tp1/p1")
    world.cluster.objects.clear()
    world.clock.forward(minutes=16)
    assert (world.cleanup.run_once(), len(world.observer.reports)) == (1, 1)
    assert (world.latest_build().status, world.latest_build().reason) == ("failed", "lost")


def test_admissions_of_killed_replica_count(world):
    last = start(world, "tp1/p1", "tp2/p1", "tp3/p1")
    world.observer.record_admissions(Admissions(frozenset({last.fields["job_name"]})))
    assert (world.build_starter.run_once(), running(world)) == (2, ["tp1/p1", "tp3/p1"])
    assert world.replica(build_limit=0, third_party_build_limit=0).build_starter.run_once() == 1


@cases("jobs", "admissions")
def test_limit_holds_when_replicas_race(what, world):
    def read_then_race():
        seen = original()
        setattr(world.observer, what, original)
        for third_party in ("tp3", "tp4"):
            world.start(function=FunctionId(third_party, "p1"), priority="high")
        world.replica().build_starter.run_once()
        return seen

    start(world, "tp1/p1", "tp2/p1")
    original = getattr(world.observer, what)
    setattr(world.observer, what, read_then_race)
    world.build_starter.run_once()
    assert running(world) == ["tp3/p1", "tp4/p1"]


def test_recovers_job_started_by_killed_replica(world):
    world.observer.record_admissions(Admissions(frozenset({start(world, "tp1/p1").fields["job_name"]})))
    world.cluster.the("Job")["spec"]["suspend"] = False
    BuildStarter(world.observer, world.parts.build_queue, raise_unavailable, world.clock).run_once()
    world.build_starter.run_once()
    assert (world.latest_build().status, world.observer.given.jobs) == ("running", frozenset())


def test_orphan_job_does_not_block_queue(world):
    """A process that died between making a Job and recording it leaves such a Job."""
    start(world, "tp1/p1")
    job, old = world.cluster.the("Job"), {"build.notifi.network/queued-at": "2020-01-01T00:00:00+00:00"}
    stray = job | {"metadata": job["metadata"] | {"name": "stray", "annotations": old}}
    world.cluster.objects["Job", "knative-lambda-local/stray"] = stray
    assert (world.build_starter.run_once(), stray["spec"]["suspend"]) == (1, True)


def test_busy_function_keeps_its_admission(world):
    start(world, "tp1/p1", "tp2/p1")
    admit = Mock(
        wraps=world.automation.updates.admit_build, side_effect=chain([StackBusy("x")], repeat(DEFAULT))
    )
    starter = BuildStarter(world.observer, world.parts.build_queue, admit, world.clock)
    assert (starter.run_once(), len(world.observer.given.jobs), starter.run_once()) == (1, 2, 1)


def test_queue_cache_and_reservations_expire(world):
    counts = [len(world.parts.build_queue.read().jobs)]
    world.observer.given = Admissions(reserved=(Reservation("a", "tp1", world.clock.now),))
    for time in (0 * CACHE_TTL, CACHE_TTL, RESERVATION_TTL - CACHE_TTL):
        world.clock.now += time
        counts.append(len(world.parts.build_queue.read().jobs))
    assert counts == [0, 0, 1, 0]


@cases(
    ended=("status", {"conditions": [{"type": "Failed", "status": "True"}]}),
    deleted=("metadata", {"deletionTimestamp": "2026-01-31T12:00:00Z"}),
)
def test_finished_job_frees_slot(part, fields, one_slot):
    start(one_slot, "tp1/p1")
    one_slot.cluster.the("Job").setdefault(part, {}).update(fields)
    one_slot.clock.forward(seconds=5)
    assert one_slot.start(function=OTHER).status == "started"


def test_free_slot_starts_build_immediately(one_slot):
    event = one_slot.build_start()
    assert (one_slot.do(dry(event)).status, one_slot.observer.given) == ("planned", Admissions())
    reply, build, admissions = one_slot.do(event), one_slot.latest_build(), one_slot.observer.given
    assert (reply.status, build.status) == ("started", "running")
    assert (build.queued_at, build.started_at) == (None, one_slot.clock.now)
    assert one_slot.cluster.writes_to("Job") == [("create", build.job_name)]
    for again in (event, one_slot.build_start()):
        one_slot.do(again)
        assert one_slot.observer.given == admissions, "only new builds take slots"
    assert one_slot.replica().parts.build_queue.read().running == {"tp1": 1}, "its slot and its Job are one"
    assert start(one_slot, "tp2/p1").status == "queued"
    assert (one_slot.build_starter.run_once(), running(one_slot)) == (0, ["tp1/p1"])


def test_reservation_is_visible_to_all_replicas(one_slot):
    one_slot.parts.build_queue.read()
    other = one_slot.replica()
    with other.parts.build_slots.reserve(OTHER, "job-of-another") as queue:
        assert (queue, one_slot.start().status) == (None, "queued")
        assert (one_slot.build_starter.run_once(), other.build_starter.run_once()) == (0, 0)
        assert one_slot.parts.build_queue.read().running == {"tp2": 1}
    assert other.build_starter.run_once() == 1, "its own replica knows at once that no Job came of it"


def test_dead_replica_reservation_expires(one_slot):
    (_never_left := one_slot.replica().parts.build_slots.reserve(OTHER, "job-of-another")).__enter__()
    assert (start(one_slot, "tp1/p1").status, one_slot.build_starter.run_once()) == ("queued", 0)
    one_slot.clock.forward(seconds=5)
    assert one_slot.build_starter.run_once() == 1


def test_rejected_job_frees_slot(one_slot):
    one_slot.cluster.reject("create", "Job")
    with pytest.raises(DeployFailed) as failed:
        one_slot.start()
    assert "cannot create Job" in " ".join(failed.value.details)
    one_slot.cluster.refusals.clear()
    assert one_slot.start(function=OTHER).status == "started"
