"""Keeps recently used runs in memory, and writes their journal entries and snapshots."""

from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final
from weakref import WeakValueDictionary

from automation.durable.invocation_slots import InvocationSlots
from automation.durable.journal import Journal, Timer
from automation.durable.journal_entries import Entry
from automation.durable.operations import Json, Operation, RequestRejected
from automation.durable.run_memory import RunMemory
from automation.durable.run_state import CurrentInvocation, Execution
from automation.errors import PlatformError
from kn_common.system import REAL, Lock, System

SNAPSHOT_ENTRIES: Final = 100
"""Number of entries after which a snapshot is written, so that other replicas can skip them."""
MAX_SNAPSHOT_BYTES: Final = 32 * 1024 * 1024
"""A larger snapshot would need too much memory."""
MAX_CACHED_RUNS: Final = 2000
MAX_CACHED_BYTES: Final = 128 * 1024 * 1024
"""Limits of the run cache."""
CACHE_TTL_SECONDS: Final = 600.0
"""Idle time after which a cached run is read again, because it may have been deleted."""


@dataclass(eq=False)
class CachedRun:
    """A run in memory."""

    execution: Execution
    lock: Lock
    used_at: float
    timers: set[Timer] = field(default_factory=set)
    """The run's timers that this replica knows about."""
    is_listed: bool = False
    """Whether it is in the run lists. Known only for a run that has just started."""
    snapshot_entries: int = 0
    """Number of entries in the last snapshot."""
    started_children: set[str] = field(default_factory=set)
    """IDs of the chained invocations that are known to have started."""
    pending_results: dict[str, tuple[str, Json]] = field(default_factory=dict)
    """The kind and data of this replica's invocation results that may not be in the journal yet."""
    needs_fence: bool = False
    """Whether one of `timers` may belong to a write whose outcome is unknown."""


class RunCache:
    """Loads runs and appends their entries, keeping the cache in sync with the journal. Thread-safe."""

    def __init__(
        self, journal: Journal, slots: InvocationSlots, memory: RunMemory, system: System = REAL
    ) -> None:
        self._memory = memory
        self._journal = journal
        self._slots = slots
        self._system = system
        self._now = system.time
        self._runs: dict[str, CachedRun] = {}
        self._lock = system.lock()
        self._reading = WeakValueDictionary[str, Lock]()

    def get(self, run: str) -> CachedRun | None:
        """Return a run if it is cached, without reading its journal."""
        return self._runs.get(run)

    def list_in_flight(self) -> list[tuple[CachedRun, CurrentInvocation]]:
        """Return the runs that this replica is invoking, with their invocations."""
        calls = [(cached, cached.execution.call) for cached in list(self._runs.values())]
        return [(cached, call) for cached, call in calls if call and self._slots.is_in_flight(call)]

    def remove(self, run: str) -> None:
        """Remove a run from the cache."""
        with self._lock:
            self._runs.pop(run, None)

    def remove_tenant(self, tenant: str) -> None:
        """Remove the runs of a tenant and its stages from the cache."""
        for run, cached in self._runs.copy().items():
            if cached.execution.tenant == tenant:
                self.remove(run)

    def load(self, run: str, *, fresh: bool = False) -> CachedRun:
        """Return a run, or raise RequestRejected. With `fresh`, also read a cached run's new entries."""
        cached = self._runs.get(run)
        if cached and self._is_valid(cached):
            cached.used_at = self._system.monotonic()
            if fresh:
                self._refresh(cached)
            return cached
        with self._lock:
            reading = self._reading.setdefault(run, self._system.lock())
        with reading:  # A large run must not be in memory once for each thread that asks for it.
            if (current := self._runs.get(run)) and current is not cached:
                if fresh:
                    self._refresh(current)
                return current
            execution = self._journal.read(run) if run.isalnum() else None
            if execution is None:
                raise not_found_error()
            return self.add(execution, replaces=cached)

    def load_for_token(self, run: str, token: str) -> CachedRun:
        """Return a run for a handler whose token another replica may have issued."""
        cached = self.load(run)
        if cached.execution.token != token:
            self._refresh(cached)
        return cached

    def add(self, execution: Execution, replaces: CachedRun | None = None) -> CachedRun:
        """Cache a run. If another thread cached it first, return that entry."""
        run, system = execution.id, self._system
        cached = CachedRun(
            execution, system.reentrant_lock(), system.monotonic(), snapshot_entries=execution.entries
        )
        with self._lock:
            if self._runs.get(run) is replaces:
                self._runs.pop(run, None)
            self._evict()
            return self._runs.setdefault(run, cached)

    def trim_after(self, run: str) -> None:
        """Enforce the limits if a run has grown so much that this is worth a pass over the cache."""
        if (cached := self._runs.get(run)) and cached.execution.size > MAX_CACHED_BYTES // MAX_CACHED_RUNS:
            with self._lock:
                self._evict()

    def _evict(self) -> None:
        executions = [cached.execution for cached in self._runs.values()]
        size = sum(execution.size for execution in executions)
        for execution in executions:
            if len(self._runs) < MAX_CACHED_RUNS and size < MAX_CACHED_BYTES:
                break
            if not (self._slots.is_in_flight(execution.call) or self._memory.is_counted(execution)):
                del self._runs[execution.id]
                size -= execution.size

    def snapshot_if_due(self, cached: CachedRun) -> None:
        """Write a snapshot periodically. The interval grows with the length of the run."""
        execution = cached.execution
        is_due = execution.entries - cached.snapshot_entries >= max(SNAPSHOT_ENTRIES, execution.entries // 8)
        if is_due and execution.size < MAX_SNAPSHOT_BYTES:
            cached.snapshot_entries = execution.entries
            with suppress(PlatformError):  # a snapshot is only an optimization
                self._journal.put_snapshot(execution)

    def try_append(self, cached: CachedRun, kind: str, **data: Any) -> list[Operation] | None:
        """Append an entry. On a conflict, refresh the run and return None so that the caller retries."""
        entry = Entry(kind, self._now(), data)
        needed_fence = cached.needs_fence
        cached.needs_fence = True  # a write that raises may still take effect
        is_added = self._journal.append(cached.execution.id, cached.execution.entries, entry)
        cached.needs_fence = needed_fence and not is_added
        if not is_added:
            self._refresh(cached)
            return None
        return cached.execution.apply(entry)

    def append_with_retry(self, cached: CachedRun, kind: str, **data: Any) -> None:
        """Append an entry after any that other replicas have appended."""
        with cached.lock:
            while self.try_append(cached, kind, **data) is None:
                pass

    def _is_valid(self, cached: CachedRun) -> bool:
        """Return whether a cached run's journal still exists. `refresh` cannot detect a deletion."""
        if self._system.monotonic() - cached.used_at < CACHE_TTL_SECONDS:
            return True
        return self._slots.is_in_flight(cached.execution.call) and self._journal.has(cached.execution.id)

    def _refresh(self, cached: CachedRun) -> None:
        with cached.lock:
            cached.execution = self._journal.refresh(cached.execution)


def not_found_error() -> RequestRejected:
    """Return the error for a run that does not exist."""
    return RequestRejected("Durable Execution does not exist", "ResourceNotFoundException", 404)
