"""Simulates durable runs on three replicas of the real orchestrator, with faults that a seed decides.

python -c 'from tests.simulation.durable import simulate; print(*simulate(7), sep="\\n")'
"""

import logging
from contextlib import contextmanager, suppress
from functools import partial

from automation.durable import orchestrator
from automation.durable.journal import REPLICAS, Journal
from automation.durable.operations import CALLBACK, CHAINED_INVOKE, STEP, WAIT, RequestRejected
from automation.durable.orchestrator import DURABLE_SECONDS, Orchestrator
from automation.errors import DependencyUnavailable
from tests.simulation.durable_functions import Platform, describe_run
from tests.simulation.durable_invariants import CLOCK_SKEW, Invariants
from tests.simulation.durable_storage import Bucket, BucketClient
from tests.simulation.scheduler import Process, Scheduler

RUNS = 4
FAULT_SECONDS = 120
RECOVERY_SECONDS = 900
"""Time in which all runs have to end after the last fault."""
SENDER_TIMEOUT_SECONDS = 30
TRACE_LINES = 60


def simulate(seed):
    """Return the trace of one simulation. Raises AssertionError if an invariant is broken."""
    with Scheduler(seed) as scheduler:
        world = Simulation(scheduler)
        with _capture_errors(world.invariants):
            try:
                world.run()
            except AssertionError as error:
                error.add_note("\n".join([f"durable seed {seed}:", *scheduler.trace[-TRACE_LINES:]]))
                raise
        return list(scheduler.trace)


class Server(Process):
    """A process that serves requests. Its connections are reset when it is killed."""

    def __init__(self, scheduler, name):
        super().__init__(scheduler, name)
        self._clock_offset, self._connections = self.random.uniform(0, CLOCK_SKEW), {}

    def time(self):
        return super().time() + self._clock_offset

    def serve(self, work, timeout):
        """Run a request in this process, and wait for it in the caller's. A timeout does not cancel it."""
        closed, response = self.event(), []

        def respond():
            self.sleep(self.random.uniform(0.001, 0.01))
            try:
                response.append((work(), None))
            except (RequestRejected, DependencyUnavailable) as error:
                response.append((None, error))
            closed.set()

        if self.is_alive:
            self._connections[closed] = None
            self.spawn(respond)
            closed.wait(timeout)
            del self._connections[closed]
        result, error = response[0] if response else (None, DependencyUnavailable("no response"))
        if error:
            raise error
        return result

    def kill(self):
        for closed in self._connections:
            closed.set()
        super().kill()


class Replica(Server):
    def __init__(self, world, name):
        super().__init__(world.scheduler, name)
        objects = BucketClient(world.bucket, self, world.inject_fault)
        self.executions = Orchestrator(Journal(objects, self), Platform(world, self), self)
        self.is_ready = True
        self.spawn(self._run_rounds)

    def _run_rounds(self):
        while self.is_ready:
            with suppress(DependencyUnavailable):
                self.executions.run_once()
            self.sleep(DURABLE_SECONDS)

    def shut_down(self):
        self.scheduler.log(f"{self.name} shuts down")
        self.is_ready = False
        self.executions.close(self.random.choice([0, 3, 25]))
        self.kill()


