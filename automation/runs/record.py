"""The record of a run: append-only entries, and the run that they fold into. Pure.

    runs/entries/{run}/{time}-{kind}-{pod}.json              an entry
    runs/entries/{run}/retry.json                            the entry of the last retry, as its claim
    runs/entries/{run}/event                                 the original event
    runs/functions/{tenant}/{parser}/{time}/{run}/{calls}    empty; index by function
    runs/latest/{time}/{tenant}/{parser}/{run}/{calls}       empty; index of all functions
    runs/tenants/{tenant without stage}/{time}/…             empty; the same index for one tenant
    runs/correlated/{hash of correlation ID}/{time}/…        empty; index by correlation ID

The keys of durable runs start with `durable/` instead of `runs/`. They are in the bucket of the function
stacks, because durable runs can wait for months.

A run's ID is derived from its function and its event. So all attempts for an event are one run, and writing
an entry is idempotent. Index keys use a reverse timestamp, because buckets list keys in ascending order.
`calls` is the number of failed invocations that the key represents. It has a leading zero if the entry is a
retry, which earlier releases read as the same number.
"""

import datetime
import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Final, NamedTuple, Self

from automation.api_types.runs import LogLineJson, RunDetailsJson, RunEventJson, RunExtrasJson, RunJson
from automation.concurrency.listings import MAX_TIMESTAMP_MS, Bucket, TenantKeys, TimeIndex, reverse_timestamp
from automation.events import model, untrusted_json
from automation.events.model import FunctionId
from automation.logs import lines
from automation.logs.invocation_lines import is_uncertain
from automation.runs.stack_frames import Frame, user_frames
from automation.runs.starts import Start
from components.manifests.broker import RETRIES, RETRY_SECONDS
from components.naming import DURABLE_RUNS

ROOTS: Final = ("runs/", DURABLE_RUNS)
ENTRIES: Final = "entries/"
BY_FUNCTION: Final = "functions/"
LATEST: Final = "latest/"
INDEXES: Final = {root: TimeIndex(root + LATEST, f"{root}tenants/") for root in ROOTS}
TENANT_KEYS: Final = tuple(
    keys
    for root, index in INDEXES.items()
    for keys in (TenantKeys(root + model.CORRELATED, -4), TenantKeys(root + BY_FUNCTION), *index.tenant_keys)
)
EVICTABLE: Final = (
    *(keys.prefix for keys in TENANT_KEYS if keys.prefix.startswith(ROOTS[0])),
    ROOTS[0] + ENTRIES,
)
"""The prefixes of the runs that are not durable, after those of their indexes."""
MAX_ENTRIES: Final = 100
"""Maximum number of entries read for one run. The latest are read."""

FAILED: Final = "failed"
"""Entry kind: a failed invocation, as reported by its pod."""
FAILURE_RESPONSE: Final = "answered"
"""Entry kind: a failed synchronous invocation, as observed by the control plane."""
RESENT: Final = "sent-again"
SUCCEEDED: Final = "succeeded"
REQUESTED: Final = "asked"
"""Entry kind: an event requested a run as a Job."""
STARTED: Final = "begun"
"""Entry kind: a Job started. Each attempt has one."""
CANCELLED: Final = "cancelled"
"""Entry kind: a Job or durable run was stopped, or a failed invocation was dismissed."""
MOVED: Final = "moved"
"""Entry kind: a durable run continues on another revision."""

WAITING: Final = "waiting"
RUNNING: Final = "running"
STATES: Final = (FAILED, RESENT, SUCCEEDED, WAITING, RUNNING, CANCELLED)
HELD: Final = "held"
"""The state of an event that is stored until its function may run. Only an event's status has it."""
CALL: Final = "call"
JOB: Final = "job"
DURABLE: Final = "durable"
_STATE_BY_ENTRY_KIND: Final = {
    REQUESTED: WAITING,
    STARTED: RUNNING,
    MOVED: RUNNING,
    FAILURE_RESPONSE: FAILED,
    SUCCEEDED: SUCCEEDED,
    CANCELLED: CANCELLED,
}
_ENTRY_KIND_ORDER: Final = tuple(_STATE_BY_ENTRY_KIND)
_NON_RETRYABLE_ERRORS: Final = ("RUNTIME_ERROR", "VALIDATION_ERROR")
"""Error classes for which an event is not redelivered."""
_SYNC_EVENT_TYPE: Final = "io.knative.lambda.invoke.sync"
"""Event type of synchronous invocations."""
_LOG_DELAY: Final = datetime.timedelta(seconds=15)
_NOT_FAILED: Final = -1
_RERUN: Final = "#kn-rerun-"
_PREVIEW_CHARACTERS: Final = 120
_MAX_ATTRIBUTE_CHARACTERS: Final = 16 * 1024


