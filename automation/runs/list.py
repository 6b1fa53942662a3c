"""Lists of runs, and the failed calls that functions' logs tell of."""

import datetime
import heapq
import logging
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import islice, takewhile
from typing import Any, Final

from automation.errors import PlatformError
from automation.events import model
from automation.events.model import FunctionId
from automation.logs.lines import (
    NOT_HANDLED,
    PodLine,
    RecentLines,
    last_of_call,
    moment_of,
    request_of,
    told_in,
)
from automation.logs.records import MAX_STACK_CHARACTERS, truncate
from automation.periodic_tasks import Isolated
from automation.ports import Objects
from automation.runs import record
from automation.runs.record import FAILED, SUCCEEDED, Cause, Entry, Listed, Run, milliseconds, own_frames
from automation.threads import BoundedExecutor
from state_storage.system import REAL, System

# Finds failed calls in the log of a pod: the runtimes end each with one line that has all ids.

MAX_ALIKE: Final = 3
"""Failed calls with the same kind of error, at the same place, that are recorded of one reading."""
MAX_RECORDED: Final = 20
"""Failed calls of one function that are recorded of one reading."""
MAX_CHARACTERS: Final = 2000
"""Longest recorded line."""
MAX_EVENT_BYTES: Final = 256 * 1024
"""Largest event that is kept with a failed call, and can be sent again."""

PROCESS_ENDED: Final = "the function's process ended during this call"
"""Error that a runtime tells when the event comes again: its process could not."""

_TRIED_AGAIN: Final = 1000
"""Failed calls of a function that are remembered, as the Broker may send their events again."""


class OpenEvents:
    """Events of one function whose calls failed, for all its pods: one of them may handle it at last."""

    def __init__(self) -> None:
        self._open: dict[tuple[str, str], None] = {}

    def __bool__(self) -> bool:
        return bool(self._open)

    def add(self, event: Cause) -> bool:
        """Note a failed call, and return whether one with its event had failed before."""
        is_known = (event.source, event.id) in self._open
        self._open[event.source, event.id] = None
        if len(self._open) > _TRIED_AGAIN:
            del self._open[next(iter(self._open))]
        return is_known

    def close(self, event: Cause) -> bool:
        """Note that an event was handled, and return whether a call with it had failed."""
        return self._open.pop((event.source, event.id), self) is None


class FailedCalls:
    """Reads the lines of one pod, in their order."""

    def __init__(self, function: FunctionId, events: OpenEvents) -> None:
        self._function = function
        self._events = events
        self._recent = RecentLines()

    def feed(self, lines: Iterable[PodLine]) -> Iterator[Entry]:
        """Yield the failed calls of further lines, and the events that were handled after all.

        Only calls that `fewer` selects get their log lines: finding these costs far more than a line does.
        """
        parsed = [(line, self._parse(line)) for line in lines]
        selected = {id(entry.event) for entry in fewer(entry for _, entry in parsed if entry)}
        for line, entry in parsed:
            if entry and entry.kind == FAILED and id(entry.event) in selected:
                own = self._recent.of_call(line, told_in(line.text))
                yield replace(entry, lines=tuple((one.at, one.text[:MAX_CHARACTERS]) for one in own))
            elif entry:
                yield entry
            self._recent.append(line)

    def _parse(self, line: PodLine) -> Entry | None:
        """Return the entry for a line that ends a failed call, or the successful retry of one."""
        failed = NOT_HANDLED in line.text
        if not (failed or self._events):
            return None
        with Isolated("failed to parse a log line", kl_function=str(self._function)):
            if record := last_of_call(line):
                event = Cause.of({"subject": request_of(record), **record["cloudevent"]})
                if failed:
                    return replace(self._failed(line, record, event), is_repetition=self._events.add(event))
                if self._events.close(event):
                    return self._entry(line, record, event, SUCCEEDED)
        return None

    def _entry(self, line: PodLine, told: Mapping[str, Any], event: Cause, kind: str) -> Entry:
        call = told.get("invocation") or {}
        return Entry(
            kind=kind,
            function=self._function,
            event=event,
            at=moment_of(line, told),
            pod=line.pod,
            revision=line.revision,
            duration_ms=float(call.get("duration_ms") or 0),
            correlation_id=str(told.get("correlation_id", "")),
            trace_id=str(told.get("trace_id", "")),
        )

    def _failed(self, line: PodLine, record: Mapping[str, Any], event: Cause) -> Entry:
        return replace(
            self._entry(line, record, event, FAILED),
            code=str(record.get("error_code", "")),
            message=str(record.get("error", "")),
            stack=truncate(str(record.get("stack", "")), MAX_STACK_CHARACTERS),
        )


