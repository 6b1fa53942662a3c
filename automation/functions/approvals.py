"""Approval gates: which rules a plan trips, and how an event waits for approval. Pure.

A pending approval is part of its function's record, with what the function was when it was planned.
"""

import datetime
import hashlib
import json
import unicodedata
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from automation.events.model import EventMeta, Reply, Sender
from automation.functions.description import configuration
from automation.functions.plan_summary import Line
from automation.functions.plans import Demand, PendingApproval, Plan
from automation.functions.replies import PLAN
from automation.functions.state import BuildStatus, FunctionState, Handled
from automation.functions.transition import SUPERSEDED, answered
from components.settings.approval_rules import Rule

# The id of a plan: a digest of what its approver sees of the function, before and after.
#
# How the function is written into objects is no part of it, except for the rights and the demand that change,
# by the end of the event's build at the latest. So a plan stays valid when a revision becomes ready, and when
# another release of the service writes objects differently. The id need not be stored, and an event that
# wants the same has the same id.

ID_PREFIX: Final = "plan-"
_DIGITS: Final = 32

EXPIRED: Final = "expired"
"""The recorded status of an event that was not approved in time."""

REJECTED: Final = "rejected"
"""The recorded status of an event whose plan was rejected."""

REFUSED: Final = frozenset({EXPIRED, REJECTED})
"""After such an event its plan's id stands for nothing: an equal event needs an approval of its own."""

_BASIS: Final = "function-"
"""Prefix of `basis`; the releases before recorded the stack's version in its place."""


def basis(state: FunctionState) -> str:
    """Return a digest of the function that a plan starts from."""
    return _BASIS + _digest(_seen(state))


def is_basis(text: str) -> bool:
    """Whether a text is from `basis`."""
    return text.startswith(_BASIS)


def plan_ids(
    before: FunctionState, after: FunctionState, plan: Plan, code: object, canary: Sequence[int] = ()
) -> tuple[str, str]:
    """Return the id of the plan that leads from one state to the other, and the one that 0.1.0 gave it.

    That one is the same for functions that are alike, so nothing new is stored by it.

    `code` is what the event builds, as JSON; None: nothing. The hash of its context is not compared, because
    that has the platform's own files as well. `canary` are the shares that the event sets.
    """
    wanted = _seen(after)
    if code is not None:
        wanted = {**wanted, "image": None, "building": code}
    shares = _share(after) if _promotes(before, after) else list(canary)
    seen = [_seen(before), wanted, shares, *_affected(plan)]
    return ID_PREFIX + _digest([str(before.function), *seen]), ID_PREFIX + _digest(seen)


def end_digest(ended: FunctionState, canary: Sequence[int], plan: Plan) -> str:
    """Return a digest of what an approver sees of a build's end, equal before the build and after it.

    `ended` is the state then, to which `plan` leads, and `canary` are the shares set for its deployment.
    """
    return _digest(
        [
            ended.deployment.content_hash if ended.deployment else None,
            configuration(ended.configuration),
            list(canary),
            *_affected(plan),
            sorted(f"{step.op} {step.type} {step.name}" for step in plan.steps if step.removes),
        ]
    )


def _affected(plan: Plan) -> list[Any]:
    """Return the rights and the demand that change."""
    costs = [found and (found.cores, found.gib) for found in plan.instances]
    return [[list(map(str, side)) for side in plan.rights], costs if costs[0] != costs[1] else None]


def _seen(state: FunctionState) -> dict[str, Any]:
    build, deployment = state.build, state.deployment
    return {
        "deleted": state.deleted_at is not None,
        "image": deployment.image if deployment else None,
        "building": build.content_hash if build and build.is_live else None,
        "configuration": configuration(state.configuration),
        "handler": state.handler or None,
        "refused": next((one.id for one in reversed(state.handled) if one.status in REFUSED), None),
        # Ids of earlier releases know no Jobs.
        **({"jobs": vars(state.jobs)} if state.jobs else {}),
    }


def _promotes(before: FunctionState, after: FunctionState) -> bool:
    """Whether only the share of the newest revision changes."""
    numbers = [state.deployment.number if state.deployment else 0 for state in (before, after)]
    return numbers[0] == numbers[1] and _share(before) != _share(after)


def _share(state: FunctionState) -> int:
    return state.rollout.percent if state.rollout else 100


def _digest(contents: object) -> str:
    return hashlib.sha256(json.dumps(contents, sort_keys=True).encode()).hexdigest()[:_DIGITS]


PARKED: Final = "parked"
"""The reply status of an event that waits for approval."""

_SHOWN: Final = 20
"""Steps, rights and lines of a plan that are recorded, 20 of each; the reply lists all."""


@dataclass(frozen=True, kw_only=True)
class Ending:
    """The end of a pending approval whose event is not carried out."""

    status: str = REJECTED
    reason: str = ""
    by: str = ""
    """Name of the sender that rejected the plan."""


