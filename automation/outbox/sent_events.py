"""Compares two states of a function and returns the events to publish.

Events depend on the recorded states, not on the transition between them. Their ids depend on the cause, so a
decision that is repeated gives the same events.

- They are recorded by the update that makes them true. A failed update sends nothing, and a broker that is
  down fails no command.
- Threads send them right after the update, in order for each function, and try again after 0.25 seconds up to
  a minute. An event that the sink calls wrong (400, 410, 413, 415, 422) is given up and logged.
- Delivery is at least once, with the same `id`. After a crash they come 6 minutes to an hour late, when a
  replica finds them in the records. With 256 unsent events a function takes no further commands (503).
"""

import datetime
import hashlib
import json
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from automation.events.model import (
    PREFIX,
    BuildComplete,
    BuildFailed,
    BuildStart,
    EventMeta,
    FunctionEvent,
    JsonText,
    Kind,
    OutboxEvent,
    identity,
)
from automation.events.scan_policy import VULNERABILITIES, Finding
from automation.functions.drift import Drift
from automation.functions.state import Build, BuildStatus, Deployment, FunctionState, Phase
from automation.outbox import cloudevents
from automation.outbox.cloudevents import named, timestamp

# Events about a function's drift, from two states: found, changed or gone.


def found(before: FunctionState, after: FunctionState) -> Drift | None:
    """Return new or changed drift."""
    return after.drift if after.drift and after.drift != before.drift else None


def over(before: FunctionState, after: FunctionState) -> Drift | None:
    """Return the drift that is gone, if the function still runs."""
    return before.drift if after.drift is None and after.deployment is not None else None


def drift_cause(before: FunctionState, after: FunctionState) -> str:
    """Return an id for a change of drift, as the cause of its events; empty if there is none."""
    if before.drift == after.drift:
        return ""
    digest = hashlib.sha256(json.dumps(after.drift.as_json() if after.drift else "").encode()).hexdigest()
    since = (before.drift or after.drift or Drift(found_at=datetime.datetime.min, resources=())).found_at
    return f"drift since {since.isoformat()} {digest[:16]}"


def drift_changes(before: FunctionState, after: FunctionState) -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Yield the ends of the types of lifecycle events, and their data."""
    if drift := found(before, after):
        yield "function.drifted", {**cloudevents.of_function(after), "drift": drift.as_json()}
    elif old := over(before, after):
        healed = after.healed_at != before.healed_at
        yield (
            "function.restored",
            {**cloudevents.of_function(after), "drift": old.as_json(), "healed": healed},
        )


def drift_alert(before: FunctionState, after: FunctionState, now: datetime.datetime) -> dict[str, Any] | None:
    """Return the data of an alert that a function has drifted or has recovered; None if neither."""
    drift, ended = found(before, after), over(before, after)
    known = drift or ended
    if known is None:
        return None
    service = after.function.name
    return {
        **cloudevents.named(after),
        "alertName": "FunctionDrifted",
        "severity": "warning" if drift else "info",
        "summary": f"{service} is {'not' if drift else 'again'} as it was deployed",
        "description": known.names,
        "labels": {"service": service},
        "annotations": {},
        "startsAt": timestamp(known.found_at),
        **({} if drift else {"endsAt": timestamp(now)}),
    }


# Events about a function's readiness, from two states: ready, or failed.
#
# `ready_at` and `failure` are recorded with the status of the Knative Service.

REVISION_FAILED = "RevisionFailed"
ROLLED_BACK = "RolledBack"
"""Reasons of a condition Ready=False: without and with an earlier deployment running instead."""


def became_ready(before: FunctionState, after: FunctionState) -> Deployment | None:
    """Return the deployment that is ready for the first time."""
    new, old = after.deployment, before.deployment
    if new is None or new.ready_at is None:
        return None
    known = old is not None and old.number == new.number and old.ready_at is not None
    return None if known else new


def failed_revision(before: FunctionState, after: FunctionState) -> tuple[Deployment, str, str] | None:
    """Return the deployment that has failed, the reason and the message."""
    old, new = before.deployment, after.deployment
    if old is None or new is None:
        return None
    if new.number != old.number:
        gone = next((one for one in after.previous if one.number == old.number), None)
        return (gone, ROLLED_BACK, gone.failure) if gone and gone.failure and not old.failure else None
    said = after.rollout.failure if after.rollout else ""
    # Only the first failure counts: its message may change later.
    known = before.rollout.failure if before.rollout else ""
    return (new, REVISION_FAILED, said) if said and not known else None


def has_recovered(before: FunctionState, after: FunctionState) -> bool:
    """Whether a deployment became ready after a failure, of itself or of the one before."""
    good = became_ready(before, after)
    if good is None:
        return False
    gone = after.previous[-1].failure if good.restored and after.previous else ""
    return bool(gone or (before.rollout and before.rollout.failure))


def is_new_revision(before: FunctionState, after: FunctionState) -> bool:
    """Whether another deployment runs; a new status of the present one is no change."""
    return _plain(before.deployment) != _plain(after.deployment)


def readiness_changes(
    before: FunctionState, after: FunctionState, url: str
) -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Yield the ends of the types of lifecycle events, and their data."""
    if bad := failed_revision(before, after):
        deployment, reason, message = bad
        condition = {"type": "Ready", "status": "False", "reason": reason, "message": message}
        yield "function.degraded", _of_function(after, deployment, condition)
    if good := became_ready(before, after):
        condition = {"type": "Ready", "status": "True"}
        yield "function.ready", _of_function(after, good, condition)
        yield "service.ready", {**cloudevents.of_service(after, good, url), **_traffic(after, good)}