def fewer(found: Iterable[Entry]) -> list[Entry]:
    """Return the failed calls of one function to be recorded; their `more` counts the others."""
    entries, alike = sorted(found, key=lambda entry: entry.at), defaultdict[object, list[Entry]](list)
    handled = [entry for entry in entries if entry.kind != FAILED][-MAX_RECORDED:]
    for entry in (entry for entry in entries if entry.kind == FAILED):
        alike[entry.code, entry.message.partition(":")[0], own_frames(entry.stack)[-1:]].append(entry)
    last = [group[-1] for group in alike.values()]
    groups = [
        replace(entry, more=_first_tries(group[:-MAX_ALIKE])) if entry is group[-1] else entry
        for group in alike.values()
        for entry in group[-MAX_ALIKE:]
    ]
    if len(groups) <= MAX_RECORDED:
        return [*groups, *handled]
    newest = sorted(last, key=lambda entry: entry.at)[-MAX_RECORDED:]
    others = sum(map(_first_tries, alike.values())) - _first_tries(newest)
    return [*newest[:-1], replace(newest[-1], more=others), *handled]


def _first_tries(entries: Iterable[Entry]) -> int:
    return sum(not entry.is_repetition for entry in entries)


# Lists runs, and counts failed calls: all are in a bucket, whose lifecycle deletes them.

DEFAULT_LIMIT: Final = 30
MAX_LIMIT: Final = 100
MAX_SCANNED: Final = 5000
"""Keys that one list or count reads at most."""
MAX_ENTRIES: Final = 100
"""Entries that are read of one run: its last ones."""
RECENT: Final = datetime.timedelta(days=1)

_THREADS: Final = 8
_JSON: Final = "application/json"
FRESH_SECONDS: Final = 5.0
"""How long the numbers of failed calls are used again: every list of functions shows them."""
KEPT_SECONDS: Final = 30.0
"""How long lists use a function's failed runs again while no further one fails: each takes three requests."""
_SOONEST_SECONDS: Final = 0.5
"""The same for both, if it is known that they change."""
_LOG: Final = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class Query:
    """Selects runs; an empty text stands for any."""

    third_party_id: str = ""
    parser_id: str = ""
    correlation_id: str = ""
    limit: int = DEFAULT_LIMIT
    after: str = ""
    """`Page.after` of the page before."""

    @property
    def is_of_one(self) -> bool:
        """Whether it reads the list of one function."""
        return bool(self.third_party_id and self.parser_id and not self.correlation_id)


@dataclass(frozen=True, kw_only=True)
class Page:
    """Runs, the latest first."""

    runs: tuple[Run, ...]
    after: str = ""
    """Where the next page begins; empty: this is the last one."""


@dataclass(frozen=True, kw_only=True)
class Failures:
    """Failed calls of a function in the last day."""

    count: int
    runs: tuple[str, ...]
    """Ids of the DEFAULT_LIMIT runs that failed last, the latest first."""
    has_more: bool
    last_at: datetime.datetime


