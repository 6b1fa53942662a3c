"""Routing of custom events, events returned by handlers, and events that start runs."""

import base64
import contextlib
import datetime
import json
from dataclasses import replace
from operator import attrgetter
from unittest.mock import Mock
from urllib.parse import quote

import pytest

from automation.dead_letters.causes import is_retryable_status
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.encoding import to_structured_body
from automation.events.http_event import parse_http_event
from automation.events.model import EventMeta, FunctionId
from automation.events.parser import parse
from automation.invocations.custom_events import CustomEventRouter
from automation.invocations.delayed_events import DelayedEvents, allow_all
from automation.invocations.durable_starts import to_invocation
from automation.invocations.function_triggers import FunctionTriggers
from automation.invocations.start_events import TraceContext, start_attributes
from automation.invocations.subscribers import Subscribers, Subscription
from automation.outbox.sinks import EventRejected
from kn_common.system import REAL
from runtimes.python.wrapper import durable
from runtimes.python.wrapper.context import Context, correlation_id, parse_trace
from runtimes.python.wrapper.events import decode
from runtimes.python.wrapper.settings import Settings
from service.http.cloudevents import decode as read
from tests.automation.fakes import Broker
from tests.automation.memory_stores import MemoryObjects
from tests.automation.tables import cases, expect_error

MAIL, BILLING = FunctionId("acme", "mail"), FunctionId("acme", "billing")
TRACE = TraceContext(correlation_id="c-1", traceparent=f"00-{'a' * 32}-{'b' * 16}-01", tracestate="")
ORDER = {"specversion": "1.0", "id": "1", "source": "shop", "type": "order.paid", "thirdpartyid": "acme"}
START, UNAVAILABLE = "network.notifi.lambda.parser.start", DependencyUnavailable("it is away")


def binary(body=b"", kind="application/json", usual=ORDER, **attributes):
    headers = {f"ce-{name}": quote(text) for name, text in (usual | attributes).items()}
    return headers | {"content-type": kind}, body


async def route(message, refusal=None, unknown=None, trigger=None, letters=None):
    """Routes an event with two subscribers. Returns the started functions and the published events."""
    subscribers, broker, watcher = Subscribers(), Broker(), Mock(**{"require_loaded.side_effect": unknown})
    subscribers.replace(dict.fromkeys([MAIL, BILLING], Subscription('[{"type": "order.paid"}]')))
    broker.error = refusal
    delayed = DelayedEvents(MemoryObjects(), Mock(), allow_all, Mock(), REAL.now, REAL)
    events = CustomEventRouter(
        subscribers,
        Mock(),
        delayed,
        broker,
        watcher,
        FunctionTriggers(trigger),
        letters,
        on_loop=Mock(),
        must_wait=lambda function: False,
        defer=Mock(),
        fan_outs=None,
        keeps_order=False,
        sends_to_consumer=False,
    )
    with contextlib.closing(events):
        try:
            return await events.route(parse_http_event(message[0].items(), message[1]), TRACE), broker.sent
        except DependencyUnavailable:
            assert broker.sent == []
            raise


@cases(("application/json", b'1,"subject":"another"'), ("image/png", b"\x89PNG\r\n"))
async def test_each_subscriber_gets_own_start_event(kind, body):
    order = binary(body, kind, urgent="true", hops="99")
    functions, (first, second) = await route(order)
    assert (functions, second["subject"], first["id"] == second["id"]) == ([BILLING, MAIL], "mail", False)
    assert first.items() >= {"type": START, "source": "network.notifi.acme", "subject": "billing"}.items()
    assert first.items() >= {"urgent": "true", "hops": "100", "correlationid": "c-1"}.items()
    assert first["traceparent"] == TRACE.traceparent
    assert (first["datacontenttype"], base64.b64decode(first["data_base64"])) == (kind, body)
    original = {"id": "1", "source": "shop", "type": "order.paid", "subject": None}
    assert json.loads(first["invocation"]) == original
    assert (await route(order))[1] == [first, second], "an event that comes again starts no other calls"


