"""Simulates deployments: random events and faults, followed by a quiet period.

Senders deploy images, code and settings, promote, restart, roll back, approve and delete, sometimes
concurrently. They give up after a random time, so the platform must finish what they started.
"""

import contextlib
import itertools
import logging
from dataclasses import replace

from automation.errors import Fault, StackBusy
from automation.events import model
from automation.events.configuration import Configuration, Public, Schedule
from automation.outbox.outbox import ABANDONED_AFTER
from tests.simulation import faults
from tests.simulation.invariants import Invariants
from tests.simulation.replicas import BROKEN, FUNCTION, Platform
from tests.simulation.scheduler import Scheduler

BUSY_SECONDS = (40, 80, 150)
"""Durations of the phase with events and faults."""
SETTLE_SECONDS = 300
"""Time after the last fault in which the objects must match the record."""

_DELETION_GATE = {"name": "deletions", "when": {"steps": ["delete"], "kinds": ["Service"]}}
_ACCESS = (
    {},
    {"http": True, "public": Public()},
    {"http": True, "public": Public(token_from="TOKEN"), "env": (("TOKEN", "t" * 16),)},
)
_HOURLY = Schedule(name="hourly", cron="0 * * * *")


def simulate(seed):
    """Return the trace of a run. Raises AssertionError, with the end of the trace, for a broken invariant."""
    with Scheduler(seed) as scheduler, _collect_unexpected_errors() as errors:
        try:
            Run(scheduler).play()
            assert not errors, f"a background task hit a defect: {errors[0]}"
        except AssertionError as error:
            error.add_note("\n".join(scheduler.trace[-60:]))
            error.trace = scheduler.trace
            raise
        return list(scheduler.trace)


@contextlib.contextmanager
def _collect_unexpected_errors():
    """Collect the exceptions that the automation logs instead of raising them, and print nothing."""
    errors, logger, handler = [], logging.getLogger("automation"), logging.Handler()
    handler.emit = lambda record: record.exc_info and errors.append(repr(record.exc_info[1]))
    logger.addHandler(handler)
    propagated, logger.propagate = logger.propagate, False
    try:
        yield errors
    finally:
        logger.removeHandler(handler)
        logger.propagate = propagated


class Run:
    def __init__(self, scheduler):
        self.scheduler, self.random = scheduler, scheduler.random
        has_gate = self.random.random() < 0.25
        self.platform = platform = Platform(scheduler, [_DELETION_GATE] if has_gate else ())
        self.invariants = Invariants(platform)
        self.invariants.may_be_deleted = not has_gate
        self.access = self.random.choice((_ACCESS[:1], _ACCESS, _ACCESS[1:]))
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
        self._senders.append(outside.spawn(lambda: self._deliver(self._random_event(), patience=0)))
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
        """Report a Job's success. The control plane repeats the report while the record waits for it."""
        platform, is_first = self.platform, True
        platform.outside.sleep(self.random.uniform(5, 40))
        while any(candidate["metadata"]["uid"] == job["uid"] for candidate in platform.knative.all("Job")):
            build = platform.state.build
            is_awaited = build and build.job_name == job["name"] and build.is_live
            if is_awaited:
                context = platform.settings.context_bucket, build.context_key
                assert context in platform.store.objects, "the context of a build was deleted"
            if is_awaited or is_first:
                meta = self._meta("build.complete")
                result = model.BuildComplete(
                    meta=meta, function=FUNCTION, job_name=job["name"], image_uri="image"
                )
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
        event, patience = self._random_event(), self.random.choice((0, 0, 30, 60))
        reply = self._deliver(event, patience)
        if reply and reply.status == "held" and BROKEN in event.meta.type:
            self.invariants.failed_values.add(dict(event.configuration.env)[BROKEN])
        if reply and reply.status == "parked" and self.random.random() < 0.5:
            self.invariants.may_be_deleted = True
            self._deliver(replace(event, meta=replace(event.meta, plan_id=reply.fields["plan_id"])), patience)

    def _deliver(self, event, patience):
        """Send an event until it has a reply, it is rejected, or `patience` seconds have passed."""
        until = self.scheduler.now + patience
        while True:
            response = self._request(event)
            self.scheduler.log(
                f"{event.meta.type} {event.meta.id}: {getattr(response, 'status', 'no response')}"
            )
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

    def _meta(self, kind):
        id = f"e{next(self._ids)}"
        return model.EventMeta(
            id=id, source="sim", type=kind, time=self.platform.outside.now(), correlation_id=id
        )

    def _random_event(self):
        choice, number, state = self.random.choice, next(self._ids), self.platform.state
        settings = Configuration(**choice(self.access), schedules=choice(((), (), (_HOURLY,))))
        variables = {"has_source": False, "said": frozenset({"env"}), "tries": True}
        code = {"parser.py": b"def handler(event):\n    return %d\n" % number}

        def deploy(kind, configuration=settings, **fields):
            meta = self._meta(f"deploy {kind} {_describe(configuration)}")
            return model.FunctionDeploy(meta=meta, function=FUNCTION, configuration=configuration, **fields)

        def image(name, **fields):
            return deploy(f"{name} {fields or ''}", image=f"registry.test/{name}:{number}", **fields)

        def command(kind, **fields):
            return kind(meta=self._meta(f"{kind.__name__} {fields or ''}"), function=FUNCTION, **fields)

        def with_variable(name):
            return Configuration(
                env=tuple(sorted({**dict(state.configuration.env), name: str(number)}.items()))
            )

        events = (
            *[lambda: image("works")] * 3,
            lambda: image("works", canary=(10,)),
            lambda: image("crashes"),
            lambda: image("bare"),
            *[lambda: deploy("code", code=code, language="python")] * 2,
            lambda: deploy("settings", has_source=False),
            lambda: deploy(
                "scaling", Configuration(max_scale=1 + number % 5), has_source=False, said={"max_scale"}
            ),
            lambda: deploy("tested", with_variable("MODE"), **variables),
            lambda: deploy(f"tested {BROKEN}", with_variable(BROKEN), **variables),
            lambda: command(model.FunctionPromote),
            lambda: command(model.FunctionRestart),
            lambda: command(model.FunctionRollback),
            lambda: command(
                model.FunctionRollback, revision=str(state.removed.deployment.number if state.removed else 1)
            ),
            *[lambda: command(model.ServiceDelete)] * 2,
        )
        return choice(events)()


def _describe(configuration):
    public = configuration.public
    return "private" if public is None else "token" if public.token_from else "anonymous"
