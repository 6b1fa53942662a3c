"""What a handler learns of its event and its call. compared.py has the forms of data and attributes."""

import datetime

import pytest

from automation.calls import messages
from automation.calls.foreign_events import Trace, following
from automation.dead_letters.letters import receive
from automation.events.model import FunctionId
from automation.events.parser import parse
from tests.runtimes.broker import deliver
from tests.runtimes.conftest import side_by_side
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


@pytest.mark.parametrize("subject", ["p%C3%A4rser%20one", "pÃ¤rser one", r'"p\%C3%A4rser one"'])
def test_attributes_are_encoded_as_the_binding_says_as_knative_sends_them_or_in_quotes(actions, subject):
    assert actions.send({"do": "attributes"}, ce_subject=subject).result["subject"] == "pärser one"


def test_a_structured_event_is_like_a_binary_one_and_plain_json_is_a_direct_call(actions):
    reply = actions.send_structured(data={"do": "attributes"}, subject="p1", sequence=1, unset=None)
    assert reply.result == ATTRIBUTES | {"subject": "p1"}
    assert actions.request("POST", "/", b'{"do": "attributes"}', JSON).result["type"] == INVOKE + "sync"


def test_the_context_and_the_log_tell_about_the_call(run):
    function, ids = run(TIMEOUT_SECONDS="7"), {"x_correlation_id": "c-1", "traceparent": TRACEPARENT}
    first, logs = function.send({"do": "facts"}, **ids), function.send({"do": "log", "n": 1}, **ids)
    facts, record = first.result, function.wait_for_record(message="logged")
    assert 6 < facts.pop("remaining") <= 7
    assert facts == {
        "function": "lambda-acme-p1",
        "namespace": "knative-lambda-local",
        "third_party": "acme",
        "parser": "p1",
        "invocation": first.data["invocationId"],
        "correlation": "c-1",
        "traceparent": TRACEPARENT,
        "cold_start": True,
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
    function.wait_for_line("printed")
    handled = function.wait_for_record(message="the event was handled", correlation_id="c-1")["invocation"]
    assert handled["cold_start"] is True
    assert handled["duration_ms"] >= 0


@pytest.mark.parametrize(
    ("name", "send"),
    [
        ("no-json", lambda to, id: to.request("POST", "/", b"{", EVENT | JSON | {"ce-id": id})),
        ("form", lambda to, id: to.send("a=1", ce_id=id, content_type="application/x-www-form-urlencoded")),
        ("odd-name", lambda to, id: to.send({}, ce_id=id, ce_not_a_name="x")),
        ("odd-value", lambda to, id: to.send_structured(id=id, ext=[1])),
    ],
)
def test_a_refused_event_is_in_the_log_by_its_attributes(actions, name, send):
    reply = send(actions, name)
    assert (reply.status, reply.headers["ce-causationid"]) == (400, name)
    actions.wait_for_record(message="the event was not handled", cloudevent=ATTRIBUTES | {"id": name})


def test_fields_that_the_data_lacks_are_missing_whatever_the_event_has(shared):
    """In Go a struct with the names of an event gets the whole one."""
    nothing = dict.fromkeys(("source", "type", "subject", "data"))
    for function in (shared("python", "optional"), shared("nodejs", "optional")):
        for data in ({}, {"type": "order"}, {"source": "shop", "data": [1]}, {"subject": "a", "type": "b"}):
            assert function.send(data, ce_subject="p1").result == nothing | data


def test_older_functions_get_the_events_fields_where_the_data_lacks_them(run, runtime):
    function, own = run("optional", HANDLER_EVENT=""), {"source": "shop", "type": "order"}
    event = {"source": EVENT["ce-source"], "type": EVENT["ce-type"], "subject": "p1"}
    for data, first in (({"a": 1}, {}), (None, {}), (own, {} if runtime.language == "go" else own)):
        assert function.send(data, ce_subject="p1").result == event | first | {"data": data}


@pytest.mark.parametrize("data", [[1, 2], "text", 7, 1.5, True, {"a": 1}])
def test_a_handler_can_give_its_mixed_event_back(common, data):
    assert common("plain", HANDLER_EVENT="mixed").send(data).result == {"data": data}


@pytest.mark.parametrize("kind", ["sync", "async", "scheduled", "retry"])
def test_every_kind_of_invocation_has_its_payload_as_data_and_is_answered_with_its_ids(actions, kind):
    reply = invoke(actions, ECHO, kind, retryCount=2, deadlineAt=after(60))
    assert reply.result == {"data": 1}
    assert reply.headers["ce-type"] == "io.knative.lambda.response.success"
    assert (reply.data["invocationId"], reply.data["correlationId"]) == ("i-1", "c-1")


def test_the_handler_learns_metadata_trace_and_deadline_of_an_invocation(actions):
    traced = invoke(actions, {"do": "facts"}, traceId=TRACE, spanId=SPAN, deadlineAt=after(5))
    metadata = {"retryCount": 2, "tea": "green"}
    assert invoke(actions, {"do": "metadata"}, **metadata).result == metadata
    assert (traced.result["traceparent"], traced.headers["x-trace-id"]) == (TRACEPARENT, TRACE)
    assert 3 < traced.result["remaining"] <= 5
    assert 50 < invoke(actions, {"do": "facts"}, deadlineAt=after(3600)).result["remaining"] <= 60


@side_by_side()
def test_an_event_past_its_deadline_makes_no_call_and_a_loop_is_answered_for_at_the_deadline(run):
    late = invoke(function := run(), {"do": "log", "n": 1}, deadlineAt=after(-1))
    assert (late.failure, late.headers["ce-type"]) == ((504, "TIMEOUT_ERROR", False), TIMEOUT)
    assert "deadlineAt" in late.message
    first = invoke(function, {"do": "late", "seconds": 0.3})  # meanwhile what watches deadlines falls asleep
    assert first.data["metrics"]["coldStart"], "nothing was called before"
    assert invoke(function, {"do": "hang", "resting": True}, deadlineAt=after(0.5)).status == 504
    assert function.exit_status() == 1
    assert "printed" not in function.lines


@side_by_side()
def test_a_handler_that_heeds_its_time_or_the_events_deadline_costs_no_instance(run):
    by_time = (function := run("later", TIMEOUT_SECONDS="1")).send({"seconds": 3600})
    by_deadline = invoke(function, {"seconds": 3600}, deadlineAt=after(0.5))
    for reply in (by_time, by_deadline):
        assert (reply.failure, reply.headers["ce-type"]) == ((504, "TIMEOUT_ERROR", True), TIMEOUT)
    assert by_time.message == "the handler did not return within 1 s (spec.timeoutSeconds)"
    assert "deadlineAt" in by_deadline.message
    function.wait_for_line("stopped", 2)
    assert function.send({"seconds": 0}).result == {"waited": 0}
    assert function.request("GET", "/readyz").status == 200


@pytest.mark.parametrize("said", ["", "{", "[1]", "null"])
def test_an_attribute_that_describes_no_invocation_is_refused(actions, said):
    reply = actions.send(ECHO, ce_type="network.notifi.lambda.parser.start", ce_invocation=said)
    assert reply.failure == (400, "VALIDATION_ERROR", False)


def test_what_describes_an_invocation_means_nothing_in_events_of_other_types(actions):
    data = ECHO | {"payload": 2, "metadata": {"deadlineAt": after(-1)}}
    assert actions.send(data, ce_invocation='{"type": "x"}').result == {"data": 1}


def test_a_call_by_way_of_service_and_broker_arrives_as_it_was_sent(actions):
    sent = {"id": "call 1", "source": "ci/näh", "type": INVOKE + "scheduled", "subject": "acme/p1"}
    metadata = {"retryCount": 2, "schedule": 'a "b"'}

    def call(do, **said):
        data = {"invocationId": "i-1", "payload": {"do": do, "value": [1]}, **said}
        return deliver(actions, messages.start(parse(sent, data, correlation_id="c-1", traceparent=None)))

    echo, seen = call("echo"), call("attributes").result
    late = call("echo", metadata={"deadlineAt": "2020-01-01T00:00:00+01:00"})
    assert (echo.result, echo.headers["ce-causationid"]) == ({"data": [1]}, "call%201")
    assert (echo.data["invocationId"], echo.data["correlationId"]) == ("i-1", "c-1")
    assert (seen["source"], seen["type"]) == (sent["source"], sent["type"])
    assert call("metadata", metadata=metadata).result == metadata
    assert (late.status, late.headers["ce-type"]) == (422, TIMEOUT), "with 504 it would be delivered again"


@pytest.mark.parametrize("subject", [None, "vip/17"])
def test_an_event_that_the_function_asked_for_arrives_as_it_was_sent(actions, subject):
    sent = {"id": "17", "source": "shop", "type": "order.paid", "subject": subject}
    whole = {**sent, "thirdpartyid": "acme", "specversion": "1.0"}
    headers = [(f"ce-{name}", value) for name, value in whole.items() if value]
    letter = receive(headers, b'{"do": "attributes"}')
    trace = Trace(correlation_id="c-1", traceparent=None, tracestate="")
    reply = deliver(actions, *following(letter, [FunctionId("acme", "p1")], trace))
    assert (reply.result, reply.headers["ce-causationid"], reply.headers["ce-hops"]) == (sent, "17", "1")
