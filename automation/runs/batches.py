"""Parses the batches of invocation records that runtimes send. Pure.

A batch is in JSON Lines format. The first line is a header:

    {"id": "…", "invocations": 12, "start_events": 9, "dropped": 0, "failed": 1, "samples": 2,
     "reports_start": true}

It is followed by `failed` records of failed invocations, then by `samples` records with event data. All
remaining lines are records of successful invocations. Most of those are never read, so lines are parsed only
when they are needed. A function's code can send anything, so a malformed record is skipped.

With `reports_start`, the record of an instance's first invocation has the field `start`, which
`start_detection` describes. Other records are then warm invocations. Runtimes of earlier releases omit both,
so their starts are unknown.
"""

import contextlib
import datetime
import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final, NamedTuple

from automation.errors import InvalidEvent
from automation.events import untrusted_json
from automation.events.field_readers import format_value
from automation.events.model import FunctionId
from automation.functions.state import FunctionState
from automation.logs.sanitizer import MAX_STACK_CHARACTERS, truncate
from automation.logs.sources import revision_of
from automation.runs.failure_samples import PROCESS_ENDED
from automation.runs.record import FAILED, SUCCEEDED, Entry, TriggeringEvent
from automation.runs.start_detection import parse_start, unless_started_in_advance
from monitor.build_log import clean

MAX_BYTES: Final = 4 * 1024 * 1024
MAX_RECORDS: Final = 20_000
"""Limits of one batch. The runtimes' buffers are smaller."""

_MAX_HEADER_BYTES: Final = 1024
_MAX_COUNT: Final = 10**9
_COUNTS: Final = ("invocations", "start_events", "dropped", "failed", "samples")
_MAX_DURATION_MS: Final = 10**9
_MAX_AGE: Final = datetime.timedelta(days=7)
_MAX_TEXT_CHARACTERS: Final = 4000
_MALFORMED: Final = (ValueError, KeyError, TypeError, AttributeError, OverflowError, RecursionError)


@dataclass(frozen=True, kw_only=True)
class Batch:
    """A runtime's records since its previous batch."""

    id: str
    """Identifies the batch among those of its pod. A retry has the same ID."""
    invocations: int
    """Number of invocations, with or without a record."""
    start_events: int
    """Number of those that a `parser.start` event caused."""
    dropped: int
    """Number of records that did not fit into the runtime's buffer."""
    reports_start: bool
    failed: list[bytes]
    samples: list[bytes]
    succeeded: list[bytes]

    @property
    def has_completion(self) -> bool:
        """Whether an invocation has ended without a crash."""
        return bool(self.succeeded) or not all(map(_is_crash, self.failed))


class Origin(NamedTuple):
    """The sender of records, and when they arrived. Only `reports_start` comes from the batch."""

    function: FunctionId
    pod: Mapping[str, Any]
    received_at: datetime.datetime
    reports_start: bool


def parse_batch(body: bytes) -> Batch:
    """Parse a batch's header, and split its records by kind. Raises InvalidEvent."""
    first_line, *lines = body.removesuffix(b"\n").split(b"\n", MAX_RECORDS + 1)
    if len(lines) > MAX_RECORDS:
        raise InvalidEvent(f"the batch has more than {MAX_RECORDS} records; send smaller batches")
    header = untrusted_json.loads_or_text(first_line[:_MAX_HEADER_BYTES].decode(errors="replace"))
    if not isinstance(header, dict) or not isinstance(header.get("id"), str):
        raise InvalidEvent(
            f"the first line is not a batch header; send a JSON object with id, {', '.join(_COUNTS)}"
        )
    counts = {name: header.get(name, 0) for name in _COUNTS}
    for name, count in counts.items():
        if type(count) is not int or not 0 <= count <= _MAX_COUNT:
            raise InvalidEvent(
                f"{name}: {format_value(count)} is not allowed; allowed: an integer from 0 to {_MAX_COUNT}"
            )
    samples_start, samples_end = counts["failed"], counts["failed"] + counts["samples"]
    if samples_end > len(lines):
        raise InvalidEvent(
            f"the header announces {samples_end} records, but the batch has {len(lines)}; send one per line"
        )
    return Batch(
        id=header["id"],
        invocations=counts["invocations"],
        start_events=counts["start_events"],
        dropped=counts["dropped"],
        reports_start=header.get("reports_start") is True,
        failed=lines[:samples_start],
        samples=lines[samples_start:samples_end],
        succeeded=lines[samples_end:],
    )


