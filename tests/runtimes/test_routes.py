"""A function's server: settings, limits, health, metrics, and AWS's function URLs."""

import json
import re
import resource
from pathlib import Path

import pytest
from prometheus_client.openmetrics.parser import text_string_to_metric_families

from tests.runtimes.conftest import only, side_by_side
from tests.runtimes.parity_cases import FORMS, chunked, request
from tests.runtimes.process import JSON, TRACE, TRACEPARENT, UNSAMPLED

HEAD = b"POST / HTTP/1.1\r\nHost: f\r\nContent-Type: application/json\r\n"
HEAD += b"Ce-Id: 1\r\nCe-Source: s\r\nCe-Type: t\r\nCe-Specversion: 1.0\r\n"
BODY, CLOSE = b"Content-Length: 2\r\n\r\n{}", b"Connection: close\r\n"
WEB = {"HANDLER": "web:parser.handler"}
LIMITED = {"MAX_BODY_BYTES": "500000", "FUNCTION_NAME": "", "K_SERVICE": "by-knative"}


@pytest.fixture
def plain(common):
    """The function that echoes an event's data."""
    return common("plain", **LIMITED)


def test_reports_all_invalid_settings(launch):
    wrong = {"PORT": "x", "TIMEOUT_SECONDS": "-1", "MAX_CONCURRENCY": "1.5", "DRAIN_SECONDS": "inf"}
    wrong |= {"MAX_BODY_BYTES": "0", "LOG_LEVEL": "loud", "HANDLER_EVENT": "all"}
    wrong |= {"FUNCTION_NAME": "", "FUNCTION_NAMESPACE": ""}
    status, message = launch("plain", **wrong).fatal_error()
    assert (status, [name for name in wrong if name not in message]) == (78, [])


def test_reports_port_in_use(plain, launch):
    status, message = launch("plain", PORT=str(plain.port)).fatal_error()
    assert (status, message.partition(":")[0]) == (1, "cannot listen on the port")


def test_uses_knative_name_and_limits_body(plain):
    assert plain.send("x" * 499_998).data["functionName"] == "by-knative"
    assert plain.send("x" * 499_999).status == 413
    # More than the socket buffers hold. A client that writes everything first still gets the response.
    assert plain.send("x" * 20_000_000, connection="close").status == 413
    assert plain.raw(HEAD + CLOSE + chunked(b"x" * 250_000, b"x" * 250_001)).startswith(b"HTTP/1.1 413 ")


@pytest.mark.parametrize("path", ["/health", "/healthz", "/ready", "/readyz"])
def test_health_endpoints_respond(plain, path):
    reply = plain.request("GET", path)
    assert (reply.status, reply.data) == (200, {"status": "healthy"})
    assert plain.raw(request({}, b"", f"HEAD {path} HTTP/1.1"), ends=False).endswith(b"\r\n\r\n")


def test_serves_pipelined_requests_in_order(plain):
    last = b"GET /health HTTP/1.1\r\nHost: f\r\n" + CLOSE + b"\r\n"
    responses = plain.raw(HEAD + BODY + HEAD + chunked(b"{}") + HEAD + BODY + last)
    assert (responses.count(b"HTTP/1.1 200 OK"), responses.endswith(b'{"status":"healthy"}')) == (4, True)


def test_sends_100_continue(plain):
    with plain.connect() as peer:
        peer.sendall(HEAD + b"Expect: 100-continue\r\n" + BODY[:-2])
        assert peer.recv(1000) == b"HTTP/1.1 100 Continue\r\n\r\n"
        peer.sendall(b"{}")
        assert peer.recv(1000).startswith(b"HTTP/1.1 200 OK")


@pytest.mark.long
@side_by_side(languages=["python", "nodejs"])  # net/http closes the connection without a response
def test_incomplete_head_times_out(run):
    with run("plain").connect() as peer, peer.makefile("rb") as responses:
        peer.sendall(HEAD + BODY + b"GET /health HTTP/1.1\r\nHost: f\r\n")
        assert any(b"HTTP/1.1 408 " in line for line in responses)


