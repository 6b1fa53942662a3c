"""Sends the event of a missed schedule late, and keeps a scheduled time from running twice.

The replicas note in a ConfigMap what they send. One event stands for all times that were missed until then.
Its original may still arrive, from a pod that has waited for a node, and is then dropped.
"""

import asyncio
import datetime
import json
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from automation.concurrency.threads import BoundedExecutor
from automation.events import cron
from automation.events.configuration import Schedule
from automation.events.model import FunctionId, Invocation
from automation.events.outbox_events import derive_event_id
from automation.events.parser import parse
from automation.events.schedule_events import build_schedule_event
from automation.events.types import PING
from automation.function_stacks import records
from automation.functions.state import FunctionState
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.periodic.task_leases import TaskCursor
from automation.ports import DeploymentEngine
from automation.quotas.tenant_records import TenantRecords
from automation.status.schedules import GRACE_PERIOD, MissedSchedule, ScheduleMonitor, find_next, key_of
from kn_common.system import System

TASK: Final = "late-schedules"
_GRACE_SECONDS: Final = int(GRACE_PERIOD.total_seconds())
_RETENTION_SECONDS: Final = 24 * 3600


class _Mark(NamedTuple):
    """A late event. The times are in Unix seconds."""

    due_at: int
    claimed_at: int
    is_done: bool = False


_Marks = dict[str, _Mark]


@dataclass(frozen=True, kw_only=True)
class LateSchedules:
    """Use it from one event loop only. Its coroutines raise PlatformError."""

    monitor: ScheduleMonitor
    cursor: TaskCursor
    get_state: Callable[[FunctionId], Awaitable[FunctionState]]
    stacks: DeploymentEngine
    tenants: TenantRecords
    invoke: Callable[[Invocation], Awaitable[object]]
    readers: BoundedExecutor
    system: System

    async def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Send the events that this replica can claim, and return their number."""
        if not self.monitor.overdue:
            return 0
        done: _Marks = {}
        for missed, mark in await asyncio.to_thread(self._claim):
            if not should_stop():
                with Isolated("failed to send a missed schedule", kl_function=str(missed.function)):
                    await self._send(missed, mark.due_at)
                    done[key_of(missed.function, missed.schedule.name)] = mark._replace(is_done=True)
        while done and not await asyncio.to_thread(self._update, lambda marks: marks | done):
            pass  # Another replica has written first.
        return len(done)

    async def is_duplicate(self, event: Invocation) -> bool:
        """Return whether a schedule's event repeats an hour of the clock, or was already sent late."""
        name, time = str(event.metadata["schedule"]), event.meta.time
        if event.meta.type != PING or time is None:
            return False
        schedule = _find_schedule(await self.get_state(event.function), name)
        if schedule and cron.parse(schedule.cron, schedule.time_zone).is_repeated(time):
            return True
        if self.system.now() - time < GRACE_PERIOD:
            return False
        marks = _parse_marks((await self.readers.call(self.cursor.position)).last)
        mark = marks.get(key_of(event.function, name))
        return mark is not None and mark.is_done and mark.due_at == int(time.timestamp())

    def _claim(self) -> list[tuple[MissedSchedule, _Mark]]:
        """A claim that was not completed in time is taken over."""
        now, claims = int(self.system.time()), list[tuple[MissedSchedule, _Mark]]()

        def claim(stored: _Marks) -> _Marks:
            marks = {key: mark for key, mark in stored.items() if mark.claimed_at > now - _RETENTION_SECONDS}
            for missed in self.monitor.overdue:
                key = key_of(missed.function, missed.schedule.name)
                due_at = _find_unsent(missed, stored.get(key), now)
                if due_at is not None:
                    claims.append((missed, mark := _Mark(due_at, now)))
                    marks[key] = mark
                elif key in stored:
                    marks[key] = stored[key]
            return marks

        return claims if self._update(claim) else []

    def _update(self, change: Callable[[_Marks], _Marks]) -> bool:
        position = self.cursor.position()
        stored = _parse_marks(position.last)
        if (marks := change(stored)) == stored:
            return True
        return self.cursor.advance(replace(position, last=json.dumps(marks, separators=(",", ":"))))

    async def _send(self, missed: MissedSchedule, due_at: int) -> None:
        function, name = missed.function, missed.schedule.name
        schedule = _find_schedule(await self.get_state(function), name)
        if not schedule or await self.readers.call(self._is_skipped_on_purpose, missed):
            return
        event_id = derive_event_id(str(function), name, str(due_at), TASK)
        time = datetime.datetime.fromtimestamp(due_at, datetime.UTC)
        schedules = [{"name": name, "payload": json.loads(schedule.payload)}]
        attributes = build_schedule_event(str(function), {"schedules": schedules}, name, event_id, time)
        event = parse(attributes, attributes.pop("data"), correlation_id=event_id, traceparent=None)
        assert isinstance(event, Invocation)
        await self.invoke(event)
        if not cron.parse(schedule.cron, schedule.time_zone).matches(missed.due_at):
            self.monitor.record(function, name)

    def _is_skipped_on_purpose(self, missed: MissedSchedule) -> bool:
        """Return whether the function or its CronJob is suspended. The monitor ignores a pause's times."""
        function = missed.function
        if self.tenants.is_suspended(function):
            return True
        return any(
            step.name.endswith(f"cronjob-{missed.schedule.name}") and difference.path == "spec.suspend"
            for step in self.stacks.drift(records.find_stack(self.stacks, function))
            for difference in step.differences
        )


def _find_unsent(missed: MissedSchedule, mark: _Mark | None, now: int) -> int | None:
    """Return the overdue time that no late event covers."""
    due_at: datetime.datetime | None = missed.due_at
    if mark and mark.claimed_at - _GRACE_SECONDS >= missed.due_at.timestamp():
        if not mark.is_done:
            return mark.due_at if mark.claimed_at + _GRACE_SECONDS < now else None
        due_at = find_next(missed.schedule.cron, missed.schedule.time_zone, mark.claimed_at - _GRACE_SECONDS)
    return int(due_at.timestamp()) if due_at and due_at.timestamp() + _GRACE_SECONDS <= now else None


def _find_schedule(state: FunctionState, name: str) -> Schedule | None:
    schedules = state.applied.configuration.schedules if state.applied else ()
    return next((schedule for schedule in schedules if schedule.name == name), None)


def _parse_marks(text: str) -> _Marks:
    return {key: _Mark(*fields[: len(_Mark._fields)]) for key, fields in json.loads(text or "{}").items()}
