"""Tests that an invocation may be as large as a custom event on every route, and that its text arrives."""

import asyncio
import json
import threading
from urllib.parse import parse_qsl, urlencode

import pytest
from hypothesis import given
from hypothesis import strategies as st

from automation.consumer.messages import to_amqp_message
from automation.events.size_limits import MAX_API_BYTES, MAX_DATA_BYTES, MAX_DELIVERY_BYTES, MAX_EVENT_BYTES
from runtimes.python.wrapper import events as wrapper_events
from service.events.sent_events import parse_sent_event
from service.http.form_data import parse_form
from tests.automation.tables import cases
from tests.service.console_helpers import signed_in
from tests.service.messages import TYPE_PREFIX, binary
from tests.service.rest_harness import client_of
from tests.service.test_size_limits import NOW, cyrillic
from tests.service.test_tenant_data import with_data
from tests.support.blocks import encode_block, generate_block
from tests.support.waiting import eventually_async

SYNC, ASYNC = (f"{TYPE_PREFIX}invoke.{kind}" for kind in ("sync", "async"))
PATH, JSON = "/functions/tp1/p1", {"content-type": "application/json"}
NUMBERS = b'{"amounts": [1.10, 0.1234567890123456789012, 1e2, 123456789012345678901234567890]}'


@pytest.fixture
def world(make):
    """A control plane that keeps the messages for its function in `messages`."""
    world = make(holder="rights=deploy", max_body_bytes=MAX_API_BYTES, console=True)
    world.roll_out()
    world.messages = []

    def call(name, message, *limits):
        world.messages.append(message)
        return world.functions.answer

    def publish(message):
        assert len(message.body) <= MAX_EVENT_BYTES
        to_amqp_message(parse_sent_event(headers_of(message).items(), message.body), NOW)
        world.messages.append(message)

    world.functions.call, world.starts.send = call, publish
    return world


def headers_of(message):
    return {"content-type": message.content_type, **message.headers}


def decode(message):
    """Return what the handler gets."""
    assert len(message.body) <= MAX_DELIVERY_BYTES
    return wrapper_events.decode(headers_of(message), message.body, new_id=str).data


@cases(
    numbers=lambda: NUMBERS,
    block=lambda: encode_block(generate_block(1, 3_000_000, amounts="integers")),
    largest=cyrillic,
)
async def test_payload_keeps_its_text_on_every_route(make_payload, world):
    payload, client = make_payload(), client_of(world)
    wrapped = b'{"metadata": {"payload": 1}, "payload": %b}' % payload
    console = await signed_in(world)

    responses = [
        await client.post(PATH, content=payload, headers=JSON),
        await console.post("/console/call", data={"function": "tp1/p1", "payload": payload.decode()}),
    ]
    for kind, data in ((SYNC, wrapped), (ASYNC, wrapped), (ASYNC, payload)):
        responses += [
            await client.post_event(each, "/events") for each in with_data(kind, data, subject="tp1/p1")
        ]
    from_broker = binary(ASYNC, body=wrapped, subject="tp1/p1")
    responses.append(await client_of(world, {}).post_event(from_broker, "/"))

    assert [response.status_code for response in responses] == [200] * 4 + [202] * 5
    arrived = [
        payload in message.body and decode(message) == json.loads(payload) for message in world.messages
    ]
    assert arrived == [True] * 9


async def test_bytes_keep_their_size(world):
    payload, headers = b"\xff" * MAX_DATA_BYTES, {"content-type": "application/octet-stream"}

    response = await client_of(world).post(PATH, content=payload, headers=headers)

    assert (response.status_code, decode(world.messages[0]) == payload) == (200, True)


async def test_limit_depends_on_the_token(world):
    for client, limit in ((client_of(world), MAX_EVENT_BYTES), (client_of(world, {}), MAX_API_BYTES)):
        for message in with_data(ASYNC, cyrillic(limit + 2), subject="tp1/p1"):
            response = await client.post_event(message, "/events")
            assert (response.status_code, f"limit of {limit} bytes" in response.text) == (413, True)
    response = await client_of(world).post(PATH, content=cyrillic(MAX_EVENT_BYTES + 2), headers=JSON)
    assert (response.status_code, world.messages) == (413, [])


async def test_payloads_in_progress_have_a_share_of_the_memory(world):
    client, payload, released = client_of(world), cyrillic(), threading.Event()
    call, held = world.functions.call, []
    world.functions.call = lambda *arguments: (call(*arguments), released.wait(120))[0]
    try:
        while not (held and held[-1].done()):
            held.append(asyncio.create_task(client.post(PATH, content=payload, headers=JSON)))
            await eventually_async(lambda: len(world.messages) == len(held) or held[-1].done())
        small = await client.post_event(binary(ASYNC, {}, subject="tp1/p1"), "/events")
    finally:
        released.set()

    *accepted, rejected = [response.status_code for response in await asyncio.gather(*held)]
    assert (set(accepted), 6 <= len(accepted) <= 8, rejected, small.status_code) == ({200}, True, 429, 202)
    assert (await client.post(PATH, content=payload, headers=JSON)).status_code == 200


@cases(b'1, "functionName": "other"', b"NaN", b'"\xff"', b" ")
async def test_body_must_be_one_json_value(body, world):
    response = await client_of(world).post(PATH, content=body, headers=JSON)

    assert (response.status_code, world.messages) == (400, [])


@cases(
    named=({"functionName": "p1", "namespace": "tp1", "metadata": 5}, {}),
    many_keys=({f"address {number}": "0" * 20 for number in range(11_000)}, {"subject": "tp1/p1"}),
    other_ids=({"parser_id": "other", "isBase64Encoded": True}, {"subject": "tp1/p1"}),
)
async def test_data_without_payload_is_the_payload(data, attributes, world):
    response = await client_of(world).post_event(binary(SYNC, data, **attributes), "/events")

    assert (response.status_code, decode(world.messages[0]) == data) == (200, True)


@cases(
    (b'{"payload": 1, "payload": 2}', "duplicate keys"),
    (b'{"payload": [1], "isBase64Encoded": true}', "a list is not valid base64"),
    (b'{"payload": 1, "metadata": {"a": 1, "a": 2}}', "duplicate keys"),
)
async def test_fields_around_the_payload_are_strict(data, problem, world):
    for message in with_data(SYNC, data, subject="tp1/p1"):
        response = await client_of(world).post_event(message, "/events")
        assert (response.status_code, problem in response.text) == (400, True)


@given(st.dictionaries(st.text(min_size=1), st.text("a я%&=+\n"), max_size=3), st.sampled_from([1, 20_000]))
def test_form_is_parsed_as_by_the_standard_library(fields, repeats):
    body = urlencode({name: value[:5] * repeats for name, value in fields.items()})

    assert parse_form(body.encode()) == dict(parse_qsl(body, keep_blank_values=True))
