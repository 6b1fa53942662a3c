"""Simulates deployments: random events and faults, followed by a quiet period.

Senders run the commands of the reference model's generator, sometimes concurrently. They give up after a
random time, so the platform must finish what they started.
"""

import contextlib
import itertools
from dataclasses import replace

from automation.errors import Fault, StackBusy
from automation.events import model
from automation.functions.description import describe
from automation.outbox.outbox import ABANDONED_AFTER
from tests.lifecycle.commands import ENVIRONMENT_COMMANDS, Command
from tests.lifecycle.events import create_build_result, create_event
from tests.lifecycle.generator import Generator
from tests.simulation import faults
from tests.simulation.invariants import Invariants
from tests.simulation.logs import collect_logged_errors
from tests.simulation.replicas import FUNCTION, Platform
from tests.simulation.scheduler import Scheduler

BUSY_SECONDS = (40, 80, 150)
"""Durations of the phase with events and faults."""
SETTLE_SECONDS = 300
"""Time after the last fault in which the objects must match the record."""

_DELETION_GATE = {"name": "deletions", "when": {"steps": ["delete"], "kinds": ["Service"]}}
_UNUSED_WORDS = (
    *ENVIRONMENT_COMMANDS,
    *("@", "--from-stage", "rollback --release"),
    *("--no-wait", "approve", "reject", "resend", "traffic", "wait"),
    *("pause", "resume", "suspend", "unsuspend"),
)
"""There is one function in one environment. Senders approve and resend by themselves, and never wait."""
_EXTRA_WORDS = (
    ("--image", "delete", "restore"),
    ("--image", "configure", "--try", "--B=wrong"),
    ("--image", "bare", "delete", "file:http=public", "file:http=token"),
)
"""Each run also uses one of these. An image needs no build, so more of its rollout meets a fault."""


def simulate(seed):
    """Return the trace of a run. Raises AssertionError, with the end of the trace, for a broken invariant."""
    with Scheduler(seed) as scheduler:
        try:
            with _collect_unexpected_errors():
                Run(scheduler).play()
        except AssertionError as error:
            error.add_note("\n".join(scheduler.trace[-60:]))
            error.trace = scheduler.trace
            raise
        return list(scheduler.trace)


@contextlib.contextmanager
def _collect_unexpected_errors():
    """Collect the exceptions of background tasks. Raises AssertionError at the end if there are any."""
    with collect_logged_errors() as errors:
        yield errors
    assert not errors, f"a background task hit a defect: {errors[0]}"


