"""Applies events and observations to functions, with what must happen around each update."""

from dataclasses import dataclass, replace
from typing import cast

from automation.dependencies import Dependencies
from automation.errors import PlatformError
from automation.events.model import (
    BuildStart,
    EventMeta,
    FunctionDeploy,
    FunctionEvent,
    FunctionId,
    FunctionRestart,
    Reply,
)
from automation.events.types import TYPE_PREFIX
from automation.function_stacks import records
from automation.functions import revisions
from automation.functions.inputs import BuildAdmitted, Observation, ReplayTestEnded, TombstoneExpired
from automation.functions.plan_summary import SummaryLine
from automation.functions.state import FunctionState
from automation.invocations.custom_events import CustomEventRouter
from automation.invocations.state_cache import FunctionStateCache
from automation.periodic.periodic_tasks import ROLLOUTS, PeriodicTasks
from automation.policies import event_admission, spec_resolution
from automation.policies.deleted_data import DeletedData
from automation.policies.update_policies import select_collaborators
from automation.repair.restoration import Action, Restorer
from automation.service_hooks import ServiceHooks
from automation.status.backlogs import Backlogs
from automation.tenants import suspension
from automation.updates import event_processor
from monitor.events import Message


@dataclass(frozen=True, kw_only=True)
class FunctionUpdates:
    """Thread-safe. Its methods block."""

    deps: Dependencies
    hooks: ServiceHooks
    states: FunctionStateCache
    custom_events: CustomEventRouter
    backlogs: Backlogs
    deleted_data: DeletedData
    periodic_tasks: PeriodicTasks

    def process_event(self, event: FunctionEvent, superseded: tuple[EventMeta, ...] = ()) -> Reply:
        """Process one event that changes a function. Raises PlatformError."""
        event, spec_notes = spec_resolution.resolve(event, self.deps)
        chain = self.custom_events.preview_routing(event) if isinstance(event, FunctionDeploy) else []
        try:
            with (
                event_admission.admit_to_stage(event, self.deps) as (admitted, notes),
                self.backlogs.purge_deleted(admitted),
            ):
                reply = event_processor.process_event(admitted, superseded, select_collaborators(self.deps))
        finally:
            self.states.invalidate(event.function)
        is_restart = isinstance(event, FunctionRestart) and not event.meta.dry_run
        if is_restart and (earlier := revisions.list_left_by_restart(self.deps.state(event.function))):
            self.deps.services.delete_pods(event.function, earlier)  # New ones read the current secrets.
        if chain:
            chain_lines = [SummaryLine(about="events", text=text).as_json() for text in chain]
            summary = [*cast(list[object], reply.fields.get("summary", [])), *chain_lines]
            reply = replace(reply, fields={**reply.fields, "events": chain, "summary": summary})
        return reply.with_notes([*spec_notes, *notes])

    def process_observation(self, function: FunctionId, observation: Observation, version: str = "") -> bool:
        """Apply an observation. See `event_processor.process_observation`."""
        if isinstance(observation, TombstoneExpired):
            self.deleted_data.delete_expired(function)
        try:
            return event_processor.process_observation(
                function, observation, select_collaborators(self.deps), version
            )
        finally:
            self.states.invalidate(function)

    def admit_build(self, function: FunctionId, job_name: str) -> bool:
        """Start the queued build of this Job. Return False if it is not queued. Raises PlatformError."""
        deadline = self.deps.settings.build.deadline_seconds
        return self.process_observation(function, BuildAdmitted(job_name=job_name, deadline_seconds=deadline))

    def report_build(self, result: Message) -> None:
        """Report the result of a build whose monitor has not. Raises PlatformError."""
        is_isolated = self.deps.settings.tenants.isolation
        (self.hooks.process_build_result if is_isolated else self.deps.builds.report)(result)

    def end_replay_test(self, function: FunctionId, ended: ReplayTestEnded) -> bool:
        """Record a replay test's verdict and wake the rollout watcher. Raises PlatformError."""
        changed = self.process_observation(function, ended)
        self.periodic_tasks.trigger_from_thread(ROLLOUTS)
        return changed

    def rebuild_lost_image(self, restorer: Restorer, function: FunctionId) -> None:
        """Start the build that a restore had to omit during a suspension. Raises errors that may pass."""
        event_id, event_type = str(self.deps.system.uuid()), f"{TYPE_PREFIX}command.build.retry"
        meta = EventMeta(id=event_id, source=suspension.SOURCE, type=event_type, correlation_id=event_id)
        try:
            if (plan := restorer.plan(function)).action is Action.BUILD:
                self.process_event(BuildStart.rebuild(meta, function, plan.revision, plan.why))
        except PlatformError as error:
            if error.retry_after is not None:  # Otherwise the function's status reports the missing image.
                raise


def flush_outbox(deps: Dependencies, stack: str) -> None:
    """Send the unsent events in a stack's record, then remove them. Raises PlatformError."""

    def without_events(state: FunctionState) -> FunctionState:
        if not state.outbox:
            return state
        assert deps.outbox
        deps.outbox.send(stack, state)
        return replace(state, outbox=())

    settings, stacks = deps.settings, deps.stacks
    records.rewrite(stacks, settings, stack, without_events, lambda _: "lifecycle events sent", deps.system)