def matching_rules(rules: Iterable[Rule], plan: Plan) -> tuple[str, ...]:
    """Return the names of the rules that a plan trips, in the rules' order."""
    return tuple(rule.name for rule in rules if _trips(rule, plan))


def _trips(rule: Rule, plan: Plan) -> bool:
    steps = (step for step in plan.steps if not rule.kinds or step.kind in rule.kinds)
    counted = [step for step in steps if step.op in rule.steps]
    strands = rule.runs_above is None or sum(plan.runs.values()) > rule.runs_above
    count = len(counted) + (plan.changes_jobs and not rule.kinds and "update" in rule.steps)
    widens = bool(plan.rights[0]) or not rule.rights_widened
    harms = rule.calls_differ_above is None or plan.harmed > rule.calls_differ_above
    return count > rule.more_than and widens and strands and harms and _demands(rule, plan)


def _demands(rule: Rule, plan: Plan) -> bool:
    """Check that the function may use more than the rule's limits, and more than before.

    So an approved amount needs no new approval with every build.
    """
    before, after = (found or Demand() for found in plan.demand)
    limits = (
        (rule.cores_above, before.cores, after.cores),
        (rule.gib_above, before.gib, after.gib),
        (rule.monthly_usd_above, before.monthly_usd, after.monthly_usd),
    )
    return all(limit is None or now > max(limit, once) for limit, once, now in limits)


def park(
    meta: EventMeta,
    plan: Plan,
    plan_id: str,
    rules: tuple[str, ...],
    now: datetime.datetime,
    seconds: int,
    summary: Iterable[Line] = (),
) -> PendingApproval:
    """Return the pending approval of an event; it expires after `seconds`."""
    summary = sorted(summary, key=lambda line: not line.attention)  # lists have room for the beginning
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
        steps=_steps(plan),
        rights_gained=tuple(map(str, plan.rights[0][:_SHOWN])),
        by=meta.sender.name if meta.sender else "",
        senders=meta.sender.also if meta.sender else (),
        summary=tuple(f"{line.about}: {line.text}" for line in summary)[:_SHOWN],
    )


def joined(parked: PendingApproval, other: PendingApproval) -> PendingApproval:
    """Return an approval that those may not give either who sent the event of the other one."""
    new = {other.by, *other.senders} - {"", parked.by, *parked.senders}
    return replace(parked, senders=(*parked.senders, *sorted(new))) if new else parked


def _steps(plan: Plan) -> tuple[str, ...]:
    return tuple(f"{step.op} {step.type} {step.name}" for step in plan.steps[:_SHOWN])


def is_as_parked(parked: PendingApproval, meta: EventMeta, plan: Plan) -> bool:
    """Whether an event has the plan that an earlier release parked it with, as far as that was recorded.

    Those releases made ids of the objects as they wrote them, which cannot be computed any more. They planned
    no further than the event itself, as `plan` has to, and did not count Secrets in variables as rights.
    """
    if is_basis(parked.base_version) or parked.outdated:
        return False
    event = (meta.plan_id, meta.source, meta.id, meta.type)
    same = event == (parked.plan_id, parked.source, parked.id, parked.type)
    rights = [str(right) for right in plan.rights[0] if not right.configured]
    # Recording a state may reorder the stack's resources, and with them the steps.
    recorded = (dict(parked.changes), sorted(parked.steps), list(parked.rights_gained))
    return same and recorded == (plan.counts, sorted(_steps(plan)), rights[:_SHOWN])


def refusal(sender: Sender, plan_id: str, waiting: PendingApproval | None, rules: tuple[str, ...]) -> str:
    """Return why a token's holder may not approve a plan; empty if it may.

    `waiting` is the plan if it waits for approval. `rules` are those that it trips and could wait for, so
    that a plan from a dry run cannot bypass a gate.
    """
    if waiting is None and rules:
        names = ", ".join(rules)
        return (
            f"{plan_id} requires approval (gates: {names}); send the event without planid so that "
            "another sender can approve it"
        )
    if waiting is None:
        why = f"this token lacks the deploy permission, and {plan_id} is not pending approval"
        return "" if sender.deploys else why
    if not sender.approves:
        return f"this token lacks the approve permission, and {plan_id} is pending approval"
    if are_one_person((sender.name, *sender.also), (waiting.by, *waiting.senders)):
        return f"{plan_id} must be approved by another sender: {sender.name} requested the change"
    return ""


def are_one_person(some: Iterable[str], others: Iterable[str]) -> bool:
    """Whether two lists of names have a person in common; an empty name is nobody's.

    Names differ by the way that people signed in: a token's name, or an address.
    Case, spaces at the ends and the ways to write a character in Unicode do not count.
    """
    return not set(map(_form, some)).isdisjoint({_form(name) for name in others} - {""})


