"""Computes what an event would change up to the end of its build, and applies the approval gates.

An event whose plan triggers a gate waits for approval. The same event with that plan's ID approves it.
"""

import datetime
import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from automation.api_types.plans import Effect, PlanJson
from automation.durable.open_runs import OpenRuns
from automation.errors import ApprovalDenied, PlanOutdated
from automation.events.model import (
    BuildComplete,
    BuildFailed,
    BuildRequest,
    BuildStart,
    FunctionDeploy,
    FunctionId,
    FunctionPromote,
    FunctionRollback,
    Reply,
)
from automation.function_stacks import records
from automation.function_stacks.steps import compare_components
from automation.functions import access, approval_policy, plan_ids, replay_tests, replies, upgrades
from automation.functions.approval_policy import ApprovalOutcome
from automation.functions.authors import with_release_attempt
from automation.functions.build_forecast import after_build
from automation.functions.commands import ApplyStack, SendReply
from automation.functions.description import describe_rollout
from automation.functions.inputs import EventInput
from automation.functions.pending_approval import PendingApproval
from automation.functions.plan_ids import EXPIRED, REJECTED
from automation.functions.plan_model import CodeChange, Demand, Plan, Step, service_demand
from automation.functions.plan_permissions import Permission
from automation.functions.plan_summary import (
    SummaryLine,
    find_replaced_stable,
    is_upgrade_only,
    list_next_times,
    summarize_plan,
)
from automation.functions.program import function_args, function_program, history_settings_of, with_url
from automation.functions.replies import Decision
from automation.functions.state import Deployment, FunctionState
from automation.functions.state_machine import decide
from automation.jobs.job_runs import max_concurrent_jobs
from automation.plans.approval_gate_tracker import ApprovalGates
from automation.plans.code_changes import compare_code
from automation.plans.pending_plan_index import PendingPlanIndex
from automation.ports import DeploymentEngine, SourceStore
from automation.secrets.function_secrets import secret_name_of
from automation.settings import AutomationSettings
from automation.source import build_context
from automation.updates.collaborators import Proposal
from components.manifests import function as manifests
from kn_common.system import System

_BOOKKEEPING: Final = ("desired_at", "handled", "known", "strict_wrappers")


@dataclass(frozen=True, kw_only=True)
class Planner:
    """Previews stack updates, and closes pending approvals whose events are not applied."""

    settings: AutomationSettings
    stacks: DeploymentEngine
    store: SourceStore
    gates: ApprovalGates
    plans: PendingPlanIndex
    open_runs: OpenRuns
    clock: Callable[[], datetime.datetime]
    system: System

    def preview(self, before: FunctionState, after: FunctionState) -> tuple[Step, ...]:
        """Return the steps of the stack update between two states. Raises PlatformError."""
        if not before.shutdown:
            return self.stacks.preview(after.function.stack, function_program(after, self.settings, before))
        # Gates must see the change of the Knative Service, although it is applied only after the resumption.
        old, new = (
            function_program(replace(state, shutdown=None), self.settings, before)
            for state in (before, after)
        )
        return compare_components(old.components, new.components, self.settings.namespace)

    def expire(self, function: FunctionId) -> bool:
        """Record that an approval has expired. Return False if none has. Raises PlatformError."""
        now = self.clock()
        expired = self._close_pending(
            function, lambda state: approval_policy.with_expiry(state, now), EXPIRED
        )
        return expired is not None

    def reject(self, function: FunctionId, plan_id: str, outcome: ApprovalOutcome) -> PendingApproval | None:
        """Record that a plan is rejected and return it, or return None if it is not pending.

        Raises PlatformError.
        """
        now = self.clock()

        def apply_rejection(state: FunctionState) -> FunctionState:
            current = approval_policy.with_expiry(state, now)
            after = approval_policy.with_rejection(current, plan_id, outcome, now)
            return state if after is current else after

        return self._close_pending(function, apply_rejection, REJECTED)

    def _close_pending(
        self, function: FunctionId, transform: Callable[[FunctionState], FunctionState], outcome: str
    ) -> PendingApproval | None:
        """Record that a plan is no longer pending, and return it. None if `transform` changes nothing."""

        def message(state: FunctionState) -> str:
            return (
                f"{state.pending_approval.type} {state.pending_approval.id}: {outcome}"
                if state.pending_approval
                else outcome
            )

        stack = records.find_stack(self.stacks, function)
        states = records.rewrite(self.stacks, self.settings, stack, transform, message, self.system)
        if states is None:
            return None
        self.gates.after(*states, None)
        return states[0].pending_approval


