"""Field ownership (`metadata.managedFields`) and server-side apply, as pure functions.

A field is the path of its keys, written as in fieldsV1: `f:name` for a field, `k:{"name":"x"}` for an item of
a keyed list, and `v:"x"` for an item of a set. Leaves and items are owned; the maps that contain them are
not.

Differences from the real server: the number of managers is unlimited, kubectl's last-applied annotation is
not treated specially, and each kind has one API version, so nothing is converted.
"""

import json
from collections.abc import Iterable, Iterator, Set
from typing import Any, NamedTuple

from local.emulator.apiserver import schemas
from local.emulator.apiserver.errors import ApiError, Cause, bad_request, not_applicable
from local.emulator.apiserver.schemas import Schema
from local.emulator.objects import Json, timestamp

Path = tuple[str, ...]

_ABSENT = object()
_UNOWNED = {
    ("f:apiVersion",),
    ("f:kind",),
    ("f:metadata",),
    *(("f:metadata", f"f:{name}") for name in ("name", "namespace", "uid", "creationTimestamp")),
    *(("f:metadata", f"f:{name}") for name in ("generation", "managedFields", "resourceVersion")),
}


class Manager(NamedTuple):
    """A field manager. Each operation, `Apply` or `Update`, and each subresource has its own."""

    operation: str
    name: str
    api_version: str
    subresource: str = ""

    def __str__(self) -> str:
        text = f'"{self.name}"' + (f' with subresource "{self.subresource}"' if self.subresource else "")
        return f"{text} using {self.api_version}" if self.operation == "Update" else text


class Owned(NamedTuple):
    """A manager's fields, and the time of their last change."""

    fields: Set[Path]
    time: str


Managers = dict[Manager, Owned]


def load(entries: list[Json] | None) -> Managers:
    """Parse managedFields. Entries in an unknown format are skipped."""
    return {
        Manager(
            *(entry.get(name, "") for name in ("operation", "manager", "apiVersion", "subresource"))
        ): Owned(set(_members(entry["fieldsV1"])), entry.get("time", ""))
        for entry in entries or ()
        if isinstance(entry.get("fieldsV1"), dict)
    }


def dump(managers: Managers) -> list[Json] | None:
    """Return managedFields with appliers first, or None if no field has an owner."""
    entries = [
        {
            "manager": manager.name,
            "operation": manager.operation,
            "apiVersion": manager.api_version,
            "time": owned.time,
        }
        | {"fieldsType": "FieldsV1", "fieldsV1": _tree(owned.fields)}
        | ({"subresource": manager.subresource} if manager.subresource else {})
        for manager, owned in sorted(managers.items())
        if owned.fields
    ]
    return entries or None


def _members(tree: Json, path: Path = ()) -> Iterator[Path]:
    """Yield the paths in a fieldsV1 tree whose nodes are empty or have the key `.`."""
    if path and (not tree or "." in tree):
        yield path
    for name, subtree in tree.items():
        if name != "." and isinstance(subtree, dict):
            yield from _members(subtree, (*path, name))


def _tree(paths: Iterable[Path]) -> Json:
    tree: Json = {}
    for path in sorted(paths, reverse=True):  # descendants sort before their path
        node = tree
        for name in path:
            node = node.setdefault(name, {})
        if node:
            node["."] = {}
    return tree


def after_update(schema: Schema, managers: Managers, writer: Manager, old: Json, new: Json) -> Managers:
    """Return the managers after an update.

    The writer owns the fields that it changed, and deleted fields have no owner.
    """
    try:
        changed, removed = _changed_fields(schema, old, new), _changed_fields(schema, new, old)
    except KeyError:
        return managers  # A list item without its key. Validation rejects the object with a better message.
    result = _without(managers, changed | removed)
    if changed:
        result[writer] = Owned(changed | (result[writer].fields if writer in result else set()), timestamp())
    return result


def apply(
    schema: Schema, managers: Managers, applier: Manager, live: Json, config: Json, *, force: bool
) -> tuple[Json, Managers]:
    """Return the object with the configuration applied, and its managers.

    Raises ApiError 409 with the conflicting fields unless forced, 400 for a list with duplicate keys.
    """
    try:
        claimed, merged = _changed_fields(schema, {}, config), _merge(schema, live, config)
    except KeyError as error:
        raise not_applicable(f"associative list without key: missing field {error}") from None
    last = managers.get(applier, Owned(set(), ""))
    other_managers = {manager: owned for manager, owned in managers.items() if manager != applier}
    if released := last.fields - claimed:
        retained = claimed.union(_UNOWNED, *(owned.fields for owned in other_managers.values()))
        merged = _prune(schema, merged, _tree(released), _tree(retained))
    changed, removed = _changed_fields(schema, live, merged), _changed_fields(schema, merged, live)
    causes = [
        Cause("FieldManagerConflict", f"conflict with {manager}", _format_path(path))
        for manager, owned in sorted(other_managers.items())
        for path in sorted(changed & owned.fields)
    ]
    if causes and not force:
        raise _conflict_error(causes)
    ownership = last if last.fields == claimed else Owned(claimed, timestamp())
    return merged, _without(other_managers, changed | removed) | {applier: ownership}