def _is_crash(line: bytes) -> bool:
    """Return whether a record is a wrapper's report of a crash, and not an error that quotes one."""
    with contextlib.suppress(*_MALFORMED):
        return bool(json.loads(line.decode(errors="replace"))["error"]["message"] == PROCESS_ENDED)
    return False


def parse_entries(lines: Iterable[bytes], origin: Origin) -> Iterator[Entry]:
    """Yield an entry for each valid record of a failed or successful invocation."""
    for line in lines:
        with contextlib.suppress(*_MALFORMED):
            yield _parse_entry(json.loads(line.decode(errors="replace")), origin)


def with_deployment(entry: Entry, state: FunctionState, pod: Mapping[str, Any]) -> Entry:
    """Complete a parsed entry with what only the function's record says about its pod."""
    revision = revision_of(state, pod)
    deployment = next((candidate for candidate in state.deployments if candidate.number == revision), None)
    if deployment and entry.kind == FAILED:
        attempts, errors = deployment.configuration.retry_attempts, deployment.configuration.retry_errors
        entry = replace(entry, max_attempts=attempts or 0, retries_all=errors == "all")
    return replace(entry, revision=revision, start=unless_started_in_advance(entry.start, deployment))


def parse_event_ids(lines: Iterable[bytes]) -> Iterator[tuple[str, str, bytes]]:
    """Yield each record's event source, event ID and line. This is faster than a full parse."""
    for line in lines:
        try:
            event = json.loads(line.decode(errors="replace"))["event"]
            source, event_id = str(event["source"]), str(event["id"])
        except _MALFORMED:
            continue
        yield source, event_id, line


def _parse_entry(record: Mapping[str, Any], origin: Origin) -> Entry:
    error, duration_ms = record.get("error") or {}, float(record["ms"])
    if not 0 <= duration_ms < _MAX_DURATION_MS:
        raise ValueError("the duration is out of range")
    # A time in the future would keep a run at the top of the lists that all tenants share.
    latest = origin.received_at.timestamp()
    seconds = max(latest - _MAX_AGE.total_seconds(), min(latest, record["at"] / 1000))
    # The record of a crash comes from the next process, whose start says nothing about that invocation.
    has_start = origin.reports_start and error.get("message") != PROCESS_ENDED
    return Entry(
        kind=FAILED if error else SUCCEEDED,
        function=origin.function,
        event=TriggeringEvent.of({**record["event"], "subject": _sanitize(record.get("request", ""))}),
        at=datetime.datetime.fromtimestamp(seconds, datetime.UTC),
        pod=origin.pod["metadata"]["name"],
        duration_ms=duration_ms,
        start=parse_start(record, origin.pod) if has_start else None,
        code=_sanitize(error.get("code", "")),
        message=_sanitize(error.get("message", "")),
        stack=_sanitize(error.get("stack", ""), MAX_STACK_CHARACTERS),
        correlation_id=_printable(record.get("correlation_id", "")),
        causation_id=_printable(record.get("causation_id", "")),
        trace_id=_printable(record.get("trace_id", "")),
    )


def _sanitize(value: object, limit: int = _MAX_TEXT_CHARACTERS) -> str:
    """Mask secrets as in logs. The first truncation bounds the work, and the second hides where it cut."""
    return truncate(clean(truncate(str(value), 2 * limit)), limit) if value else ""


def _printable(value: object) -> str:
    text = str(value)[:_MAX_TEXT_CHARACTERS]
    return text if text.isprintable() else ""
