"""Finds the lines of individual invocations in a pod's log.

The runtimes write lines with their invocation's IDs, and end each invocation with such a line. The Python
and Node.js runtimes also add the ID to what a handler prints. Other output, such as that of a Go program or a
child process, has no ID. It is included for all invocations that were running at the time, and readers must
show it as uncertain.

Existing images keep writing the messages that end an invocation, so their text must not change.
"""

import datetime
import re
from collections import defaultdict, deque
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any, Final

from automation.logs.lines import PodLine, invocation_of, is_duration, json_record, timestamp_of

MAX_LINES: Final = 100
"""Maximum number of lines per invocation. The last ones are kept."""

HANDLED: Final = '"the event was handled"'
NOT_HANDLED: Final = '"the event was not handled"'
"""Substrings of the lines with which the runtimes end invocations."""


_MAX_RECENT_LINES: Final = 1000
"""Number of a pod's recent lines that are searched for an invocation's lines."""
_NEVER_ESCAPED: Final = re.compile(r'(?:^")?[\w.:/@#-]+(?:"$)?', re.ASCII)
_WRITE_DELAY: Final = datetime.timedelta(milliseconds=50)
"""How long after its timestamp a runtime may write the line of a successful invocation."""


class _RecentLine:
    """A line that is parsed at most once, however many invocations overlap it."""

    def __init__(self, line: PodLine) -> None:
        self.line = line

    @cached_property
    def origin(self) -> tuple[datetime.datetime, str]:
        """Its time, and the ID of its invocation or ""."""
        return timestamp_of(self.line, json_record(self.line.text)), invocation_of(self.line.text)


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
            if owner in ("", invocation_id):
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


def correlated(lines: Iterable[PodLine], correlation_id: str, event_id: str = "") -> Sequence[PodLine]:
    """Return the lines that name a correlation ID and an event, and those of the invocations that have them.

    An empty ID matches everything. Each pod's lines must be given in order. The result is sorted by time.
    """
    pattern, part = _whole_word(correlation_id), unescaped_part(event_id)
    pods = defaultdict[str, RecentLines](RecentLines)
    matches = dict[PodLine, None]()
    for line in lines:
        recent = pods[line.pod]
        has_event = not event_id or (part in line.text and event_of(line.text).get("id") == event_id)
        if has_event and (not correlation_id or pattern.search(line.text)):
            record = json_record(line.text)
            if is_duration(_invocation_fields(record).get("duration_ms")):
                matches |= dict.fromkeys(recent.of_invocation(line, record, _MAX_RECENT_LINES))
            matches[line] = None
        recent.append(line)
    return sorted(matches, key=lambda line: (line.at, line.pod))


def event_of(text: str) -> Mapping[str, Any]:
    """Return the attributes of the event that a line's record names, or an empty mapping."""
    event = json_record(text).get("cloudevent")
    return event if isinstance(event, dict) else {}


def unescaped_part(event_id: str) -> str:
    """Return a text that every line with an event's ID contains, however its runtime escapes JSON.

    It includes the quotes where it can, because an ID such as `17` is a part of most lines.
    """
    return max(_NEVER_ESCAPED.findall(f'"{event_id}"'), key=len, default='"cloudevent"')


def is_uncertain(text: str, correlation_id: str = "") -> bool:
    """Return whether only its time links a selected line to an invocation, or to a correlation ID."""
    return not (invocation_of(text) or (correlation_id and _whole_word(correlation_id).search(text)))


def _whole_word(text: str) -> re.Pattern[str]:
    return re.compile(rf"(?<![\w-]){re.escape(text)}(?![\w-])")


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
    return record if is_from_runtime and is_duration(duration_ms) else None


def _invocation_fields(record: Mapping[str, Any]) -> Mapping[str, Any]:
    invocation = record.get("invocation")
    return invocation if isinstance(invocation, dict) else {}
