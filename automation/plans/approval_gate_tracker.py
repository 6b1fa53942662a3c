"""Looks up a function's approval gates, tracks pending plans, and counts plans by outcome."""

import logging
from typing import Final

from automation.concurrency.threads import ThreadSafeCounter
from automation.events.model import Event, FunctionEvent, FunctionId
from automation.functions.pending_approval import PendingApproval
from automation.functions.plan_ids import EXPIRED, REJECTED
from automation.functions.state import FunctionState
from automation.plans.pending_plan_index import PendingPlanIndex
from components.settings import approval_rules
from components.settings.approval_rules import GateSettings

PENDING_APPROVAL: Final = "parked"
APPROVED: Final = "approved"
OUTCOMES: Final = (PENDING_APPROVAL, APPROVED, EXPIRED, REJECTED)

_LOG: Final = logging.getLogger(__name__)


class ApprovalGates:
    """Approval gate rules and counters. Thread-safe. Decisions depend only on recorded state."""

    def __init__(self, settings: GateSettings, pending: PendingPlanIndex) -> None:
        self._pending_plans = pending
        self.rules = approval_rules.parse(settings.rules) if settings.rules else ()
        self.expiry_seconds = settings.expiry_seconds
        """Seconds after which a pending approval expires."""
        self.counts = ThreadSafeCounter(OUTCOMES)
        """Number of plans that this process handled, by outcome."""

    def rules_for(self, function: FunctionId) -> list[approval_rules.Rule]:
        """Return the rules for a function. If there are none, its events need no plan.

        A rule that names a function applies in every stage, so that a stage cannot be used to bypass it.
        """
        in_production = FunctionId(function.owner, function.parser_id)
        return [rule for rule in self.rules if rule.is_for(function) or rule.is_for(in_production)]

    def max_differing_invocations(self, function: FunctionId) -> int | None:
        """Return how many invocations may differ or fail in a replay test, or None if no rule applies."""
        limits = (rule.calls_differ_above for rule in self.rules_for(function))
        return min((limit for limit in limits if limit is not None), default=None)

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver. Index the new pending plan, and count the outcome of the previous one."""
        previous, current = old.pending_approval, new.pending_approval
        if previous and (current is None or current.plan_id != previous.plan_id):
            self._pending_plans.erase_event(previous.plan_id)
            if outcome := _outcome(previous, new, event):
                self._count(outcome, new.function, previous)
        if current and (previous is None or current.plan_id != previous.plan_id):
            self._pending_plans.add(new.function, current)
            self._count(PENDING_APPROVAL, new.function, current)

    def _count(self, outcome: str, function: FunctionId, pending_approval: PendingApproval) -> None:
        self.counts.add(outcome)
        extra = {
            "kl_function": str(function),
            "kl_event_id": pending_approval.id,
            "kl_plan_id": pending_approval.plan_id,
            "kl_gates": ",".join(pending_approval.rules),
        }
        _LOG.info("plan at an approval gate was %s", outcome, extra=extra)


def _outcome(pending_approval: PendingApproval, state: FunctionState, event: Event | None) -> str:
    """Return the outcome of a plan that is no longer pending, or "" if it was superseded."""
    if isinstance(event, FunctionEvent) and event.meta.plan_id == pending_approval.plan_id:
        return APPROVED
    plan_replies = (
        reply for reply in reversed(state.handled) if reply.fields.get("plan_id") == pending_approval.plan_id
    )
    return next((reply.status for reply in plan_replies if reply.status in (EXPIRED, REJECTED)), "")
