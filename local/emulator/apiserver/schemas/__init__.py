"""The types of API objects as OpenAPI schemas, read once from the data files.

`builtin.json` is extracted from a real API server's own description (`python -m
local.emulator.apiserver.schemas.extract`); `custom.json` is written by hand after the custom resource
definitions of Knative and RabbitMQ. Notation of a field in the files, from left to right:

    []T                 a list that is one value (atomic)
    [set]T              a list whose items are their own keys
    [map a,b]T          a list of objects keyed by their fields a and b
    [...;a]T            behind `;`: a strategic merge patch merges the list by key a (by value where empty)
    {}T, {atomic}T      a map of any keys, merged key by key or one value
    core.v1.Container   a struct of the file; its entry "" may say `atomic`, or `open` (unknown fields stay)
    string, integer, number, boolean, bytes, time, quantity, int-or-string, any
    =x  +  !            a default; present even when empty, as Go's plain structs are; required
"""

import functools
import json
import re
from pathlib import Path
from typing import Any, Final

from local.emulator.apiserver.kinds import Kind

Schema = dict[str, Any]

OPEN: Final = "x-kubernetes-preserve-unknown-fields"
MAP_TYPE: Final = "x-kubernetes-map-type"
LIST_TYPE: Final = "x-kubernetes-list-type"
LIST_KEYS: Final = "x-kubernetes-list-map-keys"
PATCH_STRATEGY: Final = "x-kubernetes-patch-strategy"
PATCH_KEY: Final = "x-kubernetes-patch-merge-key"

ANY: Final[Schema] = {OPEN: True}
_SCALARS: Final[dict[str, Schema]] = {
    **{name: {"type": name} for name in ("string", "integer", "number", "boolean")},
    "bytes": {"type": "string", "format": "byte"},
    "time": {"type": "string", "format": "date-time"},
    "quantity": {"format": "quantity", "oneOf": [{"type": "string"}, {"type": "number"}]},
    "int-or-string": {"format": "int-or-string", "oneOf": [{"type": "integer"}, {"type": "string"}]},
    "any": ANY,
}
_FIELD: Final = re.compile(r"([^=+!]+)(\+)?(?:=([^!]+))?(!)?")
_REF_PREFIX: Final = "#/components/schemas/"


@functools.cache
def _files() -> dict[str, dict[str, Any]]:
    builtin, custom = (
        json.loads(Path(__file__).with_name(name).read_text()) for name in ("builtin.json", "custom.json")
    )
    return {part: builtin[part] | custom[part] for part in builtin}


@functools.cache
def structs() -> dict[str, Schema]:
    """Return the schemas of all structs by name."""
    return {name: _struct(fields) for name, fields in _files()["types"].items()}


def root(kind: Kind) -> Schema:
    """Return the schema of a kind's objects."""
    return structs()[_files()["kinds"][f"{kind.api_version} {kind.kind}"]]


def field(schema: Schema, name: str) -> Schema:
    """Return the schema of a field of a struct, a map or a free-form object."""
    return _resolve(schema.get("properties", {}).get(name) or schema.get("additionalProperties", ANY))


def item(schema: Schema) -> Schema:
    """Return the schema of a list's items."""
    return _resolve(schema.get("items", ANY))


def _resolve(schema: Schema) -> Schema:
    if "allOf" not in schema:
        return schema
    return structs()[schema["allOf"][0]["$ref"].removeprefix(_REF_PREFIX)] | schema


def _struct(fields: dict[str, str]) -> Schema:
    marks = {"": {}, "atomic": {MAP_TYPE: "atomic"}, "open": ANY}[fields.get("", "")]
    schema: Schema = {"type": "object", "properties": {}, **marks}
    for name, text in fields.items():
        if name and (match := _FIELD.fullmatch(text)):
            type_, is_zero, default, is_required = match.groups()
            defaults = {"default": default or {}} if default or is_zero else {}
            schema["properties"][name] = _parse(type_) | defaults
            if is_required and not default:
                schema.setdefault("required", []).append(name)
    return schema


def _parse(text: str) -> Schema:
    if text[0] == "[":
        marks, _, inner = text[1:].partition("]")
        merge, is_patched, patch_key = marks.partition(";")
        mode, _, keys = merge.partition(" ")
        extensions = {
            LIST_KEYS: keys and keys.split(","),
            PATCH_STRATEGY: is_patched and "merge",
            PATCH_KEY: patch_key,
        }
        schema = {"type": "array", "items": _parse(inner), LIST_TYPE: mode or "atomic"}
        return schema | {name: value for name, value in extensions.items() if value}
    if text[0] == "{":
        mode, _, inner = text[1:].partition("}")
        is_struct = inner in _files()["types"]
        schema = _parse(inner) if is_struct else {"type": "object", "additionalProperties": _parse(inner)}
        return schema | ({MAP_TYPE: mode} if mode else {})
    return _SCALARS.get(text) or {"allOf": [{"$ref": _REF_PREFIX + text}]}
