"""The recent invocations of a function, stored and listed with its runs.

Runtimes report each invocation with its IDs, its duration and its result. They also report a sample of
invocations with the event and the response. Current runtimes send these records (see `receiver`). Those of
earlier releases write them to their log, from which they are parsed here. All of this content is untrusted.
"""

import base64
import contextlib
import datetime
import gzip
import io
import json
import logging
import zlib
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from automation import untrusted_json
from automation.errors import PlatformError
from automation.events.model import Event, FunctionId
from automation.functions.program import history_settings_of
from automation.functions.replay_verdicts import summarize
from automation.functions.state import FunctionState
from automation.listings import Scan, TimeIndex
from automation.logs.lines import (
    HANDLED,
    NOT_HANDLED,
    PodLine,
    invocation_end_record,
    request_of,
    timestamp_of,
)
from automation.logs.sources import PodLogs, PodReader, restarts_of, revision_of, sends_records
from automation.ports import ObjectStore
from automation.runs import record
from automation.runs.record import FAILED, SUCCEEDED, Entry, Run, TriggeringEvent, milliseconds, run_id
from automation.runs.redaction import find_masked, redact_run
from automation.runs.store import MAX_LIMIT, Page, Query, RunStore
from automation.settings import AutomationSettings
from components import naming
from components.manifests import job_run
from components.manifests.containers import plain_values
from components.manifests.invocation_history import HistorySettings
from kn_common.state_storage.system import REAL, System

MAX_INVOCATIONS: Final = 500
"""Number of invocations kept per function with their data. The same number is kept without data."""
MIN_PER_REVISION: Final = 20
"""Number of each revision's invocations that later ones do not displace. They are evidence for a rollback."""
MAX_STORED_BYTES: Final = 1024 * 1024
"""Maximum size of a function's invocation history in the bucket."""
RETENTION: Final = datetime.timedelta(days=7)

_CONTINUATION_MARKER: Final = "…"
"""Ends a sample line that continues on the next line."""
_MAX_BUFFERED_CHARACTERS: Final = 2 * 1024 * 1024
_MAX_DECOMPRESSED_BYTES: Final = 16 * 1024 * 1024
"""Limits on the samples of one pod that are not stored yet."""
_MAX_TEXT_BYTES: Final = 8 * MAX_STORED_BYTES
"""Limit before compression. Repetitive data would otherwise make a history expensive to read."""
_SAME_INVOCATION_MS: Final = 1000
_MAX_RESERVED: Final = 10 * MIN_PER_REVISION
_MAX_TEXT_CHARACTERS: Final = 2000
_SAMPLE_FIELD_TYPES: Final[Mapping[str, Any]] = {
    "headers": dict,
    "body": str | dict,
    "answer": str,
    "requests": list,
    "odd": bool,
}
_ID_PREFIX_LENGTH: Final = 3

Json = Mapping[str, Any]


@dataclass(frozen=True, kw_only=True)
class InvocationRecord:
    """The last invocation for one event."""

    at: int
    """End time, in milliseconds since the Unix epoch."""
    ms: float
    event: TriggeringEvent
    revision: int | None = None
    code: str = ""
    """Error class. Empty if the invocation succeeded."""
    message: str = ""
    correlation_id: str = ""
    causation_id: str = ""
    sample: Json | None = None
    """The request's `headers` and `body`, `answer`, `requests`, `odd`, and the applied `mask`."""

    def with_current_mask(self, history_settings: HistorySettings) -> "InvocationRecord":
        """Return the record without its sample if fields were added to the mask since it was taken."""
        if self.sample is None or set(history_settings.mask) <= set(self.sample["mask"]):
            return self
        return self.without_sample()

    def without_sample(self) -> "InvocationRecord":
        """Return the record without event data. A sample's subject is a part of that."""
        return replace(self, sample=None, event=replace(self.event, subject="")) if self.sample else self

    def run(self, function: FunctionId, *, with_data: bool) -> Run:
        """Return the record as a run, for lists."""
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
            causation_id=self.causation_id,
            result=sample.get("answer", ""),
        )
        return Run(
            id=self.id_for(function),
            function=function,
            state=entry.kind,
            entry=entry,
            began_at=at - datetime.timedelta(milliseconds=self.ms),
            ended_at=at,
            attempts=1,
            more=0,
            history=(entry,),
            data=_handler_input(sample),
            withholds_data=self.sample is not None and not with_data,
        )

    def id_for(self, function: FunctionId) -> str:
        """Return the ID. It starts with the function's prefix, so it can be found without an index."""
        return id_prefix(function) + run_id(function, self.event.source, self.event.id)[_ID_PREFIX_LENGTH:]


