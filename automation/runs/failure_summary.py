"""The summary of one function's failures: their number, and the latest failed runs. Pure.

Recent failures are listed one by one, so that adding one is idempotent and all attempts for an event count
once. Earlier ones are reduced to totals by minute, which bounds the size.
"""

import datetime
import json
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final, NamedTuple, Self

from automation.concurrency.documents import Document
from automation.runs.record import MAX_ENTRIES, Entry, IndexEntry, Run, fold, milliseconds

FAILURE_WINDOW: Final = datetime.timedelta(days=1)
MAX_RUNS: Final = 30
MAX_ATTEMPTS: Final = 1000
MAX_RUN_BYTES: Final = 512 * 1024
"""Maximum size of all runs in a summary, before compression."""
_MINUTE_MS: Final = 60_000


class Attempt(NamedTuple):
    """A failure. See IndexEntry."""

    at_ms: int
    run_id: str
    calls: int
    is_repetition: bool

    @classmethod
    def of(cls, indexed: IndexEntry) -> Self:
        """Return the failure of an index key."""
        return cls(indexed.at_ms, indexed.run_id, indexed.calls, indexed.is_repetition)


@dataclass(frozen=True, kw_only=True)
class Failures:
    """Failed invocations of a function in the last day."""

    count: int
    runs: tuple[Run, ...]
    """The most recently failed runs, newest first. Empty if the tenant had no budget for any."""
    has_more: bool


class FailureSummary:
    """Reads and changes a stored summary in place."""

    def __init__(self, document: Document) -> None:
        self._document = document

    @property
    def attempts(self) -> list[Attempt]:
        """The failures that are listed one by one, oldest first."""
        return [Attempt(*values) for values in self._document.get("attempts", ())]

    def count(self, since: datetime.datetime) -> int:
        """Return the number of events that have failed since a time."""
        return max(self._count_since(milliseconds(since)))

    def list_runs(self, now: datetime.datetime) -> list[Run]:
        """Return the latest failed runs without their log lines and results, newest first."""
        runs = (
            fold(map(Entry.loads, run["entries"].values()), now, has_event=run["has_event"])
            for run in self._document.get("runs", {}).values()
        )
        return list(filter(None, runs))

    def omit_runs(self) -> "FailureSummary":
        """Return a copy that has only the counts."""
        return FailureSummary(self._document | {"runs": {}})

    def describe(self, now: datetime.datetime) -> Failures | None:
        """Return the failures of the last day, or None if there are none."""
        events, reported = self._count_since(milliseconds(since := now - FAILURE_WINDOW))
        if not (count := max(events, reported)):
            return None
        runs = tuple(run for run in self.list_runs(now) if run.listed_at >= since)
        return Failures(count=count, runs=runs, has_more=events > len(runs))

    def select_missing(self, attempts: Iterable[Attempt]) -> list[Attempt]:
        """Return the failures that are neither listed nor old enough to be in the totals, oldest first."""
        totalled_until = self._document.get("totalled_until", 0)
        return sorted(item for item in set(attempts) - set(self.attempts) if item.at_ms > totalled_until)

    def add_attempts(
        self, added: Collection[Attempt], now: datetime.datetime, retention: datetime.timedelta
    ) -> None:
        """Count failures."""
        if not added:
            return
        expired, totals = milliseconds(now - retention), self._document.get("totals", {})
        attempts = sorted(attempt for attempt in {*self.attempts, *added} if attempt.at_ms > expired)
        excess: dict[str, list[Attempt]] = {attempt.run_id: [] for attempt in attempts[:-MAX_ATTEMPTS]}
        listed = self._document["attempts"] = list[Attempt]()
        for attempt in attempts:
            excess.get(attempt.run_id, listed).append(attempt)
        for run in excess.values():
            minute = str(run[-1].at_ms // _MINUTE_MS * _MINUTE_MS)
            events, reported = totals.get(minute, (0, 0))
            totals[minute] = events + (not run[0].is_repetition), reported + _count_reported(run)
            self._document["totalled_until"] = max(run[-1].at_ms, self._document.get("totalled_until", 0))
        oldest = milliseconds(now - FAILURE_WINDOW)
        self._document["totals"] = {at: counts for at, counts in totals.items() if int(at) >= oldest}

    def add_entries(
        self, entries: Iterable[Entry], with_event: Collection[str], oldest: datetime.datetime
    ) -> bool:
        """Add stored entries, and keep the runs that failed last. Return whether any run has changed.

        `with_event` has the IDs of the runs whose event is stored.
        """
        before: Mapping[str, Document] = self._document.get("runs", {})
        runs = defaultdict[str, Document](lambda: {"at": 0, "has_event": False, "entries": {}}, before)
        for entry in entries:
            run, failure = runs[entry.run_id], entry.failure
            texts = run["entries"] | {entry.key: replace(entry, lines=(), result="").dumps().decode()}
            runs[entry.run_id] = {
                "at": max(run["at"], failure.at_ms if failure else 0),
                "has_event": run["has_event"] or entry.run_id in with_event,
                "entries": dict(sorted(texts.items())[-MAX_ENTRIES:]),
            }
        retained, room = {}, MAX_RUN_BYTES
        for run_id, run in sorted(runs.items(), key=lambda item: (-item[1]["at"], item[0]))[:MAX_RUNS]:
            if run["at"] > milliseconds(oldest) and (size := len(json.dumps(run))) <= room:
                retained[run_id], room = run, room - size
        if has_changed := retained != before:
            self._document["runs"] = retained
        return has_changed

    def _count_since(self, since_ms: int) -> tuple[int, int]:
        """Return the number of events with a known ID, and the number that pods have reported.

        The two overlap: a pod's report counts similar failures without their IDs.
        """
        attempts = [attempt for attempt in self.attempts if attempt.at_ms >= since_ms]
        totals = [counts for at, counts in self._document.get("totals", {}).items() if int(at) >= since_ms]
        return (
            len({attempt.run_id for attempt in attempts}) + sum(events for events, _ in totals),
            _count_reported(attempts) + sum(reported for _, reported in totals),
        )


def _count_reported(attempts: Sequence[Attempt]) -> int:
    """Count first attempts. If one has no entry, another entry's `more` counts it."""
    first = {attempt.run_id for attempt in attempts if attempt.calls and not attempt.is_repetition}
    return len(first) + sum(max(0, attempt.calls - 1) for attempt in attempts)
