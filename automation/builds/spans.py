"""Records the spans of a build after the build has finished.

The build pod does not send spans itself, because it runs user code, which must not reach the trace
collector. The times come from the function's record and the monitor's event. The event has the container's
times from Kubernetes, in whole seconds by the node's clock, so they are adjusted to keep the steps from
overlapping. A step is recorded if its start and end are known.
"""

import datetime
from collections.abc import Iterator
from typing import Final, NamedTuple

from automation.events.model import BuildComplete, BuildFailed, Event
from automation.functions.state import Build, BuildStatus, FunctionState
from automation.ports import Tracer

_MAX_MESSAGE_CHARACTERS: Final = 256


class Step(NamedTuple):
    """A step of a build."""

    name: str
    began: datetime.datetime
    ended: datetime.datetime


def record_spans(
    tracer: Tracer, before: FunctionState, after: FunctionState, event: Event | None, now: datetime.datetime
) -> None:
    """Record the spans of the build that this change finished or aborted, if any."""
    previous = before.build
    if previous is None or not previous.is_live or not previous.traceparent:
        return
    build = after.build if after.build and after.build.job_name == previous.job_name else None
    if build and build.is_live:
        return
    status = build.status if build else BuildStatus.SUPERSEDED if after.build else "deleted"
    traceparent = tracer.record_span(
        "build",
        parent=previous.traceparent,
        began=_recorded_at(previous),
        ended=now,
        attributes={
            "lambda.function": str(before.function),
            "build.job_name": previous.job_name,
            "build.status": status,
            **({"error.type": build.reason} if build and build.reason else {}),
        },
        failure=build.message[:_MAX_MESSAGE_CHARACTERS] if build and status is BuildStatus.FAILED else "",
    )
    for step in build_steps(previous, event, now) if traceparent else ():
        tracer.record_span(step.name, parent=traceparent, began=step.began, ended=step.ended)


def build_steps(build: Build, event: Event | None, now: datetime.datetime) -> Iterator[Step]:
    """Yield the steps whose start and end are known. `event` is the event that finished the build."""
    step_start = _recorded_at(build)
    if build.queued_at:
        admitted_at = build.started_at or now
        yield Step("wait for build slot", step_start, admitted_at)
        step_start = admitted_at
    if interval := _executor_interval(event):
        end_time = min(max(step_start, interval[1]), now)
        start_time = min(max(step_start, interval[0]), end_time)
        yield Step("wait for pod", step_start, start_time)
        yield Step("run kaniko", start_time, end_time)
        yield Step("report", end_time, now)


def _executor_interval(event: Event | None) -> tuple[datetime.datetime, datetime.datetime] | None:
    """Return the executor container's start and end times from the monitor's event, or None."""
    if not isinstance(event, BuildComplete | BuildFailed) or event.duration_seconds is None:
        return None
    never_ended = isinstance(event, BuildFailed) and event.exit_code is None
    if never_ended or event.meta.time is None:
        return None
    return event.meta.time - datetime.timedelta(seconds=event.duration_seconds), event.meta.time


def _recorded_at(build: Build) -> datetime.datetime:
    """Return when the build was recorded. `queued_at` may be inherited from a superseded build."""
    if build.queued_at:
        return max(build.queued_at, build.requested_at)
    return build.started_at or build.requested_at
