"""The record of a run: entries that are only added, and the run that they add up to. Pure.

    runs/entries/{run}/{time}-{kind}-{pod}.json                             an entry
    runs/entries/{run}/event                                                the event, as it came
    runs/functions/{third party}/{parser}/{time}/{run}/{calls}              empty: for a function's list
    runs/latest/{time}/{third party}/{parser}/{run}/{calls}                 empty: for all functions' list
    runs/correlated/{correlation id's hash}/{time}/…                        empty: to find it by that id

Those of durable runs begin with `durable/` instead of `runs/`, and are in the bucket of functions' stacks:
they may wait for months.

A run belongs to a function and an event, which its id is made of: all tries of an event are one run, and
whoever writes an entry twice changes nothing. In the lists the time counts down, because buckets list keys in
ascending order; `calls` is the number of failed calls that the key stands for. It has a leading zero if the
entry is a retry, which earlier releases read as the same number.
"""

import datetime
import hashlib
import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Final, NamedTuple, Self

from automation import untrusted_json
from automation.events import model
from automation.events.model import FunctionId
from automation.logs import lines
from components.manifests.broker import RETRIES, RETRY_SECONDS
from components.naming import DURABLE_RUNS

# Finds a function's own lines in the stack traces of Python, JavaScript and Go.

MAX_FRAMES: Final = 20

CODE: Final = "/app/code/"
"""Folder of the function's code in its image."""

# Stack traces contain error texts, which callers can choose. Every pattern takes linear time, and line
# numbers have few digits.
_PYTHON: Final = re.compile(
    r'^[ \t]*+File "(?P<file>[^"\n]++)", line (?P<line>\d{1,9}), in (?P<function>.+)$', re.M
)
_NODEJS: Final = re.compile(
    r"^[ \t]*+at (?:async )?(?:(?P<function>[^\n(]+) \()?"
    r"(?:file://)?(?P<file>/[^\n()]+?):(?P<line>\d{1,9}):\d{1,9}\)?$",
    re.M,
)
_GO: Final = re.compile(r"^(?P<function>\S+)\([^\n(]*\)\n\t(?P<file>\S+):(?P<line>\d{1,9})\b", re.M)
_GO_MODULE: Final = re.compile(r"^\t(\S{1,300})/knative_lambda/", re.M)
"""Stacks of Go name files by their modules. The runtime is a package of the function's own."""


class Frame(NamedTuple):
    """A place in the function's own code."""

    file: str
    """Path in the project."""
    line: int
    function: str


def own_frames(stack: str) -> tuple[Frame, ...]:
    """Return the frames in the function's own files, the innermost last."""
    if module := _GO_MODULE.search(stack):
        found = _frames(_GO, stack, f"{module[1]}/")
        found = [frame for frame in found if not frame.file.startswith("knative_lambda/")]
    else:
        found = _frames(_PYTHON, stack, CODE)
        if found:
            return tuple(found[-MAX_FRAMES:])
        found = _frames(_NODEJS, stack, CODE)
    return tuple(reversed(found[:MAX_FRAMES]))


def _frames(pattern: re.Pattern[str], stack: str, root: str) -> list[Frame]:
    """Return the frames in files below a folder, which may itself be anywhere, but for installed packages."""
    found = []
    for match in pattern.finditer(stack):
        _, below, file = match["file"].rpartition(root)
        if below and "node_modules/" not in file:
            found.append(Frame(file, int(match["line"]), (match["function"] or "").rpartition("/")[2]))
    return found


ROOTS: Final = ("runs/", DURABLE_RUNS)
ENTRIES: Final = "entries/"
OF_FUNCTIONS: Final = "functions/"
LATEST: Final = "latest/"

FAILED: Final = "failed"
"""Kind of the entry of a failed call, as its pod's log tells."""
ANSWERED: Final = "answered"
"""Kind of the entry of a failed call whose sender waited, as the service learnt of it."""
SENT_AGAIN: Final = "sent-again"
SUCCEEDED: Final = "succeeded"
ASKED: Final = "asked"
"""Kind of the entry of an event that asks for a run as a Job."""
BEGUN: Final = "begun"
"""Kind of the entry of a Job whose turn has come; each try has one."""
CANCELLED: Final = "cancelled"
MOVED: Final = "moved"
"""Kind of the entry of a durable run that goes on with another revision."""

