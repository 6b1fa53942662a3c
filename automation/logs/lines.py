"""Lines of functions' logs: what each says to people, and the call that it belongs to. Pure."""

import contextlib
import datetime
import json
import re
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final, NamedTuple

from automation import untrusted_json
from automation.functions import texts

# What a line says to people, for terminal, console and runs alike.

_HANDLED: Final = "the event was handled"
_NOT_HANDLED: Final = "the event was not handled"
"""A runtime's last line for a call has one of these."""
RECORD_START: Final = '{"timestamp":'
"""How all lines of the runtimes begin."""
QUIET: Final = ("", "debug", "info")
"""Levels that report no error."""
_SHOWN_APART: Final = frozenset({"timestamp", "level", "message", "stack"})
_OF_RUNTIMES: Final = frozenset(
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
"""What the runtimes add to each line; with other loggers, such as winston, these names are its own."""
_PLAIN: Final = re.compile(r"[^\s\"=]+")
_UUID: Final = re.compile(r"([0-9a-f]{8})(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_NAME_CHARACTERS: Final = 60
_PATH_CHARACTERS: Final = 200


@dataclass(frozen=True, kw_only=True)
class Message:
    """A line that a function printed, or a message of its logger or its runtime."""

    level: str = ""
    """Empty: the function's code printed the line."""
    text: str
    """The message with its fields: `charging order=17 shop="north gate"`."""
    stack: str = ""
    is_routine: bool = False
    """Whether it only says that the runtime does its work."""
    failed_event: tuple[str, str] | None = None
    """Source and id of the event whose failed call it ends."""

    @property
    def is_error(self) -> bool:
        """Whether it reports an error."""
        return self.level not in QUIET


def parts_of(raw: str) -> tuple[str, Mapping[str, Any] | None]:
    """Return what was printed in a line, and the JSON object after that; None: it has none.

    Code that prints without a line end, as progress bars do, has the runtime's next line follow in the same.
    """
    for start in dict.fromkeys((0, raw.rfind(RECORD_START))):
        if start >= 0 and raw.startswith("{", start):
            with contextlib.suppress(ValueError):
                return raw[:start], untrusted_json.loads(raw[start:])
    return raw, None


def read(raw: str) -> Message:
    """Return what a line says. Text that is not a logger's JSON is kept unchanged."""
    printed, told = parts_of(raw)
    if told is None or not {"level", "message"} <= told.keys():
        return Message(text=raw)
    level, message = str(told["level"]), told["message"]
    event: Any = told.get("cloudevent")
    ends_call = isinstance(event, dict) and message in (_HANDLED, _NOT_HANDLED)
    failed = ends_call and message == _NOT_HANDLED
    said = [_call(told)] if ends_call else [str(message), *_fields(told)]
    return Message(
        level=level,
        text=" ".join((printed, *said)).strip(),
        stack=str(told.get("stack") or "").rstrip(),
        is_routine=level in QUIET and told.get("logger") == "wrapper" and not printed,
        failed_event=(str(event.get("source", "")), str(event.get("id", ""))) if failed else None,
    )


def request_of(told: Mapping[str, Any]) -> str:
    """Return method and path in the last line of a request of the web; empty for other calls."""
    http = told.get("http")
    return f"{http.get('method')} {http.get('path')}"[:_PATH_CHARACTERS] if isinstance(http, dict) else ""


def _call(told: Mapping[str, Any]) -> str:
    """Return a call in one line: `order.paid 17 was handled in 3 ms`."""
    event, call = told["cloudevent"], told.get("invocation")
    name = str(event.get("subject") or event.get("id") or "")
    if name == f"{told.get('third_party_id')}/{told.get('parser_id')}":  # as calls have it
        name = str(event.get("id") or "")
    name = _UUID.sub(r"\1", name)[:_NAME_CHARACTERS]
    what = f"{texts.call_kind(str(event.get('type') or 'parser.start'))} {name}".strip()
    ms: Any = call.get("duration_ms") if isinstance(call, dict) else None
    took = texts.seconds(ms / 1000) if _is_duration(ms) else ""
    done = "succeeded"
    if request := request_of(told):
        what, done = request, f"returned {told['http'].get('status')}"
    if told["message"] == _HANDLED:
        return f"{what} {done}" + (f" in {took}" if took else "")
    error = str(told.get("error") or "").partition("\n")[0]
    return f"{what} failed" + (f" after {took}" if took else "") + (f": {error}" if error else "")


def _fields(told: Mapping[str, Any]) -> Iterator[str]:
    """Yield a line's fields; an error is left out if the line's stack has it."""
    hidden = _SHOWN_APART | _OF_RUNTIMES if "parser_id" in told else _SHOWN_APART
    for name, value in told.items():
        if name in hidden or (name == "error" and str(value) in str(told.get("stack"))):
            continue
        plain = isinstance(value, str) and _PLAIN.fullmatch(value)
        yield f"{name}={value if plain else json.dumps(value, ensure_ascii=False)}"


SECOND: Final = 10**9
"""Nanoseconds in a second."""


class PodLine(NamedTuple):
    """One line of a pod's log."""

    at: int
    """Time in nanoseconds since 1970."""
    pod: str
    revision: int | None
    """Number of the deployment; None: not known."""
    text: str


# Finds the lines of single calls in the log of a pod.
#
# The runtimes write lines with the ids of their call, and end each call with one. What a handler prints has
# no ids: it belongs to a call if it was written meanwhile.

MAX_LINES: Final = 100
"""Lines of one call: its last ones."""

HANDLED: Final = '"the event was handled"'
NOT_HANDLED: Final = '"the event was not handled"'
"""What the lines have by which the runtimes end calls."""

_LONGEST: Final = 10**9
"""Milliseconds that no call takes."""
_YEARS: Final = range(1971, 2200)
"""Of times that can be reckoned with, and that keys of lists can hold."""
_AHEAD: Final = datetime.timedelta(minutes=1)
"""How much later than a line's own time the time in its JSON may be."""
_RECENT: Final = 1000
"""Lines of a pod that are looked through for those of a call."""
_LATE: Final = datetime.timedelta(milliseconds=50)
"""How much later than its time a runtime may write the line of a call that went well."""


class _RecentLine:
    """A line that is parsed at most once, however many calls overlap it."""

    def __init__(self, line: PodLine) -> None:
        self.line = line

    @cached_property
    def origin(self) -> tuple[datetime.datetime, object]:
        """Its time, and the id of its call; None if it names no call."""
        record = told_in(self.line.text)
        return moment_of(self.line, record), _call_in(record).get("id")


class RecentLines:
    """The latest lines of one pod, to which each further one is added."""

    def __init__(self) -> None:
        self._lines: deque[_RecentLine] = deque(maxlen=_RECENT)

    def append(self, line: PodLine) -> None:
        """Add a line."""
        self._lines.append(_RecentLine(line))

    def of_call(self, end: PodLine, said: Mapping[str, Any], most: int = MAX_LINES) -> list[PodLine]:
        """Return the last lines, in their order, of the call that ends now with a line that says this."""
        call, took = str(_call_in(said).get("id", "")), _call_in(said).get("duration_ms") or 0
        earliest = moment_of(end, said) - datetime.timedelta(milliseconds=took) - _LATE
        found = list[PodLine]()
        for recent in reversed(self._lines):
            moment, owner = recent.origin
            if moment < earliest or len(found) == most:
                break
            if owner is None or owner == call:
                found.append(recent.line)
        return found[::-1]


class EventLines:
    """The lines of one pod that belong to calls for one event, each call's once it has ended."""

    def __init__(self, source: str, id: str) -> None:
        self._event = source, id
        self._recent = RecentLines()

    def feed(self, line: PodLine) -> list[PodLine]:
        """Add the next line; return those of the call that ends with it, if it is one for the event."""
        told, found = last_of_call(line), list[PodLine]()
        if told and (told["cloudevent"].get("source"), told["cloudevent"].get("id")) == self._event:
            found = [*self._recent.of_call(line, told, _RECENT), line]
        self._recent.append(line)
        return found


def correlated(lines: Iterable[PodLine], correlation_id: str) -> Sequence[PodLine]:
    """Return the lines that name a correlation id, and those of calls that have it.

    Lines of each pod are given in their order, and all are returned in theirs.
    """
    named = re.compile(rf"(?<![\w-]){re.escape(correlation_id)}(?![\w-])")
    pods = defaultdict[str, RecentLines](RecentLines)
    found = dict[PodLine, None]()
    for line in lines:
        recent = pods[line.pod]
        if named.search(line.text):
            told = told_in(line.text)
            if _is_duration(_call_in(told).get("duration_ms")):
                found |= dict.fromkeys(recent.of_call(line, told))
            found[line] = None
        recent.append(line)
    return sorted(found, key=lambda line: (line.at, line.pod))


def told_in(text: str) -> Mapping[str, Any]:
    """Return a line's JSON object; empty for other lines."""
    return parts_of(text)[1] or {}


def last_of_call(line: PodLine) -> Mapping[str, Any] | None:
    """Return what a line says if a runtime ends a call with it; functions may write lines that look so."""
    if NOT_HANDLED not in line.text and HANDLED not in line.text:
        return None
    told = told_in(line.text)
    took = _call_in(told).get("duration_ms") or 0
    parts = (told.get("cloudevent"), told.get("invocation") or {})
    is_runtimes = told.get("logger") == "wrapper" and all(isinstance(part, dict) for part in parts)
    return told if is_runtimes and _is_duration(took) else None


def _is_duration(value: object) -> bool:
    return isinstance(value, int | float) and 0 <= value < _LONGEST


def _call_in(told: Mapping[str, Any]) -> Mapping[str, Any]:
    call = told.get("invocation")
    return call if isinstance(call, dict) else {}


def moment_of(line: PodLine, told: Mapping[str, Any]) -> datetime.datetime:
    """Return the time in a line's JSON if it can be one, else that of the line.

    A time in the future would keep a run at the top of the lists that all tenants share.
    """
    written = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
    with contextlib.suppress(KeyError, ValueError, TypeError):
        found = datetime.datetime.fromisoformat(told["timestamp"])
        if found.tzinfo and found.year in _YEARS and found <= written + _AHEAD:
            return found
    return written


# Finds in a function's log how far it is: the latest structured line with a field `progress`.


def progress(lines: Iterable[PodLine]) -> dict[str, Any] | None:
    """Return value, text and time of the latest progress; None if the function reports none."""
    for line in sorted(lines, key=lambda line: line.at, reverse=True):
        told = told_in(line.text) if '"progress"' in line.text else {}
        if "message" in told and isinstance(value := told.get("progress"), int | float | str):
            at = datetime.datetime.fromtimestamp(line.at / SECOND, datetime.UTC)
            return {"value": value, "message": str(told["message"]), "at": at.isoformat()}
    return None