def _without(managers: Managers, fields: Set[Path]) -> Managers:
    return {manager: Owned(owned.fields - fields, owned.time) for manager, owned in managers.items()}


def _conflict_error(causes: list[Cause]) -> ApiError:
    text = f"1 conflict: {causes[0].message}: {causes[0].field}"
    if len(causes) > 1:
        lines = []
        for message in dict.fromkeys(cause.message for cause in causes):
            lines.append(f"{message.replace('conflict', 'conflicts', 1)}:")
            lines += [f"- {cause.field}" for cause in causes if cause.message == message]
        text = f"{len(causes)} conflicts: " + "\n".join(lines)
    return ApiError(
        409, "Conflict", f"Apply failed with {text}", causes=[cause._asdict() for cause in causes]
    )


def _format_path(path: Path) -> str:
    """Format a path for error messages: `.spec.containers[name="x"].image`."""

    def step(prefix: str, text: str) -> str:
        if prefix == "k":
            return f"[{','.join(f'{name}={json.dumps(value)}' for name, value in json.loads(text).items())}]"
        return f".{text}" if prefix == "f" else f"[={text}]"

    return "".join(step(name[0], name[2:]) for name in path)


def _parts(schema: Schema, value: Any) -> Json | None:
    """Return the children of a value by key, or None if the value is atomic.

    Raises KeyError for a list item that lacks its keys.
    """
    if isinstance(value, dict) and schema.get(schemas.MAP_TYPE) != "atomic":
        return {f"f:{name}": inner for name, inner in value.items()}
    if not isinstance(value, list) or schema.get(schemas.LIST_TYPE, "atomic") == "atomic":
        return None
    return {_item_key(schema, item): item for item in value}


def _item_key(schema: Schema, item: Any) -> str:
    if schemas.LIST_KEYS not in schema:
        return f"v:{json.dumps(item, separators=(',', ':'))}"
    keys = {
        name: item.get(name, schemas.field(schemas.item(schema), name).get("default"))
        for name in schema[schemas.LIST_KEYS]
    }
    if missing := [name for name, value in keys.items() if value is None]:
        raise KeyError(*missing)
    return f"k:{json.dumps(keys, separators=(',', ':'), sort_keys=True)}"


def _child_schema(schema: Schema, key: str) -> Schema:
    return schemas.field(schema, key[2:]) if key[0] == "f" else schemas.item(schema)


def _from_parts(original: Any, parts: Json) -> Any:
    """Return the list or map of these parts."""
    return (
        list(parts.values()) if isinstance(original, list) else {key[2:]: part for key, part in parts.items()}
    )


def _changed_fields(schema: Schema, old: Any, new: Any, path: Path = ()) -> set[Path]:
    """Return the fields of `new` that are missing from `old` or have a different value there."""
    if old == new or (len(path) > 1 and path in _UNOWNED):
        return set()
    parts, before = _parts(schema, new), _parts(schema, old) or {}
    is_owned = parts is None or (old is _ABSENT and (not parts or path[-1][0] == "k"))
    changed = {path} - _UNOWNED if is_owned else set()
    for key, value in (parts or {}).items():
        changed |= _changed_fields(_child_schema(schema, key), before.get(key, _ABSENT), value, (*path, key))
    return changed


def _merge(schema: Schema, live: Any, config: Any) -> Any:
    """Return the live value with the configuration merged into it."""
    desired, current = _parts(schema, config), _parts(schema, live)
    if desired is not None and len(desired) != len(config):
        raise bad_request("failed to create typed patch object: duplicate entries for a list key")
    if desired is None or current is None or type(live) is not type(config):
        return config
    parts = current | {
        key: _merge(_child_schema(schema, key), current.get(key), part) for key, part in desired.items()
    }
    # The configuration's items follow its order. All others keep their positions.
    desired_keys = iter(desired)
    order = [next(desired_keys) if key in desired else key for key in parts]
    return _from_parts(config, {key: parts[key] for key in order})


def _prune(schema: Schema, value: Any, released: Json, retained: Json) -> Any:
    """Remove the fields in the tree `released`, except those in the tree `retained`."""
    if (parts := _parts(schema, value)) is None:
        return value
    for key in released.keys() & parts.keys():
        if key in retained or (key[0] == "k" and released[key] and "." not in released[key]):
            parts[key] = _prune(_child_schema(schema, key), parts[key], released[key], retained.get(key, {}))
        else:
            del parts[key]
    return _from_parts(value, parts)
