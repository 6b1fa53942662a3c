"""Parses function log lines for display, and assigns them to invocations."""

import contextlib
import datetime
import json
import re
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final, NamedTuple

from automation.api_types.runs import JobProgressJson
from automation.events import untrusted_json
from automation.functions import texts, time_texts

# Formats a line for the CLI, the console and runs.

_HANDLED: Final = "the event was handled"
_NOT_HANDLED: Final = "the event was not handled"
"""A runtime's last line for an invocation has one of these messages."""
RECORD_START: Final = '{"timestamp":'
"""The prefix of every line that a runtime logs."""
NON_ERROR_LEVELS: Final = ("", "debug", "info")
"""Levels that report no error."""
_STANDARD_FIELDS: Final = frozenset({"timestamp", "level", "message", "stack"})
_RUNTIME_FIELDS: Final = frozenset(
    {
        "logger",
        "service",
        "third_party_id",
        "parser_id",
        "correlation_id",
        "invocation",
        "cloudevent",
        "trace_id",
        "span_id",
        "trace_flags",
    }
)
"""Fields that the runtimes add to each line. With other loggers, such as winston, they are user fields."""
_UNQUOTED_VALUE: Final = re.compile(r"[^\s\"=]+")
_UUID: Final = re.compile(r"([0-9a-f]{8})(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_NAME_CHARACTERS: Final = 60
_PATH_CHARACTERS: Final = 200


@dataclass(frozen=True, kw_only=True)
class Message:
    """A line that a function printed, or a message of its logger or its runtime."""

    level: str = ""
    """Empty if the function's code printed the line directly."""
    text: str
    """The message with its fields: `charging order=17 shop="north gate"`."""
    stack: str = ""
    is_routine: bool = False
    """Whether it is a routine message of the runtime."""
    failed_event: tuple[str, str] | None = None
    """Source and ID of the event whose failed invocation it ends."""

    @property
    def is_error(self) -> bool:
        """Whether it reports an error."""
        return self.level not in NON_ERROR_LEVELS


def split_line(raw: str) -> tuple[str, Mapping[str, Any] | None]:
    """Split a line into its printed text and the JSON object that follows, or None.

    If code prints without a newline, as progress bars do, the runtime's next record follows on the same line.
    """
    for start in dict.fromkeys((0, raw.rfind(RECORD_START))):
        if start >= 0 and raw.startswith("{", start):
            with contextlib.suppress(ValueError):
                return raw[:start], untrusted_json.loads(raw[start:])
    return raw, None


def parse_message(raw: str) -> Message:
    """Parse a line for display. Text that is not a logger's JSON is not changed."""
    printed, record = split_line(raw)
    if record is None or not {"level", "message"} <= record.keys():
        return Message(text=raw)
    level, message = str(record["level"]), record["message"]
    event: Any = record.get("cloudevent")
    ends_invocation = isinstance(event, dict) and message in (_HANDLED, _NOT_HANDLED)
    failed = ends_invocation and message == _NOT_HANDLED
    words = [_describe_invocation(record)] if ends_invocation else [str(message), *_format_fields(record)]
    return Message(
        level=level,
        text=" ".join((printed, *words)).strip(),
        stack=str(record.get("stack") or "").rstrip(),
        is_routine=level in NON_ERROR_LEVELS and record.get("logger") == "wrapper" and not printed,
        failed_event=(str(event.get("source", "")), str(event.get("id", ""))) if failed else None,
    )


def request_of(record: Mapping[str, Any]) -> str:
    """Return the method and path from an HTTP request's last line. Empty for other invocations."""
    http = record.get("http")
    return f"{http.get('method')} {http.get('path')}"[:_PATH_CHARACTERS] if isinstance(http, dict) else ""


def _describe_invocation(record: Mapping[str, Any]) -> str:
    """Describe an invocation in one line, such as `order.paid 17 succeeded in 3 ms`."""
    event, invocation = record["cloudevent"], record.get("invocation")
    name = str(event.get("subject") or event.get("id") or "")
    if (
        name == f"{record.get('third_party_id')}/{record.get('parser_id')}"
    ):  # the subject of a direct invocation
        name = str(event.get("id") or "")
    name = _UUID.sub(r"\1", name)[:_NAME_CHARACTERS]
    subject = f"{texts.invocation_kind(str(event.get('type') or 'parser.start'))} {name}".strip()
    ms: Any = invocation.get("duration_ms") if isinstance(invocation, dict) else None
    duration = time_texts.format_duration(ms / 1000) if _is_duration(ms) else ""
    outcome = "succeeded"
    if request := request_of(record):
        subject, outcome = request, f"returned {record['http'].get('status')}"
    if record["message"] == _HANDLED:
        return f"{subject} {outcome}" + (f" in {duration}" if duration else "")
    error = str(record.get("error") or "").partition("\n")[0]
    return f"{subject} failed" + (f" after {duration}" if duration else "") + (f": {error}" if error else "")


def _format_fields(record: Mapping[str, Any]) -> Iterator[str]:
    """Yield a line's formatted fields. The error is omitted if the line's stack contains it."""
    hidden = _STANDARD_FIELDS | _RUNTIME_FIELDS if "parser_id" in record else _STANDARD_FIELDS
    for name, value in record.items():
        if name in hidden or (name == "error" and str(value) in str(record.get("stack"))):
            continue
        plain = isinstance(value, str) and _UNQUOTED_VALUE.fullmatch(value)
        yield f"{name}={value if plain else json.dumps(value, ensure_ascii=False)}"


SECOND: Final = 10**9
"""Nanoseconds in a second."""


class PodLine(NamedTuple):
    """One line of a pod's log."""

    at: int
    """Time in nanoseconds since 1970."""
    pod: str
    revision: int | None
    """Number of the deployment, or None if unknown."""
    text: str


# Finds the lines of individual invocations in a pod's log.
#
# The runtimes write lines with their invocation's IDs, and end each invocation with such a line. What a
# handler prints has no IDs, so it belongs to the invocations that were running at the time.

MAX_LINES: Final = 100
"""Maximum number of lines per invocation. The last ones are kept."""

HANDLED: Final = '"the event was handled"'
NOT_HANDLED: Final = '"the event was not handled"'
"""Substrings of the lines with which the runtimes end invocations."""

_MAX_DURATION_MS: Final = 10**9
_YEARS: Final = range(1971, 2200)
"""The years that date arithmetic and index keys support."""
_MAX_CLOCK_SKEW: Final = datetime.timedelta(minutes=1)
"""How far the timestamp in a line's JSON may be ahead of the line's own timestamp."""
_MAX_RECENT_LINES: Final = 1000
"""Number of a pod's recent lines that are searched for an invocation's lines."""
_WRITE_DELAY: Final = datetime.timedelta(milliseconds=50)
"""How long after its timestamp a runtime may write the line of a successful invocation."""


class _RecentLine:
    """A line that is parsed at most once, however many invocations overlap it."""

    def __init__(self, line: PodLine) -> None:
        self.line = line

    @cached_property
    def origin(self) -> tuple[datetime.datetime, object]:
        """Its time, and the ID of its invocation or None."""
        record = json_record(self.line.text)
        return timestamp_of(self.line, record), _invocation_fields(record).get("id")


class RecentLines:
    """The latest lines of one pod."""

    def __init__(self) -> None:
        self._lines: deque[_RecentLine] = deque(maxlen=_MAX_RECENT_LINES)

    def append(self, line: PodLine) -> None:
        """Add a line."""
        self._lines.append(_RecentLine(line))

    def of_invocation(
        self, end: PodLine, record: Mapping[str, Any], max_lines: int = MAX_LINES
    ) -> list[PodLine]:
        """Return the last lines, in order, of the invocation that the line `end` finishes."""
        invocation_id, duration_ms = (
            str(_invocation_fields(record).get("id", "")),
            _invocation_fields(record).get("duration_ms") or 0,
        )
        earliest = timestamp_of(end, record) - datetime.timedelta(milliseconds=duration_ms) - _WRITE_DELAY
        lines = list[PodLine]()
        for recent in reversed(self._lines):
            logged_at, owner = recent.origin
            if logged_at < earliest or len(lines) == max_lines:
                break
            if owner is None or owner == invocation_id:
                lines.append(recent.line)
        return lines[::-1]


class EventLines:
    """Collects one pod's lines for the invocations of one event."""

    def __init__(self, source: str, id: str) -> None:
        self._event = source, id
        self._recent = RecentLines()

    def feed(self, line: PodLine) -> list[PodLine]:
        """Add the next line. If it ends an invocation of the event, return that invocation's lines."""
        record, lines = invocation_end_record(line), list[PodLine]()
        if record and (record["cloudevent"].get("source"), record["cloudevent"].get("id")) == self._event:
            lines = [*self._recent.of_invocation(line, record, _MAX_RECENT_LINES), line]
        self._recent.append(line)
        return lines


def correlated(lines: Iterable[PodLine], correlation_id: str) -> Sequence[PodLine]:
    """Return the lines that name a correlation ID, and those of the invocations that have it.

    Each pod's lines must be given in order. The result is sorted by time.
    """
    pattern = re.compile(rf"(?<![\w-]){re.escape(correlation_id)}(?![\w-])")
    pods = defaultdict[str, RecentLines](RecentLines)
    matches = dict[PodLine, None]()
    for line in lines:
        recent = pods[line.pod]
        if pattern.search(line.text):
            record = json_record(line.text)
            if _is_duration(_invocation_fields(record).get("duration_ms")):
                matches |= dict.fromkeys(recent.of_invocation(line, record))
            matches[line] = None
        recent.append(line)
    return sorted(matches, key=lambda line: (line.at, line.pod))


def json_record(text: str) -> Mapping[str, Any]:
    """Return a line's JSON object, or an empty mapping if it has none."""
    return split_line(text)[1] or {}


def invocation_end_record(line: PodLine) -> Mapping[str, Any] | None:
    """Return a line's record if it ends an invocation. Functions can forge such lines."""
    if NOT_HANDLED not in line.text and HANDLED not in line.text:
        return None
    record = json_record(line.text)
    duration_ms = _invocation_fields(record).get("duration_ms") or 0
    sections = (record.get("cloudevent"), record.get("invocation") or {})
    is_from_runtime = record.get("logger") == "wrapper" and all(
        isinstance(section, dict) for section in sections
    )
    return record if is_from_runtime and _is_duration(duration_ms) else None


def _is_duration(value: object) -> bool:
    return isinstance(value, int | float) and 0 <= value < _MAX_DURATION_MS


def _invocation_fields(record: Mapping[str, Any]) -> Mapping[str, Any]:
    invocation = record.get("invocation")
    return invocation if isinstance(invocation, dict) else {}


def timestamp_of(line: PodLine, record: Mapping[str, Any]) -> datetime.datetime:
    """Return the time in a line's JSON if it is plausible, or else the line's own time.

    A time in the future would keep a run at the top of the lists that all tenants share.
    """
    written = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
    with contextlib.suppress(KeyError, ValueError, TypeError):
        parsed = datetime.datetime.fromisoformat(record["timestamp"])
        if parsed.tzinfo and parsed.year in _YEARS and parsed <= written + _MAX_CLOCK_SKEW:
            return parsed
    return written


# Finds a function's progress in its log: the latest structured line with a `progress` field.


def progress(lines: Iterable[PodLine]) -> JobProgressJson | None:
    """Return the value, message and time of the latest progress report, or None."""
    for line in sorted(lines, key=lambda line: line.at, reverse=True):
        record = json_record(line.text) if '"progress"' in line.text else {}
        if "message" in record and isinstance(value := record.get("progress"), int | float | str):
            logged_at = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
            return {"value": value, "message": str(record["message"]), "at": logged_at.isoformat()}
    return None