WAITING: Final = "waiting"
RUNNING: Final = "running"
STATES: Final = (FAILED, SENT_AGAIN, SUCCEEDED, WAITING, RUNNING, CANCELLED)
CALL: Final = "call"
JOB: Final = "job"
DURABLE: Final = "durable"
_STATE_OF_JOB: Final = {
    ASKED: WAITING,
    BEGUN: RUNNING,
    MOVED: RUNNING,
    ANSWERED: FAILED,
    SUCCEEDED: SUCCEEDED,
    CANCELLED: CANCELLED,
}
_ORDER: Final = tuple(_STATE_OF_JOB)
_FINAL: Final = ("RUNTIME_ERROR", "VALIDATION_ERROR")
"""Error classes with which an event is not delivered again."""
_DIRECT: Final = "io.knative.lambda.invoke.sync"
"""Type of calls whose sender waits for the answer."""
_LATE: Final = datetime.timedelta(seconds=15)
_NOT_FAILED: Final = -1
_PREVIEW_CHARACTERS: Final = 120

_LATEST: Final = 10**13
"""Time from which the keys count down, in milliseconds since 1970: the year 2286."""


@dataclass(frozen=True, kw_only=True)
class Cause:
    """The event of a run."""

    id: str
    source: str
    type: str
    subject: str = ""

    @classmethod
    def of(cls, event: Mapping[str, Any]) -> Self:
        """Read an event's attributes, whatever a log has in their place."""
        return cls(**{name: str(event.get(name) or "") for name in cls.__dataclass_fields__})


@dataclass(frozen=True, kw_only=True)
class Entry:
    """What happened at one moment. Fields that do not belong to its kind are empty."""

    kind: str
    function: FunctionId
    event: Cause
    at: datetime.datetime
    pod: str = ""
    revision: int | None = None
    """Number of the deployment; None: not known."""
    duration_ms: float | None = None
    code: str = ""
    """Error class, such as RUNTIME_ERROR."""
    message: str = ""
    stack: str = ""
    lines: tuple[tuple[int, str], ...] = ()
    """Log lines of the call: time in nanoseconds since 1970, and text."""
    more: int = 0
    """Further calls that failed in the same seconds and have no record, most of them in the same way."""
    correlation_id: str = ""
    trace_id: str = ""
    by: str = ""
    """Name of the sender; empty: not known."""
    result: str = ""
    """What a Job's handler returned, as JSON text."""
    cost_usd: float = 0.0
    """Price of a Job's resources for its time."""
    is_durable: bool = False
    """Whether it belongs to a run of a durable function; not so for what its pods' logs tell."""
    is_repetition: bool = False
    """Whether a call with its event is known to have failed before: then it counts in nobody's `more`."""
    is_attempt: bool = False
    """Whether the run goes on after this failed call: that of a durable function, whose end has an entry."""

    @property
    def run_id(self) -> str:
        """Id of the run that it belongs to."""
        return run_id(self.function, self.event.source, self.event.id)

    @property
    def key(self) -> str:
        """Key of the entry."""
        name = f"{milliseconds(self.at):013d}-{self.kind}-{self.pod or 'service'}.json"
        return f"{self.root}{folder(self.run_id)}{name}"

    @property
    def root(self) -> str:
        """Beginning of its keys, one of ROOTS."""
        return ROOTS[self.is_durable]

    @property
    def index_keys(self) -> tuple[str, ...]:
        """Keys in the lists of the function, of all and of its correlation id, which failed calls have."""
        listed = self.kind in (FAILED, ANSWERED, ASKED) or (self.is_durable and self.kind == BEGUN)
        if self.is_attempt or not listed:
            return ()
        down = countdown(self.at)
        function = f"{self.function.third_party_id}/{self.function.parser_id}"
        failed = f"0{1 + self.more}" if self.is_repetition else 1 + self.more
        calls = {FAILED: failed, ASKED: _NOT_FAILED, BEGUN: _NOT_FAILED}.get(self.kind, 0)
        folders = [LATEST, *([model.correlated_folder(self.correlation_id)] if self.correlation_id else [])]
        return (
            f"{self.root}{OF_FUNCTIONS}{function}/{down}/{self.run_id}/{calls}",
            *(f"{self.root}{each}{down}/{function}/{self.run_id}/{calls}" for each in folders),
        )

    def dumps(self) -> bytes:
        """Return the entry as JSON."""
        function = [self.function.third_party_id, self.function.parser_id]
        values = vars(self) | {"function": function, "event": vars(self.event)}
        told = {name: value for name, value in values.items() if value not in ("", None, (), 0)}
        return json.dumps(told | {"at": self.at.isoformat()}, ensure_ascii=False).encode("utf-8", "replace")

    @classmethod
    def loads(cls, text: bytes) -> Self:
        """Read an entry; fields of later versions are ignored."""
        found: dict[str, Any] = json.loads(text)
        known = {name: value for name, value in found.items() if name in cls.__dataclass_fields__}
        return cls(
            **known
            | {
                "function": FunctionId(*found["function"]),
                "event": Cause.of(found["event"]),
                "at": datetime.datetime.fromisoformat(found["at"]),
                "lines": tuple((at, text) for at, text in found.get("lines", ())),
            }
        )


