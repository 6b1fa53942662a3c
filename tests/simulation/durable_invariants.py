"""The invariants of durable runs, checked at every write to the bucket and every action of a handler."""

import json
from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass

from automation.durable.heartbeats import HEARTBEAT_TIMEOUT_SECONDS
from automation.durable.journal import JOURNALS, REPLICAS
from automation.durable.journal_entries import BEGUN, CALLED, Entry
from automation.durable.operations import MAX_FAILURES, RequestRejected
from automation.durable.run_state import Execution
from runtimes.python.wrapper.durable_calls import LONG_INVOCATION_SECONDS
from tests.simulation.scheduler import Process

CLOCK_SKEW = 1.0
"""Largest difference between the clocks of two replicas."""
RENEWED_SECONDS = HEARTBEAT_TIMEOUT_SECONDS * 2 / 3 - 2 * CLOCK_SKEW
"""Minimum time that an invocation keeps its lease after the control plane accepts one of its requests."""
HEARTBEAT_GAP_SECONDS = HEARTBEAT_TIMEOUT_SECONDS / 2
"""Minimum gap in a replica's heartbeats that can expire its leases. Storage incidents do not count."""


@dataclass
class Invocation:
    """One handler invocation, as seen by its function instance."""

    run: str
    call: str
    instance: Process
    deadline: float
    has_ended: bool = False
    accepted_at: float | None = None
    """Send time of the last request that the control plane accepted."""
    has_lost_lease: bool = False

    @property
    def is_running(self):
        return self.instance.is_alive and not self.has_ended


class Invariants:
    """Collects violations instead of raising them, because the orchestrator catches all exceptions."""

    def __init__(self, scheduler, bucket):
        self._scheduler, self._bucket = scheduler, bucket
        bucket.on_write = self._observe_write
        self.violations = []
        self.runs = {}
        """The state of each run according to the bucket."""
        self.acknowledged_starts, self.acknowledged_callbacks, self.reported_ends = [], {}, set()
        self._invocations = defaultdict(list)
        self._executions = defaultdict(list)
        """The invocations that have started a step, by run and step."""
        self._heartbeats, self._lapsed_replicas = {}, set()
        self._replaced_at, self._recorded_at = {}, {}

    def require(self, condition, violation):
        if not condition:
            self._scheduler.log(f"VIOLATION: {violation}")
            self.violations.append(violation)

    def add_invocation(self, invocation):
        self._invocations[invocation.call].append(invocation)

    def check_acceptance(self, invocation, sent_at, request):
        """Check that no request is accepted if it was sent after its invocation was replaced."""
        invocation.accepted_at = sent_at
        is_late = self._replaced_at.get(invocation.call, sent_at) < sent_at
        self.require(not is_late, f"a late {request} of {invocation.run} was accepted")

    def check_step_start(self, invocation, step):
        """No step starts after its result was recorded, or while another call runs it under a lease.

        A handler that is frozen after its last accepted request cannot know what has happened since.
        """
        key = invocation.run, step
        is_recorded = self._recorded_at.get(key, float("inf")) < invocation.accepted_at
        self.require(not is_recorded, f"step {key} ran again after its result was recorded")
        for other in self._executions[key]:
            is_allowed = not other.is_running or other.has_lost_lease or invocation.has_lost_lease
            self.require(is_allowed, f"step {key} ran twice within its lease")
        self._executions[key].append(invocation)

    def check_acknowledged(self):
        """Every acknowledged start and callback is in the bucket."""
        for run in self.acknowledged_starts:
            self.require(f"{JOURNALS}{run}/00000000" in self._bucket.objects, f"the start of {run} was lost")
        for (run, operation), payload in self.acknowledged_callbacks.items():
            recorded = self.runs[run].operations[operation].payload
            self.require(recorded == payload, f"callback {operation} of {run} was lost")

    def find_unfinished(self):
        """Return the runs whose end is still to be reported. An unacknowledged start need never run."""
        started = [name for name, run in self.runs.items() if run.entries > 1]
        return sorted({*self.acknowledged_starts, *started} - self.reported_ends)

    def check_results(self):
        """Every run ends with the recorded results of its operations, or after too many failed calls."""
        self.require(not self.find_unfinished(), f"runs never ended: {self.find_unfinished()}")
        for name in sorted(self.reported_ends):
            run = self.runs[name]
            results = json.dumps([operation.payload for operation in list(run.operations.values())[1:]])
            is_correct = run.result == results or run.failures >= MAX_FAILURES
            self.require(is_correct, f"{name} ended as {run.status} with {run.result}, not {results}")

    def _observe_write(self, key, body):
        if key.startswith(REPLICAS):
            replica = key.removeprefix(REPLICAS)
            self._update_lapse(replica)
            self._heartbeats[replica] = self._scheduler.now
        elif key.startswith(JOURNALS) and not key.endswith("snapshot"):
            self._observe_entry(key.split("/")[-2], Entry.loads(body))

    def _observe_entry(self, name, entry):
        call = entry.data.get("call", "")[:6]
        self._scheduler.log(f"{name} journal: {entry.kind} {call} {entry.data.get('by', '')}")
        if entry.kind == BEGUN:
            self.runs[name] = Execution(name, entry)
            return
        run, now = self.runs[name], self._scheduler.now
        previous = run.call
        with suppress(RequestRejected):
            run.apply(entry)
        if previous and previous is not run.call:
            self._replaced_at[previous.id] = now
            for invocation in self._invocations[previous.id]:
                is_takeover = entry.kind == CALLED and self._has_expired(invocation, previous.by, entry)
                invocation.has_lost_lease = is_takeover or now >= invocation.deadline
        for operation in run.operations.values():
            if not operation.is_open:
                self._recorded_at.setdefault((name, operation.id), now)

    def _has_expired(self, invocation, replica, takeover):
        """Return whether neither the function nor the replica of a call has renewed its lease.

        A detached call names no replica, and keeps its lease until its time limit.
        """
        self._update_lapse(replica)
        if replica not in self._lapsed_replicas:
            return False
        return invocation.accepted_at is None or (
            takeover.at - invocation.accepted_at >= RENEWED_SECONDS
            and self._bucket.count_available_seconds(invocation.accepted_at) >= LONG_INVOCATION_SECONDS / 2
        )

    def _update_lapse(self, replica):
        last = self._heartbeats.get(replica)
        if last and self._bucket.count_available_seconds(last) >= HEARTBEAT_GAP_SECONDS:
            self._lapsed_replicas.add(replica)
