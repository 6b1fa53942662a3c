"""Receives invocation records from functions' pods, and stores them in the background."""

import datetime
from collections.abc import Callable
from typing import Final

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.state import FunctionState
from automation.periodic.periodic_tasks import Isolated, ShouldStop, map_in_context
from automation.runs.batches import Batch, Origin
from automation.runs.dropped_records import DroppedRecords
from automation.runs.failure_recorder import FailureRecorder
from automation.runs.history_buffer import HistoryBuffer
from automation.runs.invocation_history import InvocationHistory, has_invocation_history
from automation.runs.pods import ListPods, Peer, Pod, PodIdentity
from automation.runs.store import Query, RunStore
from kn_common.system import REAL, System

HISTORY_SECONDS: Final = 1.0
"""Interval at which buffered histories are checked."""
MAX_STORED_HISTORIES: Final = 5
"""Histories that are stored per check. It bounds the CPU time when many functions are active."""

_THREADS: Final = 4


class RecordReceiver:
    """Call coroutines from one event loop, and other methods from any thread."""

    def __init__(
        self,
        *,
        buffer: HistoryBuffer,
        history: InvocationHistory,
        runs: RunStore,
        dropped: DroppedRecords,
        get_state: Callable[[FunctionId], FunctionState],
        list_pods: ListPods,
        identity: PodIdentity,
        on_completion: Callable[[FunctionId], None],
        now: Callable[[], datetime.datetime],
        system: System = REAL,
    ) -> None:
        self._buffer = buffer
        self._history = history
        self._dropped = dropped
        self._has_room = runs.budget.has_room
        self._get_state = get_state
        self._identity = identity
        self._on_completion = on_completion
        self._now = now
        self._system = system
        self._failures = FailureRecorder(runs, get_state, list_pods, self._drop, now, system)
        self._lookups = BoundedExecutor(what="pods are being identified", system=system)
        self._writers = BoundedExecutor(limit=8, what="batches with failures are being stored", system=system)
        self._threads = system.executor(_THREADS, "history")
        self._lock = system.lock()
        self._unreported_drops = 0

    async def identify(self, peer: Peer) -> Pod | None:
        """Return the function pod that sent a request, or None. Raises PlatformError."""
        return await self._lookups.run(
            lambda: self._identity.find_pod(peer),
            peer.service_account or peer.address,
        )

    async def receive(self, pod: Pod, function: FunctionId, batch: Batch) -> int:
        """Accept a batch, and return how many records this replica has dropped since the previous batch.

        The batch's failures are stored first, unless the function has many or the storage is unavailable.
        Raises PlatformError.
        """
        origin = Origin(function, pod, self._now(), batch.reports_start)
        if batch.has_completion:
            self._on_completion(function)
        failed, succeeded = batch.failed, batch.succeeded
        if failed:
            await self._writers.run(
                lambda: self._failures.add_failures(origin, failed), requester(function.owner)
            )
        if has_invocation_history(pod):
            self._failures.add_successes(origin, succeeded)
            self._drop(function, self._buffer.add(origin, [*succeeded, *failed], batch.samples))
        if batch.dropped:
            self._buffer.add_dropped(function, batch.dropped)
        with self._lock:
            dropped, self._unreported_drops = self._unreported_drops, 0
        return dropped

    def count_dropped(self, query: Query) -> int:
        """Return how many records of a query's functions were dropped recently. Raises PlatformError."""
        return self._dropped.count(query, self._now())

    def store_failures(self, should_stop: ShouldStop = lambda: False) -> int:
        """See `FailureRecorder.end_interval`."""
        return self._failures.end_interval()

    def store_histories(self, should_stop: ShouldStop = lambda: False) -> int:
        """Store the buffered histories that are due, and return their number."""
        return self._store_all(self._buffer.due(MAX_STORED_HISTORIES), should_stop)

    def close(self, seconds: float) -> None:
        """Store what is buffered, and release threads. No history is begun after `seconds`."""
        deadline = self._system.monotonic() + seconds
        with Isolated("failed to store failed invocations"):
            self._failures.end_interval()
        self._store_all(self._buffer.functions(), lambda: self._system.monotonic() > deadline)
        self._failures.close()
        self._lookups.close()
        self._writers.close()
        self._threads.shutdown(wait=False, cancel_futures=True)

    def _drop(self, function: FunctionId, count: int) -> None:
        if count:
            self._buffer.add_dropped(function, count)
            with self._lock:
                self._unreported_drops += count

    def _store_all(self, functions: list[FunctionId], should_stop: ShouldStop) -> int:
        map_in_context(self._threads, lambda function: self._store(function, should_stop), functions)
        return len(functions)

    def _store(self, function: FunctionId, should_stop: ShouldStop) -> None:
        if should_stop() or (buffered := self._buffer.take(function)) is None:
            return
        # Any other error would recur, and block the function's later records.
        should_retry = False
        with Isolated("failed to store invocations", kl_function=str(function)):
            try:
                if buffered.dropped:
                    self._dropped.add(function, buffered.dropped, self._now())
                    buffered.dropped = 0
                state = self._get_state(function)
                invocations = list(buffered.invocations(state))
                if self._has_room():
                    self._history.append(state, invocations)
                elif invocations:
                    self._dropped.add(function, len(invocations), self._now())
            except PlatformError:
                should_retry = True
                raise
            finally:
                self._buffer.finish(function, should_retry=should_retry)