@pytest.mark.long
@only("nodejs")
def test_many_small_chunks_use_little_memory(run):
    """Node.js allocates an object per chunk. A process that has already grown would hide that."""

    def mebibytes():
        pages = int(Path(f"/proc/{function.wrapper.pid}/statm").read_text().split()[1])
        return pages * resource.getpagesize() / 2**20

    function, text = run("plain"), b'"%b"' % (b"ab" * 200_000)
    before = mebibytes()
    body = chunked(b'"', b"ab", b'"').replace(b"2\r\nab\r\n", b"1\r\na\r\n1\r\nb\r\n" * 200_000)
    assert b'"data":' + text in function.raw(HEAD + CLOSE + body)
    assert mebibytes() - before < 90


def histogram(name, label, bounds):
    buckets = [f"{name}_bucket {label},le={bound}" for bound in f"{bounds} +Inf".split()]
    return [*buckets, f"{name}_sum {label}", f"{name}_count {label}"]


def test_metrics_match_across_languages(run):
    function, usual = run(), "0.01 0.025 0.05 0.1 0.25 0.5 1 2.5 5 10 30"
    function.request("POST", "/", b"{", JSON)  # a rejection is not an invocation
    replies = [function.send({"do": do}) for do in ("facts", "network", "facts")]
    samples = function.samples()
    errors = {name: samples.pop(name) for name in [*samples] if name.startswith("errors_total")}
    assert errors == {"errors_total error_type=network": 1, "errors_total error_type=request": 1}
    assert [reply.data["metrics"]["coldStart"] for reply in replies] == [True, False, False]
    assert [reply.result["cold_start"] for reply in replies[::2]] == [True, False]
    assert function.wait_for_record(message="the event was handled")["invocation"]["cold_start"] is True
    assert [*samples] == [
        "invocations_total status=success",
        "invocations_total status=error",
        "cold_starts_total",
        *histogram("duration_seconds", "status=success", f"0.001 0.005 {usual}"),
        *histogram("duration_seconds", "status=error", f"0.001 0.005 {usual}"),
        "in_flight",
        "cold_start_seconds",
        *histogram("start_duration_seconds", "until=ready", f"{usual} 60"),
        *histogram("start_duration_seconds", "until=first_call", f"{usual} 60"),
    ]
    assert len(samples) + 9 <= 100, "with all types of errors there is a limit for an instance"
    counts = [samples[name] for name in samples if re.search("_total|_count|in_flight", name)]
    assert counts == [2, 1, 1, 2, 1, 0, 1, 1]
    ready, called = (
        samples[f"start_duration_seconds_sum until={milestone}"] for milestone in ("ready", "first_call")
    )
    assert ready == pytest.approx(samples["cold_start_seconds"], abs=0.001)
    assert 0 <= ready <= called < 40


def test_open_metrics_have_sampled_exemplars(plain):
    sampled, other = "1" * 32, "2" * 32
    plain.send({}, traceparent=TRACEPARENT.replace(TRACE, sampled))
    plain.send({}, traceparent=UNSAMPLED.replace(TRACE, other))
    accepted = "application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5"
    reply, usual = (plain.request("GET", "/metrics", None, headers) for headers in ({"accept": accepted}, {}))
    families = [*text_string_to_metric_families(reply.body.decode())]
    samples = [sample for family in families for sample in family.samples]
    calls = [
        metric_sample.value for metric_sample in samples if metric_sample.name.endswith("invocations_total")
    ]
    traces = [
        metric_sample.exemplar.labels["trace_id"] for metric_sample in samples if metric_sample.exemplar
    ]
    assert reply.headers["content-type"] == "application/openmetrics-text; version=1.0.0; charset=utf-8"
    assert re.findall(r"# TYPE (\S+)", reply.body.decode()) == [family.name for family in families]
    assert calls == [*map(float, re.findall(r"invocations_total{.*} (.+)", usual.body.decode()))] != []
    assert traces == [sampled]
    assert usual.headers["content-type"].startswith("text/plain; version=0.0.4")
    assert b"trace_id" not in usual.body


@pytest.mark.parametrize(
    ("method", "path", "kind", "body", "is_request"),
    [
        *((method, "/", "", b"", True) for method in ("GET", "PUT", "DELETE", "OPTIONS")),
        *(("POST", path, "application/json", b"{}", True) for path in ("/orders", "//", "/health/")),
        *(("POST", "/", kind, b"a=1", True) for kind in FORMS),
        *(("POST", "/", kind, b"", False) for kind in ("", *FORMS)),
        *(("POST", "/", kind, b"{}", False) for kind in ("application/json", "text/csv")),
    ],
)
def test_non_invocations_are_web_requests(common, method, path, kind, body, is_request):
    reply = common("url").request(method, path, body, {"content-type": kind})
    assert reply.data.get("rawPath") == (path if is_request else None)
    assert ("ce-id" in reply.headers) != is_request


