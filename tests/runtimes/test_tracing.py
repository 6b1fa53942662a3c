"""Tests invocation spans: alike in all languages, accepted by a collector, and non-blocking."""

import contextlib
import functools
import http.server
import socket
import threading
import time

import pytest
from opentelemetry.proto.trace.v1.trace_pb2 import Span, Status

from tests.runtimes.conftest import npm, only, pypi, side_by_side
from tests.runtimes.parity_cases import request
from tests.runtimes.process import EVENT, JSON, PATIENCE_SECONDS, SPAN, TRACE, TRACEPARENT, UNSAMPLED
from tests.service.otlp import Collector, values
from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually

LATER = TRACEPARENT.replace("8448eb", "8648eb")
"""The last half of its trace's id is 52.5 % of 2**64, and that of the others 51.7 %."""
STATE = "vendor=a b"
BATCH = 128
"""The number of invocations per export batch."""
FACTS = {"do": "facts"}
CHILD_SPANS = ["parse_event", "handler_execution", "build_response"]


def with_collector(scenario):
    """Give a test a collector, and a `run` whose functions export their spans to it."""

    def traced(run, *case):
        with contextlib.closing(Collector()) as collector:
            scenario(functools.partial(run, OTEL_EXPORTER_OTLP_ENDPOINT=collector.endpoint), collector, *case)

    return traced


@side_by_side()
@with_collector
def test_invocation_span_has_ordered_children(traced, collector):
    function = traced(
        OTEL_SERVICE_NAME="greeter",
        OTEL_RESOURCE_ATTRIBUTES="deployment.environment=dev,service.namespace=a%20b",
        OTEL_EXPORTER_OTLP_HEADERS="x-tenant=t%201",
        OTEL_TRACES_SAMPLER="parentbased_traceidratio",
        OTEL_TRACES_SAMPLER_ARG="0",
        K_REVISION="lambda-acme-p1-00002",
        HOSTNAME="lambda-acme-p1-00002-x1",
    )
    before = time.time_ns() - 2_000_000
    reply = function.send({"do": "late", "seconds": 0.05}, traceparent=TRACEPARENT, tracestate=STATE)
    collector.wait_for(4)  # while the function runs
    call, (parsing, handler, response) = (
        collector.named("receive_cloudevent"),
        map(collector.named, CHILD_SPANS),
    )
    inner = [(part.start_time_unix_nano, part.end_time_unix_nano) for part in (parsing, handler, response)]
    after = time.time_ns() + 2_000_000
    moments = [before, call.start_time_unix_nano, *sum(inner, ()), call.end_time_unix_nano, after]
    assert collector.tree(SPAN) == [("receive_cloudevent", [(name, []) for name in CHILD_SPANS])]
    assert moments == sorted(moments)
    assert handler.end_time_unix_nano - handler.start_time_unix_nano > 49_000_000
    assert {(span.trace_id.hex(), span.trace_state) for span in collector.spans.values()} == {(TRACE, STATE)}
    assert (call.kind, handler.kind) == (Span.SPAN_KIND_SERVER, Span.SPAN_KIND_INTERNAL)
    assert values(call.attributes) == {
        "ce.type": "t.parser.start",
        "ce.source": "network.notifi.acme",
        "ce.id": "e-1",
        "correlation.id": "e-1",
        "faas.trigger": "pubsub",
        "faas.invocation_id": reply.data["invocationId"],
        "faas.coldstart": True,
    }
    assert collector.resources[0] == {
        "service.name": "greeter",
        "service.namespace": "a b",
        "service.version": "lambda-acme-p1-00002",
        "deployment.environment": "dev",
        "host.name": "lambda-acme-p1-00002-x1",
        "k8s.namespace.name": "knative-lambda-local",
        "lambda.function": "acme/p1",
    }
    assert (collector.headers["x-tenant"], reply.headers["ce-tracestate"]) == ("t 1", "vendor=a%20b")
    assert function.send(FACTS).result["traceparent"].endswith("-00"), "the share is for new traces"


@side_by_side()
@with_collector
def test_spans_reflect_invocation_outcome(traced, collector):
    def spans(reply):
        trace = reply.headers["x-trace-id"]
        return {span.name: span for span in collector.spans.values() if span.trace_id.hex() == trace}

    function, ids = traced(), ['"\\\nü😀', "\ud800", "a" + "😀" * 999]
    fine = function.send(FACTS, ce_traceparent=TRACEPARENT)
    failed = function.send({"do": "runtime"})
    unsampled = function.send(FACTS, traceparent=UNSAMPLED.replace(TRACE, "1" * 32))
    rejected = function.request("POST", "/", b"{}", {"content-type": "text/plain"})
    odd = [function.send_structured(id=event_id, data={"do": "nothing"}) for event_id in ids]
    assert function.stop() == 0
    # The handler's outgoing calls and its reply are children of the handler span.
    traceparent = f"00-{TRACE}-{spans(fine)['handler_execution'].span_id.hex()}-01"
    assert fine.result["traceparent"] == fine.headers["ce-traceparent"] == traceparent
    call, handler = spans(failed)["receive_cloudevent"], spans(failed)["handler_execution"]
    assert (call.parent_span_id, values(call.attributes)["error.type"]) == (b"", "runtime")
    assert call.status == handler.status == Status(code=Status.STATUS_CODE_ERROR, message=failed.message)
    assert (unsampled.result["traceparent"][-3:], spans(unsampled)) == ("-00", {})
    assert spans(rejected).keys() == {"receive_cloudevent", "parse_event", "build_response"}
    recorded_ids = [values(spans(reply)["receive_cloudevent"].attributes)["ce.id"] for reply in odd]
    assert {reply.status for reply in odd} == {200}
    assert recorded_ids[0] == ids[0]
    assert max(map(len, recorded_ids)) <= 128


