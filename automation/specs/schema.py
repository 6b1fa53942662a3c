"""The JSON Schema of function.yaml, and the suggestions and examples that errors take from it.

It is derived from the schema of the deployment event, which the tests keep in agreement with the control
plane's validation.
"""

import functools
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from typing import Any, Final

from automation import schemas
from automation.events.function_spec.aliases import DOCUMENTED_NAMES
from components.naming.stages import STAGE_ALLOWED

_SYNONYMS: Final = {
    "cpu": "resources.limits.cpu",
    "cron": "schedules",
    "environment": "env",
    "events": "on",
    "memory": "resources.limits.memory",
    "secret": "secrets",
    "timeout": "timeoutSeconds",
    "triggers": "on",
    "variables": "env",
}
"""The fields under `spec` for the names that other platforms use."""
_COMPLETENESS_KEYWORDS: Final = (
    "required",
    "dependentRequired",
    "allOf",
    "oneOf",
    "not",
    "if",
    "then",
    "else",
)
"""Keywords that relate the fields of a mapping to each other. They hold only after merging."""
_ANY_SCALAR: Final = {"type": ["string", "number", "boolean", "null"]}


@functools.cache
def build_schema() -> dict[str, Any]:
    """Return the schema. Do not modify it."""
    spec, name = schemas.definition("functionSpec"), schemas.definition("name")
    _allow_file_notations(spec)
    # References keep the schema from having a third copy of `spec`.
    overrides = "#/properties/stages/additionalProperties/anyOf/0/properties"
    function_fields = {field: {"$ref": f"{overrides}/{field}"} for field in spec["properties"]}
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "function.yaml",
        "type": "object",
        "properties": {
            "metadata": {
                "type": "object",
                "properties": {
                    "name": {**name, "description": "The function's name. The default is the folder's name."},
                    "namespace": {
                        **name,
                        "description": "The tenant. The default is that of the CLI's context.",
                    },
                },
            },
            "spec": spec,
            "stages": {
                "type": ["object", "null"],
                "description": (
                    f"Overrides of `spec` by stage. A key is a stage name ({STAGE_ALLOWED}), or a pattern "
                    "with `*`. Mappings merge, null removes a field, and other values replace it."
                ),
                "propertyNames": {"pattern": "^[a-z0-9*]([a-z0-9*-]{0,28}[a-z0-9*])?$"},
                "additionalProperties": _derive_override(spec),
            },
            "functions": {
                "type": ["object", "null"],
                "description": (
                    "Several functions that share this folder, by name. An entry overrides `spec`, and can "
                    "have its own `stages`."
                ),
                "propertyNames": name,
                "additionalProperties": {
                    "type": ["object", "null"],
                    "properties": {**function_fields, "stages": {"$ref": "#/properties/stages"}},
                    "additionalProperties": False,
                },
            },
        },
    }


def _allow_file_notations(spec: dict[str, Any]) -> None:
    """Allow what the CLI adds or converts before it sends the event."""
    fields = spec["properties"]
    del spec["allOf"]  # It requires `source`, which is the folder.
    spec["type"] = ["object", "null"]
    fields["http"]["anyOf"].append({"type": "null"})
    fields["on"] = {
        **{key: fields["on"][key] for key in ("description", "examples")},
        "anyOf": [fields["on"], fields["on"]["items"]],
    }
    # The CLI reads these values as strings, even without quotes.
    as_list, as_mapping = fields["env"]["anyOf"]
    variable = as_list["items"]["properties"]
    variable["value"] = _ANY_SCALAR
    reference = {
        "type": "object",
        "properties": {"valueFrom": variable["valueFrom"]},
        "additionalProperties": False,
    }
    as_mapping["additionalProperties"] = {"anyOf": [_ANY_SCALAR, reference]}
    for node in _walk(fields["runtime"]):
        node.get("enum", []).extend([float(text) for text in node.get("enum", ()) if _is_decimal(text)])


def _derive_override(schema: Any) -> Any:
    """Return the schema of a value that is merged into one of this schema.

    It may be null, and a mapping need not be complete. Lists are replaced, so their items stay as they are.
    """
    if not isinstance(schema, dict):
        return schema
    partial = {key: value for key, value in schema.items() if key not in _COMPLETENESS_KEYWORDS}
    if "properties" in schema:
        partial["properties"] = {
            name: _derive_override(child) for name, child in schema["properties"].items()
        }
    if "additionalProperties" in schema:
        partial["additionalProperties"] = _derive_override(schema["additionalProperties"])
    if choices := schema.get("anyOf") or schema.get("oneOf"):
        partial["anyOf"] = list(map(_derive_override, choices))
    annotations = {key: partial.pop(key) for key in ("description", "examples") if key in partial}
    return {**annotations, "anyOf": [partial, {"type": "null"}]}


def _is_decimal(value: object) -> bool:
    return isinstance(value, str) and "." in value and value.replace(".", "", 1).isdecimal()


def _walk(node: Any) -> Iterator[dict[str, Any]]:
    if isinstance(node, dict):
        yield node
    for child in list(node.values()) if isinstance(node, dict) else node if isinstance(node, list) else ():
        yield from _walk(child)


def _sections() -> dict[str, Any]:
    sections: dict[str, Any] = build_schema()["properties"]["spec"]["properties"]
    return sections


def suggest_field(name: str, allowed: Sequence[str], *, is_section: bool) -> str:
    """Return the field that an unknown name may stand for, or "".

    For a name directly under `spec`, the result can be a path such as `scaling.minReplicas`.
    """
    paths = {field.lower(): field for field in allowed}
    if is_section:
        nested = {
            field.lower(): f"{section}.{field}"
            for section in ("runtime", "scaling", "http")
            for node in _walk(_sections()[section])
            for field in node.get("properties", ())
        }
        # The schema also has the wire names, for which the documented ones are suggested.
        documented = {name.lower(): name for name in (*DOCUMENTED_NAMES.values(), "allowLoop")}
        paths = nested | _SYNONYMS | paths | documented | DOCUMENTED_NAMES
    matches = get_close_matches(name.lower(), paths, 1, 0.7) or [
        key for key in paths if key.startswith(name.lower())
    ]
    return paths[matches[0]] if matches else ""


def format_examples(section: str) -> list[str]:
    """Return valid lines of YAML for a field under `spec`."""
    import yaml

    section = DOCUMENTED_NAMES.get(section, section)
    examples = _sections().get(section, {}).get("examples", ())
    values = (
        yaml.safe_dump([value], default_flow_style=True, sort_keys=False, width=1000) for value in examples
    )
    return [f"{section}: {value.strip()[1:-1]}" for value in values]
