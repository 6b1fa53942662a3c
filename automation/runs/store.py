"""Stores and lists runs, and keeps the summary of each function's failures up to date."""

import contextlib
import datetime
import heapq
import logging
from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import filterfalse, islice, takewhile
from typing import Final

from automation.concurrency.listings import MAX_SCANNED, Scan, read_names
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import PlatformError
from automation.events import model
from automation.events.function_filter import FunctionFilter
from automation.events.model import FunctionId
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.ports import ObjectStore
from automation.quotas.storage_budget import StorageBudget, compute_cost
from automation.runs import record
from automation.runs.failure_samples import MAX_EVENT_BYTES
from automation.runs.failure_summary import MAX_RUNS, Attempt, Failures, FailureSummary
from automation.runs.record import (
    CANCELLED,
    FAILED,
    MAX_ENTRIES,
    SUCCEEDED,
    Entry,
    IndexEntry,
    Run,
    milliseconds,
)
from automation.runs.summary_store import SummaryStore
from kn_common.system import REAL, System

DEFAULT_LIMIT: Final = 30
MAX_LIMIT: Final = 100
OLDER_RUNS: Final = "older runs from a rare source may be missing; to read all, search the runs for this ID"

_THREADS: Final = 8
_JSON: Final = "application/json"
_MAX_WAIT_SECONDS: Final = 2.0
_MAX_REPAIRED: Final = 100_000
_RESERVE: Final = 0.25
"""The part of a tenant's budget that one function's flood of failures leaves for other failures."""
_SAMPLE_INTERVAL: Final = datetime.timedelta(hours=1)
"""How often a revision may use the reserve for a new run."""
_ENTRY_INODES: Final = 3
_INDEX_KEY_INODES: Final = 5
"""On a file system, each `/` in a key is a folder."""
_LOG: Final = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class Query(FunctionFilter):
    """Selects runs. An empty string matches everything."""

    correlation_id: str = ""
    limit: int = DEFAULT_LIMIT
    after: str = ""
    """`Page.after` of the previous page."""

    @property
    def is_single_function(self) -> bool:
        """Whether it reads the list of one function."""
        return bool(self.function and not self.correlation_id)


@dataclass(frozen=True, kw_only=True)
class Page:
    """A page of runs, newest first."""

    runs: tuple[Run, ...]
    after: str = ""
    """Cursor for the next page. Empty on the last page."""
    dropped_records: int = 0
    """Invocation records of these functions that were dropped in the last day. Set on the first page."""
    notes: tuple[str, ...] = ()
    """What no page of a search includes, and how to search it."""


