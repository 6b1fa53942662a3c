"""`metadata.managedFields`: reading, changing and writing it, for plain writes and for server-side apply.

Departures from the real server: no cap on the number of Update managers, no special care of kubectl's
last-applied annotation, and one API version per kind, so that nothing is ever converted.
"""

from dataclasses import dataclass
from typing import Any, NamedTuple

from emulator.apiserver.errors import ApiError, Cause, apply_conflict, bad_request
from emulator.apiserver.schemas.types import ListType, MapType, Struct, Type
from emulator.apiserver.server_side_apply.field_sets import (
    FieldSet,
    difference,
    intersection,
    is_member,
    paths,
    union,
)
from emulator.apiserver.server_side_apply.owned_fields import (
    Changes,
    applied_set,
    child_type,
    is_granular_list,
    is_granular_map,
    item_key,
)

UNMANAGED_METADATA = [
    "name",
    "namespace",
    "creationTimestamp",
    "selfLink",
    "uid",
    "clusterName",
    "generation",
    "managedFields",
    "resourceVersion",
]
IDENTITY: FieldSet = {"f:metadata": {"f:name": {}}}
"""Fields without an owner, so that an object never loses its identity."""


class Manager(NamedTuple):
    """A field manager. Each operation and subresource has its own, even with equal names."""

    name: str
    operation: str
    """`Apply` or `Update`."""
    api_version: str
    subresource: str = ""


@dataclass(frozen=True, slots=True)
class Owned:
    """A manager's fields, and the time of their last change (RFC 3339)."""

    fields: FieldSet
    time: str


Managers = dict[Manager, Owned]


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """A write request: manager, excluded fields and time."""

    manager: Manager
    type: Struct
    """The type of the object."""
    reset: str
    """Top-level field that this endpoint ignores: `status`, or `spec` on the status subresource."""
    now: str


def load(entries: list[dict[str, Any]] | None) -> Managers:
    """Parse managedFields, without entries of an unknown form."""
    result = {}
    for entry in entries or ():
        if entry.get("fieldsType") == "FieldsV1" and isinstance(entry.get("fieldsV1"), dict):
            manager = Manager(
                entry.get("manager", ""),
                entry.get("operation", ""),
                entry.get("apiVersion", ""),
                entry.get("subresource", ""),
            )
            result[manager] = Owned(entry["fieldsV1"], entry.get("time", ""))
    return result


def dump(managers: Managers) -> list[dict[str, Any]]:
    """Return managedFields in the server's order: appliers first, then by time and name."""
    order = sorted(managers.items(), key=lambda item: (item[0].operation, item[1].time, item[0]))
    return [_entry(manager, owned) for manager, owned in order]


def _entry(manager: Manager, owned: Owned) -> dict[str, Any]:
    entry: dict[str, Any] = {
        "manager": manager.name,
        "operation": manager.operation,
        "apiVersion": manager.api_version,
        "time": owned.time,
        "fieldsType": "FieldsV1",
        "fieldsV1": owned.fields,
    }
    if manager.subresource:
        entry["subresource"] = manager.subresource
    return entry


def track_update(request: Request, managers: Managers, old: dict[str, Any], new: dict[str, Any]) -> Managers:
    """Return the managers after an update: the writer owns its changes, deleted fields have no owner."""
    try:
        changes = Changes(request.type, old, new)
    except KeyError:
        # A list item without its key. Validation rejects the object later with a better message.
        return managers
    taken = _strip(changes.changed, request.reset)
    gone = union(taken, _strip(changes.removed, request.reset))
    result = _take_away(managers, gone) if gone else dict(managers)
    if taken:
        before = result.get(request.manager)
        fields = union(before.fields, taken) if before else taken
        result[request.manager] = Owned(fields, request.now)
    return result


def track_apply(
    request: Request, managers: Managers, live: dict[str, Any], config: dict[str, Any], *, force: bool
) -> tuple[dict[str, Any], Managers]:
    """Return the object with the configuration applied, and its managers.

    Raises ApiError 409 with the conflicting fields unless forced, 400 for a list with duplicate keys.
    """
    claimed, merged = _claim(request, live, config)
    last = managers.get(request.manager)
    others = {manager: owned for manager, owned in managers.items() if manager != request.manager}
    if last is not None and last.fields != claimed:
        held = union(claimed, IDENTITY)
        for owned in others.values():
            held = union(held, owned.fields)
        merged = remove(request.type, merged, last.fields, held) or {}
    changes = Changes(request.type, live, merged)
    taken = _strip(changes.changed, request.reset)
    if taken and not force:
        _refuse_conflicts(others, taken)
    gone = union(taken, _strip(changes.removed, request.reset))
    result = _take_away(others, gone) if gone else others
    if claimed:
        unchanged = last is not None and last.fields == claimed
        result[request.manager] = last if unchanged and last else Owned(claimed, request.now)
    return merged, result


def claim_new(request: Request, config: dict[str, Any]) -> Managers:
    """Return the managers of an object that an apply creates. Raises ApiError like `track_apply`."""
    claimed, _ = _claim(request, {}, config)
    return {request.manager: Owned(claimed, request.now)} if claimed else {}


def _claim(request: Request, live: dict[str, Any], config: dict[str, Any]) -> tuple[FieldSet, dict[str, Any]]:
    try:
        claimed = applied_set(request.type, config) or {}
        return _strip(claimed, request.reset), merge(request.type, live, config)
    except DuplicateKeys:
        raise bad_request("failed to create typed patch object: duplicate entries for a list key") from None
    except KeyError as error:
        text = f"failed to create typed patch object: associative list without key: missing field {error}"
        raise ApiError(500, "", text) from None


