"""Parses a function's log line: its message for display, its JSON record, its time and its progress.

Tenants write these lines, so every pattern that reads them must take linear time. `make fuzz` checks that.
Text that is shown to users must pass `parse_message` or `split_invocation`, which remove the invocation's ID.
"""

import contextlib
import datetime
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from automation.api_types.runs import JobProgressJson
from automation.events import untrusted_json
from automation.functions import texts, time_texts
from automation.functions.printed_lines import split_invocation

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
    ends_invocation: bool = False
    """Whether it is the runtime's report of a finished invocation."""
    failed_event: tuple[str, str] | None = None
    """Source and ID of the event whose failed invocation it ends."""

    @property
    def full_text(self) -> str:
        """The text, followed by the stack trace if there is one."""
        return "\n".join(filter(None, (self.text, self.stack)))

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
    """Parse a line of a pod's log for display."""
    return parse_printed(split_invocation(raw)[0])


def parse_printed(raw: str) -> Message:
    """Parse a line whose invocation ID has been removed. Text that is not a logger's JSON is not changed."""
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
        ends_invocation=ends_invocation,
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
    duration = time_texts.format_duration(ms / 1000) if is_duration(ms) else ""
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


_MAX_DURATION_MS: Final = 10**9
_YEARS: Final = range(1971, 2200)
"""The years that date arithmetic and index keys support."""
_MAX_CLOCK_SKEW: Final = datetime.timedelta(minutes=1)
"""How far the timestamp in a line's JSON may be ahead of the line's own timestamp."""


def json_record(text: str) -> Mapping[str, Any]:
    """Return a line's JSON object, or an empty mapping if it has none."""
    return split_line(text)[1] or {}


def invocation_of(text: str) -> str:
    """Return the ID of the invocation that wrote a line, or "" if the line does not name it."""
    if printed_by := split_invocation(text)[1]:
        return printed_by
    invocation = json_record(text).get("invocation")
    return str(invocation.get("id") or "") if isinstance(invocation, dict) else ""


def is_duration(value: object) -> bool:
    """Return whether a value is a plausible duration in milliseconds."""
    return isinstance(value, int | float) and 0 <= value < _MAX_DURATION_MS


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


def progress(lines: Iterable[PodLine]) -> JobProgressJson | None:
    """Return the value, message and time of the latest structured line with a `progress` field, or None."""
    for line in sorted(lines, key=lambda line: line.at, reverse=True):
        record = json_record(line.text) if '"progress"' in line.text else {}
        if "message" in record and isinstance(value := record.get("progress"), int | float | str):
            logged_at = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
            return {"value": value, "message": str(record["message"]), "at": logged_at.isoformat()}
    return None
