"""Keeps the last calls of each function, and lists them together with its runs.

    runs/calls/{digits}/{third party}/{parser}     the calls, whose ids begin with the digits
    runs/called/{time}/{third party}/{parser}      empty: which functions were called last
    runs/trials/{third party}/{parser}             how each call fared in the latest trial

Only the replica that collects logs adds calls, every few minutes. So readers look at the pods, too.
"""

import contextlib
import datetime
import json
import logging
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any, Final

from automation.errors import PlatformError
from automation.events.model import Event, FunctionId
from automation.functions.program import keeping_of
from automation.functions.state import FunctionState
from automation.logs.lines import PodLogs, PodReader, restarts_of, revision_of
from automation.ports import Objects
from automation.runs import calls, record
from automation.runs.calls import Call, PodCalls
from automation.runs.list import MAX_LIMIT, MAX_SCANNED, Page, Query, RunStore
from automation.runs.record import Run
from automation.settings import AutomationSettings
from components.manifests import job_run
from components.manifests.containers import plain_values

FUNCTIONS: Final = 20
"""A list of all functions has the calls of so many: those that were called last."""
_PODS: Final = 5
_LINES: Final = 2 * calls.MOST
_READINGS: Final = 8
"""What a reader looks at of a function's pods."""
_CALLS, _CALLED, _TRIALS = "runs/calls/", "runs/called/", "runs/trials/"
_LAST: Final = "~"
"""Comes after all else in a key."""
_LOG: Final = logging.getLogger(__name__)

Json = Mapping[str, Any]


@dataclass(frozen=True, kw_only=True)
class Filter:
    """Selects among runs and calls."""

    with_data: bool
    """Whether the reader may see events and answers. What is not shown is not searched either."""
    text: str = ""
    """What event, answer or error have, in any case and however JSON is spaced."""
    slowest: bool = False
    """Whether they are ordered by their duration, on one page."""

    def takes(self, run: Run) -> bool:
        """Whether a run has the text."""
        entry = run.entry
        texts = (*vars(entry.event).values(), entry.correlation_id, entry.message, run.data, entry.result)
        return not self.text or any(_searched(self.text) in _searched(each) for each in texts)


