"""Serializes a function's state as JSON, for the `record` output of its stack.

The record is one string, which the Pulumi SDK handles much faster than a tree of values. Deserialization
follows the types of the dataclass fields. Fields that only a newer version knows stay attached to their
object until it is replaced.
"""

import datetime
import json
from collections.abc import Callable
from dataclasses import field, fields, is_dataclass, make_dataclass, replace
from enum import Enum
from functools import cache, partial
from types import NoneType
from typing import Any, Final, TypeVar, cast, get_args, get_origin, get_type_hints

from automation.events.configuration import EMPTY_CONFIGURATION
from automation.events.model import FunctionId
from automation.functions import record_layout
from automation.functions.pending_approval import PendingApproval
from automation.functions.spec import Spec
from automation.functions.state import STORED_AS, FunctionState

VERSION: Final = 1

_TOP_LEVEL_APPROVAL_FIELDS: Final[dict[str, Any]] = {"by": "", "senders": (), "summary": ()}
"""Pending approval fields that are stored outside `parked`."""

_CONVERTED_FIELDS: Final = ("build", "deployment", "previous", "rollout", "trial", "removed", "authors")
"""The fields whose stored layout differs from their types. See `record_layout`."""

RECORD: Final = "record"
"""Name of the stack output that holds the state."""

_NEWER_FIELDS: Final = "newer_fields"
"""Name of the dictionary with an object's fields that only a newer version knows."""

_T = TypeVar("_T")


class UnreadableRecord(ValueError):
    """The text is not a record, or its version is not supported."""


def dumps(state: FunctionState) -> str:
    """Serialize the state as JSON. `loads` is the inverse."""
    approval_fields = {
        f"parked_{name}": getattr(state.pending_approval, name, None) for name in _TOP_LEVEL_APPROVAL_FIELDS
    }
    data = {
        "version": VERSION,
        **_fields(state),
        **{name: value for name, value in approval_fields.items() if value},
    }
    if not state.suspended:
        del data["suspended"]
    data |= {name: json.loads(encode(data[name])) for name in _CONVERTED_FIELDS if name in data}
    record_layout.write_record(data, json.loads(encode(state.spec)))
    return encode(data)


def encode(data: object) -> str:
    """Serialize a dataclass, or JSON values that contain some. `decode` is the inverse."""
    # Frozen dataclasses cannot contain themselves, and the check would take a tenth of the time.
    return json.dumps(data, separators=(",", ":"), default=_to_json, check_circular=False)


def decode(kind: type[_T], text: str | bytes) -> _T:
    """Return the dataclass instance that `encode` wrote."""
    return cast(_T, _from_json(kind, json.loads(text)))


def loads(text: str) -> FunctionState:
    """Return the state that `dumps` wrote. Raises UnreadableRecord."""
    try:
        data = json.loads(text)
        if data.pop("version") != VERSION:
            raise ValueError(f"expected version {VERSION}")
        approval_fields = {name: data.pop(f"parked_{name}", ()) for name in _TOP_LEVEL_APPROVAL_FIELDS}
        if "parked" in data:
            data["parked"] |= {name: value for name, value in approval_fields.items() if value}
        record_layout.read_record(data)
        state: FunctionState = _from_json(FunctionState, data)
        return state
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise UnreadableRecord(f"cannot read the stack's record: {type(error).__name__} {error}") from error


def _fields(item: Any) -> dict[str, Any]:
    """Return a dataclass's non-empty fields."""
    # In a spec, an empty string means that there is none, and None that it is not recorded.
    empty = (None, ()) if isinstance(item, Spec) else (None, "", ())
    stored_names = _stored_names(cast(Any, type(item)))
    values = {stored_names.get(key, key): value for key, value in vars(item).items() if value not in empty}
    if values.get("configuration") == EMPTY_CONFIGURATION:
        del values["configuration"]
    return values | values.pop(_NEWER_FIELDS) if _NEWER_FIELDS in values else values


def _to_json(value: Any) -> Any:
    if isinstance(value, datetime.datetime):
        return value.astimezone(datetime.UTC).isoformat()
    if isinstance(value, FunctionId):
        return [value.third_party_id, value.parser_id, *([value.name] if value.is_renamed else [])]
    if isinstance(value, PendingApproval):
        value = replace(value, **_TOP_LEVEL_APPROVAL_FIELDS)
    return _fields(value)


def _from_json(kind: Any, data: dict[str, Any]) -> Any:
    """Return the dataclass instance for data that `_fields` produced."""
    field_names, readers = _shape(kind)
    if stored_names := _stored_names(kind):
        own_names = {stored: name for name, stored in stored_names.items()}
        data = {own_names.get(name, name): value for name, value in data.items()}
    values = data | {name: read(data[name]) for name, read in readers if name in data}
    if field_names.issuperset(data):
        return kind(**values)
    newer = {name: values.pop(name) for name in data.keys() - field_names}
    return _with_newer_fields(kind)(**values, **{_NEWER_FIELDS: newer})


@cache
def _stored_names(kind: Any) -> dict[str, str]:
    """Return the stored names of a dataclass's fields that have since been renamed."""
    return {spec.name: spec.metadata[STORED_AS] for spec in fields(kind) if STORED_AS in spec.metadata}


@cache
def _shape(kind: Any) -> tuple[frozenset[str], list[tuple[str, Callable[[Any], Any]]]]:
    """Return a dataclass's field names, and converters for the fields that are not plain JSON."""
    types = get_type_hints(kind)
    readers = [(spec.name, reader) for spec in fields(kind) if (reader := _reader(types[spec.name]))]
    return frozenset(spec.name for spec in fields(kind)), readers


@cache
def _with_newer_fields(kind: Any) -> Any:
    """Return a subclass with a field for unknown fields, so that `replace` preserves them."""
    added = [(_NEWER_FIELDS, dict[str, Any], field(hash=False))]
    return make_dataclass(kind.__name__, added, bases=(kind,), frozen=True, kw_only=True)


def _reader(kind: Any) -> Callable[[Any], Any] | None:
    """Return the converter from JSON to this type, or None if no conversion is needed."""
    if get_origin(kind) is tuple:
        read = _reader(get_args(kind)[0])
        return (lambda items: tuple(map(read, items))) if read else tuple
    if NoneType in get_args(kind):
        return _reader(get_args(kind)[0])
    if kind is datetime.datetime:
        return datetime.datetime.fromisoformat
    if kind is FunctionId:
        return lambda ids: FunctionId(*ids[:2]).with_name(ids[2]) if ids[2:] else FunctionId(*ids)
    if is_dataclass(kind):
        return partial(_from_json, kind)
    return kind if isinstance(kind, type) and issubclass(kind, Enum) else None
