"""What `event_processor` uses. Features take part through `UpdatePolicies` and `UpdateObserver`."""

import datetime
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Protocol

from automation.builds.build_starts import BuildSlots
from automation.builds.built_images import BuiltImages
from automation.builds.history import UpdateObserver
from automation.builds.preparation import PreparedContext, Wrappers
from automation.builds.queue import BuildQueueReader
from automation.events.model import FunctionDeploy, FunctionEvent, FunctionId, Reply
from automation.function_stacks.names import FunctionNames
from automation.functions.inputs import CodeRequest, EventInput, Promotion
from automation.functions.pending_approval import PendingApproval
from automation.functions.quota_usage import Usage
from automation.functions.replies import Decision
from automation.functions.state import FunctionState
from automation.invocations.invoker import FunctionClient
from automation.invocations.job_queue import JobCluster
from automation.outbox.outbox import Outbox
from automation.ports import BuildObserver, DeploymentEngine, ImageRegistry, SourceStore, Tracer
from automation.rollouts.rollout_watcher import RolloutObserver, ServiceObserver
from automation.settings import AutomationSettings
from components.settings.tenant_quotas import Quota
from kn_common.system import System


@dataclass(frozen=True)
class Proposal:
    """A decision of the state machine that has not taken effect yet."""

    request: EventInput
    before: FunctionState
    decision: Decision
    context: PreparedContext | None
    pending: PendingApproval | None
    """The change that already waits for an approval."""
    now: datetime.datetime
    quota_usage: Mapping[Quota, Usage]
    """The tenant's usage after the change, for the quotas that it increases."""


class UpdatePolicies(Protocol):
    """Where features can reject, delay or inform an update. Methods raise PlatformError."""

    def admit(self, event: FunctionEvent, state: FunctionState) -> FunctionEvent:
        """Return the event to process, with the function's recorded name."""

    def admit_code(self, event: FunctionEvent, state: FunctionState) -> list[str]:
        """Check an event whose code can be built, and return notes for its reply."""

    def enrich(self, request: EventInput, state: FunctionState) -> EventInput:
        """Add what the state machine must know about approval rules and durable runs."""

    def read_promotion(self, event: FunctionDeploy) -> Promotion | None:
        """Return the revision of another stage that an event promotes, if any."""

    def adopt_context(
        self, submitted: PreparedContext, code: CodeRequest, promoted: Promotion
    ) -> AbstractContextManager[PreparedContext]:
        """Provide the promoted image's context, if the event's code would build an equivalent one."""

    def reserve_quota(
        self, before: FunctionState, after: FunctionState, event: FunctionEvent
    ) -> AbstractContextManager[Mapping[Quota, Usage]]:
        """Reserve the quota that the function's next state needs, until that state is recorded."""

    def reserve_storage(
        self, before: FunctionState, context: PreparedContext, event: FunctionEvent
    ) -> AbstractContextManager[None]:
        """Reserve room for a build's context, until it is stored."""

    def has_gates(self, function: FunctionId) -> bool:
        """Whether a change of a function may need an approval."""

    def preview(self, proposal: Proposal) -> Reply:
        """Return the reply to a dry run."""

    def apply_gates(self, proposal: Proposal) -> tuple[Decision, str]:
        """Return the decision, which may be to wait, and the digest of its approved build outcome."""

    def apply_suspension(
        self, before: FunctionState, after: FunctionState, now: datetime.datetime
    ) -> FunctionState:
        """Return the next state of a function, suspended or resumed as its tenant's record requires."""

    def owns_context_bucket(self) -> bool:
        """Whether objects that no record names may be deleted by their prefix."""


@dataclass(frozen=True, kw_only=True)
class Collaborators:
    """The clients and stores of an update."""

    settings: AutomationSettings
    clock: Callable[[], datetime.datetime]
    system: System
    tracer: Tracer
    names: FunctionNames
    stacks: DeploymentEngine
    outbox: Outbox | None

    # Builds.
    store: SourceStore
    wrappers: Wrappers
    images: ImageRegistry
    built_images: BuiltImages
    builds: BuildObserver
    build_queue: BuildQueueReader
    build_slots: BuildSlots

    # Rollouts.
    services: ServiceObserver
    rollouts: RolloutObserver
    functions: FunctionClient
    jobs: JobCluster
    is_rolling_update: Callable[[], bool]

    # Features.
    policies: UpdatePolicies
    observers: Sequence[UpdateObserver]

    def state(self, function: FunctionId) -> FunctionState:
        """Return a function's recorded state. Raises PlatformError."""
        return self.names.read(function).state
