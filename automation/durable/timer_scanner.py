"""Scans storage for due timers, including those of replicas that have stopped."""

from collections.abc import Callable
from functools import partial
from typing import Final

from automation.durable.heartbeats import ReplicaLiveness
from automation.durable.invocation_slots import InvocationSlots
from automation.durable.journal import Journal, Timer
from automation.durable.run_cache import RunCache
from automation.durable.run_memory import RunMemory
from automation.durable.wakeups import Wakeups
from kn_common.system import REAL, System

LOOKAHEAD_SECONDS: Final = 15.0
"""How far ahead a scan looks for timers."""
TAKEOVER_JITTER_SECONDS: Final = 1.0
"""Maximum random delay before taking over a run, so that replicas rarely start simultaneously."""
MAX_SCHEDULED_TIMERS: Final = 10_000
"""Maximum number of timers that are scheduled in memory."""
OVERDUE_SECONDS: Final = 60.0
_HOUR: Final = 3600.0


class TimerScanner:
    """Finds the timers that are due soon, and passes each to `on_due` when it is due.

    `on_due` must return quickly. The scanner skips the timer until `unschedule` is called for it.
    """

    def __init__(
        self,
        journal: Journal,
        *,
        cache: RunCache,
        slots: InvocationSlots,
        memory: RunMemory,
        replicas: ReplicaLiveness,
        wakeups: Wakeups,
        on_due: Callable[[Timer], None],
        system: System = REAL,
    ) -> None:
        self._journal = journal
        self._cache = cache
        self._slots = slots
        self._memory = memory
        self._replicas = replicas
        self._wakeups = wakeups
        self._on_due = on_due
        self._system = system
        self._now = system.time
        self._scheduled = set[Timer]()
        self._scanned_until = 0.0
        """All timers before this time have been processed."""
        self.overdue = 0
        """Number of runs that are more than a minute overdue."""

    def scan(self, should_stop: Callable[[], bool]) -> int:
        """Schedule the timers that are due soon, and return their number."""
        now, count, overdue = self._now(), 0, 0
        oldest = now - _HOUR
        for timer in self._journal.due_timers(now + LOOKAHEAD_SECONDS, self._scanned_until):
            if should_stop() or len(self._scheduled) >= MAX_SCHEDULED_TIMERS:
                oldest = self._scanned_until
                break
            count, oldest = count + 1, min(oldest, timer.at)
            cached, is_own = self._cache.get(timer.run), self._replicas.is_own(timer.by)
            if is_own and cached and self._slots.is_in_flight(cached.execution.call):
                continue
            if timer.at + OVERDUE_SECONDS < now and (is_own or not self._replicas.is_alive(timer.by)):
                overdue += 1
            if (
                timer in self._scheduled
                or self._slots.is_waiting(timer.run)
                or self._memory.is_waiting(timer.run)
            ):
                continue
            self._scheduled.add(timer)
            jitter = 0.0 if is_own else self._system.random.uniform(0.0, TAKEOVER_JITTER_SECONDS)
            self._wakeups.add(timer.at + jitter, partial(self._on_due, timer))
        self.overdue, self._scanned_until = overdue, oldest
        return count

    def unschedule(self, timer: Timer) -> None:
        """Let later scans schedule a timer again."""
        self._scheduled.discard(timer)