class RunStore:
    """Every method but `close` raises DependencyUnavailable."""

    def __init__(
        self, objects: Objects, clock: Callable[[], datetime.datetime], system: System = REAL
    ) -> None:
        self._objects = objects
        self._clock = clock
        self._threads = system.executor(_THREADS, "runs")
        self.added = 0
        """Rises whenever this process has stored entries."""

    def add(self, entries: Iterable[Entry]) -> None:
        """Store entries; storing one again changes nothing."""
        objects = [(key, body) for entry in entries for key, body in _objects(entry)]
        list(self._threads.map(lambda one: self._objects.put(one[0], one[1], _JSON), objects))
        if objects:
            self.added += 1

    def keep_event(self, run_id: str, message: bytes) -> None:
        """Keep a run's event, so that it can be sent again; none that is too large."""
        if len(message) <= MAX_EVENT_BYTES:
            self._objects.put(record.event_key(run_id), message, _JSON)

    def event(self, run_id: str) -> bytes | None:
        """Return a run's event as it came; None if it was not kept."""
        return self._objects.get(record.event_key(run_id))

    def find(self, beginning: str) -> Run | None:
        """Return the run whose id begins so; None if there is none, or more than one."""
        keys = [
            key
            for root in record.ROOTS
            for key in islice(self._objects.keys(root + record.ENTRIES + beginning), MAX_SCANNED)
        ]
        ids = {key.partition(record.ENTRIES)[2].partition("/")[0] for key in keys}
        if len(ids) != 1:
            return None
        run_id = ids.pop()
        entries = [key for key in keys if key.endswith(".json")][-MAX_ENTRIES:]
        bodies = [body for body in map(self._objects.get, entries) if body]
        has_event = record.event_key(run_id) in keys
        return record.fold(map(Entry.loads, bodies), self._clock(), has_event=has_event)

    def page(self, query: Query) -> Page:
        """Return the runs of a query."""
        listed = self._distinct(query)
        chosen = list(islice(listed, query.limit))
        found = zip(chosen, self._threads.map(self.find, [one.run_id for one in chosen]), strict=True)
        # One with a later entry was on a page before.
        runs = tuple(run for one, run in found if run and milliseconds(run.listed_at) <= one.at_ms)
        more = next(listed, None) is not None
        return Page(runs=runs, after=chosen[-1].key.removeprefix(_folder(query)) if more else "")

    def failures(
        self, function: FunctionId | None = None, within: datetime.timedelta = RECENT
    ) -> Mapping[FunctionId, Failures]:
        """Return the failed calls in the last day or a shorter time, of a function or of all."""
        since = milliseconds(self._clock() - within)
        keys = self._listed(_folder(Query(**vars(function)) if function else Query()))
        calls = defaultdict[FunctionId, dict[str, bool]](dict)
        last: dict[FunctionId, int] = {}
        unrecorded = Counter[FunctionId]()
        for one in takewhile(lambda one: one.at_ms >= since, map(Listed.of, keys)):
            if one.calls < 0:
                continue
            last.setdefault(one.function, one.at_ms)
            # Only an event's first try counts. If that has no entry, it is counted in another entry's `more`.
            runs = calls[one.function]
            runs[one.run_id] = runs.get(one.run_id, False) or not one.is_repetition
            unrecorded[one.function] += max(0, one.calls - 1)
        return {
            each: Failures(
                count=max(len(runs), sum(runs.values()) + unrecorded[each]),
                runs=tuple(islice(runs, DEFAULT_LIMIT)),
                has_more=len(runs) > DEFAULT_LIMIT,
                last_at=datetime.datetime.fromtimestamp(last[each] / 1000, datetime.UTC),
            )
            for each, runs in calls.items()
        }

    def find_all(self, ids: Iterable[str]) -> tuple[Run, ...]:
        """Return the runs with these ids, as far as they are kept."""
        return tuple(filter(None, self._threads.map(self.find, ids)))

    def close(self) -> None:
        """Release threads."""
        self._threads.shutdown(wait=False, cancel_futures=True)

    def _distinct(self, query: Query) -> Iterator[Listed]:
        """Yield each run once, by its latest entry."""
        seen = set[str]()
        for one in map(Listed.of, self._listed(_folder(query), query.after)):
            names = (one.function.third_party_id, one.function.parser_id)
            wanted = (query.third_party_id or names[0], query.parser_id or names[1])
            if one.run_id not in seen and names == wanted:
                seen.add(one.run_id)
                yield one

    def _listed(self, folder: str, after: str = "") -> Iterator[str]:
        """Yield the keys of a list without their roots, those of all kinds of runs in one order."""
        return islice(heapq.merge(*(self._keys(root, folder, after) for root in record.ROOTS)), MAX_SCANNED)

    def _keys(self, root: str, folder: str, after: str) -> Iterator[str]:
        """Yield keys of one kind of runs, without their root."""
        keys = self._objects.keys(root + folder, root + folder + after if after else "")
        return (key.removeprefix(root) for key in keys)


