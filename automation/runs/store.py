"""Lists runs and counts failed invocations. Both are in a bucket with a lifecycle rule."""

import datetime
import heapq
import logging
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from itertools import islice, takewhile
from typing import Final, NamedTuple

from automation.concurrency.listings import MAX_SCANNED, Scan, read_names
from automation.concurrency.requesters import requester
from automation.concurrency.threads import BoundedExecutor
from automation.errors import PlatformError
from automation.events import model
from automation.events.model import FunctionId
from automation.ports import ObjectStore
from automation.runs import record
from automation.runs.failure_samples import MAX_EVENT_BYTES
from automation.runs.record import (
    CANCELLED,
    FAILED,
    SUCCEEDED,
    Entry,
    IndexEntry,
    Run,
    milliseconds,
)
from components import stages
from kn_common.expiring_cache import ExpiringCache
from kn_common.system import REAL, System

DEFAULT_LIMIT: Final = 30
MAX_LIMIT: Final = 100
MAX_ENTRIES: Final = 100
"""Maximum number of entries read for one run. The latest are read."""
FAILURE_WINDOW: Final = datetime.timedelta(days=1)

_THREADS: Final = 8
_JSON: Final = "application/json"
COUNT_CACHE_SECONDS: Final = 5.0
"""How long failure counts are cached. Every function list shows them."""
RUN_CACHE_SECONDS: Final = 30.0
"""How long failed runs are cached while there is no new failure. Each takes three requests."""
_MIN_CACHE_SECONDS: Final = 0.5
"""The cache time for counts and runs that are known to be changing."""
_LOG: Final = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class Query:
    """Selects runs. An empty string matches everything."""

    third_party_id: str = ""
    parser_id: str = ""
    correlation_id: str = ""
    limit: int = DEFAULT_LIMIT
    after: str = ""
    """`Page.after` of the previous page."""

    @property
    def is_single_function(self) -> bool:
        """Whether it reads the list of one function."""
        return bool(self.third_party_id and self.parser_id and not self.correlation_id)


@dataclass(frozen=True, kw_only=True)
class Page:
    """A page of runs, newest first."""

    runs: tuple[Run, ...]
    after: str = ""
    """Cursor for the next page. Empty on the last page."""
    dropped_records: int = 0
    """Invocation records of these functions that were dropped in the last day. Set on the first page."""


@dataclass(frozen=True, kw_only=True)
class Failures:
    """Failed invocations of a function in the last day."""

    count: int
    runs: tuple[str, ...]
    """IDs of the DEFAULT_LIMIT most recently failed runs, newest first."""
    has_more: bool
    last_at: datetime.datetime


class FailureCounts(dict[FunctionId, Failures]):
    """Failures by function."""

    is_complete = True
    """False if the count stopped at MAX_SCANNED keys. Older failures are then missing."""


