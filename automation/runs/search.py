"""Lists and searches stored runs together with the invocation history and dead letters."""

import datetime
import json
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain
from typing import Final

from automation.concurrency.listings import reverse_timestamp
from automation.events.model import FunctionId
from automation.events.text_search import contains_text
from automation.runs import record
from automation.runs.invocation_history import InvocationHistory
from automation.runs.record import DURABLE, Run, payload_of, run_id
from automation.runs.redaction import redact_run
from automation.runs.store import MAX_LIMIT, Page, Query, RunStore
from kn_common.system import REAL, System

MAX_LISTED_FUNCTIONS: Final = 20
"""A list across functions includes the invocations of this many recently invoked functions."""
MAX_SEARCHED_FUNCTIONS: Final = 100
"""The same for a search."""
MAX_SEARCHED_RUNS: Final = 1000
MAX_SEARCH_SECONDS: Final = 10.0
"""Limits of the stored runs that a search reads for one page."""

_READERS: Final = 4
_MAX_KEY_CHARACTER: Final = "~"
"""Sorts after every other character in a key."""
_OTHER_FUNCTIONS: Final = (
    "the invocation history was searched only for the most recently invoked functions; select a tenant or a "
    "function"
)


@dataclass(frozen=True, kw_only=True)
class RunFilter:
    """Filters runs and invocations."""

    with_data: bool
    """Whether the reader may see events and responses. Hidden data is not searched."""
    text: str = ""
    """Text to find in the event, response or error. See `contains_text`."""
    event_id: str = ""
    slowest: bool = False
    """Whether to sort by duration. The result is a single page."""
    states: frozenset[str] = frozenset()
    """The states to include. Empty for all."""
    since: datetime.datetime | None = None

    @property
    def takes_newest(self) -> bool:
        """Whether a page is simply the next runs by time."""
        return not (self.text or self.event_id or self.states or self.slowest)

    def ends_before(self, cursor: str) -> bool:
        """Whether all runs after a cursor are too old."""
        return self.since is not None and cursor > reverse_timestamp(self.since) + _MAX_KEY_CHARACTER

    def matches(self, run: Run) -> bool:
        """Whether a run meets all conditions."""
        if self.states and (run.state not in self.states or run.is_superseded):
            return False
        if self.since and run.listed_at < self.since:
            return False
        if self.event_id not in ("", run.entry.event.id):
            return False
        if not self.text:
            return True
        run = run if self.with_data else redact_run(run)
        entry = run.entry
        texts = (*vars(entry.event).values(), entry.correlation_id, entry.message, run.data, entry.result)
        return contains_text(texts, self.text)


