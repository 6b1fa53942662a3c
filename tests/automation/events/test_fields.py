"""The fields of events about builds, rollbacks, calls and runs: good ones and bad ones."""

from automation.events.scan_policy import Scan
from automation.events.types import LEGACY, NEWER
from automation.functions.pods import event_lines
from monitor.scan import failed
from tests.automation.events.reading import COMPLETE, DIGEST, DONE, IDS, START, problem, problems, read
from tests.automation.tables import cases

FAILED = LEGACY + "build.failed"
TIMEOUT = NEWER + "lifecycle.build.timeout"
DELETE = LEGACY + "service.delete"
CANCEL, ROLLBACK = NEWER + "command.build.cancel", NEWER + "command.function.rollback"
CALL, JOB = NEWER + "invoke.sync", LEGACY + "job.start"
NOT_NAMED = ("source_bucket", "source_prefix", "language", "runtime", "build_id", "context_id", "sequence")
IMAGES = ("functions", "functions:1", "repo/functions:acme-greeter-01234567", "localhost:5001/a-b:x")
IMAGES += ("localhost/f", "registry.example:443/a/b_c/d__e/f-g:T.ag_1")


def data(kind, **fields):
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
    *(
        (COMPLETE, {"image_uri": f"{one}@{DIGEST}"}, {"image_digest": DIGEST})
        for one in ("r.test/f", "r.test/f:1")
    ),
    (COMPLETE, {"image_digest": DIGEST, "build_id": "b-1"}, {"image_digest": DIGEST, "build_id": "b-1"}),
    (COMPLETE, {"content_hash": "b" * 64, "job_name": "job"}, {"content_hash": "b" * 64, "job_name": "job"}),
    (COMPLETE, {"duration_ms": 1500, "cache_hits": 2}, {"duration_seconds": 1.5, "cache_hits": 2}),
    (COMPLETE, {"scan": failed("a\nb")}, {"scan": Scan(status="failed", scanner="trivy", message="a b")}),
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
)
def test_an_event_has_what_its_fields_say(kind, fields, expected):
    event = read(kind, data(kind, **fields))
    assert {name: getattr(event, name) for name in expected} == expected


FINDING, SHA = {"id": "CVE-1", "package": "openssl", "severity": "HIGH"}, "sha256:" + "b" * 64
BAD_START = (
    ("s3_bucket", ["ab", "a" * 64, "Upper-case", "a..b", "../etc", 5], "3 to 63"),
    ("s3_bucket", ["127.0.0.1"], "no IP address"),
    ("s3_prefix", ["", "a" * 1025, "ä" * 513], "1 to 1024 bytes"),
    ("s3_prefix", ["/etc/passwd"], "relative"),
    ("s3_prefix", ["global/../../secret", "..", "a..b"], "without '..'"),
    ("s3_prefix", ["a\\b"], "'\\'"),
    ("s3_prefix", ["a\nb", "a\x7f", "\ud800"], "control characters"),
    ("language", ["cobol", "Python"], "python, nodejs, go"),
    ("runtime", ["python2.7"], "python3.11"),
    ("build_id", ["b_1", "-b", "b" * 64], "1 to 63"),
    ("context_id", ["x" * 257], "1 to 256"),
    ("context_id", ["a\tb"], "without control"),
    ("event_sequence", [0, -1, 1.5, "1", True, 2**63], "an integer from 1"),
    ("force_rebuild", ["yes", 1], "true or false"),
)


@cases(
    *((START, *row) for row in BAD_START),
    (COMPLETE, "status", ["failed", "done", None], "success"),
    (COMPLETE, "image_uri", ["", " ", "Upper/case", "r.test/Upper", "f:", "f:tag:tag", "f f", "f\n"], ""),
    (COMPLETE, "image_uri", ["f@sha256:short", "f@md5:" + "a" * 32, "a" * 513, "$(id)", "f;rm", 1, None], ""),
    (COMPLETE, "image_uri", ["http://r.test/f", "r.test/../f", "r.test//f"], ""),
    (COMPLETE, "image_digest", ["sha256:abc", "a" * 64], "sha256:"),
    (COMPLETE, "content_hash", ["xyz", "A" * 64], ""),
    (COMPLETE, "job_name", ["Job_1", "a" * 254], ""),
    (COMPLETE, "build_id", [""], ""),
    (COMPLETE, "duration_ms", [-1, "5m0s"], ""),
    (COMPLETE, "cache_hits", [-1, "two"], ""),
    (FAILED, "status", ["success", 1], ""),
    (FAILED, "exit_code", ["1"], ""),
    (FAILED, "reason", ["a\nb"], ""),
    (FAILED, "log_tail", [["x"]], ""),
    (ROLLBACK, "revision", [True, 1.5, ["1"], "", "a" * 300], ""),
    (CALL, "metadata", [[], {"a": "x" * 2048}], "is not allowed; allowed: an object of at most 2048 bytes"),
)
def test_a_bad_field_is_refused_by_name_with_what_is_allowed(kind, field, values, allowed):
    for found in (problem(kind, data(kind, payload=1, **{field: value})) for value in values):
        assert (found.partition(": ")[0], allowed in found) == (field, True), found