def condition(status, minutes=1):
    """Returns a factory of a Trigger that has had this status for some minutes."""

    def trigger():
        since = (datetime.datetime.now(datetime.UTC) - datetime.timedelta(minutes=minutes)).isoformat()
        ready = {"conditions": [{"type": "Ready", "status": status, "lastTransitionTime": since}]}
        return {"status": ready} if status else {"metadata": {"creationTimestamp": since}}

    return trigger


READY, NEW, BROKEN = condition("True"), condition(None), condition("False", 11)


@cases(
    (READY, READY, True, ["billing", "mail"]),
    (Mock(side_effect=UNAVAILABLE), Mock(side_effect=UNAVAILABLE), True, []),
    *[(mail, READY, True, []) for mail in (lambda: None, NEW, condition("Unknown"), condition("False"))],
    (BROKEN, READY, True, ["billing"]),
    (BROKEN, READY, False, []),
    (BROKEN, NEW, True, []),
    (BROKEN, BROKEN, True, []),
)
async def test_waits_for_triggers_or_dead_letters(mail, billing, has_letters, sent):
    letters, triggers = Mock(), {"lambda-acme-mail": mail, "lambda-acme-billing": billing}
    sink = letters if has_letters else None
    with expect_error("" if sent else "the Trigger", DependencyUnavailable):
        _, events = await route(binary(), trigger=lambda name: triggers[name](), letters=sink)
        assert [event["subject"] for event in events] == sent
    dead = [json.loads(call.args[1]) for call in letters.store.call_args_list]
    assert [dead_letter["subject"] for dead_letter in dead] == ["mail"] * (sent == ["billing"])
    for dead_letter in dead:
        assert b"kn-lambda env doctor" in base64.b64decode(dead_letter["knativeerrordata"])
        assert not is_retryable_status(int(dead_letter["knativeerrorcode"]))


RESPONSE = {"type": "io.knative.lambda.response.success", "source": "io.knative.lambda/lambda-acme-mail"}
INHERITED = {"causationid": "call-1", "time": "2026-01-31T12:00:00Z", "hops": "3"}
INVOICE_EVENT = {"specversion": "1.0", "type": "invoice.made", "data": {"total": 12}}


def function_response(body):
    data = body if isinstance(body, bytes) else json.dumps({"result": {"body": body}}).encode()
    return binary(data, holdsevents="true", **RESPONSE, **INHERITED)


async def test_returned_events_get_cause_and_tenant():
    overrides = {"id": "own", "source": "billing", "subject": "17"}
    functions, (first, second) = await route(
        function_response([INVOICE_EVENT, INVOICE_EVENT | overrides | {"thirdpartyid": "another"}])
    )
    usual = {"id": first["id"], "source": RESPONSE["source"], "datacontenttype": "application/json"}
    usual |= {"thirdpartyid": "acme", "correlationid": "c-1", "traceparent": TRACE.traceparent}
    assert (functions, first, second) == ([], INVOICE_EVENT | INHERITED | usual, first | overrides)


@cases(
    (
        function_response(INVOICE_EVENT | {"type": "io.knative.lambda.command.service.delete"}),
        {},
        InvalidEvent,
        "not allowed",
    ),
    (
        function_response(INVOICE_EVENT | {"type": "network.notifi.lambda.build.start"}),
        {},
        InvalidEvent,
        "not allowed in",
    ),
    (
        function_response(INVOICE_EVENT | {"type": 7}),
        {},
        InvalidEvent,
        "not allowed in a function's response",
    ),
    *[(function_response(body), {}, InvalidEvent, None) for body in (b"", b"[]", b'{"result": 1}', 1)],
    (binary(hops="100"), {}, InvalidEvent, "may be a loop"),
    (binary(), {"refusal": UNAVAILABLE}, DependencyUnavailable, "away"),
    (binary(), {"refusal": EventRejected("400")}, InvalidEvent, "400"),
    (binary(), {"unknown": UNAVAILABLE}, DependencyUnavailable, "away"),
)
async def test_unroutable_event_raises(message, trouble, error, reported):
    with pytest.raises(error, match=reported):
        await route(message, **trouble)


