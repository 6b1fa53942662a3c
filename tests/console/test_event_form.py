"""Tests that every accepted event type has a form that round-trips its data."""

import pytest

from automation import schemas
from automation.events.parser import ACCEPTED_TYPES
from automation.events.types import TYPES
from service.console.event_form import Form, fields_of
from service.http import strict_json

TYPE_PREFIX = "io.knative.lambda."
TYPE_VERSIONS = [(name, version) for name in ACCEPTED_TYPES for version in TYPES[name].versions]
DEPLOY = f"{TYPE_PREFIX}command.function.deploy"


def form_of(event_type=DEPLOY, version="v1.0"):
    return Form(fields_of(schemas.document(event_type, version)), strict_json.loads)


def example(schema, variant):
    """Return a value that a schema describes; of several variants the one with this number."""
    if "examples" in schema:
        return schema["examples"][variant % len(schema["examples"])]
    if "const" in schema or "enum" in schema:
        return schema.get("const") or schema["enum"][variant % len(schema["enum"])]
    values = {name: example(subschema, variant) for name, subschema in schema.get("properties", {}).items()}
    for part in schema.get("allOf", ()):
        inner = example(part, variant)
        values = {**inner, **values} if isinstance(inner, dict) else values
    variants = [subschema for name in ("anyOf", "oneOf") for subschema in schema.get(name, ())]
    # `false` removes a section and has no field. Such data is edited as JSON.
    variants = [subschema for subschema in variants if subschema.get("const", subschema) is not False]
    if any(subschema.keys() - {"required"} for subschema in variants):
        return example(variants[variant % len(variants)], variant)
    if schema.get("type") == "array":
        return [example(schema.get("items", {}), variant)]
    simple = {"string": "text 5", "boolean": bool(variant % 2), "integer": 5, "number": 2.5}
    has_fields = schema.keys() & {"allOf", "if"}
    return values if values or has_fields else simple.get(schema.get("type"), {"any": ["thing", None]})


@pytest.mark.parametrize("variant", range(4))
@pytest.mark.parametrize(("event_type", "version"), TYPE_VERSIONS)
def test_form_round_trips_data(event_type, version, variant):
    form = form_of(event_type, version)
    schema = dict(schemas.document(event_type, version))
    schema.pop("examples", None)
    data = example(schema, variant)

    texts = form.written(data)

    assert texts is not None
    assert form.read(texts) == (data, [])


def test_free_form_type_has_no_fields():
    event_type = "network.notifi.lambda.parser.start"
    (data,) = schemas.document(event_type, "v1.0")["examples"]

    assert form_of(event_type).written(data) is None


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        (".spec.timeoutSeconds", "30", 30),
        (".spec.timeoutSeconds", "soon", "soon"),
        (".spec.build.force", "false", False),
        (".spec.runtime.version", "3.14", "3.14"),
        (".spec.source.inline.code", "5", "5"),
        (".spec.source.inline.dependencies", '{"name": "greeter"}', '{"name": "greeter"}'),
        (".spec.source.inline.dependencies", '["requests"]', ["requests"]),
        (".spec.schedules", '[{"name": "nightly"}]', [{"name": "nightly"}]),
    ],
)
def test_fields_parse_strings_by_type(name, text, value):
    data, problems = form_of().read({name: text, ".spec.env": " ", "subject": "acme/greeter"})

    for part in name[1:].split("."):
        data = data[part]
    assert (data, problems) == (value, [])


def test_revision_keeps_its_type():
    form = form_of(f"{TYPE_PREFIX}command.function.rollback")

    assert form.read({".revision": "3"}) == ({"revision": 3}, [])
    assert form.read({".revision": "build-3"}) == ({"revision": "build-3"}, [])
    assert form.written({"revision": "3"}) == {".revision": '"3"'}


@pytest.mark.parametrize(
    "data",
    [5, {"spec": {"source": "x", "more": 1}}, {"spec": {}}, {"spec": {"build": {"force": 1}}}, {"": ""}],
)
def test_data_without_fields_is_not_written(data):
    assert form_of().written(data) is None


def test_problems_map_to_fields():
    problems = [
        "spec.schedules[0].schedule: missing",
        "spec.source: missing",
        "spec.scaling.more: is not known",
        "name: missing",
        "nothing is there",
    ]

    assert form_of().group_errors(problems) == {
        ".spec.schedules": problems[:1],
        ".spec.source": problems[1:2],
        ".spec.scaling": problems[2:3],
        "subject": problems[3:4],
        "": problems[4:],
    }
    form = form_of(f"{TYPE_PREFIX}command.build.start")
    assert list(form.group_errors(["force_rebuild: missing"])) == [".forceRebuild"]


def test_alias_fields_are_spare():
    spare = {field.name for field in form_of().data.within() if field.is_spare}

    assert {".spec.scaling.minScale", ".spec.build.forceRebuild"} <= spare
    assert not {".spec.scaling.minReplicas", ".spec.build.force", ".spec.env", ".spec.eventing"} & spare


def test_required_fields_come_first():
    metadata, spec, *_ = form_of().data.fields

    assert [field.label for field in form_of().data.needed] == ["spec", "reason"]
    assert [field.label for field in spec.needed] == ["source", "runtime"]
    assert metadata.needed == metadata.fields
