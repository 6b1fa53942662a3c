"""Describes a function as JSON: its phase, build, revisions and handled events."""

import dataclasses
import datetime
import json
from typing import Any

from automation.api_types.builds import LatestBuildJson
from automation.api_types.common import CommitJson, ConfigurationJson
from automation.api_types.functions import (
    DriftJson,
    ExposureJson,
    FunctionJson,
    HandledEventJson,
    LatestDeploymentJson,
    ObservationsJson,
    RevisionJson,
)
from automation.api_types.rollouts import AbortedRolloutJson, FailureLimitJson, ReplayTestJson, RolloutJson
from automation.events.configuration import Configuration, FailureLimit
from automation.events.model import Commit
from automation.events.scan_policy import Exposure
from automation.functions import public_access, revisions, texts
from automation.functions.drift import Drift
from automation.functions.state import (
    ALL_HISTORY,
    Author,
    Build,
    Deployment,
    FunctionState,
    HandledEvent,
    ReplayTest,
    Rollout,
)


def describe(state: FunctionState) -> FunctionJson:
    """Return the whole state as JSON.

    Times are RFC 3339 in UTC. Revisions and events are listed newest first.
    """
    since = state.history_since or ALL_HISTORY
    return {
        **state.function.as_json(),
        "phase": state.visible_phase.value,
        "desired_at": _format_optional_time(state.desired_at),
        "deleted_at": _format_optional_time(state.deleted_at),
        "deleted_revision": state.removed.deployment.number if state.removed and state.deleted_at else None,
        "build": _build(state.build, state) if state.build else None,
        "revision": state.deployment.number if state.deployment else None,
        "rollback_revision": revisions.default_target_number(state),
        "configuration": describe_configuration(state.configuration),
        "rollout": describe_rollout(state.rollout) if state.rollout else None,
        "given_up": describe_aborted_rollout(state),
        "trial": describe_replay_test(state.replay_test) if state.replay_test else None,
        "revisions": [_revision(deployment, state) for deployment in reversed(state.deployments)],
        "parked": state.pending_approval.as_json() if state.pending_approval else None,
        "drift": _describe_drift(state.drift) if state.drift else None,
        "healed_at": _format_optional_time(state.healed_at),
        "exposure": _describe_exposure(state.current_exposure) if state.current_exposure else None,
        "unproven_runtime": _find_unproven_runtime(state),
        "outdated_wrapper": public_access.has_outdated_wrapper(state),
        "suspended": state.suspended,
        "stopped": state.is_stopped,
        "managed_by": state.managed_by or None,
        "application": state.application or None,
        "events": [_event(handled) for handled in reversed(state.handled) if handled.at >= since],
        "history_since": _format_optional_time(state.history_since),
        **ObservationsJson(),  # `LiveStatus` adds these keys.
    }


def _find_unproven_runtime(state: FunctionState) -> str | None:
    """Return the runtime that the platform has chosen for a function that has never been ready."""
    spec, was_ready = state.spec, any(deployment.ready_at for deployment in state.deployments)
    is_unproven = spec.is_runtime_default and not (spec.is_runtime_from_flag or was_ready)
    return spec.image_runtime if is_unproven and spec.image_runtime else None


def describe_latest_deployment(state: FunctionState) -> LatestDeploymentJson | None:
    """Return the author, time and reason of the newest revision, or None if there is none."""
    if state.deployment is None:
        return None
    newest = _revision(state.deployment, state)
    return {"at": newest["deployed_at"], "by": newest["by"], "change": texts.change_reason(newest) or None}


def describe_aborted_rollout(state: FunctionState) -> AbortedRolloutJson | None:
    """Return the deployment that failed and was rolled back, or None if another one has followed."""
    failed, running = state.aborted_deployment, state.deployment
    if failed is None or running is None:
        return None
    return {
        "revision": failed.number,
        "restored": state.original_number(running),
        "failure": failed.failure,
        "failure_kind": failed.failure_kind,
    }


def _build(build: Build, state: FunctionState) -> LatestBuildJson:
    author = next(
        (candidate for candidate in state.authors if candidate.build_id == build.build_id), Author()
    )
    latest: LatestBuildJson = {
        "build_id": build.build_id,
        "by": author.name or None,
        "status": build.status.value,
        "job_name": build.job_name,
        "image_uri": build.image,
        "content_hash": build.content_hash,
        "priority": build.priority,
        "requested_at": _format_time(build.requested_at),
        "queued_at": _format_optional_time(build.queued_at),
        "started_at": _format_optional_time(build.started_at),
        "completed_at": _format_optional_time(build.completed_at),
        "correlation_id": build.correlation_id,
        "reason": build.reason or None,
        "message": build.message or None,
        "exit_code": build.exit_code,
        "logs_preview": build.log_tail or None,
        "pod_events": list(build.pod_events) or None,
        "image_bytes": build.image_bytes,
        "scan": build.scan.as_json() if build.scan else None,
    }
    if author.upgrade:
        latest["upgrade"] = {"revision": author.upgrade.revision, "runtime": author.upgrade.runtime or None}
    return latest


