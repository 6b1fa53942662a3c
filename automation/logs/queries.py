"""Merges the logs of a function's pods, including deleted ones and, with `follow`, future ones.

Each poll reads the pod logs from the time of the last line. An idle function therefore needs no open
connection, a reader needs one thread for any number of pods, and a client can resume from a time.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import islice
from typing import Final, TypeVar

from automation.builds.logs import Log, LogReader, OpenLogs
from automation.concurrency.requesters import requester
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.state import FunctionState
from automation.logs.invocation_lines import EventLines
from automation.logs.lines import SECOND, PodLine
from automation.logs.sources import (
    PodLogs,
    PodReader,
    now_ns,
    restarts_of,
    revision_named,
    revision_of,
    sends_records,
)
from automation.logs.stored_logs import NOTE_POD, STORAGE_LAG_SECONDS, StoredLogSource
from components import naming
from kn_common.system import REAL, System

PAUSE_SECONDS: Final = 0.5
"""Pause between two polls for one or two pods. It grows with the number of pods."""
PAUSE_FACTOR: Final = 20
"""Minimum pause between two polls, as a multiple of the last read's duration.

For each read, a node scans the log from its beginning, up to 10 MiB.
"""
MAX_PAUSE_SECONDS: Final = 5.0
UNREADABLE_RETRY_SECONDS: Final = 30.0
"""Delay before retrying a pod whose log could not be read. Reads from a lost node are slow."""
MAX_FAILURES: Final = 5
"""Consecutive failed polls after which reading ends with an error. The client may resume."""
DEFAULT_TAIL: Final = 1000
"""Default number of lines from deleted pods, if the query has no tail or start time."""
_BATCH_LINES: Final = 1000
_MAX_PODS: Final = 100
"""Maximum number of pods whose recent lines are buffered to find an invocation's lines."""

_Batch = TypeVar("_Batch")


@dataclass(frozen=True, kw_only=True)
class LogBatch:
    """The next batch of a log."""

    lines: tuple[PodLine, ...] = ()
    pods: int | None = None
    """Number of pods, or None.

    It is set in the first batch, and when the first pod starts or the last one terminates.
    """
    ended: bool = False
    unread: str = ""
    """Which lines are currently unreadable, and why. Set only in the first batch that lacks them."""


@dataclass(frozen=True, kw_only=True)
class Query:
    """Selects lines of a function's log. A value of 0 means no restriction."""

    follow: bool = False
    tail: int = 0
    """Number of last lines, of all pods together."""
    since_seconds: int = 0
    revision: int = 0
    pods: str = ""
    """A prefix of the pod names. Empty means all."""
    after: int = 0
    """Time of the client's last line in nanoseconds. It overrides `tail` and `since_seconds`."""
    event: tuple[str, str] | None = None
    """Source and ID of an event. Selects the lines of each of its invocations once it has finished."""
    until: int = 0
    """With `event`, the time of its last invocation in nanoseconds. 0 if it has not finished."""