@dataclass(frozen=True, kw_only=True)
class TriggeringEvent:
    """The event of a run."""

    id: str
    source: str
    type: str
    subject: str = ""

    @classmethod
    def of(cls, event: Mapping[str, Any]) -> Self:
        """Read an event's attributes from a pod's report, whatever their types and lengths."""
        names = cls.__dataclass_fields__
        return cls(**{name: str(event.get(name) or "")[:_MAX_ATTRIBUTE_CHARACTERS] for name in names})

    @property
    def sent_source(self) -> str:
        """The source that the sender set. See `rerun_source`."""
        return self.source.partition(_RERUN)[0]

    def as_json(self) -> RunEventJson:
        """Return the attributes as JSON for the REST API."""
        return {"id": self.id, "source": self.sent_source, "type": self.type, "subject": self.subject or None}


@dataclass(frozen=True, kw_only=True)
class Entry:
    """One step in the history of a run. Fields that do not apply to its kind are empty."""

    kind: str
    function: FunctionId
    event: TriggeringEvent
    at: datetime.datetime
    pod: str = ""
    revision: int | None = None
    """Deployment number. None if unknown."""
    duration_ms: float | None = None
    start: Start | None = None
    """Whether the invocation was a cold start. None if unknown."""
    code: str = ""
    """Error class, such as RUNTIME_ERROR."""
    message: str = ""
    stack: str = ""
    lines: tuple[tuple[int, str], ...] = ()
    """Log lines of the invocation: time in nanoseconds since the Unix epoch, and text.

    Empty if its pod sent a record. The lines are then in the function's log only.
    """
    more: int = 0
    """Number of other, mostly similar failures in the same seconds that have no entry."""
    correlation_id: str = ""
    causation_id: str = ""
    """ID of the event whose invocation published this run's event. Empty if unknown."""
    trace_id: str = ""
    by: str = ""
    """Name of the caller. Empty if unknown."""
    result: str = ""
    """The return value of a Job's handler, as JSON text."""
    cost_usd: float = 0.0
    """Cost of a Job's resources for its duration."""
    is_durable: bool = False
    """Whether it belongs to a durable run. False for entries that pods report."""
    is_repetition: bool = False
    """Whether its event is known to have failed before. If so, no entry's `more` counts it."""
    is_attempt: bool = False
    """Whether the run continues after this failure. A durable run's end has its own entry."""
    max_attempts: int = 0
    retries_all: bool = False
    """The revision's `spec.retries`, if the entry is a failure."""
    retry_of: str = ""
    retried_as: str = ""
    """The IDs of the durable run that this one retries, and of the one that retries it."""

    @property
    def run_id(self) -> str:
        """ID of the run that it belongs to."""
        return run_id(self.function, self.event.source, self.event.id)

    @property
    def key(self) -> str:
        """Key of the entry."""
        name = f"{milliseconds(self.at):013d}-{self.kind}-{self.pod or 'service'}.json"
        return f"{self.root}{entries_prefix(self.run_id)}{name}"

    @property
    def root(self) -> str:
        """Prefix of its keys, one of ROOTS."""
        # The retry of a durable run is stored without `is_durable`, but it must last as long as its run.
        return ROOTS[self.is_durable or bool(self.retried_as)]

    @property
    def index_keys(self) -> tuple[str, ...]:
        """Keys in the indexes by function, by time, and by correlation ID."""
        is_indexed = self.kind in (FAILED, FAILURE_RESPONSE, REQUESTED) or (
            self.is_durable and self.kind == STARTED
        )
        if self.is_attempt or not is_indexed:
            return ()
        reverse_time = reverse_timestamp(self.at)
        function = f"{self.function.third_party_id}/{self.function.parser_id}"
        failed = f"0{1 + self.more}" if self.is_repetition else 1 + self.more
        calls = {FAILED: failed, REQUESTED: _NOT_FAILED, STARTED: _NOT_FAILED}.get(self.kind, 0)
        name = f"{reverse_time}/{function}/{self.run_id}/{calls}"
        correlated = [model.correlated_folder(self.correlation_id)] if self.correlation_id else []
        return (
            f"{self.root}{BY_FUNCTION}{function}/{reverse_time}/{self.run_id}/{calls}",
            *INDEXES[self.root].keys_for(name),
            *(f"{self.root}{folder}{name}" for folder in correlated),
        )

    @property
    def failure(self) -> "IndexEntry | None":
        """Its index entry, if it counts as a failure."""
        keys = self.index_keys if self.kind in (FAILED, FAILURE_RESPONSE) else ()
        return IndexEntry.of(keys[0].removeprefix(self.root)) if keys else None

    @property
    def is_of_invocation(self) -> bool:
        """False if it is known to belong to a Job or to a durable run."""
        return not (self.is_durable or self.kind == REQUESTED or self.pod.startswith(f"run-{self.run_id}-"))

    def dumps(self) -> bytes:
        """Return the entry as JSON."""
        function = [self.function.third_party_id, self.function.parser_id]
        start = self.start and self.start.to_stored()
        values = vars(self) | {"function": function, "event": vars(self.event), "start": start}
        non_empty = {name: value for name, value in values.items() if value not in ("", None, (), 0)}
        return json.dumps(non_empty | {"at": self.at.isoformat()}, ensure_ascii=False).encode(
            "utf-8", "replace"
        )

    @classmethod
    def loads(cls, text: bytes | str) -> Self:
        """Parse an entry. Fields from later versions are ignored."""
        document: dict[str, Any] = json.loads(text)
        known_fields = {name: value for name, value in document.items() if name in cls.__dataclass_fields__}
        return cls(
            **known_fields
            | {
                "function": FunctionId(*document["function"]),
                "event": TriggeringEvent.of(document["event"]),
                "at": datetime.datetime.fromisoformat(document["at"]),
                "lines": tuple((at, text) for at, text in document.get("lines", ())),
                "start": Start.from_stored(document.get("start")),
            }
        )


