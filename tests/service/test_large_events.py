"""How the event API passes on large custom events, and which of them it stores."""

import json
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from automation.consumer import messages
from automation.dead_letters import views
from automation.dead_letters.filters import Query
from automation.errors import DependencyUnavailable
from automation.events import stored_data
from automation.events.event_content import Content
from automation.events.http_binding import STRUCTURED
from automation.events.model import FunctionId
from automation.events.size_limits import MAX_API_BYTES, MAX_DATA_BYTES
from automation.events.stored_data import Reference
from automation.invocations.routing_decisions import MEDIA_TYPE, FanOut
from automation.invocations.start_events import TraceContext, start_attributes
from automation.invocations.subscribers import Subscription
from components.settings.delivery import DeliverySettings
from components.settings.functions import FunctionSettings
from kn_common.system import REAL
from service.dead_letters.rest import replay_permission
from service.events.sent_events import parse_sent_event
from service.http import event_data, strict_json
from tests.automation.tables import cases
from tests.service.clients import Client
from tests.service.messages import CALL, binary, raw
from tests.service.rest_harness import client_of
from tests.support.blocks import encode_block, generate_block
from tests.support.tinyserver import Response

BLOCK = encode_block(generate_block(17, 100_000, amounts="integers")).replace(b'"0x0"', b" 1.0 ")
PARSER = FunctionId("acme", "parser")
OUTAGE = DependencyUnavailable("the bucket is down")
HEAD = b'{"specversion":"1.0","id":"17","source":"chain","type":"block"'


@pytest.fixture
def world(make, other_program):
    settings = {
        "functions": FunctionSettings(shared_sources=("chain",)),
        "function_url": f"{other_program.url}/{{name}}",
        "triggers": False,
        "delivery": DeliverySettings(eventing_stored_data=True),
    }
    parts = {"broker": AsyncMock(close=lambda: None), "fan_out": AsyncMock()}
    world = make(holder="rights=deploy", max_body_bytes=MAX_API_BYTES, settings=settings, parts=parts)
    world.automation.subscribers.put(PARSER, Subscription('[{"type": "block"}]'))
    return world


def block_event(body=BLOCK, content_type="application/json", **attributes):
    message = binary("block", body=body, **({"source": "chain"} | attributes))
    return message | {"headers": message["headers"] | {"content-type": content_type}}


async def publish(world, message):
    """Returns the consumer's request: a FanOut, or the event with its data."""
    response = await client_of(world).post_event(message, "/events")
    assert response.status_code == 202, response.text
    (call,) = (*world.parts.broker.send_async.call_args_list, *world.parts.fan_out.send_async.call_args_list)
    return FanOut.decode(call.args[0].body) if world.parts.fan_out.send_async.called else call.args[0]


@cases(binary=(block_event(),), structured=(raw(STRUCTURED, b'%b,"data":%b}' % (HEAD, BLOCK)),))
async def test_shared_block_is_stored_with_its_text(message, world):
    request = await publish(world, message)

    response = await Client(world.app).get(f"/event-data/{Reference.decode(request.content.data).key}")

    assert (request.audience.functions, response.content) == ((PARSER,), BLOCK)


@cases(
    own=({"thirdpartyid": "acme"},),
    own_source=({"source": "network.notifi.acme"},),
    possible_loop=({"lambdachain": "0123abcd.0123abcd"},),
    no_subscribers=({"source": "other", "allownosubscribers": "true"},),
)
async def test_other_blocks_travel_with_their_data(attributes, world):
    message = await publish(world, block_event(**attributes))

    assert (message.body, message.headers["ce-type"]) == (BLOCK, "block")
    assert list(world.parts.objects.keys(stored_data.FOLDER)) == []


