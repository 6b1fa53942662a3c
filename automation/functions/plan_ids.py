"""A plan's ID is a digest of what its approver sees of the function, before and after.

How the function is rendered into objects is not part of it, except for the permissions and resource demand
that change by the end of the event's build. A plan therefore stays valid when a revision becomes ready, and
when another release renders objects differently. The ID need not be stored, and an event that requests the
same change has the same ID.
"""

import hashlib
import json
from collections.abc import Sequence
from typing import Any, Final

from automation.events.model import FunctionId
from automation.functions.description import describe_configuration
from automation.functions.plan_model import Plan
from automation.functions.state import FunctionState
from components.manifests import public_address

ID_PREFIX: Final = "plan-"
_DIGITS: Final = 32

EXPIRED: Final = "expired"
"""The recorded status of an event that was not approved in time."""

REJECTED: Final = "rejected"
"""The recorded status of an event whose plan was rejected."""

DECLINED_STATUSES: Final = frozenset({EXPIRED, REJECTED})
"""After such an event, its plan ID is invalid. An identical event needs a new approval."""

_BASIS_PREFIX: Final = "function-"


def basis_digest(state: FunctionState) -> str:
    """Return a digest of the function that a plan starts from."""
    return _BASIS_PREFIX + json_digest(_approver_view(state))


def plan_id(function: FunctionId, contents: Sequence[object]) -> str:
    """Return the ID of a function's plan. `contents` is the result of `plan_contents`."""
    return ID_PREFIX + json_digest([str(function), *contents])


def plan_contents(
    before: FunctionState, after: FunctionState, plan: Plan, code: object, canary: Sequence[int] = ()
) -> list[object]:
    """Return what the ID of the plan between two states covers, as JSON.

    `code` is what the event builds, as JSON, or None. The hash of its context is not used, because the
    context also contains the platform's own files. `canary` are the traffic steps that the event sets.
    """
    desired = _approver_view(after)
    if code is not None:
        desired = {**desired, "image": None, "building": code}
    percentages = _traffic_percent(after) if _promotes(before, after) else list(canary)
    return [_approver_view(before), desired, percentages, *_permission_and_demand_changes(plan)]


def build_outcome_digest(ended: FunctionState, canary: Sequence[int], plan: Plan) -> str:
    """Return a digest of a build's outcome as the approver sees it. The build does not change it.

    `ended` is the state after the build, which `plan` leads to. `canary` are the traffic steps of its
    deployment. A public address is withdrawn before the build begins, so neither its removal nor lost
    permissions are part of the outcome.
    """
    (gained, _), costs = _permission_and_demand_changes(plan)
    removals = (step for step in plan.steps if step.removes and step.kind != public_address.KIND)
    return json_digest(
        [
            ended.deployment.content_hash if ended.deployment else None,
            describe_configuration(ended.configuration),
            list(canary),
            [gained, []],  # Records store this digest, so its input keeps its shape.
            costs,
            sorted(f"{step.op} {step.type} {step.name}" for step in removals),
        ]
    )


def _permission_and_demand_changes(plan: Plan) -> list[Any]:
    costs = [demand and demand.without_proxy for demand in plan.instances]
    return [[list(map(str, side)) for side in plan.rights], costs if costs[0] != costs[1] else None]


def _approver_view(state: FunctionState) -> dict[str, Any]:
    build, deployment = state.build, state.deployment
    return {
        "deleted": state.deleted_at is not None,
        "image": deployment.image if deployment else None,
        # Any change supersedes an upgrade, so a plan does not depend on one.
        "building": build.content_hash if build and build.is_live and not state.upgrade else None,
        "configuration": describe_configuration(state.configuration),
        "handler": state.spec.handler or None,
        "refused": next(
            (handled.id for handled in reversed(state.handled) if handled.status in DECLINED_STATUSES), None
        ),
        # Stored IDs of plans without Jobs lack this key.
        **({"jobs": vars(state.spec.jobs)} if state.spec.jobs else {}),
    }


def _promotes(before: FunctionState, after: FunctionState) -> bool:
    """Whether only the traffic percentage of the newest revision changes."""
    numbers = [state.deployment.number if state.deployment else 0 for state in (before, after)]
    return numbers[0] == numbers[1] and _traffic_percent(before) != _traffic_percent(after)


def _traffic_percent(state: FunctionState) -> int:
    return state.rollout.percent if state.rollout else 100


def json_digest(contents: object) -> str:
    """Return a digest of a JSON value, truncated to the length of a plan ID."""
    return hashlib.sha256(json.dumps(contents, sort_keys=True).encode()).hexdigest()[:_DIGITS]
