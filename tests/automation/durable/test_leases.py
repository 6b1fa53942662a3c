"""Leases and fencing, one scenario at a time, in simulated time."""

import json
from contextlib import suppress
from unittest.mock import Mock

import pytest

from automation.durable.environment import InvocationOutcome
from automation.durable.heartbeats import HEARTBEAT_TIMEOUT_SECONDS, ReplicaLiveness
from automation.durable.journal import DUE, JOURNALS, Journal
from automation.durable.operations import RequestRejected
from automation.durable.orchestrator import DURABLE_SECONDS, Orchestrator
from automation.durable.run_state import FUNCTION_DELETED
from automation.errors import DependencyUnavailable
from tests.automation.durable.entries import step
from tests.simulation.durable_functions import describe_run
from tests.simulation.durable_storage import Bucket, BucketClient
from tests.simulation.scheduler import Process, Scheduler

RUN = describe_run("r1", [])


class Node(Process):
    """A replica whose calls stay open until `respond`. `on_request` sees each of its storage requests."""

    def __init__(self, bucket, name):
        super().__init__(bucket.scheduler, name)
        self.tokens, self._outcomes, self._responded = [], [], self.event()
        self.on_request = lambda moment, method, key: None
        self.journal = Journal(
            BucketClient(bucket, self, lambda _, *request: self.on_request(*request)), self
        )
        self.runs = Orchestrator(
            self.journal, Mock(invoke=self._invoke, invocation_timeout=lambda _: 600), self
        )

    def call(self, work, *arguments):
        """Run a request in this replica, and return its result."""
        future = self.executor(1, "request").submit(work, *arguments)
        while not future.done():
            self.scheduler.run(0.5)
        return future.result()

    def respond(self, status):
        self._outcomes.append(InvocationOutcome({"Status": status}))
        self._responded.set()

    def start_rounds(self):
        def run_rounds():
            while True:
                with suppress(DependencyUnavailable):
                    self.runs.run_once()
                self.sleep(DURABLE_SECONDS)

        self.spawn(run_rounds)

    def _invoke(self, execution, payload, invocation):
        self.tokens.append(json.loads(payload)["CheckpointToken"])
        self._responded.wait()
        self._responded.clear()
        return self._outcomes.pop()


@pytest.fixture
def scheduler():
    with Scheduler(1) as scheduler:
        yield scheduler


@pytest.fixture
def bucket(scheduler):
    return Bucket(scheduler)


@pytest.fixture
def first(bucket):
    return Node(bucket, "first")


@pytest.fixture
def second(bucket):
    return Node(bucket, "second")


@pytest.fixture
def run(first):
    """A run whose call the first replica has open."""
    return first.call(first.runs.start, "r1", RUN)


def test_paused_replica_is_fenced_after_takeover(scheduler, first, second, run):
    first.pause(60)
    second.start_rounds()
    scheduler.run(60)
    assert len(second.tokens) == 1
    with pytest.raises(RequestRejected, match="Invalid checkpoint token"):
        first.call(first.runs.state, run.arn, first.tokens[0], 0, 0)
    with pytest.raises(RequestRejected, match="Invalid checkpoint token"):
        first.call(first.runs.checkpoint, "r1", first.tokens[0], [step()])
    first.respond("SUCCEEDED")
    scheduler.run(1)
    assert second.call(second.runs.find, "r1").is_running


def test_late_invocation_renews_its_lease(scheduler, first, second, run):
    first.kill()
    second.start_rounds()
    scheduler.run(HEARTBEAT_TIMEOUT_SECONDS - 1)
    second.call(second.runs.state, run.arn, first.tokens[0], 0, 0)
    scheduler.run(HEARTBEAT_TIMEOUT_SECONDS - 1)
    assert not second.tokens
    scheduler.run(HEARTBEAT_TIMEOUT_SECONDS)
    assert len(second.tokens) == 1


