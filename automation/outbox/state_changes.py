"""Compares two states of a function, to find what its events and alerts report.

A deployment's `ready_at` and `failure` are recorded with Knative's status.
"""

import datetime
import hashlib
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from automation.events.model import EventMeta, FunctionEvent
from automation.events.outbox_events import Kind
from automation.functions.drift import Drift
from automation.functions.state import Build, BuildStatus, Deployment, FunctionState
from automation.outbox import lifecycle_data

EventData = tuple[str, Mapping[str, Any], Kind]
"""An event's type suffix, data and kind."""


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


def ended_builds(change: StateChange) -> Iterator[Build]:
    """Yield the builds that this change ends, in their final state."""
    old, new = change.before.build, change.after.build
    if old is not None and new is not None and old.job_name == new.job_name:
        had_ended = not old.is_live and new.status is BuildStatus.SUPERSEDED
        if old.status is not new.status and not (new.is_live or had_ended):
            yield new
    elif old is not None and old.is_live:
        yield lifecycle_data.as_superseded(old)


def started_build(change: StateChange) -> Build | None:
    """Return the build that this change starts, if any."""
    old, new = change.before.build, change.after.build
    if new is None or not new.is_running:
        return None
    is_unchanged = old is not None and old.job_name == new.job_name and old.status is new.status
    return None if is_unchanged else new


def became_ready(before: FunctionState, after: FunctionState) -> Deployment | None:
    """Return the deployment that is ready for the first time."""
    new, old = after.deployment, before.deployment
    if new is None or new.ready_at is None:
        return None
    was_ready = old is not None and old.number == new.number and old.ready_at is not None
    return None if was_ready else new


def failed_revision(before: FunctionState, after: FunctionState) -> tuple[Deployment, str, str] | None:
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


def has_recovered(before: FunctionState, after: FunctionState) -> bool:
    """Whether a deployment became ready after it or the previous deployment failed."""
    ready = became_ready(before, after)
    if ready is None:
        return False
    previous_failure = after.previous[-1].failure if ready.restored and after.previous else ""
    return bool(previous_failure or (before.rollout and before.rollout.failure))


def changed_drift(before: FunctionState, after: FunctionState) -> Drift | None:
    """Return new or changed drift, or resolved drift if the function is still deployed."""
    if after.drift == before.drift:
        return None
    return after.drift or (before.drift if after.deployment else None)