def _of_function(
    state: FunctionState, deployment: Deployment, condition: Mapping[str, Any]
) -> dict[str, Any]:
    seen = {"conditions": [condition], "observedGeneration": deployment.number}
    return {**cloudevents.of_function(state), **seen}


def _traffic(state: FunctionState, deployment: Deployment) -> dict[str, Any]:
    """Return the fields of a Service whose newest revision is ready."""
    rollout, name = state.rollout, deployment.revision
    shares = {name: rollout.percent if rollout else 100}
    if rollout and rollout.percent < 100:
        shares[rollout.stable_revision] = 100 - rollout.percent
    return {
        "ready": True,
        "latestRevision": name,
        "latestReadyRevision": name,
        "traffic": [{"revisionName": revision, "percent": share} for revision, share in shares.items()],
    }


def _plain(deployment: Deployment | None) -> Deployment | None:
    return deployment and replace(deployment, revision="", ready_at=None, failure="", reason="")


# Alerts about vulnerabilities of images that run, from two states: found, or no longer running.


def fresh(before: FunctionState, after: FunctionState) -> tuple[Finding, ...]:
    """Return the findings of the image that runs which were not told yet."""
    known, found = before.exposed, after.exposed
    told = {(one.id, one.package) for one in known.findings} if known else set()
    return tuple(one for one in found.findings if (one.id, one.package) not in told) if found else ()


def scan_cause(before: FunctionState, after: FunctionState) -> str:
    """Return an id for the result of a scan, as the cause of its alerts; empty if there is none."""
    if before.exposure == after.exposure:
        return ""
    return f"scan {hashlib.sha256(repr((before.exposure, after.exposure)).encode()).hexdigest()[:16]}"


def vulnerability_alert(
    before: FunctionState, after: FunctionState, now: datetime.datetime
) -> dict[str, Any] | None:
    """Return the data of an alert about new findings, or that the image with them runs no more."""
    found, over = fresh(before, after), before.exposed if after.exposed is None else None
    exposure = after.exposed if found else over
    if exposure is None or after.deployment is None:
        return None
    service = after.function.name
    runs = f"the image that {service} runs has new vulnerabilities: {len(found)}"
    return {
        **named(after),
        "alertName": "ImageVulnerable",
        "severity": "warning" if found else "info",
        "summary": runs if found else f"{service} runs without the vulnerabilities that were found",
        "description": ", ".join(map(str, found or exposure.findings)),
        "labels": {"service": service, "reason": VULNERABILITIES},
        "annotations": {"imageUri": exposure.image},
        "startsAt": timestamp(exposure.found_at),
        **({"endsAt": timestamp(now)} if over else {}),
    }


