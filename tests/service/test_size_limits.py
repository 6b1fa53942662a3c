"""Tests that each size is checked where an event enters, and that no later hop rejects an accepted event."""

import base64
import datetime
import json
import math
import re
from unittest.mock import AsyncMock

import pytest

from automation.consumer import messages
from automation.dead_letters import amqp_frames, model, views
from automation.errors import InvalidEvent
from automation.events import http_event, size_limits
from automation.events.model import FunctionId
from automation.events.size_limits import MAX_API_BYTES, MAX_DATA_BYTES, MAX_EVENT_BYTES
from automation.invocations.custom_events import returned_events
from automation.invocations.start_events import TraceContext, start_events
from automation.invocations.subscribers import Subscription
from kn_lambda.platform_code import ROOT
from runtimes.python.wrapper import events as wrapper_events
from service.consumer import __main__ as consumer
from service.consumer.settings import read
from service.events.sent_events import parse_sent_event
from tests.automation.tables import cases
from tests.service.clients import Client
from tests.service.messages import CALL, STRUCTURED, TRACE, TYPE_PREFIX, binary, event, raw, structured
from tests.service.rest_harness import client_of
from tests.service.test_consumer import REQUIRED_VARIABLES

MAIL, PAID = FunctionId("acme", "mail"), "order.paid"
CONTEXT = TraceContext(correlation_id="c" * 128, traceparent=TRACE, tracestate="a=" + "b" * 500)
NOW = datetime.datetime(2026, 1, 31, tzinfo=datetime.UTC)


def cyrillic(size=MAX_DATA_BYTES):
    return f'"{"я" * (size // 2 - 1)}"'.encode()


def with_raw_data(data, **attributes):
    """Return a structured event whose data has exactly this text."""
    head = json.dumps(event(PAID, None, **attributes), ensure_ascii=False).encode()
    return raw(STRUCTURED, head.removesuffix(b"}") + b',"data":' + data + b"}")


def parse(message, parser=parse_sent_event):
    return parser(message["headers"].items(), message["content"])


def start_event_of(sent):
    """Return an event's start event, as the consumer's ingress has accepted it."""
    (start,) = start_events(sent, [MAIL], CONTEXT)
    assert len(start.body) <= MAX_EVENT_BYTES
    return parse_sent_event({"content-type": start.content_type, **start.headers}.items(), start.body)


def deliver(message):
    """Return what the handler gets. An image of an earlier release has the lowest limit for the body."""
    amqp_frames.encode_publish(message, "events")
    headers = messages.request_headers(message)
    assert sum(len(name + value) + 4 for name, value in headers.items()) < size_limits.MAX_HEADER_BYTES
    assert (len(headers) < size_limits.MAX_HEADERS, len(message.body) <= MAX_DATA_BYTES) == (True, True)
    return wrapper_events.decode(headers, message.body, new_id=str)


def fail_and_replay(message):
    letter = http_event.parse_http_event(messages.request_headers(message).items(), message.body)
    failed = model.with_failure(letter, model.failure_attributes(422, "http://mail.test/", b"x" * 5000))
    stored = model.to_stored_message(failed, retries=5, most_replays=3, now=NOW)
    amqp_frames.encode_publish(stored, "dead-letters")
    assert len(stored.body) < len(message.body) + 2048
    return views.to_replay_message(stored, views.describe(stored, most_replays=3))


NUMBERS = b"[" + b"1e15," * 1_200_000 + b"1]"
EXTENSIONS = {f"n{number}": "я" * 160 for number in range(195)}


@cases(
    binary=(lambda: binary(PAID, body=cyrillic()), lambda: json.loads(cyrillic())),
    structured=(lambda: with_raw_data(cyrillic()), lambda: json.loads(cyrillic())),
    embedded=(
        lambda: binary(PAID, body=cyrillic(size_limits.MAX_EMBEDDED_DATA_BYTES), id='"1' * 21_000),
        lambda: json.loads(cyrillic(size_limits.MAX_EMBEDDED_DATA_BYTES)),
    ),
    numbers=(lambda: with_raw_data(NUMBERS), lambda: json.loads(NUMBERS)),
    text=(lambda: with_raw_data(cyrillic(), datacontenttype="text/plain"), lambda: json.loads(cyrillic())),
    base64=(
        lambda: structured(
            PAID, None, datacontenttype="image/png", data_base64=base64.b64encode(bytes(7_800_000)).decode()
        ),
        lambda: bytes(7_800_000),
    ),
    extensions=(lambda: with_raw_data(cyrillic(), **EXTENSIONS), lambda: json.loads(cyrillic())),
    subject=(lambda: with_raw_data(cyrillic(), subject='"' * 32_700), lambda: json.loads(cyrillic())),
)
def test_largest_accepted_event_is_delivered_dead_lettered_and_replayed(make_event, make_data):
    sent, data = parse(make_event()), make_data()
    message = messages.to_amqp_message(start_event_of(sent), NOW)

    for invocation in (deliver(message), deliver(fail_and_replay(message))):
        envelope = invocation.envelope
        assert (envelope.type, envelope.id, invocation.data == data) == (PAID, sent.attributes["id"], True)