class Simulation:
    """Replicas, function instances, senders and faults over one bucket."""

    def __init__(self, scheduler):
        self.scheduler, self.random = scheduler, scheduler.random
        self.bucket = Bucket(scheduler)
        self.invariants = Invariants(scheduler, self.bucket)
        self._clients, self._started, self._callbacks = Process(scheduler, "client"), 0, set()
        self._replicas, self.instances = [], []
        self._has_faults = True
        self.reports_long_calls = self.random.random() < 0.6
        """False for images with an older wrapper, whose invocations depend on their replica's heartbeats."""
        # Each seed leaves some kinds of faults out, so that frequent faults do not hide the rare ones.
        self._rates = {
            "error": self.random.choice([0, 0.005, 0.03]),
            "pause": self.random.choice([0, 0.01, 0.03]),
            "kill": self.random.choice([0, 0.003, 0.01]),
            "incident": self.random.choice([0, 0.003, 0.02]),
        }
        self._resumed = set()
        """Threads that were paused. They are more likely to be killed afterwards."""

    def run(self):
        senders = [self._clients.spawn(partial(self._start_run, f"r{number}")) for number in range(RUNS)]

        def is_done():
            is_paused = any(
                process.paused_until + 1 > self.scheduler.now for process in self._replicas + self.instances
            )
            return not (
                is_paused or any(sender.is_alive() for sender in senders) or self.invariants.find_unfinished()
            )

        self._clients.spawn(self._inject_timed_faults)
        self._advance(FAULT_SECONDS, until=is_done)
        self._has_faults = False
        self.scheduler.log("faults stop")
        self._advance(RECOVERY_SECONDS, until=is_done)
        self.invariants.check_results()
        assert not self.invariants.violations, self.invariants.violations[0]

    def send(self, work, timeout):
        """Send a request to any replica. A paused replica still gets requests."""
        ready = [candidate for candidate in self._replicas if candidate.is_ready] or self._replicas
        replica = self.random.choice(ready)
        return replica.serve(lambda: work(replica.executions), timeout)

    def request_callback(self, run, operation, callback):
        if callback not in self._callbacks:
            self._callbacks.add(callback)
            self._clients.spawn(partial(self._answer_callback, run, operation, callback))

    def inject_fault(self, process, moment, method, key):
        """Decide on a fault at one request of a replica. Raises DependencyUnavailable."""
        if not self._has_faults:
            return
        is_routine = method in ("get", "list") or key.startswith(REPLICAS)
        weight = 0.1 if is_routine else 10 if method == "invoke" else 1
        thread, draw = self.scheduler.current, self.random.random() / weight
        if thread in self._resumed and not is_routine and self.random.random() < 0.1:
            fault = "kill"
        else:
            fault = next((name for name, rate in self._rates.items() if (draw := draw - rate) < 0), None)
        if fault is None:
            return
        self.scheduler.log(f"{fault} {moment} {method} {key}")
        if fault == "error":
            raise DependencyUnavailable("an injected error")
        if fault == "incident":
            self._start_incident()
        elif fault == "kill":
            process.kill()
        else:
            self._resumed.add(thread)
            process.pause(self._draw_pause())

    def _advance(self, seconds, until):
        end = self.scheduler.now + seconds
        while self.scheduler.now < end and not until():
            self._replace_processes()
            self.scheduler.run(2)
            self.invariants.check_acknowledged()
            assert not self.invariants.violations, self.invariants.violations[0]

    def _replace_processes(self):
        self._replicas = [replica for replica in self._replicas if replica.is_alive]
        self.instances = [instance for instance in self.instances if instance.is_alive]
        while len(self._replicas) < 3:
            self._replicas.append(Replica(self, self._name_process("svc")))
        while len(self.instances) < 2:
            self.instances.append(Server(self.scheduler, self._name_process("fn")))

    def _name_process(self, kind):
        self._started += 1
        return f"{kind}-{self._started}"

    def _inject_timed_faults(self):
        faults = [
            lambda: self.random.choice(self._replicas).kill(),
            lambda: self.random.choice(self._replicas).pause(self._draw_pause()),
            lambda: self.random.choice(self.instances).kill(),
            lambda: self.random.choice(self.instances).pause(self._draw_pause()),
            lambda: [replica.kill() for replica in self._replicas],
            self._shut_down_replica,
            self._start_incident,
        ]
        faults = self.random.sample(faults, self.random.randint(1, 4))
        while True:
            self._clients.sleep(self.random.uniform(3, 40))
            if not self._has_faults:
                return
            self.random.choice(faults)()

    def _shut_down_replica(self):
        if (replica := self.random.choice(self._replicas)).is_ready:
            replica.spawn(replica.shut_down)

    def _start_incident(self):
        is_stall, affects_reads = self.random.random() < 0.7, self.random.random() < 0.6
        self.bucket.start_incident(self.random.uniform(8, 45), is_stall, affects_reads)

    def _draw_pause(self):
        return self.random.uniform(*self.random.choice([(1, 15), (15, 45), (45, 90)]))

    def _draw_script(self, length, may_invoke=True):
        kinds = [STEP] * 4 + [WAIT, CALLBACK, CALLBACK] + [CHAINED_INVOKE] * may_invoke
        draw_argument = {
            STEP: lambda: self.random.choice([0.1, 1, 4, 8, 25]),
            WAIT: lambda: self.random.choice([1, 8, 30]),
            CALLBACK: lambda: None,
            CHAINED_INVOKE: lambda: self._draw_script(2, may_invoke=False),
        }
        return [[kind, draw_argument[kind]()] for kind in self.random.choices(kinds, k=length)]

    def _start_run(self, run):
        self._clients.sleep(self.random.uniform(0, FAULT_SECONDS / 4))
        data = describe_run(run, self._draw_script(self.random.randint(2, 5)))
        if self._deliver(lambda replica: replica.start(run, data)):
            self.scheduler.log(f"the start of {run} is acknowledged")
            self.invariants.acknowledged_starts.append(run)

    def _answer_callback(self, run, operation, callback):
        """Answer a callback. If a sender gives up and nothing is recorded, another one answers later."""
        while self.invariants.runs[run].operations[operation].is_open:
            self._clients.sleep(self.random.uniform(0, 20))
            payload = str(self.random.getrandbits(16))
            if self._deliver(
                partial(
                    Orchestrator.complete_callback,
                    callback=callback,
                    outcome="succeed",
                    payload=payload,
                    error=None,
                )
            ):
                self.scheduler.log(f"callback {operation} of {run} is acknowledged")
                self.invariants.acknowledged_callbacks[run, operation] = payload
            if not self.invariants.runs[run].is_running:
                return

    def _deliver(self, work):
        """Send a request with a few retries, and return whether it was acknowledged."""
        for _ in range(self.random.choice([1, 2, 5])):
            try:
                self.send(work, SENDER_TIMEOUT_SECONDS)
                return True
            except RequestRejected:
                return False
            except DependencyUnavailable:
                self._clients.sleep(self.random.uniform(1, 20))
        return False


@contextmanager
def _capture_errors(invariants):
    """Treat each unexpected exception that the orchestrator logs as a violation, and drop its warnings."""

    def capture(record):
        if record.exc_info:
            invariants.require(False, f"unexpected exception: {record.exc_info[1]!r}")
        return False

    logger = logging.getLogger(orchestrator.__name__)
    logger.addFilter(capture)
    try:
        yield
    finally:
        logger.removeFilter(capture)