# Data of alerts, audit events and callbacks to Notifi's scheduler: contract, sections 1.4 and 9.

CALLBACK = "fusion.execution.response"
"""Type of callbacks to the scheduler in records and metrics; they are no CloudEvents."""


def build_alert(state: FunctionState, build: Build, now: datetime.datetime) -> dict[str, Any]:
    """Return the data of an alert about a failed build, or about the first successful one after it."""
    failed, since = bool(build.reason), build.failing_since or now
    name = state.function.name
    return {
        **named(state),
        "alertName": "BuildFailed",
        "severity": "warning" if failed else "info",
        "summary": f"the build of {name} failed ({build.reason})" if failed else f"{name} builds again",
        "description": build.message,
        "labels": {"service": name, "reason": build.reason} if failed else {"service": name},
        "annotations": {"buildId": build.build_id, "jobName": build.job_name},
        "startsAt": timestamp(since),
        **({} if failed else {"endsAt": timestamp(now)}),
    }


def gate_alert(state: FunctionState) -> dict[str, Any]:
    """Return the data of an alert about a plan that waits for approval; it ends when the plan expires."""
    parked, name = state.parked, state.function.name
    assert parked is not None
    return {
        **named(state),
        "alertName": "PlanParked",
        "severity": "warning",
        "summary": f"a change of {name} waits for approval: it trips {', '.join(parked.rules)}",
        "description": "; ".join(parked.summary or parked.steps),
        "labels": {"service": name},
        "annotations": {"planId": parked.plan_id, "eventId": parked.id, "eventType": parked.type},
        "startsAt": timestamp(parked.at),
        "endsAt": timestamp(parked.expires_at),
    }


def revision_alert(state: FunctionState, revision: int, reason: str, message: str) -> dict[str, Any]:
    """Return the data of an alert about a revision that fails."""
    deployment, name = state.deployment, state.function.name
    assert deployment is not None
    instead = f", revision {deployment.restored} runs again" if deployment.number != revision else ""
    return {
        **named(state),
        "alertName": "RevisionFailed",
        "severity": "warning",
        "summary": f"revision {revision} of {name} does not work{instead}",
        "description": message,
        "labels": {"service": name, "reason": reason},
        "annotations": {"revision": str(revision)},
        "startsAt": timestamp(deployment.deployed_at),
    }


def revision_recovered(state: FunctionState, now: datetime.datetime) -> dict[str, Any]:
    """Return the data of the alert that ends a revision's alert."""
    deployment, name = state.deployment, state.function.name
    assert deployment is not None
    return {
        **named(state),
        "alertName": "RevisionFailed",
        "severity": "info",
        "summary": f"{name} is ready again, with revision {deployment.number}",
        "labels": {"service": name},
        "annotations": {"revision": str(deployment.number)},
        "startsAt": timestamp(deployment.deployed_at),
        "endsAt": timestamp(now),
    }


def audited_change(
    state: FunctionState, event: FunctionEvent, action: str, status: str, now: datetime.datetime
) -> dict[str, Any]:
    """Return the data of an audit event: sender, command and reply status."""
    meta = event.meta
    return {
        **named(state),
        "action": action,
        "resource": "function",
        "resourceName": str(state.function),
        "user": meta.user,
        "reason": str(getattr(event, "reason", "")),
        "details": {"eventId": meta.id, "eventType": meta.type, "status": status},
        "timestamp": timestamp(now),
    }


def execution(build: Build, word: str, context_id: str) -> dict[str, Any]:
    """Return the callback for the end of a requested build."""
    succeeded = word == "completed"
    text = build.message or build.reason or f"the build was {word}"
    return ended_execution(context_id, succeeded, (), "" if succeeded else text)


def ended_execution(
    context_id: str, succeeded: bool, entries: JsonText | tuple[()], error: str
) -> dict[str, Any]:
    """Return the callback for the end of a request."""
    return {
        "contextId": context_id,
        "succeeded": succeeded,
        "eventEntries": entries,
        "errorMessage": error,
    }


