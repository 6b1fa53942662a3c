"""Event parsing and validation: type, attributes, function, version and fields."""

import datetime
import itertools
from operator import attrgetter

from automation.events import model
from automation.events.data_versions import convert
from automation.events.field_readers import MAX_PROBLEMS, validation_error
from automation.events.model import FunctionId
from automation.events.parser import ACCEPTED_TYPES, UNACCEPTED_TYPES, metric_label
from automation.events.scan_policy import Scan
from automation.events.types import NOTIFI_TYPE_PREFIX, PING, TYPE_PREFIX, TYPES
from automation.functions.pod_events import event_lines
from components.settings.scan import SEVERITIES
from monitor.scan import failure_result
from tests.automation.events.parsing import COMPLETE, DIGEST, DONE, IDS, START, problem, problems, read
from tests.automation.tables import cases, expect_error

ACME, NAME, CALLED = FunctionId("acme", "greeter"), {"name": "acme/greeter"}, {"functionName": "acme/greeter"}
COMMAND, NOTICE, JOB = (
    TYPE_PREFIX + "command.build.start",
    NOTIFI_TYPE_PREFIX + "parser.start",
    NOTIFI_TYPE_PREFIX + "job.start",
)
SPEC = {"source": {"type": "inline", "inline": {"code": "1"}}, "runtime": {"language": "python"}}
DEPLOY = {"metadata": {"name": "greeter", "namespace": "acme"}, "spec": SPEC}
EVENTS = {
    START: (IDS, model.BuildStart),
    NOTIFI_TYPE_PREFIX + "build.complete": (DONE, model.BuildComplete),
    NOTIFI_TYPE_PREFIX + "build.failed": ({**IDS, "status": "failed"}, model.BuildFailed),
    NOTIFI_TYPE_PREFIX + "service.delete": (IDS, model.ServiceDelete),
    COMMAND: (NAME, model.BuildStart),
    TYPE_PREFIX + "command.build.retry": (NAME, model.BuildStart),
    TYPE_PREFIX + "command.build.cancel": (NAME, model.BuildCancel),
    TYPE_PREFIX + "command.function.deploy": (DEPLOY, model.FunctionDeploy),
    TYPE_PREFIX + "command.function.promote": (NAME, model.FunctionPromote),
    TYPE_PREFIX + "command.function.rollback": (NAME, model.FunctionRollback),
    TYPE_PREFIX + "command.service.create": (DEPLOY, model.FunctionDeploy),
    TYPE_PREFIX + "command.service.update": ({**NAME, "spec": {}}, model.FunctionDeploy),
    TYPE_PREFIX + "command.service.delete": (NAME, model.ServiceDelete),
    TYPE_PREFIX + "lifecycle.build.completed": ({**IDS, "image_uri": "f:1"}, model.BuildComplete),
    TYPE_PREFIX + "lifecycle.build.failed": (IDS, model.BuildFailed),
    TYPE_PREFIX + "lifecycle.build.timeout": (IDS, model.BuildFailed),
    **{
        f"{TYPE_PREFIX}invoke.{how}": (CALLED, model.Invocation)
        for how in ("sync", "async", "scheduled", "retry")
    },
    PING: ({**CALLED, "payload": 1}, model.Invocation),
    JOB: (IDS, "job.start"),
    NOTICE: ({"contextId": "x", "parameters": {}}, "parser.start"),
    NOTIFI_TYPE_PREFIX + "parser.complete": (None, "parser.complete"),
    TYPE_PREFIX + "response.success": ({"result": {}}, "parser.complete"),
    TYPE_PREFIX + "response.error": ({"error": {}}, "parser.failed"),
    TYPE_PREFIX + "response.timeout": (IDS, "parser.failed"),
}
"""Data of each type, and the class of its event or the kind of its notice."""


@cases(*sorted({*ACCEPTED_TYPES, *EVENTS}))
def test_parses_every_supported_type(name):
    data, kind = EVENTS[name]
    event = read(name, data)
    assert (event.kind if type(event) is model.Notice else type(event)) == kind
    assert event.meta.type == metric_label(name) == name


@cases(*sorted(UNACCEPTED_TYPES), "build.start", START + ".reply", long="x" * 1024)
def test_rejects_unsupported_types(name):
    is_own = name in UNACCEPTED_TYPES
    reason = "the platform sends it but does not accept it" if is_own else "is not a known event type"
    if name.endswith(("build.progressing", "service.scaled", "audit.access")):
        reason = "is reserved: the platform neither accepts nor sends it (see … instead)"
    with expect_error(f"{reason}; allowed: {START}") as error:
        read(name, IDS)
    assert (len(error.value.message) < 2000, metric_label(name)) == (True, name if is_own else "unknown")


