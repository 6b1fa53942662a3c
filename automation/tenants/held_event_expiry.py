"""Gives held events their final outcome, before a lifecycle rule can delete them without one."""

import datetime
from collections.abc import Callable
from typing import Final

from automation.dependencies import Dependencies
from automation.functions.missed_work import DeadLetterReport
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.periodic.task_leases import TaskLease
from automation.tenants.held_events import HeldEvents

TASK: Final = "held-events"
CHECK_SECONDS: Final = 600.0
_BATCH_EVENTS: Final = 100
_LEASE_TIME: Final = datetime.timedelta(seconds=CHECK_SECONDS)


class HeldEventExpiry:
    """The periodic task. Functions take turns, so that one with many events delays no other."""

    def __init__(
        self, deps: Dependencies, held: HeldEvents, count_dead_letters: Callable[[], DeadLetterReport]
    ) -> None:
        self._deps = deps
        self._held = held
        self._has_room = lambda: count_dead_letters().has_ample_room
        self._lease = TaskLease(deps.task_cursor(TASK), deps.clock, _LEASE_TIME, deps.system)

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Return the number of events that have expired. Raises DependencyUnavailable."""
        deps, total = self._deps, 0
        if not (deps.tenants.cached and self._lease.try_acquire()):
            return 0
        functions = self._held.list_functions()
        while functions and not should_stop() and self._lease.try_acquire():
            function = functions.pop(0)
            with Isolated("failed to expire held events", kl_function=str(function)):
                total += (count := self._held.expire(function, _BATCH_EVENTS, self._has_room))
                if count == _BATCH_EVENTS:
                    functions.append(function)
        return total
