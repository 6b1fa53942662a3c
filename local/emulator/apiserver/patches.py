"""The three patch formats: JSON merge patch (RFC 7396), JSON patch (RFC 6902) and strategic merge patch.

Pure: a patch never changes the live object, it returns a new one that may share parts with both.
"""

import copy
from typing import Any, Literal

from local.emulator.apiserver import schemas
from local.emulator.apiserver.errors import ApiError, bad_request
from local.emulator.apiserver.kinds import Kind
from local.emulator.apiserver.schemas import Schema
from local.emulator.objects import Json

PatchType = Literal["merge", "json", "strategic"]


def apply_patch(kind: Kind, live: Json, patch: Any, patch_type: PatchType) -> Any:
    """Return the live object with the patch applied.

    Raises ApiError 400, 415 or 422 if the patch cannot be applied.
    """
    if patch is None and patch_type == "json":  # Go clients encode an empty list as null
        patch = []
    if not isinstance(patch, list if patch_type == "json" else dict):
        raise bad_request(f"a {patch_type} patch cannot be a {type(patch).__name__}")
    if patch_type == "strategic" and kind.custom:
        raise ApiError(
            415, "UnsupportedMediaType", "strategic merge patch is not supported for custom resources"
        )
    try:
        if patch_type == "json":
            return _json_patch(live, patch)
        return (
            _merge(live, patch)
            if patch_type == "merge"
            else _strategic_merge(schemas.root(kind), live, patch)
        )
    except (LookupError, ValueError, TypeError, AttributeError) as error:
        raise ApiError(422, "Invalid", f"cannot apply the patch: {error!r}") from None


def _merge(target: Any, patch: Any) -> Any:
    """Apply a JSON merge patch: objects are merged, null deletes, and other values replace."""
    if not isinstance(patch, dict):
        return patch
    target = target if isinstance(target, dict) else {}
    result = target | {key: _merge(target.get(key), value) for key, value in patch.items()}
    return {key: value for key, value in result.items() if value is not None}


def _json_patch(live: Json, operations: Any) -> Any:
    root = {"": copy.deepcopy(live)}  # wrapped, so that the empty path also has a parent
    for operation in operations:
        name, value = operation["op"], operation.get("value")
        if name in ("move", "copy"):
            parent, key = _resolve_pointer(root, operation["from"])
            name, value = "add", parent.pop(key) if name == "move" else copy.deepcopy(parent[key])
        parent, key = _resolve_pointer(root, operation["path"])
        if name == "add" and isinstance(parent, list):
            parent.insert(key, value)
        elif name == "add" or (name == "replace" and parent[key] is not None):
            parent[key] = value
        elif name == "remove":
            del parent[key]
        elif name != "test" or parent[key] != value:
            raise ValueError(f"{name} of {operation['path']} failed")
    return root[""]


def _resolve_pointer(parent: Any, pointer: str) -> tuple[Any, Any]:
    """Return the map or list in which a JSON pointer ends, and the key or index there."""
    key: Any = None
    for step in pointer.split("/"):
        parent = parent if key is None else parent[key]
        key = step.replace("~1", "/").replace("~0", "~")
        if isinstance(parent, list):
            key = len(parent) if key == "-" else list(map(str, range(len(parent) + 1))).index(key)
    return parent, key


def _strategic_merge(schema: Schema, target: Any, patch: Any) -> Any:
    """Apply a strategic merge patch, which merges lists by their merge key and supports directives."""
    if isinstance(patch, list) and schemas.PATCH_STRATEGY in schema:
        return _merge_list(schema, target or [], patch)
    if not isinstance(patch, dict):
        return patch
    keeps_target = isinstance(target, dict) and patch.get("$patch", "merge") == "merge"
    result = {
        key: target[key] for key in (target if keeps_target else ()) if key in patch.get("$retainKeys", [key])
    }
    for key, value in patch.items():
        if not key.startswith("$"):
            result[key] = _strategic_merge(schemas.field(schema, key), result.get(key), value)
    for key, value in patch.items():
        directive, _, name = key.partition("/")
        if directive == "$deleteFromPrimitiveList":
            result[name] = [item for item in result.get(name, ()) if item not in value]
        elif directive == "$setElementOrder" and result.get(name):
            result[name] = _ordered(schemas.field(schema, name).get(schemas.PATCH_KEY), result[name], value)
    return {key: value for key, value in result.items() if value is not None}


def _merge_list(schema: Schema, target: list[Any], patch: list[Any]) -> list[Any]:
    if {"$patch": "replace"} in patch:
        return [item for item in patch if item != {"$patch": "replace"}]
    if not (key := schema.get(schemas.PATCH_KEY)):
        return target + [item for item in patch if item not in target]
    result = list(target)
    for item in patch:
        position = next(
            (index for index, existing in enumerate(result) if existing.get(key) == item[key]), len(result)
        )
        merged = _strategic_merge(schemas.item(schema), next(iter(result[position:]), None), item)
        result[position : position + 1] = [] if item.get("$patch") == "delete" else [merged]
    return result


def _ordered(key: str | None, items: list[Any], order: list[Any]) -> list[Any]:
    """Sort the items that `order` names. All others keep their positions."""

    def name(item: Any) -> Any:
        return item.get(key) if key else item

    names = [name(item) for item in order]
    ordered = iter(
        sorted((entry for entry in items if name(entry) in names), key=lambda entry: names.index(name(entry)))
    )
    return [next(ordered) if name(item) in names else item for item in items]