class RunStore:
    """Stores and lists runs. Every method except `close` raises DependencyUnavailable."""

    def __init__(
        self, objects: ObjectStore, clock: Callable[[], datetime.datetime], system: System = REAL
    ) -> None:
        self._objects = objects
        self._clock = clock
        self._threads = system.executor(_THREADS, "runs")
        self.write_count = 0
        """Incremented whenever this process stores entries."""

    def add(self, entries: Iterable[Entry]) -> None:
        """Store entries. Idempotent."""
        objects = [(key, body) for entry in entries for key, body in _entry_objects(entry)]
        list(self._threads.map(lambda item: self._objects.put(item[0], item[1], _JSON), objects))
        if objects:
            self.write_count += 1

    def save_event(self, run_id: str, message: bytes) -> None:
        """Store a run's event so that it can be resent, unless it is too large."""
        if len(message) <= MAX_EVENT_BYTES:
            self._objects.put(record.event_key(run_id), message, _JSON)

    def event(self, run_id: str) -> bytes | None:
        """Return a run's original event, or None if it was not stored."""
        return self._objects.get(record.event_key(run_id))

    def find(self, id_prefix: str) -> Run | None:
        """Return the run whose ID starts with `id_prefix`, or None unless exactly one matches."""
        keys = [
            key
            for root in record.ROOTS
            for key in islice(self._objects.keys(root + record.ENTRIES + id_prefix), MAX_SCANNED)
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
        prefix, scan = _list_prefix(query), self._scan(query)
        index_entries = _latest_entries((prefix + name for name in scan), query)
        page_entries = list(islice(index_entries, query.limit))
        pairs = zip(
            page_entries,
            self._threads.map(self.find, [index_entry.run_id for index_entry in page_entries]),
            strict=True,
        )
        # A run with a later entry was on a previous page. On the first page, that entry is not indexed yet.
        runs = tuple(
            run
            for index_entry, run in pairs
            if run and (not query.after or milliseconds(run.listed_at) <= index_entry.at_ms)
        )
        has_more = next(index_entries, None) is not None
        return Page(
            runs=runs, after=page_entries[-1].key.removeprefix(prefix) if has_more else scan.cut_after
        )

    def failures(
        self, function: FunctionId | None = None, within: datetime.timedelta = FAILURE_WINDOW
    ) -> FailureCounts:
        """Return the failures in the last day or a shorter time, for one function or all."""
        query = Query(**vars(function)) if function else Query()
        return self._count_failures(_list_prefix(query), self._scan(query), within)

    def tenant_failures(self, tenant: str, within: datetime.timedelta = FAILURE_WINDOW) -> FailureCounts:
        """Return the failures of a tenant and its stages. Use it when the count for all is incomplete."""
        names = (read_names(self._objects, index.tenant_folder(tenant)) for index in record.INDEXES.values())
        return self._count_failures(record.LATEST, Scan(heapq.merge(*names)), within)

    def _count_failures(self, prefix: str, scan: Scan, within: datetime.timedelta) -> FailureCounts:
        since = milliseconds(self._clock() - within)
        keys = (prefix + name for name in scan)
        runs_by_function = defaultdict[FunctionId, dict[str, bool]](dict)
        last: dict[FunctionId, int] = {}
        unrecorded = Counter[FunctionId]()
        for index_entry in takewhile(
            lambda index_entry: index_entry.at_ms >= since, map(IndexEntry.of, keys)
        ):
            if index_entry.calls < 0:
                continue
            last.setdefault(index_entry.function, index_entry.at_ms)
            # Only an event's first attempt counts. If it has no entry, another entry's `more` counts it.
            runs = runs_by_function[index_entry.function]
            runs[index_entry.run_id] = runs.get(index_entry.run_id, False) or not index_entry.is_repetition
            unrecorded[index_entry.function] += max(0, index_entry.calls - 1)
        counts = FailureCounts(
            {
                function_id: Failures(
                    count=max(len(runs), sum(runs.values()) + unrecorded[function_id]),
                    runs=tuple(islice(runs, DEFAULT_LIMIT)),
                    has_more=len(runs) > DEFAULT_LIMIT,
                    last_at=datetime.datetime.fromtimestamp(last[function_id] / 1000, datetime.UTC),
                )
                for function_id, runs in runs_by_function.items()
            }
        )
        counts.is_complete = not scan.cut_after
        return counts

    def failures_since(self, since: datetime.datetime) -> list[IndexEntry]:
        """Return the failed invocations that pods have reported since a time, newest first."""
        keys = islice(self._objects.keys(record.ROOTS[0] + record.LATEST), MAX_SCANNED)
        oldest = milliseconds(since)
        recent = takewhile(lambda index_entry: index_entry.at_ms >= oldest, map(IndexEntry.of, keys))
        return [index_entry for index_entry in recent if index_entry.calls > 0]

    def find_all(self, ids: Iterable[str]) -> tuple[Run, ...]:
        """Return the runs with these IDs that are still stored."""
        return tuple(filter(None, self._threads.map(self.find, ids)))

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

    def close(self) -> None:
        """Release threads."""
        self._threads.shutdown(wait=False, cancel_futures=True)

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
        is_selected = index_entry.function.matches(query.third_party_id, query.parser_id)
        if is_selected and index_entry.run_id not in seen:
            seen.add(index_entry.run_id)
            yield index_entry


def _entry_objects(entry: Entry) -> Iterator[tuple[str, bytes]]:
    yield entry.key, entry.dumps()
    yield from ((key, b"") for key in entry.index_keys)


def _list_prefix(query: Query) -> str:
    if query.correlation_id:
        return model.correlated_folder(query.correlation_id)
    if query.is_single_function:
        return f"{record.BY_FUNCTION}{query.third_party_id}/{query.parser_id}/"
    return record.LATEST


class _CachedCounts(NamedTuple):
    counts: FailureCounts
    at: float
    write_count: int


class Runs:
    """Async access to runs. Methods raise DependencyUnavailable or Saturated.

    Use it from one event loop only.
    """

    def __init__(self, store: RunStore, system: System = REAL) -> None:
        self._system = system
        self._store = store
        self._readers = BoundedExecutor(what="runs are being read", system=system)
        self._counts = ExpiringCache[str, _CachedCounts](COUNT_CACHE_SECONDS, system)
        """Cached failures by tenant. Those of all tenants have an empty key."""
        self._failed_runs_cache: dict[Failures, tuple[float, tuple[Run, ...]]] = {}
        """Cached runs for lists, with their expiry times."""

    async def list(self, query: Query) -> Page:
        """Return one page of runs, newest first."""
        return await self._readers.run(lambda: self._store.page(query), requester())

    async def find(self, run_id: str) -> Run | None:
        """Return a run, or None if it does not exist."""
        return await self._readers.run(lambda: self._store.find(run_id), requester())

    async def event(self, run_id: str) -> bytes | None:
        """Return a run's original event, or None if it was not stored."""
        return await self._readers.run(lambda: self._store.event(run_id), requester())

    async def add(self, entry: Entry, event: bytes | None = None) -> None:
        """Add an entry, and store the run's event if there is one. Errors are logged, not raised."""

        def write() -> None:
            if event is not None:
                self._store.save_event(entry.run_id, event)
            self._store.add([entry])

        try:
            await self._readers.run(write, requester())
            self._failed_runs_cache = {
                key: cached for key, cached in self._failed_runs_cache.items() if entry.run_id not in key.runs
            }
        except PlatformError as error:
            extra = {"kl_run": entry.run_id, "kl_error": error.message}
            _LOG.warning("failed to record an invocation as a run", extra=extra)

    async def dismiss(self, ids: Iterable[str], by: str) -> int:
        """See `RunStore.dismiss`."""
        count = await self._readers.run(lambda: self._store.dismiss(ids, by), requester())
        self._failed_runs_cache = {}
        return count

    async def failures(self, function: FunctionId) -> Failures | None:
        """Return the last day's failures of a function."""
        return await self._readers.run(lambda: self._store.failures(function).get(function), requester())

    async def failures_of(self, functions: Iterable[FunctionId]) -> Mapping[FunctionId, Failures]:
        """Return the last day's failures of at least these functions. They are cached for a few seconds."""
        shared = await self._count("", self._store.failures)
        if shared.is_complete:
            return shared
        failures = dict(shared)
        for tenant in dict.fromkeys(stages.owner_of(function.third_party_id) for function in functions):
            failures |= await self._count(tenant, partial(self._store.tenant_failures, tenant))
        return failures

    async def _count(self, tenant: str, read: Callable[[], FailureCounts]) -> FailureCounts:
        now, write_count = self._system.monotonic(), self._store.write_count
        cached = self._counts.get(tenant)
        # An incomplete count is the most expensive one, and repeating it sooner would not make it exact.
        is_outdated = cached and cached.counts.is_complete and cached.write_count != write_count
        if cached is None or (is_outdated and now - cached.at > _MIN_CACHE_SECONDS):
            cached = _CachedCounts(await self._readers.run(read, requester()), now, write_count)
            self._counts.put(tenant, cached)
        return cached.counts

    async def failed(self, failures: Failures | None, *, fresh: bool = False) -> tuple[Run, ...]:
        """Return the latest runs of these failures. They may be cached unless `fresh` is set."""
        if failures is None:
            return ()
        now = self._system.monotonic()
        self._failed_runs_cache = {
            key: cached for key, cached in self._failed_runs_cache.items() if cached[0] > now
        }
        if fresh or failures not in self._failed_runs_cache:
            runs = await self._readers.run(lambda: self._store.find_all(failures.runs), requester())
            is_in_progress = any(
                run.next_try_at or run.state not in (FAILED, SUCCEEDED, CANCELLED) for run in runs
            )
            self._failed_runs_cache[failures] = (
                now + (_MIN_CACHE_SECONDS if is_in_progress else RUN_CACHE_SECONDS),
                runs,
            )
        return self._failed_runs_cache[failures][1]

    def close(self) -> None:
        """Stop accepting requests."""
        self._readers.close()
        self._store.close()
