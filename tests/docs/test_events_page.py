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
from local.emulator.addresses import Addresses
from local.emulator.ports import FIXED_PORTS
from service.http import errors as http_errors
from service.http import strict_json
from service.http.cloudevents import decode
from service.http.errors import error_response
from service.http.request_context import create_request_context
from tests.docs.pages import blocks, code_spans, first_cells, read_page, rows, section

EVENTS = read_page("reference/event-api.md") + read_page("reference/event-types.md")
JSON_EXAMPLES = blocks(EVENTS, "json")
EVENT_EXAMPLES = [text for text in JSON_EXAMPLES if "specversion" in text]


class Curl:
    """A parsed curl command from the documentation."""

    def __init__(self, command):
        words = shlex.split(command)
        self.url = next(word for word in words if word.startswith("$"))
        pairs = list(itertools.pairwise(words))
        self.headers = [tuple(value.split(": ", 1)) for option, value in pairs if option == "-H"]
        self.body = next(value for option, value in pairs if option == "-d")

    def message(self):
        """Return the lowercased headers and the body, as a server receives them."""
        return [(name.lower(), value) for name, value in self.headers], self.body.encode()


def curl_commands():
    """Return every curl command of the event reference."""
    commands = [block for block in blocks(EVENTS, "sh") if block.startswith("curl ")]
    return [Curl(command) for command in commands]


def parse_message(headers, body):
    """Parse a message as the control plane does; raises InvalidEvent."""
    received = decode(headers, body)
    context = create_request_context(dict(headers))
    read = parse_custom_event if is_custom_type(received.attributes["type"]) else parse
    return read(
        received.attributes,
        received.data,
        correlation_id=context.correlation_id,
        traceparent=context.traceparent,
    )


ACCEPTED_SECTION = section(EVENTS, "## Events that the platform accepts").partition("\n### ")[0]
EMITTED_SECTION = section(EVENTS, "## Events that the platform emits").partition("\n### ")[0]


def test_table_lists_accepted_types():
    assert first_cells(ACCEPTED_SECTION) == set(ACCEPTED_TYPES)


def test_rejected_types_are_emitted_or_reserved():
    reserved = first_cells(section(EVENTS, "## Reserved event types"))

    assert first_cells(EMITTED_SECTION) & reserved == set()
    assert (first_cells(EMITTED_SECTION) | reserved) - set(ACCEPTED_TYPES) == UNACCEPTED_TYPES


def test_page_lists_types_that_bypass_broker():
    from components.settings import EVENT_TYPES

    names_by_paragraph = [code_spans(text) for text in ACCEPTED_SECTION.split("\n\n")]

    assert set(ACCEPTED_TYPES) - set(EVENT_TYPES) in names_by_paragraph


DATA_EXAMPLES = [
    (event_type, json.loads(row[2].strip("`")))
    for row in rows(ACCEPTED_SECTION)
    if row[2].startswith("`{")
    for event_type in sorted(code_spans(row[0]))
]


@pytest.mark.parametrize(("event_type", "data"), DATA_EXAMPLES, ids=[name for name, _ in DATA_EXAMPLES])
def test_data_example_matches_schema(event_type, data):
    event = {"specversion": "1.0", "id": "1", "source": "s", "subject": "demo/hello", "type": event_type}
    body = json.dumps({**event, "data": data}).encode()

    assert (
        parse_message([("content-type", "application/cloudevents+json")], body).function.parser_id == "hello"
    )
    jsonschema.Draft202012Validator(schemas.document(event_type, TYPES[event_type].versions[0])).validate(
        data
    )


def test_examples_exist_for_both_modes():
    types = {dict(curl.message()[0])["content-type"] for curl in curl_commands()}

    assert types == {"application/json", "application/cloudevents+json"}


@pytest.mark.parametrize("curl", [curl for curl in curl_commands() if curl.url != "$FUNCTION"])
def test_curl_example_is_accepted_event(curl):
    assert curl.url in ("$SERVICE", "$BROKER")
    event = parse_message(*curl.message())
    assert event.meta.type in ACCEPTED_TYPES or isinstance(event, CustomEvent)


