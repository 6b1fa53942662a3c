"""Tests which messages a Broker accepts, and Trigger filters."""

import contextlib
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from automation.events.filters import InvalidFilter
from local.emulator.apiserver.kinds import BROKER
from local.emulator.eventing import messages
from local.emulator.eventing.large_messages import LARGE_BYTES
from local.emulator.eventing.messages import InvalidEventError, Message, decode
from local.emulator.eventing.statuses import compile_filter
from tests.emulator.eventing.conftest import NS, binary
from tests.support.waiting import eventually_async

EVENT = {"specversion": "1.0", "id": "1", "source": "s", "type": "t"}
STRUCTURED = {"Content-Type": "application/cloudevents+json; charset=utf-8"}
BATCH = {"Content-Type": "application/cloudevents-batch+json"}


async def test_accepts_structured_and_batched_events(world):
    listener = await world.subscribe(parallelism=1)
    bodies = [
        ({"data": {"a": "ä"}}, rb'{"a": "\u00e4"}'),
        ({"data": "text", "datacontenttype": "text/plain"}, b"text"),
        ({"data": "text"}, b'"text"'),
        ({"data": "text", "datacontenttype": "Application/JSON ; charset=utf-8"}, b'"text"'),
        ({"data_base64": "AAE="}, b"\0\1"),
        ({"data": None, "subject": None}, b"null"),
        ({}, b""),
    ]
    first, *others = [EVENT | extra | {"n": 5, "b": True} for extra, _ in bodies]
    assert await world.send(f"/{NS}/default", STRUCTURED, json.dumps(first)) == (202, "")
    assert await world.send(f"/{NS}/default", BATCH, json.dumps(others)) == (202, "")
    received = [
        (request["body"], request["n"], request["b"])
        for request in await listener.wait_for_requests(len(bodies))
    ]
    assert received == [(body, "5", "true") for _, body in bodies]


@pytest.mark.parametrize("content_type", [STRUCTURED, BATCH])
def test_data_keeps_its_digits(content_type):
    data = "[12345678901234567.89, 1e400, 1.0]"
    body = f'{json.dumps(EVENT)[:-1]}, "data": {data}}}'
    headers = {name.lower(): value for name, value in content_type.items()}
    events = decode(headers, (f" [{body} , {body}]" if content_type is BATCH else body).encode())
    assert {event.data for event in events} == {data.encode()}


async def test_large_event_is_parsed_without_blocking_the_emulator(world, monkeypatch):
    await world.restart(max_body_bytes=2 * LARGE_BYTES)
    listener, data = await world.subscribe(), "x" * LARGE_BYTES
    monkeypatch.setattr(messages, "_structured", None)  # Only another process can still parse an event.

    assert await world.send(f"/{NS}/default", STRUCTURED, json.dumps(EVENT | {"data": data})) == (202, "")
    status, text = await world.send(f"/{NS}/default", STRUCTURED, json.dumps([data]))

    assert (await listener.wait_for_requests())[0]["body"] == json.dumps(data).encode()
    assert (status, "must be a JSON object" in text) == (400, True)


@pytest.mark.parametrize("time", ["2026-01-31T12:00:00.123456780+00:00", "2016-12-31t23:59:60z"])
def test_time_attribute_is_preserved(time):
    structured = {"content-type": "application/cloudevents+json"}, json.dumps(EVENT | {"time": time}).encode()
    for message in (structured, (binary(time=time), b"")):
        (event,) = decode(*message)
        assert event.to_http().headers["ce-time"] == time


async def test_rejects_invalid_events_with_reason(world):
    listener = await world.subscribe()
    for headers, body, reason in [
        ({"Content-Type": "application/json"}, "{}", "ce-specversion header is missing"),
        ({"ce-specversion": "1.0"}, "", "attribute: 'id'; Missing required attribute: 'source'; Missing"),
        (binary(id=""), "", "'id' must not be None or empty"),
        (binary(specversion="0.3"), "", "'specversion' must be '1.0'"),
        (binary(time="yesterday"), "", "time is 'yesterday'; expected RFC 3339"),
        (binary(time="2024-02-31T00:00:00Z"), "", "expected RFC 3339"),
        (binary(bad_name="x"), "", "'bad_name' should only contain"),
        (binary(subject="a\tb"), "", "subject must be an integer, a boolean, or a UTF-8 string"),
        (binary(knativebrokerttl="1"), "", "its TTL has expired"),
        (STRUCTURED, json.dumps(EVENT | {"subject": "a\udc80"}), "a UTF-8 string"),
        (STRUCTURED, "{", "Expecting property name"),
        (STRUCTURED, "[]", "JSON object"),
        (STRUCTURED, json.dumps(EVENT | {"data": 1, "data_base64": ""}), "cannot have both"),
        (STRUCTURED, json.dumps(EVENT | {"data_base64": "A"}), "Invalid base64"),
        (STRUCTURED, json.dumps(EVENT | {"data_base64": "!!!!"}), "base64"),
        (STRUCTURED, json.dumps(EVENT | {"ext": {}}), "ext must be an integer"),
        *((BATCH, json.dumps(one), "an array of at most 1000") for one in (EVENT, {}, [EVENT] * 1001)),
        (BATCH, json.dumps([EVENT, EVENT | {"id": ""}]), "'id' must not be None or empty"),
    ]:
        status, text = await world.send(f"/{NS}/default", headers, body)
        assert (status, reason in text) == (400, True), text
    await world.post(id="the only one")
    assert await listener.ids() == ["the only one"]


