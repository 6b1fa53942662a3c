"""Finds the schedules that did not fire.

Every scheduled event passes the control plane, which notes its time. The invocation history cannot serve for
this, because it is optional and a sample. The replicas share the times in a ConfigMap, where a schedule that
fires every minute costs no storage request.
"""

import datetime
import functools
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from automation.events import cron
from automation.events.configuration import Schedule
from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.periodic.periodic_tasks import ShouldStop
from automation.periodic.task_leases import TaskCursor
from components import naming

TASK: Final = "schedules"
CHECK_SECONDS: Final = 30.0
SHARE_SECONDS: Final = 2.0
GRACE_PERIOD: Final = datetime.timedelta(minutes=5)
"""How late an event may be. A CronJob's pod may have to wait for a node."""
MAX_SCHEDULES: Final = 25_000
"""An entry takes 35 bytes, and a ConfigMap holds 1 MiB."""


class MissedSchedule(NamedTuple):
    """A schedule whose event is overdue."""

    function: FunctionId
    schedule: Schedule
    """It has no payload."""
    due_at: datetime.datetime


_Entries = dict[str, tuple[int, str]]
"""For each schedule, the Unix time at which it last fired or was first seen, and a digest of its times."""


class ScheduleMonitor:
    """Thread-safe. Its periodic tasks raise DependencyUnavailable."""

    def __init__(
        self,
        cursor: TaskCursor,
        function_list: FunctionList,
        clock: Callable[[], datetime.datetime],
    ) -> None:
        self._cursor = cursor
        self._function_list = function_list
        self._clock = clock
        self._unshared: dict[str, int] = {}
        self.overdue: Sequence[MissedSchedule] = ()
        self.missed: Mapping[FunctionId, Mapping[str, datetime.datetime]] = {}
        """When each overdue schedule of a function should have fired, by the schedule's name."""

    def record(self, function: FunctionId, schedule: str) -> None:
        """Note that a schedule has fired."""
        if len(self._unshared) < MAX_SCHEDULES:
            self._unshared[key_of(function, schedule)] = int(self._clock().timestamp())

    def share(self, should_stop: ShouldStop = lambda: False) -> int:
        """Store the times that this replica has noted, and return their number."""
        fired = self._unshared.copy()

        def advance(stored: _Entries) -> _Entries:
            return {key: (max(at, fired.get(key, 0)), times) for key, (at, times) in stored.items()}

        if fired and self._update(advance) is not None:
            for key, _ in fired.items() & self._unshared.copy().items():
                self._unshared.pop(key, None)
        return len(fired)

    def check(self, should_stop: ShouldStop = lambda: False) -> int:
        """Update `missed`, and return the number of its functions."""
        if (outlines := self._function_list.recent_outlines()) is None:
            return 0
        pairs = [(function, each) for function, outline in outlines.items() for each in outline.schedules]
        schedules = {
            key_of(function, each.name): (function, each) for function, each in pairs[:MAX_SCHEDULES]
        }
        now = self._clock()

        def track(stored: _Entries) -> _Entries:
            new = {key: (int(now.timestamp()), _digest_times(each)) for key, (_, each) in schedules.items()}
            known = {key: entry for key, entry in stored.items() if key in new and entry[1] == new[key][1]}
            return new | known

        if (entries := self._update(track)) is not None:
            overdue, missed = [], dict[FunctionId, dict[str, datetime.datetime]]()
            for key, (at, _) in entries.items():
                function, schedule = schedules[key]
                due_at = find_next(schedule.cron, schedule.time_zone, max(at, self._unshared.get(key, 0)))
                if due_at and due_at + GRACE_PERIOD < now:
                    overdue.append(MissedSchedule(function, schedule, due_at))
                    # No CronJob runs a time that the clocks have skipped, so that is no fault.
                    if cron.parse(schedule.cron, schedule.time_zone).matches(due_at):
                        missed.setdefault(function, {})[schedule.name] = due_at
            self.overdue, self.missed = overdue, missed
        return len(self.missed)

    def _update(self, change: Callable[[_Entries], _Entries]) -> _Entries | None:
        """Return the changed entries, or None if another replica has written first."""
        position = self._cursor.position()
        stored = {key: (at, times) for key, (at, times) in json.loads(position.last or "{}").items()}
        if (entries := change(stored)) == stored:
            return entries
        text = json.dumps(entries, separators=(",", ":"))
        return entries if self._cursor.advance(replace(position, last=text)) else None


def key_of(function: FunctionId, schedule: str) -> str:
    """Return the short name under which a schedule is stored."""
    return naming.digest(str(function), schedule, digits=12)


def _digest_times(schedule: Schedule) -> str:
    return naming.digest(schedule.cron, schedule.time_zone, digits=4)


@functools.lru_cache(maxsize=MAX_SCHEDULES)
def find_next(expression: str, time_zone: str, fired_at: int) -> datetime.datetime | None:
    """Return the time that follows one at which a schedule has fired."""
    # If this clock is behind the sender's, the event seems to arrive before its time.
    start = datetime.datetime.fromtimestamp(fired_at, datetime.UTC) + datetime.timedelta(seconds=20)
    return cron.parse(expression, time_zone).next_after(start)