def test_returned_event_does_not_grow():
    result = b'{"result":{"body":{"specversion":"1.0","type":"a","data":%s}}}' % cyrillic(8_000_000)
    response = parse(binary(f"{TYPE_PREFIX}response.success", body=result, holdsevents="true"))

    (message,) = returned_events(response, CONTEXT)

    assert len(message.body) < len(result) + 2048


def test_subscriber_of_a_large_rejection_gets_it_without_the_rejected_event():
    data = {"error": {"code": "X"}, "deadLetter": {"event": "x" * (MAX_DATA_BYTES * 4 // 3)}}
    response = parse(binary(f"{TYPE_PREFIX}response.error", data, deadletter="true"))

    assert json.loads(start_event_of(response).body) == {"error": {"code": "X"}}


@cases(
    (lambda: binary(PAID, body=bytes(MAX_EVENT_BYTES + 1)), "the event's data has 10551297 bytes"),
    (lambda: with_raw_data(cyrillic(), datacontenttype=STRUCTURED), "delivered as further events"),
    (lambda: structured(PAID, None, data_base64="!" * MAX_DATA_BYTES), "cannot deliver the event's data"),
)
def test_large_event_that_cannot_be_delivered_is_rejected_permanently(make_event, problem):
    with pytest.raises(InvalidEvent, match=problem):
        start_event_of(parse(make_event(), http_event.parse_http_event))


@cases(
    (lambda: binary(PAID, body=bytes(MAX_EVENT_BYTES)), 202),
    (lambda: binary(PAID, body=bytes(MAX_EVENT_BYTES + 1)), 413),
    (lambda: binary(CALL, body=bytes(MAX_API_BYTES + 1)), 202),
    (lambda: binary(f"{TYPE_PREFIX}invoke.async", body=bytes(MAX_EVENT_BYTES)), 202),
    (lambda: binary(f"{TYPE_PREFIX}command.function.deploy", body=bytes(MAX_API_BYTES + 1)), 413),
    (lambda: binary(PAID, note="x" * 65_000), 202),
    (lambda: binary(PAID, note="x" * 66_000), 400),
    (lambda: structured(PAID, note="x" * 66_000), 400),
    (lambda: structured(PAID, subject="я" * 11_000), 400),
    (lambda: structured(PAID, **{f"n{number}": 1 for number in range(200)}), 400),
)
async def test_ingress_checks_sizes(make_event, status, monkeypatch):
    monkeypatch.setattr(consumer.Ingress, "publish", AsyncMock())

    response = await Client(consumer.create_app(read(REQUIRED_VARIABLES))).post_event(make_event())

    assert response.status_code == status


@pytest.mark.parametrize("mode", [binary, structured])
@pytest.mark.parametrize("path", ["/events", "/publish/acme/mail"])
async def test_control_plane_checks_attributes(make, mode, path):
    world = make(holder="rights=deploy", max_body_bytes=MAX_API_BYTES)
    world.automation.subscribers.put(MAIL, Subscription(json.dumps([{"type": PAID}])))
    world.automation.lookups.is_pod_of = AsyncMock(return_value=True)

    responses = [await client_of(world).post_event(mode(PAID, note="x" * n), path) for n in (65_000, 65_500)]

    assert ([response.status_code for response in responses], len(world.starts.sent)) == ([202, 400], 1)
    assert "the attributes exceed 65536 bytes" in responses[1].text


@pytest.mark.parametrize("mode", [binary, structured])
async def test_only_the_brokers_copy_of_a_functions_event_may_exceed_the_api_limit(make, mode):
    broker, data = client_of(make(), {}), {"rows": "x" * 70_000}
    sent = [
        (CALL, "/"),
        (f"{TYPE_PREFIX}response.success", "/"),
        (f"{TYPE_PREFIX}command.function.deploy", "/"),
        (CALL, "/events"),
    ]

    responses = [await broker.post_event(mode(kind, data, subject="mail"), path) for kind, path in sent]

    assert [response.status_code for response in responses] == [200, 200, 413, 413]


@cases("python/wrapper/limits.py", "nodejs/wrapper/limits.js", "go/wrapper/limits.go")
def test_runtimes_have_the_platforms_limits(path):
    values = {}
    for name, expression in re.findall(r"(\w+) = ([\w *+]+)", (ROOT / "runtimes" / path).read_text()):
        terms = [[factor.strip() for factor in term.split("*")] for term in expression.split("+")]
        values[name] = sum(math.prod(values.get(factor) or int(factor) for factor in term) for term in terms)

    names = [re.sub("(?<=[a-z])(?=[A-Z])", "_", name).upper() for name in values]
    assert (len(names), [getattr(size_limits, name) for name in names]) == (4, [*values.values()])
