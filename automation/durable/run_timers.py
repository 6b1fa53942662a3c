"""Maintains a run's timers, which determine when the run resumes and which replica is responsible for it."""

import math
from collections.abc import Callable, Iterable

from automation.durable.heartbeats import ReplicaLiveness
from automation.durable.journal import Journal, Timer
from automation.durable.journal_entries import FENCED
from automation.durable.run_cache import CachedRun, RunCache
from kn_common.system import REAL, System


class RunTimers:
    """Writes and deletes the timers of cached runs. `resume` advances a run in the background."""

    def __init__(
        self,
        journal: Journal,
        cache: RunCache,
        replicas: ReplicaLiveness,
        resume: Callable[[str], None],
        system: System = REAL,
    ) -> None:
        self._journal = journal
        self._cache = cache
        self._replicas = replicas
        self._resume = resume
        self._now = system.time

    def claim(self, cached: CachedRun) -> str:
        """Write a timer that makes this replica responsible for a run, and return the replica's ID."""
        replica_id, now = self._replicas.live_id(), self._now()
        if not any(timer.by == replica_id and timer.at <= now for timer in cached.timers):
            self.add(cached, Timer(int(now * 1000), cached.execution.id, replica_id))
        return replica_id

    def postpone(self, cached: CachedRun, by: str, at: float) -> None:
        """Replace a run's timers with one at `at` for replica `by`. An empty `by` means any replica."""
        # Round up, because a timer that fires early finds nothing to do.
        timer = Timer(math.ceil(at * 1000), cached.execution.id, by)
        self.add(cached, timer)
        self.delete(cached, cached.timers - {timer})

    def add(self, cached: CachedRun, timer: Timer) -> None:
        """Write a timer for a run."""
        self._journal.put_timer(timer)
        cached.timers.add(timer)

    def delete(self, cached: CachedRun, timers: Iterable[Timer]) -> None:
        """Delete timers, unless the run has changed since it was read.

        A timer's writer may still append an entry, and relies on the timer to wake the run afterwards.
        """
        timers, execution = sorted(timers), cached.execution
        if (
            timers
            and cached.needs_fence
            and execution.is_running
            and self._cache.try_append(cached, FENCED) is None
        ):
            self._resume(execution.id)
            return
        for timer in timers:
            # discard it first, because a deletion that raises may still take effect
            cached.timers.discard(timer)
            self._journal.delete_timer(timer)
