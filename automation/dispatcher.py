"""Passes each event to the part of the control plane that processes its kind."""

from dataclasses import dataclass

from automation.callbacks.failure_causes import FailureCauses
from automation.callbacks.outcome_callbacks import OutcomeCallbacks
from automation.concurrency.threads import BoundedExecutor
from automation.dependencies import Dependencies
from automation.durable.runs import DurableRuns
from automation.events.function_ids import tenant_of
from automation.events.model import (
    BuildRequest,
    CustomEvent,
    Event,
    FunctionEvent,
    Invocation,
    JobStart,
    Notice,
    Reply,
    ServiceDelete,
)
from automation.functions import replies
from automation.invocations.invocation_handler import InvocationHandler
from automation.outbox import cloudevents
from automation.periodic.periodic_tasks import BUILDS, REPLAY_TESTS, ROLLOUTS, PeriodicTasks
from automation.policies import event_admission
from automation.status.late_schedules import LateSchedules
from automation.status.schedules import ScheduleMonitor
from automation.tenants.manager import TenantManager
from automation.updates.event_queues import EventQueues


@dataclass(frozen=True, kw_only=True)
class EventDispatcher:
    """Use it from one event loop only."""

    deps: Dependencies
    event_queues: EventQueues
    invocations: InvocationHandler
    callbacks: OutcomeCallbacks
    failure_causes: FailureCauses
    schedules: ScheduleMonitor
    late_schedules: LateSchedules
    durable_runs: DurableRuns
    tenants: TenantManager
    periodic_tasks: PeriodicTasks
    readers: BoundedExecutor

    async def handle(self, event: Event) -> Reply:
        """Process an event, and return the reply once its result is recorded.

        Events of one function are processed in call order. Raises PlatformError.
        """
        if event.function and event.meta.source == cloudevents.source(event.function):
            return replies.sent_by_platform(event.meta)
        if isinstance(event, Notice):
            if event.meta.dry_run:
                return replies.planned_notice(event)
            if event.outcome:
                await self.callbacks.report(event, await self.failure_causes.explain(event, event.outcome))
            return replies.acknowledged(event.kind)
        if isinstance(event, Invocation) and "schedule" in event.metadata and not event.meta.dry_run:
            self.schedules.record(event.function, str(event.metadata["schedule"]))
            if await self.late_schedules.is_duplicate(event):
                return replies.acknowledged("invoke.scheduled")
        if not isinstance(event, CustomEvent):
            self.deps.tenants.require_current(event.function.owner, event.meta)
        elif self.deps.tenants.cached:  # Publishing must not need the storage.
            self.deps.tenants.require_active(tenant_of(event.attributes))
        if isinstance(event, Invocation | JobStart | CustomEvent):
            return await self.invocations.handle(event)
        event = event_admission.check_spec(event, self.deps.settings)
        self.periodic_tasks.start()
        reply = await self.event_queues.submit(event)
        if not event.meta.dry_run:
            await self._follow_up(event, reply)
        return reply

    async def _follow_up(self, event: FunctionEvent, reply: Reply) -> None:
        """Stop the durable runs of a deleted function, and wake the tasks that continue a change."""
        settings = self.deps.settings
        if isinstance(event, ServiceDelete):
            # Check the state, because the event may be late, a duplicate or pending approval.
            state = await self.readers.call(self.deps.state, event.function)
            if state.is_gone:
                await self.durable_runs.stop_all(event.function)
                await self.tenants.forget(event.function)
        build_started = isinstance(event, BuildRequest) and reply.status == replies.STARTED
        if self.deps.build_queue.limits.are_set and not build_started:
            self.periodic_tasks.trigger(BUILDS)  # a build was queued, or a build slot was freed
        if reply.status in replies.ROLLED_OUT or (build_started and settings.pushes_images):
            self.periodic_tasks.trigger(ROLLOUTS)
        if reply.status == replies.HELD or (build_started and settings.pushes_images):
            self.periodic_tasks.trigger(REPLAY_TESTS)
