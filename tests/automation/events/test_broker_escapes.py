"""Tests that attributes pass Knative's Broker unchanged, and are the same in both delivery modes."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from automation.events.amqp_message import AmqpMessage
from automation.events.broker_escapes import escape_message, escape_structured
from automation.events.field_readers import header_attributes
from automation.events.http_binding import STRUCTURED
from automation.events.http_event import parse_http_event, structured_attributes
from local.emulator.eventing.messages import decode

EVENT = {"specversion": "1.0", "id": "1", "source": "shop", "type": "file.stored"}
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
    fields = {"routing_key": "", "message_id": None, "content_type": None, "body": b"", "timestamp": None}
    headers = escape_message(AmqpMessage(headers={"ce-id": text}, **fields)).headers
    assert header_attributes({"ce-id": headers["ce-id"].strip().encode().decode("latin-1")}) == {"id": text}


@pytest.mark.parametrize(
    ("data", "charset"), [({"data": "Käse"}, "utf-8"), ({"data_base64": "S+RzZQ=="}, "latin1")]
)
def test_text_arrives_in_the_charset_that_its_type_names(data, charset):
    received = pass_broker(
        json.dumps(EVENT | data | {"datacontenttype": "text/csv; charset=latin1"}).encode()
    )
    assert (received.content_type, received.body.decode(charset)) == (f"text/csv; charset={charset}", "Käse")