class RunSearch:
    """Thread-safe. Methods raise PlatformError."""

    def __init__(
        self,
        store: RunStore,
        history: InvocationHistory,
        read_durable_input: Callable[[str], str],
        system: System = REAL,
    ) -> None:
        self._store = store
        self._history = history
        self._read_durable_input = read_durable_input
        self._system = system

    def page(self, query: Query, wanted: RunFilter, undelivered: Sequence[Run] = ()) -> Page:
        """Return one page. An invocation is listed as its stored run, if it has one.

        `undelivered` are the runs of the dead letters that contain the text.
        """
        key_of = partial(record.sort_key, of_one=query.is_single_function)
        if wanted.takes_newest:  # Stored runs are expensive, and none beyond a full page is needed.
            invocations = self._read_invocations(query, wanted, ())
            beyond = sorted(map(key_of, invocations.runs))[query.limit :]
            stored_page = self._store.page(query, until=beyond[0] + _MAX_KEY_CHARACTER if beyond else "")
            stored, stored_after = {run.id: run for run in stored_page.runs}, stored_page.after
        else:
            stored, stored_after = self._read_stored(query, wanted)
            invocations = self._read_invocations(query, wanted, {*stored, *(run.id for run in undelivered)})
        runs = {**{run.id: run for run in undelivered}, **stored}
        with_text = {run.id for run in undelivered}
        for other in (*undelivered, *invocations.runs):
            key = other.entry.run_id
            runs[key] = runs[key].completed_by(other) if key in runs else other
        without_text = replace(wanted, text="")
        by_key = {
            key_of(run): run
            for key, run in runs.items()
            if (without_text if key in with_text else wanted).matches(run)
        }
        if wanted.slowest:
            slowest_first = sorted(by_key.values(), key=lambda run: -(run.entry.duration_ms or 0))
            return Page(runs=tuple(slowest_first[: query.limit]), notes=invocations.notes)
        # Entries after the last run that was read belong to the next page.
        keys = sorted(key for key in by_key if query.after < key < (stored_after or _MAX_KEY_CHARACTER))
        after = keys[query.limit - 1] + _MAX_KEY_CHARACTER if len(keys) > query.limit else stored_after
        after = "" if wanted.ends_before(after) else after
        page = [by_key[key] for key in keys[: query.limit]]
        if (
            query.after or stored_after
        ):  # The stored run of a failure, or of its retry, may be on another page.
            elsewhere = self._store.select_stored(query, {run.entry.run_id for run in page} - stored.keys())
            page = [run for run in page if run.entry.run_id not in elsewhere]
        return Page(runs=tuple(page), after=after, notes=invocations.notes)

    def find_stored(self, query: Query, wanted: RunFilter) -> Page:
        """Return the latest stored runs that match, which may be more than the limit."""
        runs, after = self._read_stored(query, wanted)
        return Page(runs=tuple(filter(wanted.matches, runs.values())), after=after)

    def find_invocations(self, query: Query, event_id: str) -> Page:
        """Return an event's invocations from the history, without their data."""
        return self._read_invocations(query, RunFilter(with_data=False, event_id=event_id), ())

    def _read_stored(self, query: Query, wanted: RunFilter) -> tuple[dict[str, Run], str]:
        """Return stored runs by ID, and the cursor after them. A search goes on until it fills a page."""
        is_search = bool(wanted.text or wanted.event_id or wanted.states)
        deadline = self._system.monotonic() + MAX_SEARCH_SECONDS
        runs, after, count = dict[str, Run](), query.after, 0
        for _ in range(MAX_SEARCHED_RUNS // MAX_LIMIT if is_search else 1):
            page = self._store.page(replace(query, limit=MAX_LIMIT, after=after))
            with self._system.executor(_READERS, "run-inputs") as threads:
                complete = partial(self._add_matching_input, wanted)
                read = list(
                    threads.map(complete, page.runs) if wanted.text and wanted.with_data else page.runs
                )
            runs |= {run.id: run for run in read}
            after, count = page.after, count + sum(map(wanted.matches, read))
            is_done = not after or count >= query.limit or wanted.ends_before(after)
            if is_done or self._system.monotonic() > deadline:
                break
        return runs, after

    def _add_matching_input(self, wanted: RunFilter, run: Run) -> Run:
        """Return a run with its stored input if that has the text. All inputs would not fit into memory."""
        if not run.has_event:
            return run
        if run.kind == DURABLE:
            data = self._read_durable_input(run.id)
        else:
            data = json.dumps(payload_of(self._store.event(run.id) or b"null"), ensure_ascii=False)
        return replace(run, data=data) if contains_text([data], wanted.text) else run

    def _read_invocations(self, query: Query, wanted: RunFilter, known: Collection[str]) -> Page:
        """Return the invocations of the known runs, and enough of the matching ones for a page."""

        def read(function: FunctionId) -> list[Run]:
            of_known, matching, last_at = list[Run](), list[Run](), 0
            for invocation in self._history.list_safely(function, at_least):
                event = invocation.event
                if query.correlation_id not in ("", invocation.correlation_id):
                    continue
                if wanted.event_id not in ("", event.id):
                    continue
                if known and run_id(function, event.source, event.id) in known:
                    of_known.append(invocation.run(function, with_data=wanted.with_data))
                elif len(matching) <= query.limit or invocation.at == last_at or wanted.slowest:
                    run = invocation.run(function, with_data=wanted.with_data)
                    key = record.sort_key(run, of_one=query.is_single_function)
                    if key > query.after and wanted.matches(run):
                        matching.append(run)
                        last_at = invocation.at
            return of_known + matching

        is_search = bool(wanted.text or wanted.event_id or query.correlation_id)
        at_least = query.limit + 1 if wanted.takes_newest and not (is_search or query.after) else 0
        limit = MAX_SEARCHED_FUNCTIONS if is_search else MAX_LISTED_FUNCTIONS
        functions, has_others = self._history.list_recently_invoked(query, limit)
        with self._system.executor(_READERS, "calls") as threads:
            runs = tuple(chain.from_iterable(threads.map(read, functions)))
        return Page(runs=runs, notes=(_OTHER_FUNCTIONS,) if is_search and has_others else ())
