"""Where events go without Triggers: the same as with those that the platform declares."""

import dataclasses
import datetime

import pytest

from automation.calls.messages import start
from automation.consumer import Routes, attributes, published, reply
from automation.dead_letters.letters import receive
from automation.events.parser import parse
from components.function import FunctionArgs
from components.manifests.function import start_trigger

ROUTES = Routes(
    service_url="http://service/",
    service_types=frozenset({"network.notifi.lambda.build.start", "network.notifi.lambda.parser.start"}),
    function_url="http://{name}.{namespace}.svc.cluster.local",
    namespace="knative-lambda-dev",
)
START = {
    "type": "network.notifi.lambda.parser.start",
    "source": "network.notifi.acme",
    "subject": "greeter",
    "id": "1",
}


def urls(attributes, routes=ROUTES):
    return [destination.url for destination in routes.of(attributes)]


FOREIGN = "http://service/foreign-events"
"""Where the service looks for functions that take an event."""


def test_events_that_the_service_carries_out_go_to_its_two_paths():
    assert urls({**START, "type": "network.notifi.lambda.build.start"}) == ["http://service/", FOREIGN]


def test_parser_start_goes_to_the_service_and_the_function_of_the_matching_trigger():
    args = FunctionArgs(
        function_name="lambda-acme-greeter",
        namespace="knative-lambda-dev",
        third_party_id="acme",
        parser_id="greeter",
        image="i",
        broker="b",
        broker_url="http://b",
    )
    wanted = start_trigger(args)["spec"]

    assert {name: START[name] for name in wanted["filter"]["attributes"]} == wanted["filter"]["attributes"]
    name = wanted["subscriber"]["ref"]["name"]
    assert urls(START) == ["http://service/", f"http://{name}.knative-lambda-dev.svc.cluster.local"]


@pytest.mark.parametrize(
    "changed",
    [{"source": "acme"}, {"source": "network.notifi."}, {"subject": ""}, {"type": "parser.start"}],
)
def test_parser_start_without_a_function_goes_to_the_service_only(changed):
    assert urls({**START, **changed}) in ([FOREIGN], ["http://service/"])


def test_events_of_other_types_go_to_the_subscriptions_of_functions():
    assert urls({**START, "type": "order.paid"}) == [FOREIGN]


def test_messages_without_an_event_go_to_the_service():
    assert urls({}) == ["http://service/"]


def test_a_function_name_cannot_change_the_host():
    (_, url) = urls({**START, "subject": "evil.example/#"})
    assert url.startswith("http://lambda-acme-evil-example-")
    assert url.endswith(".knative-lambda-dev.svc.cluster.local")


def test_events_without_a_table_of_types_go_to_the_service():
    assert urls({"type": "any"}, dataclasses.replace(ROUTES, service_types=frozenset())) == [
        "http://service/"
    ]


def test_a_call_published_by_the_service_goes_to_its_function():
    sent = {"id": "1", "source": "ci", "type": "io.knative.lambda.invoke.async", "subject": "acme/greeter"}
    event = start(parse(sent, {"payload": 1}, correlation_id="c", traceparent=None))
    letter = receive([("content-type", event.content_type)], event.body)

    message = published(letter, datetime.datetime.now(datetime.UTC))

    assert urls(attributes(message)) == urls(START)


@pytest.mark.parametrize("subject", ["caf%C3%A9", "café".encode().decode("latin-1")])
def test_attributes_of_an_answer_are_published_decoded(subject):
    headers = {"ce-specversion": "1.0", "ce-type": "t", "ce-subject": subject}

    message = reply(headers, b"", datetime.datetime.now(datetime.UTC))

    assert message.headers["ce-subject"] == "café"
