"""The event reference lists the real event types and errors, and its examples are valid."""

import itertools
import json
import shlex

import jsonschema
import pytest

from automation import errors, schemas
from automation.events.model import CustomEvent, Reply
from automation.events.parser import (
    ACCEPTED_TYPES,
    UNACCEPTED_TYPES,
    is_custom_type,
    parse,
    parse_custom_event,
)
from automation.events.types import TYPES
from automation.functions import state_machine
from automation.settings import AutomationSettings
from components.function import FunctionArgs
from components.manifests.function import start_trigger
from components.naming import function_name
from emulator.addresses import Addresses
from emulator.ports import FIXED_PORTS
from service import errors as http_errors
from service import strict_json
from service.cloudevents import decode
from service.errors import error_response
from service.request_context import create_request_context
from tests.docs.pages import blocks, first_cells, named, read_page, rows, section

EVENTS = read_page("reference/event-api.md") + read_page("reference/event-types.md")
JSON_EXAMPLES = blocks(EVENTS, "json")
EVENT_EXAMPLES = [text for text in JSON_EXAMPLES if "specversion" in text]


class Curl:
    """A curl command of a document, taken apart as a shell would."""

    def __init__(self, command):
        words = shlex.split(command)
        self.url = next(word for word in words if word.startswith("$"))
        pairs = list(itertools.pairwise(words))
        self.headers = [tuple(value.split(": ", 1)) for option, value in pairs if option == "-H"]
        self.body = next(value for option, value in pairs if option == "-d")

    def message(self):
        """Return headers, names in lower case, and body, as a server gets them."""
        return [(name.lower(), value) for name, value in self.headers], self.body.encode()


def curls():
    """Return every curl command of the event reference."""
    commands = [block for block in blocks(EVENTS, "sh") if block.startswith("curl ")]
    return [Curl(command) for command in commands]


def accepted(headers, body):
    """Take a message as the service does; raises InvalidEvent."""
    received = decode(headers, body)
    trail = create_request_context(dict(headers))
    read = parse_custom_event if is_custom_type(received.attributes["type"]) else parse
    return read(
        received.attributes, received.data, correlation_id=trail.correlation_id, traceparent=trail.traceparent
    )


TAKEN = section(EVENTS, "## Events that the platform accepts").partition("\n### ")[0]
SENT = section(EVENTS, "## Events that the platform emits").partition("\n### ")[0]


def test_the_table_of_taken_types_names_exactly_those_that_are_taken():
    assert first_cells(TAKEN) == set(ACCEPTED_TYPES)


def test_types_that_are_refused_are_sent_by_the_platform_or_said_not_to_be():
    neither = first_cells(section(EVENTS, "## Reserved event types"))

    assert first_cells(SENT) & neither == set()
    assert (first_cells(SENT) | neither) - set(ACCEPTED_TYPES) == UNACCEPTED_TYPES


def test_the_page_says_which_types_the_broker_does_not_bring_to_the_service():
    from components.settings import EVENT_TYPES

    (paragraph,) = [text for text in TAKEN.split("\n\n") if text.startswith("The Broker delivers")]

    assert named(paragraph) == set(ACCEPTED_TYPES) - set(EVENT_TYPES)


DATA_EXAMPLES = [
    (event_type, json.loads(row[2].strip("`")))
    for row in rows(TAKEN)
    if row[2].startswith("`{")
    for event_type in sorted(named(row[0]))
]


@pytest.mark.parametrize(("event_type", "data"), DATA_EXAMPLES, ids=[name for name, _ in DATA_EXAMPLES])
def test_every_example_of_data_is_taken_and_as_its_schema_says(event_type, data):
    event = {"specversion": "1.0", "id": "1", "source": "s", "subject": "demo/hello", "type": event_type}
    body = json.dumps({**event, "data": data}).encode()

    assert accepted([("content-type", "application/cloudevents+json")], body).function.parser_id == "hello"
    jsonschema.Draft202012Validator(schemas.document(event_type, TYPES[event_type].versions[0])).validate(
        data
    )


def test_examples_exist_for_both_modes():
    types = {dict(curl.message()[0])["content-type"] for curl in curls()}

    assert types == {"application/json", "application/cloudevents+json"}


@pytest.mark.parametrize("curl", [curl for curl in curls() if curl.url != "$FUNCTION"])
def test_every_curl_example_is_an_event_that_the_service_takes(curl):
    assert curl.url in ("$SERVICE", "$BROKER")
    event = accepted(*curl.message())
    assert event.meta.type in ACCEPTED_TYPES or isinstance(event, CustomEvent)