def _form(name: str) -> str:
    folded = unicodedata.normalize("NFKC", name).casefold()
    return unicodedata.normalize("NFKC", folded).strip()


def with_expiry(state: FunctionState, now: datetime.datetime) -> FunctionState:
    """Return the state with an expired approval recorded as a handled event.

    Every reader computes this from the time; the stack's record follows with its next update.
    """
    parked = state.parked
    if parked is None or now < parked.expires_at:
        return state
    return _ended(state, parked, Ending(status=EXPIRED), parked.expires_at, now)


def rejected(state: FunctionState, plan_id: str, ending: Ending, now: datetime.datetime) -> FunctionState:
    """Return the state with the plan rejected; unchanged if the plan does not wait for approval."""
    parked = state.parked
    return state if parked is None or parked.plan_id != plan_id else _ended(state, parked, ending, now, now)


def _ended(
    state: FunctionState,
    parked: PendingApproval,
    ending: Ending,
    at: datetime.datetime,
    now: datetime.datetime,
) -> FunctionState:
    """Return the state with the pending approval recorded as a handled event."""
    handled = Handled(
        source=parked.source,
        id=parked.id,
        type=parked.type,
        at=at,
        status=ending.status,
        fields={"plan_id": parked.plan_id, **({"rejected_by": ending.by} if ending.by else {})},
        reason=ending.reason,
    )
    waits = None if state.parked == parked else state.parked
    return answered(replace(state, parked=waits), [handled], now)


def replaced(before: FunctionState, decided: FunctionState) -> PendingApproval | None:
    """Return the pending approval whose place another event has taken."""
    was, waits = before.parked, decided.parked
    if was is None or (waits and (was.source, was.id) == (waits.source, waits.id)):
        return None
    return None if _is_carried_out(was, decided) else was


def _is_carried_out(parked: PendingApproval, decided: FunctionState) -> bool:
    """Return whether the event itself has taken effect, as it does once no rule holds it any more."""
    return any(
        (one.source, one.id) == (parked.source, parked.id) and one.status != SUPERSEDED
        for one in decided.handled
    )


def after(before: FunctionState, decided: FunctionState, now: datetime.datetime) -> FunctionState:
    """Update the pending approval after a decision.

    An event that is as new takes its place. It is outdated while the function is another than in its plan.
    """
    parked, desired_at = decided.parked, decided.desired_at
    if parked is None or decided == before:
        return decided
    if was := replaced(before, decided):
        by = f"superseded by {parked.type} {parked.id}, which is pending approval"
        return _ended(decided, was, Ending(status=SUPERSEDED, reason=by), now, now)
    if desired_at != before.desired_at and desired_at is not None and desired_at >= parked.time:
        if _is_carried_out(parked, decided):
            return replace(decided, parked=None)
        by = f"superseded by {decided.handled[-1].type} {decided.handled[-1].id}"
        return _ended(decided, parked, Ending(status=SUPERSEDED, reason=by), now, now)
    wanted = basis(decided)
    if is_basis(parked.base_version):
        outdated = wanted != parked.base_version
    else:
        outdated = parked.outdated or wanted != basis(before)
    return replace(decided, parked=replace(parked, outdated=outdated))


def with_approval(decided: FunctionState, approved: str) -> FunctionState:
    """Return the state with what was approved of its build's end, which counts until the function runs that.

    So a build that failed may be repeated.
    """
    build = decided.build
    kept = (approved or decided.approved) if build and build.status is not BuildStatus.SUCCEEDED else ""
    return decided if kept == decided.approved else replace(decided, approved=kept)


def superseded_reply(parked: PendingApproval | None, meta: EventMeta) -> Reply | None:
    """Return the reply to an event that is older than the one that waits for approval; else None."""
    if parked is None or (parked.source, parked.id) == (meta.source, meta.id):
        return None
    if meta.time is None or meta.time >= parked.time:
        return None
    message = f"a newer event ({parked.id}, {parked.time.isoformat()}) is pending approval"
    return Reply(status="skipped", message=message, fields={"event_id": meta.id, "plan_id": parked.plan_id})


def answer(planned: Reply, parked: PendingApproval) -> Reply:
    """Return the reply to an event that waits for approval: its plan, the rules it trips and its expiry."""
    shown = parked.as_json()
    gates, expires_at = shown["gates"], shown["expires_at"]
    names = ", ".join(parked.rules)
    message = (
        f"{parked.type} is pending approval (gates: {names}); to approve it, resend it with planid "
        f"{parked.plan_id} before {expires_at}"
    )
    fields = {**planned.fields, "gates": gates, "expires_at": expires_at}
    return Reply(status=PARKED, message=message, fields=fields, kind=PLAN)
