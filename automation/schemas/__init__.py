"""JSON Schemas (2020-12) of the events' `data`, one file per type and version.

`{type}/{version}.json` is for clients. `definitions.json` has the shared definitions. `document` returns a
schema with all referenced definitions inlined, because some tools do not follow references.

An object with the keyword `x-scalars` gets the scalar fields that `automation.events.function_spec.scalars`
declares for that section of function.yaml. It lists such a field only to fix its position or to add keywords.

The parser does not use the schemas, because its error messages include a remedy and a validator's only name a
pattern. It accepts more: other spellings of names, and `null` for absent fields. It also rejects errors that
a schema cannot express: a digest that differs from the image's, a key with too many bytes, a request above
its limit.
"""

import functools
import json
from pathlib import Path
from typing import Any, Final

from automation.events.function_spec.scalars import describe_scalars
from automation.events.types import TYPES

FOLDER: Final = Path(__file__).parent
PATH: Final = "/schemas"
"""Path of the list of schemas. Each schema is below it, by type and version."""

_DEFINITIONS_PREFIX: Final = "#/$defs/"


def path(event_type: str, version: str | None = None) -> str:
    """Return the path of a schema, `/schemas/{type}/{version}`. The default is the latest version."""
    return f"{PATH}/{event_type}/{version or TYPES[event_type].latest}"


def uri(event_type: str) -> str:
    """Return the `dataschema` of a platform event. It omits the host, which differs by environment.

    The attribute must be an absolute URI, so it uses a private scheme (RFC 7595, section 3.8).
    """
    return f"io.knative.lambda:{path(event_type)}"


@functools.cache
def document(event_type: str, version: str) -> dict[str, Any]:
    """Return the schema of a type's data. Do not modify it. Raises KeyError if there is none.

    `$id` is the path, which is resolved against the URL that served the document.
    """
    if version not in TYPES[event_type].versions:
        raise KeyError(version)
    schema = _read(f"{event_type}/{version}.json")
    return {"$schema": schema.pop("$schema"), "$id": path(event_type, version), **_inline_references(schema)}


def definition(name: str) -> dict[str, Any]:
    """Return a copy of a shared definition, with its references inlined."""
    inlined: dict[str, Any] = _inline_references(shared_definitions()[name])
    return inlined


@functools.cache
def shared_definitions() -> dict[str, Any]:
    """Return the shared definitions, with their references. Do not modify them."""
    definitions: dict[str, Any] = _read("definitions.json")["$defs"]
    return definitions


def _read(name: str) -> dict[str, Any]:
    content: dict[str, Any] = json.loads((FOLDER / name).read_text("utf-8"), object_hook=_add_scalars)
    return content


def _add_scalars(node: dict[str, Any]) -> dict[str, Any]:
    if "x-scalars" in node:
        for name, schema in describe_scalars(node.pop("x-scalars")).items():
            node["properties"][name] = schema | node["properties"].get(name, {})
    return node


def _inline_references(node: Any) -> Any:
    """Return a copy with each reference to a shared definition replaced by the definition."""
    if isinstance(node, list):
        return [_inline_references(item) for item in node]
    if not isinstance(node, dict):
        return node
    siblings = {name: _inline_references(value) for name, value in node.items() if name != "$ref"}
    if "$ref" not in node:
        return siblings
    definition = _inline_references(shared_definitions()[node["$ref"].partition(_DEFINITIONS_PREFIX)[2]])
    clash = definition.keys() & siblings.keys() - {"title", "description"}
    return (
        {**siblings, "allOf": [definition, *siblings.get("allOf", [])]}
        if clash
        else {**definition, **siblings}
    )
