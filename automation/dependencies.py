"""The dependencies of the automation: a client for each external system, and the stores built on them.

A process has one `Dependencies`, which `assembly` creates. Only the modules that coordinate many stores, such
as `app` and `policies`, use it. Other modules and all endpoints take what they need as arguments.
"""

import datetime
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final, Protocol

from automation.builds.archive import Archive
from automation.builds.build_starts import BuildSlots
from automation.builds.built_images import BuiltImages, OwnImages
from automation.builds.history import BuildRecorder, UpdateObserver
from automation.builds.preparation import Wrappers
from automation.builds.queue import BuildQueueReader
from automation.builds.revision_code import RevisionCodeStore
from automation.concurrency.resources import Resources
from automation.durable.open_runs import OpenRuns
from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.function_stacks.names import FunctionNames
from automation.functions.state import FunctionState
from automation.invocations.capacity_monitor import CapacityMonitor
from automation.invocations.custom_events import DeadLetterSink
from automation.invocations.function_triggers import FunctionTriggers
from automation.invocations.invoker import FunctionClient
from automation.invocations.job_queue import JobCluster
from automation.invocations.statistics import StatisticsSource
from automation.invocations.subscription_watcher import SubscriptionSource
from automation.invocations.trigger_changes import TriggerChanges
from automation.jobs.job_runs import JobRuns
from automation.logs.sources import PodLogs
from automation.logs.stored_logs import BucketLogStore, CollectedLogs
from automation.metering.lifetimes import PodLifetimes
from automation.outbox.outbox import Outbox
from automation.outbox.sinks import AsyncEventSink, OutcomeSink
from automation.periodic.task_leases import TaskCursor
from automation.plans.approval_gate_tracker import ApprovalGates
from automation.plans.pending_plan_index import PendingPlanIndex
from automation.plans.planner import Planner
from automation.ports import (
    NULL_TRACER,
    BuildObserver,
    DeploymentEngine,
    ImageRegistry,
    Json,
    LiveLogs,
    ObjectStore,
    SourceStore,
    Topology,
    Tracer,
)
from automation.provenance.store import ProvenanceRecorder
from automation.quotas import reservations, tenant_records
from automation.quotas.enforcement import TenantQuotas
from automation.quotas.stage_expiries import Expiries
from automation.quotas.storage import StorageQuota
from automation.quotas.storage_budget import StorageBudget
from automation.repair.renewals import Renewals, ReplicaLister
from automation.retention import image_count
from automation.retention.expiry import AgingObjects
from automation.retention.image_cleanup import Workloads
from automation.retention.ownership import BucketOwnership
from automation.retention.volume import StorageVolume
from automation.rollouts.public_addresses import AddressReader, PublicAddresses
from automation.rollouts.rollout_watcher import InvocationMetrics, RolloutObserver, ServiceObserver
from automation.runs.history_buffer import HistoryBuffer
from automation.runs.invocation_history import InvocationHistory
from automation.runs.pods import PodIdentity
from automation.runs.record import ROOTS
from automation.runs.store import RunStore
from automation.secrets.function_secrets import SecretStorage
from automation.secrets.secret_changes import SecretChangeStore
from automation.secrets.secret_owners import SecretOwners
from automation.secrets.stored_tokens import TokenStorage
from automation.settings import AutomationSettings
from automation.status.backlogs import DeliveryReports
from components.constants.delivery_modes import AMQP
from components.naming import LOGS
from components.settings.tenant_quotas import MIB, Quota
from kn_common.system import REAL, System

STACKS_GRACE_SECONDS: Final = 5.0
"""Time for running updates to finish their current step, after the workers' grace period."""


def utc_now() -> datetime.datetime:
    """Return the operating system's time in UTC."""
    return REAL.now()


class ServingReader(ServiceObserver, AddressReader, ReplicaLister, Protocol):
    """Reads functions' Knative Services and public addresses, and the control plane's own pods."""


