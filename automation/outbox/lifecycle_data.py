"""The data of lifecycle events.

`namespace` is the tenant and `name` is the function, as in commands.
"""

import datetime
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from automation.functions.state import Build, BuildStatus, Deployment, FunctionState
from monitor.failures import Reason

TIMEOUT_REASONS: Final = frozenset({"deadline", "lost"})
"""Failure reasons that count as timeouts: the Job's deadline, or a missing result."""

_CODES: Final = {
    "failed": ("BUILD_FAILED", True),
    "timeout": ("BUILD_TIMEOUT", True),
    "cancelled": ("BUILD_CANCELLED", False),
}
"""The error code of each outcome, and whether a retry may help."""


def identity_fields(state: FunctionState) -> dict[str, Any]:
    """Return the fields that all events have."""
    return {"name": state.function.parser_id, "namespace": state.function.third_party_id}


def function_data(state: FunctionState) -> dict[str, Any]:
    """Return the data of `lifecycle.function.*`."""
    deployment = state.deployment
    number = deployment.number if deployment else 0
    return {
        **identity_fields(state),
        **({"runtime": {"handler": deployment.handler}} if deployment else {}),
        "phase": state.visible_phase.value.capitalize(),
        "conditions": [],
        "generation": number,
        "observedGeneration": number,
    }


def service_data(state: FunctionState, deployment: Deployment, url: str) -> dict[str, Any]:
    """Return the data of `lifecycle.service.*`, without the Knative Service's status."""
    return {
        **identity_fields(state),
        "serviceName": state.function.name,
        "url": url,
        "imageUri": deployment.image,
        "revision": deployment.number,
    }


def as_superseded(build: Build) -> Build:
    """Return a build marked as superseded. Also used for the build of a deleted function."""
    return replace(build, status=BuildStatus.SUPERSEDED, reason="superseded", message="")


def build_outcome(build: Build) -> str:
    """Return the event type suffix for a build's status, or an empty string if there is none."""
    if build.status is BuildStatus.FAILED:
        return "timeout" if build.reason in TIMEOUT_REASONS else "failed"
    return {
        BuildStatus.RUNNING: "started",
        BuildStatus.SUCCEEDED: "completed",
        BuildStatus.CANCELLED: "cancelled",
        BuildStatus.SUPERSEDED: "cancelled",
    }.get(build.status, "")


def build_data(state: FunctionState, build: Build, outcome: str, now: datetime.datetime) -> dict[str, Any]:
    """Return the data of `lifecycle.build.*`. `state` is the state after the change."""
    has_ended, started_at = outcome != "started", build.started_at or build.requested_at
    data = {
        **identity_fields(state),
        "jobName": build.job_name,
        "buildId": build.build_id,
        "imageUri": build.image,
        "digest": _digest(state, build) if outcome == "completed" else "",
        "imageBytes": build.image_bytes,
        "contentHash": build.content_hash,
        "startedAt": timestamp(started_at),
        "completedAt": timestamp(now) if has_ended else "",
        "duration": duration(now - started_at) if has_ended else "",
        "phase": outcome.capitalize(),
        "podEvents": list(build.pod_events),
    }
    return {**{key: value for key, value in data.items() if value}, **_error(build, outcome)}


def _digest(state: FunctionState, build: Build) -> str:
    deployment = state.deployment
    is_deployed = deployment is not None and deployment.build_id == build.build_id
    return deployment.image.partition("@")[2] if deployment is not None and is_deployed else ""


def _error(build: Build, outcome: str) -> Mapping[str, Any]:
    if outcome not in _CODES:
        return {}
    code, retryable = _CODES[outcome]
    message = build.message or f"the build was {outcome}"
    return {
        "error": {
            "type": build.reason or outcome,
            "message": message,
            "code": code,
            # Another build of this Dockerfile would fail, too.
            "retryable": retryable and build.reason != Reason.DOCKERFILE,
        }
    }


def timestamp(value: datetime.datetime) -> str:
    """Format a time as RFC 3339 in UTC, with millisecond precision."""
    return value.astimezone(datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def duration(time: datetime.timedelta) -> str:
    """Format a duration in whole seconds as Go does, such as `5m0s` or `1h0m3s`."""
    seconds = max(0, round(time.total_seconds()))
    hours, minutes = divmod(seconds // 60, 60)
    if hours:
        return f"{hours}h{minutes}m{seconds % 60}s"
    return f"{minutes}m{seconds % 60}s" if minutes else f"{seconds}s"
