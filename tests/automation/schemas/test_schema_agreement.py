"""Schemas and parser agree on data in the spelling of the schema: both accept it, or neither does."""

import functools
import json
import re

import jsonschema
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from automation import schemas
from automation.errors import InvalidEvent
from automation.events.field_readers import spellings
from automation.events.parser import RULES as CALLS
from automation.events.parser import SERVED, parse
from automation.events.types import NEWER, TYPES
from tests.automation.tables import cases
from tests.searching import examples

NOTICES = {name for name in SERVED if ".response." in name or ".parser." in name} | set(CALLS)
"""Types whose data is not checked: that of a call may be the payload itself."""

TWINS = {NEWER + "command.service.create": NEWER + "command.function.deploy"}
"""Types that have the schema and the rule of another one."""

READ = [
    (name, version) for name in SERVED if name not in {*NOTICES, *TWINS} for version in TYPES[name].versions
]

NOT_READ = {"startedAt", "completedAt", "started_at", "completed_at", "duration", "phase", "logsUrl", "type"}
NOT_READ |= {"correlationId", "correlation_id", "code", "retryable", "labels", "annotations", "region"}
NOT_READ |= {"pullPolicy", "eventing"}
"""Fields that a schema describes and the service does not read: any value is accepted."""

NOT_READ_OF_FAILURES = {"imageUri", "imageDigest", "digest"}

KEYS = {"s3_prefix", "s3Prefix", "key", "prefix"}
"""Fields whose length counts in bytes."""

BEYOND_SCHEMAS = (
    "contradicts",  # one value said twice, in two ways
    "is more than",  # one number above another: replicas, requests and limits
    "do not rise",  # the order of a list
    "is there twice",  # two objects of a list that share one field
    "too much",  # the size of many values together
    "a cron schedule",  # numbers within bounds, and in order
    ".filters[",  # filters may be inside one another
    "the name of a time zone",  # a list of others'
)
"""Words of the problems that no JSON Schema can say, each by its reason; alone they prove no disagreement."""

anything = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text(),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.text(), inner, max_size=2),
    max_leaves=4,
)


def ecma_pattern(validator, pattern, instance, schema):
    """Check a pattern as ECMA 262 reads it: `$` is the end of the text, not what is before a last newline."""
    found = validator.is_type(instance, "string") and not ecma(pattern).search(instance)
    return [jsonschema.ValidationError(f"{instance!r} does not match {pattern!r}")] if found else []


@functools.cache
def ecma(pattern):
    return re.compile(re.sub(r"\$(?![^\[\]]*\])", r"\\Z", pattern))


Validator = jsonschema.validators.extend(jsonschema.Draft202012Validator, {"pattern": ecma_pattern})


def properties(schema):
    """Return the schemas of all top-level fields that a document describes."""
    found = {**schema.get("then", {}).get("properties", {}), **schema.get("properties", {})}
    for part in schema.get("allOf", ()):
        for name, own in properties(part).items():
            found.setdefault(name, own)
    return found


def read_by_the_parser(field):
    """Return the schemas of an object's fields without those that the parser takes as they are."""
    return {name: each for name, each in properties(field).items() if name not in NOT_READ or "const" in each}


def once(make):
    """Have equal schemas share one strategy: Hypothesis examines each before its first example."""
    made = {}

    @functools.wraps(make)
    def shared(field):
        key = json.dumps(field, sort_keys=True)
        if key not in made:
            made[key] = make(field)
        return made[key]

    return shared


@once
def right(field):
    """Return values as a schema wants them; those of objects are held to it, so that depth spoils nothing."""
    if field.get("type") == "object":
        return right_object(field).filter(Validator(field).is_valid)
    good = [right(each) for name in ("anyOf", "oneOf") for each in field.get(name, ())]
    good += [st.sampled_from(field["enum"])] if "enum" in field else []
    good += [st.just(field["const"])] if "const" in field else []
    good += [st.from_regex(ecma(field["pattern"]))] if "pattern" in field else []
    good += [st.sampled_from(field["examples"])] if "examples" in field else []
    if field.get("type") == "integer":
        good += [st.integers(field.get("minimum", -9), field.get("maximum", 9))]
    if field.get("type") == "array":
        good += [st.lists(right(field["items"]), max_size=3)]
    return st.one_of(good or [st.booleans() if field.get("type") == "boolean" else st.text()])


def right_object(field):
    """Return objects whose fields are right, each for itself."""
    if "oneOf" in field:
        return st.one_of([right(each) for each in field["oneOf"]])
    if "propertyNames" in field:
        return st.dictionaries(
            right(field["propertyNames"]), right(field["additionalProperties"]), max_size=2
        )
    inner = {name: right(each) for name, each in properties(field).items()}
    needed = {name: inner.pop(name) for name in field.get("required", ()) if name in inner}
    return st.fixed_dictionaries(needed, optional=inner)