class PlannedEvent:
    """The changes that an event would make. Creating it has no side effects, and raises PlatformError."""

    def __init__(self, proposal: Proposal, planner: Planner) -> None:
        request, before, now = proposal.request, proposal.before, proposal.now
        self.quota_usage = proposal.quota_usage
        self.request, self.before, self.context = request, before, proposal.context
        self.pending, self.planner, self._now = proposal.pending, planner, now
        state, commands = proposal.decision
        reply = next(command.reply for command in commands if isinstance(command, SendReply))
        self.reply = with_url(reply, state, planner.settings)
        """The reply that the event would get."""
        if reply.status == replies.HELD:
            state = decide(before, replace(request, passes_replay_test=True), now)[0]
        self.state = state
        """The state after the event."""
        updates = any(isinstance(command, ApplyStack) for command in commands)
        self.final_state = after_build(state, request, now) if updates and not reply.repeated else state
        """The state after the build that the event starts, or else after the event."""
        steps = planner.preview(before, replace(self.final_state, build=state.build)) if updates else ()
        self.why_tests_end = replay_tests.replay_test_loss_reason(
            before, self.final_state, planner.settings.functions.keeping
        )
        """Why the event makes replay tests impossible for the function. Empty if it does not."""
        self.plan = Plan(
            version=plan_ids.basis_digest(before),
            steps=steps,
            runs=planner.open_runs.counts(before.function) if steps and before.may_have_runs else {},
            jobs=(before.jobs, self.final_state.jobs),
            jobs_at_once=max_concurrent_jobs(planner.settings, before.function.owner),
            running=None
            if before.jobs == self.final_state.jobs
            else _current_demand(before, planner.settings),
            harmed=math.inf if self.why_tests_end else _count_regressions(before, state),
            restored_rights=_restored_permissions(request, before, self.final_state),
        )

    @cached_property
    def plan_id(self) -> str:
        """The ID with which this or an identical event can approve the plan."""
        event = self.request.event
        canary = event.canary if isinstance(event, FunctionDeploy) else ()
        contents = plan_ids.plan_contents(self.before, self.state, self.plan, self._code_identity(), canary)
        return plan_ids.plan_id(self.before.function, contents)

    @property
    def outcome_digest(self) -> str:
        """The digest of the build outcome that an approver sees. Empty if there is no build."""
        if isinstance(self.request.event, BuildComplete):
            return plan_ids.build_outcome_digest(self.final_state, self.before.canary, self.plan)
        if self.final_state is self.state:
            return ""
        return plan_ids.build_outcome_digest(self.final_state, self.state.canary, self.plan)

    @cached_property
    def summary(self) -> tuple[SummaryLine, ...]:
        """The plan's human-readable summary."""
        cpu_limit = self.planner.settings.functions.cpu_limit
        changes = summarize_plan(
            self.before, self.state, self.final_state, self.plan, self.code, cpu_limit, self.stable_code
        )
        return (
            *changes,
            *self._secret_lines(),
            *list_next_times(self.before, self.final_state, self._now),
            *self._superseded_lines(),
            *self._replay_test_lines(),
            *self._quota_lines(),
        )

    def _secret_lines(self) -> Iterator[SummaryLine]:
        """Name the secrets that end with a function, and those of its own that stay."""
        if self.before.is_gone or not self.state.deleted_at:
            return
        ended = {version.split(".", 2)[2] for version in self.state.deleted_secrets}
        if ended:
            text = (
                f"its secrets {', '.join(sorted(ended))}, after 24 hours or once a new function of this name "
                "is ready, unless another function references them"
            )
            yield SummaryLine(about="deletes", text=text, attention=True)
        own, variables = secret_name_of(self.before.function), self.before.configuration.secrets
        if kept := sorted({each.key for each in variables if each.secret == own} - ended):
            text = f"its secrets {', '.join(kept)}, but no new function of this name gets them"
            yield SummaryLine(about="keeps", text=text)

    def _superseded_lines(self) -> Iterator[SummaryLine]:
        """Describe the earlier changes that the event discards. No Kubernetes object stands for them."""
        before, test = self.before, self.before.replay_test
        kept = self.state.replay_test
        if test and test.is_open and (kept is None or kept.id != test.id or kept.is_dropped):
            yield SummaryLine(about="replaces", text=f"the change that waits in replay test {test.id}")
        decided = approval_policy.update_pending_approval(before, self.state, self._now)
        if not self.gates and (pending := approval_policy.superseded_approval(before, decided)):
            yield SummaryLine(
                about="replaces", text=f"the change that is pending approval ({pending.plan_id})"
            )
        waiting, meta = self.pending, self.request.event.meta
        is_other = waiting and (waiting.source, waiting.id) != (meta.source, meta.id)
        if self.gates and waiting and is_other and waiting.plan_id != self.plan_id:
            author = f" by {waiting.by}" if waiting.by else ""
            text = f"the change{author} that is pending approval ({waiting.plan_id})"
            yield SummaryLine(about="replaces", text=text, attention=True)
        promotion = self.request.promotion
        if promotion and (warning := upgrades.describe_undone_upgrade(before, promotion)):
            yield SummaryLine(about="upgrade", text=warning, attention=True)

    @property
    def effect(self) -> Effect:
        """What the event changes. Any field of the state counts, apart from those that every event writes."""
        before, after = self.before, self.final_state
        if self.summary or before.configuration != after.configuration:
            return "function"
        ignored = {name: getattr(before, name) for name in _BOOKKEEPING}
        return "none" if replace(after, **ignored) == before else "record"

    def _quota_lines(self) -> list[SummaryLine]:
        configured = self.planner.settings.tenants.quotas_of(self.before.function.owner)
        return [
            SummaryLine(
                about="quota",
                text=f"{quota}: {usage.used} of {usage.limit} after this change",
                attention=usage.used == usage.limit,
            )
            for quota, usage in self.quota_usage.items()
            if quota in configured
        ]

    @property
    def supports_replay_test(self) -> bool:
        """Whether a replay test could evaluate the event's result."""
        old, new = self.before.serving, self.final_state.deployment
        if not (old and new and isinstance(self.request.event, BuildRequest)):
            return False
        if not replay_tests.may_differ(old, new) or replay_tests.replay_test_unsupported_reason(
            self.before.function, old, new
        ):
            return False
        return not history_settings_of(old, self.planner.settings).off

    def _replay_test_lines(self) -> list[SummaryLine]:
        event, replay_test = self.request.event, self.before.replay_test
        if self.why_tests_end and self.request.differing_calls is not None:
            text = f"replay tests can no longer evaluate the function: {self.why_tests_end}"
            return [SummaryLine(about="calls", text=text, attention=True)]
        if isinstance(event, FunctionPromote) and event.replay_test and replay_test:
            text = replay_test.verdict.text if replay_test.verdict else "the replay test has not finished"
            return [SummaryLine(about="calls", text=text, attention=self.plan.harmed > 0)]
        is_required = self.request.differing_calls is not None or replay_tests.is_requested(
            event, self.final_state.spec
        )
        line = SummaryLine(about="calls", text="a replay test runs before the rollout")
        return [line] if is_required and self.supports_replay_test else []

    @cached_property
    def code(self) -> CodeChange | None:
        """The code changes relative to the running revision, or None if there are none."""
        return self._compare_code(self.before.deployment)

    @cached_property
    def stable_code(self) -> CodeChange | None:
        """The same for the stable revision of an unfinished rollout, if the event takes its traffic."""
        stable = find_replaced_stable(self.before, self.final_state)
        return self._compare_code(stable) if stable else None

    def _compare_code(self, old: Deployment | None) -> CodeChange | None:
        return compare_code(old, self.final_state, self.context, self.planner.store, self.planner.settings)

    @property
    def gates(self) -> tuple[str, ...]:
        """Names of the rules that make the event wait for approval."""
        return self.rules if self.rules and not self.is_approved else ()

    @cached_property
    def rules(self) -> tuple[str, ...]:
        """Names of the rules that the plan triggers."""
        if self._is_report:
            return ()
        return approval_policy.matching_rules(self.planner.gates.rules_for(self.before.function), self.plan)

    @property
    def _is_report(self) -> bool:
        """Whether the event is a build's result that leads to no deployment.

        It only ends the build, or repeats it in full. Gates hold changes, and no user has requested that one.
        """
        is_result = isinstance(self.request.event, BuildComplete | BuildFailed)
        return is_result and self.final_state.deployment == self.before.deployment

    @property
    def is_approved(self) -> bool:
        """Whether the event's result was already approved when its build started."""
        build, deployment = self.before.build, self.final_state.deployment
        has_same_handler = build and deployment and build.handler == deployment.handler
        return bool(self.before.approved and has_same_handler) and self.before.approved == self.outcome_digest

    def dry_run_reply(self) -> Reply:
        """Return the reply to a dry run: the plan, and the reply that the event would get."""
        event = self.request.event
        plan_reply = replies.planned(event.meta, self.before, self.state, self.plan, self.plan_id, self.reply)
        revisions = [
            state.deployment.number if state.deployment else None for state in (self.before, self.final_state)
        ]
        extra_fields: PlanJson = {
            "effect": self.effect,
            "quotas": {
                quota: {"increase": usage.increase, "used": usage.used, "limit": usage.limit}
                for quota, usage in self.quota_usage.items()
                if usage.limit is not None
            },
            "summary": [line.as_json() for line in self.summary],
            "code": self.code.as_json() if self.code else None,
            "stable_code": self.stable_code.as_json() if self.stable_code else None,
            "revision_before": revisions[0],
            "revision_after": revisions[1],
            "rollout": describe_rollout(self.final_state.rollout) if self.final_state.rollout else None,
            "reason": getattr(event, "reason", "") or None,
            "gates": list(self.gates),
            "upgrade_only": bool(self.plan.steps)
            and not any(self._superseded_lines())
            and is_upgrade_only(self.before, self.final_state, self.code),
            "can_be_tried": self.supports_replay_test,
            "widens_access": access.describe_widening(self.before, self.final_state) or None,
        }
        return replace(plan_reply, fields={**plan_reply.fields, **extra_fields})

    def _code_identity(self) -> list[object] | None:
        """Return a description of the code that the event builds, without the platform's own files."""
        if self.context is None:
            return None
        event = self.request.event
        assert isinstance(event, BuildRequest)
        digest = build_context.source_digest(self.context.archive, self.context.build.handler)
        location = event.source_bucket, event.source_prefix
        promoted = [self.request.promotion.deployment.image] if self.request.promotion else []
        return [digest, event.force, event.priority, event.language, event.runtime, *location, *promoted]