def test_keeps_attributes_and_normalizes_time():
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
def test_rejects_invalid_attribute(name, values):
    assert {problems(START, IDS, **{name: value})[0].partition(": ")[0] for value in values} == {name}


@cases(None, {}, [], [IDS], "text", 1, True)
def test_requires_ids_in_data_except_notices(data):
    envelope = {"source": "network.notifi.acme", "subject": "greeter"}
    *others, tenant, parser = problems(START, data, **envelope)
    assert [message.partition(": ")[0] for message in others] == ["data"] * (data not in (None, {}))
    assert tenant.startswith("third_party_id: missing; send third_party_id or organization_id: 1 to 63")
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
    (JOB, IDS, {"dataschema": "https://acme.example/job.json"}, ACME),
    (COMMAND, {"name": f"a.b_c-D/{'0' * 63}"}, {}, FunctionId("a.b_c-D", "0" * 63)),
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
def test_function_comes_from_data_subject_or_source(kind, data, envelope, function):
    assert read(kind, data, **envelope).function == function


@cases(
    edges=["", "-a", "a-", ".a", "a.", "_a", "a" * 64],
    paths=["a...b", "..", "../../etc", "a/b", "a\\b", "%2e%2e"],
    characters=["a b", "a\n", "a\x00", "ä", "$(id)", "a;b", "\ud800", "a\u2028"],
    no_texts=[1, True, 1.5, [], {}, ["a"]],
)
def test_rejects_ids_that_are_invalid_labels(values):
    for kind, field, value in itertools.product((START, COMMAND, NOTICE), IDS, values):
        message = problem(kind, {**IDS, field: value})
        assert message.startswith(f"{field}: "), message
        assert ("allowed: 1 to 63 letters, digits" in message, message.isascii()) == (True, True)


V1 = {"buildId": "b-1", "thirdPartyId": "acme", "parserId": "greeter", "contextId": "c", "more": [1]}
V2 = {"buildId": "b-1", "organizationId": "acme", "parserId": "greeter", "contextId": "c", "more": [1]}
VERSIONS, URI = TYPES[START].versions, "allowed: no dataschema, or a URI whose last path segment is"


def test_version_conversion_preserves_meaning():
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
    (START, IDS, f"x/schemas/{START}/v3.0", [f"{URI} v0 or v1.0 or v2.0"]),
    *((START, IDS, one, [f"{URI} v0 or v1.0 or v2.0"]) for one in ("x/v3.0", "urn:x")),
    (JOB, IDS, f"http://x/schemas/{JOB}/v2.0", [f"does not name a known version; {URI} v1.0"]),
    (
        NOTIFI_TYPE_PREFIX + "service.delete",
        IDS,
        f"http://x/schemas/{JOB}/v1.0",
        ["describes a different event type"],
    ),
)
def test_validates_data_against_its_version(kind, data, schema, told):
    messages = problems(kind, data, dataschema=schema)
    assert all(text in message for text, message in zip(told, messages, strict=True)), messages


def test_start_event_may_carry_the_schema_of_a_lifecycle_event():
    schema = "io.knative.lambda:/schemas/io.knative.lambda.lifecycle.function.ready/v1.0"
    assert read(NOTIFI_TYPE_PREFIX + "parser.start", IDS, dataschema=schema).function == ACME


def test_error_list_is_deduplicated_and_bounded():
    error, secret = (
        validation_error([f"problem {number}" for number in range(MAX_PROBLEMS + 1)] * 2),
        "s" * 5000,
    )
    assert error.message == f"the event has {MAX_PROBLEMS + 1} problems; see details"
    assert (len(error.details), validation_error(["id: missing"] * 2).message) == (
        MAX_PROBLEMS,
        "id: missing",
    )
    data = {"third_party_id": secret, "parser_id": {"password": secret}, "language": [secret]}
    assert max(map(len, problems(START, data))) < 400


# The fields of build, rollback, invocation and run events.

FAILED, TIMEOUT = NOTIFI_TYPE_PREFIX + "build.failed", TYPE_PREFIX + "lifecycle.build.timeout"
CANCEL, ROLLBACK = TYPE_PREFIX + "command.build.cancel", TYPE_PREFIX + "command.function.rollback"
CALL, DELETE = TYPE_PREFIX + "invoke.sync", NOTIFI_TYPE_PREFIX + "service.delete"
NOT_NAMED = ("source_bucket", "source_prefix", "language", "runtime", "build_id", "context_id", "sequence")
IMAGES = ("functions", "functions:1", "repo/functions:acme-greeter-01234567", "localhost:5001/a-b:x")
IMAGES += ("localhost/f", "registry.example:443/a/b_c/d__e/f-g:T.ag_1")
NO_FINDINGS = dict.fromkeys(SEVERITIES, 0)


def scan(**fields):
    return {"scan": {"status": "complete", **fields}}