def _revision(deployment: Deployment, state: FunctionState) -> RevisionJson:
    author, source = state.author_of(deployment.number), deployment.promoted_from
    revision: RevisionJson = {
        "revision": deployment.number,
        "image_uri": deployment.image,
        "content_hash": deployment.content_hash or None,
        "build_id": deployment.build_id or None,
        "handler": deployment.handler,
        "runtime": (deployment.content_hash and deployment.spec.image_runtime) or None,
        "protocol": deployment.proxy.protocol if deployment.proxy else None,
        "serves": deployment.serves,
        "deployed_at": _format_time(deployment.deployed_at),
        "event_id": deployment.cause or None,
        "restored": state.original_number(deployment) if deployment.restored else None,
        "restarted": deployment.restarts or None,
        "abandoned": revisions.is_abandoned(state, deployment),
        "reason": deployment.reason or None,
        "by": author.name or None,
        "approved_by": author.approver or None,
        "commit": describe_commit(author.commit) if author.commit else None,
        "release": author.release.id if author.release else None,
        "promoted_from": {"stage": source.stage, "revision": source.revision} if source else None,
        "knative_revision": deployment.revision or None,
        "ready_at": _format_optional_time(deployment.ready_at),
        "failure": deployment.failure or None,
        "configuration": describe_configuration(deployment.configuration),
    }
    if not deployment.serves:
        del revision["serves"]
    return revision


def describe_commit(commit: Commit) -> CommitJson:
    """Return a commit as JSON."""
    return {
        "id": commit.id,
        "author": commit.author,
        "subject": commit.subject,
        "files": commit.files,
        "edited": commit.edited,
    }


def describe_rollout(rollout: Rollout) -> RolloutJson:
    """Return the progress of the newest deployment."""
    progress: RolloutJson = {
        "percent": rollout.percent,
        "steps": list(rollout.steps),
        "pause_seconds": rollout.policy.pause_seconds,
        "stable": rollout.stable or None,
        "began_at": _format_time(rollout.began_at),
        "ready_at": _format_optional_time(rollout.step_at),
        "failures": _describe_failure_limit(rollout.policy.failures) if rollout.policy.failures else None,
        "failure": rollout.failure or None,
    }
    return {**progress, "failure_kind": rollout.failure_kind} if rollout.failure else progress


def _describe_failure_limit(limit: FailureLimit) -> FailureLimitJson:
    return {"percent": limit.percent, "min_calls": limit.min_calls, "watch_seconds": limit.watch_seconds}


def describe_replay_test(test: ReplayTest) -> ReplayTestJson:
    """Return the progress and the verdict of a replay test."""
    final_status = "rolled_out" if test.revision else "dropped" if test.is_dropped else "waiting"
    return {
        "id": test.id,
        "status": "running" if test.is_running else final_status,
        "beside": test.baseline_revision,
        "revision": test.revision or None,
        "build_id": test.candidate.build_id if test.is_built else None,
        "by": (test.author and test.author.name) or None,
        "began_at": _format_time(test.began_at),
        "verdict": test.verdict.as_json() if test.verdict else None,
    }


def _describe_drift(drift: Drift) -> DriftJson:
    return {
        "found_at": _format_time(drift.found_at),
        "resources": [resource.as_json() for resource in drift.resources],
    }


def _describe_exposure(exposure: Exposure) -> ExposureJson:
    return {
        "found_at": _format_time(exposure.found_at),
        "image_uri": exposure.image,
        "findings": [finding.as_json() for finding in exposure.findings],
    }


def describe_configuration(config: Configuration) -> ConfigurationJson:
    """Return the fields that the function sets explicitly."""
    document = {name: _to_dicts(value) for name, value in vars(config).items()}
    document["env"] = dict(config.env)
    document["schedules"] = [
        {
            "name": schedule.name,
            "schedule": schedule.cron,
            "time_zone": schedule.time_zone or None,
            "payload": json.loads(schedule.payload),
        }
        for schedule in config.schedules
    ]
    document["on"] = json.loads(config.on or "[]")
    document["answers"] = json.loads(config.answers or "{}")
    return {name: value for name, value in document.items() if value not in (None, "", (), {}, [])}


def _to_dicts(value: Any) -> Any:
    """Convert dataclasses to dictionaries. `asdict` on a whole configuration would copy every string."""
    if isinstance(value, tuple):
        return tuple(map(_to_dicts, value))
    return (
        dataclasses.asdict(value)
        if dataclasses.is_dataclass(value) and not isinstance(value, type)
        else value
    )


def _event(handled: HandledEvent) -> HandledEventJson:
    return {
        "id": handled.id,
        "source": handled.source,
        "type": handled.type,
        "status": handled.status,
        "handled_at": _format_time(handled.at),
        "reason": handled.reason or None,
    }


def _format_time(timestamp: datetime.datetime) -> str:
    return timestamp.astimezone(datetime.UTC).isoformat()


def _format_optional_time(timestamp: datetime.datetime | None) -> str | None:
    return _format_time(timestamp) if timestamp else None