def id_prefix(function: FunctionId | str) -> str:
    """Return the prefix of a function's invocation IDs, or the prefix of an ID."""
    return (function if isinstance(function, str) else naming.digest(str(function)))[:_ID_PREFIX_LENGTH]


class PodInvocationBuffer:
    """Buffers the invocations of one pod. Only the latest are parsed, so the cost per line is low."""

    def __init__(self, revision: int | None) -> None:
        self._revision = revision
        self._lines: deque[PodLine] = deque(maxlen=MAX_INVOCATIONS)
        self._samples: deque[str] = deque()
        self._partial_sample = io.StringIO()
        self._characters = 0

    def __bool__(self) -> bool:
        return bool(self._lines or self._samples)

    def feed(self, lines: Iterable[PodLine], samples: Iterable[str]) -> None:
        """Add log lines and the samples from `PodReader.invocation_records`."""
        self._lines += (line for line in lines if HANDLED in line.text or NOT_HANDLED in line.text)
        for chunk in samples:
            self._partial_sample.write(
                chunk.removesuffix(_CONTINUATION_MARKER)[
                    : _MAX_BUFFERED_CHARACTERS - self._partial_sample.tell()
                ]
            )
            if not chunk.endswith(_CONTINUATION_MARKER):
                self._samples.append(self._partial_sample.getvalue())
                self._partial_sample, self._characters = (
                    io.StringIO(),
                    self._characters + self._partial_sample.tell(),
                )
            while self._characters > _MAX_BUFFERED_CHARACTERS:
                self._characters -= len(self._samples.popleft())

    def invocations(self) -> list[InvocationRecord]:
        """Return the buffered invocations."""
        records, remaining_bytes = (
            [invocation for line in self._lines for invocation in _parse_line(line)],
            _MAX_DECOMPRESSED_BYTES,
        )
        for compressed in reversed(self._samples):
            with contextlib.suppress(ValueError, KeyError, TypeError, zlib.error):
                text = zlib.decompressobj().decompress(base64.b64decode(compressed), max(1, remaining_bytes))
                remaining_bytes -= len(text)
                batch = untrusted_json.loads(text)
                records += (
                    invocation
                    for sample in batch["calls"]
                    for invocation in parse_sample(sample, batch["mask"], self._revision)
                )
        return records

    def clear(self) -> None:
        """Empty the buffer."""
        self._lines.clear()
        self._samples.clear()
        self._characters = 0


def merge_invocations(
    invocations: Iterable[InvocationRecord], history_settings: HistorySettings, now: datetime.datetime
) -> list[InvocationRecord]:
    """Return the invocations to retain, newest first. Only the last one for each event is retained."""
    by_event: dict[tuple[str, str], InvocationRecord] = {}
    oldest, latest = milliseconds(now - RETENTION), milliseconds(now + datetime.timedelta(hours=1))
    for invocation in sorted(
        (item for item in invocations if oldest < item.at < latest), key=lambda item: item.at
    ):
        previous = by_event.get(key := (invocation.event.source, invocation.event.id), invocation)
        # the log line and the sample of one invocation
        if invocation.at - previous.at < _SAME_INVOCATION_MS and invocation.code == previous.code:
            event = invocation.event if invocation.sample else previous.event
            correlation_id = invocation.correlation_id or previous.correlation_id
            invocation = replace(
                invocation,
                event=event,
                sample=invocation.sample or previous.sample,
                correlation_id=correlation_id,
                causation_id=invocation.causation_id or previous.causation_id,
            )
        by_event[key] = invocation
    newest_first = sorted(
        (item.with_current_mask(history_settings) for item in by_event.values()), key=lambda item: -item.at
    )
    retained = [
        *select_samples(newest_first, MAX_INVOCATIONS),
        *[item for item in newest_first if not item.sample][:MAX_INVOCATIONS],
    ]
    return [] if history_settings.off else _with_reserved(retained, newest_first)


