"""Finds an event's log lines across functions, by the correlation ID that they propagate.

These IDs are not indexed, because that would make each invocation more expensive. The search scans the
stored lines of a time range, function by function, and the lines of running pods that are not stored yet.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.logs.invocation_lines import correlated
from automation.logs.lines import SECOND, PodLine
from automation.logs.sources import PodLogs, PodReader, now_ns, restarts_of, sends_records
from automation.logs.stored_logs import STORAGE_LAG_SECONDS, StoredLogSource
from kn_common.system import REAL, System

SEARCH_TIMEOUT_SECONDS: Final = 15.0
"""Timeout of a search. The lines found until then are returned."""
MAX_LINES: Final = 2000
"""Maximum number of lines in a response. The last ones are returned."""

_MAX_CONCURRENT_SEARCHES: Final = 2
_MAX_WAITING: Final = 8
_READERS: Final = 8
_MAX_READS_PER_POD: Final = 7
"""Maximum number of reads per pod, which together return about 10 MiB."""


class CorrelatedLine(NamedTuple):
    """A line of one function in an event's trace."""

    function: FunctionId
    line: PodLine


@dataclass(frozen=True)
class CorrelatedLines:
    """Lines in chronological order."""

    steps: Sequence[CorrelatedLine]
    complete: bool
    """Whether the search was complete and the result is not truncated."""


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

    async def find(self, correlation_id: str, since: int, until: int, tenant: str = "") -> CorrelatedLines:
        """Return the lines between two times in nanoseconds, of one tenant or of all.

        Raises DependencyUnavailable or Saturated.
        """
        return await self._searches.run(lambda: self._find(correlation_id, since, until, tenant), requester())

    def close(self) -> None:
        """Stop accepting searches."""
        self._searches.close()

    def _find(self, correlation_id: str, since: int, until: int, tenant: str) -> CorrelatedLines:
        deadline, unstored_since = (
            self._system.monotonic() + SEARCH_TIMEOUT_SECONDS,
            now_ns(self._system) - STORAGE_LAG_SECONDS * SECOND,
        )
        pods = defaultdict[FunctionId, list[Mapping[str, Any]]](list)
        for pod in self._logs.pods(None) if until > unstored_since else ():
            pods[FunctionId.from_labels(pod)].append(pod)

        errors = list[PlatformError]()

        def candidate_batches(function: FunctionId) -> Iterator[Sequence[PodLine]]:
            """Yield batches of lines around the ID, latest first."""
            for pod in pods.get(function, ()):
                lines = self._read_pod(pod, max(since, unstored_since))
                yield lines if any(correlation_id in line.text for line in lines) else ()
            yield from self._store.search(function, correlation_id, since, until)

        def search(function: FunctionId) -> tuple[list[CorrelatedLine], bool]:
            candidates = dict[tuple[int, str, str], PodLine]()
            complete = self._system.monotonic() < deadline
            try:
                for batch in candidate_batches(function) if complete else ():
                    candidates |= {(line.at, line.pod, line.text): line for line in batch}
                    complete = self._system.monotonic() < deadline
                    if not complete:
                        break
            except PlatformError as error:
                errors.append(error)
                complete = False
            lines = correlated((candidates[key] for key in sorted(candidates)), correlation_id)
            return [CorrelatedLine(function, line) for line in lines], complete

        all_functions = {*self._function_list.ids(skip_unreadable=True), *pods}
        functions = [function for function in all_functions if function.matches(tenant)]
        with self._system.executor(_READERS, "event-way") as pool:
            results = list(pool.map(search, functions))
        if errors and not any(matches for matches, _ in results):
            raise errors[0]
        steps = sorted((step for matches, _ in results for step in matches), key=lambda step: step.line.at)
        complete = all(complete for _, complete in results) and len(steps) <= MAX_LINES
        return CorrelatedLines(steps=steps[-MAX_LINES:], complete=complete)

    def _read_pod(self, pod: Mapping[str, Any], since: int) -> list[PodLine]:
        """Return the lines of a pod after a time."""
        name, pod_lines = pod["metadata"]["name"], list[PodLine]()
        reader = PodReader(self._logs, name, None, since, self._system, is_plain_text=sends_records(pod))
        for _ in range(_MAX_READS_PER_POD):
            lines, has_more = reader.read(restarts_of(pod))
            pod_lines += lines
            if not has_more:
                break
        return pod_lines
