"""Tenants' data passes every hop, and both callbacks and the client tell a failure from a success."""

import asyncio
import base64
import datetime
import json
import tracemalloc
from decimal import Decimal
from types import MappingProxyType
from uuid import UUID

import jsonschema
import pytest

from automation.consumer.messages import to_amqp_message
from automation.events.http_binding import STRUCTURED
from automation.events.size_limits import MAX_API_BYTES, MAX_EVENT_BYTES
from automation.invocations.responses import FunctionResponse
from automation.invocations.subscribers import Subscription
from automation.outbox.sinks import CircuitBreaker, OutcomeSink
from kn_lambda import Client, InvalidRequest, InvocationFailed
from runtimes.python.wrapper.publishing import encode_event
from runtimes.python.wrapper.replies import _as_response
from runtimes.python.wrapper.results import to_json
from service import openapi
from service.http.event_data import parse_structured
from tests.automation.fakes import RESPONSE_HEADERS, Broker
from tests.automation.outbox_harness import NEVER_OPEN
from tests.automation.tables import cases
from tests.service.messages import CALL, START, TYPE_PREFIX, binary, event, raw, structured, with_headers
from tests.service.rest_harness import TOKEN, client_of, serving
from tests.service.test_size_limits import NOW, deliver, parse, start_event_of

SCHEMAS = json.loads(openapi.document_json())["components"]["schemas"]
MINED, SUCCESS = "block.mined", f"{TYPE_PREFIX}response.success"


class HexBytes(bytes):
    pass


def nest(depth):
    return json.loads("[" * depth + "]" * depth)


def with_data(kind, text, **attributes):
    """Return an event with exactly this data in both content modes."""
    head = json.dumps(event(kind, None, **attributes)).encode().removesuffix(b"}")
    return binary(kind, body=text, **attributes), raw(STRUCTURED, head + b',"data":' + text + b"}")


class Hops:
    """A control plane with one subscribed function, and the receivers of both callbacks."""

    def __init__(self, make):
        self.scheduler, self.backend = Broker(), Broker()
        self.backend.send = lambda message: self.backend.sent.append(json.loads(message.body))
        sinks = {"scheduler": self.scheduler, "outcome_sink": self.backend}
        parts = {name: OutcomeSink(sink, CircuitBreaker(NEVER_OPEN)) for name, sink in sinks.items()}
        self.world = make(holder="rights=deploy", parts=parts, max_body_bytes=MAX_API_BYTES)
        self.world.roll_out()
        self.published = []
        self.world.starts.send = self.published.append
        self.world.automation.subscribers.put(
            self.world.function, Subscription(json.dumps([{"type": MINED}]))
        )

    async def call(self, method, *arguments, **options):
        async with serving(self.world) as server:
            return await asyncio.to_thread(method, Client(server.address, TOKEN), *arguments, **options)

    async def report(self, result):
        """Deliver the JSON text of a return value as the Broker does, and return both callbacks."""
        wrapped = _as_response(result) or f'{{"statusCode":200,"body":{result}}}'
        body = f'{{"contextId":"c","result":{wrapped}}}'.encode()
        self.world.functions.answer = FunctionResponse(status=200, headers=RESPONSE_HEADERS, body=body)
        for message in with_data(SUCCESS, body, source="network.notifi.tp1", subject="p1"):
            assert (await client_of(self.world, {}).post_event(message, "/")).status_code == 200
        outcome, callback = self.backend.sent[-1], self.scheduler.sent[-1]
        assert self.scheduler.sent[-2] == callback
        for name, document in (("Outcome", outcome), ("SchedulerCallback", callback)):
            jsonschema.validate(document, SCHEMAS[name] | {"additionalProperties": False})
        return outcome, callback

    def receive(self):
        """Return what a subscriber's handler gets for the last published event."""
        message = self.published.pop()
        published = parse(
            {"headers": {"content-type": message.content_type, **message.headers}, "content": message.body}
        )
        return deliver(to_amqp_message(start_event_of(published), NOW)).data

    async def check_event(self, value, expected):
        await self.call(Client.publish, MINED, value, tenant="tp1")
        assert self.receive() == expected
        _, emitted = encode_event(MINED, value, {"thirdpartyid": "tp1"}, {})
        assert (
            await client_of(self.world).post_event(raw(STRUCTURED, emitted), "/events")
        ).status_code == 202
        assert self.receive() == expected


