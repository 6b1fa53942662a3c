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

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from automation.events.json_text import JsonText
from automation.events.model import BuildComplete, BuildFailed
from automation.events.outbox_events import PREFIX, Kind, OutboxEvent, derive_event_id
from automation.events.types import NOTIFI_TYPE_PREFIX
from automation.functions.spec import Spec
from automation.functions.state import Deployment, FunctionState, Phase
from automation.outbox import cdevents, lifecycle_data
from automation.outbox.alerts import alert_events
from automation.outbox.build_callbacks import resolve_callbacks
from automation.outbox.lifecycle_data import identity_fields, timestamp
from automation.outbox.state_changes import (
    EventData,
    StateChange,
    became_ready,
    changed_drift,
    ended_builds,
    failed_revision,
    started_build,
)

CALLBACK = "fusion.execution.response"
"""Type of scheduler callbacks in records and metrics. They are not CloudEvents."""


@dataclass(frozen=True, kw_only=True)
class OutboxConfig:
    """Kinds of events to publish, and the environment's values in them."""

    kinds: frozenset[Kind]
    environment: str
    url_of: Callable[[str], str]
    """Returns the URL of a function by the name of its Knative Service."""


def outbox_events(change: StateChange, config: OutboxConfig) -> tuple[OutboxEvent, ...]:
    """Return the events to send once the change is recorded, in order."""
    if not config.kinds or not change.recorded:
        return ()
    function_events = _function_events(change.before, change.after, config.url_of(change.after.function.name))
    derived = [
        *_build_events(change),
        *_callback_events(change),
        *function_events,
        *alert_events(change),
        *_audit_events(change),
    ]
    events = [_outbox_event(change, *item) for item in derived]
    translated = [
        cdevent
        for outbox_event in events
        for cdevent in cdevents.as_cdevents(outbox_event, change.after.function, config.environment)
    ]
    return tuple(item for item in (*events, *translated) if item.kind in config.kinds)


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


def _build_events(change: StateChange) -> Iterator[EventData]:
    for build in ended_builds(change):
        outcome = lifecycle_data.build_outcome(build)
        yield _lifecycle(
            f"build.{outcome}", lifecycle_data.build_data(change.after, build, outcome, change.now)
        )
    if started := started_build(change):
        yield _lifecycle(
            "build.started", lifecycle_data.build_data(change.after, started, "started", change.now)
        )


def _callback_events(change: StateChange) -> Iterator[EventData]:
    callbacks = resolve_callbacks(change)
    for context_id, error in callbacks.errors.items():
        yield CALLBACK, scheduler_callback(context_id, not error, (), error), Kind.CALLBACKS


def scheduler_callback(
    context_id: str, succeeded: bool, entries: JsonText | tuple[()], error: str
) -> dict[str, Any]:
    """Return the callback for the end of a request."""
    return {"contextId": context_id, "succeeded": succeeded, "eventEntries": entries, "errorMessage": error}


def _lifecycle(type_suffix: str, data: Mapping[str, Any]) -> EventData:
    return f"lifecycle.{type_suffix}", data, Kind.LIFECYCLE


def _function_events(before: FunctionState, after: FunctionState, url: str) -> Iterator[EventData]:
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
        yield _lifecycle(f"function.{change_type}", lifecycle_data.function_data(after))
    if has_changed and (subject := new or old):
        change_type = "deleted" if new is None else "created" if old is None else "updated"
        yield _lifecycle(
            f"service.{change_type}", lifecycle_data.service_data(after, subject, url if new else "")
        )
    if failure := failed_revision(before, after):
        deployment, reason, message = failure
        yield _lifecycle(
            "function.degraded",
            _ready_condition_data(after, deployment, "False", reason=reason, message=message),
        )
    if ready := became_ready(before, after):
        yield _lifecycle("function.ready", _ready_condition_data(after, ready, "True"))
        yield _lifecycle(
            "service.ready", lifecycle_data.service_data(after, ready, url) | _traffic(after, ready)
        )
    if drift := changed_drift(before, after):
        data = {**lifecycle_data.function_data(after), "drift": drift.as_json()}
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


def _ready_condition_data(
    state: FunctionState, deployment: Deployment, status: str, **details: str
) -> dict[str, Any]:
    """Return the data of a function with its Ready condition."""
    conditions = {
        "conditions": [{"type": "Ready", "status": status, **details}],
        "observedGeneration": deployment.number,
    }
    return lifecycle_data.function_data(state) | conditions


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


def _audit_events(change: StateChange) -> Iterator[EventData]:
    """Yield an audit event for an accepted command. Build results are not commands."""
    event, state = change.event, change.after
    if event is None or change.starts_approval or isinstance(event, BuildComplete | BuildFailed):
        return
    handled = state.find_handled(event.meta)
    assert handled is not None
    data = {
        **identity_fields(state),
        "action": event.meta.type.removeprefix(NOTIFI_TYPE_PREFIX).removeprefix(f"{PREFIX}command."),
        "resource": "function",
        "resourceName": str(state.function),
        "user": event.meta.user,
        "reason": event.reason,
        "details": {"eventId": event.meta.id, "eventType": event.meta.type, "status": handled.status},
        "timestamp": timestamp(change.now),
    }
    yield "notification.audit.change", data, Kind.AUDIT