async def test_accepts_only_post_to_existing_broker(world):
    for method, path, status in [
        ("POST", f"/{NS}/default", 202),
        *(("POST", path, 404) for path in ("/", f"/{NS}/no", "/other/default", f"/{NS}", f"/{NS}/default/x")),
        ("GET", f"/{NS}/default", 405),
        ("OPTIONS", f"/{NS}/default", 200),
        ("PUT", "/dead-letters", 405),
        ("GET", "/healthz", 200),
    ]:
        assert (await world.send(path, binary(), b"{}", method))[0] == status, (method, path)


async def test_rejects_oversized_body_and_deleted_broker(world):
    async def pieces():
        for _ in range(17):
            yield bytes(1 << 14)

    listener = await world.subscribe()
    bodies = bytes(1 << 18), bytes((1 << 18) + 1), pieces()
    assert [await world.post(body=body) for body in bodies] == [202, 413, 413]
    assert len((await listener.wait_for_requests())[0]["body"]) == 1 << 18
    world.store.delete(BROKER, NS, "default")
    await eventually_async(lambda: not world.journal.exists())
    assert await world.post() == 404


A, B, AB = {"type": "a"}, {"type": "b"}, {"type": "ab"}


@pytest.mark.parametrize(
    ("spec", "wanted", "unwanted"),
    [
        ({}, [{}, A], []),
        ({"filter": {}}, [A], []),
        ({"filter": {"attributes": A | {"ext": "1"}}}, [A | {"ext": "1"}], [A, AB | {"ext": "1"}]),
        ({"filter": {"attributes": {"type": ""}}}, [A], [{}]),
        ({"filters": [{"exact": A}], "filter": {"attributes": B}}, [A], [B, AB, {}]),
        ({"filters": [{"exact": A | {"ext": "1"}}]}, [A | {"ext": "1"}], [A]),
        ({"filters": [{"prefix": A}, {"suffix": B}]}, [AB], [A, B, {"type": "ba"}]),
        ({"filters": [{"any": [{"exact": A}, {"exact": B}]}]}, [A, B], [AB]),
        ({"filters": [{"not": {"prefix": A}}]}, [{}, B], [A, AB]),
        ({"filters": [{"all": [{"prefix": A}, {"not": {"any": [{"suffix": B}]}}]}]}, [A], [B, AB]),
        ({"filters": [{"cesql": "type LIKE 'a%'"}]}, [A, AB], [B]),
    ],
)
def test_filters_match_as_in_knative(spec, wanted, unwanted):
    assert list(filter(compile_filter(spec), wanted + unwanted)) == wanted


@pytest.mark.parametrize(
    "wrong",
    ["x", {"cesql": "x ="}, {}, {"exact": {}}, {"all": []}, {"not": []}, {"exact": {"a": 1}}, A | {"b": 2}],
)
def test_rejects_invalid_filters(wrong):
    with pytest.raises(InvalidFilter):
        compile_filter({"filters": [wrong]})


TEXT = st.text('aä€ "%20/', min_size=1, max_size=20).filter(lambda text: text == text.strip())
HEADERS = st.sampled_from(["ce-id", "ce-specversion", "content-type", "ce-time", "ce-knativebrokerttl"])


@given(TEXT, st.none() | st.binary(min_size=1, max_size=30), st.dictionaries(HEADERS, TEXT))
def test_encodings_round_trip_and_decode_never_crashes(text, data, headers):
    event = Message({"id": text, "source": "s", "type": "t", "x": text, "time": "2026-01-31T12:00:00Z"}, data)
    assert decode(**vars(event.to_http())) == [event] == [Message.from_entry(event.to_entry())]
    with contextlib.suppress(InvalidEventError):
        assert decode(binary() | headers, data or b"")
