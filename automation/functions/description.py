"""Describes a function as JSON: its phase, build, revisions and handled events. Pure."""

import dataclasses
import datetime
import json
from typing import Any

from automation.events.configuration import Configuration
from automation.events.scan_policy import Exposure
from automation.functions import public, texts
from automation.functions.drift import Drift
from automation.functions.state import Author, Build, Deployment, FunctionState, Handled, Rollout, Trial


def describe(state: FunctionState) -> dict[str, Any]:
    """Return the whole state; times are RFC 3339 in UTC, revisions and events newest first."""
    return {
        "third_party_id": state.function.third_party_id,
        "parser_id": state.function.parser_id,
        "phase": state.standing.value,
        "desired_at": _time(state.desired_at),
        "deleted_at": _time(state.deleted_at),
        "deleted_revision": state.removed.deployment.number if state.removed and state.deleted_at else None,
        "build": _build(state.build, state) if state.build else None,
        "revision": state.deployment.number if state.deployment else None,
        "configuration": configuration(state.configuration),
        "rollout": rollout(state.rollout) if state.rollout else None,
        "given_up": given_up(state),
        "trial": trial(state.trial) if state.trial else None,
        "revisions": [_revision(one, state) for one in reversed(state.deployments)],
        "parked": state.parked.as_json() if state.parked else None,
        "drift": _drift(state.drift) if state.drift else None,
        "healed_at": _time(state.healed_at),
        "exposure": _exposure(state.exposed) if state.exposed else None,
        "deceivable": state.is_deceivable,
        "outdated_wrapper": public.has_outdated_wrapper(state),
        "events": [_event(one) for one in reversed(state.handled)],
    }


def deployed(state: FunctionState) -> dict[str, Any] | None:
    """Return who made the newest revision, when, and what for; None if there is none."""
    if state.deployment is None:
        return None
    newest = _revision(state.deployment, state)
    return {"at": newest["deployed_at"], "by": newest["by"], "change": texts.change(newest) or None}


def given_up(state: FunctionState) -> dict[str, Any] | None:
    """Return the deployment that failed and gave way to the one before; None if another one came since."""
    failed, running = state.given_up, state.deployment
    if failed is None or running is None:
        return None
    return {"revision": failed.number, "restored": state.original(running), "failure": failed.failure}


def _build(build: Build, state: FunctionState) -> dict[str, Any]:
    author = next((one for one in state.authors if one.build_id == build.build_id), Author())
    return {
        "build_id": build.build_id,
        "by": author.name or None,
        "status": build.status.value,
        "job_name": build.job_name,
        "image_uri": build.image,
        "content_hash": build.content_hash,
        "priority": build.priority,
        "requested_at": _time(build.requested_at),
        "queued_at": _time(build.queued_at),
        "started_at": _time(build.started_at),
        "completed_at": _time(build.completed_at),
        "correlation_id": build.correlation_id,
        "reason": build.reason or None,
        "message": build.message or None,
        "exit_code": build.exit_code,
        "logs_preview": build.log_tail or None,
        "pod_events": list(build.pod_events) or None,
        "image_bytes": build.image_bytes,
        "scan": build.scan.as_json() if build.scan else None,
    }


def _revision(deployment: Deployment, state: FunctionState) -> dict[str, Any]:
    author = next((one for one in state.authors if one.revision == deployment.number), Author())
    return {
        "revision": deployment.number,
        "image_uri": deployment.image,
        "content_hash": deployment.content_hash or None,
        "build_id": deployment.build_id or None,
        "handler": deployment.handler,
        "deployed_at": _time(deployment.deployed_at),
        "event_id": deployment.cause or None,
        "restored": state.original(deployment) if deployment.restored else None,
        "reason": deployment.reason or None,
        "by": author.name or None,
        "approved_by": author.approver or None,
        "commit": dataclasses.asdict(author.commit) if author.commit else None,
        "knative_revision": deployment.revision or None,
        "ready_at": _time(deployment.ready_at),
        "failure": deployment.failure or None,
        "configuration": configuration(deployment.configuration),
    }


def rollout(rollout: Rollout) -> dict[str, Any]:
    """Return the progress of the newest deployment."""
    return {
        "percent": rollout.percent,
        "steps": list(rollout.steps),
        "pause_seconds": rollout.policy.pause_seconds,
        "stable": rollout.stable or None,
        "began_at": _time(rollout.began_at),
        "ready_at": _time(rollout.step_at),
        "failures": dataclasses.asdict(rollout.policy.failures) if rollout.policy.failures else None,
        "failure": rollout.failure or None,
    }


def trial(found: Trial) -> dict[str, Any]:
    """Return how far a trial is, and its verdict."""
    ended = "rolled_out" if found.revision else "dropped" if found.is_dropped else "waiting"
    return {
        "id": found.id,
        "status": "running" if found.is_running else ended,
        "beside": found.beside,
        "revision": found.revision or None,
        "build_id": found.candidate.build_id if found.is_built else None,
        "by": (found.author and found.author.name) or None,
        "began_at": _time(found.began_at),
        "verdict": found.verdict.as_json() if found.verdict else None,
    }


def _drift(drift: Drift) -> dict[str, Any]:
    return {"found_at": _time(drift.found_at), "resources": [one.as_json() for one in drift.resources]}


def _exposure(exposure: Exposure) -> dict[str, Any]:
    return {
        "found_at": _time(exposure.found_at),
        "image_uri": exposure.image,
        "findings": [dataclasses.asdict(one) for one in exposure.findings],
    }


def configuration(wanted: Configuration) -> dict[str, Any]:
    """Return the fields that the function sets itself."""
    said = {name: _plain(value) for name, value in vars(wanted).items()}
    said["env"] = dict(wanted.env)
    said["schedules"] = [
        {
            "name": each.name,
            "schedule": each.cron,
            "time_zone": each.time_zone or None,
            "payload": json.loads(each.payload),
        }
        for each in wanted.schedules
    ]
    said["on"] = json.loads(wanted.on or "[]")
    said["answers"] = json.loads(wanted.answers or "{}")
    return {name: value for name, value in said.items() if value not in (None, "", (), {}, [])}


def _plain(value: Any) -> Any:
    """Return dataclasses as dictionaries. `asdict` of a whole configuration would copy each of its texts."""
    if isinstance(value, tuple):
        return tuple(map(_plain, value))
    return (
        dataclasses.asdict(value)
        if dataclasses.is_dataclass(value) and not isinstance(value, type)
        else value
    )


def _event(handled: Handled) -> dict[str, Any]:
    return {
        "id": handled.id,
        "source": handled.source,
        "type": handled.type,
        "status": handled.status,
        "handled_at": _time(handled.at),
        "reason": handled.reason or None,
    }


def _time(moment: datetime.datetime | None) -> str | None:
    return moment.astimezone(datetime.UTC).isoformat() if moment else None
