"""Forms of events: every type that is taken has one, and says its data there and back."""

import pytest

from automation import schemas
from automation.errors import InvalidEvent
from automation.events.parser import ACCEPTED_TYPES
from automation.events.types import TYPES
from console.event_form import Form, fields_of, invocation_data
from service import strict_json

NEWER = "io.knative.lambda."
ALL = [(name, version) for name in ACCEPTED_TYPES for version in TYPES[name].versions]
DEPLOY = f"{NEWER}command.function.deploy"


def form_of(event_type=DEPLOY, version="v1.0"):
    return Form(fields_of(schemas.document(event_type, version)), strict_json.loads)


def example(schema, variant):
    """Return a value that a schema describes; of several variants the one with this number."""
    if "examples" in schema:
        return schema["examples"][variant % len(schema["examples"])]
    if "const" in schema or "enum" in schema:
        return schema.get("const") or schema["enum"][variant % len(schema["enum"])]
    found = {name: example(each, variant) for name, each in schema.get("properties", {}).items()}
    for part in schema.get("allOf", ()):
        inner = example(part, variant)
        found = {**inner, **found} if isinstance(inner, dict) else found
    variants = [each for name in ("anyOf", "oneOf") for each in schema.get(name, ())]
    # `false` takes a section back, and has no field: such data is edited as JSON.
    variants = [each for each in variants if each.get("const", each) is not False]
    if any(each.keys() - {"required"} for each in variants):
        return example(variants[variant % len(variants)], variant)
    if schema.get("type") == "array":
        return [example(schema.get("items", {}), variant)]
    simple = {"string": "text 5", "boolean": bool(variant % 2), "integer": 5, "number": 2.5}
    has_fields = schema.keys() & {"allOf", "if"}
    return found if found or has_fields else simple.get(schema.get("type"), {"any": ["thing", None]})


@pytest.mark.parametrize("variant", range(4))
@pytest.mark.parametrize(("event_type", "version"), ALL)
def test_data_is_written_into_the_form_of_its_type_and_read_again(event_type, version, variant):
    form = form_of(event_type, version)
    schema = dict(schemas.document(event_type, version))
    schema.pop("examples", None)
    data = example(schema, variant)

    texts = form.written(data)

    assert texts is not None
    assert form.read(texts) == (data, [])


def test_a_type_that_takes_any_data_has_no_fields_for_it():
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
def test_fields_turn_texts_into_values_of_their_type(name, text, value):
    data, problems = form_of().read({name: text, ".spec.env": " ", "subject": "acme/greeter"})

    for part in name[1:].split("."):
        data = data[part]
    assert (data, problems) == (value, [])


def test_a_revision_is_a_number_or_a_text_and_stays_what_it_is():
    form = form_of(f"{NEWER}command.function.rollback")

    assert form.read({".revision": "3"}) == ({"revision": 3}, [])
    assert form.read({".revision": "build-3"}) == ({"revision": "build-3"}, [])
    assert form.written({"revision": "3"}) == {".revision": '"3"'}


@pytest.mark.parametrize(
    "data",
    [5, {"spec": {"source": "x", "more": 1}}, {"spec": {}}, {"spec": {"build": {"force": 1}}}, {"": ""}],
)
def test_data_that_has_no_field_is_not_written_into_a_form(data):
    assert form_of().written(data) is None


def test_problems_belong_to_the_field_that_they_name_in_any_spelling():
    problems = [
        "spec.schedules[0].schedule: missing",
        "spec.source: missing",
        "spec.scaling.more: is not known",
        "name: missing",
        "nothing is there",
    ]

    assert form_of().places(problems) == {
        ".spec.schedules": problems[:1],
        ".spec.source": problems[1:2],
        ".spec.scaling": problems[2:3],
        "subject": problems[3:4],
        "": problems[4:],
    }
    form = form_of(f"{NEWER}command.build.start")
    assert list(form.places(["force_rebuild: missing"])) == [".forceRebuild"]


def test_fields_of_other_names_for_the_same_value_are_spare():
    spare = {one.name for one in form_of().data.within() if one.is_spare}

    assert {".spec.scaling.minScale", ".spec.build.forceRebuild"} <= spare
    assert not {".spec.scaling.minReplicas", ".spec.build.force", ".spec.env", ".spec.eventing"} & spare


def test_fields_that_are_needed_come_first():
    metadata, spec, *_ = form_of().data.fields

    assert [one.label for one in form_of().data.needed] == ["spec", "reason"]
    assert [one.label for one in spec.needed] == ["source", "runtime"]
    assert metadata.needed == metadata.fields


def test_the_payload_of_a_call_is_typed_as_json():
    assert invocation_data('{"a": 1}', strict_json.loads) == '{"payload": {"a": 1}}'

    with pytest.raises(InvalidEvent, match="malformed JSON at line 1 column 1; strings must be quoted"):
        invocation_data("Ada", strict_json.loads)
