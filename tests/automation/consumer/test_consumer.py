"""Events without Triggers: into RabbitMQ, and out to their receivers. tests/rabbitmq has a real queue."""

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
from automation.dead_letters.letters import Message, parse_dead_letter
from automation.errors import DependencyUnavailable
from automation.events.http_binding import STRUCTURED
from automation.events.parser import parse
from components.function import FunctionArgs
from components.manifests.function import start_trigger
from tests.automation.tables import cases
from tests.automation.worlds import NOW
from tests.tinyserver import Answer, TinyServer

EVENT = {"ce-specversion": "1.0", "ce-id": "1", "ce-source": "shop", "ce-type": "order.paid"}
START = {"type": "network.notifi.lambda.parser.start", "source": "network.notifi.acme", "subject": "greeter"}
BUILD, OWN, FOREIGN = "network.notifi.lambda.build.start", "http://service/", "http://service/foreign-events"
PLACES = {"function_url": "http://{name}.{namespace}.test", "namespace": "ns"}
ROUTES = Routes(service_url=OWN, service_types=frozenset({BUILD, START["type"]}), **PLACES)


def message(said=None, headers=None, body=b"{}"):
    """Return a message with a content type as its property, and these headers."""
    usual = {"routing_key": "order.paid", "message_id": None, "timestamp": None}
    return Message(content_type=said, headers=EVENT | (headers or {}), body=body, **usual)


def urls(attributes, routes=ROUTES):
    return [destination.url for destination in routes.of(attributes)]


@cases(
    property=(message("text/csv"), "text/csv"),
    header=(message(None, {"Content-Type": "text/csv"}), "text/csv"),
    attribute=(message(None, {"cloudEvents:datacontenttype": "text/csv"}), "text/csv"),
    both=(message("text/plain", {"content-type": "a/json"}), "a/json"),
    more_than_a_header=(message("a/b\r\nx: y"), "a/b%0D%0Ax: y"),
    none=(message(), None),
)
def test_the_content_type_is_read_from_property_or_header(sent, content_type):
    assert request_headers(sent).get("content-type") == content_type
    assert request_headers(sent).get("ce-datacontenttype") is None


def test_attributes_are_read_from_a_structured_body_and_those_of_an_answer_are_decoded():
    for place in [(STRUCTURED, {}), (None, {"content-type": STRUCTURED})]:
        sent = message(*place, body=b'{"type": "t", "id": "2"}')
        assert (event_attributes(sent), request_headers(sent)["content-type"]) == (
            {"type": "t", "id": "2"},
            STRUCTURED,
        )
    for subject in ("caf%C3%A9", "café".encode().decode("latin-1")):
        assert reply_message(EVENT | {"ce-subject": subject}, b"", NOW).headers["ce-subject"] == "café"


async def test_an_event_is_published_with_its_type_as_key_or_is_to_be_sent_again():
    link = AsyncMock(**{"publish.side_effect": [None, OSError("reset")]})
    event = parse_dead_letter(EVENT.items(), b"{}")
    await Ingress(link, "events").publish(event)
    sent, *place = link.publish.await_args.args
    assert (sent.body, place, link.drop.await_count) == (b"{}", ["events", "order.paid"], 0)
    with pytest.raises(DependencyUnavailable, match="resend it"):
        await Ingress(link, "events").publish(event)
    assert link.drop.await_count == 1, "the next event gets a new connection"


@cases(
    (START | {"type": BUILD}, [OWN, FOREIGN]),
    (START | {"type": "order.paid"}, [FOREIGN]),
    (START | {"type": "parser.start"}, [FOREIGN]),
    (START | {"source": "acme"}, [OWN]),
    (START | {"source": "network.notifi."}, [OWN]),
    (START | {"subject": ""}, [OWN]),
    ({}, [OWN]),
)
def test_events_go_to_the_paths_of_the_service(event, places):
    assert (urls(event), urls({"type": "any"}, replace(ROUTES, service_types=frozenset()))) == (places, [OWN])


def test_a_call_goes_to_the_function_of_the_matching_trigger_whose_name_cannot_change_the_host():
    ids = {"function_name": "lambda-acme-greeter", "third_party_id": "acme", "parser_id": "greeter"}
    function = FunctionArgs(namespace="ns", image="i", broker="b", broker_url="http://b", **ids)
    trigger = start_trigger(function)["spec"]
    sent = {"id": "1", "source": "ci", "type": "io.knative.lambda.invoke.async", "subject": "acme/greeter"}
    call = start_event(parse(sent, {"payload": 1}, correlation_id="c", traceparent=None))
    event = event_attributes(
        consumer.to_amqp_message(parse_dead_letter([("content-type", call.content_type)], call.body), NOW)
    )
    assert event.items() >= trigger["filter"]["attributes"].items() == START.items()
    assert urls(event) == [OWN, f"http://{trigger['subscriber']['ref']['name']}.ns.test"]
    _, hostile = urls(START | {"subject": "evil.example/#"})
    assert re.fullmatch(r"http://lambda-acme-evil-example-\w+\.ns\.test", hostile)


@cases(
    ([503, 404, 202], "ce-a", 2, None),
    ([503] * 3, "ce-a", 2, "retry_exhausted"),
    ([422], "ce-a", 0, "rejected"),
    # HTTP cannot carry these. Without a letter ten of them would stop the queue.
    *[([], name, 0, "rejected") for name in ("ce-größe", "cloudEvents:shop:order", "ce-a\nb")],
)
async def test_an_event_is_delivered_again_or_is_a_letter(statuses, header, retries, reason, monkeypatch):
    letters, counts, acknowledged = AsyncMock(), Mock(), asyncio.Event()
    event = Mock(**vars(message("a/json", {header: "4"})), ack=AsyncMock(side_effect=acknowledged.set))
    # It is connection, channel and queue.
    rabbit = AsyncMock(close_callbacks=set(), on_consumer_cancel_callbacks=set())
    for step in (rabbit.__aenter__, rabbit.get_underlay_channel, rabbit.get_queue, rabbit):
        step.return_value = rabbit
    rabbit.consume.side_effect = lambda take: asyncio.create_task(take(event))
    monkeypatch.setattr(consumer, "connect", rabbit)
    monkeypatch.setattr(consumer, "open_channel", rabbit)
    with TinyServer() as receiver:
        receiver.answers = [Answer(status) for status in statuses]
        routes = Routes(service_url=receiver.url)
        config = DispatcherConfig(queue="events", routes=routes, retries=2, first_wait_seconds=0.001)
        taking = Dispatcher(None, letters, config, counts)
        running = asyncio.create_task(taking.run(grace_seconds=5))
        await asyncio.wait_for(acknowledged.wait(), 20)
        taking.stop()
        await running
    (counted,) = counts.count_delivery.call_args_list
    assert counted.args[:2] == (consumer.SERVICE, consumer.DEAD_LETTERED if reason else consumer.DELIVERED)
    assert (counts.count_retry.call_count, letters.put.await_count) == (retries, bool(reason))
    for kept in (call.args[0].headers for call in letters.put.await_args_list):
        assert kept["x-death-reason"] == reason
        assert not statuses or kept["ce-knativeerrorcode"] == str(statuses[-1])
