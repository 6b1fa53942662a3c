"""Property tests: no input causes a 5xx, and the CloudEvents SDK can read every reply."""

import json

import pytest
from cloudevents.core.bindings import http
from hypothesis import example, given
from hypothesis import strategies as st

from automation.events.parser import ACCEPTED_TYPES, UNACCEPTED_TYPES
from service.app import create_app
from tests.service.clients import call_asgi, settings_of_app
from tests.service.conftest import Recorder
from tests.service.messages import STRUCTURED, binary, event

FIELDS = ["third_party_id", "parserId", "name", "s3_prefix", "status", "image_uri", "error"]
ATTRIBUTES = ["id", "source", "type", "specversion", "time", "subject", "dataschema", "correlationid"]
HEADERS = ["content-type", "content-length", "content-encoding", "x-correlation-id", "traceparent"]
HEADERS += [f"ce-{name}" for name in (*ATTRIBUTES, "", "x_y")]
VALUES = [b"1.0", b"application/json", STRUCTURED.encode(), b"a", b"%", b"%ff", b"%00", b""]
VALID = [(name.encode(), value.encode()) for name, value in binary(None)["headers"].items()]
AS_STRUCTURED = [(b"content-type", STRUCTURED.encode())]


names = st.text() | st.sampled_from([*FIELDS, *ATTRIBUTES, "data", "data_base64"])
leaves = st.integers() | st.floats() | st.text() | st.sampled_from(["acme", "1.0", *ACCEPTED_TYPES])
anything = st.recursive(
    st.none() | st.booleans() | leaves,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(names, inner, max_size=3),
    max_leaves=10,
)
types = st.sampled_from([*ACCEPTED_TYPES, *sorted(UNACCEPTED_TYPES)]).map(str.encode)
values = st.sampled_from(VALUES) | types | st.binary(max_size=40)
headers = st.tuples(st.sampled_from(HEADERS).map(str.encode), values)
bodies = st.binary(max_size=200) | anything.map(lambda value: json.dumps(value).encode())


@pytest.fixture(scope="module")
def app():
    """One for all examples: it keeps nothing between requests but counters."""
    return create_app(Recorder(), settings_of_app())


async def check(app, headers, chunks):
    status, response_headers, body = await call_asgi(app, headers, chunks)
    assert (status in (200, 400, 413, 415), bool(response_headers["x-correlation-id"])) == (True, True)
    if status == 200:
        assert http.from_binary_event(http.HTTPMessage(response_headers, body)).get_data() == json.loads(body)
    else:
        assert (bool(json.loads(body)["error"]), response_headers.get("ce-id")) == (True, None)


@given(st.lists(headers, max_size=12), st.lists(bodies, max_size=3))
@example([(b"ce-time", b"99999-01-01T00:00:00Z"), *VALID], [])
@example([(b"ce-time", b"2026-01-01T00:00:00+99:99"), *VALID], [])
@example([(b"traceparent", b"\xff"), (b"x-correlation-id", b"\xff\x00\r\n"), *VALID], [b"\xff"])
@example([(b"content-length", "\u00b2".encode("latin-1")), *VALID], [])
@example(AS_STRUCTURED, [b'{"time":"9999-12-31T23:59:59-23:59"}'])
async def test_any_headers_and_bodies_avoid_5xx(app, headers, chunks):
    await check(app, headers, chunks)


@given(st.sampled_from(ACCEPTED_TYPES), anything, st.lists(headers, max_size=3), names)
async def test_any_data_and_attributes_avoid_5xx(app, type, value, more, name):
    await check(app, [*VALID, (b"ce-type", type.encode()), *more], [json.dumps(value).encode()])
    await check(app, AS_STRUCTURED, [json.dumps(event(type) | {name: value}).encode()])


@given(st.text(), st.text(min_size=1))
async def test_any_path_and_method_avoid_5xx(app, path, method):
    status, response_headers, _ = await call_asgi(app, VALID, [], method, f"/{path}")

    assert (200 <= status < 500, bool(response_headers["x-correlation-id"])) == (True, True)
