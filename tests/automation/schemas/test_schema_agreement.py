"""The JSON schemas and the parser accept and reject the same data."""

import functools
import itertools
import json
import re

import jsonschema
from hypothesis import given
from hypothesis import strategies as st

from automation import schemas
from automation.errors import InvalidEvent
from automation.events.field_readers import spellings
from automation.events.invocation_events import INVOCATION_RULES as CALLS
from automation.events.parser import ACCEPTED_TYPES, parse
from automation.events.types import NOTIFI_TYPE_PREFIX, TYPE_PREFIX, TYPES
from tests.automation.tables import cases

NOTICES = {name for name in ACCEPTED_TYPES if ".response." in name or ".parser." in name} | set(CALLS)
"""Types whose data is not validated, because an invocation's data may be the payload itself."""
CREATE, DEPLOY = TYPE_PREFIX + "command.service.create", TYPE_PREFIX + "command.function.deploy"
JOB = NOTIFI_TYPE_PREFIX + "job.start"
READ = [
    (name, one) for name in ACCEPTED_TYPES if name not in {*NOTICES, CREATE} for one in TYPES[name].versions
]

NOT_READ = {"startedAt", "completedAt", "started_at", "completed_at", "duration", "phase", "logsUrl", "type"}
NOT_READ |= {"correlationId", "correlation_id", "retryable", "labels", "annotations", "region"}
NOT_READ |= {"pullPolicy", "eventing", "file", "flags"}
"""Schema fields that the control plane reads partly or not at all, so it accepts more."""
NOT_READ_OF_FAILURES = NOT_READ | {"imageUri", "imageDigest", "digest", "code"}

COMPANION_FIELDS = {
    "job": {"payload": 1},
    "source": {"runtime": {"language": "python"}},
    **{name: {"language": "python"} for name in ("runtime", "version")},
    "allowLoop": {"emits": ["a"]},
    "tag": {"repository": "r.test/a"},
    "parserId": {"thirdPartyId": "a"},
    **{name: {"parserId": "a"} for name in ("thirdPartyId", "organizationId")},
    **{name: {"public": True} for name in ("tokenFrom", "signatureFrom")},
}
"""The other fields that a field requires."""

BEYOND_SCHEMAS = (
    "conflicts with",  # one value given twice, in two spellings
    "is another name for",  # one field given under two names
    "is greater than",  # one number above another: replicas, requests and limits
    "do not increase",  # the order of a list
    ": duplicate ",  # two objects of a list that share one field
    ": too large",  # the size of many values together
    "add a unit",  # the size of a quantity, which may be a string
    "a cron schedule",  # numbers within bounds, and in order
    ".filters[",  # filters may be inside one another
    "a time zone name",  # an externally defined list
)
"""Parser errors that JSON Schema cannot express. On their own they are not a disagreement."""


@functools.cache
def ecma(pattern):
    """Read a pattern as ECMA 262 does: `$` is the end of the text, not what is before a last newline."""
    return re.compile(re.sub(r"\$(?![^\[\]]*\])", r"\\Z", pattern))


def check_pattern(validator, pattern, instance, schema):
    if validator.is_type(instance, "string") and not ecma(pattern).search(instance):
        yield jsonschema.ValidationError(f"{instance!r} does not match {pattern!r}")


Validator = jsonschema.validators.extend(jsonschema.Draft202012Validator, {"pattern": check_pattern})


def properties(schema):
    """Return the schemas of the fields of an object."""
    inherited = {
        name: field_schema
        for part in schema.get("allOf", ())
        for name, field_schema in properties(part).items()
    }
    fields = inherited | schema.get("then", {}).get("properties", {}) | schema.get("properties", {})
    otherwise = schema.get("else", {}).get("properties", {})
    return {name: field | otherwise.get(name, {}) for name, field in fields.items()}


def required(schema):
    parts = (*schema.get("allOf", ()), *schema.get("anyOf", ())[:1], *filter(None, [schema.get("else")]))
    return {*schema.get("required", ()), *(name for part in parts for name in required(part))}


def choices(schema):
    """Return the forms that a value may have; alternatives that only require fields are none."""
    return [one for one in schema.get("anyOf", schema.get("oneOf", ())) if [*one] != ["required"]]


def minimal_value(schema):
    """Returns the smallest valid value."""
    if choices(schema):
        return minimal_value(choices(schema)[0])
    if schema.get("type") == "object" or properties(schema):
        return {name: minimal_value(properties(schema)[name]) for name in sorted(required(schema))}
    texts = [
        text for text in ("a", "a/b", "env.A", "0" * 8, "all") if ecma(schema.get("pattern", "")).search(text)
    ]
    by_type = {"integer": [schema.get("minimum", 1)], "boolean": [True], "array": [[]]}
    values = schema.get("examples") or schema.get("enum") or by_type.get(str(schema.get("type")), texts)
    assert values, f"give this schema an example: {schema}"
    return schema.get("const", values[0])