def full_data(kind, **fields):
    return {**(DONE if kind == COMPLETE else IDS), **fields}


@cases(
    (START, {}, {**dict.fromkeys(NOT_NAMED), "force": False, "priority": "normal"}),
    (START, {"priority": "high"}, {"priority": "high"}),
    (START, {"s3_bucket": "ours", "s3Prefix": "a/"}, {"source_bucket": "ours", "source_prefix": "a/"}),
    (START, {"language": "go", "runtime": "go1.27"}, {"language": "go", "runtime": "go1.27"}),
    (START, {"buildId": "b-1", "contextId": "ctx 1"}, {"build_id": "b-1", "context_id": "ctx 1"}),
    (START, {"eventSequence": 7, "forceRebuild": True}, {"sequence": 7, "force": True}),
    (CANCEL, {}, {"build_id": None}),
    (CANCEL, {"buildId": "b-1", "reason": "no more"}, {"build_id": "b-1", "reason": "no more"}),
    (DELETE, {"reason": "no more"}, {"reason": "no more"}),
    *((COMPLETE, {"image_uri": one}, {"image_uri": one, "image_digest": None}) for one in IMAGES),
    (COMPLETE, {"image_uri": None, "imageURI": "r.test/f"}, {"image_uri": "r.test/f"}),
    (COMPLETE, {"image_uri": f"r.test/f@{DIGEST}"}, {"image_digest": DIGEST}),
    (COMPLETE, {"image_uri": f"r.test/f:1@{DIGEST}"}, {"image_digest": DIGEST}),
    (COMPLETE, {"image_digest": DIGEST, "build_id": "b-1"}, {"image_digest": DIGEST, "build_id": "b-1"}),
    (COMPLETE, {"content_hash": "b" * 64, "job_name": "job"}, {"content_hash": "b" * 64, "job_name": "job"}),
    (COMPLETE, {"duration_ms": 1500, "cache_hits": 2}, {"duration_seconds": 1.5, "cache_hits": 2}),
    (
        COMPLETE,
        {"scan": failure_result("a\nb")},
        {"scan": Scan(status="failed", scanner="trivy", message="a b")},
    ),
    (COMPLETE, scan(counts={"HIGH": 2}), {"scan.counts": NO_FINDINGS | {"HIGH": 2}, "scan.fixable": {}}),
    (FAILED, {}, {"reason": "error", "message": ""}),
    (FAILED, {"status": "failed", "reason": "oom", "exit_code": 137}, {"reason": "oom", "exit_code": 137}),
    (FAILED, {"log_tail": "x" * 10_000 + "the end\n"}, {"log_tail": "the end\n".rjust(8192, "x")}),
    (FAILED, {"error": "it broke"}, {"reason": "error", "message": "it broke"}),
    (FAILED, {"error": {"message": "no", "code": "BUILD_FAILED"}}, {"reason": "error", "message": "no"}),
    (FAILED, {"error": {"code": "BUILD_TIMEOUT"}}, {"reason": "deadline", "message": ""}),
    (FAILED, {"error": {"message": "inner"}, "message": "outer"}, {"message": "outer"}),
    (FAILED, {"message": "half a pair \ud800"}, {"message": "half a pair ?"}),
    (TIMEOUT, {}, {"reason": "deadline"}),
    (TIMEOUT, {"reason": "oom"}, {"reason": "oom"}),
    *((ROLLBACK, {"revision": one}, {"revision": "3"}) for one in (3, 3.0, "3")),
    *((ROLLBACK, {"revision": one}, {"revision": one}) for one in (None, DIGEST, "event-1")),
    (CALL, {"payload": {"amount": 1}}, {"payload": b'{"amount":1}'}),
    (JOB, {"payload": [1]}, {"payload": b"[1]"}),
    (JOB, {"payload": 1, "job": {"tries": 3}}, {"changes.tries": 3, "changes.timeout_seconds": None}),
    (JOB, {"payload": 1, "job": {}}, {"changes.node_selector": None}),
)
def test_parses_event_fields(kind, fields, expected):
    event = read(kind, full_data(kind, **fields))
    assert {name: attrgetter(name)(event) for name in expected} == expected


FINDING, SHA = {"id": "CVE-1", "package": "openssl", "severity": "HIGH"}, "sha256:" + "b" * 64


