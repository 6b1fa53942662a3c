"""Collects function logs.

Each replica reads the pod logs of its share of the functions every few seconds. An idle pod lives for 30
seconds, so its last lines are read too. A quiet pod causes one storage request in four minutes. Lines that
another replica read but did not store are read again, if the pod still exists. Otherwise, the log gets a
note.
"""

import datetime
import heapq
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final

from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.state import FunctionState
from automation.logs import log_gaps
from automation.logs.lines import SECOND, PodLine
from automation.logs.sources import PodLogs, PodReader, now_ns, restarts_of, revision_of, sends_records
from automation.logs.stored_logs import DAY, HOUR, BucketLogStore
from automation.periodic.periodic_tasks import Isolated, map_in_context
from automation.periodic.replica_shares import ReplicaRegistry, Shares
from automation.periodic.task_leases import TaskCursor
from kn_common.system import REAL, System

LOG_SECONDS: Final = 10.0
LOCAL_LOG_SECONDS: Final = 1.0
"""Interval at which pod logs are polled.

On the local platform, logs have no timestamps, so a line gets the time at which it is read.
"""

FLUSH_SECONDS: Final = 240
"""How long a running pod's lines are buffered. Meanwhile, queries read them from the pod."""
UNREADABLE_FLUSH_SECONDS: Final = 60
"""The same for a pod whose log cannot be read."""
FLUSH_CHARACTERS: Final = 256 * 1024
MAX_BUFFERED_CHARACTERS: Final = 4 * 1024 * 1024
"""Buffer limit per pod while storage is unavailable. At the limit, reading pauses."""
MAX_OVERDUE_BYTES: Final = 64 * 1024 * 1024
"""Memory for the lines of all pods that could not be stored. Beyond it, the largest buffers are discarded."""
MAX_RELEASED_PODS: Final = 200
"""Number of deleted pods whose data waits for the storage."""
_LINE_BYTES: Final = 160
"""Memory that a line needs in addition to its text."""
LEASE_DURATION: Final = datetime.timedelta(seconds=40)
"""Time after which other replicas take over from an unresponsive one."""
MAX_UNREAD_SECONDS: Final = 30
"""Time for which Knative keeps a terminating pod. A deleted pod that was not read in it may have a gap."""
_READERS: Final = 8
CHARACTERS_PER_POLL: Final = 512 * 1024
"""Sustained read limit per pod and poll.

If a pod writes more, Kubernetes deletes lines before they are read.
"""
BURST_CHARACTERS: Final = 16 * 1024 * 1024
"""Burst read limit per pod, which covers all that Kubernetes retains of its log."""

Json = Mapping[str, Any]


