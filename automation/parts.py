"""The parts with which everything is done: a client for each outside system, and what is known through them.

A process has one `Parts`, which `assembly` makes.
"""

import datetime
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Protocol

from automation.approval_gates import ApprovalGates
from automation.builds.archive import Archive, BuiltImages
from automation.builds.history import BuildRecorder, UpdateObserver
from automation.builds.kept_code import KeptCode
from automation.builds.preparation import Wrappers
from automation.builds.queue import BuildQueueReader, BuildSlots
from automation.calls.calls import FunctionClient
from automation.calls.foreign_events import DeadLetters
from automation.calls.jobs import RunCluster
from automation.calls.messages import SchedulerCallbacks
from automation.calls.statistics import CallHistory
from automation.calls.subscribers import SubscriptionSource
from automation.compat.replicas import ReplicaLister
from automation.durable.journal import OpenRuns
from automation.events.model import FunctionId
from automation.function_stacks import records
from automation.function_stacks.function_list import FunctionList
from automation.functions.state import FunctionState
from automation.logs.sources import CollectedLogs, PodLogs
from automation.outbox.outbox import EventSink, Outbox
from automation.pending_plans import PendingPlans
from automation.periodic_tasks import ScanCursor
from automation.ports import (
    OFF,
    BuildObserver,
    DeploymentEngine,
    Destination,
    LiveLogs,
    Objects,
    SourceStore,
    Topology,
    Tracer,
)
from automation.provenance import ProvenanceRecorder
from automation.public_addresses import AddressReader, PublicAddresses
from automation.rollout_watcher import CallCounts, FunctionTriggers, RolloutObserver, ServiceObserver
from automation.runs.calls import KeptCalls
from automation.runs.list import RunStore
from automation.settings import AutomationSettings
from state_storage.system import REAL, System

STACKS_GRACE_SECONDS: Final = 5.0
"""Time for running updates to finish their present step, after the grace period of the workers."""


def utc_now() -> datetime.datetime:
    """Return the operating system's time in UTC."""
    return REAL.now()


class Closed(Protocol):
    """A part that has connections."""

    def close(self) -> None:
        """Close them."""


class ServingReader(ServiceObserver, AddressReader, ReplicaLister, Protocol):
    """Reads functions' Knative Services and public addresses, and the control plane's own pods."""


@dataclass(kw_only=True)
class Parts:
    """Clients of outside systems, and what this process keeps in memory of them."""

    settings: AutomationSettings
    wrappers: Wrappers
    clock: Callable[[], datetime.datetime] = utc_now
    """Returns the current time, with a time zone. The default is replaced by `system.now`."""
    tracer: Tracer = OFF

    stacks: DeploymentEngine
    store: SourceStore
    """Code and build contexts."""
    objects: Objects
    """All else that is kept in buckets."""
    images: Destination
    builds: BuildObserver
    build_logs: LiveLogs
    services: ServingReader
    pod_logs: PodLogs
    jobs: RunCluster
    """Jobs of runs and of trials."""
    turns: Callable[[str], ScanCursor]
    """Makes what tells how far all replicas are with a background task; see `turn`."""
    subscriptions: SubscriptionSource
    """Functions' `on:`."""
    functions: FunctionClient
    broker: EventSink

    # What an environment may lack.
    outbox: Outbox | None = None
    """None: no events are sent."""
    scheduler: SchedulerCallbacks | None = None
    dead_letters: DeadLetters | None = None
    """Takes events that functions cannot get."""
    topology: Topology | None = None
    """What RabbitMQ's operator declares."""
    call_counts: CallCounts | None = None
    """Counts of failed calls, by revision."""
    calls: CallHistory | None = None
    collected_logs: CollectedLogs | None = None
    """Logs of functions' pods that others collect; None: their lines are kept here."""
    system: System = REAL
    """Clocks, sleep, threads and locks."""
    not_durable: Callable[[], str] = lambda: ""
    """Returns why the storage can hold no journals of durable runs; empty: it can."""

    def __post_init__(self) -> None:
        """Make what is kept in memory."""
        if self.clock is utc_now:
            self.clock = self.system.now
        settings, clock, objects, system = self.settings, self.clock, self.objects, self.system
        self.archive = Archive(objects, system)
        self.build_queue = BuildQueueReader(self.builds, settings.build_limits, clock)
        self.build_slots = BuildSlots(self.builds, self.build_queue, clock, system)
        self.built_images = BuiltImages(objects)
        self.directory = FunctionList(self.stacks, clock, system)
        self.plans = PendingPlans(objects, self.stacks, clock, system)
        self.gates = ApprovalGates(settings.gates, self.plans)
        self.kept_code = KeptCode(self.store, settings)
        self.open_runs = OpenRuns(objects, system)
        self.runs = RunStore(objects, clock, system)
        self.kept_calls = KeptCalls(objects, self.pod_logs, self.runs, self.state, settings, clock, system)
        self.triggers = FunctionTriggers(self.services.trigger if settings.triggers else None, system)
        self.rollouts = RolloutObserver(self.services, self.triggers, self.functions.obstacle)
        self.addresses = PublicAddresses(self.services, system)
        self._turns: list[ScanCursor] = []
        self.observers: tuple[UpdateObserver, ...] = (
            BuildRecorder(self.archive, self.build_logs, clock, system),
            ProvenanceRecorder(self.archive, self.build_logs, settings, system),
            self.kept_code,
            self.kept_calls,
            self.built_images,
            self.gates,
        )
        """Those who keep something of each update."""

    def state(self, function: FunctionId) -> FunctionState:
        """Return the recorded state of a function; an unknown one is absent. Raises PlatformError."""
        return records.read(self.stacks, function).state

    def turn(self, task: str) -> ScanCursor:
        """Return how far all replicas are with the task of this name, and which of them does it."""
        self._turns.append(self.turns(task))
        return self._turns[-1]

    def close(self) -> None:
        """Close all connections. The parts cannot be used afterwards."""
        self.stacks.close(STACKS_GRACE_SECONDS)
        found: list[Closed | None] = [self.store, self.archive, self.images, self.builds, self.build_logs]
        found += [self.services, self.jobs, self.topology, self.collected_logs, self.call_counts, self.calls]
        for part in filter(None, (*found, self.dead_letters, *self._turns)):
            part.close()
