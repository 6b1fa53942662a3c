"""Whatever is sent: the package's messages are read as they were made, and nothing is answered 5xx."""

import datetime
import json

import pytest
from cloudevents.core.bindings import http
from cloudevents.core.v1.event import CloudEvent
from hypothesis import example, given
from hypothesis import strategies as st

from automation.events.parser import NOT_SERVED, SERVED
from service.app import create_app
from service.cloudevents import decode
from tests.service.clients import ask, settings_of_app
from tests.service.conftest import Recorder
from tests.service.messages import STRUCTURED, binary, event

NOW = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC)
FIELDS = ["third_party_id", "parserId", "name", "s3_prefix", "status", "image_uri", "error"]
ATTRIBUTES = ["id", "source", "type", "specversion", "time", "subject", "dataschema", "correlationid"]
HEADERS = ["content-type", "content-length", "content-encoding", "x-correlation-id", "traceparent"]
HEADERS += [f"ce-{name}" for name in (*ATTRIBUTES, "", "x_y")]
VALUES = [b"1.0", b"application/json", STRUCTURED.encode(), b"a", b"%", b"%ff", b"%00", b""]
VALID = [(name.encode(), value.encode()) for name, value in binary(None)["headers"].items()]
AS_STRUCTURED = [(b"content-type", STRUCTURED.encode())]


def documents(leaves, names):
    return st.recursive(
        st.none() | st.booleans() | leaves,
        lambda inner: st.lists(inner, max_size=3) | st.dictionaries(names, inner, max_size=3),
        max_leaves=10,
    )


text = st.text(st.characters(exclude_categories=["Cs", "Cc"]), min_size=1, max_size=40)
numbers = st.integers(-(2**53), 2**53) | st.floats(allow_nan=False, allow_infinity=False)
objects = st.dictionaries(text, documents(numbers | text, text), max_size=3)
optional = dict.fromkeys(("subject", "dataschema", "correlationid"), text)
optional["time"] = st.datetimes(timezones=st.just(datetime.UTC))
names = st.text() | st.sampled_from([*FIELDS, *ATTRIBUTES, "data", "data_base64"])
leaves = st.integers() | st.floats() | st.text() | st.sampled_from(["acme", "1.0", *SERVED])
anything = documents(leaves, names)
types = st.sampled_from([*SERVED, *sorted(NOT_SERVED)]).map(str.encode)
values = st.sampled_from(VALUES) | types | st.binary(max_size=40)
headers = st.tuples(st.sampled_from(HEADERS).map(str.encode), values)
bodies = st.binary(max_size=200) | anything.map(lambda value: json.dumps(value).encode())


@given(st.fixed_dictionaries(dict.fromkeys(("id", "source", "type"), text), optional=optional), objects)
def test_messages_of_the_package_are_read_as_they_were_made(attributes, data):
    usual = {"time": NOW, "specversion": "1.0", "datacontenttype": "application/json"}
    made = CloudEvent(usual | attributes, data)
    for mode, write in {"binary": http.to_binary_event, "structured": http.to_structured_event}.items():
        message = write(made)
        read = decode(message.headers.items(), message.body)

        assert (read.mode, dict(read.attributes)) == (mode, dict(made.get_attributes()))
        assert read.data == (data if message.body else None)


@pytest.fixture(scope="module")
def app():
    """One for all examples: it keeps nothing between requests but counters."""
    return create_app(Recorder(), settings_of_app())


async def check(app, headers, chunks):
    status, answered, body = await ask(app, headers, chunks)
    assert (status in (200, 400, 413, 415), bool(answered["x-correlation-id"])) == (True, True)
    if status == 200:
        assert http.from_binary_event(http.HTTPMessage(answered, body)).get_data() == json.loads(body)
    else:
        assert (bool(json.loads(body)["error"]), answered.get("ce-id")) == (True, None)


@given(st.lists(headers, max_size=12), st.lists(bodies, max_size=3))
@example([(b"ce-time", b"99999-01-01T00:00:00Z"), *VALID], [])
@example([(b"ce-time", b"2026-01-01T00:00:00+99:99"), *VALID], [])
@example([(b"traceparent", b"\xff"), (b"x-correlation-id", b"\xff\x00\r\n"), *VALID], [b"\xff"])
@example([(b"content-length", "\u00b2".encode("latin-1")), *VALID], [])
@example(AS_STRUCTURED, [b'{"time":"9999-12-31T23:59:59-23:59"}'])
async def test_any_headers_and_bodies_are_answered(app, headers, chunks):
    await check(app, headers, chunks)


@given(st.sampled_from(SERVED), anything, st.lists(headers, max_size=3), names)
async def test_any_data_and_attributes_of_a_served_type_are_answered(app, type, value, more, name):
    await check(app, [*VALID, (b"ce-type", type.encode()), *more], [json.dumps(value).encode()])
    await check(app, AS_STRUCTURED, [json.dumps(event(type) | {name: value}).encode()])


@given(st.text(), st.text(min_size=1))
async def test_any_paths_and_methods_are_answered(app, path, method):
    status, answered, _ = await ask(app, VALID, [], method, f"/{path}")

    assert (200 <= status < 500, bool(answered["x-correlation-id"])) == (True, True)