@pytest.mark.parametrize("curl", [curl for curl in curls() if curl.url == "$FUNCTION"])
def test_every_curl_example_of_a_function_is_a_call_that_its_wrapper_takes(curl):
    from runtimes.python.wrapper.events import decode as decode_call

    headers, body = curl.message()

    assert decode_call(dict(headers), body, new_id=lambda: "new").data == json.loads(curl.body)


@pytest.mark.parametrize("text", EVENT_EXAMPLES)
def test_every_event_example_is_taken(text):
    event = accepted([("content-type", "application/cloudevents+json")], text.encode())

    assert event.meta.type == json.loads(text)["type"]


@pytest.mark.parametrize("text", JSON_EXAMPLES)
def test_every_json_example_is_strict_json(text):
    assert isinstance(strict_json.loads(text), dict)


def test_the_reply_example_has_the_fields_of_a_started_build():
    reply = next(json.loads(text) for text in JSON_EXAMPLES if '"started"' in text)
    common = {"status", "message", "timestamp", "event_id", "correlation_id", "trace_id"}
    fields = {"job_name", "build_id", "image_uri", "content_hash", "service_name"}

    assert reply.keys() == common | fields
    assert isinstance(answer_to_a_build().fields, dict)
    assert fields == answer_to_a_build().fields.keys()


def answer_to_a_build() -> Reply:
    """Return automation's reply to a build that it started."""
    import datetime

    from automation.events.model import FunctionId
    from automation.functions import replies
    from automation.functions.state import Build

    now = datetime.datetime(2026, 1, 31, tzinfo=datetime.UTC)
    build = Build(
        build_id="b", job_name="j", content_hash="c", context_key="k", image="i", handler="h",
        correlation_id="c", requested_at=now, lost_at=now,
    )  # fmt: skip
    return replies.started(FunctionId("demo", "hello"), build)


def test_the_error_example_is_what_the_service_answers():
    example = next(json.loads(text) for text in JSON_EXAMPLES if "error_type" in text)
    answered = json.loads(error_response(errors.Saturated("text"), create_request_context({})).body)

    assert list(example) == list(answered)
    assert (example["error_type"], example["retry_after"]) == (
        answered["error_type"],
        answered["retry_after"],
    )


def all_errors(base=errors.PlatformError):
    """Return every error that a sender can get."""
    assert http_errors.NotFound in errors.PlatformError.__subclasses__()
    assert state_machine.InvalidTransition in errors.PlatformError.__subclasses__()
    own = [kind for kind in base.__subclasses__() if kind.__module__.startswith(("automation", "service"))]
    return [*own, *(deeper for kind in own for deeper in all_errors(kind))]


def error_row(kind):
    """Return the first three cells of an error's row."""
    wait = "null" if kind.retry_after is None else f"{kind.retry_after:g}"
    return (str(kind.status), f"`{kind.error_type}`", wait)


def test_the_table_of_errors_has_all_of_them_and_no_others():
    table = {tuple(row[:3]) for row in rows(section(EVENTS, "## Errors")) if row[0].isdecimal()}

    assert table == {error_row(kind) for kind in all_errors()}


def test_the_example_of_a_parser_start_fits_the_trigger_of_its_function():
    settings = AutomationSettings(
        environment="local", backend_url="file:///s", registry="r", monitor_image="m"
    )
    args = FunctionArgs(
        function_name=function_name("demo", "hello"), namespace=settings.namespace, third_party_id="demo",
        parser_id="hello", image="i", broker=settings.broker_name, broker_url=settings.delivery.broker_uri,
    )  # fmt: skip
    (example,) = [curl for curl in curls() if "parser.start" in dict(curl.headers).get("Ce-Type", "")]
    wanted = start_trigger(args)["spec"]["filter"]["attributes"]

    assert example.url == "$BROKER"
    assert {(f"Ce-{name.title()}", value) for name, value in wanted.items()} <= set(example.headers)


def test_the_addresses_are_those_of_make_run():
    (block,) = [text for text in blocks(EVENTS, "sh") if text.startswith("SERVICE=")]
    said = dict(line.split("=", 1) for line in block.splitlines())
    local = Addresses(
        api="", storage="", eventing=f"http://127.0.0.1:{FIXED_PORTS.eventing}", gateway="", data="",
        service=f"http://127.0.0.1:{FIXED_PORTS.service}",
    )  # fmt: skip

    assert said["SERVICE"] == local.service
    assert said["BROKER"] == local.broker
    assert said["FUNCTION"].startswith(f"http://{function_name('demo', 'hello')}.knative-lambda-local.")
    assert said["FUNCTION"].endswith(f":{FIXED_PORTS.gateway}")