class FunctionLog:
    """Reads the log for one client. `read` and `close` may be called from different threads."""

    def __init__(
        self,
        logs: PodLogs,
        function: FunctionId,
        find_state: Callable[[FunctionId], FunctionState],
        query: Query,
        kept: StoredLogSource | None = None,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._logs = logs
        self._function = function
        self._find_state = find_state
        self._query = query
        start = now_ns(self._system) - query.since_seconds * SECOND if query.since_seconds else 0
        self._since = query.after or start
        self._tail = 0 if query.after else query.tail
        self._limit = self._tail
        """The tail, until the lines of all sources have been read and cut to it."""
        self._store = kept
        self._stored_lines = self._read_stored_lines()
        self._last_stored: dict[str, int] = {}
        """Time of each pod's last stored line."""
        self._pods: dict[str, PodReader] = {}
        self._retry_at: dict[str, float] = {}
        """When to retry each pod whose log could not be read."""
        self._revisions: dict[str, int | None] = {}
        """Deployment numbers of all existing pods, whether selected or not."""
        self._no_state_until = 0.0
        self._buffer: list[PodLine] = []
        self._had_pods: bool | None = None
        self.pause = 0.0
        """Seconds to wait before the next poll."""
        self.complete_until = 0
        """The time up to which all lines have been returned, in nanoseconds."""
        self._failures = 0
        self._closed = system.event()

    def read(self) -> LogBatch:
        """Wait for the next batch and return it. Raises DependencyUnavailable."""
        return LogBatch(ended=True) if self._closed.wait(self.pause) else self.poll()

    def poll(self) -> LogBatch:
        """Return the next batch without waiting. Raises DependencyUnavailable."""
        try:
            batch = self._read_batch()
            self._failures = 0
        except PlatformError:
            self._failures += 1
            if self._failures >= MAX_FAILURES:
                raise
            self.pause, batch = PAUSE_SECONDS, LogBatch()
            if self._limit:  # The stored lines do not wait for pods that cannot be read.
                batch, self._buffer, self._limit = LogBatch(lines=tuple(self._buffer)), [], 0
        return batch

    def close(self) -> None:
        """Interrupt a blocked `read`."""
        self._closed.set()

    def _read_stored_lines(self) -> Iterator[PodLine]:
        """Yield the stored lines, and record where each pod's live log continues.

        The latest lines are buffered until the pods have been read, because other lines of that time are not
        stored yet.
        """
        if self._store is None:
            return
        since = max((self._since, *self._last_stored.values()))
        tail = 0 if self._last_stored else self._tail or (0 if self._since else DEFAULT_TAIL)
        cutoff = now_ns(self._system) - STORAGE_LAG_SECONDS * SECOND
        for line in self._store.lines(self._function, since, tail):
            self._last_stored[line.pod] = line.at
            if line.revision is None:
                line = line._replace(revision=self._revision_of(line.pod))
            if line.pod != NOTE_POD and not self._is_selected(line.pod, line.revision):
                continue
            if line.at > cutoff or self._limit:
                self._buffer.append(line)
            else:
                yield line

    def _is_selected(self, pod: str, revision: int | None) -> bool:
        return pod.startswith(self._query.pods) and self._query.revision in (0, revision)

    def _revision_of(self, pod: str) -> int | None:
        """Return a pod's deployment number from its name. The pod may no longer exist."""
        if pod not in self._revisions:
            state = self._read_state()
            names = (
                deployment.revision
                for deployment in (state.deployments if state else ())
                if deployment.revision
            )
            name = next(
                (
                    revision_name
                    for revision_name in names
                    if pod.startswith((f"{revision_name}-", naming.revision_pods(revision_name)))
                ),
                None,
            )
            self._revisions[pod] = revision_named(state, name) if state else None
        return self._revisions[pod]

    def _read_state(self) -> FunctionState | None:
        """Return the function's record, or None while it is unreadable. Lines then have no revision."""
        if self._system.monotonic() < self._no_state_until:
            return None
        try:
            return self._find_state(self._function)
        except PlatformError:
            if self._query.revision:
                raise
            self._no_state_until = self._system.monotonic() + UNREADABLE_RETRY_SECONDS
            return None

    def _read_batch(self) -> LogBatch:
        """Read new lines of all pods. A line is returned once every pod was read up to its time."""
        stored, missing = list[PodLine](), ""
        try:
            stored.extend(islice(self._stored_lines, _BATCH_LINES))
        except PlatformError as error:
            missing = f"earlier lines: {error.message}"  # the error has ended the iterator
        if stored:
            self.complete_until = stored[-1].at
            return LogBatch(lines=tuple(stored), unread=missing)
        started, pods = self._system.monotonic(), self._select_pods()
        complete, has_more, unread = self._read_pods(pods)
        ended = not (self._query.follow or has_more)
        self._buffer.sort(key=lambda line: (line.at, line.pod))
        if self._limit:
            del self._buffer[: -self._limit]
            complete, self._limit = (0, self._limit) if has_more else (complete, 0)
        ready_lines = [line for line in self._buffer if ended or line.at <= complete]
        self._buffer = self._buffer[len(ready_lines) :]
        self.complete_until = complete
        elapsed = self._system.monotonic() - started
        self.pause = (
            0.0
            if has_more
            else max(PAUSE_SECONDS * max(1.0, len(pods) / 2), min(PAUSE_FACTOR * elapsed, MAX_PAUSE_SECONDS))
        )
        pods_changed = bool(pods) is not self._had_pods
        self._had_pods = bool(pods)
        unread = "; ".join(filter(None, (missing, unread)))
        return LogBatch(
            lines=tuple(ready_lines), pods=len(pods) if pods_changed else None, ended=ended, unread=unread
        )

    def _read_pods(self, pods: Mapping[str, int]) -> tuple[int, bool, str]:
        """Read new lines of each readable pod.

        Returns the time up to which they are complete, whether more are available, and the newly unreadable
        pods. Raises DependencyUnavailable if no pod can be read.
        """
        complete, has_more, now = now_ns(self._system), False, self._system.monotonic()
        errors: dict[str, PlatformError] = {}
        for name, restarts in pods.items():
            if self._retry_at.get(name, now) > now:
                continue
            try:
                lines, unfinished = self._pods[name].read(restarts, self._tail)
            except PlatformError as error:
                errors[name] = error
                continue
            self._buffer += lines
            if unfinished:
                has_more, complete = True, min(complete, self._pods[name].last)
        if errors and len(errors) == len(pods):
            raise next(iter(errors.values()))
        self._tail = 0
        new_errors = [
            f"{name}: {error.message}" for name, error in errors.items() if name not in self._retry_at
        ]
        waiting = {
            name: retry_at for name, retry_at in self._retry_at.items() if name in pods and retry_at > now
        }
        self._retry_at = {
            **waiting,
            **dict.fromkeys(errors, self._system.monotonic() + UNREADABLE_RETRY_SECONDS),
        }
        return complete, has_more, "; ".join(new_errors)

    def _select_pods(self) -> dict[str, int]:
        """Return the container restart count of each selected pod, by pod name."""
        pods = {pod["metadata"]["name"]: pod for pod in self._logs.pods(self._function)}
        self._revisions = {name: self._revisions.get(name) for name in pods}
        # Reading the record takes a request to storage, so it is read for new pods only.
        if unknown := [name for name, revision in self._revisions.items() if revision is None]:
            state = self._read_state()
            self._revisions |= {name: revision_of(state, pods[name]) for name in unknown if state}
        selected = {}
        for name, pod in pods.items():
            revision = self._revisions[name]
            if self._is_selected(name, revision):
                selected[name] = restarts_of(pod)
                since = max(self._since, self._last_stored.get(name, 0))
                if name not in self._pods:
                    self._pods[name] = PodReader(
                        self._logs, name, revision, since, self._system, is_plain_text=sends_records(pod)
                    )
        self._pods = {name: self._pods[name] for name in selected}
        return selected


class EventLog:
    """Reads the lines of one event's invocations. See FunctionLog."""

    def __init__(self, log: FunctionLog, event: tuple[str, str], until: int) -> None:
        self._log = log
        self._event = event
        self._until = until
        self._pods: dict[str, EventLines] = {}

    def read(self) -> LogBatch:
        """Wait for the next batch and return it. Raises DependencyUnavailable."""
        batch = self._log.read()
        if self._until and batch.lines and batch.lines[0].at > self._until:
            return LogBatch(ended=True)
        matching = [match for line in batch.lines for match in self._lines_of(line.pod).feed(line)]
        return replace(batch, lines=tuple(matching))

    def close(self) -> None:
        """Interrupt a blocked `read`."""
        self._log.close()

    def _lines_of(self, pod: str) -> EventLines:
        if pod not in self._pods:
            self._pods[pod] = EventLines(*self._event)
            if len(self._pods) > _MAX_PODS:
                del self._pods[next(iter(self._pods))]
        return self._pods[pod]


class FunctionLogs:
    """Opens function logs for MAX_FOLLOWERS readers per tenant. Use it from one event loop only."""

    def __init__(
        self,
        logs: PodLogs,
        find_state: Callable[[FunctionId], FunctionState],
        store: StoredLogSource,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._logs = logs
        self._find_state = find_state
        self._store = store
        self._streams, self._reads = OpenLogs(system=system), OpenLogs(system=system)
        """Streams stay open for hours, so a read that ends by itself does not compete with them."""

    def open(self, function: FunctionId, query: Query) -> Log[LogBatch]:
        """Return a function's log, which the caller closes. Raises Saturated."""
        log = self.create_reader(function, query)
        reader: LogReader[LogBatch] = EventLog(log, query.event, query.until) if query.event else log
        return self.open_reader(reader, follow=query.follow)

    def create_reader(self, function: FunctionId, query: Query) -> FunctionLog:
        """Return a reader of a function's log, which holds no resources."""
        return FunctionLog(self._logs, function, self._find_state, query, self._store, self._system)

    def open_reader(self, reader: LogReader[_Batch], *, follow: bool) -> Log[_Batch]:
        """Give a reader one of the tenant's threads. The caller closes the result. Raises Saturated."""
        return (self._streams if follow else self._reads).open(reader, requester())

    def close(self) -> None:
        """Close all logs."""
        self._streams.close()
        self._reads.close()
        self._logs.close()
