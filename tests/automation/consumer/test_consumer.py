"""Publishing to RabbitMQ and dispatching without Triggers. tests/rabbitmq uses a real queue."""

import asyncio
import re
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from automation import consumer
from automation.calls.messages import start_event
from automation.consumer import (
    Dispatcher,
    DispatcherConfig,
    Ingress,
    Routes,
    event_attributes,
    reply_message,
    request_headers,
)
from automation.dead_letters.model import Message, parse_dead_letter
from automation.errors import DependencyUnavailable
from automation.events.http_binding import STRUCTURED
from automation.events.parser import parse
from components.function import FunctionArgs
from components.manifests.function import start_trigger
from tests.automation.factories import NOW
from tests.automation.tables import cases
from tests.tinyserver import Response, TinyServer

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
    return Message(content_type=content_type, headers=EVENT | (headers or {}), body=body, **defaults)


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
    link = AsyncMock(**{"publish.side_effect": [None, OSError("reset")]})
    event = parse_dead_letter(EVENT.items(), b"{}")
    await Ingress(link, "events").publish(event)
    sent, *route = link.publish.await_args.args
    assert (sent.body, route, link.disconnect.await_count) == (b"{}", ["events", "order.paid"], 0)
    with pytest.raises(DependencyUnavailable, match="resend it"):
        await Ingress(link, "events").publish(event)
    assert link.disconnect.await_count == 1, "the next event gets a new connection"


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
        consumer.to_amqp_message(parse_dead_letter([("content-type", call.content_type)], call.body), NOW)
    )
    assert event.items() >= trigger["filter"]["attributes"].items() == START.items()
    assert urls(event) == [SERVICE_URL, f"http://{trigger['subscriber']['ref']['name']}.ns.test"]
    _, hostile = urls(START | {"subject": "evil.example/#"})
    assert re.fullmatch(r"http://lambda-acme-evil-example-\w+\.ns\.test", hostile)


@cases(
    ([503, 404, 202], "ce-a", 2, None),
    ([503] * 3, "ce-a", 2, "retry_exhausted"),
    ([422], "ce-a", 0, "rejected"),
    # HTTP cannot carry these headers. Unless they are dead-lettered, ten such events would block the queue.
    *[([], name, 0, "rejected") for name in ("ce-größe", "cloudEvents:shop:order", "ce-a\nb")],
)
async def test_failed_delivery_is_retried_or_dead_lettered(statuses, header, retries, reason, monkeypatch):
    dead_letters, counts, acknowledged = AsyncMock(), Mock(), asyncio.Event()
    event = Mock(**vars(message("a/json", {header: "4"})), ack=AsyncMock(side_effect=acknowledged.set))
    # It is connection, channel and queue.
    rabbit = AsyncMock(close_callbacks=set(), on_consumer_cancel_callbacks=set())
    for step in (rabbit.__aenter__, rabbit.get_underlay_channel, rabbit.get_queue, rabbit):
        step.return_value = rabbit
    rabbit.consume.side_effect = lambda take: asyncio.create_task(take(event))
    monkeypatch.setattr(consumer, "connect", rabbit)
    monkeypatch.setattr(consumer, "open_channel", rabbit)
    with TinyServer() as receiver:
        receiver.answers = [Response(status) for status in statuses]
        routes = Routes(service_url=receiver.url)
        config = DispatcherConfig(queue="events", routes=routes, retries=2, first_wait_seconds=0.001)
        dispatcher = Dispatcher(None, dead_letters, config, counts)
        running = asyncio.create_task(dispatcher.run(grace_seconds=5))
        await asyncio.wait_for(acknowledged.wait(), 20)
        dispatcher.stop()
        await running
    (counted,) = counts.count_delivery.call_args_list
    assert counted.args[:2] == (consumer.SERVICE, consumer.DEAD_LETTERED if reason else consumer.DELIVERED)
    assert (counts.count_retry.call_count, dead_letters.put.await_count) == (retries, bool(reason))
    for headers in (call.args[0].headers for call in dead_letters.put.await_args_list):
        assert headers["x-death-reason"] == reason
        assert not statuses or headers["ce-knativeerrorcode"] == str(statuses[-1])
