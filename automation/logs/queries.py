"""Logs of functions: of one over all its pods, and of an event's way through several."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any, Final, NamedTuple

from automation.builds.logs import Log, OpenLogs
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.functions.state import FunctionState
from automation.logs.lines import SECOND, EventLines, PodLine, correlated
from automation.logs.sources import (
    UNKEPT_SECONDS,
    KeptLines,
    PodLogs,
    PodReader,
    now_ns,
    restarts_of,
    revision_named,
    revision_of,
)
from automation.threads import BoundedExecutor
from components import naming
from state_storage.system import REAL, System

# Merges the logs of a function's pods, also of those that are gone, and with `follow` of those to come.
#
# Each round reads the pods' logs from the time of the last line. So a function that writes nothing needs no
# open connection, a reader needs one thread for any number of pods, and a client can resume from a time.

PAUSE_SECONDS: Final = 0.5
"""Pause between two rounds for one or two pods; it grows with the number of pods."""
REST: Final = 20
"""Least pause between two rounds, as a multiple of the time that reading took: for each of them nodes read a
log from its beginning, up to 10 MiB."""
LONGEST_PAUSE: Final = 5.0
UNREAD_SECONDS: Final = 30.0
"""Time until a pod whose log could not be read is asked again: that may take long if its node is lost."""
MAX_FAILURES: Final = 5
"""Failed rounds in a row after which reading ends with an error; the client may resume."""
USUAL_LINES: Final = 1000
"""Lines of pods that are gone, unless the reader says how many or since when."""
_PIECE_LINES: Final = 1000
_PODS: Final = 100
"""Pods whose last lines are held to find those of a call."""


@dataclass(frozen=True, kw_only=True)
class Part:
    """The next part of a log."""

    lines: tuple[PodLine, ...] = ()
    pods: int | None = None
    """Number of pods, in the first part and when the first pod starts or the last one ends; else None."""
    ended: bool = False
    unread: str = ""
    """Which lines cannot be read just now, and why; in the first part that lacks them."""


@dataclass(frozen=True, kw_only=True)
class Query:
    """Selects lines of a function's log; 0 stands for any, or all."""

    follow: bool = False
    tail: int = 0
    """Number of last lines from each pod."""
    since_seconds: int = 0
    revision: int = 0
    pods: str = ""
    """Beginning of the pods' names; empty: all."""
    after: int = 0
    """Time of the last line that the client has, in nanoseconds; overrides `tail` and `since_seconds`."""
    event: tuple[str, str] | None = None
    """Source and id: only the lines of calls for this event, each call's once it has ended."""
    until: int = 0
    """With `event` the time of its last call, in nanoseconds; later lines are not read. 0: it is not over."""


