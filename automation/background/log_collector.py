"""Keeps the lines of functions' logs, and records the calls that they tell of.

One replica at a time reads the pods' logs, every few seconds: an idle pod stays for 30 seconds, so its last
lines are read, too. A call costs nothing here, a pod that writes one request for its lines in a minute. What
another replica had read and not yet stored is read again, as long as the pod exists.
"""

import contextlib
import datetime
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.pods import last_end
from automation.functions.state import FunctionState
from automation.logs.lines import SECOND, PodLine
from automation.logs.sources import DAY, HOUR, KeptLogs, PodLogs, PodReader, now_ns, restarts_of, revision_of
from automation.periodic_tasks import Isolated, ReplicaTurn, ScanCursor, map_in_context
from automation.runs.calls import Call, PodCalls, is_durable, tells_calls
from automation.runs.list import PROCESS_ENDED, FailedCalls, OpenEvents, fewer
from automation.runs.record import FAILED, Entry
from state_storage.system import REAL, System

LOG_SECONDS: Final = 10.0
LOCAL_LOG_SECONDS: Final = 1.0
"""How often functions' pods are read for their new log lines. The local platform's logs have no times: lines
get that of their reading."""

FLUSH_SECONDS: Final = 60
"""How long the lines of a running pod wait for others, as each object costs a request."""
CALLS_SECONDS: Final = 300
"""How long further calls of a function wait for others, while its pods live: readers find them there."""
FLUSH_CHARACTERS: Final = 256 * 1024
MAX_CHARACTERS: Final = 4 * 1024 * 1024
"""Lines of one pod that wait for a storage that is away; then the pod's log is read no further."""
TURN: Final = datetime.timedelta(seconds=40)
"""Time after which another replica goes on for one that is silent."""
_EPOCH: Final = datetime.datetime.fromtimestamp(0, datetime.UTC)
_READERS: Final = 8
ROUND_CHARACTERS: Final = 512 * 1024
"""What is kept of a pod that writes all the time, in a round. If it writes more, Kubernetes deletes lines
before they are read."""
BURST_CHARACTERS: Final = 16 * 1024 * 1024
"""What is kept of one that writes much at once: all that Kubernetes has of it, before the pod ends."""

Json = Mapping[str, Any]