def value_positions(schema, unread, put=lambda value: value):
    """Yields the schema of each nested value, and a function that embeds such a value in full data."""
    yield schema, put
    for choice in choices(schema):
        yield from value_positions(choice, unread, put)
    if "items" in schema:
        yield from value_positions(schema["items"], unread, lambda item: put([item]))
    if "propertyNames" in schema:
        names, values = schema["propertyNames"], schema["additionalProperties"]
        yield names, lambda name: put({str(name): minimal_value(values)})
        yield values, lambda value: put({minimal_value(names): value})
    for name, field in (fields := properties(schema)).items():
        if name not in unread or "const" in field:
            rest = minimal_value(schema) | {
                key: one for key, one in COMPANION_FIELDS.get(name, {}).items() if key in fields
            }
            yield from value_positions(
                field, unread, lambda value, name=name, rest=rest: put(rest | {name: value})
            )


def probes(schema):
    """Yields valid values, values at and beyond each bound, and values of other types."""
    yield from (valid := minimal_value(schema), *schema.get("examples", ()), *schema.get("enum", ()), [True])
    if isinstance(valid, str):
        yield from ("", f"{valid}\n", f"-{valid.upper()}", 1)
    for bound, step in (("minimum", -1), ("maximum", 1)):
        yield from (schema[bound], schema[bound] + step) if bound in schema else ()
    if "maxLength" in schema:
        yield from ("a" * schema["maxLength"], "a" * (schema["maxLength"] + 1))
    if isinstance(valid, dict):
        yield valid | {"unknown": 1}
        yield from ({name: valid[name] for name in valid if name != absent} for absent in valid)
        rules = json.dumps([schema.get(word) for word in ("not", "if", "then", "dependentRequired")])
        fields = properties(schema)  # in pairs: all of a small object, else those that a rule names
        related = [
            {name: minimal_value(fields[name])} for name in fields if len(fields) <= 5 or f'"{name}"' in rules
        ]
        yield from (valid | one | other for one, other in itertools.combinations(related, 2))


@functools.cache
def positions_of(event_type, version):
    unread = NOT_READ_OF_FAILURES if event_type.endswith(("failed", "timeout")) else NOT_READ
    return list(value_positions(schemas.document(event_type, version), unread))


def problems(event_type, version, data):
    """Return the parser's problems with data that comes in an envelope which names a function."""
    envelope = {"id": "1", "source": "network.notifi.acme", "type": event_type, "subject": "acme/greeter"}
    if TYPES[event_type].versions[0] != version:
        envelope["dataschema"] = f"http://x/{version}"
    try:
        parse(envelope, data, correlation_id="c", traceparent=None)
    except InvalidEvent as error:
        return error.details
    return ()


def disagreement(event_type, version, data):
    """Return the data and the problems that only one of the two has with it; None if they agree."""
    messages = problems(event_type, version, data)
    if messages and all(any(words in problem for words in BEYOND_SCHEMAS) for problem in messages):
        return None
    error = next(Validator(schemas.document(event_type, version)).iter_errors(data), None)
    return (data, messages or error.message) if bool(messages) != bool(error) else None


@cases(*READ)
def test_schema_and_parser_agree_on_each_field(event_type, version):
    tried = [put(value) for schema, put in positions_of(event_type, version) for value in probes(schema)]
    assert [mismatch for data in tried if (mismatch := disagreement(event_type, version, data))] == []
    assert not problems(event_type, version, tried[0]), "else both would refuse everything"


@cases(*READ)
def test_field_spellings_and_nulls_are_equivalent(event_type, version):
    schema = schemas.document(event_type, version)
    for name, field in properties(schema).items():
        for data in (minimal_value(schema) | {name: value} for value in (minimal_value(field), [True])):
            snakes = {re.sub("([A-Z])", r"_\1", name).lower(): value for name, value in data.items()}
            camels = {spellings(name)[-1]: value for name, value in snakes.items()}
            forms = data, snakes, camels, dict.fromkeys(properties(schema)) | data
            assert len({bool(problems(event_type, version, form)) for form in forms}) == 1, data


@given(st.sampled_from(READ), st.data())
def test_schema_and_parser_agree_on_random_strings(kind, draws):
    texts = [(schema["pattern"], put) for schema, put in positions_of(*kind) if "pattern" in schema]
    pattern, put = draws.draw(st.sampled_from(texts))
    characters = st.characters(max_codepoint=0x2FFF)  # no lone surrogates, which a schema cannot describe
    text = draws.draw(st.from_regex(ecma(pattern), alphabet=characters) | st.text(characters))
    assert disagreement(*kind, put(text)) is None


@cases(({"job": ""}, True), ({"job": "", "payload": 1}, False), ({"job": {"tries": 2}, "payload": 1}, True))
def test_job_limits_are_read_only_with_payload(fields, is_taken):
    data = {"third_party_id": "a", "parser_id": "b", **fields}
    assert (disagreement(JOB, "v1.0", data), not problems(JOB, "v1.0", data)) == (None, is_taken)


def test_service_create_shares_deploy_schema():
    about = dict.fromkeys(("$id", "title", "description"))
    assert schemas.document(CREATE, "v1.0") | about == schemas.document(DEPLOY, "v1.0") | about
