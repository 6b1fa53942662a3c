"""Tells a function's owner when it starts and stops failing, has dead letters, or misses a schedule.

These conditions are in no function's record, so its outbox cannot report them. One document lists the firing
alerts instead. A conditional write changes that list and adds the events of the change, which are removed
once they are sent. Each change therefore has one event, however many replicas observe it.
"""

import contextlib
import datetime
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from automation.concurrency.documents import Document, Documents
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.events.outbox_events import Kind, OutboxEvent, derive_event_id
from automation.events.types import TYPE_PREFIX
from automation.function_stacks.function_list import FunctionList, Outline
from automation.functions.conditions import Condition, Level, Reason
from automation.functions.description import describe
from automation.functions.missed_work import (
    DeadLetterReport,
    dead_letter_conditions,
    discard_conditions,
    schedule_conditions,
)
from automation.functions.state import FunctionState
from automation.functions.status import Observed, status_of
from automation.outbox import cloudevents
from automation.outbox.alerts import Alert, alert_data
from automation.outbox.sinks import EventRejected, GuardedSink
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.periodic.task_leases import TaskLease
from automation.runs.failure_summary import FAILURE_WINDOW
from automation.runs.redaction import redact_run
from automation.runs.summary_store import SummaryStore
from automation.settings import AutomationSettings
from automation.status.crash_loops import CrashLoops
from automation.status.schedules import ScheduleMonitor
from components import naming
from components.naming import stages

TASK: Final = "alerts"
ALERT_SECONDS: Final = 30.0
LEASE_TIME: Final = datetime.timedelta(seconds=3 * ALERT_SECONDS)
KEEP_FIRING: Final = datetime.timedelta(minutes=5)
"""How long a condition must be gone. A dead letter that is being replayed may come back."""

_RECHECK_INTERVAL: Final = datetime.timedelta(hours=1)
_FAILING, _DEAD_LETTERS, _MISSED = "FunctionFailing", "FunctionHasDeadLetters", "ScheduleMissed"
_DISCARDING: Final = "FunctionEventsDiscarded"
_SUMMARIES: Final = {
    _DISCARDING: ("has failed events that are not kept", "has room for dead letters again"),
    _FAILING: ("is failing", "is no longer failing"),
    _DEAD_LETTERS: ("has dead letters", "has no more dead letters"),
    _MISSED: ("missed its schedule", "no longer misses its schedule"),
}


class _FailureCheck(NamedTuple):
    at: datetime.datetime
    mark: str
    condition: Condition | None