class FunctionLogCollector:
    """Polls the logs of function pods, and stores their lines."""

    def __init__(
        self,
        logs: PodLogs,
        store: BucketLogStore,
        find_state: Callable[[FunctionId], FunctionState],
        cursor: TaskCursor,
        now: Callable[[], datetime.datetime],
        system: System = REAL,
    ) -> None:
        self._system = system
        self._logs = logs
        self._store = store
        self._find_state = find_state
        self._now = now
        self._registry = ReplicaRegistry(cursor, now, LEASE_DURATION, system)
        self._abandoned = log_gaps.AbandonedPods()
        self._pods: dict[str, _PodBuffer] = {}
        self._released: list[_PodBuffer] = []
        """Pods that are no longer read here, until their data is stored."""
        self._readers = system.executor(_READERS, "pod-log")
        self._lock = system.lock()

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Read the new lines of this replica's pods, and return the number of those pods.

        An error with one pod or function does not affect the others. Raises DependencyUnavailable if pods
        cannot be listed.
        """
        with self._lock:
            shares = self._registry.renew(self._release)
            existing = {pod["metadata"]["name"]: pod for pod in self._logs.pods(None)}
            functions = {name: FunctionId.from_labels(pod) for name, pod in existing.items()}
            owned = set(filter(shares.owns, set(functions.values())))
            own = {name: pod for name, pod in existing.items() if functions[name] in owned}
            self._track_pods([pod for name, pod in own.items() if name not in self._pods])
            map_in_context(self._readers, lambda pod: pod.read(existing, should_stop), self._pods.values())
            self._released += [self._pods.pop(name) for name in self._pods.keys() - existing.keys()]
            self._store_buffers()
            self._note_abandoned(existing, own, shares)
            return len(own)

    def read_restarted(self, pods: Iterable[Json], should_stop: Callable[[], bool] = lambda: False) -> int:
        """Read the pods whose container has restarted, and return their number.

        Kubernetes retains only the last exited container's log, and the next exit may precede the next poll.
        """
        with self._lock:
            existing = {pod["metadata"]["name"]: pod for pod in pods}
            restarted = [
                buffer
                for name, buffer in self._pods.items()
                if name in existing and restarts_of(existing[name]) > buffer.restarts
            ]
            if restarted:
                map_in_context(self._readers, lambda pod: pod.read(existing, should_stop), restarted)
                map_in_context(
                    self._readers,
                    lambda pod: pod.flush(self._store),
                    [pod for pod in restarted if pod.is_due],
                )
            return len(restarted)

    def close(self) -> None:
        """Store the buffers, and let the other replicas take over."""
        with self._lock:
            self._release(lambda function: False)
            with Isolated("failed to hand over log collection"):
                self._registry.leave()
            self._readers.shutdown(wait=False, cancel_futures=True)

    def _release(self, keeps: Callable[[FunctionId], bool]) -> None:
        """Stop reading the pods of all other functions, and store what was read from them."""
        lost = {function for function in {pod.function for pod in self._pods.values()} if not keeps(function)}
        self._released += [
            self._pods.pop(name) for name, pod in [*self._pods.items()] if pod.function in lost
        ]
        for pod in self._released:
            pod.is_terminating = True
        if self._released:
            self._store_buffers()

    def _store_buffers(self) -> None:
        """Store the data that is due. Data that cannot be stored now waits for the next poll."""
        pods = [*self._pods.values(), *self._released]
        map_in_context(self._readers, lambda pod: pod.flush(self._store), [pod for pod in pods if pod.is_due])
        self._released = [pod for pod in self._released if pod.size][-MAX_RELEASED_PODS:]
        room = MAX_OVERDUE_BYTES
        for pod in sorted(pods, key=lambda pod: pod.size):
            if pod.is_due and (room := room - pod.size) < 0:
                pod.discard_lines()

    def _note_abandoned(self, existing: Mapping[str, Json], own: Mapping[str, Json], shares: Shares) -> None:
        """Add a note for each pod whose last lines were lost with another replica."""
        others = {name: pod for name, pod in existing.items() if name not in own}
        for pod in self._abandoned.update(others, existing, shares, self._now()):
            function, name = FunctionId.from_labels(pod), pod["metadata"]["name"]
            with Isolated("failed to store log lines", kl_function=str(function)):
                revision = revision_of(self._find_state(function), pod)
                self._store.put(function, [PodLine(now_ns(self._system), name, revision, log_gaps.DELETED)])

    def _track_pods(self, pods: Iterable[Json]) -> None:
        """Start reading pods after their last stored line. After an error, the next poll retries."""
        by_function = defaultdict[FunctionId, list[Json]](list)
        for pod in pods:
            with Isolated("failed to read a pod log", kl_pod=pod["metadata"]["name"]):
                by_function[FunctionId.from_labels(pod)].append(pod)
        for function, function_pods in by_function.items():
            with Isolated("failed to read a pod log", kl_function=str(function)):
                state, last_line_times = (
                    self._find_state(function),
                    self._last_stored_times(function, function_pods),
                )
                for pod in function_pods:
                    name = pod["metadata"]["name"]
                    reader = PodReader(
                        self._logs,
                        name,
                        revision_of(state, pod),
                        last_line_times.get(name, 0),
                        self._system,
                        is_plain_text=sends_records(pod),
                        resumes=name in last_line_times,
                    )
                    self._pods[name] = _PodBuffer(name, function, reader, self._system)

    def _last_stored_times(self, function: FunctionId, pods: Sequence[Json]) -> Mapping[str, int]:
        """Return the time of each pod's last stored line. Most pods are new or wrote in the last hour."""
        now = now_ns(self._system)
        earliest_start = min(_nanoseconds(pod["metadata"]["creationTimestamp"]) for pod in pods)
        last_line_times: Mapping[str, int] = {}
        for lookback in (HOUR, DAY, now):
            last_line_times = self._store.last_line_times(function, max(earliest_start, now - lookback))
            if now - lookback <= earliest_start or all(
                pod["metadata"]["name"] in last_line_times for pod in pods
            ):
                break
        return last_line_times


