"""Derives the events to publish from two states of a function.

Events depend on the recorded states, not on the transition between them. Their IDs depend on the cause, so a
repeated decision gives the same events.

- Events are recorded by the update that makes them true. A failed update sends nothing, and an unavailable
  Broker fails no command.
- Threads send them right after the update, in order for each function, and retry with a backoff from 0.25
  seconds to a minute. An event that the sink rejects (400, 410, 413, 415, 422) is dropped and logged.
- Delivery is at least once, with the same `id`. After a crash, events arrive 6 minutes to an hour late, when
  a replica finds them in the records. With 256 unsent events, a function accepts no further commands (503).
"""

import datetime
import hashlib
import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from automation.events.json_text import JsonText
from automation.events.model import BuildComplete, BuildFailed, BuildStart, EventMeta, FunctionEvent
from automation.events.outbox_events import PREFIX, Kind, OutboxEvent, derive_event_id
from automation.events.scan_policy import VULNERABILITIES, Exposure
from automation.events.types import LEGACY_TYPE_PREFIX
from automation.functions.drift import Drift
from automation.functions.spec import Spec
from automation.functions.state import Build, BuildStatus, Deployment, FunctionState, Phase
from automation.outbox import cloudevents
from automation.outbox.cloudevents import identity_fields, timestamp

CALLBACK = "fusion.execution.response"
"""Type of scheduler callbacks in records and metrics. They are not CloudEvents."""

_EventData = tuple[str, Mapping[str, Any], Kind]
"""An event's type suffix, data and kind."""


@dataclass(frozen=True, kw_only=True)
class OutboxConfig:
    """Kinds of events to publish, and the environment's values in them."""

    kinds: frozenset[Kind]
    environment: str
    url_of: Callable[[str], str]
    """Returns the URL of a function by the name of its Knative Service."""


@dataclass(frozen=True, kw_only=True)
class StateChange:
    """A function before and after a decision, and the event that caused it."""

    before: FunctionState
    after: FunctionState
    event: FunctionEvent | None
    """None for an observation, such as the start of a queued build."""
    now: datetime.datetime

    @property
    def recorded(self) -> bool:
        """Whether the decision handles the event. A duplicate or outdated event publishes nothing."""
        if self.event is None:
            return self.before != self.after
        meta = self.event.meta
        return self.starts_approval or (
            self.before.find_handled(meta) is None and self.after.find_handled(meta) is not None
        )

    @property
    def starts_approval(self) -> bool:
        """Whether the event starts to wait for approval."""
        pending_approval, previous = self.after.pending_approval, self.before.pending_approval
        return pending_approval is not None and (
            previous is None or previous.plan_id != pending_approval.plan_id
        )

    @property
    def cause(self) -> EventMeta:
        """The event's envelope. For an observation, it is derived from the build or the observed status."""
        if self.event is not None:
            return self.event.meta
        build = self.after.build
        if build is None or build == self.before.build:
            return EventMeta(id=self._observation_id, source="", type="", correlation_id="")
        return EventMeta(
            id=f"{build.job_name}/turn",
            source="",
            type="",
            correlation_id=build.correlation_id,
            traceparent=build.traceparent,
            tracestate=build.tracestate,
        )

    @property
    def _observation_id(self) -> str:
        """An ID for an observed status. It is stable as long as the status is unchanged."""
        old, new = self.before.drift, self.after.drift
        if old != new and (drift := old or new):
            digest = _digest(json.dumps(new.as_json() if new else ""))
            return f"drift since {drift.found_at.isoformat()} {digest}"
        if self.before.exposure != self.after.exposure:
            return f"scan {_digest(repr((self.before.exposure, self.after.exposure)))}"
        number = self.before.deployment.number if self.before.deployment else 0
        rollout = self.before.rollout
        was_ready = rollout.step_at is not None if rollout else True
        return f"revision {number} seen {'after' if was_ready else 'before'} it was ready"


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def outbox_events(change: StateChange, config: OutboxConfig) -> tuple[OutboxEvent, ...]:
    """Return the events to send once the change is recorded, in order."""
    if not config.kinds or not change.recorded:
        return ()
    function_events = _function_events(change.before, change.after, config.url_of(change.after.function.name))
    derived = [
        *_build_events(change),
        *_callbacks_without_build(change),
        *function_events,
        *_alert_events(change),
        *_audit_events(change),
    ]
    events = [_outbox_event(change, *item) for item in derived]
    cdevents = [
        cdevent
        for outbox_event in events
        for cdevent in cloudevents.as_cdevents(outbox_event, change.after.function, config.environment)
    ]
    return tuple(item for item in (*events, *cdevents) if item.kind in config.kinds)


