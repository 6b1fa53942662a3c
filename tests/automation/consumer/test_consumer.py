"""Publishing to RabbitMQ and dispatching without Triggers. tests/rabbitmq uses a real queue."""

import asyncio
import re
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from automation.consumer.config import DispatcherConfig
from automation.consumer.delivery import Deliveries
from automation.consumer.ingress import Ingress
from automation.consumer.intake import Intake
from automation.consumer.messages import (
    event_attributes,
    reply_message,
    request_headers,
    to_amqp_message,
    to_binary_mode,
)
from automation.consumer.received import MessageTasks, Received
from automation.consumer.replica import Replica
from automation.consumer.routes import Routes
from automation.dead_letters.amqp_connection import QueueFull
from automation.errors import DependencyUnavailable
from automation.events.amqp_message import AmqpMessage
from automation.events.http_binding import STRUCTURED
from automation.events.http_event import parse_http_event
from automation.events.parser import parse
from automation.invocations.messages import start_event
from components.function import FunctionArgs
from components.manifests.function import start_trigger
from tests.automation.factories import NOW
from tests.automation.tables import cases

EVENT = {"ce-specversion": "1.0", "ce-id": "1", "ce-source": "shop", "ce-type": "order.paid"}
START = {"type": "network.notifi.lambda.parser.start", "source": "network.notifi.acme", "subject": "greeter"}
BUILD, SERVICE_URL, CUSTOM_EVENTS_URL = (
    "network.notifi.lambda.build.start",
    "http://service/",
    "http://service/foreign-events",
)
LOCATIONS = {"function_url": "http://{name}.{namespace}.test", "namespace": "ns"}
ROUTES = Routes(service_url=SERVICE_URL, service_types=frozenset({BUILD, START["type"]}), **LOCATIONS)


def message(content_type=None, headers=None, body=b"{}"):
    """Return a message with a content type as its property, and these headers."""
    defaults = {"routing_key": "order.paid", "message_id": None, "timestamp": None}
    return AmqpMessage(content_type=content_type, headers=EVENT | (headers or {}), body=body, **defaults)


def create_replica(routes, publisher):
    replica = Replica(Mock(), DispatcherConfig(queue="events", routes=routes), Mock())
    replica.publisher = publisher
    return replica


async def process(event, routes, publisher):
    """Process one message of the events queue until it is acknowledged."""
    replica, tasks = create_replica(routes, publisher), MessageTasks()
    deliveries, connection = Deliveries(replica), Mock(closed=asyncio.Future())
    Intake(replica, deliveries, tasks).start(Received(connection, "events", 7, event))
    await asyncio.wait(tasks.running)
    deliveries.close()
    connection.acknowledge.assert_called_once_with(7)


def urls(attributes, routes=ROUTES):
    return [destination.url for destination in routes.destinations(attributes)]


@cases(
    property=(message("text/csv"), "text/csv"),
    header=(message(None, {"Content-Type": "text/csv"}), "text/csv"),
    attribute=(message(None, {"cloudEvents:datacontenttype": "text/csv"}), "text/csv"),
    both=(message("text/plain", {"content-type": "a/json"}), "a/json"),
    more_than_a_header=(message("a/b\r\nx: y"), "a/b%0D%0Ax: y"),
    none=(message(), None),
)
def test_reads_content_type_from_property_or_header(sent, content_type):
    assert request_headers(sent).get("content-type") == content_type
    assert request_headers(sent).get("ce-datacontenttype") is None


def test_reads_structured_and_encoded_attributes():
    for content_type_source in [(STRUCTURED, {}), (None, {"content-type": STRUCTURED})]:
        sent = message(*content_type_source, body=b'{"type": "t", "id": "2"}')
        assert (event_attributes(sent), request_headers(sent)["content-type"]) == (
            {"type": "t", "id": "2"},
            STRUCTURED,
        )
    for subject in ("caf%C3%A9", "café".encode().decode("latin-1")):
        assert reply_message(EVENT | {"ce-subject": subject}, b"", NOW).headers["ce-subject"] == "café"