@only("python", "nodejs")
def test_web_support_is_loaded_lazily(run):
    python = "import sys\ndef handler(event): return [*sys.modules]"
    function = run({"parser.py": python, "parser.js": "exports.handler = () => Object.keys(require.cache)"})
    responses = (function.send({}), function.request("GET", "/"))
    assert [b"function_urls" in response.body for response in responses] == [False, True]


@pytest.mark.parametrize("env", [WEB, {}], ids=["http", "plain"])
def test_url_request_becomes_v2_event(common, env):
    url = common("url", **env)
    headers = {"host": "f.svc", "user-agent": "me", "accept-encoding": "gzip"}
    event = url.request("GET", "/a%20b?x=1&x=%26&y=", headers=headers | {"Cookie": "a=1; b=2"}).data
    request_context = event.pop("requestContext")
    assert event == {
        "version": "2.0",
        "routeKey": "$default",
        "rawPath": "/a%20b",
        "rawQueryString": "x=1&x=%26&y=",
        "cookies": ["a=1", "b=2"],
        "headers": headers,
        "queryStringParameters": {"x": "1,&", "y": ""},
        "isBase64Encoded": False,
    }
    expected_http = {"method": "GET", "path": "/a b", "protocol": "HTTP/1.1", "sourceIp": "127.0.0.1"}
    assert request_context["http"] == expected_http | {"userAgent": "me"}
    assert (request_context["domainName"], request_context["domainPrefix"]) == ("f.svc", "f")
    assert re.fullmatch(r"\d\d/[A-Z][a-z]{2}/\d{4}(:\d\d){3} \+0000", request_context["time"])
    url.wait_for_record(http={"method": "GET", "path": "/a%20b", "status": 200})
    assert url.send({"a": 1}).data["result"] == {"statusCode": 200, "body": {"a": 1}}


@pytest.mark.parametrize(
    ("kind", "body", "wanted"),
    [
        ("application/json", b'{"a": 1}', ('{"a": 1}', False)),
        ("text/csv; charset=utf-8", "ü".encode(), ("ü", False)),
        ("text/plain", b"\xff", ("/w==", True)),
        ("application/x-www-form-urlencoded", b"a=1", ("YT0x", True)),
    ],
)
def test_url_body_is_string_or_base64(common, kind, body, wanted):
    event = common("url", **WEB).request("POST", "/", body, {"content-type": kind}).data
    assert (event["body"], event["isBase64Encoded"]) == wanted


@pytest.mark.parametrize(
    ("result", "status", "headers", "body"),
    [
        ({"a": 1}, 200, JSON, b'{"a":1}'),
        ("Hello", 200, JSON, b"Hello"),
        (None, 200, {}, b"null"),
        ({"statusCode": 201, "headers": {"Content-Type": "a/b"}}, 201, {"content-type": "a/b"}, b""),
        ({"statusCode": 404, "headers": {"N": 1}, "body": "ü"}, 404, {"n": "1"}, "ü".encode()),
        ({"statusCode": 302, "cookies": ["a=1"]}, 302, {"set-cookie": "a=1"}, b""),
        ({"statusCode": 200, "body": "/w==", "isBase64Encoded": True}, 200, {}, b"\xff"),
        ({"statusCode": 200, "headers": {"Content-Length": "1"}, "body": [1]}, 200, {}, b"[1]"),
        ({"statusCode": 200, "body": "?", "isBase64Encoded": True}, 500, {}, None),
        ({"statusCode": 200, "headers": {"A": "1\r\nB: 2"}}, 500, {}, None),
        ({"statusCode": 200, "cookies": "a=1"}, 500, {}, None),
        ({"statusCode": "200"}, 500, {}, None),
        ({"statusCode": 99}, 500, {}, None),
    ],
)
def test_url_result_becomes_response(common, result, status, headers, body):
    reply = common("url").request("POST", "/return", json.dumps(result).encode(), JSON)
    assert (reply.status, {name: reply.headers[name] for name in headers}) == (status, headers)
    assert reply.body == body or (body is None and reply.data["error"].startswith("RUNTIME_ERROR;"))