def _outbox_event(change: StateChange, type: str, data: Mapping[str, Any], kind: Kind) -> OutboxEvent:
    meta = change.cause
    type = type if kind is Kind.CALLBACKS else PREFIX + type
    # A build that supersedes another shares its cause, so the build ID distinguishes their events.
    discriminator = f"{type} {data.get('buildId') or data.get('contextId') or data.get('alertName') or ''}"
    return OutboxEvent(
        id=derive_event_id(str(change.after.function), meta.source, meta.id, discriminator),
        type=type,
        at=change.now,
        data=data,
        kind=kind,
        correlation_id=meta.correlation_id,
        causation_id=meta.id if change.event else "",
        traceparent=meta.traceparent or "",
        tracestate=meta.tracestate,
    )


# Build events, and callbacks to Notifi's scheduler.


def _ended_builds(change: StateChange) -> Iterator[Build]:
    """Yield the builds that this change ends, in their final state."""
    old, new = change.before.build, change.after.build
    if old is not None and new is not None and old.job_name == new.job_name:
        had_ended = not old.is_live and new.status is BuildStatus.SUPERSEDED
        if old.status is not new.status and not (new.is_live or had_ended):
            yield new
    elif old is not None and old.is_live:
        yield cloudevents.as_superseded(old)


def _started_build(change: StateChange) -> Build | None:
    """Return the build that this change starts, if any."""
    old, new = change.before.build, change.after.build
    if new is None or not new.is_running:
        return None
    is_unchanged = old is not None and old.job_name == new.job_name and old.status is new.status
    return None if is_unchanged else new


def _build_events(change: StateChange) -> Iterator[_EventData]:
    for build in _ended_builds(change):
        outcome = cloudevents.build_outcome(build)
        yield _lifecycle(f"build.{outcome}", cloudevents.build_data(change.after, build, outcome, change.now))
        error = "" if outcome == "completed" else build.message or build.reason or f"the build was {outcome}"
        for context in build.contexts:
            yield CALLBACK, scheduler_callback(context, not error, (), error), Kind.CALLBACKS
    if started := _started_build(change):
        yield _lifecycle(
            "build.started", cloudevents.build_data(change.after, started, "started", change.now)
        )


def _callbacks_without_build(change: StateChange) -> Iterator[_EventData]:
    """Yield callbacks for requests whose content is already deployed, so that no build follows."""
    event, build = change.event, change.after.build
    if not isinstance(event, BuildStart) or change.starts_approval:
        return
    waiting = build.contexts if build and build.is_live else ()
    for context in event.contexts:
        if context not in waiting:
            yield CALLBACK, scheduler_callback(context, True, (), ""), Kind.CALLBACKS


def scheduler_callback(
    context_id: str, succeeded: bool, entries: JsonText | tuple[()], error: str
) -> dict[str, Any]:
    """Return the callback for the end of a request."""
    return {"contextId": context_id, "succeeded": succeeded, "eventEntries": entries, "errorMessage": error}


# A function, its revisions and its drift. `ready_at` and `failure` are recorded with Knative's status.


def _lifecycle(type_suffix: str, data: Mapping[str, Any]) -> _EventData:
    return f"lifecycle.{type_suffix}", data, Kind.LIFECYCLE