def apply_gates(planned: PlannedEvent, decision: Decision, now: datetime.datetime) -> tuple[Decision, str]:
    """Return the decision on an event, and the digest of its approved build outcome.

    If the event must wait for approval, that becomes the decision. The result of a build that was approved
    when it started passes the gates. So does a rebuild of the running revision's missing image. Raises
    PlanOutdated and ApprovalDenied for an event that approves a plan.
    """
    event = planned.request.event
    if event.meta.plan_id:
        _require_approval(planned)
        return (
            decision,
            planned.outcome_digest if planned.rules and event.meta.plan_id == planned.plan_id else "",
        )
    running = planned.before.deployment.number if planned.before.deployment else 0
    restores = isinstance(event, BuildStart) and event.revision == running > 0
    if restores or not planned.gates:
        return decision, planned.outcome_digest if restores else ""
    return _await_approval(planned, now), ""


def _require_approval(planned: PlannedEvent) -> None:
    """Raise PlanOutdated or ApprovalDenied if the event does not approve its plan."""
    meta, pending = planned.request.event.meta, planned.pending
    assert meta.plan_id
    if meta.plan_id != planned.plan_id:
        raise PlanOutdated(
            f"{meta.plan_id} is outdated: the current plan for this event is {planned.plan_id}; send the "
            "event with dryrun to review the current plan, then approve it"
        )
    if meta.sender is None:
        return
    matching = pending if pending and pending.plan_id == meta.plan_id else None
    if reason := approval_policy.denial_reason(
        meta.sender, meta.plan_id, matching, () if matching else planned.rules
    ):
        raise ApprovalDenied(reason)


