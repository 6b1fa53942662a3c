"""Finds an event's log lines across functions, by its own ID or by its correlation ID.

These IDs are not indexed, because that would make each invocation more expensive. The search scans the
stored lines of a time range, function by function, and the lines of running pods that are not stored yet.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import PlatformError
from automation.events.function_filter import FunctionFilter
from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.logs.invocation_lines import correlated, unescaped_part
from automation.logs.lines import SECOND, PodLine
from automation.logs.sources import PodLogs, PodReader, now_ns, restarts_of, sends_records
from automation.logs.stored_logs import SPAN, STORAGE_LAG_SECONDS, StoredLogSource
from kn_common.system import REAL, System

SEARCH_TIMEOUT_SECONDS: Final = 15.0
"""Timeout of a search. The lines found until then are returned as a page."""
MAX_LINES: Final = 2000
"""Number of lines in a full page. It has more if they share the timestamp of its first one."""

_MAX_CONCURRENT_SEARCHES: Final = 2
_MAX_WAITING: Final = 8
_READERS: Final = 8
_MAX_READS_PER_POD: Final = 7
"""Maximum number of reads per pod, which together return about 10 MiB."""


class CorrelatedLine(NamedTuple):
    """A line of one function in an event's trace."""

    function: FunctionId
    line: PodLine


@dataclass(frozen=True, kw_only=True)
class LogSearch:
    """Selects lines by one or both IDs. Times are in nanoseconds."""

    functions: FunctionFilter
    correlation_id: str = ""
    event_id: str = ""
    since: int
    until: int
    before: int = 0
    """`CorrelatedLines.before` of the previous page."""


@dataclass(frozen=True, kw_only=True)
class CorrelatedLines:
    """A page of lines in chronological order. The next page has earlier ones."""

    steps: Sequence[CorrelatedLine]
    before: int = 0
    """Cursor for the next page. 0 on the last page."""
    notes: Sequence[str] = ()
    """What is missing from all pages, and how to get it."""

    @property
    def complete(self) -> bool:
        """Whether no earlier line may be missing."""
        return not (self.before or self.notes)


Redact = Callable[[Sequence[PodLine]], Sequence[PodLine]]


class CorrelatedLogs:
    """Searches logs. Use it from one event loop only."""

    def __init__(
        self, logs: PodLogs, store: StoredLogSource, directory: FunctionList, system: System = REAL
    ) -> None:
        self._system = system
        self._logs = logs
        self._store = store
        self._function_list = directory
        self._searches = BoundedExecutor(
            _MAX_CONCURRENT_SEARCHES, _MAX_WAITING, "log searches are in progress", system
        )

    async def find(self, search: LogSearch, redact: Redact = list) -> CorrelatedLines:
        """Return the latest lines that match after `redact`. Raises DependencyUnavailable or Saturated."""
        return await self._searches.run(lambda: self._find(search, redact), requester())

    def close(self) -> None:
        """Stop accepting searches."""
        self._searches.close()

    def _find(self, search: LogSearch, redact: Redact) -> CorrelatedLines:
        scan = _Scan(search, redact, self._logs, self._store, self._system)
        only, tenant = search.functions.function, search.functions.third_party_id
        listed = [only] if only else self._function_list.ids(tenant, skip_unreadable=True)
        with self._system.executor(_READERS, "event-way") as pool:
            results = list(pool.map(scan.search, filter(search.functions.includes, {*listed, *scan.pods})))
        steps = sorted((step for matches, _ in results for step in matches), key=lambda step: step.line.at)
        if scan.errors and not steps:
            raise scan.errors[0]
        notes = [f"some logs could not be read: {error.message}; try again" for error in scan.errors[:1]]
        notes += sorted(scan.gaps)[:1]
        before = max((unread_before for _, unread_before in results), default=0)
        if before >= scan.end:  # Another page would begin where this one did.
            before, notes = 0, [*notes, "the search of the logs timed out; select a tenant or a function"]
        if len(steps) > MAX_LINES:
            before = max(before, steps[-MAX_LINES].line.at)
        page = [step for step in steps if step.line.at >= before]
        return CorrelatedLines(steps=page, before=before, notes=notes)


class _Scan:
    """Reads the logs for one page. Threads may search different functions at the same time."""

    def __init__(
        self, search: LogSearch, redact: Redact, logs: PodLogs, store: StoredLogSource, system: System
    ) -> None:
        self._search = search
        self._redact = redact
        self._logs = logs
        self._store = store
        self._system = system
        self._deadline = system.monotonic() + SEARCH_TIMEOUT_SECONDS
        self._unstored_since = now_ns(system) - STORAGE_LAG_SECONDS * SECOND
        # The line that names an invocation follows what it printed, and may be on the previous page.
        self._until = min(search.until, search.before + SPAN) if search.before else search.until
        self.end = search.before or search.until
        self.errors, self.gaps = list[PlatformError](), set[str]()
        self.pods = defaultdict[FunctionId, list[Mapping[str, Any]]](list)
        for pod in logs.pods(search.functions.function) if self._until > self._unstored_since else ():
            self.pods[FunctionId.from_labels(pod)].append(pod)

    def search(self, function: FunctionId) -> tuple[list[CorrelatedLine], int]:
        """Return the matches, and the time before which the deadline has left lines unread, or 0."""
        candidates, unread_before = dict[tuple[int, str, str], PodLine](), self._until
        batches = self._read_candidates(function)
        try:
            while self._system.monotonic() < self._deadline and unread_before:
                unread_before, batch = next(batches, (0, ()))
                candidates |= {(line.at, line.pod, line.text): line for line in batch}
        except PlatformError as error:
            self.errors.append(error)
            unread_before = 0
        visible = self._redact([candidates[key] for key in sorted(candidates)])
        lines = correlated(visible, self._search.correlation_id, self._search.event_id)
        return [CorrelatedLine(function, line) for line in lines if line.at < self.end], unread_before

    def _read_candidates(self, function: FunctionId) -> Iterator[tuple[int, Sequence[PodLine]]]:
        """Like `StoredLogSource.search`, with the lines that are not stored yet."""
        search = self._search
        text = unescaped_part(search.event_id) if search.event_id else search.correlation_id
        for pod in self.pods.get(function, ()):
            lines, has_more = self._read_pod(pod, max(search.since, self._unstored_since))
            if has_more:
                self.gaps.add(f"the latest lines of {function} are too many to search yet; try again later")
            yield self._until, lines if any(text in line.text for line in lines) else ()
        yield from self._store.search(function, text, search.since, self._until)

    def _read_pod(self, pod: Mapping[str, Any], since: int) -> tuple[list[PodLine], bool]:
        """Return the lines of a pod after a time, and whether it has more."""
        name, pod_lines = pod["metadata"]["name"], list[PodLine]()
        reader = PodReader(self._logs, name, None, since, self._system, is_plain_text=sends_records(pod))
        for _ in range(_MAX_READS_PER_POD):
            lines, has_more = reader.read(restarts_of(pod))
            pod_lines += lines
            if not has_more:
                break
        return pod_lines, has_more
