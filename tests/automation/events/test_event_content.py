"""The content mode of an event's data changes with its size, but the handler's value does not."""

import base64
import json

import pytest

from automation.errors import InvalidEvent
from automation.events.event_content import Content, choose_mode
from automation.events.http_binding import STRUCTURED
from automation.events.http_event import parse_http_event
from automation.events.model import FunctionId
from automation.events.size_limits import MAX_DATA_BYTES
from automation.invocations.start_events import TraceContext, start_events
from runtimes.python.wrapper.events import decode
from tests.automation.tables import cases
from tests.support.blocks import CONTRACTS, generate_block

ATTRIBUTES = {"specversion": "1.0", "id": 'é "17" 100%', "source": "chain", "type": "block", "dataref": "a b"}
TRACE = TraceContext(correlation_id="c", traceparent=None, tracestate="")
BLOCK = generate_block(17, 20_000, amounts="integers")
TEXT = "\ufeffé%\n" * 5000
BYTES = bytes(range(256)) * 100


def start(**members):
    body = json.dumps(ATTRIBUTES | members).encode()
    event = parse_http_event([("content-type", STRUCTURED)], body)
    return next(start_events(event, [FunctionId("acme", "parser")], TRACE))


@cases(
    small=({"data": {"number": 17}}, {"number": 17}, False),
    block=({"data": BLOCK}, BLOCK, True),
    string=({"data": TEXT}, TEXT, True),
    text=({"data": TEXT, "datacontenttype": "text/plain; charset=latin1"}, TEXT, True),
    bytes=({"data_base64": base64.b64encode(BYTES).decode(), "datacontenttype": "image/png"}, BYTES, True),
    xml=({"data": TEXT, "datacontenttype": "application/xml"}, TEXT, False),
    object_as_text=({"data": BLOCK, "datacontenttype": "text/plain"}, BLOCK, False),
    lone_surrogate=({"data": TEXT + "\ud800", "datacontenttype": "text/plain"}, TEXT + "\ud800", False),
    contracts_of_a_block=({"data": BLOCK, "contracts": " ".join(CONTRACTS[:500])}, BLOCK, True),
    large_attribute=({"data": BLOCK, "note": "é" * 6000}, BLOCK, False),
    many_attributes=({"data": BLOCK, **{f"a{number}": 1 for number in range(70)}}, BLOCK, False),
)
def test_handler_gets_what_was_sent(members, expected, is_binary_mode):
    message = start(**members)

    call = decode({**message.headers, "content-type": message.content_type}, message.body, new_id=str)

    assert (call.data, call.envelope.id) == (expected, ATTRIBUTES["id"])
    assert call.envelope.extensions["dataref"] == "a b"
    assert (message.content_type != STRUCTURED) == is_binary_mode


def test_ambiguous_data_is_rejected():
    with pytest.raises(InvalidEvent, match="mutually exclusive"):
        start(data=1, data_base64="MQ==")


@cases(("order-17", True), ("order 17", False), ("é", False))
def test_trigger_gets_no_escapes_that_a_small_event_would_lack(subject, is_binary_mode):
    attributes = {"subject": subject, "datacontenttype": "text/plain; charset=utf-8"}
    content = choose_mode(Content("text/plain", BYTES), attributes, may_escape=False)
    assert content.is_binary_mode == is_binary_mode


def test_largest_data_keeps_its_size_whatever_its_attributes():
    content = Content("application/x-protobuf", bytes(MAX_DATA_BYTES))
    assert choose_mode(content, {"subject": "é" * 5000}, may_escape=False) == content
