"""Spans of calls: the same in every language, taken by a real collector, and never in a call's way."""

import contextlib
import socket
import time

import pytest
from opentelemetry.proto.trace.v1.trace_pb2 import Span, Status

from tests.runtimes.compared import request
from tests.runtimes.process import EVENT, JSON, PATIENCE_SECONDS, TRACEPARENT
from tests.service.otlp import Collector, values

_, TRACE, SENDER, _ = TRACEPARENT.split("-")
UNSAMPLED = TRACEPARENT.removesuffix("01") + "00"
WITHIN = ["parse_event", "handler_execution", "build_response"]


@pytest.fixture
def collector():
    with contextlib.closing(Collector()) as made:
        yield made


@pytest.fixture
def traced(run, collector):
    """Start a parser that sends its spans to the collector; at its end, all that it still holds."""
    return lambda parser="actions", **env: run(parser, OTEL_EXPORTER_OTLP_ENDPOINT=collector.endpoint, **env)


def test_a_call_is_one_span_in_its_senders_trace_and_its_parts_follow_each_other_within(traced, collector):
    function = traced(
        OTEL_SERVICE_NAME="greeter",
        OTEL_RESOURCE_ATTRIBUTES="deployment.environment=dev,service.namespace=a%20b",
        OTEL_EXPORTER_OTLP_HEADERS="x-tenant=t%201",
        K_REVISION="lambda-acme-p1-00002",
        HOSTNAME="lambda-acme-p1-00002-x1",
    )
    before = time.time_ns() - 2_000_000
    reply = function.send({"do": "late", "seconds": 0.05}, traceparent=TRACEPARENT, tracestate="vendor=a b")
    collector.wait_for(4)  # while the function runs
    call, (parsing, handler, answer) = collector.named("receive_cloudevent"), map(collector.named, WITHIN)
    inner = [
        at
        for part in (parsing, handler, answer)
        for at in (part.start_time_unix_nano, part.end_time_unix_nano)
    ]
    moments = [before, call.start_time_unix_nano, *inner, call.end_time_unix_nano, time.time_ns() + 2_000_000]
    assert collector.tree(SENDER) == [("receive_cloudevent", [(name, []) for name in WITHIN])]
    assert moments == sorted(moments)
    assert handler.end_time_unix_nano - handler.start_time_unix_nano > 49_000_000
    assert {(span.trace_id.hex(), span.trace_state) for span in collector.spans.values()} == {
        (TRACE, "vendor=a b")
    }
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


def test_each_call_has_the_spans_of_what_happened_to_it(traced, collector):
    def spans(reply):
        return {
            one.name: one
            for one in collector.spans.values()
            if one.trace_id.hex() == reply.headers["x-trace-id"]
        }

    function, ids = traced(), ['"\\\nü😀', "\ud800", "a" + "😀" * 999]
    fine = function.send({"do": "facts"}, ce_traceparent=TRACEPARENT)
    failed = function.send({"do": "runtime"})
    refused = function.request("POST", "/", b"{}", {"content-type": "text/plain"})
    odd = [function.send_structured(id=each, data={"do": "nothing"}) for each in ids]
    assert function.stop() == 0
    # What the handler calls, and what its reply brings about, hangs below its own span.
    own = f"00-{TRACE}-{spans(fine)['handler_execution'].span_id.hex()}-01"
    assert fine.result["traceparent"] == fine.headers["ce-traceparent"] == own
    call, handler = spans(failed)["receive_cloudevent"], spans(failed)["handler_execution"]
    assert (call.parent_span_id, values(call.attributes)["error.type"]) == (b"", "runtime")
    assert call.status == handler.status
    assert call.status.code == Status.STATUS_CODE_ERROR
    assert bool(call.status.message) is True
    assert refused.status == 400
    assert spans(refused).keys() == {"receive_cloudevent", "parse_event", "build_response"}
    told = [values(spans(reply)["receive_cloudevent"].attributes)["ce.id"] for reply in odd]
    assert {reply.status for reply in odd} == {200}
    assert told[0] == ids[0]
    assert max(map(len, told)) <= 128


@pytest.mark.parametrize(
    ("sampler", "share", "sampled"),
    [
        ("parentbased_traceidratio", "0", {TRACEPARENT: True, "": False}),
        ("parentbased_traceidratio", "1", {UNSAMPLED: False, "": True}),
        ("traceidratio", "0.52", {UNSAMPLED: True}),  # the last half of the trace's id is 51.7 % of 2**64
        ("traceidratio", "0.51", {TRACEPARENT: False}),
        ("always_off", "1", {TRACEPARENT: False}),
    ],
)
def test_sampling_is_decided_as_opentelemetry_does_and_others_follow(
    traced, collector, sampler, share, sampled
):
    function = traced(OTEL_TRACES_SAMPLER=sampler, OTEL_TRACES_SAMPLER_ARG=share)
    handed_on = [function.send({"do": "facts"}, traceparent=sent).result["traceparent"] for sent in sampled]
    assert [each[-3:] for each in handed_on] == ["-01" if each else "-00" for each in sampled.values()]
    assert (function.stop(), len(collector.spans)) == (0, 4 * sum(sampled.values()))


def test_calls_go_on_while_the_collector_breaks_off_its_answers_and_while_it_is_away(run):
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(PATIENCE_SECONDS)
        endpoint = f"http://127.0.0.1:{server.getsockname()[1]}"
        function = run("plain", OTEL_EXPORTER_OTLP_ENDPOINT=endpoint)
        for _ in range(2):
            assert function.send({}).status == 200
            with server.accept()[0] as peer:
                peer.recv(65536)
                peer.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nfour")
    alone = run("plain", OTEL_EXPORTER_OTLP_ENDPOINT=endpoint)
    assert alone.send({}).status == 200
    assert alone.wait_for_record(message="spans are lost")["level"] == "warning"
    assert (alone.send({}).status, alone.stop(), function.stop()) == (200, 0, 0)


def test_a_collector_that_hangs_holds_up_no_call_and_costs_bounded_memory(traced, collector):
    function, last = traced("plain"), request(EVENT | JSON, b"{}")
    collector.answering.clear()
    answers = function.raw(last.replace(b"Connection: close\r\n", b"") * 5999 + last)
    function.stop()
    assert answers.count(b"HTTP/1.1 200 OK") == 6000
    assert len(collector.spans) < 4 * 4000


@pytest.mark.parametrize(
    ("env", "warned"),
    [({"OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"}, True), ({"OTEL_SDK_DISABLED": "true"}, False)],
)
def test_no_spans_are_sent_by_grpc_or_by_a_disabled_sdk_and_the_function_runs(traced, collector, env, warned):
    function = traced("plain", **env)
    assert function.send({}, traceparent=TRACEPARENT).headers["ce-traceparent"] == TRACEPARENT
    assert (function.stop(), collector.spans) == (0, {})
    warnings = [each["message"] for each in function.records() if each["level"] == "warning"]
    assert any(each.startswith("no spans are sent") for each in warnings) == warned