def test_detached_invocation_gets_full_time_limit(scheduler, first, second, run):
    first.call(first.runs.close)
    second.start_rounds()
    scheduler.run(500)
    second.call(second.runs.state, run.arn, first.tokens[0], 0, 0)
    scheduler.run(600)
    assert not second.tokens
    scheduler.run(60)
    assert len(second.tokens) == 1


def test_rejects_invocation_of_deleted_run(scheduler, bucket, first, run):
    first.pause(3600)
    bucket.objects.clear()
    scheduler.run(3600)
    with pytest.raises(RequestRejected, match="does not exist"):
        first.call(first.runs.state, run.arn, first.tokens[0], 0, 0)


@pytest.mark.parametrize("is_stall", [True, False])
@pytest.mark.parametrize("affects_reads", [True, False])
def test_a_storage_incident_expires_no_lease(scheduler, bucket, first, second, run, is_stall, affects_reads):
    second.start_rounds()
    scheduler.run(30)
    first.pause(45)  # its requests resume last
    bucket.start_incident(40, is_stall, affects_reads)
    scheduler.run(120)
    assert not second.tokens
    first.kill()
    scheduler.run(2 * HEARTBEAT_TIMEOUT_SECONDS)
    assert len(second.tokens) == 1


def test_repeated_start_sees_function_deletion(first, second, run):
    second.call(second.runs.stop, "r1", FUNCTION_DELETED)
    assert first.call(first.runs.start, "r1", RUN).error == FUNCTION_DELETED


def test_waiter_sees_stop_by_other_replica(first, second, run):
    second.spawn(lambda: (second.sleep(2), second.runs.stop("r1")))
    assert first.call(first.runs.wait, "r1", 20).status == "STOPPED"


def test_paused_start_is_not_lost(scheduler, bucket, first, second):
    first.on_request = lambda *request: request[:2] == ("before", "create") and first.pause(100)
    first.spawn(lambda: (first.runs.start("r1", RUN), first.kill()))
    second.start_rounds()
    scheduler.run(99)
    assert not [key for key in bucket.objects if key.startswith(DUE)]
    scheduler.run(60)
    assert len(second.tokens) == 1


def test_failed_start_cleanup_spares_retry(scheduler, bucket, first, second):
    first.on_request = lambda *request: request[:2] == ("before", "create") and first.kill()
    first.spawn(lambda: first.runs.start("r1", RUN))
    second.on_request = lambda *request: request == ("before", "list", f"{JOURNALS}r1/") and second.pause(30)
    second.start_rounds()
    scheduler.run(80)
    assert second.paused_until > scheduler.now
    third = Node(bucket, "third")
    third.call(third.runs.start, "r1", RUN)
    scheduler.run(30)
    assert third.call(third.journal.has, "r1")


@pytest.mark.parametrize("clock_offset", [-1000, 0, 1000])
def test_liveness_ignores_clock_skew(scheduler, first, second, clock_offset):
    first.time = lambda: scheduler.now + clock_offset
    replica = first.call(ReplicaLiveness(first.journal, lambda: True, system=first).live_id)
    watcher = ReplicaLiveness(second.journal, lambda: False, system=second)

    def watch():
        scheduler.run(DURABLE_SECONDS)
        return second.call(watcher.is_alive, replica)

    assert all(watch() for _ in range(10))
    first.kill()
    assert [watch() for _ in range(5)][::4] == [True, False]


def test_expired_replica_gets_new_id(scheduler, first):
    callers = set()
    replicas = ReplicaLiveness(first.journal, lambda: True, lambda: callers, first)
    callers.add(old := first.call(replicas.live_id))
    first.pause(20)
    new = first.call(replicas.live_id)
    scheduler.run(30)
    assert (new != old, replicas.is_own(old), replicas.is_alive(old)) == (True, True, False)
    assert first.call(first.journal.last_heartbeat, old) > scheduler.now - HEARTBEAT_TIMEOUT_SECONDS