class _PodBuffer:
    """The data from one pod's log that is not stored yet."""

    def __init__(self, name: str, function: FunctionId, reader: PodReader, system: System) -> None:
        self._system = system
        self.function = function
        self._name = name
        self._reader = reader
        self._lines: list[PodLine] = []
        self._characters = 0
        self._read_budget = BURST_CHARACTERS
        self.is_terminating = False
        """Whether the pod or its container is terminating, or another replica is about to read it."""
        self.restarts = 0
        self._read_to_end_at: float | None = None
        """When the last poll reached the end of the log. None if it did not."""

    @property
    def size(self) -> int:
        """Approximate memory of the buffered lines, in bytes."""
        return self._characters + _LINE_BYTES * len(self._lines)

    @property
    def is_due(self) -> bool:
        """Whether the buffered lines must be stored now."""
        seconds = UNREADABLE_FLUSH_SECONDS if self._read_to_end_at is None else FLUSH_SECONDS
        return bool(self._lines) and (
            self.is_terminating
            or self._characters > FLUSH_CHARACTERS
            or self._lines[0].at <= now_ns(self._system) - seconds * SECOND
        )

    def read(self, existing_pods: Mapping[str, Json], should_stop: Callable[[], bool]) -> None:
        """Read new lines. After an error, the next poll resumes from the last line that was read."""
        pod = existing_pods.get(self._name)
        self.is_terminating = pod is None or "deletionTimestamp" in pod["metadata"]
        read_to_end_at, self._read_to_end_at = self._read_to_end_at, None
        if pod is None:
            if read_to_end_at is None or self._system.monotonic() - read_to_end_at > MAX_UNREAD_SECONDS:
                self._lines.append(
                    self._note(max(now_ns(self._system), self._reader.last + 1), log_gaps.DELETED)
                )
            return
        self._read_budget = min(self._read_budget + CHARACTERS_PER_POLL, BURST_CHARACTERS)
        with Isolated("failed to read a pod log", kl_pod=self._name):
            restarts = restarts_of(pod)
            self.is_terminating |= restarts > self.restarts
            self.restarts = restarts
            has_more = True
            while (
                has_more
                and self._read_budget > 0
                and self._characters <= MAX_BUFFERED_CHARACTERS
                and not should_stop()
            ):
                lines, has_more = self._reader.read(restarts)
                self._add(lines)
            if not has_more:
                self._read_to_end_at = self._system.monotonic()

    def flush(self, store: BucketLogStore) -> None:
        """Store the buffered lines. They stay in the buffer only if the storage is unavailable.

        After any other error they would fail again, and block later lines.
        """
        with Isolated("failed to store log lines", kl_function=str(self.function)):
            lines, characters = self._lines, self._characters
            self._lines, self._characters = [], 0
            try:
                store.put(self.function, lines)
            except PlatformError:
                self._lines, self._characters = lines, characters
                raise

    def discard_lines(self) -> None:
        """Replace the buffered lines with a note."""
        self._lines, self._characters = [self._note(self._lines[-1].at, log_gaps.UNAVAILABLE)], 0

    def _note(self, at: int, text: str) -> PodLine:
        return PodLine(at, self._name, self._reader.revision, text)

    def _add(self, lines: Sequence[PodLine]) -> None:
        notes = [self._note(at - 1, log_gaps.DISCARDED) for at in self._reader.gaps]
        self._lines += heapq.merge(notes, lines, key=lambda line: line.at) if notes else lines
        self._characters += sum(len(line.text) + 1 for line in lines)
        self._read_budget -= self._reader.new_bytes


def _nanoseconds(timestamp: str) -> int:
    return int(datetime.datetime.fromisoformat(timestamp).timestamp()) * SECOND