def _objects(entry: Entry) -> Iterator[tuple[str, bytes]]:
    yield entry.key, entry.dumps()
    yield from ((key, b"") for key in entry.index_keys)


def _folder(query: Query) -> str:
    if query.correlation_id:
        return model.correlated_folder(query.correlation_id)
    if query.is_of_one:
        return f"{record.OF_FUNCTIONS}{query.third_party_id}/{query.parser_id}/"
    return record.LATEST


class Runs:
    """Reads and adds to runs. For one event loop. Methods raise DependencyUnavailable or Saturated."""

    def __init__(self, store: RunStore, system: System = REAL) -> None:
        self._system = system
        self._store = store
        self._readers = BoundedExecutor(what="runs are being read", system=system)
        self._failures: Mapping[FunctionId, Failures] = {}
        self._counted = float("-inf"), 0
        """When all were counted, and `RunStore.added` of then."""
        self._failed: dict[Failures, tuple[float, tuple[Run, ...]]] = {}
        """Runs that were read for lists, with the time until which they are used again."""

    async def list(self, query: Query) -> Page:
        """Return one page of runs, the latest first."""
        return await self._readers.run(lambda: self._store.page(query))

    async def find(self, run_id: str) -> Run | None:
        """Return a run; None if there is none."""
        return await self._readers.run(lambda: self._store.find(run_id))

    async def event(self, run_id: str) -> bytes | None:
        """Return the event of a run as it came; None if it was not kept."""
        return await self._readers.run(lambda: self._store.event(run_id))

    async def add(self, entry: Entry, event: bytes | None = None) -> None:
        """Add an entry, and keep the run's event if it is given. Raises nothing: nobody waits for it."""

        def keep() -> None:
            if event is not None:
                self._store.keep_event(entry.run_id, event)
            self._store.add([entry])

        try:
            await self._readers.run(keep)
            self._failed = {key: kept for key, kept in self._failed.items() if entry.run_id not in key.runs}
        except PlatformError as error:
            extra = {"kl_run": entry.run_id, "kl_error": error.message}
            _LOG.warning("failed to record an invocation as a run", extra=extra)

    async def failures(self, function: FunctionId | None = None) -> Mapping[FunctionId, Failures]:
        """Return the failed calls of the last day: of one function, or of all, a few seconds old at most."""
        if function:
            return await self._readers.run(lambda: self._store.failures(function))
        (at, added), now = self._counted, (self._system.monotonic(), self._store.added)
        if now[0] - at > (FRESH_SECONDS if now[1] == added else _SOONEST_SECONDS):
            self._failures, self._counted = await self._readers.run(self._store.failures), now
        return self._failures

    async def failed(self, failures: Failures | None, *, fresh: bool = False) -> tuple[Run, ...]:
        """Return the latest runs of these failures; unless `fresh`, as they were KEPT_SECONDS ago at most."""
        if failures is None:
            return ()
        now = self._system.monotonic()
        self._failed = {key: kept for key, kept in self._failed.items() if kept[0] > now}
        if fresh or failures not in self._failed:
            runs = await self._readers.run(lambda: self._store.find_all(failures.runs))
            goes_on = any(run.next_try_at or run.state not in (FAILED, SUCCEEDED) for run in runs)
            self._failed[failures] = now + (_SOONEST_SECONDS if goes_on else KEPT_SECONDS), runs
        return self._failed[failures][1]

    def close(self) -> None:
        """Accept no more requests."""
        self._readers.close()
        self._store.close()
