"""Interprets the outputs, leases and pending operations of stacks that version 0.2.0 or earlier wrote.

Those releases also wrote the environment's outputs when they applied no object, so the outputs prove nothing.
They did not record the revision that Knative creates after a change of the environment either. Each of their
writes drops the output `template`, which therefore identifies such a stack, also during a rolling update.

Every update of a stack calls this module, so it cannot be in `automation.compat`, which depends on stacks.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from automation.events.model import FunctionId
from automation.functions.program import TEMPLATE
from automation.functions.state import FunctionState

_LEGACY_LEASE_SECONDS: Final = 120


def has_unverified_outputs(outputs: Mapping[str, Any]) -> bool:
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


def lease_seconds(lease: Mapping[str, Any]) -> float:
    """Return a lease's duration. Version 0.2.0 recorded none, and did not renew its leases."""
    seconds: float = lease.get("leaseSeconds", _LEGACY_LEASE_SECONDS)
    return seconds


def is_created_from(live: Mapping[str, Any], declared: Mapping[str, Any], field_manager: str) -> bool:
    """Whether `field_manager` created an object from a declaration, judging by the metadata of both.

    Pulumi, like version 0.2.0 and earlier, records pending operations without an update ID. Its provider
    appends a random suffix to the manager's name.
    """
    has_manager = any(
        entry.get("manager", "").startswith(field_manager) for entry in live.get("managedFields") or ()
    )
    return has_manager and (declared.get("labels") or {}).items() <= (live.get("labels") or {}).items()
