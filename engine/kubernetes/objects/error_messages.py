"""Messages for API server errors: conflicts, missing permissions, and existing or missing objects."""

import re
from typing import Any

from engine.kubernetes.objects.cluster import Target
from engine.provider import ProviderError
from kn_common.kubernetes_client.rest import (
    AlreadyExists,
    ApiError,
    Conflict,
    Forbidden,
    NotFound,
    Unreachable,
)

Json = dict[str, Any]

UID_MISMATCH = "uid mismatch"
"""Part of the 409 error message for an apply to an object that no longer exists."""

_RBAC_DENIAL = re.compile(r'\buser "[^"]*".* (cannot|is attempting to grant) ', re.IGNORECASE)
"""Matches a 403 response about missing permissions. Webhooks, quotas and policies also respond 403."""


def provider_error(error: ApiError | Unreachable, action: str, target: Target | str) -> ProviderError:
    """Return the error for the user: the action, the object, the server's message and a remedy."""
    return ProviderError(error_message(error, action, target))


def error_message(error: ApiError | Unreachable, action: str, target: Target | str) -> str:
    """Return the message of `provider_error`."""
    head = f"cannot {action} {target}"
    if isinstance(error, AlreadyExists):
        import_id = target.id if isinstance(target, Target) else ""
        return (
            f"{head}: it already exists and was not created by this stack. To import it, set the resource "
            f"option import_={import_id!r}; otherwise choose another name or delete the object"
        )
    if isinstance(error, Conflict) and error.causes:
        return f"{head}: {_conflict_message(error)}"
    if action == "update" and is_missing(error):
        return (
            f"{head}: it no longer exists, or was replaced by another object. Refresh the stack; the next "
            "update then creates it"
        )
    if isinstance(error, Forbidden) and _RBAC_DENIAL.search(error.message):
        return f"{head}: permission denied. {error.message}"
    return f"{head}: {error.message if isinstance(error, ApiError) else error}"


def is_missing(error: Exception) -> bool:
    """Return whether the error means that the object does not exist."""
    if isinstance(error, NotFound):
        return True
    if isinstance(error, Conflict) and UID_MISMATCH in error.message:
        return True
    return isinstance(error, ApiError) and any(cause.get("field") == "metadata.uid" for cause in error.causes)


def _conflict_message(error: Conflict) -> str:
    """Return the conflicting fields with their owners, and the two remedies."""
    owned = [f"{cause.get('field', '?')} ({cause.get('message', 'conflict')})" for cause in error.causes]
    fields = [str(cause.get("field", "")).lstrip(".") for cause in error.causes]
    return (
        f"other field managers own these fields: {'; '.join(owned)}. To take ownership, set the annotation "
        'pulumi.com/patchForce: "true"; to leave them to their owner, set the resource option '
        f"ignore_changes={fields}"
    )