@side_by_side(
    ({"OTEL_TRACES_SAMPLER": "traceidratio", "OTEL_TRACES_SAMPLER_ARG": "0.52"}, ["01", "00"], 4, False),
    ({"OTEL_TRACES_SAMPLER": "always_off"}, ["00", "00"], 0, False),
    ({"OTEL_SDK_DISABLED": "true"}, ["00", "01"], 0, False),
    ({"OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"}, ["00", "01"], 0, True),
)
@with_collector
def test_otel_variables_control_export(traced, collector, env, flags, spans, warns):
    function = traced(**env)
    propagated = [function.send(FACTS, traceparent=sent).result["traceparent"] for sent in (UNSAMPLED, LATER)]
    assert [traceparent[-2:] for traceparent in propagated] == flags
    assert (function.stop(), len(collector.spans)) == (0, spans)
    assert (
        any(record["message"].startswith("span export is disabled") for record in function.records()) == warns
    )


def calls(function, number):
    """Send events over one connection, and return how many were handled."""
    last = request(EVENT | JSON, b"{}")
    responses = function.raw(last.replace(b"Connection: close\r\n", b"") * (number - 1) + last, ends=False)
    return responses.count(b"HTTP/1.1 200 OK")


@side_by_side()
def test_collector_failures_do_not_affect_invocations(run):
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        server.settimeout(PATIENCE_SECONDS)
        function = run("plain", OTEL_EXPORTER_OTLP_ENDPOINT=f"http://127.0.0.1:{server.getsockname()[1]}")
        assert function.send({}).status == 200
        assert function.wait_for_record(message="spans were dropped")["level"] == "warning"
        server.listen()
        for _ in range(2):
            assert function.send({}).status == 200
            with server.accept()[0] as peer:
                peer.recv(65536)
                peer.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nfour")
    assert (function.send({}).status, function.stop()) == (200, 0)


class Hanging(http.server.BaseHTTPRequestHandler):
    """Counts invocations and stalls until released. Parsing the spans would be too slow."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        self.server.batches.append(body.count(b"receive_cloudevent"))
        with contextlib.suppress(OSError):
            self.wfile.write(b"HTTP/1.0 200 OK\r\nA: ")
            while not self.server.answering.wait(0.5):  # a silent connection would time out
                self.wfile.write(b"a")
            self.wfile.write(b"\r\n\r\n")


@pytest.mark.long
@side_by_side()
def test_hanging_collector_drops_spans_without_blocking(run):
    with serve_in_thread(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Hanging)) as server:
        server.batches, server.answering = [], threading.Event()
        endpoint = f"http://127.0.0.1:{server.server_port}"
        function = run("plain", OTEL_EXPORTER_OTLP_ENDPOINT=endpoint)
        calls(function, BATCH)
        eventually(lambda: server.batches)
        assert calls(function, 2300) == 2300
        server.answering.set()
        assert function.stop() == 0
    assert sum(server.batches) < BATCH + 2300


@side_by_side()
@with_collector
def test_web_span_has_http_attributes(traced, collector):
    function = traced("web", HANDLER="web:parser.app")
    function.request("GET", "/status?404")
    collector.wait_for(4)
    expected = {"http.request.method": "GET", "url.path": "/status", "http.response.status_code": 404}
    assert expected.items() <= values(collector.named("receive_cloudevent").attributes).items()


OWN_SPANS = {
    "parser.py": """
from opentelemetry.sdk.trace import TracerProvider

def handler(event):
    parent = TracerProvider().get_tracer("own").start_span("query").parent
    return parent and f"{parent.trace_id:032x}-{parent.span_id:016x}"

async def later(event):
    return handler(event)
""",
    "parser.js": """
const provider = new (require('@opentelemetry/sdk-trace-node').NodeTracerProvider)();
provider.register();

exports.handler = () => {
  const parent = provider.getTracer('own').startSpan('query').parentSpanContext;
  return parent ? `${parent.traceId}-${parent.spanId}` : null;
};
exports.later = () => new Promise(setImmediate).then(exports.handler);
""",
}


@pytest.mark.long
@pytest.mark.downloads
@pytest.mark.parametrize("handler", ["parser.handler", "parser.later"])
@only("python", "nodejs")
def test_own_spans_join_the_trace_of_their_invocation(language, handler, run, functions):
    packages = (
        {"PYTHONPATH": pypi(functions, "opentelemetry-sdk==1.37.0")}
        if language == "python"
        else {"NODE_PATH": str(npm("@opentelemetry/sdk-trace-node@2.1.0") / "node_modules")}
    )
    function = run(OWN_SPANS, HANDLER=handler, MAX_CONCURRENCY="1", **packages)
    assert function.send({}, traceparent=TRACEPARENT).result == f"{TRACE}-{SPAN}"
    assert function.send({}).result is None
