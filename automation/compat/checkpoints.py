"""Interprets the leases and pending operations that earlier releases wrote into a stack's checkpoint."""

from collections.abc import Mapping
from typing import Any, Final

_LEGACY_LEASE_SECONDS: Final = 120


def lease_seconds(lease: Mapping[str, Any]) -> float:
    """Return a lease's duration. Version 0.2.0 recorded none, and did not renew its leases."""
    seconds: float = lease.get("leaseSeconds", _LEGACY_LEASE_SECONDS)
    return seconds


def is_created_from(live: Mapping[str, Any], declared: Mapping[str, Any], field_manager: str) -> bool:
    """Whether `field_manager` created an object from a declaration, judging by the metadata of both.

    Version 0.2.0 and earlier recorded pending operations without an update ID.
    """
    has_manager = any(
        entry.get("manager") == field_manager and entry.get("operation") == "Update"
        for entry in live.get("managedFields") or ()
    )
    return has_manager and (declared.get("labels") or {}).items() <= (live.get("labels") or {}).items()
