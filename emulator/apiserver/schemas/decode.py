"""Decodes an object by its kind's schema, as a real server does when it decodes JSON into Go structs."""

import base64
import binascii
import copy
from typing import Any, Literal

from emulator.apiserver import schemas
from emulator.apiserver.errors import bad_request, not_applicable
from emulator.apiserver.kinds import SECRET, Kind
from emulator.apiserver.schemas import Schema, quantities
from emulator.objects import Json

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
    """Return the object as a new tree, with apiVersion, kind and metadata. Raises ApiError for wrong types.

    Unknown fields are dropped if it is lenient, else refused. Nulls and empty optional lists and maps are
    dropped, and quantities take their canonical form; but not in custom resources and applied configurations.
    """
    decoder = _Decoder(verbatim=kind.custom or mode == "apply", whole_floats=mode == "apply")
    identity = {"apiVersion": kind.api_version, "kind": kind.kind}
    whole = identity | obj | identity | {"metadata": obj.get("metadata") or {}}
    result: Json = decoder.decode(schemas.root(kind), whole, "")
    if mode == "apply":
        if problems := decoder.wrong + [f"{path}: field not declared in schema" for path in decoder.unknown]:
            raise not_applicable(problems[0])
        return result
    if decoder.wrong:
        raise bad_request(f"the object cannot be handled as a {kind.kind}: {', '.join(decoder.wrong)}")
    if decoder.unknown and mode == "strict":
        texts = (f'unknown field "{path[1:]}"' for path in decoder.unknown)
        raise bad_request(f"strict decoding error: {', '.join(texts)}")
    for name, text in result.pop("stringData", {}).items() if kind is SECRET else ():
        result.setdefault("data", {})[name] = base64.b64encode(text.encode()).decode()
    return result


class _Decoder:
    """Decodes one object, and collects the paths of unknown fields and of wrong values."""

    def __init__(self, *, verbatim: bool, whole_floats: bool) -> None:
        self._verbatim = verbatim
        self._whole_floats = whole_floats
        self.unknown: list[str] = []
        self.wrong: list[str] = []

    def decode(self, schema: Schema, value: Any, path: str) -> Any:
        wanted = schema.get("type") or schema.get("format")
        if wanted is None:
            return copy.deepcopy(value)
        if wanted == "integer" and self._whole_floats and isinstance(value, float) and value.is_integer():
            return int(value)
        if type(value) not in _TYPES[wanted]:
            return self._refuse(path, f"expected {wanted}, got {value!r:.40}")
        if "properties" in schema:
            return self._struct(schema, value, path)
        if wanted == "array":
            items = schemas.item(schema)
            return [self.decode(items, item, f"{path}[{index}]") for index, item in enumerate(value)]
        if wanted == "object":  # Go decodes a null in a map of strings as an empty string.
            items = schemas.field(schema, "")
            return {
                key: self.decode(items, "" if one is None else one, f"{path}.{key}")
                for key, one in value.items()
            }
        if wanted == "quantity" and not self._verbatim:
            return quantities.canonical(value) or self._refuse(path, f"{value!r:.40} is not a valid quantity")
        return self._bytes(value, path) if schema.get("format") == "byte" else value

    def _struct(self, schema: Schema, value: Json, path: str) -> Json:
        result, known = {}, schema["properties"]
        zeros: Json = (
            {} if self._verbatim else {key: {} for key, one in known.items() if one.get("default") == {}}
        )
        for key, given in (zeros | {key: one for key, one in value.items() if one is not None}).items():
            if key not in known and not schema.get(schemas.OPEN):
                self.unknown.append(f"{path}.{key}")
            elif self._verbatim or not _vanishes(schema, key, given):
                result[key] = self.decode(schemas.field(schema, key), given, f"{path}.{key}")
        return result

    def _bytes(self, text: str, path: str) -> Any:
        try:
            return base64.b64encode(base64.b64decode("".join(text.split()), validate=True)).decode()
        except (binascii.Error, ValueError):
            return self._refuse(path, "illegal base64 data")

    def _refuse(self, path: str, problem: str) -> Any:
        self.wrong.append(f"{path}: {problem}")


def _vanishes(struct: Schema, key: str, value: Any) -> bool:
    """Return whether Go leaves an empty field out. Of strings only a variable's value is in common use."""
    if value == "":
        return key == "value" and "valueFrom" in struct["properties"]
    wanted = struct["properties"].get(key, {}).get("type")
    return (wanted, value) in (("array", []), ("object", {})) and key not in struct.get("required", ())