class IndexEntry(NamedTuple):
    """A run in an index, represented by one of its entries."""

    at_ms: int
    """Time of the entry, in milliseconds since the Unix epoch."""
    function: FunctionId
    run_id: str
    calls: int
    """Number of failed invocations that the entry represents. Negative if it is not a failure."""
    key: str
    """Its key without the root."""

    @property
    def is_repetition(self) -> bool:
        """Whether the entry is a failed retry of an event."""
        return self.calls > 0 and self.key.rpartition("/")[2].startswith("0")

    @classmethod
    def of(cls, key: str) -> Self:
        """Parse an index key without its root."""
        if key.startswith(BY_FUNCTION):
            tenant, function_name, reverse_time, run, calls = key.removeprefix(BY_FUNCTION).split("/")
        else:
            reverse_time, tenant, function_name, run, calls = key.split("/")[-5:]
        return cls(
            MAX_TIMESTAMP_MS - int(reverse_time), FunctionId(tenant, function_name), run, int(calls), key
        )


@dataclass(frozen=True, kw_only=True)
class Run:
    """One event of one function, and its outcome."""

    id: str
    function: FunctionId
    state: str
    """One of STATES."""
    kind: str = CALL
    """CALL, JOB for an invocation in its own Job, or DURABLE."""
    entry: Entry
    """The last failed invocation, or else the latest information about the run."""
    began_at: datetime.datetime
    ended_at: datetime.datetime
    attempts: int
    more: int
    has_event: bool = False
    """Whether its event is stored."""
    history: tuple[Entry, ...] = field(default=())
    """All entries, oldest first."""
    next_try_at: datetime.datetime | None = None
    """When the Broker will redeliver its event. None if it will not."""
    data: str = ""
    """The handler's input as JSON text, if it is stored."""
    withholds_data: bool = False
    """Whether it may have data that the reader may not see."""
    known_frames: tuple[Frame, ...] | None = None
    """Frames of a stack trace that was removed."""

    @classmethod
    def of_invocation(cls, run: str, entry: Entry) -> Self:
        """Return the run of an invocation that has no stored entries."""
        return cls(
            id=run,
            function=entry.function,
            state=entry.kind,
            entry=entry,
            began_at=entry.at - datetime.timedelta(milliseconds=entry.duration_ms or 0),
            ended_at=entry.at,
            attempts=1,
            more=0,
            history=(entry,),
        )

    def completed_by(self, other: "Run") -> "Run":
        """Return the run with the data and the subject from another record of it. Pods report neither."""
        event = replace(self.entry.event, subject=self.entry.event.subject or other.entry.event.subject)
        return replace(self, data=self.data or other.data, entry=replace(self.entry, event=event))

    @cached_property
    def frames(self) -> tuple[Frame, ...]:
        """The frames of the failure in the function's own code, innermost last."""
        return user_frames(self.entry.stack) if self.known_frames is None else self.known_frames

    @property
    def is_redacted(self) -> bool:
        """Whether its event, result and error message were removed. See `automation.runs.redaction`."""
        return self.known_frames is not None

    @property
    def first_revision(self) -> int | None:
        """The earliest revision in which it failed with its last error. None if unknown."""
        return min((entry.revision for entry in self._failures_like_last if entry.revision), default=None)

    @property
    def first_failed_at(self) -> datetime.datetime | None:
        """When it first failed with its last error. None if no pod has reported a failure."""
        return min((entry.at for entry in self._failures_like_last), default=None)

    @property
    def _failures_like_last(self) -> list[Entry]:
        """The failed attempts with the same error class as the last one. A retry can fail differently."""
        failures = [entry for entry in self.history if entry.kind == FAILED]
        classes = [(entry.code, entry.message.partition(":")[0]) for entry in failures]
        return [entry for entry, kind in zip(failures, classes, strict=True) if kind == classes[-1]]

    @property
    def listed_at(self) -> datetime.datetime:
        """Time of its first key in the indexes."""
        return max((entry.at for entry in self.history if entry.index_keys), default=self.ended_at)

    @property
    def rerun_id(self) -> str:
        """The ID that the next durable run of its event has, if there is one."""
        return run_id(self.function, rerun_source(self.entry.event.source, self.id), self.entry.event.id)

    @property
    def is_dismissible(self) -> bool:
        """Whether it is a failed invocation that the Broker will not retry."""
        return self.kind == CALL and self.state == FAILED and self.next_try_at is None

    @property
    def is_superseded(self) -> bool:
        """Whether it is a failed durable run whose retry is another run."""
        return self.kind == DURABLE and self.state == RESENT

    @property
    def succeeded_first_try(self) -> bool:
        """Whether it is an invocation with no recorded failure."""
        return self.kind == CALL and [entry.kind for entry in self.history] == [SUCCEEDED]

    @property
    def last_attempt(self) -> Entry:
        """The entry with the revision and duration of its last attempt, which may be a successful retry."""
        if self.kind != CALL or self.state != SUCCEEDED:
            return self.entry
        successes = [entry for entry in self.history if entry.kind == SUCCEEDED and entry.at >= self.entry.at]
        # The control plane's own entry has neither, and the pod's record may not have arrived yet.
        return max(successes, key=lambda entry: (bool(entry.pod), entry.at), default=self.entry)

    @property
    def title(self) -> str:
        """Display name: the event's subject, or else its type."""
        return self.entry.event.subject or self.entry.event.type

    def as_json(self) -> RunJson:
        """Return the run as JSON for lists."""
        last, attempt = self.entry, self.last_attempt
        start = attempt.start if self.kind == CALL else None  # Other kinds have it only if they failed.
        return {
            "id": self.id,
            "third_party_id": self.function.third_party_id,
            "parser_id": self.function.parser_id,
            "kind": self.kind,
            "state": self.state,
            "title": self.title,
            "revision": attempt.revision,
            "first_revision": self.first_revision,
            "first_failed_at": self.first_failed_at.isoformat() if self.first_failed_at else None,
            "attempts": self.attempts,
            "retry_of": next((entry.retry_of for entry in self.history if entry.retry_of), None),
            "retried_as": next((entry.retried_as for entry in self.history if entry.retried_as), None),
            "more": self.more,
            "began_at": self.began_at.isoformat(),
            "ended_at": self.ended_at.isoformat(),
            "updated_at": max(self.ended_at, self.history[-1].at).isoformat(),
            "next_try_at": self.next_try_at.isoformat() if self.next_try_at else None,
            "duration_ms": attempt.duration_ms,
            "cold_start": start.is_cold if start else None,
            "startup": start.as_json() if start and start.is_cold else None,
            "event": last.event.as_json(),
            "has_data": self.has_event,
            "data_preview": self.data[:_PREVIEW_CHARACTERS] or None,
            "data_withheld": self.withholds_data,
            "error": {
                "code": last.code,
                "message": last.message,
                "frames": [frame.as_json() for frame in self.frames],
            },
            "correlation_id": last.correlation_id or None,
            "trace_id": last.trace_id or None,
            "waits_for": [],  # filled in from the journal for durable runs
            "cost_usd": sum(entry.cost_usd for entry in self.history) or None,
        }

    def as_details_json(self) -> RunDetailsJson:
        """Return the run as JSON, with its stack trace, result, log lines and history."""
        summary = self.as_json()
        result = next((entry.result for entry in reversed(self.history) if entry.result), "")
        return {
            **summary,
            "error": {**summary["error"], "stack": self.entry.stack},
            "result": untrusted_json.loads_for_display(result) if result else None,
            "lines": [line_json(at, text, is_shared=self.kind != JOB) for at, text in self.entry.lines],
            "history": [
                {
                    "at": entry.at.isoformat(),
                    "what": entry.kind,
                    "revision": entry.revision,
                    "duration_ms": entry.duration_ms,
                    "by": entry.by or None,
                }
                for entry in self.history
            ],
            **RunExtrasJson(),  # The endpoint adds these keys.
        }