class FunctionLog:
    """Reads the log for one client. `read` and `close` may be called from different threads."""

    def __init__(
        self,
        logs: PodLogs,
        function: FunctionId,
        recorded: Callable[[FunctionId], FunctionState],
        query: Query,
        kept: KeptLines | None = None,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._logs = logs
        self._function = function
        self._recorded = recorded
        self._query = query
        began = now_ns(self._system) - query.since_seconds * SECOND if query.since_seconds else 0
        self._since = query.after or began
        self._tail = 0 if query.after else query.tail
        self._kept = kept
        self._earlier = self._kept_lines()
        self._ends: dict[str, int] = {}
        """Time of the last line that came from the kept ones, by pod."""
        self._pods: dict[str, PodReader] = {}
        self._unread: dict[str, float] = {}
        """When pods whose logs could not be read are asked again, by name."""
        self._revisions: dict[str, int | None] = {}
        """Deployment numbers of all present pods, selected or not."""
        self._no_state_until = 0.0
        self._held: list[PodLine] = []
        self._any: bool | None = None
        self._pause = 0.0
        self._failures = 0
        self._closed = system.event()

    def read(self) -> Part:
        """Wait for the next part and return it. Raises DependencyUnavailable."""
        if self._closed.wait(self._pause):
            return Part(ended=True)
        try:
            part = self._round()
            self._failures = 0
        except PlatformError:
            self._failures += 1
            if self._failures >= MAX_FAILURES:
                raise
            self._pause, part = PAUSE_SECONDS, Part()
        return part

    def close(self) -> None:
        """End a waiting `read`."""
        self._closed.set()

    def _kept_lines(self) -> Iterator[PodLine]:
        """Yield the kept lines, and note where the logs of pods go on.

        The latest are held until the pods were read, as others of that time are not kept yet.
        """
        if self._kept is None:
            return
        since = max((self._since, *self._ends.values()))
        tail = 0 if self._ends else self._tail or (0 if self._since else USUAL_LINES)
        latest = now_ns(self._system) - UNKEPT_SECONDS * SECOND
        for line in self._kept.lines(self._function, since, tail):
            self._ends[line.pod] = line.at
            if line.revision is None:
                line = line._replace(revision=self._revision_of(line.pod))
            if not self._is_wanted(line.pod, line.revision):
                continue
            if line.at > latest:
                self._held.append(line)
            else:
                yield line

    def _is_wanted(self, pod: str, revision: int | None) -> bool:
        return pod.startswith(self._query.pods) and self._query.revision in (0, revision)

    def _revision_of(self, pod: str) -> int | None:
        """Return the deployment number of a pod that may be gone, by its name."""
        if pod not in self._revisions:
            state = self._state()
            names = (one.revision for one in (state.deployments if state else ()) if one.revision)
            name = next(
                (one for one in names if pod.startswith((f"{one}-", naming.revision_pods(one)))), None
            )
            self._revisions[pod] = revision_named(state, name) if state else None
        return self._revisions[pod]

    def _state(self) -> FunctionState | None:
        """Return the function's record; while it cannot be read, lines come without their revision."""
        if self._system.monotonic() < self._no_state_until:
            return None
        try:
            return self._recorded(self._function)
        except PlatformError:
            if self._query.revision:
                raise
            self._no_state_until = self._system.monotonic() + UNREAD_SECONDS
            return None

    def _round(self) -> Part:
        """Read new lines of all pods. A line is returned once every pod was read up to its time."""
        piece, missing = list[PodLine](), ""
        try:
            piece.extend(islice(self._earlier, _PIECE_LINES))
        except PlatformError as error:
            missing = f"earlier lines: {error.message}"  # the iterator has ended with that
        if piece:
            return Part(lines=tuple(piece), unread=missing)
        began, pods = self._system.monotonic(), self._present()
        complete, more, unread = self._read_pods(pods)
        ended = not (self._query.follow or more)
        self._held.sort(key=lambda line: (line.at, line.pod))
        told = [line for line in self._held if ended or line.at <= complete]
        self._held = self._held[len(told) :]
        took = self._system.monotonic() - began
        self._pause = (
            0.0 if more else max(PAUSE_SECONDS * max(1.0, len(pods) / 2), min(REST * took, LONGEST_PAUSE))
        )
        news = bool(pods) is not self._any
        self._any = bool(pods)
        unread = "; ".join(filter(None, (missing, unread)))
        return Part(lines=tuple(told), pods=len(pods) if news else None, ended=ended, unread=unread)

    def _read_pods(self, pods: Mapping[str, int]) -> tuple[int, bool, str]:
        """Read new lines of each pod that can be read.

        Return the time up to which they are complete, whether there are more already, and which pods cannot
        be read, once. Raises DependencyUnavailable if none can.
        """
        complete, more, now = now_ns(self._system), False, self._system.monotonic()
        errors: dict[str, PlatformError] = {}
        for name, restarts in pods.items():
            if self._unread.get(name, now) > now:
                continue
            try:
                lines, unfinished = self._pods[name].read(restarts, self._tail)
            except PlatformError as error:
                errors[name] = error
                continue
            self._held += lines
            if unfinished:
                more, complete = True, min(complete, self._pods[name].last)
        if errors and len(errors) == len(pods):
            raise next(iter(errors.values()))
        self._tail = 0
        new = [f"{name}: {error.message}" for name, error in errors.items() if name not in self._unread]
        waiting = {name: at for name, at in self._unread.items() if name in pods and at > now}
        self._unread = {**waiting, **dict.fromkeys(errors, self._system.monotonic() + UNREAD_SECONDS)}
        return complete, more, "; ".join(new)

    def _present(self) -> dict[str, int]:
        """Return the names of the selected pods, with the number of their container's restarts."""
        pods = {pod["metadata"]["name"]: pod for pod in self._logs.pods(self._function)}
        self._revisions = {name: self._revisions.get(name) for name in pods}
        # Reading the record takes a request to storage, so it is read for new pods only.
        if unknown := [name for name, revision in self._revisions.items() if revision is None]:
            state = self._state()
            self._revisions |= {name: revision_of(state, pods[name]) for name in unknown if state}
        found = {}
        for name, pod in pods.items():
            revision = self._revisions[name]
            if self._is_wanted(name, revision):
                found[name] = restarts_of(pod)
                since = max(self._since, self._ends.get(name, 0))
                self._pods.setdefault(name, PodReader(self._logs, name, revision, since, self._system))
        self._pods = {name: self._pods[name] for name in found}
        return found


class EventLog:
    """Reads the lines of calls for one event; as FunctionLog."""

    def __init__(self, log: FunctionLog, event: tuple[str, str], until: int) -> None:
        self._log = log
        self._event = event
        self._until = until
        self._pods: dict[str, EventLines] = {}

    def read(self) -> Part:
        """Wait for the next part and return it. Raises DependencyUnavailable."""
        part = self._log.read()
        if self._until and part.lines and part.lines[0].at > self._until:
            return Part(ended=True)
        found = [each for line in part.lines for each in self._lines_of(line.pod).feed(line)]
        return replace(part, lines=tuple(found))

    def close(self) -> None:
        """End a waiting `read`."""
        self._log.close()

    def _lines_of(self, pod: str) -> EventLines:
        if pod not in self._pods:
            self._pods[pod] = EventLines(*self._event)
            if len(self._pods) > _PODS:
                del self._pods[next(iter(self._pods))]
        return self._pods[pod]


class FunctionLogs:
    """Opens logs of functions, for at most MAX_FOLLOWERS readers at a time. For one event loop."""

    def __init__(
        self,
        logs: PodLogs,
        recorded: Callable[[FunctionId], FunctionState],
        kept: KeptLines,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._logs = logs
        self._recorded = recorded
        self._kept = kept
        self._open = OpenLogs(system=system)

    def open(self, function: FunctionId, query: Query) -> Log[Part]:
        """Return a function's log, which the caller closes. Raises Saturated."""
        log = FunctionLog(self._logs, function, self._recorded, query, self._kept, self._system)
        return self._open.open(EventLog(log, query.event, query.until) if query.event else log)

    def close(self) -> None:
        """Close all logs."""
        self._open.close()
        self._logs.close()


# Finds the log lines of an event's way through functions, by the correlation id that they hand on.
#
# No index has these ids, as it would make each call dearer. So the kept lines of a time are searched,
# function by function, and those of present pods that are not kept yet.

SECONDS: Final = 15.0
"""Time for a search; what was found until then is returned."""
MAX_LINES: Final = 2000
"""Lines of an answer: the last ones."""

_SEARCHES: Final = 2
_MAX_WAITING: Final = 8
_READERS: Final = 8
_PIECES: Final = 4
"""Readings of one pod, each of 256 KiB."""


class Step(NamedTuple):
    """A line on an event's way."""

    function: FunctionId
    line: PodLine


@dataclass(frozen=True)
class CorrelatedLines:
    """Lines in the order of their times."""

    steps: Sequence[Step]
    complete: bool
    """Whether everything was searched, and all that was found is here."""


class CorrelatedLogs:
    """Searches logs. For one event loop."""

    def __init__(
        self, logs: PodLogs, kept: KeptLines, directory: FunctionList, system: System = REAL
    ) -> None:
        self._system = system
        self._logs = logs
        self._kept = kept
        self._directory = directory
        self._searches = BoundedExecutor(_SEARCHES, _MAX_WAITING, "log searches are in progress", system)

    async def find(self, correlation_id: str, since: int, until: int) -> CorrelatedLines:
        """Return the lines between two times in nanoseconds. Raises DependencyUnavailable, Saturated."""
        return await self._searches.run(lambda: self._find(correlation_id, since, until))

    def close(self) -> None:
        """Accept no more searches."""
        self._searches.close()

    def _find(self, correlation_id: str, since: int, until: int) -> CorrelatedLines:
        end, unkept = self._system.monotonic() + SECONDS, now_ns(self._system) - UNKEPT_SECONDS * SECOND
        pods = defaultdict[FunctionId, list[Mapping[str, Any]]](list)
        for pod in self._logs.pods(None) if until > unkept else ():
            pods[FunctionId.labelled(pod)].append(pod)

        errors = list[PlatformError]()

        def pieces(one: FunctionId) -> Iterator[Sequence[PodLine]]:
            """Yield lines that are near the id, the latest ones first."""
            for pod in pods.get(one, ()):
                lines = self._present(pod, max(since, unkept))
                yield lines if any(correlation_id in line.text for line in lines) else ()
            yield from self._kept.holding(one, correlation_id, since, until)

        def search(one: FunctionId) -> tuple[list[Step], bool]:
            near = dict[tuple[int, str, str], PodLine]()
            complete = self._system.monotonic() < end
            try:
                for piece in pieces(one) if complete else ():
                    near |= {(line.at, line.pod, line.text): line for line in piece}
                    complete = self._system.monotonic() < end
                    if not complete:
                        break
            except PlatformError as error:
                errors.append(error)
                complete = False
            lines = correlated((near[key] for key in sorted(near)), correlation_id)
            return [Step(one, line) for line in lines], complete

        with self._system.executor(_READERS, "event-way") as pool:
            found = list(pool.map(search, {*self._directory.ids(), *pods}))
        if errors and not any(part for part, _ in found):
            raise errors[0]
        steps = sorted((step for part, _ in found for step in part), key=lambda step: step.line.at)
        complete = all(complete for _, complete in found) and len(steps) <= MAX_LINES
        return CorrelatedLines(steps=steps[-MAX_LINES:], complete=complete)

    def _present(self, pod: Mapping[str, Any], since: int) -> list[PodLine]:
        """Return the lines of a pod after a time."""
        reader, found = (
            PodReader(self._logs, pod["metadata"]["name"], None, since, self._system),
            list[PodLine](),
        )
        for _ in range(_PIECES):
            lines, more = reader.read(restarts_of(pod))
            found += lines
            if not more:
                break
        return found