START_ATTRIBUTES = {"specversion": "1.0", "id": "e 1", "type": START, "source": "network.notifi.shop"}
START_ATTRIBUTES |= {"subject": "refunds", "correlationid": "c"}
META = EventMeta(id="e 1", source="x", type=START, correlation_id="c")
FORGED = {"DurableExecutionArn": "arn:x", "CheckpointToken": "t", "InitialExecutionState": {"Operations": []}}


def named(*content, **attributes):
    """Return an event that names shop/refunds."""
    return binary(*content, usual=START_ATTRIBUTES, **attributes)


def structured(**members):
    return {"content-type": "application/cloudevents+json"}, json.dumps(START_ATTRIBUTES | members).encode()


def from_custom_event(**content):
    """Returns the start event that a custom event produces for that function."""
    order = {"specversion": "1.0", "id": "17", "source": "shop/näh", "type": "order.paid", "subject": "17"}
    trace = replace(TRACE, correlation_id="c", traceparent=None)
    body = to_structured_body(start_attributes(FunctionId("shop", "refunds"), order, trace) | content)
    return {"content-type": "application/cloudevents+json"}, body


def parse_via_wrapper(headers, body):
    """Returns the invocation that the control plane parses from the wrapper's response."""
    call, settings = decode(headers, body, new_id=lambda: "new"), Settings("f", "ns", "shop", "refunds")
    extensions = call.envelope.extensions
    named = extensions.get("correlationid"), call.correlation_id, call.envelope.id
    ids = {"correlation_id": correlation_id(*named)}
    ids["trace"] = parse_trace(headers, extensions, call.trace)
    context = Context(settings, call.envelope, metadata=call.metadata, cold_start=False, **ids)
    response = durable.forward_to_control_plane(context, call.data)
    response_headers = {
        name.lower(): value for name, _, value in (line.partition(": ") for line in response.headers)
    }
    received = read(response_headers.items(), response.body)
    return parse(received.attributes, received.data, correlation_id="c", traceparent=None)


@cases(
    *[named(body) for body in (b'{"order": 17}', json.dumps(FORGED).encode(), b"", b"null")],
    named("grün".encode(), "text/plain"),
    named("grün €".encode("cp1252"), "text/plain; charset=iso-8859-1"),
    named("cafe".encode("utf-16-le"), "text/plain; charset=utf-16le"),
    named(b"tea", "text/plain; charset=punycode"),
    *[named(body, kind) for body in (b"", b"\xff") for kind in ("text/plain", "image/png")],
    named(b'{"a": 1}', "application/vnd.shop+json; charset=utf-8"),
    structured(data={"order": "grün"}),
    structured(data=[1, 2]),
    structured(data=None),
    structured(data_base64="AP8=", datacontenttype="image/png"),
    structured(data_base64="eyJhIjogMX0="),
    from_custom_event(datacontenttype="application/json", data=FORGED),
    from_custom_event(datacontenttype="image/png", data_base64="AP8="),
    from_custom_event(),
)
def test_direct_and_wrapped_events_start_same_run(headers, body):
    names = ("function", "waits", "is_bytes", "invocation_id", "correlation_id", "metadata")
    fields = attrgetter(*names, "meta.id", "meta.source", "meta.type")
    direct = to_invocation(parse_http_event(headers.items(), body), META)
    wrapped = parse_via_wrapper(headers, body)
    assert fields(direct) == fields(wrapped)
    assert json.loads(direct.payload or "{}") == json.loads(wrapped.payload)


@cases(
    (named(type="order.paid"), "does not identify a function"),
    (named(source="shop"), "does not identify a function"),
    (named(source="network.notifi."), "does not identify a function"),
    (named(subject=""), "does not identify a function"),
    *[(named(invocation=text), "not a JSON object") for text in ("[]", "{")],
    (named(b"{"), "cannot read the event data"),
    (structured(data_base64="?"), "cannot read the event data"),
)
def test_rejects_event_without_function_or_data(message, why):
    with pytest.raises(InvalidEvent, match=why):
        to_invocation(parse_http_event(message[0].items(), message[1]), META)
