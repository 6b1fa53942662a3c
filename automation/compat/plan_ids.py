"""Recognizes plan IDs from earlier releases, so that their pending plans can be approved."""

from collections.abc import Sequence

from automation.events.model import EventMeta
from automation.functions.approval_policy import MAX_RECORDED_ITEMS, recorded_steps
from automation.functions.pending_approval import PendingApproval
from automation.functions.plan_ids import ID_PREFIX, is_basis_digest, json_digest
from automation.functions.plan_model import Plan


def legacy_plan_id(contents: Sequence[object]) -> str:
    """Return the ID that the third 0.1.0 release gave a plan with these `plan_contents`.

    It does not include the function's name. Similar functions share it, so nothing new is stored under it.
    """
    return ID_PREFIX + json_digest(contents)


def matches_legacy_approval(pending: PendingApproval, meta: EventMeta, plan: Plan) -> bool:
    """Whether an event has the plan that the first or second 0.1.0 release recorded for approval.

    Those releases derived IDs from the rendered objects, which can no longer be reproduced. They planned no
    further than the event itself, so `plan` must not either. They did not count Secrets in variables as
    permissions.
    """
    if is_basis_digest(pending.base_version) or pending.outdated:
        return False
    event = (meta.plan_id, meta.source, meta.id, meta.type)
    is_same_event = event == (pending.plan_id, pending.source, pending.id, pending.type)
    permissions = [str(permission) for permission in plan.rights[0] if not permission.configured]
    # Recording a state may reorder the stack's resources, and with them the steps.
    recorded = (dict(pending.changes), sorted(pending.steps), list(pending.rights_gained))
    return is_same_event and recorded == (
        plan.counts,
        sorted(recorded_steps(plan)),
        permissions[:MAX_RECORDED_ITEMS],
    )