def _with_reserved(
    retained: Sequence[InvocationRecord], invocations: Sequence[InvocationRecord]
) -> list[InvocationRecord]:
    """Add the latest invocations of the revisions that have too few among the retained ones, and sort all.

    At most as many are added as were retained, so retaining fewer also shrinks the result.
    """
    counts, retained_ids = Counter(item.revision for item in retained), set(map(id, retained))
    reserved = []
    for item in invocations:
        if item.revision and counts[item.revision] < MIN_PER_REVISION and id(item) not in retained_ids:
            counts[item.revision] += 1
            reserved.append(item.without_sample())
    return sorted([*retained, *reserved[: min(len(retained), _MAX_RESERVED)]], key=lambda item: -item.at)


def select_samples(invocations: Sequence[InvocationRecord], limit: int) -> list[InvocationRecord]:
    """Return the first invocations with a sample. Unusual ones get up to a quarter of the slots."""
    sampled = [invocation for invocation in invocations if invocation.sample]
    unusual = [
        index
        for index, invocation in enumerate(sampled)
        if invocation.code or (invocation.sample or {}).get("odd")
    ][: limit // 4]
    return [sampled[index] for index in sorted([*dict.fromkeys((*unusual, *range(len(sampled))))][:limit])]


def dumps(invocations: Sequence[InvocationRecord]) -> bytes:
    """Serialize and compress the first invocations that fit into MAX_STORED_BYTES."""
    count, selected = len(invocations), invocations
    while True:
        documents = [vars(invocation) | {"event": vars(invocation.event)} for invocation in selected]
        text = json.dumps(documents).encode()
        if (
            len(text) <= _MAX_TEXT_BYTES
            and len(compressed := gzip.compress(text, 6, mtime=0)) <= MAX_STORED_BYTES
        ):
            return compressed
        count = count * 3 // 4
        selected = _with_reserved(invocations[:count], invocations)


def loads(compressed: bytes | None) -> list[InvocationRecord]:
    """Return stored invocations. Fields from later versions are ignored."""
    documents = json.loads(gzip.decompress(compressed)) if compressed else []
    known_fields = (
        {name: value for name, value in document.items() if name in InvocationRecord.__dataclass_fields__}
        for document in documents
    )
    return [
        InvocationRecord(**document | {"event": TriggeringEvent.of(document["event"])})
        for document in known_fields
    ]


def _parse_line(line: PodLine) -> Iterator[InvocationRecord]:
    if record := invocation_end_record(line):
        request = request_of(record)
        subject = request and f"{request} {record['http'].get('status')}"
        yield InvocationRecord(
            at=milliseconds(timestamp_of(line, record)),
            ms=float((record.get("invocation") or {}).get("duration_ms") or 0),
            event=TriggeringEvent.of({"subject": subject, **record["cloudevent"]}),
            revision=line.revision,
            code=_truncate(record.get("error_code", "")),
            message=_truncate(record.get("error", "")),
            correlation_id=_truncate(record.get("correlation_id", "")),
        )


def parse_sample(document: Json, mask: Iterable[object], revision: int | None) -> Iterator[InvocationRecord]:
    """Yield the invocation of a record with event data, unless the record is malformed."""
    with contextlib.suppress(ValueError, KeyError, TypeError, AttributeError, OverflowError):
        sample = {
            name: document[name]
            for name, kind in _SAMPLE_FIELD_TYPES.items()
            if isinstance(document.get(name), kind)
        }
        untrusted_json.loads(sample.get("answer", "null"))
        error = document.get("error", {})
        yield InvocationRecord(
            at=int(document["at"]),
            ms=min(max(0.0, float(document["ms"])), RETENTION.total_seconds() * 1000),
            event=TriggeringEvent.of({**document["event"], "subject": document["subject"]}),
            revision=revision,
            code=_truncate(error.get("code", "")),
            message=_truncate(error.get("message", "")),
            sample={"headers": {}, **sample, "mask": list(map(str, mask))},
        )


def _truncate(value: object) -> str:
    return str(value)[:_MAX_TEXT_CHARACTERS]


def _handler_input(sample: Json) -> str:
    """Return the handler's input as JSON text: an event's data or an invocation's payload."""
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


# Stores the recent invocations of each function, and lists them together with its runs.
#
#     runs/calls/{ID prefix}/{tenant}/{parser}   the invocations whose IDs have the prefix
#     runs/called/{time}/{tenant}/{parser}       empty; an index of recently invoked functions
#     runs/trials/{tenant}/{parser}              the results of the latest replay test
#
# Invocations are added with a delay. So readers also read this replica's buffer, and the logs of pods that
# send no records.

MAX_LISTED_FUNCTIONS: Final = 20
"""A list across functions includes the invocations of this many recently invoked functions."""
_MAX_PODS: Final = 5
_MAX_LINES: Final = 2 * MAX_INVOCATIONS
_MAX_READS: Final = 8
"""Limits on how much a reader reads from a function's pods."""
_INVOCATIONS_PREFIX: Final = "runs/calls/"
_REPLAY_REPORTS_PREFIX: Final = "runs/trials/"
_RECENTLY_INVOKED: Final = TimeIndex("runs/called/", "runs/called-by-tenant/")
_MAX_KEY_CHARACTER: Final = "~"
"""Sorts after every other character in a key."""
_LOG: Final = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True)
class RunFilter:
    """Filters runs and invocations."""

    with_data: bool
    """Whether the reader may see events and responses. Hidden data is not searched."""
    text: str = ""
    """Text to find in the event, response or error. Case and JSON spacing are ignored."""
    slowest: bool = False
    """Whether to sort by duration. The result is a single page."""

    def matches(self, run: Run) -> bool:
        """Whether a run contains the text."""
        entry = run.entry
        texts = (*vars(entry.event).values(), entry.correlation_id, entry.message, run.data, entry.result)
        return not self.text or any(
            _normalize_for_search(self.text) in _normalize_for_search(text) for text in texts
        )