@cases(
    strings=(
        [datetime.date(2026, 1, 31), Decimal("0.10"), UUID(int=0)],
        ["2026-01-31", "0.10", str(UUID(int=0))],
    ),
    block=(
        MappingProxyType({"logs": (MappingProxyType({"topic": HexBytes(b"\0\xff")}),)}),
        {"logs": [{"topic": "0x00ff"}]},
    ),
    exact=([2**256, "я\0\ud800"],) * 2,
    equal_keys=({1: "a", "1": "b"}, {"1": "b"}),
    deep=(nest(100),) * 2,
    large=("я" * (MAX_API_BYTES // 2 + 1),) * 2,
)
async def test_value_passes_every_hop(value, expected, make):
    hops = Hops(make)

    await hops.check_event(value, expected)
    outcome, _ = await hops.report(to_json(value).encode(errors="backslashreplace").decode())

    assert (outcome["succeeded"], outcome["statusCode"], outcome["result"]) == (True, 200, expected)
    assert await hops.call(Client.invoke, "tp1/p1") == expected


async def test_event_may_be_binary_text_or_very_deep(make):
    hops = Hops(make)
    for value in (b"\xff\0", nest(500)):
        await hops.check_event(value, value)
    for message in (
        structured(MINED, "a,b", datacontenttype="text/csv", thirdpartyid="tp1"),
        with_headers(binary(MINED, body=b"a,b", thirdpartyid="tp1"), content_type="text/csv"),
    ):
        await client_of(hops.world).post_event(message, "/events")
        assert hops.receive() == "a,b"
    for copy in with_data(CALL, json.dumps(nest(500)).encode()):
        assert (await client_of(hops.world, {}).post_event(copy, "/")).status_code == 200


async def test_sender_learns_of_every_limit(make):
    hops = Hops(make)
    with pytest.raises(InvalidRequest, match=f"limit of {MAX_EVENT_BYTES} bytes"):
        await hops.call(Client.publish, MINED, "x" * MAX_EVENT_BYTES, tenant="tp1")
    for result in (json.dumps(nest(101)), "9" * 5000, "[" * 3000 + "]" * 3000):
        outcome, callback = await hops.report(result)
        assert (outcome["succeeded"], callback["succeeded"], outcome["result"]) == (False, False, None)
        assert callback["errorMessage"].startswith("cannot deliver the handler's result")


async def test_commands_attributes_and_anonymous_senders_keep_their_limits(make):
    world, deep, large = Hops(make).world, json.dumps(nest(70)).encode(), b'"%b"' % (b"x" * MAX_API_BYTES)
    custom = with_data(MINED, deep, thirdpartyid="tp1")[1]["content"]
    invalid = [
        *with_data(f"{TYPE_PREFIX}command.function.deploy", deep, subject="tp1/p1"),
        raw(STRUCTURED, b'{"thirdpartyid":"other",' + custom[1:]),
        binary(MINED, body=b'{"a":1,"a":2},"type":"other"', thirdpartyid="tp1"),
        structured(MINED, "[]", datacontenttype="application/cloudevents+xml", thirdpartyid="tp1"),
    ]
    for client, messages, status in (
        (client_of(world), invalid, 400),
        (client_of(world), [*with_data(START, large), binary(START.replace(".", "%2E"), body=large)], 413),
        (client_of(world, {}), with_data(MINED, large), 413),
    ):
        assert {(await client.post_event(each, "/events")).status_code for each in messages} == {status}


async def test_returned_error_status_is_a_failure(make):
    hops = Hops(make)
    for result, status in (
        ({"statusCode": 399, "body": [1]}, 399),
        ({"statusCode": 400, "body": [1]}, 400),
        ({"statusCode": 503}, 503),
        ({"statusCode": "500", "body": "no"}, 500),
        ({"statusCode": 200, "body": {"statusCode": 500, "body": "of a durable run"}}, 500),
        ({"statusCode": 500, "error": "no node"}, 500),
        ({"statusCode": 502, "message": "no node", "body": []}, 502),
        ({"statusCode": 404, "url": "only data"}, 200),
    ):
        outcome, callback = await hops.report(json.dumps(result))
        succeeded = status < 400
        assert (outcome["statusCode"], outcome["succeeded"], callback["succeeded"]) == (
            status,
            succeeded,
            succeeded,
        )
        if succeeded:
            assert await hops.call(Client.invoke, "tp1/p1") == outcome["result"]
            continue
        with pytest.raises(InvocationFailed, match=f"returned status {status}") as raised:
            await hops.call(Client.invoke, "tp1/p1")
        assert (raised.value.status, raised.value.result) == (status, outcome["result"])
        assert callback["eventEntries"] == []


async def test_scheduler_gets_the_entries_of_a_string_body(make):
    hops, text = Hops(make), '{"eventEntries": [1]}'
    for fields in (
        {"body": text},
        {"body": "[1]"},
        {"body": base64.b64encode(text.encode()).decode(), "isBase64Encoded": True},
    ):
        outcome, callback = await hops.report(json.dumps({"statusCode": 200, **fields}))
        assert (callback["eventEntries"], outcome["result"]) == ([1], fields["body"])


async def test_unreadable_entries_of_a_string_body_are_a_failure(make):
    hops = Hops(make)
    for body, expected in ((json.dumps(nest(101)), False), ("[text", True), ("1" * 5000 + "ff", True)):
        _, callback = await hops.report(json.dumps({"statusCode": 200, "body": body}))
        assert (callback["succeeded"], callback["eventEntries"]) == (expected, [])


def test_deep_event_is_in_memory_only_once():
    body, peaks = json.dumps({"type": MINED, "data": [nest(70)] * 200}).encode(), []
    for parse_body in (json.loads, parse_structured):
        tracemalloc.start()
        parse_body(body)
        peaks.append(tracemalloc.get_traced_memory()[1])
        tracemalloc.stop()

    assert peaks[1] < 1.5 * peaks[0]
