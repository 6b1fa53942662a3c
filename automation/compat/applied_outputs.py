"""Handles stacks that were last written by version 0.2.0 or earlier.

Those releases also wrote the environment's outputs when they applied no object, so the outputs prove nothing.
They did not record the revision that Knative creates after a change of the environment either. Each of their
writes drops the output `template`, which therefore identifies such a stack, also during a rolling update.
"""

from collections.abc import Callable, Mapping
from typing import Any

from automation.events.model import FunctionId
from automation.functions.program import TEMPLATE
from automation.functions.state import FunctionState


def are_unverified(outputs: Mapping[str, Any]) -> bool:
    """Whether the outputs of a deployed function may name settings that were never applied."""
    return TEMPLATE not in outputs


def names_replaced_revision(
    state: FunctionState, read_service: Callable[[FunctionId], Mapping[str, Any] | None]
) -> bool:
    """Whether Knative has created a revision after the one in the record. The function gets no request.

    Raises DependencyUnavailable.
    """
    deployment = state.deployment
    if deployment is None or not deployment.revision or state.applied is not deployment:
        return False
    status = (read_service(state.function) or {}).get("status") or {}
    return status.get("latestCreatedRevisionName") not in (None, deployment.revision)
