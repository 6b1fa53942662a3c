"""The approval gates of a process: the rules that apply to a function, and counts of plans by outcome."""

import logging
from typing import Final

from automation.events.model import Event, FunctionEvent, FunctionId
from automation.functions.approvals import EXPIRED, REJECTED
from automation.functions.plans import PendingApproval
from automation.functions.state import FunctionState
from automation.pending_plans import PendingPlans
from automation.threads import Counts
from components.settings import approval_rules
from components.settings.approval_rules import GateSettings

PARKED: Final = "parked"
APPROVED: Final = "approved"
OUTCOMES: Final = (PARKED, APPROVED, EXPIRED, REJECTED)

_LOG: Final = logging.getLogger(__name__)


class ApprovalGates:
    """Rules and counts of approval gates, thread-safe. Decisions depend on the recorded states only."""

    def __init__(self, settings: GateSettings, waiting: PendingPlans) -> None:
        self._waiting = waiting
        self.rules = approval_rules.parse(settings.rules) if settings.rules else ()
        self.seconds = settings.expiry_seconds
        """Seconds after which a pending approval expires."""
        self.counts = Counts(OUTCOMES)
        """Number of plans of this process by outcome."""

    def rules_for(self, function: FunctionId) -> list[approval_rules.Rule]:
        """Return the rules for a function. Without any its events need no plan."""
        return [rule for rule in self.rules if rule.is_for(function)]

    def differing_calls(self, function: FunctionId) -> int | None:
        """Return how many calls may differ or fail in a function's trial; None: no rule wants one."""
        limits = (rule.calls_differ_above for rule in self.rules_for(function))
        return min((one for one in limits if one is not None), default=None)

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver. List the plan that waits now, and note what became of the one before."""
        was, waits = old.parked, new.parked
        if was and (waits is None or waits.plan_id != was.plan_id):
            self._waiting.forget_event(was.plan_id)
            if outcome := _outcome(was, new, event):
                self._count(outcome, new.function, was)
        if waits and (was is None or waits.plan_id != was.plan_id):
            self._waiting.note(new.function, waits)
            self._count(PARKED, new.function, waits)

    def _count(self, outcome: str, function: FunctionId, parked: PendingApproval) -> None:
        self.counts.add(outcome)
        extra = {
            "kl_function": str(function),
            "kl_event_id": parked.id,
            "kl_plan_id": parked.plan_id,
            "kl_gates": ",".join(parked.rules),
        }
        _LOG.info("plan at an approval gate was %s", outcome, extra=extra)


def _outcome(parked: PendingApproval, state: FunctionState, event: Event | None) -> str:
    """Return what became of a plan that no longer waits; empty if a later event took its place."""
    if isinstance(event, FunctionEvent) and event.meta.plan_id == parked.plan_id:
        return APPROVED
    ends = (one for one in reversed(state.handled) if one.fields.get("plan_id") == parked.plan_id)
    return next((one.status for one in ends if one.status in (EXPIRED, REJECTED)), "")
