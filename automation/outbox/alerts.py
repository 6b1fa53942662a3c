"""Derives alerts from a change of a function. docs/reference/event-types.md lists when each one is sent."""

import datetime
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from automation.events.outbox_events import Kind
from automation.events.scan_policy import VULNERABILITIES, Exposure
from automation.functions.state import BuildStatus, Deployment, FunctionState
from automation.outbox.lifecycle_data import identity_fields, timestamp
from automation.outbox.state_changes import (
    EventData,
    StateChange,
    changed_drift,
    ended_builds,
    failed_revision,
    has_recovered,
)


class Alert(NamedTuple):
    """A firing or resolved alert."""

    name: str
    is_over: bool
    summary: str
    description: str | None
    since: datetime.datetime
    annotations: Mapping[str, str]
    reason: str = ""
    until: datetime.datetime | None = None
    """When a warning will end, if that is known."""


def alert_data(alert: Alert, state: FunctionState, now: datetime.datetime) -> dict[str, object]:
    """Return the data of an alert's event."""
    until = now if alert.is_over else alert.until
    return {
        **identity_fields(state),
        "alertName": alert.name,
        "severity": "info" if alert.is_over else "warning",
        "summary": alert.summary,
        **({} if alert.description is None else {"description": alert.description}),
        "labels": {"service": state.function.name} | ({"reason": alert.reason} if alert.reason else {}),
        "annotations": alert.annotations,
        "startsAt": timestamp(alert.since),
        **({"endsAt": timestamp(until)} if until else {}),
    }


def alert_events(change: StateChange) -> Iterator[EventData]:
    """Yield the events of the alerts that a change starts or resolves."""
    for alert in _changed_alerts(change):
        data = alert_data(alert, change.after, change.now)
        yield f"notification.alert.{data['severity']}", data, Kind.ALERTS
        if alert.reason == VULNERABILITIES and not alert.is_over:  # Flux reacts to this one
            yield "notification.alert.critical", data | {"severity": "critical"}, Kind.ALERTS


def _changed_alerts(change: StateChange) -> Iterator[Alert]:
    """Yield the alerts that start or end: pending plans, failures, drift and vulnerabilities."""
    before, after, name = change.before, change.after, change.after.function.name
    if change.starts_approval and (plan := after.pending_approval):
        summary = f"a change to {name} is pending approval (gates: {', '.join(plan.rules)})"
        ids = {"planId": plan.plan_id, "eventId": plan.id, "eventType": plan.type}
        lines = "; ".join(plan.summary or plan.steps)
        yield Alert("PlanParked", False, summary, lines, plan.at, ids, until=plan.expires_at)
    for build in ended_builds(change):
        failed, since = build.status is BuildStatus.FAILED, build.failing_since or change.now
        if failed or (build.status is BuildStatus.SUCCEEDED and build.failing_since):
            summary = (
                f"the build of {name} failed ({build.reason})"
                if failed
                else f"{name} builds successfully again"
            )
            ids = {"buildId": build.build_id, "jobName": build.job_name}
            yield Alert("BuildFailed", not failed, summary, build.message, since, ids, build.reason)
    if after.deployment:
        yield from _revision_alerts(before, after, after.deployment)
    if drift := changed_drift(before, after):
        summary = f"{name} {('has drifted from' if after.drift else 'again matches')} its deployed state"
        yield Alert("FunctionDrifted", after.drift is None, summary, drift.names, drift.found_at, {})
    if after.deployment:
        yield from _vulnerability_alerts(before.current_exposure, after.current_exposure, name)


def _revision_alerts(before: FunctionState, after: FunctionState, newest: Deployment) -> Iterator[Alert]:
    name, since = after.function.name, newest.deployed_at
    if failure := failed_revision(before, after):
        failed, reason, message = failure
        rollback_note = (
            f"; rolled back to revision {newest.restored}" if newest.number != failed.number else ""
        )
        summary = f"revision {failed.number} of {name} failed{rollback_note}"
        yield Alert(
            "RevisionFailed", False, summary, message, since, {"revision": str(failed.number)}, reason
        )
    elif has_recovered(before, after):
        summary = f"{name} is ready again with revision {newest.number}"
        yield Alert("RevisionFailed", True, summary, None, since, {"revision": str(newest.number)})


def _vulnerability_alerts(previous: Exposure | None, current: Exposure | None, name: str) -> Iterator[Alert]:
    """Yield an alert for new findings in the deployed image, or for their resolution."""
    reported = {(finding.id, finding.package) for finding in previous.findings} if previous else set()
    new = (
        [finding for finding in current.findings if (finding.id, finding.package) not in reported]
        if current
        else []
    )
    exposure = current or previous
    if exposure and (new or not current):
        summary = f"the deployed image of {name} has new vulnerabilities: {len(new)}"
        summary = (
            summary if new else f"the deployed image of {name} no longer has the reported vulnerabilities"
        )
        findings, image = ", ".join(map(str, new or exposure.findings)), {"imageUri": exposure.image}
        yield Alert("ImageVulnerable", not new, summary, findings, exposure.found_at, image, VULNERABILITIES)