def _function_events(before: FunctionState, after: FunctionState, url: str) -> Iterator[_EventData]:
    old, new = before.deployment, after.deployment
    has_changed = _without_status(old) != _without_status(
        new
    )  # a status change of the current deployment does not count
    changes = {
        "created": before.is_gone and not after.is_gone,
        "updated": old and new and has_changed,
        "deleted": not before.is_gone and after.phase is Phase.DELETED,
    }
    for change_type in filter(changes.get, changes):
        yield _lifecycle(f"function.{change_type}", cloudevents.function_data(after))
    if has_changed and (subject := new or old):
        change_type = "deleted" if new is None else "created" if old is None else "updated"
        yield _lifecycle(
            f"service.{change_type}", cloudevents.service_data(after, subject, url if new else "")
        )
    if failure := _failed_revision(before, after):
        deployment, reason, message = failure
        yield _lifecycle(
            "function.degraded",
            _ready_condition_data(after, deployment, "False", reason=reason, message=message),
        )
    if ready := _became_ready(before, after):
        yield _lifecycle("function.ready", _ready_condition_data(after, ready, "True"))
        yield _lifecycle(
            "service.ready", cloudevents.service_data(after, ready, url) | _traffic(after, ready)
        )
    if drift := _changed_drift(before, after):
        data = {**cloudevents.function_data(after), "drift": drift.as_json()}
        if after.drift:
            yield _lifecycle("function.drifted", data)
        else:
            yield _lifecycle("function.restored", {**data, "healed": after.healed_at != before.healed_at})


def _without_status(deployment: Deployment | None) -> Deployment | None:
    if deployment is None:
        return None
    unmarked = replace(deployment, is_abandoned=False, is_withdrawn=False)
    spec = Spec(configuration=deployment.configuration)
    return replace(unmarked, spec=spec, revision="", ready_at=None, failure="", reason="")


def _became_ready(before: FunctionState, after: FunctionState) -> Deployment | None:
    """Return the deployment that is ready for the first time."""
    new, old = after.deployment, before.deployment
    if new is None or new.ready_at is None:
        return None
    was_ready = old is not None and old.number == new.number and old.ready_at is not None
    return None if was_ready else new


def _failed_revision(before: FunctionState, after: FunctionState) -> tuple[Deployment, str, str] | None:
    """Return the failed deployment, and the reason and message of its Ready=False condition."""
    old, new = before.deployment, after.deployment
    if old is None or new is None:
        return None
    if new.number != old.number:
        aborted = next((deployment for deployment in after.previous if deployment.number == old.number), None)
        return (
            (aborted, "RolledBack", aborted.failure)
            if aborted and aborted.failure and not old.failure
            else None
        )
    failure = after.rollout.failure if after.rollout else ""
    # Only the first failure counts, because its message may change later.
    previous_failure = before.rollout.failure if before.rollout else ""
    return (new, "RevisionFailed", failure) if failure and not previous_failure else None


def _has_recovered(before: FunctionState, after: FunctionState) -> bool:
    """Whether a deployment became ready after it or the previous deployment failed."""
    ready = _became_ready(before, after)
    if ready is None:
        return False
    previous_failure = after.previous[-1].failure if ready.restored and after.previous else ""
    return bool(previous_failure or (before.rollout and before.rollout.failure))


def _ready_condition_data(
    state: FunctionState, deployment: Deployment, status: str, **details: str
) -> dict[str, Any]:
    """Return the data of a function with its Ready condition."""
    conditions = {
        "conditions": [{"type": "Ready", "status": status, **details}],
        "observedGeneration": deployment.number,
    }
    return cloudevents.function_data(state) | conditions


def _traffic(state: FunctionState, deployment: Deployment) -> dict[str, Any]:
    """Return the fields of a Service whose newest revision is ready."""
    rollout, name = state.rollout, deployment.revision
    percent_by_revision = {name: rollout.percent if rollout else 100}
    if rollout and rollout.percent < 100:
        percent_by_revision[rollout.stable_revision] = 100 - rollout.percent
    return {
        "ready": True,
        "latestRevision": name,
        "latestReadyRevision": name,
        "traffic": [
            {"revisionName": revision, "percent": percent}
            for revision, percent in percent_by_revision.items()
        ],
    }


def _changed_drift(before: FunctionState, after: FunctionState) -> Drift | None:
    """Return new or changed drift, or resolved drift if the function is still deployed."""
    if after.drift == before.drift:
        return None
    return after.drift or (before.drift if after.deployment else None)


# Alerts and audit events. docs/reference/event-types.md lists when each one is sent.


class _Alert(NamedTuple):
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