def scan(**fields):
    return {"scan": {"status": "complete", **fields}}


@cases(
    (START, {"language": "python", "runtime": "nodejs20"}, '"nodejs20" is not allowed; allowed: python3.8, '),
    (COMPLETE, {"image_uri": f"f@{DIGEST}", "image_digest": SHA}, "contradicts image_uri"),
    *((COMPLETE, {"scan": one}, "is not allowed; allowed: an object") for one in (1, [])),
    (COMPLETE, {"scan": {}}, "status: missing"),
    (COMPLETE, scan(status="done"), 'status: "done" is not allowed; allowed: complete, failed'),
    (COMPLETE, scan(counts={"HIGH": -1}), "-1 is not allowed"),
    (COMPLETE, scan(findings=[FINDING] * 21), "allowed: a list of at most 20 objects"),
    (COMPLETE, scan(findings=[1]), "scan.findings: 1 is not allowed; allowed: an object"),
    (COMPLETE, scan(findings=[None]), "scan.findings: null is not allowed; allowed: an object"),
    (COMPLETE, scan(findings=[{}]), "id: missing"),
    (CALL, {"payload": 1, "metadata": {"deadlineAt": "soon"}}, 'metadata.deadlineAt: "soon" is not allowed'),
    (CALL, {"payload": "?", "isBase64Encoded": True}, 'payload: "?" is no base64'),
    (JOB, {"payload": "x" * 65_536}, "allowed: 65536; store them, and send where"),
)
def test_fields_that_do_not_fit_together_or_have_a_bad_part_are_refused(kind, fields, told):
    assert told in problems(kind, data(kind, **fields))[0]


def test_problems_are_reported_together():
    bad = {field: values[0] for field, values, _ in BAD_START} | {"third_party_id": "../x"}
    found = problems(START, bad, dataschema="x/v2.0", time="yesterday", subject="a\nb")
    named = {one.partition(":")[0] for one in found}
    assert named == {*bad, "parser_id", "organization_id", "priority", "time", "subject"}


def test_a_scan_has_a_number_for_each_severity_of_what_it_reports():
    found = read(COMPLETE, DONE | scan(counts={"HIGH": 2})).scan
    assert (found.counts["HIGH"], found.counts["LOW"], found.fixable) == (2, 0, {})


def test_data_without_a_payload_is_the_payload_and_a_repeated_event_is_one_call():
    first, again, other = (read(CALL, {"amount": 1}, subject="acme/greeter", id=id) for id in "112")
    assert first.payload == b'{"amount":1}'
    assert first.invocation_id == again.invocation_id != other.invocation_id


def test_an_event_may_set_limits_for_its_run():
    changes = read(JOB, data(JOB, payload=1, job={"tries": 3})).changes
    assert (changes.tries, changes.timeout_seconds, changes.node_selector) == (3, None, None)


def event(reason, version="1", message="m", **more):
    return {"metadata": {"resourceVersion": version}, "reason": reason, "message": message, **more}


def test_events_of_a_pod_are_short_lines_without_secrets_the_latest_last():
    noon, series = "2026-01-31T12:00:00", {"count": 4, "lastObservedTime": "2026-01-31T12:05:00.000000Z"}
    unscheduled = event("Unscheduled", eventTime=f"{noon}Z", series=series)
    failed = event("Failed", "10", "no image\n at https://user:secret@r.test", eventTime=f"{noon}.9Z")
    lines = event_lines([unscheduled, failed, event("Pulling", "9", lastTimestamp=f"{noon}Z", count=1)])
    assert lines == ("Pulling: m", "Failed: no image at https://***@r.test", "Unscheduled: m (4 times)")
    lines = event_lines([event("Failed", message=str(number) * 999, count=3) for number in range(30)])
    assert [(len(line), line[-10:]) for line in lines] == [(500, " (3 times)")] * 10
