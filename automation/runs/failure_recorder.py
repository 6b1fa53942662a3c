"""Records received failures as runs, and marks a run as succeeded when a retry of its event succeeds.

A function's first failures in an interval are stored at once. The others wait for the end of the interval,
when a few are stored and the rest are counted.

Any pod can handle a retry, and any replica can receive its record. So each replica reads the new failures
from the summaries, and compares them with the successful invocations of the last two intervals.
"""

import datetime
import math
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from automation.concurrency.threads import FairSemaphore
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.pod_status import last_container_exit
from automation.functions.serialization import UnreadableRecord
from automation.functions.state import FunctionState
from automation.periodic.periodic_tasks import Isolated, map_in_context
from automation.runs.batches import Origin, parse_entries, parse_event_ids, with_deployment
from automation.runs.failure_samples import (
    MAX_RECORDED_FAILURES,
    MAX_SIMILAR_FAILURES,
    PROCESS_ENDED,
    failure_signature,
    sample_failures,
)
from automation.runs.invocation_history import is_durable
from automation.runs.pods import ListPods, Pod
from automation.runs.record import FAILED, Entry, milliseconds, run_id
from automation.runs.store import RunStore
from kn_common.system import REAL, System

INTERVAL_SECONDS: Final = 10.0
LOCAL_INTERVAL_SECONDS: Final = 1.0
MAX_BYTES: Final = 32 * 1024 * 1024
"""Limit for the failures that wait to be stored. Successful invocations have the same limit."""

_MAX_RUNS: Final = 1000
"""Number of failed runs that are remembered per function."""
_RETRY_WINDOW: Final = datetime.timedelta(days=7)
"""How long failures are remembered. A dead letter can be replayed days later."""
_ENTRY_BYTES: Final = 1024
_LINE_BYTES: Final = 64
"""Memory that an entry and a line need in addition to their text."""
_THREADS: Final = 4
_EPOCH: Final = datetime.datetime.fromtimestamp(0, datetime.UTC)

_PodEntry = tuple[Entry, Pod]
"""An entry, and the pod that sent its record."""


@dataclass
class _FailedRuns:
    """The recently failed runs of one function."""

    failed_at: dict[str, int] = field(default_factory=dict)
    """Time of each run's last failure in milliseconds, by run ID. The oldest is first."""
    unresolved: set[str] = field(default_factory=set)
    """The runs whose last failure is stored, and has not been followed by a success."""
    read_at: float = 0.0
    """When the function's summary was last read."""

    def add(self, run: str, at_ms: int) -> None:
        """Remember a failure."""
        self.failed_at[run] = max(at_ms, self.failed_at.pop(run, 0))
        if len(self.failed_at) > 2 * _MAX_RUNS:
            # A flood of failures that are only counted must not displace the stored ones.
            by_priority = sorted(self.failed_at, key=self.unresolved.__contains__)
            self.failed_at = {run: self.failed_at[run] for run in by_priority[-_MAX_RUNS:]}
            self.unresolved &= self.failed_at.keys()


