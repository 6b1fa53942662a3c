"""Tests what a handler learns about its event and invocation.

parity_cases.py covers the forms of data and attributes.
"""

import datetime
import json
import time

import pytest

from automation.events.parser import parse
from automation.invocations import messages
from tests.runtimes.conftest import deliver
from tests.runtimes.parity_cases import START
from tests.runtimes.process import EVENT, JSON, SPAN, TRACE, TRACEPARENT

ATTRIBUTES = {"id": "e-1", "type": "t.parser.start", "source": "network.notifi.acme"}
INVOKE = "io.knative.lambda.invoke."
ECHO = {"do": "echo", "value": 1}
TIMEOUT = "io.knative.lambda.response.timeout"


def after(seconds):
    return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds)).isoformat()


def invoke(function, payload, kind="sync", **metadata):
    data = {"functionName": "f", "namespace": "n", "invocationId": "i-1", "correlationId": "c-1"}
    data |= {"payload": payload, "metadata": metadata}
    return function.send(data, ce_type=INVOKE + kind, ce_id="not fit")


def test_context_and_log_describe_invocation(actions):
    ids = {"x_correlation_id": "c-1", "traceparent": TRACEPARENT}
    first, logs = actions.send({"do": "facts"}, **ids), actions.send({"do": "log", "n": 1}, **ids)
    facts, record = first.result, actions.wait_for_record(message="logged")
    assert 55 < facts.pop("remaining") <= 60
    assert facts == {
        "function": "lambda-acme-p1",
        "namespace": "knative-lambda-local",
        "third_party": "acme",
        "parser": "p1",
        "invocation": first.data["invocationId"],
        "correlation": "c-1",
        "traceparent": TRACEPARENT,
        "cold_start": first.data["metrics"]["coldStart"],
    }
    assert record.pop("timestamp").endswith("Z")
    assert record == {
        "level": "warning",
        "message": "logged",
        "logger": "function",
        "n": 1,
        "level_": "gold",
        "duration_ms": 5,
        "service": {"name": "lambda-acme-p1", "namespace": "knative-lambda-local"},
        "invocation": {"id": logs.data["invocationId"], "cold_start": False},
        "cloudevent": ATTRIBUTES,
        "correlation_id": "c-1",
        "third_party_id": "acme",
        "parser_id": "p1",
        "trace_id": TRACE,
        "span_id": SPAN,
        "trace_flags": "01",
    }
    actions.wait_for_line("printed")
    assert actions.wait_for_record(message="the event was handled")["invocation"]["duration_ms"] >= 0


def test_rejected_event_is_logged_with_attributes(actions):
    replies = {
        "no-json": actions.request("POST", "/", b"{", EVENT | JSON | {"ce-id": "no-json"}),
        "form": actions.send("a=1", ce_id="form", content_type="form"),
        "odd-name": actions.send({}, ce_id="odd-name", ce_not_a_name="x"),
        "odd-value": actions.send_structured(id="odd-value", ext=[1]),
    }
    for id, reply in replies.items():
        assert (reply.status, reply.headers["ce-causationid"]) == (400, id)
        actions.wait_for_record(message="the event was not handled", cloudevent=ATTRIBUTES | {"id": id})


@pytest.mark.parametrize("metadata", [{}, {"deadlineAt": "soon"}])
def test_rejection_names_the_senders_event(actions, metadata):
    original = json.dumps(
        {"id": "upload-17", "source": "gateway", "type": "file.received", "metadata": metadata}
    )
    headers = EVENT | JSON | START | {"ce-invocation": original}
    for body in (b"{", b'"\xff"'):
        reply = actions.request("POST", "/", body, headers)
        assert (reply.status, reply.headers["ce-causationid"]) == (400, "upload-17")


def test_missing_data_fields_ignore_event_attributes(run):
    function, nothing = run("optional"), dict.fromkeys(("source", "type", "subject", "data"))
    for data in ({}, {"type": "order"}, {"source": "shop", "data": [1]}):
        assert function.send(data, ce_subject="p1").result == nothing | data


def test_mixed_event_falls_back_to_attributes(run, language):
    function, overlapping = run("optional", HANDLER_EVENT=""), {"source": "shop", "type": "order"}
    event = {"source": EVENT["ce-source"], "type": EVENT["ce-type"], "subject": "p1"}
    for data, first in (({"a": 1}, {}), (None, {}), (overlapping, {} if language == "go" else overlapping)):
        assert function.send(data, ce_subject="p1").result == event | first | {"data": data}


@pytest.mark.parametrize("kind", ["sync", "async", "scheduled", "retry"])
def test_invocation_unwraps_payload_and_echoes_ids(actions, kind):
    reply = invoke(actions, ECHO, kind, retryCount=2, deadlineAt=after(60))
    assert reply.result == {"data": 1}
    assert reply.headers["ce-type"] == "io.knative.lambda.response.success"
    assert (reply.data["invocationId"], reply.data["correlationId"]) == ("i-1", "c-1")


def test_handler_gets_metadata_trace_and_deadline(actions):
    started_at = time.monotonic()
    traced = invoke(actions, {"do": "facts"}, traceId=TRACE, spanId=SPAN, deadlineAt=after(30))
    elapsed = time.monotonic() - started_at
    metadata = {"retryCount": 2, "tea": "green"}
    assert invoke(actions, {"do": "metadata"}, **metadata).result == metadata
    assert (traced.result["traceparent"], traced.headers["x-trace-id"]) == (TRACEPARENT, TRACE)
    assert 29 - elapsed < traced.result["remaining"] <= 30
    assert 50 < invoke(actions, {"do": "facts"}, deadlineAt=after(3600)).result["remaining"] <= 60
    in_other_types = ECHO | {"payload": 2, "metadata": {"deadlineAt": after(-1)}}
    assert actions.send(in_other_types).result == {"data": 1}


def test_invocation_via_broker_arrives_unchanged(actions):
    sent = {"id": "call 1", "source": "ci/näh", "type": INVOKE + "scheduled", "subject": "acme/p1"}
    metadata = {"retryCount": 2, "schedule": 'a "b"'}

    def call(do, **fields):
        data = {"invocationId": "i-1", "payload": {"do": do, "value": [1]}, **fields}
        return deliver(
            actions, messages.start_event(parse(sent, data, correlation_id="c-1", traceparent=None))
        )

    echo, seen = call("echo"), call("attributes").result
    late = call("echo", metadata={"deadlineAt": "2020-01-01T00:00:00+01:00"})
    assert (echo.result, echo.headers["ce-causationid"]) == ({"data": [1]}, "call%201")
    assert (echo.data["invocationId"], echo.data["correlationId"]) == ("i-1", "c-1")
    assert (seen["source"], seen["type"]) == (sent["source"], sent["type"])
    assert call("metadata", metadata=metadata).result == metadata
    assert (late.status, late.headers["ce-type"]) == (422, TIMEOUT), "with 504 it would be delivered again"
