"""The outcome of one deployment, which its sender identifies by the ID of its event.

A function's phase cannot tell: it is `ready` again after a failed build and after an automatic rollback.
"""

from typing import Final, cast

from automation.api_types.functions import DeploymentJson, FunctionJson
from automation.functions.conditions import Level, Reason
from automation.functions.duplicates import SUPERSEDED
from automation.functions.plan_ids import EXPIRED, REJECTED
from automation.functions.replies import DELETED
from automation.functions.state import FunctionState
from automation.functions.status import deployment_outcome

IN_PROGRESS: Final = "in_progress"
_STATES: Final = {Level.WAITS: IN_PROGRESS, Level.ASKS: "blocked", Level.FAILED: "failed"}
_NEVER_APPLIED: Final = {
    SUPERSEDED: ("superseded", "The change was superseded by another change"),
    REJECTED: ("failed", "The change was rejected by an approver"),
    EXPIRED: ("failed", "The change was not approved in time"),
}


def describe_deployment(
    state: FunctionState, description: FunctionJson, event_id: str
) -> DeploymentJson | None:
    """Return the outcome of the deployment that an event has requested, or None if the record has none."""

    def describe(outcome: str, title: str, cause: str = "") -> DeploymentJson:
        return {"id": event_id, "state": outcome, "message": ": ".join(filter(None, (title, cause.strip())))}

    if state.pending_approval and state.pending_approval.id == event_id:
        return describe("blocked", "The change is pending approval", state.pending_approval.plan_id)
    event = next((each for each in reversed(state.handled) if each.id == event_id), None)
    if event is None:
        return None
    if event.status in _NEVER_APPLIED:
        return describe(*_NEVER_APPLIED[event.status], event.reason if event.status == REJECTED else "")
    revision, replay_test = (
        cast("int | None", event.fields.get("revision")),
        str(event.fields.get("trial_id", "")),
    )
    # A build ID does not identify a revision: a restored or promoted revision may have the same build.
    build = "" if revision else str(event.fields.get("build_id", ""))
    if not (revision or build or replay_test):
        return None
    # A function that is deployed again after its deletion repeats the numbers of its revisions.
    if any(later.status == DELETED for later in state.handled[state.handled.index(event) :]):
        return describe("superseded", "The function was deleted")
    condition = deployment_outcome(description, revision, build, replay_test)
    if condition is None:
        return describe("ready", f"Revision {description['revision']} is ready")
    outcome = "superseded" if condition.reason is Reason.OVERTAKEN else _STATES[condition.level]
    return describe(outcome, condition.title, f"{condition.cause.rstrip()}\n{condition.advice}")