async def test_publishes_by_type_or_asks_for_resend():
    publisher = AsyncMock(**{"publish.side_effect": [None, OSError("reset"), QueueFull()]})
    event, replica = parse_http_event(EVENT.items(), b"{}"), create_replica(ROUTES, publisher)
    ingress = Ingress(replica, Deliveries(replica), "events")
    await ingress.publish(event, {})
    sent, exchange = publisher.publish.await_args.args
    assert (sent.body, exchange, sent.routing_key) == (b"{}", "events", "order.paid")
    for _ in range(2):
        with pytest.raises(DependencyUnavailable, match="resend it"):
            await ingress.publish(event, {})


def test_reply_with_long_type_and_content_type_fits_amqp():
    long_type = "text/" + "x" * 300
    reply = reply_message(EVENT | {"ce-type": "é" * 200, "content-type": long_type}, b"", NOW)

    assert (reply.routing_key, reply.content_type) == ("é" * 127, None)
    assert request_headers(reply)["content-type"] == long_type


def structured_message(body):
    return AmqpMessage(
        routing_key="t", message_id=None, content_type=STRUCTURED, headers={}, body=body, timestamp=NOW
    )


def test_binary_mode_moves_attributes_to_headers():
    message = to_binary_mode(structured_message(b'{"type": "t", "subject": "a b", "data": {"n": 1.10}}'))

    assert request_headers(message) == {
        "content-type": "application/json",
        "ce-type": "t",
        "ce-subject": "a%20b",
    }
    assert message.body == b'{"n": 1.10}'
    assert to_binary_mode(message) == message


@cases(
    b"{", b"[]", b'{"type": "t", "data_base64": "AA=="}', b'{"datacontenttype": "text/plain", "data": "a"}'
)
def test_binary_mode_keeps_messages_without_json_data(body):
    assert to_binary_mode(structured_message(body)) == structured_message(body)


def test_webhook_path_stays_out_of_dead_letters():
    routes = replace(ROUTES, webhooks=(("order.paid", "http://flux/hook/secret"),))

    _, webhook = routes.destinations({"type": "order.paid"})

    assert (webhook.url, webhook.public_url) == ("http://flux/hook/secret", "http://flux/")
    assert urls({"type": "order.sent"}, routes) == [CUSTOM_EVENTS_URL]


def test_function_names_cannot_leave_the_settings_path():
    _, function = ROUTES.destinations(START | {"subject": "../x?y"})

    assert function.settings_url == "http://service/delivery/acme/..%2Fx%3Fy"


@cases(
    (START | {"type": BUILD}, [SERVICE_URL, CUSTOM_EVENTS_URL]),
    (START | {"type": "order.paid"}, [CUSTOM_EVENTS_URL]),
    (START | {"type": "parser.start"}, [CUSTOM_EVENTS_URL]),
    (START | {"source": "acme"}, [SERVICE_URL]),
    (START | {"source": "network.notifi."}, [SERVICE_URL]),
    (START | {"subject": ""}, [SERVICE_URL]),
    ({}, [SERVICE_URL]),
)
def test_routes_events_to_control_plane_paths(event, places):
    assert (urls(event), urls({"type": "any"}, replace(ROUTES, service_types=frozenset()))) == (
        places,
        [SERVICE_URL],
    )


def test_routes_invocation_to_sanitized_function_host():
    ids = {"function_name": "lambda-acme-greeter", "third_party_id": "acme", "parser_id": "greeter"}
    function = FunctionArgs(namespace="ns", image="i", broker="b", broker_url="http://b", **ids)
    trigger = start_trigger(function)["spec"]
    sent = {"id": "1", "source": "ci", "type": "io.knative.lambda.invoke.async", "subject": "acme/greeter"}
    call = start_event(parse(sent, {"payload": 1}, correlation_id="c", traceparent=None))
    event = event_attributes(
        to_amqp_message(parse_http_event([("content-type", call.content_type)], call.body), NOW)
    )
    assert event.items() >= trigger["filter"]["attributes"].items() == START.items()
    assert urls(event) == [SERVICE_URL, f"http://{trigger['subscriber']['ref']['name']}.ns.test"]
    _, hostile = urls(START | {"subject": "evil.example/#"})
    assert re.fullmatch(r"http://lambda-acme-evil-example-\w+\.ns\.test", hostile)