class KeptCalls:
    """Also an UpdateObserver. Other methods raise PlatformError."""

    def __init__(
        self,
        objects: Objects,
        logs: PodLogs,
        runs: RunStore,
        state: Callable[[FunctionId], FunctionState],
        settings: AutomationSettings,
        now: Callable[[], datetime.datetime],
    ) -> None:
        self._objects = objects
        self._logs = logs
        self._runs = runs
        self._state = state
        self._settings = settings
        self._now = now

    def add(self, function: FunctionId, new: Iterable[Call]) -> None:
        """Store further calls; storing one again changes nothing."""
        if self._store(self._state(function), new):
            self._objects.put(f"{_CALLED}{record.countdown(self._now())}/{function}", b"", "application/json")

    def of(self, function: FunctionId) -> list[Call]:
        """Return a function's calls, the latest first."""
        state = self._state(function)
        return self._merged(state, [*calls.loads(self._objects.get(_key(function))), *self._in_pods(state)])

    def find(self, beginning: str, *, with_data: bool) -> Run | None:
        """Return the call whose id begins so; None if there is none, or more than one."""
        digits = calls.digits_of(beginning)
        functions = set(map(_function, self._objects.keys(f"{_CALLS}{digits}/")))
        running = map(FunctionId.labelled, self._logs.pods(None))  # their first calls may not be stored yet
        found = [
            one.run(function, with_data=with_data)
            for function in functions.union(each for each in running if calls.digits_of(each) == digits)
            for one in self.of(function)
            if one.id_in(function).startswith(beginning)
        ]
        return found[0] if len(found) == 1 else None

    def page(self, query: Query, wanted: Filter) -> Page:
        """Return one page of runs and calls. A call that failed is listed by its run, if it has one."""
        looks_far = bool(wanted.text or wanted.slowest)
        recorded = self._runs.page(replace(query, limit=MAX_LIMIT) if looks_far else query)
        runs = {run.id: run for run in recorded.runs}
        for call in self._calls(query, with_data=wanted.with_data):
            run = runs.get(call.entry.run_id)
            runs[call.entry.run_id] = replace(run, data=run.data or call.data) if run else call
        places = {
            record.place(run, of_one=query.is_of_one): run for run in runs.values() if wanted.takes(run)
        }
        if wanted.slowest:
            found = sorted(places.values(), key=lambda run: -(run.entry.duration_ms or 0))
            return Page(runs=tuple(found[: query.limit]))
        # What comes after the last run that was read belongs to the next page.
        ahead = sorted(place for place in places if query.after < place < (recorded.after or _LAST))
        after = ahead[query.limit - 1] + _LAST if len(ahead) > query.limit else recorded.after
        chosen = [places[place] for place in ahead[: query.limit]]
        if query.after or recorded.after:  # the run of a failed call may be on another page
            chosen = [
                one
                for one in chosen
                if one.went_well or one.id == one.entry.run_id or not self._runs.find(one.entry.run_id)
            ]
        return Page(runs=tuple(chosen), after=after)

    def keep_report(self, function: FunctionId, report: Json) -> None:
        """Store how each call fared in a trial, in the place of the one before."""
        self._objects.put(f"{_TRIALS}{function}", json.dumps(report).encode(), "application/json")

    def report(self, function: FunctionId, trial: str, *, with_data: bool) -> list[Json]:
        """Return how each call fared in a trial; nothing if another one came since, or none was made."""
        found = json.loads(self._objects.get(f"{_TRIALS}{function}") or "{}")
        hidden = {} if with_data else {"example": None, "data": None}
        return [{**one, **hidden} for one in found["calls"]] if found.get("id") == trial else []

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver. What may not be kept any more is erased at once."""
        was, now = (keeping_of(one.deployment, self._settings) for one in (old, new))
        if was.off or (was.off, was.mask) == (now.off, now.mask):
            return
        try:
            self._store(new, ())
            if old.trial:
                self.keep_report(new.function, {})
        except PlatformError as error:  # nobody is shown it, and the bucket's lifecycle deletes it
            _LOG.warning(
                "calls are not erased", extra={"kl_function": str(new.function), "kl_error": error.message}
            )

    def _store(self, state: FunctionState, new: Iterable[Call]) -> bool:
        known = calls.loads(self._objects.get(_key(state.function)))
        kept = self._merged(state, [*known, *new])
        if kept == known:
            return False
        self._objects.put(_key(state.function), calls.dumps(kept), "application/gzip")
        return bool(kept)

    def _merged(self, state: FunctionState, found: Iterable[Call]) -> list[Call]:
        return calls.merged(found, keeping_of(state.deployment, self._settings), self._now())

    def _in_pods(self, state: FunctionState) -> Iterator[Call]:
        pods = sorted(filter(tells_calls, self._logs.pods(state.function)), key=_created, reverse=True)
        for pod in pods[:_PODS]:
            revision = revision_of(state, pod)
            reader, told = PodReader(self._logs, pod["metadata"]["name"], revision, 0), PodCalls(revision)
            with contextlib.suppress(PlatformError):  # its node may be silent
                for _ in range(_READINGS):
                    lines, more = reader.read(restarts_of(pod), _LINES)
                    told.feed(lines, reader.kept_calls)
                    if not more:
                        break
            yield from told.calls()

    def _calls(self, query: Query, *, with_data: bool) -> list[Run]:
        functions = self._called(query)
        with ThreadPoolExecutor(4, thread_name_prefix="calls") as threads:
            return [
                one.run(function, with_data=with_data)
                for function, found in zip(functions, threads.map(self.of, functions), strict=True)
                for one in found
                if query.correlation_id in ("", one.correlation_id)
            ]

    def _called(self, query: Query) -> Sequence[FunctionId]:
        if query.third_party_id and query.parser_id:
            return [FunctionId(query.third_party_id, query.parser_id)]
        found: dict[FunctionId, None] = {}
        for one in map(_function, islice(self._objects.keys(_CALLED), MAX_SCANNED)):
            if query.third_party_id in ("", one.third_party_id) and query.parser_id in ("", one.parser_id):
                found[one] = None
            if len(found) == FUNCTIONS:
                break
        return list(found)


def tells_calls(pod: Json) -> bool:
    """Whether the calls of a pod are kept: those of Jobs and of durable functions belong to their runs."""
    return job_run.RUN not in pod["metadata"]["labels"] and not is_durable(pod)


def is_durable(pod: Json) -> bool:
    """Whether a pod's function is durable, by its variables."""
    containers = pod.get("spec", {}).get("containers") or ()
    return any(plain_values(each).get("DURABLE") == "true" for each in containers)


def _key(function: FunctionId) -> str:
    return f"{_CALLS}{calls.digits_of(function)}/{function}"


def _function(key: str) -> FunctionId:
    return FunctionId(*key.split("/")[-2:])


def _created(pod: Json) -> str:
    return str(pod["metadata"]["creationTimestamp"])


def _searched(text: str) -> str:
    return text.casefold().replace('": ', '":').replace(', "', ',"')