def _alert_events(change: StateChange) -> Iterator[_EventData]:
    labels = {"service": change.after.function.name}
    for alert in _changed_alerts(change):
        until = change.now if alert.is_over else alert.until
        data = {
            **identity_fields(change.after),
            "alertName": alert.name,
            "severity": "info" if alert.is_over else "warning",
            "summary": alert.summary,
            **({} if alert.description is None else {"description": alert.description}),
            "labels": labels | ({"reason": alert.reason} if alert.reason else {}),
            "annotations": alert.annotations,
            "startsAt": timestamp(alert.since),
            **({"endsAt": timestamp(until)} if until else {}),
        }
        yield f"notification.alert.{data['severity']}", data, Kind.ALERTS
        if alert.reason == VULNERABILITIES and not alert.is_over:  # Flux reacts to this one
            yield "notification.alert.critical", data | {"severity": "critical"}, Kind.ALERTS


def _changed_alerts(change: StateChange) -> Iterator[_Alert]:
    """Yield the alerts that start or end: pending plans, failures, drift and vulnerabilities."""
    before, after, name = change.before, change.after, change.after.function.name
    if change.starts_approval and (plan := after.pending_approval):
        summary = f"a change to {name} is pending approval (gates: {', '.join(plan.rules)})"
        ids = {"planId": plan.plan_id, "eventId": plan.id, "eventType": plan.type}
        lines = "; ".join(plan.summary or plan.steps)
        yield _Alert("PlanParked", False, summary, lines, plan.at, ids, until=plan.expires_at)
    for build in _ended_builds(change):
        failed, since = build.status is BuildStatus.FAILED, build.failing_since or change.now
        if failed or (build.status is BuildStatus.SUCCEEDED and build.failing_since):
            summary = (
                f"the build of {name} failed ({build.reason})"
                if failed
                else f"{name} builds successfully again"
            )
            ids = {"buildId": build.build_id, "jobName": build.job_name}
            yield _Alert("BuildFailed", not failed, summary, build.message, since, ids, build.reason)
    if after.deployment:
        yield from _revision_alerts(before, after, after.deployment)
    if drift := _changed_drift(before, after):
        summary = f"{name} {('has drifted from' if after.drift else 'again matches')} its deployed state"
        yield _Alert("FunctionDrifted", after.drift is None, summary, drift.names, drift.found_at, {})
    if after.deployment:
        yield from _vulnerability_alerts(before.current_exposure, after.current_exposure, name)


def _revision_alerts(before: FunctionState, after: FunctionState, newest: Deployment) -> Iterator[_Alert]:
    name, since = after.function.name, newest.deployed_at
    if failure := _failed_revision(before, after):
        failed, reason, message = failure
        rollback_note = (
            f"; rolled back to revision {newest.restored}" if newest.number != failed.number else ""
        )
        summary = f"revision {failed.number} of {name} failed{rollback_note}"
        yield _Alert(
            "RevisionFailed", False, summary, message, since, {"revision": str(failed.number)}, reason
        )
    elif _has_recovered(before, after):
        summary = f"{name} is ready again with revision {newest.number}"
        yield _Alert("RevisionFailed", True, summary, None, since, {"revision": str(newest.number)})


def _vulnerability_alerts(previous: Exposure | None, current: Exposure | None, name: str) -> Iterator[_Alert]:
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
        yield _Alert("ImageVulnerable", not new, summary, findings, exposure.found_at, image, VULNERABILITIES)


def _audit_events(change: StateChange) -> Iterator[_EventData]:
    """Yield an audit event for an accepted command. Build results are not commands."""
    event, state = change.event, change.after
    if event is None or change.starts_approval or isinstance(event, BuildComplete | BuildFailed):
        return
    handled = state.find_handled(event.meta)
    assert handled is not None
    data = {
        **identity_fields(state),
        "action": event.meta.type.removeprefix(LEGACY_TYPE_PREFIX).removeprefix(f"{PREFIX}command."),
        "resource": "function",
        "resourceName": str(state.function),
        "user": event.meta.user,
        "reason": event.reason,
        "details": {"eventId": event.meta.id, "eventType": event.meta.type, "status": handled.status},
        "timestamp": timestamp(change.now),
    }
    yield "notification.audit.change", data, Kind.AUDIT