def _await_approval(planned: PlannedEvent, now: datetime.datetime) -> Decision:
    """Return the decision that the event waits for approval. Nothing else changes, but an upgrade ends."""
    meta, before, seconds = planned.request.event.meta, planned.before, planned.planner.gates.expiry_seconds
    pending = approval_policy.new_pending_approval(
        meta, planned.plan, planned.plan_id, planned.rules, now, seconds, planned.summary
    )
    event, existing = planned.request.event, planned.pending
    if isinstance(event, FunctionDeploy) and event.upgrade and before.desired_at:
        pending = replace(pending, time=before.desired_at)  # Any change since then supersedes an upgrade.
    if superseded := approval_policy.superseded_reply(existing, meta):
        return Decision(before, (SendReply(reply=superseded),))
    if existing and existing.plan_id == pending.plan_id:
        pending = approval_policy.merge_senders(existing, pending)
    elif existing and (existing.source, existing.id) == (pending.source, pending.id):
        pending = approval_policy.merge_senders(pending, existing)
    send_reply = SendReply(reply=approval_policy.pending_reply(planned.dry_run_reply(), pending))
    if pending is existing:
        planned.planner.plans.add(before.function, existing)
        return Decision(before, (send_reply,))
    message = f"{pending.type} {pending.id}: pending approval"
    state = upgrades.yield_to(event, before, now)
    apply = ApplyStack(message=message, records=state == before)
    if pending.id == meta.id:
        state = with_release_attempt(state, planned.request, now)
    return Decision(replace(state, pending_approval=pending), (apply, send_reply))


def _count_regressions(before: FunctionState, after: FunctionState) -> float:
    """Return the regressions of the replay test that a promotion overrides. Infinite if unfinished."""
    replay_test = before.replay_test
    if not (
        replay_test
        and replay_test.is_open
        and after.replay_test
        and after.replay_test.id == replay_test.id
        and after.replay_test.revision
    ):
        return 0
    return replay_test.verdict.regressions if replay_test.verdict else math.inf


def _restored_permissions(
    request: EventInput, before: FunctionState, after: FunctionState
) -> tuple[Permission, ...]:
    """Return the permission that a rollback gains by accepting credentials that were since replaced."""
    event = request.event
    is_rollback = isinstance(event, FunctionRollback) or (isinstance(event, BuildStart) and event.revision)
    if not (is_rollback and access.restores_credentials(before, after)):
        return ()
    return (
        Permission(f"function {before.function}", "accept earlier tokens or signing keys", configured=True),
    )


def _current_demand(before: FunctionState, settings: AutomationSettings) -> Demand | None:
    """Return the current demand of the function's instances."""
    if before.deployment is None:
        return None
    return service_demand(manifests.knative_service(function_args(before, before.deployment, settings)))