@dataclass(kw_only=True)
class Dependencies:
    """Clients of external systems, and the caches and stores that this process builds on them."""

    settings: AutomationSettings
    wrappers: Wrappers
    clock: Callable[[], datetime.datetime] = utc_now
    """Returns the current time, with a time zone. The default is replaced by `system.now`."""
    tracer: Tracer = NULL_TRACER

    stacks: DeploymentEngine
    store: SourceStore
    """Code and build contexts."""
    objects: ObjectStore
    """Everything else that is stored in buckets."""
    images: ImageRegistry
    builds: BuildObserver
    build_logs: LiveLogs
    services: ServingReader
    pod_logs: PodLogs
    jobs: JobCluster
    """Jobs of runs and replay tests."""
    task_cursor: Callable[[str], TaskCursor]
    """Creates the cursor with which replicas share a task's position and ownership."""
    subscriptions: SubscriptionSource
    """The `spec.on` subscriptions of functions."""
    functions: FunctionClient
    broker: AsyncEventSink
    token_storage: TokenStorage
    secret_storage: SecretStorage
    resources: Resources = field(default_factory=Resources)
    """What is closed at the end of a shutdown. Whoever creates a client or a thread pool adds it."""

    # Optional dependencies.
    outbox: Outbox | None = None
    """None means that no events are sent."""
    fan_out: AsyncEventSink | None = None
    """Queues events with stored data for their subscribers. None means that no data is stored."""
    outcome_sink: AsyncEventSink | None = None
    scheduler: OutcomeSink | None = None
    dead_letters: DeadLetterSink | None = None
    """Stores events that cannot be delivered to functions."""
    delivery_reports: DeliveryReports | None = None
    """None means that new events go to eventing-rabbitmq, which has no such reports."""
    topology: Topology | None = None
    """The objects that the RabbitMQ operator declares."""
    call_counts: InvocationMetrics | None = None
    """Counts of failed invocations, by revision."""
    calls: StatisticsSource | None = None
    collected_logs: CollectedLogs | None = None
    """Function logs that another system collects. None means that the control plane stores them."""
    aging_objects: AgingObjects | None = None
    """None means that nothing expires."""
    volume: StorageVolume = field(default_factory=StorageVolume)
    workloads: Workloads | None = None
    is_ipv6_eks: Callable[[], bool] = lambda: False
    """Asks the cluster. Raises DependencyUnavailable."""
    pod_poller: Callable[[FunctionId | None], Sequence[Json]] | None = None
    """Replaces `pod_logs.pods` in tasks that run every few seconds."""
    pod_lifetimes: Callable[[], PodLifetimes] | None = None
    """Starts the pod watch and returns what it has seen. None means that usage is not metered."""
    pod_identity: type[PodIdentity] = PodIdentity
    """Only the local platform replaces this check."""
    system: System = REAL
    """Clocks, sleep, threads and locks."""
    find_storage_problem: Callable[[float], str | None] = lambda seconds: ""
    """Returns why the storage is unsuitable, or "". None means that the test needs more seconds."""

    def __post_init__(self) -> None:
        """Create the caches and stores."""
        if self.clock is utc_now:
            self.clock = self.system.now
        settings, clock, objects, system = self.settings, self.clock, self.objects, self.system
        self.archive = self.resources.add(Archive(objects, system))
        self.tenants = tenant_records.TenantRecords(objects, self.task_cursor(tenant_records.TASK), system)
        build_limits = partial(self.tenants.override_limits, settings.build_limits, Quota.BUILDS)
        self.build_queue = BuildQueueReader(self.builds, build_limits, clock)
        self.build_slots = BuildSlots(self.builds, self.build_queue, clock, system)
        self.built_images = BuiltImages(objects)
        self.own_images = OwnImages(objects, settings)
        self.names = FunctionNames(self.stacks, objects)
        self.function_list = FunctionList(self.stacks, clock, system, self.names.identify)
        self.ownership = BucketOwnership(objects, settings, system)
        self.secret_owners = SecretOwners(objects, self.function_list)
        self.plans = PendingPlanIndex(objects, self.stacks, clock, system)
        self.secret_changes = SecretChangeStore(objects)
        self.gates = ApprovalGates(settings.gates, self.plans)
        self.revision_code = RevisionCodeStore(self.store, settings)
        self.open_runs = OpenRuns(objects, system)
        self.planner = Planner(
            settings=settings,
            stacks=self.stacks,
            store=self.store,
            gates=self.gates,
            plans=self.plans,
            open_runs=self.open_runs,
            clock=clock,
            system=system,
        )
        create_budget = partial(
            StorageBudget,
            objects,
            limit=settings.tenants.logs_mib * MIB // 2,  # Logs must not use up the room for failures.
            days=settings.storage.context_days,
            system=system,
            has_room=self.volume.has_room_for_detail if settings.has_cluster_storage else None,
        )
        self.bucket_logs = BucketLogStore(objects, system, create_budget(LOGS))
        self.runs = RunStore(objects, clock, system, create_budget(ROOTS[0]))
        self.history_buffer = HistoryBuffer(system)
        self.invocation_history = InvocationHistory(
            objects,
            self.pod_logs,
            self.state,
            self.history_buffer.invocations,
            settings,
            clock,
            system,
        )
        sends_to_triggers = settings.triggers and settings.switching_to != AMQP
        self.triggers = FunctionTriggers(
            self.services.trigger if settings.triggers else None,
            system,
            sends_to_broker=settings.switching_to != AMQP,
            changes=TriggerChanges(self.services, self.broker, self.state, system)
            if sends_to_triggers
            else None,
        )
        self.rollouts = RolloutObserver(self.services, self.triggers, self.functions.unreachable_reason)
        self.poll_pods = self.pod_poller or self.pod_logs.pods
        self.capacity = CapacityMonitor(
            self.poll_pods,
            self.services.list_rejected_revisions,
            self.services.list_quotas,
            self.services.annotate_revision,
            system,
        )
        self.renewals = Renewals(settings, self.stacks, self.services, clock, system)
        self.addresses = PublicAddresses(self.services, system)
        reserved = reservations.Reservations(self.task_cursor(reservations.TASK), clock, system)
        self.image_count = image_count.ImageCount(self.images, self.task_cursor(image_count.TASK))
        self.stage_expiries = Expiries(objects, system)
        self.quotas = TenantQuotas(
            settings, self.tenants, reserved, self.stage_expiries, self.function_list, system
        )
        self.storage_quota = StorageQuota(settings, self.store, self.function_list, self.quotas, system)
        self.job_runs = JobRuns(self.jobs, self.runs, self.state, settings, self.quotas, clock)
        self.observers: tuple[UpdateObserver, ...] = (
            BuildRecorder(self.archive, self.build_logs, clock, system),
            ProvenanceRecorder(self.archive, self.build_logs, settings, system),
            self.revision_code,
            self.invocation_history,
            self.built_images,
            self.own_images,
            self.gates,
        )
        """Observers that record something about each update. They do not depend on each other."""
        # Added after the clients and so closed before them, because running updates still use them.
        self.resources.callback(self.stacks.close, STACKS_GRACE_SECONDS)

    def state(self, function: FunctionId) -> FunctionState:
        """Return a function's recorded state, which is absent if it is unknown. Raises PlatformError."""
        return self.names.read(function).state