class RunStore:
    """Stores and lists runs. Every method except `close` raises DependencyUnavailable."""

    def __init__(
        self,
        objects: ObjectStore,
        clock: Callable[[], datetime.datetime],
        system: System = REAL,
        budget: StorageBudget | None = None,
    ) -> None:
        self._objects = objects
        self._clock = clock
        self._threads = system.executor(_THREADS, "runs")
        self._system = system
        self._writes: dict[Callable[[float], bool], FunctionId] = {}
        """The writes in progress, by the function that waits for their end."""
        self.budget = budget or StorageBudget(objects, record.ROOTS[0], system=system)
        self.summaries = SummaryStore(objects, clock, self.budget.retention_seconds, system)

    def add(self, entries: Iterable[Entry], event: bytes | None = None) -> None:
        """Store entries, and their run's event unless it is too large. Idempotent.

        Failed invocations that exceed their tenant's budget are only counted.
        """
        by_function = defaultdict[FunctionId, list[Entry]](list)
        for entry in entries:
            by_function[entry.function].append(entry)
        for function, group in by_function.items():
            ended = self._system.event()
            self._writes[ended.wait] = function
            try:
                self._add(function, group, event if event and len(event) <= MAX_EVENT_BYTES else b"")
            finally:
                del self._writes[ended.wait]
                ended.set()

    def save_event(self, run_id: str, message: bytes) -> None:
        """Store a run's event so that it can be resent, unless it is too large."""
        if len(message) <= MAX_EVENT_BYTES:
            self._objects.put(record.event_key(run_id), message, _JSON)

    def event(self, run_id: str) -> bytes | None:
        """Return a run's original event, or None if it was not stored."""
        return self._objects.get(record.event_key(run_id))

    def find(self, id_prefix: str) -> Run | None:
        """Return the run whose ID starts with `id_prefix`, or None unless exactly one matches."""
        entries, has_event = self._read_entries(id_prefix)
        return record.fold(entries, self._clock(), has_event=has_event)

    def find_and_repair(self, id_prefix: str) -> Run | None:
        """Like `find`, and add to the summary what it lacks, such as a dismissal by an earlier release."""
        run = self.find(id_prefix)
        if run and run.state != FAILED and any(entry.failure for entry in run.history):
            self._repair_runs([run])
        return run

    def page(self, query: Query, *, uses_summary: bool = False, until: str = "") -> Page:
        """Return the runs of a query. With the cursor `until`, the page ends there at the latest.

        `uses_summary` saves three requests for each failed run of one function, but omits its log lines.
        """
        function = FunctionId(query.third_party_id, query.parser_id)
        self._wait_for_writes([function] if uses_summary else [])
        summarized = self.summaries.read(function).list_runs(self._clock()) if uses_summary else ()
        known = {(run.id, milliseconds(run.listed_at)): run for run in summarized if run.kind == record.CALL}
        prefix, scan = _list_prefix(query), self._scan(query)
        index_entries = _latest_entries((prefix + name for name in scan), query)
        listed = list(islice(index_entries, query.limit))
        page_entries = [item for item in listed if not until or item.key < prefix + until]
        pairs = zip(
            page_entries,
            self._threads.map(
                lambda item: known.get((item.run_id, item.at_ms)) or self.find(item.run_id), page_entries
            ),
            strict=True,
        )
        # A run with a later entry was on a previous page. On the first page, that entry is not indexed yet.
        runs = tuple(
            run
            for index_entry, run in pairs
            if run and (not query.after or milliseconds(run.listed_at) <= index_entry.at_ms)
        )
        if uses_summary:
            self._repair_runs([run for run in runs if run.kind == record.CALL and run not in summarized])
        if len(page_entries) < len(listed):
            return Page(runs=runs, after=until)
        has_more = next(index_entries, None) is not None
        return Page(
            runs=runs, after=page_entries[-1].key.removeprefix(prefix) if has_more else scan.cut_after
        )

    def failures(self, functions: Sequence[FunctionId]) -> dict[FunctionId, Failures]:
        """Return the last day's failures of those functions that have any."""
        self._wait_for_writes(functions)
        failed = self.summaries.select_failed(functions) if len(functions) > 1 else functions
        return {
            function: failures
            for function, summary in self.summaries.read_all(failed).items()
            if (failures := summary.describe(self._clock()))
        }

    def repair_summaries(self, since: datetime.datetime, should_stop: ShouldStop) -> int:
        """Add the indexed failures since a time that no summary has, and return their number."""
        by_function, oldest, added = defaultdict[FunctionId, list[Attempt]](list), milliseconds(since), 0
        for index in record.INDEXES.values():
            indexed = map(IndexEntry.of, islice(index.read(self._objects, ""), _MAX_REPAIRED))
            for index_entry in takewhile(lambda index_entry: index_entry.at_ms >= oldest, indexed):
                if index_entry.calls >= 0:
                    by_function[index_entry.function].append(Attempt.of(index_entry))
        for function, attempts in takewhile(lambda _: not should_stop(), by_function.items()):
            if missing := self.summaries.read(function).select_missing(attempts):
                latest = dict.fromkeys(attempt.run_id for attempt in reversed(missing))
                # They are selected again in the write, because other replicas repair too.
                select = partial(FailureSummary.select_missing, attempts=missing)
                self._summarize(function, select, list(latest)[:MAX_RUNS], (), ())
                added += len(missing)
        return added

    def find_all(self, ids: Iterable[str]) -> tuple[Run, ...]:
        """Return the runs with these IDs that are still stored."""
        return tuple(filter(None, self._threads.map(self.find, ids)))

    def select_stored(self, query: Query, ids: set[str]) -> set[str]:
        """Return those of the IDs whose runs are on any page of a query."""
        prefix, scan = _list_prefix(query), self._scan(replace(query, after=""))
        indexed = ids & {IndexEntry.of(prefix + name).run_id for name in scan} if ids else ids
        return indexed | {run.id for run in self.find_all(ids - indexed if scan.cut_after else ())}

    def find_by_event(self, query: Query, event_id: str) -> Page:
        """Return the runs of an event, without reading all others.

        No index has event IDs, but a run's ID follows from its function, its event's ID and its source.
        Senders use few sources, which the latest runs tell.
        """
        prefix, scan = _list_prefix(query), self._scan(query)
        indexed = {
            item.run_id: item.function for item in _latest_entries((prefix + name for name in scan), query)
        }
        latest = {function: run_id for run_id, function in reversed(indexed.items())}
        sample = self.find_all({*islice(indexed, DEFAULT_LIMIT), *islice(latest.values(), MAX_LIMIT)})
        sources = {run.entry.event.sent_source for run in sample}
        ids = indexed.keys() & {
            record.run_id(name, source, event_id) for name in latest for source in sources
        }
        if scan.cut_after:
            ids |= {record.run_id(run.function, run.entry.event.sent_source, event_id) for run in sample}
        runs = {run.id: run for run in sample if run.entry.event.id == event_id}
        runs |= {run.id: run for run in self.find_all(ids - runs.keys())}
        for run in [run for run in runs.values() if run.kind == record.DURABLE]:
            while run.rerun_id not in runs and (retry := self.find(run.rerun_id)):
                run = runs[retry.id] = retry
        has_read_all = not scan.cut_after and len(sample) == len(indexed)
        return Page(runs=tuple(runs.values()), notes=() if has_read_all else (OLDER_RUNS,))

    def dismiss(self, ids: Iterable[str], by: str) -> int:
        """Mark the failed invocations among these runs as cancelled, and return their number."""
        now = self._clock()
        entries = [
            Entry(
                kind=CANCELLED,
                function=run.function,
                event=run.entry.event,
                # The failure has the time of a pod's clock, which may be ahead.
                at=max(now, run.history[-1].at + datetime.timedelta(milliseconds=1)),
                by=by,
            )
            for run in self.find_all(ids)
            if run.kind == record.CALL and run.state in (FAILED, record.RESENT)
        ]
        self.add(entries)
        return len(entries)

    def delete_until(
        self,
        function: FunctionId,
        until: datetime.datetime,
        unfinished: Container[str],
        locate_journal: Callable[[str], str],
    ) -> Iterator[None]:
        """Delete a function's runs from before a time. It yields after each, so that the caller can stop."""

        def delete(run_id: str) -> None:
            folders = [root + record.entries_prefix(run_id) for root in record.ROOTS]
            keys = [key for folder in folders for key in self._objects.keys(folder)]
            bodies = filter(None, (self._objects.get(key) for key in keys if key.endswith(".json")))
            entries = list(map(Entry.loads, bodies))
            old = [entry for entry in entries if entry.at < until]
            # The same event may have been sent to the new function, and then has the same run.
            is_shared = any(entry.at >= until and entry.index_keys for entry in entries)
            own = (
                [entry.key for entry in old]
                if is_shared
                else [*self._objects.keys(locate_journal(run_id)), *keys]
            )
            for key in (*(key for entry in old for key in entry.index_keys[1:]), *own, *indexed[run_id]):
                self._objects.delete(key)

        indexed = defaultdict[str, list[str]](list)
        for root in record.ROOTS:
            for key in self._objects.keys(f"{root}{record.BY_FUNCTION}{function}/"):
                item = IndexEntry.of(key.removeprefix(root))
                if item.at_ms < milliseconds(until) and item.run_id not in unfinished:
                    indexed[item.run_id].append(key)
        ids = iter(indexed)
        while group := list(islice(ids, _THREADS)):
            yield from self._threads.map(delete, group)
        if indexed:
            self.summaries.delete(function)

    def claim_retry(self, run: Run, entry: Entry) -> bool:
        """Store the entry of a retry. Return False if another retry has started since `run` was read."""
        known = {earlier.key for earlier in run.history}
        return self._objects.update(
            record.claim_key(run.id),
            lambda claim: entry.dumps() if not claim or Entry.loads(claim).key in known else None,
        )

    def release_retry(self, run: Run) -> None:
        """Withdraw the claim of a retry that has not started."""
        self._objects.delete(record.claim_key(run.id))

    def close(self) -> None:
        """Release threads."""
        self._threads.shutdown(wait=False, cancel_futures=True)

    def _wait_for_writes(self, functions: Sequence[FunctionId]) -> None:
        """Let summaries catch up, so that this replica's status agrees with the runs that it has listed."""
        deadline = self._system.monotonic() + _MAX_WAIT_SECONDS
        for wait, function in self._writes.copy().items():
            if function in functions:
                wait(max(0, deadline - self._system.monotonic()))

    def _read_entries(self, id_prefix: str) -> tuple[list[Entry], bool]:
        """Return a run's entries, and whether its event is stored."""
        keys = [
            key
            for root in record.ROOTS
            for key in islice(self._objects.keys(root + record.ENTRIES + id_prefix), MAX_SCANNED)
        ]
        ids = {key.partition(record.ENTRIES)[2].partition("/")[0] for key in keys}
        if len(ids) != 1:
            return [], False
        run_id = ids.pop()
        entries = [key for key in keys if key.endswith(".json")][-MAX_ENTRIES:]
        bodies = [body for body in map(self._objects.get, entries) if body]
        return list(map(Entry.loads, dict.fromkeys(bodies))), record.event_key(run_id) in keys

    def _add(self, function: FunctionId, entries: Sequence[Entry], event: bytes) -> None:
        stored = self._select_affordable(function, entries, event)
        with_event = {entry.run_id for entry in stored if event}
        for run_id in with_event:
            self.save_event(run_id, event)
        objects = [item for entry in stored for item in _entry_objects(entry)]
        list(self._threads.map(lambda item: self._objects.put(item[0], item[1], _JSON), objects))
        attempts = [Attempt.of(failure) for entry in entries if (failure := entry.failure)]
        # These runs have earlier entries, which the summary may lack.
        continued = [
            entry.run_id
            for entry in stored
            if entry.failure and (entry.is_repetition or not entry.is_of_invocation)
        ]
        # The caller must not fail or repeat a step whose entry is stored. `repair_summaries` catches up.
        with Isolated("failed to summarize failed invocations", kl_function=str(function)):
            if attempts or not all(entry.is_durable for entry in entries):
                self._summarize(function, lambda _: attempts, continued, stored, with_event)
            if dropped := len(entries) - len(stored):
                self.budget.add_dropped(function, dropped, self._clock().timestamp())

    def _select_affordable(
        self, function: FunctionId, entries: Sequence[Entry], event: bytes
    ) -> Sequence[Entry]:
        """Charge the tenant for entries, and return those to store."""
        optional = list(filter(_is_optional, entries)) if self.budget.is_limited else []
        if not optional or self.budget.spend(function, _compute_cost(optional, event), _RESERVE):
            return entries
        # The reserve completes the stored runs, and gives each failing revision an example.
        runs = self.summaries.read(function).list_runs(now := self._clock())
        sampled = {run.entry.revision for run in runs if now - run.listed_at < _SAMPLE_INTERVAL}
        sampled |= {None} if sampled else set()
        examples = [entry.run_id for entry in optional if entry.failure and entry.revision not in sampled]
        ids = {*(run.id for run in runs), *examples[:1]}
        preferred = [entry for entry in optional if entry.run_id in ids]
        if preferred and not self.budget.spend(function, _compute_cost(preferred, event)):
            preferred = []
        return [*filterfalse(_is_optional, entries), *preferred]

    def _repair_runs(self, runs: Sequence[Run]) -> None:
        """Add runs of one function to its summary. The read that found them succeeds in any case."""
        if entries := [entry for run in runs for entry in run.history]:
            with_event = [run.id for run in runs if run.has_event]
            with contextlib.suppress(PlatformError):
                self._summarize(runs[0].function, lambda _: (), (), entries, with_event)

    def _summarize(
        self,
        function: FunctionId,
        select_attempts: Callable[[FailureSummary], Sequence[Attempt]],
        run_ids: Sequence[str],
        entries: Iterable[Entry],
        with_event: Iterable[str],
    ) -> None:
        """Add failures, stored runs and further entries to a function's summary."""
        runs = dict(zip(run_ids, self._threads.map(self._read_entries, run_ids), strict=True))
        added = [*entries, *(entry for history, _ in runs.values() for entry in history)]
        events = {*with_event, *(run_id for run_id, (_, has_event) in runs.items() if has_event)}

        def change(summary: FailureSummary) -> bool:
            now, retention = self._clock(), datetime.timedelta(seconds=self.budget.retention_seconds)
            summary.add_attempts(attempts := select_attempts(summary), now, retention)
            return summary.add_entries(added, events, now - retention) or bool(attempts)

        self.summaries.update(function, change)

    def _scan(self, query: Query) -> Scan:
        """Return the names in a query's index, merged in order across all kinds of runs."""
        prefix = _list_prefix(query)
        names = (
            index.read(self._objects, query.third_party_id, query.after)
            if prefix == record.LATEST
            else read_names(self._objects, root + prefix, query.after)
            for root, index in record.INDEXES.items()
        )
        return Scan(heapq.merge(*names))


