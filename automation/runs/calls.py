"""The last calls of a function, as its pods' logs tell of them, kept and listed with its runs.

Each call ends with a line that has its ids, its time and how it went. Runtimes hand over a sample of the
calls with event and answer, too: `runtimes/python/wrapper/kept_calls.py`. Functions can write any line, so
nothing in one is relied on.
"""

import base64
import contextlib
import datetime
import gzip
import io
import json
import logging
import zlib
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any, Final

from automation import untrusted_json
from automation.errors import PlatformError
from automation.events.model import Event, FunctionId
from automation.functions.program import keeping_of
from automation.functions.state import FunctionState
from automation.functions.verdicts import summarize
from automation.logs.lines import HANDLED, NOT_HANDLED, PodLine, last_of_call, moment_of, request_of
from automation.logs.sources import PodLogs, PodReader, restarts_of, revision_of
from automation.ports import Objects
from automation.runs import record
from automation.runs.list import MAX_LIMIT, MAX_SCANNED, Page, Query, RunStore
from automation.runs.record import FAILED, SUCCEEDED, Cause, Entry, Run, milliseconds, run_id
from automation.runs.redaction import find_masked, redact_run
from automation.settings import AutomationSettings
from components import naming
from components.manifests import job_run
from components.manifests.containers import plain_values
from components.manifests.kept_calls import Keeping
from state_storage.system import REAL, System

MOST: Final = 500
"""Calls that are kept of a function with their data, and as many without."""
MOST_BYTES: Final = 1024 * 1024
"""What they take in the bucket."""
OLDEST: Final = datetime.timedelta(days=7)

_GOES_ON: Final = "…"
"""Ends the lines of a sample that a further one belongs to."""
_WAITING_CHARACTERS: Final = 2 * 1024 * 1024
_UNPACKED_BYTES: Final = 16 * 1024 * 1024
"""Limits for the samples of one pod, until they are stored."""
_SAME_CALL_MS: Final = 1000
_TEXT_CHARACTERS: Final = 2000
_SAMPLE: Final[Mapping[str, Any]] = {
    "headers": dict,
    "body": str | dict,
    "answer": str,
    "requests": list,
    "odd": bool,
}
_FUNCTION_DIGITS: Final = 3

Json = Mapping[str, Any]


@dataclass(frozen=True, kw_only=True)
class Call:
    """The last call with one event."""

    at: int
    """Its end, in milliseconds since 1970."""
    ms: float
    event: Cause
    revision: int | None = None
    code: str = ""
    """Error class; empty: it went well."""
    message: str = ""
    correlation_id: str = ""
    sample: Json | None = None
    """`headers` and `body` of its request, `answer`, `requests`, `odd`, and the `mask` that they have had."""

    def within(self, keeping: Keeping) -> "Call":
        """Return it without what has to be masked by now, and was not in its time."""
        if self.sample is None or set(keeping.mask) <= set(self.sample["mask"]):
            return self
        return replace(self, sample=None, event=replace(self.event, subject=""))

    def run(self, function: FunctionId, *, with_data: bool) -> Run:
        """Return it as lists have it."""
        at = datetime.datetime.fromtimestamp(self.at / 1000, datetime.UTC)
        sample = self.sample if self.sample and with_data else {}
        entry = Entry(
            kind=FAILED if self.code else SUCCEEDED,
            function=function,
            event=self.event,
            at=at,
            revision=self.revision,
            duration_ms=self.ms,
            code=self.code,
            message=self.message,
            correlation_id=self.correlation_id,
            result=sample.get("answer", ""),
        )
        return Run(
            id=self.id_in(function),
            function=function,
            state=entry.kind,
            entry=entry,
            began_at=at - datetime.timedelta(milliseconds=self.ms),
            ended_at=at,
            attempts=1,
            more=0,
            history=(entry,),
            data=_data(sample),
            withholds_data=self.sample is not None and not with_data,
        )

    def id_in(self, function: FunctionId) -> str:
        """Return its id. That begins with the function's digits, by which it is found without an index."""
        return digits_of(function) + run_id(function, self.event.source, self.event.id)[_FUNCTION_DIGITS:]


def digits_of(function: FunctionId | str) -> str:
    """Return how the ids of a function's calls begin; of an id, that beginning."""
    return (function if isinstance(function, str) else naming.digest(str(function)))[:_FUNCTION_DIGITS]