class Listed(NamedTuple):
    """A run in a list, by one of its entries."""

    at_ms: int
    """Time of the entry in milliseconds since 1970."""
    function: FunctionId
    run_id: str
    calls: int
    """Number of failed calls that the entry stands for; below 0: it tells of no failure."""
    key: str
    """Its key without the root."""

    @property
    def is_repetition(self) -> bool:
        """Whether the entry is a failed retry of an event."""
        return self.calls > 0 and self.key.rpartition("/")[2].startswith("0")

    @classmethod
    def of(cls, key: str) -> Self:
        """Read a key of any list, without its root."""
        if key.startswith(OF_FUNCTIONS):
            third_party, parser, down, run, calls = key.removeprefix(OF_FUNCTIONS).split("/")
        else:
            down, third_party, parser, run, calls = key.split("/")[-5:]
        return cls(_LATEST - int(down), FunctionId(third_party, parser), run, int(calls), key)


@dataclass(frozen=True, kw_only=True)
class Run:
    """One event of one function, and what became of it."""

    id: str
    function: FunctionId
    state: str
    """One of STATES."""
    kind: str = CALL
    """CALL, JOB for a call in a Job of its own, or DURABLE."""
    entry: Entry
    """The last failed call, else what is known of the run."""
    began_at: datetime.datetime
    ended_at: datetime.datetime
    attempts: int
    more: int
    has_event: bool = False
    """Whether its event is kept with it."""
    history: tuple[Entry, ...] = field(default=())
    """All entries, the oldest first."""
    next_try_at: datetime.datetime | None = None
    """When the Broker delivers its event again, by itself; None: it does not."""
    data: str = ""
    """What the handler got, as JSON text, if the call is kept with that."""
    withholds_data: bool = False
    """Whether it may have data that the reader may not see."""
    known_frames: tuple[Frame, ...] | None = None
    """Frames of a stack trace that was removed."""

    @cached_property
    def frames(self) -> tuple[Frame, ...]:
        """Where in the function's own code it failed, the innermost frame last."""
        return own_frames(self.entry.stack) if self.known_frames is None else self.known_frames

    @property
    def is_redacted(self) -> bool:
        """Whether its event, result and error text were removed: see `automation.runs.redaction`."""
        return self.known_frames is not None

    @property
    def first_revision(self) -> int | None:
        """The earliest revision in which it failed; None: not known."""
        return min(
            (one.revision for one in self.history if one.kind == FAILED and one.revision), default=None
        )

    @property
    def listed_at(self) -> datetime.datetime:
        """Time of its first key in the lists."""
        return max((entry.at for entry in self.history if entry.index_keys), default=self.ended_at)

    @property
    def went_well(self) -> bool:
        """Whether it is a call that has not failed, as far as is kept."""
        return self.kind == CALL and [one.kind for one in self.history] == [SUCCEEDED]

    @property
    def title(self) -> str:
        """Name for people: the event's subject, else its type."""
        return self.entry.event.subject or self.entry.event.type

    def as_json(self, *, whole: bool = False) -> dict[str, Any]:
        """Return it as JSON; with `whole` also stack, log lines and history."""
        last = self.entry
        frames = [frame._asdict() for frame in self.frames]
        error: dict[str, Any] = {"code": last.code, "message": last.message, "frames": frames}
        found: dict[str, Any] = {
            "id": self.id,
            "third_party_id": self.function.third_party_id,
            "parser_id": self.function.parser_id,
            "kind": self.kind,
            "state": self.state,
            "title": self.title,
            "revision": last.revision,
            "first_revision": self.first_revision,
            "attempts": self.attempts,
            "more": self.more,
            "began_at": self.began_at.isoformat(),
            "ended_at": self.ended_at.isoformat(),
            "next_try_at": self.next_try_at.isoformat() if self.next_try_at else None,
            "duration_ms": last.duration_ms,
            "event": vars(last.event) | {"subject": last.event.subject or None},
            "has_data": self.has_event,
            "data_preview": self.data[:_PREVIEW_CHARACTERS] or None,
            "data_withheld": self.withholds_data,
            "error": error,
            "correlation_id": last.correlation_id or None,
            "trace_id": last.trace_id or None,
            "waits_for": [],  # of durable runs, whose journals know it
            "cost_usd": sum(one.cost_usd for one in self.history) or None,
        }
        if whole:
            error["stack"] = last.stack
            result = next((one.result for one in reversed(self.history) if one.result), "")
            found["result"] = untrusted_json.loads_or_text(result) if result else None
            found["lines"] = [_line(at, text) for at, text in last.lines]
            found["history"] = [
                {"at": one.at.isoformat(), "what": one.kind, "revision": one.revision, "by": one.by or None}
                for one in self.history
            ]
        return found


