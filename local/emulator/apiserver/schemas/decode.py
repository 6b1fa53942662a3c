"""Decodes an object by its kind's schema, as a real server does when it decodes JSON into Go structs."""

import base64
import binascii
import copy
from typing import Any, Literal

from kn_common import quantities
from local.emulator.apiserver import schemas
from local.emulator.apiserver.errors import bad_request, not_applicable
from local.emulator.apiserver.kinds import SECRET, Kind
from local.emulator.apiserver.schemas import Schema
from local.emulator.objects import Json

_TYPES: dict[str, tuple[type, ...]] = {
    "object": (dict,),
    "array": (list,),
    "string": (str,),
    "integer": (int,),
    "number": (int, float),
    "boolean": (bool,),
    "quantity": (str, int, float),
    "int-or-string": (int, str),
}


def decode(kind: Kind, obj: Json, mode: Literal["lenient", "strict", "apply"] = "lenient") -> Json:
    """Return a decoded copy with apiVersion, kind and metadata. Raises ApiError for wrong types.

    Unknown fields are dropped in lenient mode, and rejected otherwise. Nulls and empty optional lists and
    maps are dropped, and quantities are canonicalised, except in custom resources and applied configurations.
    """
    decoder = _Decoder(verbatim=kind.custom or mode == "apply", whole_floats=mode == "apply")
    identity = {"apiVersion": kind.api_version, "kind": kind.kind}
    document = identity | obj | identity | {"metadata": obj.get("metadata") or {}}
    result: Json = decoder.decode(schemas.root(kind), document, "")
    if mode == "apply":
        if problems := decoder.errors + [f"{path}: field not declared in schema" for path in decoder.unknown]:
            raise not_applicable(problems[0])
        return result
    if decoder.errors:
        raise bad_request(f"the object cannot be handled as a {kind.kind}: {', '.join(decoder.errors)}")
    if decoder.unknown and mode == "strict":
        texts = (f'unknown field "{path[1:]}"' for path in decoder.unknown)
        raise bad_request(f"strict decoding error: {', '.join(texts)}")
    for name, text in result.pop("stringData", {}).items() if kind is SECRET else ():
        result.setdefault("data", {})[name] = base64.b64encode(text.encode()).decode()
    return result


class _Decoder:
    """Decodes one object, and collects the paths of unknown fields and invalid values."""

    def __init__(self, *, verbatim: bool, whole_floats: bool) -> None:
        self._verbatim = verbatim
        self._whole_floats = whole_floats
        self.unknown: list[str] = []
        self.errors: list[str] = []

    def decode(self, schema: Schema, value: Any, path: str) -> Any:
        expected = schema.get("type") or schema.get("format")
        if expected is None:
            return copy.deepcopy(value)
        if expected == "integer" and self._whole_floats and isinstance(value, float) and value.is_integer():
            return int(value)
        if type(value) not in _TYPES[expected]:
            return self._record_error(path, f"expected {expected}, got {value!r:.40}")
        if "properties" in schema:
            return self._struct(schema, value, path)
        if expected == "array":
            items = schemas.item(schema)
            return [self.decode(items, item, f"{path}[{index}]") for index, item in enumerate(value)]
        if expected == "object":  # Go decodes a null in a map of strings as an empty string.
            items = schemas.field(schema, "")
            return {
                key: self.decode(items, "" if item is None else item, f"{path}.{key}")
                for key, item in value.items()
            }
        if expected == "quantity" and not self._verbatim:
            return quantities.canonical(value) or self._record_error(
                path, f"{value!r:.40} is not a valid quantity"
            )
        return self._bytes(value, path) if schema.get("format") == "byte" else value

    def _struct(self, schema: Schema, value: Json, path: str) -> Json:
        result, properties = {}, schema["properties"]
        zeros: Json = (
            {}
            if self._verbatim
            else {key: {} for key, field_schema in properties.items() if field_schema.get("default") == {}}
        )
        for key, field_value in (
            zeros | {key: field_value for key, field_value in value.items() if field_value is not None}
        ).items():
            if key not in properties and not schema.get(schemas.OPEN):
                self.unknown.append(f"{path}.{key}")
            elif self._verbatim or not _is_omitted(schema, key, field_value):
                result[key] = self.decode(schemas.field(schema, key), field_value, f"{path}.{key}")
        return result

    def _bytes(self, text: str, path: str) -> Any:
        try:
            return base64.b64encode(base64.b64decode("".join(text.split()), validate=True)).decode()
        except (binascii.Error, ValueError):
            return self._record_error(path, "illegal base64 data")

    def _record_error(self, path: str, problem: str) -> Any:
        self.errors.append(f"{path}: {problem}")


def _is_omitted(struct: Schema, key: str, value: Any) -> bool:
    """Return whether Go omits an empty field. The only common empty string is a variable's value."""
    if value == "":
        return key == "value" and "valueFrom" in struct["properties"]
    expected = struct["properties"].get(key, {}).get("type")
    return (expected, value) in (("array", []), ("object", {})) and key not in struct.get("required", ())