@cases(
    (START, "s3_bucket", ["ab", "a" * 64, "Upper-case", "a..b", "../etc", 5], "3 to 63"),
    (START, "s3_bucket", ["127.0.0.1"], "and not an IP address"),
    (START, "s3_prefix", ["", "a" * 1025, "ä" * 513], "1 to 1024 bytes"),
    (START, "s3_prefix", ["/etc/passwd"], "relative"),
    (START, "s3_prefix", ["global/../../secret", "..", "a..b"], "without '..'"),
    (START, "s3_prefix", ["a\\b"], "'\\'"),
    (START, "s3_prefix", ["a\nb", "a\x7f", "\ud800"], "control characters"),
    (START, "build_id", ["b_1", "-b", "b" * 64], "1 to 63"),
    (START, "context_id", ["a\tb"], "without control"),
    (START, "event_sequence", [0, -1, 1.5, "1", True, 2**63], "an integer from 1"),
    (COMPLETE, "status", ["failed", "done", None], "success"),
    (COMPLETE, "image_uri", ["", " ", "Upper/case", "r.test/Upper", "f:", "f:tag:tag", "f f", "f\n"], ""),
    (COMPLETE, "image_uri", ["f@sha256:short", "f@md5:" + "a" * 32, "a" * 513, "$(id)", "f;rm", 1, None], ""),
    (COMPLETE, "image_uri", ["http://r.test/f", "r.test/../f", "r.test//f"], ""),
    (COMPLETE, "image_digest", ["sha256:abc", "a" * 64], "sha256:"),
    (COMPLETE, "content_hash", ["xyz", "A" * 64], ""),
    (COMPLETE, "job_name", ["Job_1", "a" * 254], ""),
    (FAILED, "status", ["success", 1], ""),
    (FAILED, "reason", ["a\nb"], ""),
    (ROLLBACK, "revision", [True, 1.5, ["1"], "", "a" * 300], ""),
    (CALL, "metadata", [[], {"a": "x" * 2048}], "is not allowed; allowed: an object of at most 2048 bytes"),
)
def test_invalid_field_error_lists_allowed_values(kind, field, values, allowed):
    for message in (problem(kind, full_data(kind, payload=1, **{field: value})) for value in values):
        assert (message.partition(": ")[0], allowed in message) == (field, True), message


@cases(
    (START, {"language": "python", "runtime": "nodejs20"}, '"nodejs20" is not allowed; allowed: python3.8, '),
    (
        START,
        {"organizationId": "other"},
        'organizationId: "other" conflicts with third_party_id "acme"; send',
    ),
    (START, {"force_rebuild": True, "force": 1}, "conflicts with"),
    (COMMAND, dict.fromkeys(IDS), "data.third_party_id or the subject `tenant/function`"),
    (COMPLETE, {"image_uri": f"f@{DIGEST}", "image_digest": SHA}, "conflicts with image_uri"),
    *((COMPLETE, {"scan": one}, "is not allowed; allowed: an object") for one in (1, [])),
    (COMPLETE, scan(status="done"), 'status: "done" is not allowed; allowed: complete, failed'),
    (COMPLETE, {"scan": {}}, "status: missing"),
    (COMPLETE, scan(counts={"HIGH": -1}), "-1 is not allowed"),
    (COMPLETE, scan(findings=[{}]), "id: missing"),
    (COMPLETE, scan(findings=[FINDING] * 21), "allowed: a list of at most 20 objects"),
    (COMPLETE, scan(findings=[None]), "scan.findings: null is not allowed; allowed: an object"),
    (CALL, {"payload": 1, "metadata": {"deadlineAt": "soon"}}, 'metadata.deadlineAt: "soon" is not allowed'),
    (CALL, {"payload": "?", "isBase64Encoded": True}, 'payload: "?" is not valid base64'),
    *(
        (CALL, CALLED | {"payload": one, "isBase64Encoded": True}, "is not valid base64")
        for one in ({"a": 1}, None)
    ),
    (
        JOB,
        {"payload": "x" * 65_536},
        "exceeds the limit of 65536; write the data to storage and send its location",
    ),
)
def test_rejects_conflicting_or_malformed_fields(kind, fields, told):
    assert told in problems(kind, full_data(kind, **fields))[0]


def pod_event(reason, version="1", message="m", **more):
    return {"metadata": {"resourceVersion": version}, "reason": reason, "message": message, **more}


def test_pod_events_are_sorted_truncated_and_masked():
    noon, series = "2026-01-31T12:00:00", {"count": 4, "lastObservedTime": "2026-01-31T12:05:00.000000Z"}
    unscheduled = pod_event("Unscheduled", eventTime=f"{noon}Z", series=series)
    no_image = pod_event("Failed", "10", "no image\n at https://user:secret@r.test", eventTime=f"{noon}.9Z")
    lines = event_lines([unscheduled, no_image, pod_event("Pulling", "9", lastTimestamp=f"{noon}Z", count=1)])
    assert lines == ("Pulling: m", "Failed: no image at https://***@r.test", "Unscheduled: m (4 times)")
    lines = event_lines([pod_event("Failed", message=str(number) * 999, count=3) for number in range(30)])
    assert [(len(line), line[-10:]) for line in lines] == [(500, " (3 times)")] * 10