def run_id(function: FunctionId, source: str, event_id: str) -> str:
    """Return the id of the run of a function for an event."""
    named = "\n".join((function.third_party_id, function.parser_id, source, event_id))
    return hashlib.sha256(named.encode("utf-8", "surrogatepass")).hexdigest()[:16]


def countdown(moment: datetime.datetime) -> str:
    """Return a time as the keys of lists have it."""
    return f"{max(0, _LATEST - milliseconds(moment)):014d}"


def place(run: Run, *, of_one: bool) -> str:
    """Return how a run's key begins in the list of its function, or in one of several."""
    return "/".join((countdown(run.listed_at), *([] if of_one else [str(run.function)]), run.id))


def folder(run: str) -> str:
    """Return the folder of a run's entries, without its root."""
    return f"{ENTRIES}{run}/"


def event_key(run: str) -> str:
    """Return the key of a run's event."""
    return f"{ROOTS[0]}{folder(run)}event"


def fold(
    entries: Iterable[Entry], now: datetime.datetime | None = None, *, has_event: bool = False
) -> Run | None:
    """Return the run that entries add up to; None if no call of it has failed."""
    history = sorted(entries, key=lambda entry: (entry.at, entry.kind))
    if any(entry.kind == ASKED for entry in history):
        return _job(history)
    if any(entry.is_durable for entry in history):
        return _durable(history)
    failed = [entry for entry in history if entry.kind == FAILED]
    # The service learns of a failure before the pod's log is read, and of some that no log tells.
    tries = failed or [entry for entry in history if entry.kind == ANSWERED]
    if not tries:
        return None
    last = tries[-1]
    if not last.event.subject and (named := [entry for entry in history if entry.event.subject]):
        last = replace(last, event=named[-1].event)
    began = min(entry.at - datetime.timedelta(milliseconds=entry.duration_ms or 0) for entry in tries)
    after = {entry.kind for entry in history if entry.at > last.at}
    return Run(
        id=last.run_id,
        function=last.function,
        state=next((state for state in (SUCCEEDED, SENT_AGAIN) if state in after), FAILED),
        entry=last,
        began_at=began,
        ended_at=history[-1].at if SUCCEEDED in after else last.at,
        attempts=len(tries),
        more=sum(entry.more for entry in tries),
        has_event=has_event,
        history=tuple(history),
        next_try_at=None if has_event or now is None else _next_try(history, now),
    )