class FailureRecorder:
    """Stores the failed invocations and the successful retries of all functions. Thread-safe."""

    def __init__(
        self,
        runs: RunStore,
        get_state: Callable[[FunctionId], FunctionState],
        list_pods: ListPods,
        on_dropped: Callable[[FunctionId, int], None],
        now: Callable[[], datetime.datetime],
        system: System = REAL,
    ) -> None:
        self._runs = runs
        self._get_state = get_state
        self._list_pods = list_pods
        self._on_dropped = on_dropped
        self._now = now
        self._lock = system.lock()
        self._threads = system.executor(_THREADS, "failures")
        self._failed_runs = defaultdict[FunctionId, _FailedRuns](_FailedRuns)
        self._stored = defaultdict[FunctionId, Counter[object]](Counter)
        """The failures that were stored at once in this interval, by function and signature."""
        self._deferred = defaultdict[FunctionId, list[_PodEntry]](list)
        self._failure_memory = FairSemaphore[None](MAX_BYTES // 2)
        self._successes: list[tuple[Origin, Sequence[bytes]]] = []
        self._previous_successes: list[tuple[Origin, Sequence[bytes]]] = []
        self._success_memory = FairSemaphore[None](MAX_BYTES // 4)

    def add_failures(self, origin: Origin, lines: Sequence[bytes]) -> None:
        """Store or buffer the records of failed invocations."""
        entries = [entry for entry in parse_entries(lines, origin) if entry.kind == FAILED]
        signatures, is_attempt = list(map(failure_signature, entries)), is_durable(origin.pod)
        urgent, deferred = list[_PodEntry](), list[_PodEntry]()
        with self._lock:
            known, stored = self._failed_runs[origin.function], self._stored[origin.function]
            for entry, signature in zip(entries, signatures, strict=True):
                run = entry.run_id
                entry = replace(entry, is_repetition=run in known.failed_at, is_attempt=is_attempt)
                known.add(run, milliseconds(entry.at))
                if stored[signature] < MAX_SIMILAR_FAILURES and stored.total() < MAX_RECORDED_FAILURES:
                    stored[signature] += 1
                    urgent.append((entry, origin.pod))
                else:
                    deferred.append((entry, origin.pod))
        try:
            self._store(origin.function, urgent)
        except PlatformError:  # the end of the interval retries it, and reports the error
            deferred = urgent + deferred
        self._on_dropped(origin.function, len(lines) - len(entries))
        self._defer(origin.function, deferred)

    def add_successes(self, origin: Origin, lines: Sequence[bytes]) -> None:
        """Buffer the records of successful invocations, which may be retries."""
        size = sum(map(len, lines)) + _LINE_BYTES * len(lines)
        with self._lock:
            if lines and self._success_memory.acquire(origin.function.owner, size):
                self._successes.append((origin, lines))

    def end_interval(self) -> int:
        """Store the buffered failures and the successful retries. Return the number of functions.

        An error with one function does not affect the others. Raises DependencyUnavailable.
        """
        with self._lock:
            deferred, self._deferred = self._deferred, defaultdict(list)
            self._failure_memory = FairSemaphore[None](MAX_BYTES // 2)
            self._stored.clear()
        map_in_context(self._threads, lambda item: self._store_sample(*item), deferred.items())
        if self._successes or self._previous_successes:
            self._read_summaries()
            self._record_retries()
        self._forget_old_runs()
        return len(deferred)

    def close(self) -> None:
        """Release threads."""
        self._threads.shutdown(wait=False, cancel_futures=True)

    def _defer(self, function: FunctionId, failures: Sequence[_PodEntry]) -> None:
        """Buffer failures, and drop those that do not fit."""
        with self._lock:
            fitting = [
                (entry, pod)
                for entry, pod in failures
                if self._failure_memory.acquire(function.owner, _size(entry))
            ]
            if fitting:
                self._deferred[function] += fitting
        self._on_dropped(function, len(failures) - len(fitting))

    def _store_sample(self, function: FunctionId, failures: Sequence[_PodEntry]) -> None:
        with Isolated("failed to store failed invocations", kl_function=str(function)):
            pods = {entry.pod: pod for entry, pod in failures}
            sample = sample_failures(entry for entry, _ in failures)
            try:
                self._store(function, [(entry, pods[entry.pod]) for entry in sample])
            except PlatformError:
                self._defer(function, failures)
                raise

    def _store(self, function: FunctionId, entries: Sequence[_PodEntry]) -> None:
        """Store entries with their revision, and with the reason if a process ended."""
        if not entries:
            return
        try:
            state = self._get_state(function)
        except UnreadableRecord:
            state = FunctionState(function=function)
        self._runs.add(
            replace(with_deployment(entry, state, pod), message=self._explain(entry))
            for entry, pod in entries
        )
        with self._lock:
            known = self._failed_runs[function]
            failed = {entry.run_id for entry, _ in entries if entry.kind == FAILED}
            known.unresolved |= failed & known.failed_at.keys()

    def _explain(self, entry: Entry) -> str:
        """Return an entry's message, with the reason for a crash. Only the pod's current status has that."""
        if entry.message == PROCESS_ENDED:
            with Isolated("failed to read a pod status", kl_pod=entry.pod):
                pods = self._list_pods(entry.function, "")
                same_pod = [pod for pod in pods if pod["metadata"]["name"] == entry.pod]
                if process_exit := last_container_exit(same_pod, _EPOCH):
                    return f"{entry.message}: {process_exit.why}"
        return entry.message

    def _read_summaries(self) -> None:
        """Learn of the failures that other replicas have stored, for the functions that may have retries."""
        now, changes = self._now().timestamp(), self._runs.summaries.list_changes()
        with self._lock:
            active = dict.fromkeys(
                origin.function for origin, _ in (*self._previous_successes, *self._successes)
            )
            changed = [
                name
                for name in active
                if name in changes and self._failed_runs[name].read_at <= changes[name]
            ]
        for function, summary in self._runs.summaries.read_all(changed).items():
            with self._lock:
                known = self._failed_runs[function]
                known.read_at = now
                for attempt in summary.attempts:
                    if attempt.calls and attempt.at_ms > known.failed_at.get(attempt.run_id, 0):
                        known.unresolved.add(attempt.run_id)
                        known.add(attempt.run_id, attempt.at_ms)

    def _record_retries(self) -> None:
        with self._lock:
            batches = [*self._previous_successes, *self._successes]
            self._previous_successes, self._successes = self._successes, []
            self._success_memory = FairSemaphore[None](MAX_BYTES // 4)
            unresolved = {
                function: {run: known.failed_at[run] for run in known.unresolved}
                for function, known in self._failed_runs.items()
                if known.unresolved
            }
        retries = defaultdict[FunctionId, list[_PodEntry]](list)
        for origin, lines in batches:
            if failed_at := unresolved.get(origin.function):
                retries[origin.function] += [
                    (entry, origin.pod) for entry in _find_retries(origin, lines, failed_at)
                ]
        map_in_context(self._threads, lambda item: self._resolve(*item), retries.items())

    def _resolve(self, function: FunctionId, retries: Sequence[_PodEntry]) -> None:
        with Isolated("failed to store successful retries", kl_function=str(function)):
            self._store(function, retries)
            with self._lock:
                known = self._failed_runs[function]
                known.unresolved -= {
                    entry.run_id
                    for entry, _ in retries
                    if known.failed_at.get(entry.run_id, 0) < milliseconds(entry.at)
                }

    def _forget_old_runs(self) -> None:
        oldest = milliseconds(self._now() - _RETRY_WINDOW)
        with self._lock:
            for function, known in list(self._failed_runs.items()):
                if max(next(reversed(known.failed_at.values()), 0), known.read_at * 1000) < oldest:
                    del self._failed_runs[function]


def _find_retries(origin: Origin, lines: Iterable[bytes], failed_at: dict[str, int]) -> Iterable[Entry]:
    """Yield the successful invocations that followed a failure. Their runs are removed from `failed_at`."""
    matching = [
        line
        for source, event_id, line in parse_event_ids(lines)
        if run_id(origin.function, source, event_id) in failed_at
    ]
    for entry in parse_entries(matching, origin):
        if entry.kind != FAILED and milliseconds(entry.at) > failed_at.get(entry.run_id, math.inf):
            del failed_at[entry.run_id]
            yield entry


def _size(entry: Entry) -> int:
    texts = (*vars(entry.event).values(), entry.code, entry.message, entry.stack)
    return _ENTRY_BYTES + sum(map(len, (*texts, entry.correlation_id, entry.causation_id)))