class PodCalls:
    """What one pod has told of its calls. Only the last ones are ever parsed: a call costs nothing here."""

    def __init__(self, revision: int | None) -> None:
        self._revision = revision
        self._lines: deque[PodLine] = deque(maxlen=MOST)
        self._samples: deque[str] = deque()
        self._begun = io.StringIO()
        self._characters = 0

    def __bool__(self) -> bool:
        return bool(self._lines or self._samples)

    def feed(self, lines: Iterable[PodLine], samples: Iterable[str]) -> None:
        """Take further lines, and what `PodReader.kept_calls` had beside them."""
        self._lines += (line for line in lines if HANDLED in line.text or NOT_HANDLED in line.text)
        for piece in samples:
            self._begun.write(piece.removesuffix(_GOES_ON)[: _WAITING_CHARACTERS - self._begun.tell()])
            if not piece.endswith(_GOES_ON):
                self._samples.append(self._begun.getvalue())
                self._begun, self._characters = io.StringIO(), self._characters + self._begun.tell()
            while self._characters > _WAITING_CHARACTERS:
                self._characters -= len(self._samples.popleft())

    def calls(self) -> list[Call]:
        """Return the calls so far."""
        found, left = [call for line in self._lines for call in _of_line(line)], _UNPACKED_BYTES
        for packed in reversed(self._samples):
            with contextlib.suppress(ValueError, KeyError, TypeError, zlib.error):
                text = zlib.decompressobj().decompress(base64.b64decode(packed), max(1, left))
                left -= len(text)
                batch = untrusted_json.loads(text)
                found += (call for one in batch["calls"] for call in _of_sample(one, batch, self._revision))
        return found

    def clear(self) -> None:
        """Forget them."""
        self._lines.clear()
        self._samples.clear()
        self._characters = 0


def merged(calls: Iterable[Call], keeping: Keeping, now: datetime.datetime) -> list[Call]:
    """Return what is kept of calls, the latest first. The last call with an event stands for all with it."""
    by_event: dict[tuple[str, str], Call] = {}
    oldest, latest = milliseconds(now - OLDEST), milliseconds(now + datetime.timedelta(hours=1))
    for call in sorted((one for one in calls if oldest < one.at < latest), key=lambda one: one.at):
        known = by_event.get(key := (call.event.source, call.event.id), call)
        if call.at - known.at < _SAME_CALL_MS and call.code == known.code:  # its line, and its sample
            event = call.event if call.sample else known.event
            ids = call.correlation_id or known.correlation_id
            call = replace(call, event=event, sample=call.sample or known.sample, correlation_id=ids)
        by_event[key] = call
    found = sorted((one.within(keeping) for one in by_event.values()), key=lambda one: -one.at)
    kept = [*odd_first(found, MOST), *[one for one in found if not one.sample][:MOST]]
    return [] if keeping.off else sorted(kept, key=lambda one: -one.at)


