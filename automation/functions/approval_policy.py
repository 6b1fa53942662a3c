"""The rules of approval gates: which gates a plan triggers, and who may approve it.

A pending approval is part of its function's record, along with a digest of the function when it was planned.
"""

import datetime
import unicodedata
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Final

from automation.api_types.plans import PlanJson
from automation.events.model import EventMeta, Reply, Sender
from automation.functions.duplicates import SUPERSEDED, record_handled
from automation.functions.pending_approval import PendingApproval
from automation.functions.plan_ids import EXPIRED, REJECTED, basis_digest
from automation.functions.plan_model import Demand, Plan
from automation.functions.plan_summary import SummaryLine
from automation.functions.replies import PLAN
from automation.functions.state import BuildStatus, FunctionState, HandledEvent
from components.settings.approval_rules import Rule

PENDING_APPROVAL: Final = "parked"
"""The reply status of an event that waits for approval."""

MAX_RECORDED_ITEMS: Final = 20
"""Maximum number of a plan's steps, permissions and summary lines to record. The reply lists all."""


@dataclass(frozen=True, kw_only=True)
class ApprovalOutcome:
    """How a pending approval ends if its event is not applied."""

    status: str = REJECTED
    reason: str = ""
    by: str = ""
    """Name of the sender that rejected the plan."""


def matching_rules(rules: Iterable[Rule], plan: Plan) -> tuple[str, ...]:
    """Return the names of the rules that a plan triggers, in rule order."""
    return tuple(rule.name for rule in rules if _matches_rule(rule, plan))


def _matches_rule(rule: Rule, plan: Plan) -> bool:
    steps = (step for step in plan.steps if not rule.kinds or step.kind in rule.kinds)
    counted = [step for step in steps if step.op in rule.steps]
    strands_runs = rule.runs_above is None or sum(plan.runs.values()) > rule.runs_above
    count = len(counted) + (plan.changes_jobs and not rule.kinds and "update" in rule.steps)
    widens = bool(plan.rights[0]) or not rule.rights_widened
    changes_responses = rule.calls_differ_above is None or plan.harmed > rule.calls_differ_above
    return (
        count > rule.more_than
        and widens
        and strands_runs
        and changes_responses
        and _exceeds_demand_limits(rule, plan)
    )


def _exceeds_demand_limits(rule: Rule, plan: Plan) -> bool:
    """Return whether the function may use more than the rule's limits, and more than before.

    An approved amount therefore needs no new approval with every build.
    """
    before, after = (demand or Demand() for demand in plan.demand)
    limits = (
        (rule.cores_above, before.cores, after.cores),
        (rule.gib_above, before.gib, after.gib),
        (rule.monthly_usd_above, before.monthly_usd, after.monthly_usd),
    )
    return all(limit is None or new > max(limit, old) for limit, old, new in limits)


def new_pending_approval(
    meta: EventMeta,
    plan: Plan,
    plan_id: str,
    rules: tuple[str, ...],
    now: datetime.datetime,
    seconds: int,
    summary: Iterable[SummaryLine] = (),
) -> PendingApproval:
    """Create the pending approval of an event. It expires after `seconds`."""
    summary = sorted(summary, key=lambda line: not line.attention)  # lists show only the first lines
    return PendingApproval(
        source=meta.source,
        id=meta.id,
        type=meta.type,
        correlation_id=meta.correlation_id,
        time=min(meta.time or now, now),
        at=now,
        expires_at=now + datetime.timedelta(seconds=seconds),
        rules=rules,
        plan_id=plan_id,
        base_version=plan.version,
        changes=plan.counts,
        steps=tuple(f"{step.op} {step.type} {step.name}" for step in plan.steps[:MAX_RECORDED_ITEMS]),
        rights_gained=tuple(map(str, plan.rights[0][:MAX_RECORDED_ITEMS])),
        by=meta.sender.name if meta.sender else "",
        senders=meta.sender.also if meta.sender else (),
        summary=tuple(f"{line.about}: {line.text}" for line in summary)[:MAX_RECORDED_ITEMS],
    )


def merge_senders(pending: PendingApproval, other: PendingApproval) -> PendingApproval:
    """Return an approval that the other approval's senders may not grant either."""
    new_senders = {other.by, *other.senders} - {"", pending.by, *pending.senders}
    return replace(pending, senders=(*pending.senders, *sorted(new_senders))) if new_senders else pending


def denial_reason(
    sender: Sender, plan_id: str, pending: PendingApproval | None, rules: tuple[str, ...]
) -> str:
    """Return why a sender may not approve a plan, or an empty string.

    `pending` is the plan if it is pending approval. `rules` are the gates that it triggers, so that a plan
    from a dry run cannot bypass them.
    """
    if pending is None and rules:
        names = ", ".join(rules)
        return (
            f"{plan_id} requires approval (gates: {names}); send the event without planid so that "
            "another sender can approve it"
        )
    if pending is None:
        reason = f"this token lacks the deploy permission, and {plan_id} is not pending approval"
        return "" if sender.deploys else reason
    if not sender.approves:
        return f"this token lacks the approve permission, and {plan_id} is pending approval"
    if is_same_person((sender.name, *sender.also), (pending.by, *pending.senders)):
        reason = f"{plan_id} must be approved by another sender: {pending.by} requested the change"
        if is_same_person((sender.name,), (pending.by,)):
            return reason
        return (
            f"{reason}, and {sender.name} counts as the same person, because they share an issuer or a name"
        )
    return ""


