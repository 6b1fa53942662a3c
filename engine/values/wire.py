"""Property values on the wire: protobuf Struct, as the Pulumi SDK sends and expects them."""

from typing import Any

from google.protobuf import struct_pb2  # type: ignore[import-untyped]

from engine.provider import Properties
from engine.values import assets
from engine.values import signatures as specials
from engine.values.model import UNKNOWN, Archive, Asset, Secret, secret
from engine.values.signatures import OUTPUT, SECRET, SIGNATURE, UNKNOWN_TEXTS

_MAX_EXACT_INTEGER = 2.0**53
"""Integral doubles below this limit are exact integers."""


def from_struct(struct: struct_pb2.Struct, dependencies: dict[str, set[str]] | None = None) -> Properties:
    """Decode the properties of a request, and add the hashes of assets.

    Adds to `dependencies`, by property name, the URNs that its output values depend on. Raises ValueError for
    malformed values.
    """
    if dependencies is None:
        return {key: from_value(value) for key, value in struct.fields.items()}
    properties: Properties = {}
    for key, value in struct.fields.items():
        urns: set[str] = set()
        properties[key] = from_value(value, urns)
        if urns:
            dependencies[key] = urns
    return properties


def from_value(value: struct_pb2.Value, urns: set[str] | None = None) -> Any:
    """Decode one value, and add the URNs that its output values depend on to `urns`."""
    kind = value.WhichOneof("kind")
    if kind == "string_value":
        text = value.string_value
        return UNKNOWN if text in UNKNOWN_TEXTS else text
    if kind == "struct_value":
        return _from_fields(value.struct_value, urns)
    if kind == "list_value":
        return [from_value(item, urns) for item in value.list_value.values]
    if kind == "number_value":
        return _number(value.number_value)
    return value.bool_value if kind == "bool_value" else None


def to_struct(properties: Properties) -> struct_pb2.Struct:
    """Encode the properties of a response."""
    struct = struct_pb2.Struct()
    fields = struct.fields
    for key, value in properties.items():
        _put(fields[key], value)
    return struct


def _from_fields(struct: struct_pb2.Struct, urns: set[str] | None) -> Any:
    fields = {key: from_value(value, urns) for key, value in struct.fields.items()}
    if SIGNATURE not in fields:
        return fields
    kind = fields.pop(SIGNATURE)
    if kind == SECRET:
        return secret(fields.get("value"))
    if kind == OUTPUT:
        if urns is not None:
            urns.update(fields.get("dependencies") or ())
        value = fields.get("value", UNKNOWN)
        return secret(value) if fields.get("secret") else value
    special = specials.decode(kind, fields)
    return assets.with_hash(special) if isinstance(special, Asset | Archive) else special


def _number(number: float) -> int | float:
    return (
        int(number) if number.is_integer() and -_MAX_EXACT_INTEGER <= number <= _MAX_EXACT_INTEGER else number
    )


def _put(target: struct_pb2.Value, value: Any) -> None:
    if isinstance(value, str):
        target.string_value = value
    elif isinstance(value, bool):
        target.bool_value = value
    elif value is None:
        target.null_value = struct_pb2.NULL_VALUE
    elif isinstance(value, int | float):
        target.number_value = value
    elif isinstance(value, dict):
        _put_fields(target.struct_value, value)
    elif isinstance(value, list | tuple):
        _put_items(target.list_value, value)
    elif isinstance(value, Secret):
        _put_fields(target.struct_value, {SIGNATURE: SECRET, "value": value.value})
    else:
        _put(target, specials.encode(value))


def _put_fields(struct: struct_pb2.Struct, value: dict[str, Any]) -> None:
    struct.SetInParent()  # marks the field as set even if the object is empty
    fields = struct.fields
    for key, item in value.items():
        _put(fields[key], item)


def _put_items(target: struct_pb2.ListValue, value: list[Any] | tuple[Any, ...]) -> None:
    target.SetInParent()
    for item in value:
        _put(target.values.add(), item)
