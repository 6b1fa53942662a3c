"""Reads and writes a function's state as JSON text, the output `record` of its stack. Pure.

The record is one string, which the Pulumi SDK handles much faster than a tree of values.

The types of the dataclasses' fields say how these are read. Fields that only a newer version knows stay with
the object that they belong to, until another one takes its place.
"""

import datetime
import json
from collections.abc import Callable
from dataclasses import field, fields, is_dataclass, make_dataclass, replace
from enum import Enum
from functools import cache, partial
from types import NoneType
from typing import Any, Final, get_args, get_origin, get_type_hints

from automation.events.configuration import PLAIN
from automation.events.model import FunctionId
from automation.functions.plans import PendingApproval
from automation.functions.state import FunctionState

VERSION: Final = 1

_BESIDE_PARKED: Final[dict[str, Any]] = {"by": "", "senders": (), "summary": ()}
"""Fields of a pending approval beside `parked`, where replicas of older versions refuse unknown ones."""

RECORD: Final = "record"
"""Name of the stack output that holds the state."""

_NEWER: Final = "newer_fields"
"""Name of the dictionary with an object's fields that only a newer version knows."""


class UnreadableRecord(ValueError):
    """The text is not a record, or its version is not supported."""


def dumps(state: FunctionState) -> str:
    """Return the state as JSON; `loads` gives it back."""
    beside = {f"parked_{name}": getattr(state.parked, name, None) for name in _BESIDE_PARKED}
    data = {"version": VERSION, **_fields(state), **{name: value for name, value in beside.items() if value}}
    if state.handler is not None:  # An empty one has a meaning: no event has named one.
        data["handler"] = state.handler
    # Frozen dataclasses cannot contain themselves, and the check would take a tenth of the time.
    return json.dumps(data, separators=(",", ":"), default=_plain, check_circular=False)


def loads(text: str) -> FunctionState:
    """Return the state that `dumps` wrote. Raises UnreadableRecord."""
    try:
        data = json.loads(text)
        if data.pop("version") != VERSION:
            raise ValueError(f"expected version {VERSION}")
        beside = {name: data.pop(f"parked_{name}", ()) for name in _BESIDE_PARKED}
        if "parked" in data:
            data["parked"] |= {name: value for name, value in beside.items() if value}
        state: FunctionState = _read(FunctionState, data)
        return state
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise UnreadableRecord(f"cannot read the stack's record: {type(error).__name__} {error}") from error


def _fields(item: Any) -> dict[str, Any]:
    """Return a dataclass's fields without empty ones."""
    found = {key: value for key, value in vars(item).items() if value not in (None, "", ())}
    if found.get("configuration") == PLAIN:
        del found["configuration"]
    return found | found.pop(_NEWER) if _NEWER in found else found


def _plain(value: Any) -> Any:
    if isinstance(value, datetime.datetime):
        return value.astimezone(datetime.UTC).isoformat()
    if isinstance(value, FunctionId):
        return [value.third_party_id, value.parser_id]
    if isinstance(value, PendingApproval):
        value = replace(value, **_BESIDE_PARKED)
    return _fields(value)


def _read(kind: Any, data: dict[str, Any]) -> Any:
    """Return the object of a dataclass that `_fields` made the data of."""
    known, readers = _shape(kind)
    values = data | {name: read(data[name]) for name, read in readers if name in data}
    if known.issuperset(data):
        return kind(**values)
    newer = {name: values.pop(name) for name in data.keys() - known}
    return _with_newer_fields(kind)(**values, **{_NEWER: newer})


@cache
def _shape(kind: Any) -> tuple[frozenset[str], list[tuple[str, Callable[[Any], Any]]]]:
    """Return the names of a dataclass's fields, and how to read those that are more than plain JSON."""
    types = get_type_hints(kind)
    readers = [(one.name, reader) for one in fields(kind) if (reader := _reader(types[one.name]))]
    return frozenset(one.name for one in fields(kind)), readers


@cache
def _with_newer_fields(kind: Any) -> Any:
    """Return the dataclass with a place for fields that it does not know, which `replace` keeps."""
    added = [(_NEWER, dict[str, Any], field(hash=False))]
    return make_dataclass(kind.__name__, added, bases=(kind,), frozen=True, kw_only=True)


def _reader(kind: Any) -> Callable[[Any], Any] | None:
    """Return what makes a value of this type from its JSON; None: the JSON is the value."""
    if get_origin(kind) is tuple:
        read = _reader(get_args(kind)[0])
        return (lambda items: tuple(map(read, items))) if read else tuple
    if NoneType in get_args(kind):
        return _reader(get_args(kind)[0])
    if kind is datetime.datetime:
        return datetime.datetime.fromisoformat
    if kind is FunctionId:
        return lambda ids: FunctionId(*ids)
    if is_dataclass(kind):
        return partial(_read, kind)
    return kind if isinstance(kind, type) and issubclass(kind, Enum) else None