@pytest.mark.parametrize("curl", [curl for curl in curl_commands() if curl.url == "$FUNCTION"])
def test_function_curl_example_is_valid_invocation(curl):
    from runtimes.python.wrapper.events import decode as decode_call

    headers, body = curl.message()

    assert decode_call(dict(headers), body, new_id=lambda: "new").data == json.loads(curl.body)


@pytest.mark.parametrize("text", EVENT_EXAMPLES)
def test_event_example_is_accepted(text):
    event = parse_message([("content-type", "application/cloudevents+json")], text.encode())

    assert event.meta.type == json.loads(text)["type"]


@pytest.mark.parametrize("text", JSON_EXAMPLES)
def test_every_json_example_is_strict_json(text):
    assert isinstance(strict_json.loads(text), dict)


def test_reply_example_has_build_fields():
    reply = next(json.loads(text) for text in JSON_EXAMPLES if '"started"' in text)
    common = {"status", "message", "timestamp", "event_id", "correlation_id", "trace_id"}
    fields = {"job_name", "build_id", "image_uri", "content_hash", "service_name"}

    assert reply.keys() == common | fields
    assert isinstance(build_started_reply().fields, dict)
    assert fields == build_started_reply().fields.keys()


def build_started_reply() -> Reply:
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


def test_error_example_matches_response():
    example = next(json.loads(text) for text in JSON_EXAMPLES if "error_type" in text)
    response = json.loads(error_response(errors.Saturated("text"), create_request_context({})).body)

    assert list(example) == list(response)
    assert (example["error_type"], example["retry_after"]) == (
        response["error_type"],
        response["retry_after"],
    )


def all_errors(base=errors.PlatformError):
    """Return every error that a sender can get."""
    assert http_errors.NotFound in errors.PlatformError.__subclasses__()
    assert state_machine.InvalidTransition in errors.PlatformError.__subclasses__()
    subclasses = [
        kind for kind in base.__subclasses__() if kind.__module__.startswith(("automation", "service"))
    ]
    return [*subclasses, *(deeper for kind in subclasses for deeper in all_errors(kind))]


def error_row(kind):
    """Return the first three cells of an error's row."""
    wait = "null" if kind.retry_after is None else f"{kind.retry_after:g}"
    return (str(kind.status), f"`{kind.error_type}`", wait)


def test_error_table_lists_all_errors():
    table = {tuple(row[:3]) for row in rows(section(EVENTS, "## Errors")) if row[0].isdecimal()}

    assert table == {error_row(kind) for kind in all_errors()}


def test_parser_start_example_matches_trigger():
    settings = AutomationSettings(
        environment="local", backend_url="file:///s", registry="r", monitor_image="m"
    )
    args = FunctionArgs(
        function_name=function_name("demo", "hello"), namespace=settings.namespace, third_party_id="demo",
        parser_id="hello", image="i", broker=settings.broker_name, broker_url=settings.delivery.broker_uri,
    )  # fmt: skip
    (example,) = [curl for curl in curl_commands() if "parser.start" in dict(curl.headers).get("Ce-Type", "")]
    attributes = start_trigger(args)["spec"]["filter"]["attributes"]

    assert example.url == "$BROKER"
    assert {(f"Ce-{name.title()}", value) for name, value in attributes.items()} <= set(example.headers)


def test_addresses_match_make_run():
    (block,) = [text for text in blocks(EVENTS, "sh") if text.startswith("SERVICE=")]
    documented = dict(line.split("=", 1) for line in block.splitlines())
    key = "$(cat .local/run/broker-key)"
    local = Addresses(
        api="", storage="", eventing=f"http://127.0.0.1:{FIXED_PORTS.eventing}/{key}", gateway="", data="",
        service=f"http://127.0.0.1:{FIXED_PORTS.service}",
    )  # fmt: skip

    assert documented["SERVICE"] == local.service
    assert documented["BROKER"] == local.broker
    assert documented["FUNCTION"].startswith(f"http://{function_name('demo', 'hello')}.knative-lambda-local.")
    assert documented["FUNCTION"].endswith(f":{FIXED_PORTS.gateway}")