_EventData = tuple[str, Mapping[str, Any], Kind]
"""The end of an event's type, its data and its kind."""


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
    """None for an internal stimulus, such as the start of a queued build."""
    now: datetime.datetime

    @property
    def recorded(self) -> bool:
        """Whether the decision handles the event; a repeated or outdated event publishes nothing."""
        if self.event is None:
            return self.before != self.after
        meta = self.event.meta
        return self.parks or (self.before.find(meta) is None and self.after.find(meta) is not None)

    @property
    def parks(self) -> bool:
        """Whether the event starts to wait for approval."""
        parked, known = self.after.parked, self.before.parked
        return parked is not None and (known is None or known.plan_id != parked.plan_id)

    @property
    def cause(self) -> EventMeta:
        """The event's envelope.

        For an internal stimulus, one made from the build or from the observed status.
        """
        if self.event is not None:
            return self.event.meta
        build = self.after.build
        if build is None or build == self.before.build:
            return EventMeta(id=self._seen, source="", type="", correlation_id="")
        return EventMeta(
            id=f"{build.job_name}/turn",
            source="",
            type="",
            correlation_id=build.correlation_id,
            traceparent=build.traceparent,
            tracestate=build.tracestate,
        )

    @property
    def _seen(self) -> str:
        """An id for an observed status; it stays equal as long as the status does."""
        if cause := drift_cause(self.before, self.after) or scan_cause(self.before, self.after):
            return cause
        number = self.before.deployment.number if self.before.deployment else 0
        rollout = self.before.rollout
        known = rollout.step_at is not None if rollout else True
        return f"revision {number} seen {'after' if known else 'before'} it was ready"


def outbox_events(change: StateChange, config: OutboxConfig) -> tuple[OutboxEvent, ...]:
    """Return the events to send once the change is recorded, in order."""
    if not config.kinds or not change.recorded:
        return ()
    derived = [
        *_builds(change),
        *_built_already(change),
        *_function(change),
        *_service(change, config),
        *_readiness(change, config),
        *_alerts(change),
        *_audit(change),
    ]
    made = [_outbox_event(change, *one) for one in derived]
    forms = [
        form
        for outbox_event in made
        for form in cloudevents.as_cdevents(outbox_event, change.after.function, config.environment)
    ]
    return tuple(one for one in (*made, *forms) if one.kind in config.kinds)


def _outbox_event(change: StateChange, type: str, data: Mapping[str, Any], kind: Kind) -> OutboxEvent:
    meta = change.cause
    type = type if kind is Kind.CALLBACKS else PREFIX + type
    # A build that supersedes another one ends that with its own cause: the build's id tells the events apart.
    about = f"{type} {data.get('buildId') or data.get('contextId') or data.get('alertName') or ''}"
    return OutboxEvent(
        id=identity(str(change.after.function), meta.source, meta.id, about),
        type=type,
        at=change.now,
        data=data,
        kind=kind,
        correlation_id=meta.correlation_id,
        causation_id=meta.id if change.event else "",
        traceparent=meta.traceparent or "",
        tracestate=meta.tracestate,
    )


def _ends(change: StateChange) -> Iterator[Build]:
    """Yield the builds that this change ends, in their final state."""
    old, new = change.before.build, change.after.build
    if old is not None and new is not None and old.job_name == new.job_name:
        was_over = not old.is_live and new.status is BuildStatus.SUPERSEDED
        if old.status is not new.status and not (new.is_live or was_over):
            yield new
    elif old is not None and old.is_live:
        yield cloudevents.given_up(old)


def _begun(change: StateChange) -> Build | None:
    """Return the build that this change starts, if any."""
    old, new = change.before.build, change.after.build
    if new is None or not new.is_running:
        return None
    same = old is not None and old.job_name == new.job_name and old.status is new.status
    return None if same else new


def _builds(change: StateChange) -> Iterator[_EventData]:
    for build in _ends(change):
        word = cloudevents.outcome(build)
        data = cloudevents.of_build(change.after, build, word, change.now)
        yield f"lifecycle.build.{word}", data, Kind.LIFECYCLE
        for context in build.contexts:
            yield CALLBACK, execution(build, word, context), Kind.CALLBACKS
    begun = _begun(change)
    if begun is not None:
        data = cloudevents.of_build(change.after, begun, "started", change.now)
        yield "lifecycle.build.started", data, Kind.LIFECYCLE