def spoiled(whole, fields):
    """Return right objects in which one field may be wrong."""
    parts = [st.tuples(st.just(name), st.deferred(lambda each=each: value(each))) for name, each in fields]
    return st.builds(lambda all_, one: {**all_, one[0]: one[1]}, whole, st.one_of(parts)) if parts else whole


@once
def value(field):
    """Return values of a field: good ones, nearly good ones and anything."""
    good = [right(field)]
    if field.get("type") == "integer":
        good += [st.sampled_from([field.get("minimum", -9) - 1, field.get("maximum", 9) + 1])]
    if field.get("type") == "object":
        fields = read_by_the_parser(field)
        inner = {name: st.deferred(lambda each=each: value(each)) for name, each in fields.items()}
        good += [spoiled(right(field), fields.items()), st.fixed_dictionaries({}, optional=inner)]
    good += [value(each) for name in ("anyOf", "oneOf") for each in field.get(name, ()) if "type" in each]
    if field.get("type") == "array":
        good += [st.lists(st.deferred(lambda: value(field["items"])), max_size=3)]
    return st.one_of([*good, *good, st.text(), st.booleans(), anything.filter(lambda each: each is not None)])


@functools.cache
def strategy(event_type, version):
    """Return data of a type in the spelling of its schema, more or less as it should be."""
    document = schemas.document(event_type, version)
    fields = properties(document)
    failed = event_type.endswith(("failed", "timeout"))
    unread = NOT_READ | NOT_READ_OF_FAILURES if failed else NOT_READ
    read = {name: value(field) for name, field in fields.items() if name not in unread}
    ids = [name for name in fields if snake(name) in ("third_party_id", "organization_id", "parser_id")]
    good = {name: st.sampled_from(["acme", "greeter"]) for name in ids}
    named = st.builds(
        lambda some, named: {**some, **named},
        st.fixed_dictionaries({}, optional=read),
        st.fixed_dictionaries(good),
    )
    whole = right({**document, "type": "object"})
    checked = [(name, field) for name, field in fields.items() if name in read]
    return st.fixed_dictionaries({}, optional=read) | named | whole | spoiled(whole, checked)


@st.composite
def data(draw, event_type, version):
    """Draw from `strategy`, under a name that is short: Hypothesis writes out what a strategy is made of."""
    return draw(strategy(event_type, version))


def snake(name):
    return re.sub("[A-Z]", lambda letter: f"_{letter[0].lower()}", name)


def refused(event_type, version, content):
    """Return the parser's problems with data that comes in an envelope which names a function."""
    envelope = {"id": "1", "source": "network.notifi.acme", "type": event_type, "subject": "acme/greeter"}
    if TYPES[event_type].versions[0] != version:
        envelope["dataschema"] = f"http://x/{version}"
    try:
        parse(envelope, content, correlation_id="c", traceparent=None)
    except InvalidEvent as error:
        return error.details
    return ()


def sayable(content, name=None):
    """Say whether nothing is in the data that a JSON Schema has no words for."""
    if isinstance(content, dict):
        return all(sayable(each, key) for key, each in content.items())
    if isinstance(content, list):
        return all(sayable(each, name) for each in content)
    if isinstance(content, str):
        return not re.search("[\ud800-\udfff]", content) and (
            name not in KEYS or len(content.encode()) <= 1024
        )
    return isinstance(content, int)


@cases(*READ)
@settings(
    max_examples=examples(12), suppress_health_check=[HealthCheck.too_slow, HealthCheck.filter_too_much]
)
@given(draws=st.data())
def test_schema_and_parser_accept_the_same_data_in_any_spelling_and_with_nulls(event_type, version, draws):
    content, document = draws.draw(data(event_type, version)), schemas.document(event_type, version)
    problems = refused(event_type, version, content)
    snakes = {snake(name): item for name, item in content.items()}
    camels = {spellings(name)[-1]: item for name, item in snakes.items()}
    for spelled in (snakes, camels, {**dict.fromkeys(properties(document)), **content}):
        assert bool(refused(event_type, version, spelled)) == bool(problems)
    is_beyond = problems and all(any(words in problem for words in BEYOND_SCHEMAS) for problem in problems)
    if sayable(content) and not is_beyond:
        wrong = [error.message for error in Validator(document).iter_errors(content)]
        assert bool(problems) == bool(wrong), (problems, wrong)


@cases(({"job": ""}, True), ({"job": "", "payload": 1}, False), ({"job": {"tries": 2}, "payload": 1}, True))
def test_the_limits_of_a_job_start_are_read_only_beside_a_payload(fields, is_taken):
    kind, content = "network.notifi.lambda.job.start", {"third_party_id": "a", "parser_id": "b", **fields}
    assert Validator(schemas.document(kind, "v1.0")).is_valid(content) is is_taken
    assert (not refused(kind, "v1.0", content)) is is_taken


@cases(*TWINS.items())
def test_a_type_with_two_names_has_one_schema(name, other):
    about = dict.fromkeys(("$id", "title", "description"))
    assert schemas.document(name, "v1.0") | about == schemas.document(other, "v1.0") | about