@dataclass(kw_only=True)
class HealthAlerts:
    """The periodic task. Its lease saves requests, and keeps replicas with different views from flapping."""

    settings: AutomationSettings
    documents: Documents
    sink: GuardedSink
    lease: TaskLease
    function_list: FunctionList
    get_state: Callable[[FunctionId], FunctionState]
    summaries: SummaryStore
    count_dead_letters: Callable[[], DeadLetterReport]
    schedules: ScheduleMonitor
    crash_loops: CrashLoops
    clock: Callable[[], datetime.datetime]
    _checks: dict[FunctionId, _FailureCheck] = field(default_factory=dict, init=False)
    _gone_since: dict[str, datetime.datetime] = field(default_factory=dict, init=False)

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Return the number of events that were sent. Raises PlatformError."""
        if not self.lease.try_acquire() or (outlines := self.function_list.recent_outlines()) is None:
            self._gone_since = {}
            return 0
        stored = self.documents.read(naming.ALERTS)
        count = self._send(stored.get("unsent", {}))  # First, so that the document cannot grow without limit.
        firing: dict[str, str] = stored.get("firing", {})
        observed, now = dict(self._observe(outlines, firing, should_stop)), self.clock()
        if should_stop():
            return count
        self._gone_since = {key: self._gone_since.get(key, now) for key in firing if key not in observed}
        functions = {str(function): function for function in outlines}
        next_firing, events = {}, []
        for key in sorted({*firing, *observed}):
            alert_name, full_name = key.split()
            if (function := functions.get(full_name)) is None:  # A deletion has its own event.
                continue
            since = firing.get(key, now.isoformat())
            is_over = now - self._gone_since.get(key, now) >= KEEP_FIRING
            if not is_over:
                next_firing[key] = since
            if is_over or key not in firing:
                events.append(_build_event(alert_name, function, observed.get(key), since, now))

        def record(document: Document) -> Document:
            if document.get("firing", {}) != firing or document.get("unsent"):
                return {}
            document.update(firing=next_firing, unsent={event["id"]: event for event in events})
            return dict(document["unsent"])

        return count + (
            self._send(self.documents.update(naming.ALERTS, record)) if next_firing != firing else 0
        )

    def _send(self, events: Document) -> int:
        sent = set[str]()

        def remove_sent(document: Document) -> None:
            document["unsent"] = {key: event for key, event in document["unsent"].items() if key not in sent}

        try:
            for key, event in events.items():
                with contextlib.suppress(EventRejected):  # A retry would block all later alerts.
                    self.sink.send(cloudevents.structured(event))
                sent.add(key)
        finally:
            if sent:
                self.documents.update(naming.ALERTS, remove_sent)
        return len(sent)

    def _observe(
        self, outlines: Mapping[FunctionId, Outline], firing: Mapping[str, str], should_stop: ShouldStop
    ) -> Iterator[tuple[str, Condition | None]]:
        """Yield the active alerts as `NAME FUNCTION`. One that cannot be checked keeps firing."""
        try:
            dead_letters = self.count_dead_letters()
        except PlatformError:  # The environment's status reports it.
            dead_letters = DeadLetterReport()
            yield from ((key, None) for key in firing if key.startswith((_DEAD_LETTERS, _DISCARDING)))
        changes, oldest = self.summaries.list_changes(), (self.clock() - FAILURE_WINDOW).timestamp()
        self._checks = {function: check for function, check in self._checks.items() if function in changes}
        for function, outline in outlines.items():
            name, key = str(function), f"{_FAILING} {function}"
            for condition in dead_letter_conditions(name, dead_letters):
                yield f"{_DEAD_LETTERS} {name}", condition
            if key in firing or dead_letters.is_filling_queue(name):
                for condition in discard_conditions(name, dead_letters):
                    yield f"{_DISCARDING} {name}", condition
            for condition in schedule_conditions(name, self.schedules.missed.get(function, {})):
                yield f"{_MISSED} {name}", condition
            may_fail = changes.get(function, 0) > oldest or self.crash_loops.is_crashing(function)
            if (key in firing or may_fail) and not should_stop():
                is_active, failure = key in firing, None
                with Isolated("failed to check whether a function is failing", kl_function=name):
                    failure = self._find_failure(function, outline.mark, changes.get(function, 0))
                    # Pending retries neither start an alert nor end one.
                    is_active = failure is not None and (is_active or failure.level is Level.FAILED)
                if is_active:
                    yield key, failure

    def _find_failure(self, function: FunctionId, mark: str, changed_at: float) -> Condition | None:
        """Return the condition for crashes or failed invocations. Read only what may have changed."""
        if last_exit := self.crash_loops.last_exits.get(function):
            status = status_of(describe(self.get_state(function)), Observed(crash_loop=last_exit))
            if crashing := status.first(Reason.CRASHING):
                return crashing
        now, last = self.clock(), self._checks.get(function)
        if last and mark and last.mark == mark and changed_at < last.at.timestamp():
            is_final = last.condition is None or last.condition.level is Level.FAILED
            if is_final and now - last.at < _RECHECK_INTERVAL:
                return last.condition
        condition = None
        if failures := self.summaries.read(function).describe(now):
            runs = [redact_run(run).as_json() for run in failures.runs]  # Alerts leave the platform.
            observed = Observed(now=now, failed=runs, has_more=failures.has_more)
            condition = status_of(describe(self.get_state(function)), observed).first(Reason.CALLS_FAILED)
        self._checks[function] = _FailureCheck(now, mark, condition)
        return condition


def _build_event(
    name: str, function: FunctionId, condition: Condition | None, since: str, now: datetime.datetime
) -> dict[str, Any]:
    """Return the event that starts an alert or, without a condition, resolves it."""
    full_name, stage = stages.split_name(str(function))
    alert = Alert(
        name=name,
        is_over=condition is None,
        summary=f"{function.label} {_SUMMARIES[name][condition is None]}",
        description=condition.line if condition else None,
        since=datetime.datetime.fromisoformat(since),
        annotations={"command": f"kn-lambda describe {full_name}" + (f" --stage {stage}" if stage else "")},
    )
    data = alert_data(alert, FunctionState(function=function), now)
    event_type = f"{TYPE_PREFIX}notification.alert.{data['severity']}"
    event_id = derive_event_id(str(function), name, since, event_type)
    event = OutboxEvent(id=event_id, type=event_type, at=now, data=data, kind=Kind.ALERTS)
    return cloudevents.cloud_event(event, function)
