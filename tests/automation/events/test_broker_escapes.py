"""Tests that attributes pass Knative's Broker unchanged, and are the same in both delivery modes."""

import json
from unittest.mock import AsyncMock, Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from automation.dead_letters import rabbitmq
from automation.events.amqp_message import AmqpMessage
from automation.events.broker_escapes import escape_message, escape_structured
from automation.events.field_readers import header_attributes
from automation.events.http_binding import STRUCTURED
from automation.events.http_event import parse_http_event, structured_attributes
from automation.events.model import FunctionId
from automation.events.size_limits import MAX_EMBEDDED_DATA_BYTES
from automation.invocations import start_events
from local.emulator.eventing.delivery import Delivery, Route
from local.emulator.eventing.messages import decode
from local.emulator.eventing.retries import Response, compile_policy

EVENT = {"specversion": "1.0", "id": "1", "source": "shop", "type": "file.stored"}
MESSAGE = {"routing_key": "", "message_id": None, "content_type": None, "body": b"", "timestamp": None}
TEXTS = st.lists(st.sampled_from(["a", "ä", " ", '"', "\\", "%", "%20", "%25"]), min_size=1).map("".join)


def pass_broker(body):
    (event,) = decode({"content-type": STRUCTURED}, escape_structured(body))
    sent = event.to_http()
    headers = [(name, value.encode().decode("latin-1")) for name, value in sent.headers.items()]
    return parse_http_event(headers, sent.body)


@given(TEXTS, st.sampled_from([(",", ":"), (", ", ": ")]))
def test_attributes_and_data_arrive_unchanged(text, separators):
    for extra in ({"subject": text, "data": text}, {"data": 1, "vip": True, "ext": text}):
        body = json.dumps(EVENT | extra, separators=separators).encode()
        received = pass_broker(body)
        assert received.attributes == structured_attributes(body)
        assert json.loads(received.body) == extra["data"]


@given(TEXTS)
def test_replayed_attributes_arrive_unchanged(text):
    headers = escape_message(AmqpMessage(headers={"ce-id": text}, **MESSAGE)).headers
    assert header_attributes({"ce-id": headers["ce-id"].strip().encode().decode("latin-1")}) == {"id": text}


@pytest.mark.parametrize(
    ("data", "charset"), [({"data": "Käse"}, "utf-8"), ({"data_base64": "S+RzZQ=="}, "latin1")]
)
def test_text_arrives_in_the_charset_that_its_type_names(data, charset):
    received = pass_broker(
        json.dumps(EVENT | data | {"datacontenttype": "text/csv; charset=latin1"}).encode()
    )
    assert (received.content_type, received.body.decode(charset)) == (f"text/csv; charset={charset}", "Käse")


@pytest.mark.parametrize(("internal_queue", "sent"), [("", "Q1%25202026"), ("of-consumer", "Q1%202026")])
async def test_outcome_of_a_dead_letter_is_escaped_only_for_knative(internal_queue, sent, monkeypatch):
    connection = AsyncMock()
    monkeypatch.setattr(rabbitmq, "ReconnectingConnection", Mock(return_value=connection))
    store = rabbitmq.RabbitmqDeadLetterStore(Mock(internal_queue=internal_queue))

    await store.publish(AmqpMessage(headers={"ce-causationid": "Q1%202026"}, **MESSAGE))

    assert connection.publish.await_args.args[0].headers == {"ce-causationid": sent}


@pytest.mark.parametrize("size", [1, MAX_EMBEDDED_DATA_BYTES])
async def test_outcome_of_a_local_dead_letter_names_the_senders_event(size):
    body = json.dumps(EVENT | {"id": "Q1%202026", "data": "x" * size}).encode()
    event, function = parse_http_event([("content-type", STRUCTURED)], body), FunctionId("acme", "pay")
    trace = start_events.TraceContext(correlation_id="c-1", traceparent=None, tracestate=None)
    (sent,) = start_events.start_events(event, [function], trace)
    (start,) = decode({"content-type": sent.content_type, **sent.headers}, escape_structured(sent.body))
    delivery = Delivery(Mock(send=AsyncMock(return_value=Response(502, {}, b""))), Mock())

    outcome = await delivery.deliver(
        start, Route(f"http://{function.name}", None, compile_policy({"retry": 0}, {}))
    )

    assert outcome.decode_attributes()["causationid"] == "Q1%202026"