class Run:
    def __init__(self, scheduler):
        self.scheduler, self.random = scheduler, scheduler.random
        has_gate = self.random.random() < 0.25
        self.platform = platform = Platform(scheduler, [_DELETION_GATE] if has_gate else ())
        self.invariants = Invariants(platform)
        self.invariants.may_be_deleted = not has_gate
        self._generator = Generator(self.random, _UNUSED_WORDS, always=self.random.choice(_EXTRA_WORDS))
        self._ids, self._builds, self._senders = itertools.count(1), set(), []
        self._violation = None
        platform.network.after_write = platform.knative.on_change = self._after_change

    def play(self):
        platform, network = self.platform, self.platform.network
        network.kinds = self.random.sample(faults.KINDS, self.random.randint(1, 3))
        network.rate = self.random.choice((0.01, 0.03, 0.08))
        busy_seconds = self.random.choice(BUSY_SECONDS)
        platform.outside.spawn(lambda: self._send_events(busy_seconds))
        self._wait(busy_seconds)
        self._interrupt_last_event()
        network.kinds = ()
        while self._is_disturbed():
            self._wait(5)
        self.scheduler.log("faults and events have ended")
        self._wait(SETTLE_SECONDS)
        self.invariants.check_settled()
        with contextlib.suppress(AssertionError):
            return self.invariants.check_emitted()
        self._wait(ABANDONED_AFTER.total_seconds() + 60)
        return self.invariants.check_emitted()

    def _interrupt_last_event(self):
        """Inject a fault into the last event, because later events would finish its incomplete work."""
        network, outside = self.platform.network, self.platform.outside
        network.kinds = (faults.KILL, faults.KILL, faults.FREEZE, faults.ERROR)
        network.rate, network.countdown = 0.0, self.random.randrange(1, 8)
        self._senders.append(outside.spawn(lambda: self._send_command(patience=0)))
        self._wait(5)

    def _is_disturbed(self):
        is_paused = any(
            replica.process.paused_until > self.scheduler.now for replica in self.platform.replicas
        )
        return is_paused or any(sender.is_alive() for sender in self._senders)

    def _wait(self, seconds):
        self.scheduler.run(seconds)
        if self._violation:
            raise self._violation

    def _after_change(self):
        """Runs inside a replica's request, which must not see a broken invariant as an error of its own."""
        try:
            self.invariants.check_always()
        except AssertionError as error:
            if not self._violation:
                self.scheduler.log(f"VIOLATION: {error}")
                self._violation = error
                self.scheduler.stop()
        for job in self.platform.knative.all("Job"):
            if job["metadata"]["uid"] not in self._builds:
                self._builds.add(job["metadata"]["uid"])
                self.platform.outside.spawn(lambda job=job: self._build(job["metadata"]))

    def _build(self, job):
        """Report a Job's result. The control plane repeats the report while the record waits for it."""
        platform, succeeded, is_first = self.platform, None, True
        platform.outside.sleep(self.random.uniform(5, 40))
        while any(candidate["metadata"]["uid"] == job["uid"] for candidate in platform.knative.all("Job")):
            build = platform.state.build
            is_awaited = build and build.job_name == job["name"] and build.is_live
            if is_awaited and not succeeded:
                succeeded = platform.run_build(FUNCTION, build)
            if is_awaited or is_first:
                result = create_build_result(FUNCTION, job["name"], succeeded, f"e{next(self._ids)}")
                self._deliver(result, patience=30)
            is_first = False
            platform.outside.sleep(30)

    def _send_events(self, seconds):
        outside, random = self.platform.outside, self.random
        until = self.scheduler.now + seconds
        while self.scheduler.now < until:
            for _ in range(random.choice((1, 1, 2, 3))):
                self._senders.append(outside.spawn(self._send_one))
            for replica in random.choices(self.platform.replicas, k=3):
                self._run_later(replica.process, random.uniform(0, 0.6), replica.read)
            outside.sleep(random.expovariate(1 / 20))

    def _run_later(self, process, seconds, work):
        process.spawn(lambda: (process.sleep(seconds), work()))

    def _send_one(self):
        self.platform.outside.sleep(self.random.uniform(0, 0.4))
        self._send_command(patience=self.random.choice((0, 0, 30, 60)))

    def _send_command(self, patience):
        platform, command, id = self.platform, self._generator.next_command(), f"e{next(self._ids)}"
        if command.has("--try"):
            command = Command(command.name, (*command.words, f"--STAMP={id}"))
        if command.name in ("restart", "rotate"):
            platform.knative.secret_version += 1
        secret_version = platform.knative.secret_version
        event = create_event(command, describe(platform.state), id, platform.outside.now())
        self.scheduler.log(f"{id}: {command}")
        self.invariants.note_sent(command)
        reply = self._deliver(event, patience)
        if reply:
            self.invariants.note_reply(command, reply, secret_version)
        if reply and reply.status == "parked" and self.random.random() < 0.5:
            self.invariants.may_be_deleted = True
            self._deliver(replace(event, meta=replace(event.meta, plan_id=reply.fields["plan_id"])), patience)

    def _deliver(self, event, patience):
        """Send an event until it has a reply, it is rejected, or `patience` seconds have passed."""
        until = self.scheduler.now + patience
        while True:
            response = self._request(event)
            self.scheduler.log(f"{event.meta.id}: {getattr(response, 'status', 'no response')}")
            if isinstance(response, model.Reply):
                if response.decided and response.status not in ("skipped", "parked"):
                    self.invariants.acknowledged.append(event)
                    assert self.platform.state.has_handled(event.meta), "a reply came before the record"
                return response
            if (response and response.retry_after is None) or self.scheduler.now + 5 > until:
                return None
            self.platform.outside.sleep(5)

    def _request(self, event):
        """Return a random replica's reply or error; None if the replica is killed first."""
        replica, responses, began_at = self.random.choice(self.platform.replicas), [], self.scheduler.now

        def handle():
            responses.append(response := replica.handle(event))
            # With a cause, the replica is waiting for one of its own threads, and others can take the event.
            if type(response) is StackBusy and response.__cause__ is None:
                self.invariants.check_conflict(began_at)
            elif (
                isinstance(response, Exception)
                and response.fault is Fault.PLATFORM
                and response.status == 500
            ):
                # The only valid cause is an object left by a late request. The next attempt deletes it.
                assert "already exists" in response.message, (
                    f"a fault was reported as 500: {response.message}"
                )

        thread = replica.process.spawn(handle)
        while not responses and replica.process.is_alive:
            thread.join(5)
        return responses[0] if responses else None
