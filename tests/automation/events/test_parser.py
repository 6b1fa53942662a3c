"""What all events have: a type, attributes, a function, a version; and a refusal for whatever else comes."""

import datetime
import itertools

from hypothesis import given
from hypothesis import strategies as st

from automation.errors import InvalidEvent
from automation.events import model
from automation.events.field_readers import MAX_PROBLEMS, refusal
from automation.events.model import Batch, FunctionId, JsonText, encode, identity
from automation.events.parser import NOT_SERVED, SERVED, label, parse
from automation.events.types import LEGACY, NEWER, PING, TYPES, convert
from tests.automation.events.reading import DONE, IDS, START, problem, problems, read
from tests.automation.tables import cases, refused

ACME, NAME, CALLED = FunctionId("acme", "greeter"), {"name": "acme/greeter"}, {"functionName": "acme/greeter"}
COMMAND, NOTICE, JOB = NEWER + "command.build.start", LEGACY + "parser.start", LEGACY + "job.start"
SPEC = {"source": {"type": "inline", "inline": {"code": "1"}}, "runtime": {"language": "python"}}
DEPLOY = {"metadata": {"name": "greeter", "namespace": "acme"}, "spec": SPEC}
EVENTS = {
    START: (IDS, model.BuildStart),
    LEGACY + "build.complete": (DONE, model.BuildComplete),
    LEGACY + "build.failed": ({**IDS, "status": "failed"}, model.BuildFailed),
    LEGACY + "service.delete": (IDS, model.ServiceDelete),
    COMMAND: (NAME, model.BuildStart),
    NEWER + "command.build.retry": (NAME, model.BuildStart),
    NEWER + "command.build.cancel": (NAME, model.BuildCancel),
    NEWER + "command.function.deploy": (DEPLOY, model.FunctionDeploy),
    NEWER + "command.function.promote": (NAME, model.FunctionPromote),
    NEWER + "command.function.rollback": (NAME, model.FunctionRollback),
    NEWER + "command.service.create": (DEPLOY, model.FunctionDeploy),
    NEWER + "command.service.update": ({**NAME, "spec": {}}, model.FunctionDeploy),
    NEWER + "command.service.delete": (NAME, model.ServiceDelete),
    NEWER + "lifecycle.build.completed": ({**IDS, "image_uri": "f:1"}, model.BuildComplete),
    NEWER + "lifecycle.build.failed": (IDS, model.BuildFailed),
    NEWER + "lifecycle.build.timeout": (IDS, model.BuildFailed),
    **{
        NEWER + f"invoke.{how}": (CALLED, model.Invocation) for how in ("sync", "async", "scheduled", "retry")
    },
    PING: ({**CALLED, "payload": 1}, model.Invocation),
    JOB: (IDS, "job.start"),
    NOTICE: ({"contextId": "x", "parameters": {}}, "parser.start"),
    LEGACY + "parser.complete": (None, "parser.complete"),
    NEWER + "response.success": ({"result": {}}, "parser.complete"),
    NEWER + "response.error": ({"error": {}}, "parser.failed"),
    NEWER + "response.timeout": (IDS, "parser.failed"),
}
"""Data of each type, and the class of its event or the kind of its notice."""


@cases(*sorted({*SERVED, *EVENTS}))
def test_types_that_are_served_become_their_events(name):
    data, kind = EVENTS[name]
    event = read(name, data)
    assert (event.kind if type(event) is model.Notice else type(event)) == kind
    assert event.meta.type == label(name) == name


def test_types_that_the_platform_emits_are_refused_by_name():
    for name in NOT_SERVED:
        with refused(f"{name}…is sent by the platform only"):
            read(name, NAME)
        assert label(name) == name


@cases("build.start", LEGACY + "build.begin", START + ".reply", long="x" * 1024)
def test_unknown_types_are_refused_with_the_known_ones(name):
    with refused(f"is not known; allowed: {START}") as error:
        read(name, IDS)
    assert (len(error.value.message) < 2000, label(name)) == (True, "unknown")


def test_attributes_are_kept_and_times_are_in_utc():
    meta = read(START, IDS, subject="greeter", time="2026-01-31T12:00:00+02:00").meta
    assert (meta.subject, meta.correlation_id, meta.traceparent) == ("greeter", "c-1", "t")
    assert meta.time.isoformat() == "2026-01-31T10:00:00+00:00"


@cases(
    *((name, ["", None, 1, "a\nb", "x" * 1025]) for name in ("id", "source", "type")),
    ("time", ["", "yesterday", "2026-01-31", "2026-01-31T12:00:00", "9999-12-31T23:59:59-23:59"]),
    ("time", [1, datetime.datetime(2026, 1, 1)]),
    ("subject", ["a\nb"]),
    ("dryrun", ["yes", 2]),
)
def test_a_bad_attribute_is_refused(name, values):
    assert {problems(START, IDS, **{name: value})[0].partition(": ")[0] for value in values} == {name}


