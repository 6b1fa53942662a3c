"""Reads and validates the fields of an event's data. Problems are recorded and do not stop parsing.

These readers have no side effects and use only the standard library. `automation.events.parser` composes
them into events. A reader that records a problem returns a placeholder of the right type. The caller drops
the event if there are problems.

A `Rule` finds an event's function and builds the typed event. The table of rules is in `parser`.
"""

import datetime
import functools
import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final
from urllib.parse import unquote

from automation.errors import InvalidEvent
from automation.events.http_binding import PREFIX
from automation.events.model import Event, EventMeta, FunctionId
from automation.events.string_formats import Syntax, one_of

MAX_SHOWN_CHARACTERS: Final = 80
"""Length to which error messages truncate a rejected value, which may be of any size."""

_QUOTED: Final = re.compile(r'"((?:[^"\\]|\\.)*)"')
_ESCAPED: Final = re.compile(r"\\(.)")


def parse_time(value: Any) -> datetime.datetime | None:
    """Parse a time and convert it to UTC. Return None if it is invalid, naive or out of range."""
    try:
        parsed = datetime.datetime.fromisoformat(value) if isinstance(value, str) else value
        aware = isinstance(parsed, datetime.datetime) and parsed.tzinfo is not None
        return parsed.astimezone(datetime.UTC) if aware else None
    except (ValueError, OverflowError):
        return None


TIME: Final = Syntax("a time such as 2026-11-01T00:00:00Z", lambda text: parse_time(text) is not None)


def as_utf8(value: str) -> str:
    """Decode an HTTP header's value, which was read as latin-1, as UTF-8 if it is valid UTF-8.

    The CloudEvents SDK for Go, which all of Knative uses, sends attributes without percent-encoding.
    """
    try:
        return value.encode("latin-1").decode()
    except UnicodeError:
        return value


def header_text(value: str) -> str:
    """Return an HTTP header's value as UTF-8, without enclosing double quotes.

    Percent-encoded attributes (CloudEvents, HTTP binding, 3.1.3.2) are not decoded here.
    """
    if value.startswith('"') and (quoted := _QUOTED.fullmatch(value)):
        value = _ESCAPED.sub(r"\1", quoted[1])
    return value if value.isascii() else as_utf8(value)


def header_attributes(headers: Mapping[str, str]) -> dict[str, str]:
    """Return the attributes of a binary-mode event. Headers may be percent-encoded or raw UTF-8."""
    return {
        name.removeprefix(PREFIX): unquote(header_text(value))
        for name, value in headers.items()
        if name.startswith(PREFIX)
    }


def as_integer(value: Any) -> int | None:
    """Return a value as an integer, or None. As in JSON Schema, 30.0 is an integer and true is not."""
    if isinstance(value, float) and value.is_integer():
        return int(value)
    return value if isinstance(value, int) and not isinstance(value, bool) else None


def format_value(value: Any) -> str:
    """Format a JSON value for an error message as short ASCII text, never as a whole document."""
    if isinstance(value, dict):
        return "an object"
    if isinstance(value, list):
        return "a list"
    text = value[:MAX_SHOWN_CHARACTERS] if isinstance(value, str) else value
    ellipsis = "..." if isinstance(value, str) and len(value) > MAX_SHOWN_CHARACTERS else ""
    return json.dumps(text)[: 6 * MAX_SHOWN_CHARACTERS] + ellipsis


@functools.cache
def spellings(name: str) -> tuple[str, ...]:
    """Return a snake_case field name and its camelCase form."""
    head, *rest = name.split("_")
    return tuple(dict.fromkeys((name, head + "".join(part.capitalize() for part in rest))))