def _latest_entries(keys: Iterable[str], query: Query) -> Iterator[IndexEntry]:
    """Yield each run of a query once, by its latest entry."""
    seen = set[str]()
    for index_entry in map(IndexEntry.of, keys):
        if query.includes(index_entry.function) and index_entry.run_id not in seen:
            seen.add(index_entry.run_id)
            yield index_entry


def _entry_objects(entry: Entry) -> Iterator[tuple[str, bytes]]:
    yield entry.key, entry.dumps()
    yield from ((key, b"") for key in entry.index_keys)


def _is_optional(entry: Entry) -> bool:
    """Whether an entry only reports an invocation. Others record a user's action or a run's state."""
    return entry.kind == FAILED or (
        entry.kind in (record.FAILURE_RESPONSE, SUCCEEDED) and entry.is_of_invocation
    )


def _compute_cost(entries: Sequence[Entry], event: bytes) -> int:
    inodes = sum(_ENTRY_INODES + _INDEX_KEY_INODES * len(entry.index_keys) for entry in entries)
    return compute_cost(len(event) + sum(len(entry.dumps()) for entry in entries), inodes)


def _list_prefix(query: Query) -> str:
    if query.correlation_id:
        return model.correlated_folder(query.correlation_id)
    if query.is_single_function:
        return f"{record.BY_FUNCTION}{query.function}/"
    return record.LATEST


