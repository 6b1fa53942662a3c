"""Determines how a Kubernetes Job has ended."""

import datetime
from collections.abc import Mapping
from typing import Any, Final

Json = Mapping[str, Any]

_FAILURE_TARGET: Final = "FailureTarget"
_TERMINAL_CONDITIONS: Final = ("Complete", "Failed", _FAILURE_TARGET)
"""`Failed` is set once all pods have terminated.

Pods on an unreachable node never terminate, so `FailureTarget` counts too.
"""
_TERMINATION_TIMEOUT: Final = datetime.timedelta(minutes=2)
"""Exceeds the time that a pod keeps running after it is asked to terminate."""


def job_end(job: Json) -> Json | None:
    """Return the condition that says how a Job ended or is ending, or None if it is running."""
    conditions = job.get("status", {}).get("conditions") or ()
    true_conditions = {item["type"]: item for item in conditions if item["status"] == "True"}
    return next((true_conditions[name] for name in _TERMINAL_CONDITIONS if name in true_conditions), None)


def has_unreachable_pod(job: Json) -> bool:
    """Return whether a Job has failed while its pod is unreachable."""
    return (job_end(job) or {}).get("type") == _FAILURE_TARGET


def is_over(job: Json, now: datetime.datetime) -> bool:
    """Return whether a Job has ended and none of its pods can still be running."""
    end_condition = job_end(job)
    if end_condition is None or end_condition["type"] != _FAILURE_TARGET:
        return end_condition is not None
    return datetime.datetime.fromisoformat(end_condition["lastTransitionTime"]) + _TERMINATION_TIMEOUT < now