@functools.cache
def _all_spellings(names: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(spelling for name in names for spelling in spellings(name))


class Fields:
    """The fields of one JSON object, looked up by snake_case name or its camelCase spelling.

    `null` counts as absent. Problems are appended to the caller's list.
    """

    def __init__(self, data: Mapping[str, Any], problems: list[str], where: str = "") -> None:
        self.data = data
        self.problems = problems
        self._where = where
        """Path of the object in error messages, such as `spec.scaling`. Empty for the top-level data."""

    def path(self, name: str) -> str:
        """Return a field's path for error messages. Nested fields use camelCase, as in the docs."""
        return f"{self._where}.{spellings(name)[-1]}" if self._where else name

    def add_problem(self, name: str, problem: str) -> None:
        """Record a problem with a field."""
        self.problems.append(f"{name}: {problem}")

    def reject(self, name: str, value: Any, allowed: str) -> None:
        """Record that a field's value is not allowed, and what is allowed."""
        self.add_problem(name, f"{format_value(value)} is not allowed; allowed: {allowed}")

    @property
    def names(self) -> frozenset[str]:
        """Names of all fields that are present, in the sender's spelling."""
        return frozenset(name for name, value in self.data.items() if value is not None)

    def has(self, *names: str) -> bool:
        """Return whether any of the fields is present, in any spelling."""
        return any(self.data.get(spelling) is not None for spelling in _all_spellings(names))

    def value(self, *names: str) -> Any:
        """Return the value of a field that has several names, or None if it is absent.

        Different values under two of the names are recorded as a problem. `1` and `true` are different.
        """
        present = [
            (spelling, value)
            for spelling in _all_spellings(names)
            if (value := self.data.get(spelling)) is not None
        ]
        if not present:
            return None
        (first_name, value), *others = present
        for other, other_value in others:
            if (isinstance(other_value, bool), other_value) != (isinstance(value, bool), value):
                self.add_problem(
                    self.path(other),
                    f"{format_value(other_value)} conflicts with {first_name} {format_value(value)}; send "
                    f"only one of them",
                )
        return value

    def text(self, *names: str, syntax: Syntax) -> str | None:
        """Return an optional string of the given syntax."""
        value = self.value(*names)
        if value is None or (isinstance(value, str) and syntax.accepts(value)):
            return value
        self.reject(self.path(names[0]), value, syntax.allowed)
        return None

    def required(self, *names: str, syntax: Syntax) -> str:
        """Return a required string, or an empty one if there is a problem."""
        value = self.text(*names, syntax=syntax)
        if value is None and not self.has(*names):
            self.add_problem(self.path(names[0]), f"missing; send {' or '.join(names)}: {syntax.allowed}")
        return value or ""

    def choice(self, *names: str, allowed: tuple[str, ...]) -> str | None:
        """Return an optional string that must be in a list."""
        return self.text(*names, syntax=one_of(*allowed))

    def integer(self, *names: str, minimum: int, maximum: int) -> int | None:
        """Return an optional integer within inclusive bounds."""
        value = self.value(*names)
        if value is None:
            return None
        number = as_integer(value)
        if number is not None and minimum <= number <= maximum:
            return number
        self.reject(self.path(names[0]), value, f"an integer from {minimum} to {maximum}")
        return None

    def flag(self, *names: str) -> bool:
        """Return a boolean, or False if the field is absent."""
        value = self.value(*names)
        if value is None or isinstance(value, bool):
            return bool(value)
        self.reject(self.path(names[0]), value, "true or false")
        return False

    def lines(self, *names: str, most: int, limit: int) -> tuple[str, ...]:
        """Return the last `most` strings of a list, each truncated to `limit` characters."""
        value = self.value(*names)
        if value is None:
            return ()
        if not isinstance(value, list) or not all(isinstance(line, str) for line in value):
            self.reject(self.path(names[0]), value, "a list of strings")
            return ()
        return tuple(line[:limit].encode("utf-8", "replace").decode("utf-8") for line in value[-most:])

    def free_text(self, *names: str, limit: int) -> str:
        """Return the last `limit` characters of a free-form string. Other types are rejected."""
        value = self.value(*names)
        if value is None:
            return ""
        if not isinstance(value, str):
            self.reject(self.path(names[0]), value, "text")
            return ""
        return value[-limit:].encode("utf-8", "replace").decode("utf-8")


def section(fields: Fields, name: str, *allowed: str) -> Fields:
    """Return a nested object's fields. Another type, or a field not in `allowed`, is a problem."""
    value, path = fields.value(name), fields.path(name)
    if value is not None and not isinstance(value, dict):
        fields.reject(path, value, "an object")
    nested = Fields(value if isinstance(value, dict) else {}, fields.problems, path)
    if allowed:
        reject_unknown_fields(nested, path, *allowed)
    return nested


def without_none(**values: Any) -> dict[str, Any]:
    """Return the values that are not None, so that the other fields keep their defaults."""
    return {name: value for name, value in values.items() if value is not None}


def reject_unknown_fields(fields: Fields, where: str, *names: str) -> None:
    """Record a problem for every field that is not in `names`."""
    known = {spelling for name in names for spelling in spellings(name)}
    for name in fields.names - known:
        allowed = ", ".join(spellings(allowed_name)[-1] for allowed_name in names)
        fields.add_problem(f"{where}.{name[:64]}", f"unknown field; allowed: {allowed}")


MAX_PROBLEMS: Final = 100
"""Maximum number of problems that one error lists."""


@dataclass(frozen=True)
class ParseContext:
    """An event during parsing: its envelope, its function (None only for notices) and its data."""

    meta: EventMeta
    function: FunctionId | None
    fields: Fields
    version: str
    """Version of the data, see `automation.events.types`."""
    data: Any = None
    """The data as received, for events that carry any JSON."""
    attributes: Mapping[str, Any] = field(default_factory=dict)

    @property
    def required_function(self) -> FunctionId:
        """The function, for event types that always have one."""
        assert self.function is not None, "only notices are identified by `if_named`"
        return self.function


@dataclass(frozen=True)
class Rule:
    """The rule for one event type: `identify` finds the function, and `build` returns the typed event.

    Both record problems in the fields and continue. The parser then rejects an event that has problems.
    """

    identify: Callable[[EventMeta, Fields], FunctionId | None]
    build: Callable[[ParseContext], Event]
    any_data: bool = False
    """Whether the data may be any JSON value, not only an object."""


def validation_error(problems: list[str]) -> InvalidEvent:
    """Return the error for a non-empty list of problems. It lists the first MAX_PROBLEMS."""
    unique = tuple(dict.fromkeys(problems))
    message = unique[0] if len(unique) == 1 else f"the event has {len(unique)} problems; see details"
    return InvalidEvent(message, details=unique[:MAX_PROBLEMS])