class InvocationHistory:
    """The invocation history. It is also an UpdateObserver. Its other methods raise PlatformError."""

    def __init__(
        self,
        objects: ObjectStore,
        logs: PodLogs,
        runs: RunStore,
        state: Callable[[FunctionId], FunctionState],
        buffered: Callable[[FunctionState], Iterable[InvocationRecord]],
        settings: AutomationSettings,
        now: Callable[[], datetime.datetime],
        system: System = REAL,
    ) -> None:
        self._system = system
        self._objects = objects
        self._logs = logs
        self._runs = runs
        self._get_state = state
        self._buffered = buffered
        self._settings = settings
        self._now = now

    def add(self, function: FunctionId, invocations: Iterable[InvocationRecord]) -> None:
        """Store invocations. Idempotent."""
        if self._store(self._get_state(function), invocations):
            for key in _RECENTLY_INVOKED.keys_for(f"{record.reverse_timestamp(self._now())}/{function}"):
                self._objects.put(key, b"", "application/json")

    def list_invocations(self, function: FunctionId) -> list[InvocationRecord]:
        """Return a function's invocations, newest first."""
        state = self._get_state(function)
        buffered = list(self._buffered(state))  # first, because it may be stored and released meanwhile
        stored = loads(self._objects.get(_key(function)))
        return self._merge(state, [*stored, *buffered, *self._read_from_pods(state)])

    def find(self, partial_id: str, *, with_data: bool) -> Run | None:
        """Return the invocation whose ID starts with `partial_id`, or None unless exactly one matches."""
        prefix = id_prefix(partial_id)
        functions = set(map(_function_from_key, self._objects.keys(f"{_INVOCATIONS_PREFIX}{prefix}/")))
        # their first invocations may not be stored yet
        running = map(FunctionId.from_labels, self._logs.pods(None))
        matches = [
            invocation.run(function, with_data=with_data)
            for function in functions.union(
                candidate for candidate in running if id_prefix(candidate) == prefix
            )
            for invocation in self.list_invocations(function)
            if invocation.id_for(function).startswith(partial_id)
        ]
        return matches[0] if len(matches) == 1 else None

    def page(self, query: Query, wanted: RunFilter) -> Page:
        """Return one page of runs and invocations. A failed invocation is listed as its run, if any."""
        needs_full_scan = bool(wanted.text or wanted.slowest)
        recorded = self._runs.page(replace(query, limit=MAX_LIMIT) if needs_full_scan else query)
        runs = {run.id: run for run in recorded.runs}
        functions = self.list_recently_invoked(query, MAX_LISTED_FUNCTIONS)
        for invocation in self.read_as_runs(functions, query.correlation_id, with_data=wanted.with_data):
            run = runs.get(invocation.entry.run_id)
            runs[invocation.entry.run_id] = (
                replace(run, data=run.data or invocation.data) if run else invocation
            )
        searched = (run.function for run in runs.values() if wanted.text and not wanted.with_data)
        masked = find_masked(searched, self._get_state, self._settings, self._system)
        by_key = {
            record.sort_key(run, of_one=query.is_single_function): run
            for run in runs.values()
            if wanted.matches(redact_run(run) if run.function in masked else run)
        }
        if wanted.slowest:
            slowest_first = sorted(by_key.values(), key=lambda run: -(run.entry.duration_ms or 0))
            return Page(runs=tuple(slowest_first[: query.limit]))
        # Entries after the last run that was read belong to the next page.
        page_keys = sorted(
            key for key in by_key if query.after < key < (recorded.after or _MAX_KEY_CHARACTER)
        )
        after = (
            page_keys[query.limit - 1] + _MAX_KEY_CHARACTER
            if len(page_keys) > query.limit
            else recorded.after
        )
        page_runs = [by_key[key] for key in page_keys[: query.limit]]
        if query.after or recorded.after:  # the run of a failed invocation may be on another page
            page_runs = [
                candidate
                for candidate in page_runs
                if candidate.succeeded_first_try
                or candidate.id == candidate.entry.run_id
                or not self._runs.find(candidate.entry.run_id)
            ]
        return Page(runs=tuple(page_runs), after=after)

    def save_report(self, function: FunctionId, report: Json) -> None:
        """Store the per-invocation results of a replay test, replacing the previous report."""
        self._objects.put(
            f"{_REPLAY_REPORTS_PREFIX}{function}", json.dumps(report).encode(), "application/json"
        )

    def report(self, function: FunctionId, replay_test: str, *, with_data: bool) -> list[Json]:
        """Return the per-invocation results of a replay test. Empty if it is not the latest test."""
        stored = json.loads(self._objects.get(f"{_REPLAY_REPORTS_PREFIX}{function}") or "{}")
        results: list[Json] = stored["calls"] if stored.get("id") == replay_test else []
        if with_data:
            return results
        return [
            {**result, "what": summarize(result["kind"], result["what"]), "example": None, "data": None}
            for result in results
        ]

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """Delete history that the new settings no longer allow. See UpdateObserver."""
        previous, current = (history_settings_of(state.deployment, self._settings) for state in (old, new))
        if previous.off or (previous.off, previous.mask) == (current.off, current.mask):
            return
        try:
            self._store(new, ())
            if old.replay_test:
                self.save_report(new.function, {})
        except PlatformError as error:  # it is never shown, and the bucket's lifecycle rule deletes it
            _LOG.warning(
                "failed to delete invocation history",
                extra={"kl_function": str(new.function), "kl_error": error.message},
            )

    def _store(self, state: FunctionState, invocations: Iterable[InvocationRecord]) -> bool:
        """Merge invocations into the stored history. Return whether it has changed and is not empty."""
        added, retained = list(invocations), list[InvocationRecord]()

        def merge(compressed: bytes | None) -> bytes | None:
            stored = loads(compressed)
            retained[:] = self._merge(state, [*stored, *added])
            return None if retained == stored else dumps(retained)

        return self._objects.update(_key(state.function), merge) and bool(retained)

    def _merge(self, state: FunctionState, invocations: Iterable[InvocationRecord]) -> list[InvocationRecord]:
        return merge_invocations(
            invocations, history_settings_of(state.deployment, self._settings), self._now()
        )

    def _list_safely(self, function: FunctionId) -> list[InvocationRecord]:
        """Return a function's invocations for a shared list. Empty if its data cannot be read."""
        try:
            return self.list_invocations(function)
        except PlatformError:
            raise
        except Exception:
            _LOG.exception(
                "failed to list the invocations of a function", extra={"kl_function": str(function)}
            )
            return []

    def _read_from_pods(self, state: FunctionState) -> Iterator[InvocationRecord]:
        pods = sorted(
            (
                pod
                for pod in self._logs.pods(state.function)
                if has_invocation_history(pod) and not sends_records(pod)
            ),
            key=_creation_timestamp,
            reverse=True,
        )
        for pod in pods[:_MAX_PODS]:
            revision = revision_of(state, pod)
            reader, buffer = (
                PodReader(self._logs, pod["metadata"]["name"], revision, 0),
                PodInvocationBuffer(revision),
            )
            with contextlib.suppress(PlatformError):  # its node may be unreachable
                for _ in range(_MAX_READS):
                    lines, has_more = reader.read(restarts_of(pod), _MAX_LINES)
                    buffer.feed(lines, reader.invocation_records)
                    if not has_more:
                        break
            yield from buffer.invocations()

    def read_as_runs(
        self, functions: Sequence[FunctionId], correlation_id: str, *, with_data: bool
    ) -> list[Run]:
        """Return the functions' invocations with a correlation ID, or all of them if it is empty."""
        with self._system.executor(4, "calls") as threads:
            return [
                invocation.run(function, with_data=with_data)
                for function, invocations in zip(
                    functions, threads.map(self._list_safely, functions), strict=True
                )
                for invocation in invocations
                if correlation_id in ("", invocation.correlation_id)
            ]

    def list_recently_invoked(self, query: Query, limit: int) -> Sequence[FunctionId]:
        """Return the functions of a query that were invoked last."""
        if query.third_party_id and query.parser_id:
            return [FunctionId(query.third_party_id, query.parser_id)]
        functions: dict[FunctionId, None] = {}
        for function in map(
            _function_from_key, Scan(_RECENTLY_INVOKED.read(self._objects, query.third_party_id))
        ):
            if function.matches(query.third_party_id, query.parser_id):
                functions[function] = None
            if len(functions) == limit:
                break
        return list(functions)


def has_invocation_history(pod: Json) -> bool:
    """Whether a pod's invocations are recorded. Jobs and durable functions record runs instead."""
    return job_run.RUN not in pod["metadata"]["labels"] and not is_durable(pod)


def is_durable(pod: Json) -> bool:
    """Whether a pod's function is durable, according to its environment variables."""
    containers = pod.get("spec", {}).get("containers") or ()
    return any(plain_values(container).get("DURABLE") == "true" for container in containers)


def _key(function: FunctionId) -> str:
    return f"{_INVOCATIONS_PREFIX}{id_prefix(function)}/{function}"


def _function_from_key(key: str) -> FunctionId:
    return FunctionId(*key.split("/")[-2:])


def _creation_timestamp(pod: Json) -> str:
    return str(pod["metadata"]["creationTimestamp"])


def _normalize_for_search(text: str) -> str:
    return text.casefold().replace('": ', '":').replace(', "', ',"')