def run_id(function: FunctionId, source: str, event_id: str) -> str:
    """Return the ID of a function's run for an event."""
    identity = "\n".join((function.third_party_id, function.parser_id, source, event_id))
    return hashlib.sha256(identity.encode("utf-8", "surrogatepass")).hexdigest()[:16]


def rerun_source(source: str, key: str) -> str:
    """Return the source that gives an event another run, one for each key.

    The event keeps its ID, because the sender finds callbacks, runs and log lines by it.
    """
    return f"{source.partition(_RERUN)[0]}{_RERUN}{key}"


def sort_key(run: Run, *, of_one: bool) -> str:
    """Return the start of a run's key in its function's index, or in a shared index."""
    return "/".join((reverse_timestamp(run.listed_at), *([] if of_one else [str(run.function)]), run.id))


def entries_prefix(run: str) -> str:
    """Return the key prefix of a run's entries, without its root."""
    return f"{ENTRIES}{run}/"


def find_run_ids(objects: Bucket, tenant: str) -> set[str]:
    """Return the IDs of a tenant's indexed runs. Raises DependencyUnavailable."""
    return {
        key.split("/")[-2] for root in ROOTS for key in TenantKeys(root + BY_FUNCTION).find(objects, tenant)
    }


def event_key(run: str) -> str:
    """Return the key of a run's event."""
    return f"{ROOTS[0]}{entries_prefix(run)}event"


