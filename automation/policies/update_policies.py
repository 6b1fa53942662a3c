"""Attaches admission, promotion, quotas, approval gates and suspensions to the processing of an event."""

import datetime
from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import replace

from automation.builds.preparation import PreparedContext
from automation.dependencies import Dependencies
from automation.errors import InvalidEvent
from automation.events.model import FunctionDeploy, FunctionEvent, FunctionId, Reply, ServiceDelete
from automation.functions import revisions, suspensions
from automation.functions.inputs import CodeRequest, EventInput, Promotion
from automation.functions.quota_usage import Usage, usage_of
from automation.functions.replies import Decision
from automation.functions.state import FunctionState
from automation.plans import planner
from automation.policies import event_admission
from automation.quotas.jobs import read_running_jobs
from automation.quotas.reservations import Amounts
from automation.secrets import secret_values
from automation.secrets.function_secrets import secret_name_of
from automation.stages import promotion
from automation.updates.collaborators import Collaborators, Proposal
from automation.updates.event_processor import is_image_missing
from components.settings.tenant_quotas import Quota


def select_collaborators(deps: Dependencies) -> Collaborators:
    """Return what `event_processor` uses of a process's dependencies."""
    return Collaborators(
        settings=deps.settings,
        clock=deps.clock,
        system=deps.system,
        tracer=deps.tracer,
        names=deps.names,
        stacks=deps.stacks,
        outbox=deps.outbox,
        store=deps.store,
        wrappers=deps.wrappers,
        images=deps.images,
        built_images=deps.built_images,
        builds=deps.builds,
        build_queue=deps.build_queue,
        build_slots=deps.build_slots,
        services=deps.services,
        rollouts=deps.rollouts,
        functions=deps.functions,
        jobs=deps.jobs,
        is_rolling_update=deps.renewals.is_rolling_update,
        policies=_Policies(deps),
        observers=deps.observers,
    )


class _Policies:
    """Implements `UpdatePolicies`."""

    def __init__(self, deps: Dependencies) -> None:
        self._deps = deps

    def admit(self, event: FunctionEvent, state: FunctionState) -> FunctionEvent:
        return event_admission.check_with_state(event, state, self._deps)

    def admit_code(self, event: FunctionEvent, state: FunctionState) -> list[str]:
        return event_admission.check_upgrade_evidence(event, state, self._deps)

    def enrich(self, request: EventInput, state: FunctionState) -> EventInput:
        deps = self._deps
        may_evict_revision = len(state.previous) >= revisions.HISTORY_LIMIT and state.may_have_runs
        return replace(
            request,
            differing_calls=deps.gates.max_differing_invocations(state.function),
            awaited=deps.open_runs.revisions(state.function) if may_evict_revision else frozenset(),
            secret_versions=self._list_secret_versions(state)
            if isinstance(request.event, ServiceDelete)
            else (),
        )

    def _list_secret_versions(self, state: FunctionState) -> tuple[str, ...]:
        data = {} if state.is_gone else self._deps.secret_storage.read(secret_name_of(state.function))
        if versions := secret_values.list_versions(data):
            with suppress(InvalidEvent):  # The Secret of that name is another function's.
                self._deps.secret_owners.require_for_function(state.function, dry_run=True)
                return tuple(sorted(versions))
        return ()

    def read_promotion(self, event: FunctionDeploy) -> Promotion | None:
        if event.promoted_from is None:
            return None
        source = self._deps.state(event.function.in_stage(event.promoted_from.stage))
        selected = promotion.select_revision(event, source, self._deps.settings.scans)
        if is_image_missing(selected.deployment.image, self._deps.images):
            raise promotion.rejection(event, "its image no longer exists; rebuild it there (CLI: --force)")
        return selected

    def adopt_context(
        self, submitted: PreparedContext, code: CodeRequest, promoted: Promotion
    ) -> AbstractContextManager[PreparedContext]:
        return promotion.adopt_context(submitted, code, promoted, self._deps.store, self._deps.settings)

    def reserve_quota(
        self, before: FunctionState, after: FunctionState, event: FunctionEvent
    ) -> AbstractContextManager[Mapping[Quota, Usage]]:
        quotas, tenant = self._deps.quotas, before.function.owner

        def read_usage() -> dict[FunctionId, Amounts]:
            counts_jobs = quotas.limits(tenant, (Quota.CPU, Quota.MEMORY))
            jobs = read_running_jobs(self._deps.job_runs.queue(), tenant) if counts_jobs else {}
            return quotas.read_functions(tenant) | jobs

        used, requested = usage_of(before), usage_of(after)
        return quotas.reserve(
            before.function, used, requested, read_usage, dry_run=event.meta.dry_run, has_ttl=_has_ttl(event)
        )

    def reserve_storage(
        self, before: FunctionState, context: PreparedContext, event: FunctionEvent
    ) -> AbstractContextManager[None]:
        quota, key = self._deps.storage_quota, context.build.context_key
        # A full quota never prevents the rebuild of a revision.
        is_rebuild = context.build.content_hash in before.content_hashes
        if is_rebuild or not quota.needs_room(before.function, key):
            return nullcontext()
        return quota.reserve(
            before.function, key, context.archive, dry_run=event.meta.dry_run, has_ttl=_has_ttl(event)
        )

    def has_gates(self, function: FunctionId) -> bool:
        return bool(self._deps.gates.rules_for(function))

    def preview(self, proposal: Proposal) -> Reply:
        return planner.PlannedEvent(proposal, self._deps.planner).dry_run_reply()

    def apply_gates(self, proposal: Proposal) -> tuple[Decision, str]:
        planned = planner.PlannedEvent(proposal, self._deps.planner)
        return planner.apply_gates(planned, proposal.decision, proposal.now)

    def owns_context_bucket(self) -> bool:
        return self._deps.ownership.is_proven()

    def apply_suspension(
        self, before: FunctionState, after: FunctionState, now: datetime.datetime
    ) -> FunctionState:
        deps, function = self._deps, after.function
        if after.deployment is None:
            return after
        if deps.tenants.must_stop(function):
            after = suspensions.stop(before, after)
        elif after.is_stopped and not (
            before.shutdown and before.shutdown.is_resuming
        ):  # Else it stops first.
            awaited = deps.open_runs.revisions(function) if after.may_have_runs else ()
            after = suspensions.resume(after, awaited, now, deps.settings.rollout)
        return suspensions.set_suspended(after, now, suspended=deps.tenants.is_suspended(function))


def _has_ttl(event: FunctionEvent) -> bool:
    return isinstance(event, FunctionDeploy) and event.ttl_seconds is not None