class Runs:
    """Async access to runs. Methods raise DependencyUnavailable or Saturated.

    Use it from one event loop only.
    """

    def __init__(self, store: RunStore, system: System = REAL) -> None:
        self._store = store
        self._readers = BoundedExecutor(what="runs are being read", system=system)
        self._writers = BoundedExecutor(_THREADS, what="failures are being stored", system=system)

    async def list(self, query: Query, *, uses_summary: bool = False) -> Page:
        """Return one page of runs, newest first. See `RunStore.page`."""
        return await self._readers.run(
            lambda: self._store.page(query, uses_summary=uses_summary), requester()
        )

    async def find(self, run_id: str) -> Run | None:
        """Return a run, or None if it does not exist."""
        return await self._readers.run(lambda: self._store.find_and_repair(run_id), requester())

    async def find_all(self, ids: Iterable[str]) -> tuple[Run, ...]:
        """See `RunStore.find_all`."""
        return await self._readers.run(lambda: self._store.find_all(ids), requester())

    async def find_by_event(self, query: Query, event_id: str) -> Page:
        """See `RunStore.find_by_event`."""
        return await self._readers.run(lambda: self._store.find_by_event(query, event_id), requester())

    async def event(self, run_id: str) -> bytes | None:
        """Return a run's original event, or None if it was not stored."""
        return await self._readers.run(lambda: self._store.event(run_id), requester())

    async def add(self, entry: Entry, event: bytes | None = None) -> None:
        """Add an entry, and store the run's event if there is one. Errors are logged, not raised."""
        await self.add_all([entry], event)

    async def add_all(self, entries: Sequence[Entry], event: bytes | None = None) -> None:
        """Like `add`, for any number of entries."""
        try:
            if entries:
                await self._writers.run(lambda: self._store.add(entries, event), requester())
        except PlatformError as error:
            extra = {"kl_run": entries[0].run_id, "kl_error": error.message}
            _LOG.warning("failed to record an invocation as a run", extra=extra)

    async def claim_retry(self, run: Run, entry: Entry) -> bool:
        """See `RunStore.claim_retry`."""
        return await self._writers.run(lambda: self._store.claim_retry(run, entry), requester())

    async def release_retry(self, run: Run) -> None:
        """See `RunStore.release_retry`."""
        await self._writers.run(lambda: self._store.release_retry(run), requester())

    async def dismiss(self, ids: Iterable[str], by: str) -> int:
        """See `RunStore.dismiss`."""
        return await self._readers.run(lambda: self._store.dismiss(ids, by), requester())

    async def failures(self, functions: Sequence[FunctionId]) -> Mapping[FunctionId, Failures]:
        """See `RunStore.failures`."""
        return await self._readers.run(lambda: self._store.failures(functions), requester())

    def close(self) -> None:
        """Stop accepting requests."""
        self._readers.close()
        self._writers.close()
        self._store.close()