def _built_already(change: StateChange) -> Iterator[_EventData]:
    """Yield callbacks for requests whose content runs already, so that no build follows."""
    event, build = change.event, change.after.build
    if not isinstance(event, BuildStart) or change.parks:
        return
    waiting = build.contexts if build and build.is_live else ()
    for context in event.contexts:
        if context not in waiting:
            yield CALLBACK, ended_execution(context, True, (), ""), Kind.CALLBACKS


def _function(change: StateChange) -> Iterator[_EventData]:
    before, after = change.before, change.after
    gone, there = before.is_gone, not after.is_gone
    words = {
        "created": gone and there,
        "updated": before.deployment is not None
        and after.deployment is not None
        and is_new_revision(before, after),
        "deleted": not gone and after.phase is Phase.DELETED,
    }
    for word, happened in words.items():
        if happened:
            yield f"lifecycle.function.{word}", cloudevents.of_function(after), Kind.LIFECYCLE


def _service(change: StateChange, config: OutboxConfig) -> Iterator[_EventData]:
    old, new = change.before.deployment, change.after.deployment
    if not is_new_revision(change.before, change.after):
        return
    word = "deleted" if new is None else "created" if old is None else "updated"
    shown = new or old
    assert shown is not None
    url = config.url_of(change.after.function.name) if new else ""
    data = cloudevents.of_service(change.after, shown, url)
    yield f"lifecycle.service.{word}", data, Kind.LIFECYCLE


def _readiness(change: StateChange, config: OutboxConfig) -> Iterator[_EventData]:
    url = config.url_of(change.after.function.name)
    for word, data in readiness_changes(change.before, change.after, url):
        yield f"lifecycle.{word}", data, Kind.LIFECYCLE
    for word, data in drift_changes(change.before, change.after):
        yield f"lifecycle.{word}", data, Kind.LIFECYCLE


def _alerts(change: StateChange) -> Iterator[_EventData]:
    """Yield alerts: failed builds and revisions, recoveries, and plans that wait for approval."""
    if change.parks:
        yield "notification.alert.warning", gate_alert(change.after), Kind.ALERTS
    for build in _ends(change):
        recovered = build.status is BuildStatus.SUCCEEDED and build.failing_since is not None
        if build.status is BuildStatus.FAILED or recovered:
            data = build_alert(change.after, build, change.now)
            yield f"notification.alert.{data['severity']}", data, Kind.ALERTS
        if build.reason == VULNERABILITIES:
            yield _critical(data)
    if bad := failed_revision(change.before, change.after):
        deployment, reason, message = bad
        data = revision_alert(change.after, deployment.number, reason, message)
        yield "notification.alert.warning", data, Kind.ALERTS
    elif has_recovered(change.before, change.after):
        data = revision_recovered(change.after, change.now)
        yield "notification.alert.info", data, Kind.ALERTS
    if alert := drift_alert(change.before, change.after, change.now):
        yield f"notification.alert.{alert['severity']}", alert, Kind.ALERTS
    if alert := vulnerability_alert(change.before, change.after, change.now):
        yield f"notification.alert.{alert['severity']}", alert, Kind.ALERTS
        if alert["severity"] == "warning":
            yield _critical(alert)


def _critical(data: dict[str, Any]) -> _EventData:
    """Return the alert beside a warning about vulnerabilities, which Flux answers."""
    return "notification.alert.critical", data | {"severity": "critical"}, Kind.ALERTS


def _audit(change: StateChange) -> Iterator[_EventData]:
    """Yield an audit event for an accepted command; results of builds are no commands."""
    if change.event is None or change.parks or isinstance(change.event, BuildComplete | BuildFailed):
        return
    seen = change.after.find(change.event.meta)
    assert seen is not None
    action = _action(change.event.meta.type)
    data = audited_change(change.after, change.event, action, seen.status, change.now)
    yield "notification.audit.change", data, Kind.AUDIT


def _action(type: str) -> str:
    """Return a command's name without its prefix, such as `build.start`."""
    return type.removeprefix("network.notifi.lambda.").removeprefix(f"{PREFIX}command.")