class FunctionLogCollector:
    """Reads all pods, one round at a time. Without a store the lines are kept elsewhere.

    `record` stores failed calls, `keep` the last calls of a function; both raise DependencyUnavailable.
    """

    def __init__(
        self,
        logs: PodLogs,
        store: KeptLogs | None,
        record: Callable[[Iterable[Entry]], None],
        find: Callable[[FunctionId], FunctionState],
        cursor: ScanCursor,
        now: Callable[[], datetime.datetime],
        keep: Callable[[FunctionId, Iterable[Call]], None],
        system: System = REAL,
    ) -> None:
        self._system = system
        self._keep = keep
        self._kept_at: dict[FunctionId, float] = {}
        self._logs = logs
        self._store = store
        self._record = record
        self._find = find
        self._turn = ReplicaTurn(cursor, now, TURN, system)
        self._pods: dict[str, _Pod] = {}
        self._events = defaultdict[FunctionId, OpenEvents](OpenEvents)
        self._readers = system.executor(_READERS, "pod-log")
        self._lock = system.lock()

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Read the new lines of all pods, and return the number of pods.

        An error with one pod or function affects no other. Raises DependencyUnavailable if pods cannot be
        listed.
        """
        with self._lock:
            if not self._turn.is_ours():
                self._pods.clear()
                return 0
            present = {pod["metadata"]["name"]: pod for pod in self._logs.pods(None)}
            self._meet([pod for name, pod in present.items() if name not in self._pods])
            map_in_context(self._readers, lambda pod: pod.read(present, ended), self._pods.values())
            self._record_failures()
            self._keep_calls()
            map_in_context(self._readers, lambda pod: pod.flush(self._store), self._pods.values())
            self._pods = {name: pod for name, pod in self._pods.items() if name in present or pod.waits}
            return len(present)

    def close(self) -> None:
        """Store what was read, and let another replica go on."""
        with self._lock:
            for pod in self._pods.values():
                pod.flush(self._store, now=True)
            self._keep_calls(now=True)
            self._readers.shutdown(wait=False, cancel_futures=True)

    def _meet(self, pods: Iterable[Json]) -> None:
        """Begin to read pods, each behind its last kept line. After an error the next round tries again."""
        by_function = defaultdict[FunctionId, list[Json]](list)
        for pod in pods:
            with Isolated("failed to read a pod log", kl_pod=pod["metadata"]["name"]):
                by_function[FunctionId.labelled(pod)].append(pod)
        for function, own in by_function.items():
            with Isolated("failed to read a pod log", kl_function=str(function)):
                state, ends = self._find(function), self._ends(function, own)
                for pod in own:
                    name = pod["metadata"]["name"]
                    reader = PodReader(
                        self._logs, name, revision_of(state, pod), ends.get(name, 0), self._system
                    )
                    self._pods[name] = _Pod(name, function, self._events[function], reader, self._system)

    def _ends(self, function: FunctionId, pods: Sequence[Json]) -> Mapping[str, int]:
        """Return the time of the last kept line by pod; most have written in the last hour, or are new."""
        now = now_ns(self._system)
        begun = min(_nanoseconds(pod["metadata"]["creationTimestamp"]) for pod in pods)
        ends: Mapping[str, int] = {}
        if self._store is None:
            return ends
        for back in (HOUR, DAY, now):
            ends = self._store.ends(function, max(begun, now - back))
            if now - back <= begun or all(pod["metadata"]["name"] in ends for pod in pods):
                break
        return ends

    def _keep_calls(self, *, now: bool = False) -> None:
        """Store the calls of functions whose time has come."""
        recent = self._system.monotonic() - CALLS_SECONDS
        self._kept_at = {function: at for function, at in self._kept_at.items() if at > recent}
        by_function = defaultdict[FunctionId, list[_Pod]](list)
        for pod in (pod for pod in self._pods.values() if pod.calls):
            by_function[pod.function].append(pod)

        def keep(function: FunctionId) -> None:
            pods = by_function[function]
            if now or function not in self._kept_at or any(pod.is_leaving for pod in pods):
                with (
                    Isolated("failed to store invocations", kl_function=str(function)),
                    _clearing([pod.calls.clear for pod in pods]),
                ):
                    self._keep(function, [call for pod in pods for call in pod.calls.calls()])
                    self._kept_at[function] = self._system.monotonic()

        map_in_context(self._readers, keep, by_function)

    def _record_failures(self) -> None:
        """Record the failed calls of this round."""
        by_function = defaultdict[FunctionId, list[_Pod]](list)
        for pod in self._pods.values():
            if pod.failed:
                by_function[pod.function].append(pod)
        for function, pods in by_function.items():
            with (
                Isolated("failed to store failed invocations", kl_function=str(function)),
                _clearing([pod.failed.clear for pod in pods]),
            ):
                self._record(fewer(entry for pod in pods for entry in pod.failed))


@contextlib.contextmanager
def _clearing(clear: Iterable[Callable[[], None]]) -> Iterator[None]:
    """Clear buffers after an attempt to store them, unless storage is unavailable.

    After any other error they are discarded, because the same content would fail again and block all that
    follows it.
    """
    should_retry = False
    try:
        yield
    except PlatformError:
        should_retry = True
        raise
    finally:
        for clear_buffer in () if should_retry else clear:
            clear_buffer()


class _Pod:
    """What was read of a pod's log, and waits to be stored."""

    def __init__(
        self, name: str, function: FunctionId, events: OpenEvents, reader: PodReader, system: System
    ) -> None:
        self._system = system
        self.function = function
        self.failed: list[Entry] = []
        self.calls = PodCalls(reader.revision)
        self._name = name
        self._reader = reader
        self._failures = FailedCalls(function, events)
        self._lines: list[PodLine] = []
        self._characters = 0
        self._allowed = BURST_CHARACTERS
        self.is_leaving = False
        """Whether Kubernetes may soon know no more of what was read: the pod ends, or its container has."""
        self._restarts = 0

    @property
    def waits(self) -> bool:
        """Whether something is still to be stored."""
        return bool(self._lines or self.failed or self.calls)

    def read(self, present: Mapping[str, Json], ended: Callable[[], bool]) -> None:
        """Read new lines. After an error the next round continues from the last line that was read."""
        pod = present.get(self._name)
        self.is_leaving = pod is None or "deletionTimestamp" in pod["metadata"]
        if pod is None:
            return
        self._allowed = min(self._allowed + ROUND_CHARACTERS, BURST_CHARACTERS)
        with Isolated("failed to read a pod log", kl_pod=self._name):
            restarts = restarts_of(pod)
            self.is_leaving |= restarts > self._restarts
            self._restarts = restarts
            more = True
            while more and self._allowed > 0 and self._characters <= MAX_CHARACTERS and not ended():
                lines, more = self._reader.read(restarts)
                self._add(lines, pod)

    def flush(self, store: KeptLogs | None, *, now: bool = False) -> None:
        """Store the lines if it is time."""
        due = self._lines and self._lines[0].at <= now_ns(self._system) - FLUSH_SECONDS * SECOND
        if self._lines and (now or due or self.is_leaving or self._characters > FLUSH_CHARACTERS):
            with (
                Isolated("failed to store log lines", kl_function=str(self.function)),
                _clearing([self._clear_lines]),
            ):
                if store:
                    store.put(self.function, self._lines)

    def _clear_lines(self) -> None:
        self._lines, self._characters = [], 0

    def _add(self, lines: Sequence[PodLine], pod: Json) -> None:
        self._lines += lines
        self._characters += sum(len(line.text) + 1 for line in lines)
        self._allowed -= self._reader.new_bytes
        if tells_calls(pod):
            self.calls.feed(lines, self._reader.kept_calls)
        entries = list(self._failures.feed(lines))
        end = None
        if any(entry.message == PROCESS_ENDED for entry in entries):
            with Isolated("failed to parse a pod status", kl_pod=self._name):
                end = last_end([pod], _EPOCH)
        for entry in entries:
            message = (
                f"{entry.message}: {end.why}" if end and entry.message == PROCESS_ENDED else entry.message
            )
            is_attempt = entry.kind == FAILED and is_durable(pod)
            self.failed.append(replace(entry, message=message, is_attempt=is_attempt))


def _nanoseconds(stamp: str) -> int:
    return int(datetime.datetime.fromisoformat(stamp).timestamp()) * SECOND
