"""Derives JSON Schemas from the types in `automation.api_types`."""

import ast
import functools
import inspect
import sys
from collections.abc import Mapping
from itertools import pairwise
from types import NoneType, UnionType
from typing import (
    Annotated,
    Any,
    Literal,
    NotRequired,
    Required,
    Union,
    get_args,
    get_origin,
    get_type_hints,
    is_typeddict,
)

from automation.api_types.annotations import NEW

Json = dict[str, Any]
Names = Mapping[Any, str]
"""The schema names of the types that are referenced. All others are inlined."""

_SCALARS = {str: "string", int: "integer", float: "number", bool: "boolean", NoneType: "null"}


def derive_schema(annotation: Any, names: Names) -> Json:
    """Return the schema of a type. Raises TypeError if the type has no form in JSON."""
    origin, arguments = get_origin(annotation), get_args(annotation)
    if annotation is Any:
        return {}
    if annotation in _SCALARS:
        return {"type": _SCALARS[annotation]}
    if is_typeddict(annotation):
        return _derive_object(annotation, names)
    if origin is Annotated:
        # Nested annotations are flattened, and the inner ones may be an alias with a name.
        *inner, outermost = arguments
        if "type" in outermost.keywords:
            return dict(outermost.keywords)
        return _refer(Annotated[*inner] if inner[1:] else inner[0], names) | outermost.keywords
    if origin in (Required, NotRequired):
        return _refer(arguments[0], names)
    if origin in (Union, UnionType):
        return {"anyOf": [_refer(option, names) for option in arguments]}
    if origin is Literal:
        return {"type": _SCALARS[type(arguments[0])], "enum": list(arguments)}
    if origin is list:
        return {"type": "array", "items": _refer(arguments[0], names)}
    if origin in (dict, Mapping):
        values = _refer(arguments[1], names)
        return {"type": "object", "additionalProperties": values} if values else {"type": "object"}
    raise TypeError(f"{annotation} has no JSON Schema: use a TypedDict, list, dict, Literal, union or scalar")


def _refer(annotation: Any, names: Names) -> Json:
    if annotation in names:
        return {"$ref": f"#/components/schemas/{names[annotation]}"}
    return derive_schema(annotation, names)


def _derive_object(document: Any, names: Names) -> Json:
    hints, descriptions = get_type_hints(document, include_extras=True), _describe_keys(document)
    schema: Json = {"type": "object"}
    if document.__doc__:
        schema["description"] = _unwrap(document.__doc__)
    schema["properties"] = {key: _refer(hint, names) for key, hint in hints.items()}
    for key, description in descriptions.items():
        schema["properties"][key]["description"] = description
    required = [
        key for key, hint in hints.items() if key in document.__required_keys__ and NEW not in get_args(hint)
    ]
    if required:
        schema["required"] = required
    if getattr(document, "__closed__", False):
        schema["additionalProperties"] = False
    return schema


def _describe_keys(document: type) -> dict[str, str]:
    """Return the docstrings of a type's keys. Python keeps neither them nor the bases of a TypedDict."""
    module = sys.modules[document.__module__]
    definition = _parse_classes(module).get(document.__name__)
    if definition is None:  # The call `TypedDict(…)` has defined it.
        return {}
    descriptions: dict[str, str] = {}
    for base in definition.bases:
        if is_typeddict(parent := getattr(module, ast.unparse(base))):
            descriptions |= _describe_keys(parent)
    for statements in pairwise(definition.body):
        match statements:
            case ast.AnnAssign(target=ast.Name(id=key)), ast.Expr(value=ast.Constant(value=str(text))):
                descriptions[key] = _unwrap(text)
    return descriptions


@functools.cache
def _parse_classes(module: Any) -> dict[str, ast.ClassDef]:
    statements = ast.parse(inspect.getsource(module)).body
    return {statement.name: statement for statement in statements if isinstance(statement, ast.ClassDef)}


def _unwrap(docstring: str) -> str:
    return " ".join(docstring.split())