def _take_away(managers: Managers, gone: FieldSet) -> Managers:
    result = {}
    for manager, owned in managers.items():
        left = difference(owned.fields, gone)
        if left:
            result[manager] = Owned(left, owned.time) if left != owned.fields else owned
    return result


def _refuse_conflicts(managers: Managers, taken: FieldSet) -> None:
    causes = []
    for manager, owned in sorted(managers.items()):
        text = f"conflict with {_describe(manager)}"
        fields = sorted(paths(intersection(owned.fields, taken)))
        causes += [Cause("FieldManagerConflict", text, field) for field in fields]
    if causes:
        raise apply_conflict(causes)


def _describe(manager: Manager) -> str:
    text = f'"{manager.name}"'
    if manager.subresource:
        text += f' with subresource "{manager.subresource}"'
    return f"{text} using {manager.api_version}" if manager.operation == "Update" else text


def _strip(fields: FieldSet, reset: str) -> FieldSet:
    """Return the set without fields that cannot be owned."""
    if not fields:
        return fields
    result = {
        key: value for key, value in fields.items() if key not in ("f:apiVersion", "f:kind", f"f:{reset}")
    }
    metadata = result.get("f:metadata")
    if metadata is not None:
        unowned = {".", *(f"f:{name}" for name in UNMANAGED_METADATA)}
        owned = {key: value for key, value in metadata.items() if key not in unowned}
        result = {key: value for key, value in result.items() if key != "f:metadata"} | (
            {"f:metadata": owned} if owned else {}
        )
    return result


def empty_object(type_: Struct) -> dict[str, Any]:
    """Return the base for comparing a new object: Go's empty struct with its non-optional fields."""
    result: dict[str, Any] = {}
    for key in type_.zeros:
        child = type_.types[key]
        result[key] = empty_object(child) if isinstance(child, Struct) else {}
    for key, field in type_.fields.items():
        if field.required and key not in result and isinstance(type_.types[key], ListType | MapType):
            result[key] = None
    return result


class DuplicateKeys(ValueError):
    """An applied list has two items with one key."""


def merge(type_: Type, live: Any, config: Any) -> Any:
    """Return the live value with the configuration merged into it. Neither argument is changed."""
    if is_granular_map(type_, config) and isinstance(live, dict):
        return _merge_map(type_, live, config)
    if is_granular_list(type_, config) and isinstance(live, list):
        assert isinstance(type_, ListType)
        return _merge_list(type_, live, config)
    return config


def _merge_map(type_: Type, live: dict[str, Any], config: dict[str, Any]) -> dict[str, Any]:
    result = dict(live)
    for key, value in config.items():
        result[key] = merge(child_type(type_, key), live[key], value) if key in live else value
    return result


def _merge_list(type_: ListType, live: list[Any], config: list[Any]) -> list[Any]:
    """Merge keyed lists: the configuration's items in its order, others at their previous position."""
    wanted = {item_key(type_, item): item for item in config}
    if len(wanted) != len(config):
        raise DuplicateKeys
    present = {item_key(type_, item): item for item in live}
    order = _order(list(present), list(wanted))
    return [
        merge(type_.item, present[key], wanted[key])
        if key in wanted and key in present
        else wanted.get(key, present.get(key))
        for key in order
    ]


def _order(live: list[str], config: list[str]) -> list[str]:
    """Return all keys: the configuration's in its order, every other where it stood in the live list."""
    present = set(live)
    shared = [key for key in config if key in present]
    if len(shared) == len(live):
        return config
    known = set(config)
    order: list[str] = []
    position = 0
    for key in live:
        if key not in known:
            order.append(key)
        elif position < len(config) and key == (shared[0] if shared else None):
            while config[position] != key:
                order.append(config[position])
                position += 1
            order.append(key)
            position += 1
            shared.pop(0)
    return order + config[position:]


def remove(type_: Type, value: Any, last: FieldSet, kept: FieldSet) -> Any:
    """Return the value without fields in `last` that are not in `kept`; None if nothing is left.

    `last` is a manager's previous set, `kept` the union of all managers' current sets.
    """
    if is_granular_map(type_, value):
        return _remove_fields(type_, value, last, kept)
    if is_granular_list(type_, value):
        assert isinstance(type_, ListType)
        return _remove_items(type_, value, last, kept)
    return value


def _remove_fields(type_: Type, value: dict[str, Any], last: FieldSet, kept: FieldSet) -> Any:
    result = dict(value)
    for key, item in value.items():
        claimed = last.get(f"f:{key}")
        if claimed is None:
            continue
        held = kept.get(f"f:{key}")
        left = remove(child_type(type_, key), item, claimed, held) if held is not None else None
        if left is None:
            del result[key]
        else:
            result[key] = left
    return result or (value if not value else None)


def _remove_items(type_: ListType, value: list[Any], last: FieldSet, kept: FieldSet) -> Any:
    result = []
    for item in value:
        key = item_key(type_, item)
        claimed, held = last.get(key), kept.get(key)
        if claimed is not None and (held is not None or not is_member(claimed)):
            item = remove(type_.item, item, claimed, held or {})
        elif claimed is not None:
            item = None
        if item is not None:
            result.append(item)
    return result or (value if not value else None)
