"""Spans of calls: the same in every language, taken by a real collector, and never in a call's way."""

import contextlib
import functools
import http.server
import socket
import threading
import time

import pytest
from opentelemetry.proto.trace.v1.trace_pb2 import Span, Status

from tests.runtimes.compared import request
from tests.runtimes.conftest import side_by_side
from tests.runtimes.process import EVENT, JSON, PATIENCE_SECONDS, SPAN, TRACE, TRACEPARENT, UNSAMPLED
from tests.servers import answering
from tests.service.otlp import Collector, values
from tests.waiting import wait_for

LATER = TRACEPARENT.replace("8448eb", "8648eb")
"""The last half of its trace's id is 52.5 % of 2**64, and that of the others 51.7 %."""
STATE = "vendor=a b"
BATCH = 128
"""The spans of so many calls are sent at once."""
FACTS = {"do": "facts"}
WITHIN = ["parse_event", "handler_execution", "build_response"]


def with_collector(scenario):
    """Give a test a collector, and what starts a parser that sends its spans there, also at its end."""

    def traced(run, *case):
        with contextlib.closing(Collector()) as collector:
            scenario(functools.partial(run, OTEL_EXPORTER_OTLP_ENDPOINT=collector.endpoint), collector, *case)

    return traced


@side_by_side()
@with_collector
def test_a_call_is_one_span_in_its_senders_trace_and_its_parts_follow_each_other_within(traced, collector):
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
    call, (parsing, handler, answer) = collector.named("receive_cloudevent"), map(collector.named, WITHIN)
    inner = [(part.start_time_unix_nano, part.end_time_unix_nano) for part in (parsing, handler, answer)]
    after = time.time_ns() + 2_000_000
    moments = [before, call.start_time_unix_nano, *sum(inner, ()), call.end_time_unix_nano, after]
    assert collector.tree(SPAN) == [("receive_cloudevent", [(name, []) for name in WITHIN])]
    assert moments == sorted(moments)
    assert handler.end_time_unix_nano - handler.start_time_unix_nano > 49_000_000
    assert {(one.trace_id.hex(), one.trace_state) for one in collector.spans.values()} == {(TRACE, STATE)}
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
def test_each_call_has_the_spans_of_what_happened_to_it(traced, collector):
    def spans(reply):
        trace = reply.headers["x-trace-id"]
        return {one.name: one for one in collector.spans.values() if one.trace_id.hex() == trace}

    function, ids = traced(), ['"\\\nü😀', "\ud800", "a" + "😀" * 999]
    fine = function.send(FACTS, ce_traceparent=TRACEPARENT)
    failed = function.send({"do": "runtime"})
    unsampled = function.send(FACTS, traceparent=UNSAMPLED.replace(TRACE, "1" * 32))
    refused = function.request("POST", "/", b"{}", {"content-type": "text/plain"})
    odd = [function.send_structured(id=each, data={"do": "nothing"}) for each in ids]
    assert function.stop() == 0
    # What the handler calls, and what its reply brings about, hangs below its own span.
    own = f"00-{TRACE}-{spans(fine)['handler_execution'].span_id.hex()}-01"
    assert fine.result["traceparent"] == fine.headers["ce-traceparent"] == own
    call, handler = spans(failed)["receive_cloudevent"], spans(failed)["handler_execution"]
    assert (call.parent_span_id, values(call.attributes)["error.type"]) == (b"", "runtime")
    assert call.status == handler.status == Status(code=Status.STATUS_CODE_ERROR, message=failed.message)
    assert (unsampled.result["traceparent"][-3:], spans(unsampled)) == ("-00", {})
    assert spans(refused).keys() == {"receive_cloudevent", "parse_event", "build_response"}
    told = [values(spans(reply)["receive_cloudevent"].attributes)["ce.id"] for reply in odd]
    assert {reply.status for reply in odd} == {200}
    assert told[0] == ids[0]
    assert max(map(len, told)) <= 128


@side_by_side(
    ({"OTEL_TRACES_SAMPLER": "traceidratio", "OTEL_TRACES_SAMPLER_ARG": "0.52"}, ["01", "00"], 4, False),
    ({"OTEL_TRACES_SAMPLER": "always_off"}, ["00", "00"], 0, False),
    ({"OTEL_SDK_DISABLED": "true"}, ["00", "01"], 0, False),
    ({"OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"}, ["00", "01"], 0, True),
)
@with_collector
def test_opentelemetrys_variables_decide_what_is_sent(traced, collector, env, flags, spans, warns):
    function = traced(**env)
    handed_on = [function.send(FACTS, traceparent=sent).result["traceparent"] for sent in (UNSAMPLED, LATER)]
    assert [each[-2:] for each in handed_on] == flags
    assert (function.stop(), len(collector.spans)) == (0, spans)
    assert any(each["message"].startswith("span export is disabled") for each in function.records()) == warns


def calls(function, number):
    """Send events over one connection, and return how many were handled."""
    last = request(EVENT | JSON, b"{}")
    answers = function.raw(last.replace(b"Connection: close\r\n", b"") * (number - 1) + last, ends=False)
    return answers.count(b"HTTP/1.1 200 OK")


@side_by_side()
def test_calls_go_on_while_the_collector_is_away_or_breaks_off_its_answers(run):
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
    """Counts calls, and answers once it may. To read their spans would take longer than to make them."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        self.server.batches.append(body.count(b"receive_cloudevent"))
        with contextlib.suppress(OSError):
            self.wfile.write(b"HTTP/1.0 200 OK\r\nA: ")
            while not self.server.answering.wait(0.5):  # a silent one would be given up
                self.wfile.write(b"a")
            self.wfile.write(b"\r\n\r\n")


@pytest.mark.long
@side_by_side()
def test_a_collector_that_hangs_holds_up_no_call_and_costs_bounded_memory(run):
    with answering(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Hanging)) as server:
        server.batches, server.answering = [], threading.Event()
        endpoint = f"http://127.0.0.1:{server.server_port}"
        function = run("plain", OTEL_EXPORTER_OTLP_ENDPOINT=endpoint)
        calls(function, BATCH)
        wait_for(lambda: server.batches)
        assert calls(function, 2300) == 2300
        server.answering.set()
        assert function.stop() == 0
    assert sum(server.batches) < BATCH + 2300