@cases("application/x-protobuf", "text/plain")
async def test_binary_and_text_events_can_have_the_stated_size(content_type, world):
    body = b"\x01\n" * (MAX_DATA_BYTES // 2)

    message = await publish(world, block_event(body, content_type, thirdpartyid="acme"))

    assert (message.content_type, message.body == body) == (content_type, True)


@cases(
    truncated=(block_event(BLOCK[:-1]), "malformed JSON"),
    structured=(raw(STRUCTURED, b'%b,"data":%b}' % (HEAD, BLOCK.replace(b"false", b"NaN"))), "NaN"),
    reference=(block_event(b"{}", stored_data.CONTENT_TYPE), "is not allowed"),
)
async def test_invalid_block_is_rejected(message, problem, world):
    response = await client_of(world).post_event(message, "/events")

    assert (response.status_code, problem in response.text) == (400, True)
    assert list(world.parts.objects.keys(stored_data.FOLDER)) == []


async def test_filter_on_the_content_type_does_not_depend_on_the_size(world):
    on = [{"type": "block", "datacontenttype": "application/json"}]
    world.automation.subscribers.put(PARSER, Subscription(json.dumps(on)))
    question = block_event(b"", datacontenttype="application/json")
    question["headers"]["accept"] = MEDIA_TYPE

    response = await Client(world.app).post_event(question, "/foreign-events")

    assert response.json()["functions"] == [["acme", "parser"]]


async def test_trigger_delivers_a_reference_from_before_a_switch_with_its_data(world, other_program):
    reference = Reference.decode((await publish(world, block_event())).content.data)
    other_program.handler = lambda request: Response(200, headers={"connection": "close"})

    async def deliver(reference):
        message = binary(CALL, body=reference.encode(), source="network.notifi.acme", subject="parser")
        message["headers"]["content-type"] = stored_data.CONTENT_TYPE
        return await Client(world.app).post_event(message, f"/delivery/{PARSER}")

    delivered, expired = (
        await deliver(reference),
        await deliver(reference._replace(key="1" * 10 + "-" + "0" * 32)),
    )

    (request,) = other_program.requests
    assert (delivered.status_code, request.body) == (200, json.loads(BLOCK))
    assert (expired.status_code, stored_data.EXPIRED in expired.text) == (410, True)


@cases(("block", False), (CALL, True))
def test_ingress_queues_a_large_custom_event_in_binary_mode(event_type, is_structured):
    block = encode_block(generate_block(17, 300_000))
    body = b'%b,"urgent":true,"data":%b}' % (HEAD.replace(b"block", event_type.encode()), block)

    event = parse_sent_event([("content-type", STRUCTURED)], body)

    assert (event.structured, event.body) == (is_structured, body if is_structured else block)
    assert event.attributes == json.loads(HEAD + b"}") | {"type": event_type, "urgent": "true"}


@cases(
    last=(b'%b,"data":%b}' % (HEAD, BLOCK),),
    first=(b'{ "data" :\n%b\n,%b}' % (BLOCK, HEAD[1:]),),
    byte_order_mark=(b'\xef\xbb\xbf%b,"data":%b,"note":"\xc3\xa9"}' % (HEAD, BLOCK),),
    named_in_a_value=(b'%b,"note":"\\"data\\":1","data":%b}' % (HEAD, BLOCK),),
)
def test_data_of_a_structured_event_is_read_once(body, monkeypatch):
    sizes, loads = [], strict_json.loads
    monkeypatch.setattr(strict_json, "loads", lambda text: sizes.append(len(text)) or loads(text))
    monkeypatch.setattr(event_data, "read_members", None)

    event = event_data.parse_structured(body)

    assert (event["data"], event["id"], max(sizes) < 200) == (BLOCK, "17", True)


@cases(
    nested=(b'%b,"x":{"data":%b},"data":1}' % (HEAD, BLOCK), b"1"),
    in_a_name=(b'%b,"d\\u0061ta":1,"x\\"data":%b}' % (HEAD, BLOCK), b"1"),
    null=(b'%b,"data":null,"x":"%b"}' % (HEAD, b"x" * 10_000), None),
)
def test_only_the_events_own_data_counts(body, data):
    assert event_data.parse_structured(body)["data"] == data


@cases(
    repeated=(b'%b,"data":%b,"data":1}' % (HEAD, BLOCK),), no_comma=(b'%b,"data":%b "x":1}' % (HEAD, BLOCK),)
)
def test_rest_of_a_structured_event_stays_strict(body):
    with pytest.raises(strict_json.InvalidJson):
        event_data.parse_structured(body)


@pytest.mark.parametrize("state", ["stored", "expired", "unavailable"])
async def test_dead_letter_shows_its_data_or_why_not(state, make, other_program, terminal, monkeypatch):
    world = make(console=True, holder="rights=deploy", dead_letters_url=other_program.url)
    reference = Reference("1" * 10 + "-" + "0" * 32, len(BLOCK), "application/json")
    if state == "stored":
        world.parts.objects.put(stored_data.FOLDER + reference.key, BLOCK, "application/octet-stream")
    if state == "unavailable":
        monkeypatch.setattr(world.automation.stored_events, "read", AsyncMock(side_effect=OUTAGE))
    attributes = json.loads(HEAD + b"}") | {"knativeerrorcode": "422"}
    trace = TraceContext(correlation_id="c", traceparent=None, tracestate="")
    content = Content(stored_data.CONTENT_TYPE, reference.encode())
    message = messages.start_message(start_attributes(PARSER, attributes, trace), content, now := REAL.now())
    letter = views.detail(message, info := views.describe(message, most_replays=3), now)
    listed = {"letters": [info.document(now)], "count": 1, "total": 1, "next": None, "complete": True}
    other_program.handler = lambda request: Response(200, letter if info.id in request.path else listed)

    page = (await client_of(world).get(f"/console/dead-letters/{letter['id']}")).text
    _, *output = await (await terminal(world))("dlq", "show", letter["id"])

    shown = {"stored": json.loads(BLOCK)["hash"], "expired": "has expired", "unavailable": "cannot be read"}
    for text in (page, "".join(output)):
        assert (shown[state] in text, reference.key in text) == (True, False)
    assert letter["size_bytes"] == len(BLOCK)
    assert not Query(text=reference.key, count=1).selects(message, info, now)


@cases((CALL, "operate"), ("block", "deploy"))
def test_replay_of_a_reference_needs_the_permission_of_an_invocation(event_type, permission):
    message = messages.start_message({}, Content(stored_data.CONTENT_TYPE, b"{}"), REAL.now())
    assert replay_permission(replace(message, routing_key=event_type)) == permission
