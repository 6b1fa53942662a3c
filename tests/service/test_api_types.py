"""Tests that the types in `automation.api_types` agree with the schemas in service/openapi.yaml."""

import json
from types import NoneType, UnionType
from typing import (
    Any,
    Literal,
    NotRequired,
    TypedDict,
    Union,
    get_args,
    get_origin,
    get_type_hints,
    is_typeddict,
)

import pytest

from automation.api_types import builds, functions, plans, releases, rollouts, runs, status
from automation.schemas import definition
from service import openapi

SCHEMAS = json.loads(openapi.document_json())["components"]["schemas"]
TYPES_BY_SCHEMA = {
    "BuildList": builds.BuildListJson,
    "BuildWithLog": builds.BuildJson,
    "EnvironmentStatus": status.EnvironmentStatusJson,
    "EventStatus": runs.EventStatusJson,
    "Function": functions.FunctionJson,
    "FunctionList": functions.FunctionListJson,
    "Plan": plans.PlanJson,
    "PlanList": plans.PlanListJson,
    "ReleaseList": releases.ReleaseListJson,
    "Run": runs.RunDetailsJson,
    "RunList": runs.RunListJson,
    "Trace": runs.TraceJson,
    "Trial": rollouts.ReplayTestJson,
}
JSON_TYPES = {
    str: "string",
    int: "integer",
    float: "number",
    bool: "boolean",
    list: "array",
    NoneType: "null",
}


def list_alternatives(schema):
    """Return the alternatives of a schema by their JSON type."""
    if "$ref" in schema:
        return list_alternatives(SCHEMAS[schema["$ref"].rpartition("/")[2]])
    if "anyOf" in schema:
        return {name: part for option in schema["anyOf"] for name, part in list_alternatives(option).items()}
    names = schema.get("type", [])
    return dict.fromkeys([names] if isinstance(names, str) else names, schema)


def compare(annotation, schema, path):
    """Yield the differences between a type and a schema, at every depth."""
    origin = get_origin(annotation) or annotation
    if origin in (Union, UnionType):
        for option in get_args(annotation):
            yield from compare(option, schema, path)
    elif origin is Literal:
        if list(get_args(annotation)) != schema.get("enum"):
            yield f"{path}: the schema has other values"
    elif annotation is not Any:
        json_type = JSON_TYPES.get(origin, "object")
        alternative = list_alternatives(schema).get(json_type)
        if alternative is None:
            yield f"{path}: the schema does not allow {json_type}"
        elif origin is list:
            yield from compare(get_args(annotation)[0], alternative["items"], f"{path}[]")
        elif is_typeddict(annotation) and annotation is not plans.ReplyJson:  # Its keys vary by status.
            yield from compare_keys(annotation, alternative, path)


def compare_keys(annotation, schema, path):
    hints, properties = get_type_hints(annotation), schema.get("properties", {})
    if schema is SCHEMAS["Build"]:  # Lists omit the optional keys.
        hints = {key: hint for key, hint in hints.items() if key in annotation.__required_keys__}
    for key in sorted(hints.keys() | properties.keys()):
        if key not in properties:
            yield f"{path}.{key}: only in the type"
        elif key not in hints:
            yield f"{path}.{key}: only in the schema"
        else:
            yield from compare(hints[key], properties[key], f"{path}.{key}")


@pytest.mark.parametrize("name", TYPES_BY_SCHEMA)
def test_type_agrees_with_schema(name):
    assert list(compare(TYPES_BY_SCHEMA[name], SCHEMAS[name], name)) == []


def test_comparison_reports_nested_differences():
    class Item(TypedDict):
        name: str | None
        color: NotRequired[str]

    properties = {"name": {"type": "string"}, "colour": {"type": "string"}}
    schema = {"type": "array", "items": {"type": "object", "properties": properties}}

    assert list(compare(list[Item], schema, "Items")) == [
        "Items[].color: only in the type",
        "Items[].colour: only in the schema",
        "Items[].name: the schema does not allow null",
    ]


def test_deployment_has_the_sections_and_sources_of_its_event_schema():
    sections = definition("function")["properties"]["spec"]["properties"]
    source_keys = {key for source in sections["source"]["oneOf"] for key in source["properties"]}
    legacy_names = {"answers", "calls", "eventing", "try"}

    assert SCHEMAS["FunctionSpec"]["properties"].keys() == sections.keys() - legacy_names
    assert SCHEMAS["FunctionSource"]["properties"].keys() == source_keys