def claim_key(run: str) -> str:
    """Return the key that a retry of a stored invocation must change before it starts."""
    return f"{ROOTS[0]}{entries_prefix(run)}retry.json"


def payload_of(message: bytes) -> Any:
    """Return a stored event's payload, or its raw text if it is nested too deeply to show."""
    event = untrusted_json.loads_for_display(message.decode("utf-8", "replace"))
    data = event.get("data") if isinstance(event, dict) else event
    return data.get("payload") if isinstance(data, dict) else data


def fold(
    entries: Iterable[Entry], now: datetime.datetime | None = None, *, has_event: bool = False
) -> Run | None:
    """Fold entries into a run. Return None for an invocation that never failed."""
    history = sorted(entries, key=lambda entry: (entry.at, entry.kind))
    if any(entry.kind == REQUESTED for entry in history):
        return _fold_job(history)
    if any(entry.is_durable for entry in history):
        return _fold_durable(history)
    failed = [entry for entry in history if entry.kind == FAILED]
    # The control plane sees a failure before the pod's log is read, and some failures are in no log.
    attempts = failed or [entry for entry in history if entry.kind == FAILURE_RESPONSE]
    if not attempts:
        return None
    last = attempts[-1]
    if not last.event.subject and (with_subject := [entry for entry in history if entry.event.subject]):
        last = replace(last, event=with_subject[-1].event)
    started_at = min(entry.at - datetime.timedelta(milliseconds=entry.duration_ms or 0) for entry in attempts)
    later_kinds = [entry.kind for entry in history if entry.at > last.at]
    last_action = later_kinds[-1] if later_kinds and later_kinds[-1] in (RESENT, CANCELLED) else FAILED
    return Run(
        id=last.run_id,
        function=last.function,
        state=SUCCEEDED if SUCCEEDED in later_kinds else last_action,
        entry=last,
        began_at=started_at,
        ended_at=history[-1].at if SUCCEEDED in later_kinds else last.at,
        attempts=len(attempts) + (SUCCEEDED in later_kinds),
        more=sum(entry.more for entry in attempts),
        has_event=has_event,
        history=tuple(history),
        next_try_at=None if has_event or now is None else _next_retry_at(history, now),
    )