def odd_first(calls: Sequence[Call], most: int) -> list[Call]:
    """Return the first calls with a sample; up to a quarter of the places go to odd ones first."""
    sampled = [one for one in calls if one.sample]
    odd = [at for at, one in enumerate(sampled) if one.code or (one.sample or {}).get("odd")][: most // 4]
    return [sampled[at] for at in sorted([*dict.fromkeys((*odd, *range(len(sampled))))][:most])]


def dumps(calls: Sequence[Call]) -> bytes:
    """Return the first calls that fit into MOST_BYTES, as they are stored."""
    while True:
        told = [vars(one) | {"event": vars(one.event)} for one in calls]
        if len(packed := gzip.compress(json.dumps(told).encode(), 6, mtime=0)) <= MOST_BYTES:
            return packed
        calls = calls[: len(calls) * 3 // 4]


def loads(packed: bytes | None) -> list[Call]:
    """Return stored calls; fields of later versions are ignored."""
    found = json.loads(gzip.decompress(packed)) if packed else []
    known = (
        {name: value for name, value in one.items() if name in Call.__dataclass_fields__} for one in found
    )
    return [Call(**one | {"event": Cause.of(one["event"])}) for one in known]


def _of_line(line: PodLine) -> Iterator[Call]:
    if record := last_of_call(line):
        request = request_of(record)
        subject = request and f"{request} {record['http'].get('status')}"
        yield Call(
            at=milliseconds(moment_of(line, record)),
            ms=float((record.get("invocation") or {}).get("duration_ms") or 0),
            event=Cause.of({"subject": subject, **record["cloudevent"]}),
            revision=line.revision,
            code=_text(record.get("error_code", "")),
            message=_text(record.get("error", "")),
            correlation_id=_text(record.get("correlation_id", "")),
        )


def _of_sample(one: Json, told: Json, revision: int | None) -> Iterator[Call]:
    with contextlib.suppress(ValueError, KeyError, TypeError, AttributeError, OverflowError):
        sample = {name: one[name] for name, kind in _SAMPLE.items() if isinstance(one.get(name), kind)}
        untrusted_json.loads(sample.get("answer", "null"))
        error = one.get("error", {})
        yield Call(
            at=int(one["at"]),
            ms=min(max(0.0, float(one["ms"])), OLDEST.total_seconds() * 1000),
            event=Cause.of({**one["event"], "subject": one["subject"]}),
            revision=revision,
            code=_text(error.get("code", "")),
            message=_text(error.get("message", "")),
            sample={"headers": {}, **sample, "mask": list(map(str, told["mask"]))},
        )


def _text(value: object) -> str:
    return str(value)[:_TEXT_CHARACTERS]


def _data(sample: Json) -> str:
    """Return what the handler got, as JSON text: an event's data, or a call's payload."""
    body, headers = sample.get("body"), dict(sample.get("headers", {}))
    if body is None:
        return ""
    try:
        data, kind = untrusted_json.loads(body if isinstance(body, str) else ""), headers.get("ce-type")
    except ValueError:
        return json.dumps(body)
    if isinstance(data, dict) and "cloudevents" in str(headers.get("content-type")):
        kind, data = data.get("type"), data.get("data", data.get("data_base64"))
    if isinstance(data, dict) and ".invoke." in str(kind):
        data = data.get("payload", data)
    return json.dumps(data, ensure_ascii=False)


# Keeps the last calls of each function, and lists them together with its runs.
#
#     runs/calls/{digits}/{third party}/{parser}     the calls, whose ids begin with the digits
#     runs/called/{time}/{third party}/{parser}      empty: which functions were called last
#     runs/trials/{third party}/{parser}             how each call fared in the latest trial
#
# Only the replica that collects logs adds calls, every few minutes. So readers look at the pods, too.

FUNCTIONS: Final = 20
"""A list of all functions has the calls of so many: those that were called last."""
_PODS: Final = 5
_LINES: Final = 2 * MOST
_READINGS: Final = 8
"""What a reader looks at of a function's pods."""
_CALLS, _CALLED, _TRIALS = "runs/calls/", "runs/called/", "runs/trials/"
_LAST: Final = "~"
"""Comes after all else in a key."""
_LOG: Final = logging.getLogger(__name__)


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
        system: System = REAL,
    ) -> None:
        self._system = system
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
        return self._merged(state, [*loads(self._objects.get(_key(function))), *self._in_pods(state)])

    def find(self, beginning: str, *, with_data: bool) -> Run | None:
        """Return the call whose id begins so; None if there is none, or more than one."""
        digits = digits_of(beginning)
        functions = set(map(_function, self._objects.keys(f"{_CALLS}{digits}/")))
        running = map(FunctionId.labelled, self._logs.pods(None))  # their first calls may not be stored yet
        found = [
            one.run(function, with_data=with_data)
            for function in functions.union(each for each in running if digits_of(each) == digits)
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
        searched = (run.function for run in runs.values() if wanted.text and not wanted.with_data)
        masked = find_masked(searched, self._state, self._settings, self._system)
        places = {
            record.place(run, of_one=query.is_of_one): run
            for run in runs.values()
            if wanted.takes(redact_run(run) if run.function in masked else run)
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
        calls: list[Json] = found["calls"] if found.get("id") == trial else []
        if with_data:
            return calls
        return [
            {**one, "what": summarize(one["kind"], one["what"]), "example": None, "data": None}
            for one in calls
        ]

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
                "failed to delete invocation history",
                extra={"kl_function": str(new.function), "kl_error": error.message},
            )

    def _store(self, state: FunctionState, new: Iterable[Call]) -> bool:
        known = loads(self._objects.get(_key(state.function)))
        kept = self._merged(state, [*known, *new])
        if kept == known:
            return False
        self._objects.put(_key(state.function), dumps(kept), "application/gzip")
        return bool(kept)

    def _merged(self, state: FunctionState, found: Iterable[Call]) -> list[Call]:
        return merged(found, keeping_of(state.deployment, self._settings), self._now())

    def _list_safely(self, function: FunctionId) -> list[Call]:
        """Return a function's calls for a shared list; none if its own data cannot be read."""
        try:
            return self.of(function)
        except PlatformError:
            raise
        except Exception:
            _LOG.exception(
                "failed to list the invocations of a function", extra={"kl_function": str(function)}
            )
            return []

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
        with self._system.executor(4, "calls") as threads:
            return [
                one.run(function, with_data=with_data)
                for function, found in zip(functions, threads.map(self._list_safely, functions), strict=True)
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
    return f"{_CALLS}{digits_of(function)}/{function}"


def _function(key: str) -> FunctionId:
    return FunctionId(*key.split("/")[-2:])


def _created(pod: Json) -> str:
    return str(pod["metadata"]["creationTimestamp"])


def _searched(text: str) -> str:
    return text.casefold().replace('": ', '":').replace(', "', ',"')