def test_a_message_without_attributes_lacks_all_three():
    with refused("3 problems") as error:
        parse({}, None, correlation_id="c", traceparent=None)
    assert [one.partition(":")[0] for one in error.value.details] == ["id", "source", "type"]


@cases(None, {}, [], [IDS], "text", 1, True)
def test_data_that_is_no_object_with_the_ids_is_refused_but_in_notices(data):
    envelope = {"source": "network.notifi.acme", "subject": "greeter"}
    *others, third_party, parser = problems(START, data, **envelope)
    assert [one.partition(": ")[0] for one in others] == ["data"] * (data not in (None, {}))
    assert third_party.startswith("third_party_id: missing; send third_party_id or organization_id: 1 to 63")
    assert parser.startswith("parser_id: missing")
    assert read(NOTICE, data, **envelope).function == ACME


@cases(
    IDS,
    {"thirdPartyId": "acme", "parserId": "greeter"},
    {"organizationId": "acme", "parserId": "greeter"},
    {"organization_id": "acme", "parser_id": "greeter"},
    {**IDS, "thirdPartyId": "acme", "parserId": None, "unknown": [1]},
)
def test_ids_are_read_in_every_spelling(data):
    assert {read(kind, data).function for kind in (START, COMMAND, NOTICE)} == {ACME}


@cases(
    (COMMAND, NAME, {}, ACME),
    (COMMAND, {"name": "greeter", "namespace": "acme"}, {}, ACME),
    (COMMAND, {"name": "greeter"}, {"subject": "acme/other"}, ACME),
    (COMMAND, {"name": "greeter"}, {"source": "network.notifi.acme"}, ACME),
    (COMMAND, None, {"subject": "acme/greeter"}, ACME),
    (COMMAND, {}, {"source": "io.knative.lambda/cli/acme/greeter"}, ACME),
    (COMMAND, {}, {"source": "network.notifi.acme", "subject": "greeter"}, ACME),
    (COMMAND, {}, {"source": "network.notifi.parsers.acme.greeter"}, ACME),
    (NOTICE, {"name": "not-ours"}, {"source": "network.notifi.parsers.acme.greeter"}, ACME),
    (NOTICE, {"name": "not-ours"}, {"source": "network.notifi.acme"}, None),
    (NOTICE, {}, {"source": "network.notifi.acme", "subject": "../greeter"}, None),
    (NOTICE, {}, {"source": "elsewhere", "subject": "greeter"}, None),
)
def test_newer_types_and_notices_name_the_function_in_data_subject_or_source(kind, data, envelope, function):
    assert read(kind, data, **envelope).function == function


def test_a_newer_type_without_a_function_is_refused_with_all_ways_to_name_it():
    third_party, parser = problems(COMMAND, {})
    assert "data.third_party_id or a subject `third-party/parser` say it too" in third_party
    assert "data.parser_id" in parser


@cases("a", "A", "0", "a" * 63, "a.b_c-D", "0307ea43639b4616b044d190310a26bd")
def test_ids_that_are_label_values_are_taken_as_they_are_in_any_place(id):
    ways = [read(START, dict.fromkeys(IDS, id)), read(COMMAND, {"name": f"{id}/{id}"})]
    ways += [read(COMMAND, {"name": id, "namespace": id}), read(COMMAND, {}, subject=f"{id}/{id}")]
    assert {one.function for one in ways} == {FunctionId(id, id)}


@cases(
    edges=["", "-a", "a-", ".a", "a.", "_a", "a" * 64],
    paths=["a..b", "..", "../../etc", "a/b", "a\\b", "%2e%2e"],
    characters=["a b", "a\n", "a\x00", "ä", "$(id)", "a;b", "\ud800", "a\u2028"],
    no_texts=[1, True, 1.5, [], {}, ["a"]],
)
def test_ids_that_are_no_label_values_are_refused(values):
    for kind, field, value in itertools.product((START, COMMAND, NOTICE), IDS, values):
        found = problem(kind, {**IDS, field: value})
        assert found.startswith(f"{field}: "), found
        assert ("allowed: 1 to 63 letters, digits" in found, found.isascii()) == (True, True)


def test_spellings_that_disagree_are_refused():
    found = problem(START, {**IDS, "organizationId": "other"})
    assert found == 'organizationId: "other" contradicts third_party_id "acme"; send one of them'
    assert "contradicts" in problem(START, {**IDS, "force_rebuild": True, "force": 1})