def _next_retry_at(history: list[Entry], now: datetime.datetime) -> datetime.datetime | None:
    """Return when the Broker will redeliver an event whose last invocation failed, or None."""
    resent_at = max((entry.at for entry in history if entry.kind == RESENT), default=history[0].at)
    failed, last = [entry for entry in history if entry.kind == FAILED and entry.at >= resent_at], history[-1]
    is_final = (
        (last.code in ("", *_NON_RETRYABLE_ERRORS) and not last.retries_all)
        or last.event.type in ("", _SYNC_EVENT_TYPE)
        or len(failed) >= (last.max_attempts or RETRIES + 1)
    )
    if last.kind != FAILED or is_final:
        return None
    at = last.at + datetime.timedelta(seconds=RETRY_SECONDS * 2 ** (len(failed) - 1))
    # Assume that the retry takes as long as this invocation, plus the delay until its log is read.
    duration = datetime.timedelta(milliseconds=last.duration_ms or 0)
    return at if now < at + 2 * duration + _LOG_DELAY else None


def _fold_job(history: list[Entry]) -> Run:
    """Fold the entries of a Job run. A failed attempt in its log does not end the run."""
    request = next(entry for entry in history if entry.kind == REQUESTED)
    started_at_by_pod = {entry.pod: entry.at for entry in history if entry.kind == STARTED}

    def order(entry: Entry) -> tuple[datetime.datetime, int]:
        # The cluster reports a Job's end by its own clock, in whole seconds.
        return max(entry.at, started_at_by_pod.get(entry.pod, entry.at)), _ENTRY_KIND_ORDER.index(entry.kind)

    transitions = sorted((entry for entry in history if entry.kind in _STATE_BY_ENTRY_KIND), key=order)
    state, last = _STATE_BY_ENTRY_KIND[transitions[-1].kind], transitions[-1]
    if state == FAILED and (logged_failures := [entry for entry in history if entry.kind == FAILED]):
        # The log has the stack trace and the lines. The Job's end has the authoritative reason.
        last = replace(
            logged_failures[-1],
            message=last.message or logged_failures[-1].message,
            code=last.code or logged_failures[-1].code,
        )
    return Run(
        id=request.run_id,
        function=request.function,
        state=state,
        kind=JOB,
        entry=replace(last, event=request.event, revision=last.revision or request.revision),
        began_at=next((entry.at for entry in history if entry.kind == STARTED), request.at),
        ended_at=order(transitions[-1])[0],
        attempts=sum(entry.kind == STARTED for entry in history),
        more=0,
        has_event=True,
        history=tuple(history),
    )


def _fold_durable(history: list[Entry]) -> Run:
    """Fold the entries of a durable run. The run continues when an invocation of its handler fails."""
    durable_entries = [entry for entry in history if entry.is_durable]
    first, last = durable_entries[0], durable_entries[-1]
    state = _STATE_BY_ENTRY_KIND[last.kind]
    if state == FAILED and (logged_failures := [entry for entry in history if entry.kind == FAILED]):
        last = replace(logged_failures[-1], message=last.message, code=last.code)
    retries = [entry for entry in history if entry.retried_as]
    duration_ms = None if last is first else (durable_entries[-1].at - first.at).total_seconds() * 1000
    return Run(
        id=first.run_id,
        function=first.function,
        state=RESENT if retries and state == FAILED else state,
        kind=DURABLE,
        entry=replace(
            last, event=first.event, revision=durable_entries[-1].revision, duration_ms=duration_ms
        ),
        began_at=first.at,
        ended_at=durable_entries[-1].at,
        attempts=1,
        more=0,
        has_event=True,
        history=(*durable_entries, *retries),
    )


def line_json(at: int, text: str, *, is_shared: bool) -> LogLineJson:
    """Return a log line as JSON. `is_shared` means that its pod also runs other invocations."""
    message, timestamp = lines.parse_message(text), datetime.datetime.fromtimestamp(at / 10**9, datetime.UTC)
    line: LogLineJson = {"time": timestamp.isoformat(), "level": message.level, "text": message.text}
    if message.stack and not message.ends_invocation:  # The last line's trace is the run's own.
        line["stack"] = message.stack
    return {**line, "uncertain": True} if is_shared and is_uncertain(text) else line


def milliseconds(timestamp: datetime.datetime) -> int:
    """Return a time in milliseconds since the Unix epoch."""
    return int(timestamp.timestamp() * 1000)