def is_same_person(names: Iterable[str], others: Iterable[str]) -> bool:
    """Whether two lists of names have a person in common. An empty name never matches.

    A person's name is a token name or an email address, depending on how they signed in. Case, surrounding
    spaces and Unicode normalization are ignored.
    """
    return not set(map(_normalize_name, names)).isdisjoint({_normalize_name(name) for name in others} - {""})


def _normalize_name(name: str) -> str:
    folded = unicodedata.normalize("NFKC", name).casefold()
    return unicodedata.normalize("NFKC", folded).strip()


def with_expiry(state: FunctionState, now: datetime.datetime) -> FunctionState:
    """Return the state with an expired approval recorded as a handled event.

    Every reader computes this from the current time. The stack's record is changed by its next update.
    """
    pending = state.pending_approval
    if pending is None or now < pending.expires_at:
        return state
    return _close_approval(state, pending, ApprovalOutcome(status=EXPIRED), pending.expires_at, now)


def with_rejection(
    state: FunctionState, plan_id: str, outcome: ApprovalOutcome, now: datetime.datetime
) -> FunctionState:
    """Return the state with the plan rejected, or unchanged if the plan is not pending."""
    pending = state.pending_approval
    return (
        state
        if pending is None or pending.plan_id != plan_id
        else _close_approval(state, pending, outcome, now, now)
    )


def _close_approval(
    state: FunctionState,
    pending: PendingApproval,
    outcome: ApprovalOutcome,
    at: datetime.datetime,
    now: datetime.datetime,
) -> FunctionState:
    """Return the state with the pending approval recorded as a handled event."""
    handled = HandledEvent(
        source=pending.source,
        id=pending.id,
        type=pending.type,
        at=at,
        status=outcome.status,
        fields={"plan_id": pending.plan_id, **({"rejected_by": outcome.by} if outcome.by else {})},
        reason=outcome.reason,
    )
    remaining = None if state.pending_approval == pending else state.pending_approval
    return record_handled(replace(state, pending_approval=remaining), [handled], now)


def superseded_approval(before: FunctionState, decided: FunctionState) -> PendingApproval | None:
    """Return the pending approval that another event has superseded, if any."""
    previous, current = before.pending_approval, decided.pending_approval
    if previous is None or (current and (previous.source, previous.id) == (current.source, current.id)):
        return None
    return None if _has_taken_effect(previous, decided) else previous


def _has_taken_effect(pending: PendingApproval, after_event: FunctionState) -> bool:
    """Return whether the pending event was applied, which happens once no gate applies to it."""
    return any(
        (handled.source, handled.id) == (pending.source, pending.id) and handled.status != SUPERSEDED
        for handled in after_event.handled
    )


def update_pending_approval(
    before: FunctionState, decided: FunctionState, now: datetime.datetime
) -> FunctionState:
    """Update the pending approval after a decision.

    An event that is at least as new supersedes it. It is outdated while the function differs from the one in
    its plan.
    """
    pending, desired_at = decided.pending_approval, decided.desired_at
    if pending is None or decided == before:
        return decided
    if previous := superseded_approval(before, decided):
        reason = f"superseded by {pending.type} {pending.id}, which is pending approval"
        return _close_approval(decided, previous, ApprovalOutcome(status=SUPERSEDED, reason=reason), now, now)
    if desired_at != before.desired_at and desired_at is not None and desired_at >= pending.time:
        if _has_taken_effect(pending, decided):
            return replace(decided, pending_approval=None)
        reason = f"superseded by {decided.handled[-1].type} {decided.handled[-1].id}"
        return _close_approval(decided, pending, ApprovalOutcome(status=SUPERSEDED, reason=reason), now, now)
    outdated = basis_digest(decided) != pending.base_version
    return replace(decided, pending_approval=replace(pending, outdated=outdated))


def record_approved_plan(state: FunctionState, meta: EventMeta) -> FunctionState:
    """Return the state in which an approved event names its plan, as a rejected one does."""
    approved = state.find_handled(meta)
    handled = (
        replace(event, fields={**event.fields, "plan_id": meta.plan_id}) if event is approved else event
        for event in state.handled
    )
    return replace(state, handled=tuple(handled))


def with_approval(decided: FunctionState, approved: str) -> FunctionState:
    """Return the state with the approved build outcome, which is valid until it is deployed.

    A failed build may therefore be retried without a new approval.
    """
    build = decided.build
    digest = (approved or decided.approved) if build and build.status is not BuildStatus.SUCCEEDED else ""
    return decided if digest == decided.approved else replace(decided, approved=digest)


def superseded_reply(pending: PendingApproval | None, meta: EventMeta) -> Reply | None:
    """Return the reply to an event that is older than the one pending approval, or else None."""
    if pending is None or (pending.source, pending.id) == (meta.source, meta.id):
        return None
    if meta.time is None or meta.time >= pending.time:
        return None
    message = f"a newer event ({pending.id}, {pending.time.isoformat()}) is pending approval"
    return Reply(status="skipped", message=message, fields={"event_id": meta.id, "plan_id": pending.plan_id})


def pending_reply(planned: Reply, pending: PendingApproval) -> Reply:
    """Return the reply to an event that needs approval, with its plan, gates and expiry."""
    document = pending.as_json()
    approval: PlanJson = {"gates": document["gates"], "expires_at": document["expires_at"]}
    names = ", ".join(pending.rules)
    message = (
        f"{pending.type} is pending approval (gates: {names}); to approve it, resend it with planid "
        f"{pending.plan_id} before {document['expires_at']}"
    )
    fields = {**planned.fields, **approval}
    return Reply(status=PENDING_APPROVAL, message=message, fields=fields, kind=PLAN)