V1 = {"buildId": "b-1", "thirdPartyId": "acme", "parserId": "greeter", "contextId": "c", "more": [1]}
V2 = {"buildId": "b-1", "organizationId": "acme", "parserId": "greeter", "contextId": "c", "more": [1]}
VERSIONS, URI = TYPES[START].versions, "allowed: none, or a URI whose last part is"


def test_data_is_converted_from_one_version_to_another_and_means_the_same():
    assert convert(V1, "v1.0", "v2.0") == {**V2, "priority": "normal"}
    assert convert({**V2, "priority": "urgent"}, "v2.0", "v1.0") == V1
    for first, source, target in itertools.product((V1, V2, {**V2, **IDS}), VERSIONS, VERSIONS):
        there = convert(convert(first, "v0", source), source, target)
        for version, data in ((target, there), (source, convert(there, target, source))):
            event = read(START, data, dataschema=f"http://x/{version}")
            assert (event.function, event.build_id) == (ACME, "b-1")


@cases(
    (START, IDS, "x/v1.0", ["build_id: missing", "context_id: missing"]),
    (START, {**V1, "priority": "low"}, "x/v2.0", ["organization_id: missing"]),
    (START, V2, "x/v2.0", ["priority: missing"]),
    (START, {**V2, "priority": "asap"}, "x/v2.0", ["is not allowed; allowed: low, normal, high, urgent"]),
    *(
        (START, IDS, one, [f"{URI} v0 or v1.0 or v2.0"])
        for one in (f"x/schemas/{START}/v3.0", "x/v3.0", "urn:x")
    ),
    (JOB, IDS, f"http://x/schemas/{JOB}/v2.0", [f"no known version; {URI} v1.0"]),
    (LEGACY + "service.delete", IDS, f"http://x/schemas/{JOB}/v1.0", ["describes another type"]),
)
def test_data_is_held_to_the_version_that_it_names(kind, data, schema, told):
    found = problems(kind, data, dataschema=schema)
    assert all(text in one for text, one in zip(told, found, strict=True)), found


def test_a_schema_of_the_senders_own_is_accepted_for_other_types():
    assert read(JOB, IDS, dataschema="https://acme.example/job.json")


def test_a_refusal_lists_each_problem_once_up_to_a_limit_and_repeats_no_long_value():
    found, secret = refusal([f"problem {number}" for number in range(MAX_PROBLEMS + 1)] * 2), "s" * 5000
    assert found.message == f"the event has {MAX_PROBLEMS + 1} problems; see details"
    assert (len(found.details), refusal(["id: missing"] * 2).message) == (MAX_PROBLEMS, "id: missing")
    data = {"third_party_id": secret, "parser_id": {"password": secret}, "language": [secret]}
    assert max(map(len, problems(START, data))) < 400


FIELDS = """third_party_id thirdPartyId organizationId parser_id parserId name namespace s3_bucket s3_prefix
    language runtime buildId contextId eventSequence force status image_uri imageURI digest error reason
    message log_tail exit_code duration_ms cache_hits priority"""
SCALARS = st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text() | st.just("acme")
JSON = SCALARS | st.lists(SCALARS, max_size=3) | st.dictionaries(st.text(), SCALARS, max_size=3)
ENVELOPES = st.fixed_dictionaries(
    {"id": st.text(min_size=1), "source": st.text(), "type": st.sampled_from([*SERVED, *sorted(NOT_SERVED)])},
    optional={"subject": st.text(), "time": st.text(), "dataschema": st.text() | st.just("x/v1.0")},
)


@given(ENVELOPES, JSON | st.dictionaries(st.sampled_from(FIELDS.split()), JSON))
def test_random_messages_are_parsed_or_refused_with_short_printable_details(envelope, data):
    try:
        assert parse(envelope, data, correlation_id="c", traceparent=None).meta.type == envelope["type"]
    except InvalidEvent as error:
        assert {one.isascii() and one.isprintable() and len(one) < 2000 for one in error.details} == {True}  # noqa: PT017


def test_a_batch_holds_the_later_events_of_one_function_which_objects_name_in_labels():
    labels = {"build.notifi.network/third-party-id": "acme", "build.notifi.network/parser-id": "greeter"}
    (batch := Batch()).hold(FunctionId.labelled({"metadata": {"labels": labels}}))
    assert (batch.holds(ACME), batch.holds(FunctionId("acme", "mail"))) == (True, False)


def test_events_that_are_sent_have_ids_by_their_cause_and_json_text_unchanged():
    first, again, other = (identity("acme/greeter", "ci", id, "build") for id in "112")
    assert first == again != other
    assert encode({"name": "ä", "data": JsonText(b'{"b":  1}')}) == b'{"name":"\\u00e4","data":{"b":  1}}'