def _next_try(history: list[Entry], now: datetime.datetime) -> datetime.datetime | None:
    """Return when the Broker delivers an event again whose last call failed; None: it does not."""
    again = max((entry.at for entry in history if entry.kind == SENT_AGAIN), default=history[0].at)
    failed, last = [entry for entry in history if entry.kind == FAILED and entry.at >= again], history[-1]
    is_final = last.code in ("", *_FINAL) or last.event.type == _DIRECT or len(failed) > RETRIES
    if last.kind != FAILED or is_final:
        return None
    at = last.at + datetime.timedelta(seconds=RETRY_SECONDS * 2 ** (len(failed) - 1))
    # The next call takes as long as this one, and its log a moment to be read.
    took = datetime.timedelta(milliseconds=last.duration_ms or 0)
    return at if now < at + 2 * took + _LATE else None


def _job(history: list[Entry]) -> Run:
    """Return a run in a Job. What its log tells of a failed try ends it no more than the try before."""
    asked = next(entry for entry in history if entry.kind == ASKED)
    begun = {entry.pod: entry.at for entry in history if entry.kind == BEGUN}

    def order(entry: Entry) -> tuple[datetime.datetime, int]:
        # The cluster tells a Job's end by a clock of its own, in whole seconds.
        return max(entry.at, begun.get(entry.pod, entry.at)), _ORDER.index(entry.kind)

    moments = sorted((entry for entry in history if entry.kind in _STATE_OF_JOB), key=order)
    state, last = _STATE_OF_JOB[moments[-1].kind], moments[-1]
    if state == FAILED and (told := [entry for entry in history if entry.kind == FAILED]):
        # The log has the stack and the lines, the Job's end the last word on why.
        last = replace(told[-1], message=last.message or told[-1].message, code=last.code or told[-1].code)
    return Run(
        id=asked.run_id,
        function=asked.function,
        state=state,
        kind=JOB,
        entry=replace(last, event=asked.event, revision=last.revision or asked.revision),
        began_at=next((entry.at for entry in history if entry.kind == BEGUN), asked.at),
        ended_at=order(moments[-1])[0],
        attempts=sum(entry.kind == BEGUN for entry in history),
        more=0,
        has_event=True,
        history=tuple(history),
    )


def _durable(history: list[Entry]) -> Run:
    """Return a durable run. Calls of its handler may fail, as their logs tell, and the run goes on."""
    own = [entry for entry in history if entry.is_durable]
    begun, last = own[0], own[-1]
    state = _STATE_OF_JOB[last.kind]
    if state == FAILED and (told := [entry for entry in history if entry.kind == FAILED]):
        last = replace(told[-1], message=last.message, code=last.code)
    took = None if last is begun else (own[-1].at - begun.at).total_seconds() * 1000
    return Run(
        id=begun.run_id,
        function=begun.function,
        state=state,
        kind=DURABLE,
        entry=replace(last, event=begun.event, revision=own[-1].revision, duration_ms=took),
        began_at=begun.at,
        ended_at=own[-1].at,
        attempts=1,
        more=0,
        has_event=True,
        history=tuple(own),
    )


def _line(at: int, text: str) -> Mapping[str, Any]:
    """Return a log line as JSON; the runtimes' own lines are JSON with level and message."""
    message, moment = lines.read(text), datetime.datetime.fromtimestamp(at / 10**9, datetime.UTC)
    return {"time": moment.isoformat(), "level": message.level, "text": message.text}


def milliseconds(moment: datetime.datetime) -> int:
    """Return a time in milliseconds since 1970."""
    return int(moment.timestamp() * 1000)
