"""Property tests for the event parser: any message becomes an event or a readable error."""

import contextlib

from hypothesis import given, settings
from hypothesis import strategies as st

from automation.errors import InvalidEvent
from automation.events.model import FunctionId
from automation.events.parser import ACCEPTED_TYPES, UNACCEPTED_TYPES, parse
from tests.automation.events.parsing import IDS, START, read
from tests.support.hypothesis_budget import examples

FIELDS = """
    third_party_id thirdPartyId organizationId parser_id parserId name namespace s3_bucket s3_prefix language
    runtime buildId contextId eventSequence force status image_uri imageURI digest error reason message
    log_tail exit_code duration_ms cache_hits priority spec payload metadata scan revision
""".split()  # noqa: SIM905 - a list would take a line for each name
SCALARS = st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text() | st.just("acme")
JSON = st.recursive(
    SCALARS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=6,
)
KNOWN_FIELDS = st.dictionaries(st.sampled_from(FIELDS), JSON, max_size=5)
DATA = JSON | KNOWN_FIELDS | KNOWN_FIELDS.map(lambda fields: IDS | fields)
ATTRIBUTES = st.fixed_dictionaries(
    {
        "id": st.text(min_size=1),
        "source": st.text(),
        "type": st.sampled_from(ACCEPTED_TYPES) | st.sampled_from(sorted(UNACCEPTED_TYPES)),
    },
    optional={"subject": st.text(), "time": st.text(), "dataschema": st.text() | st.just("x/v1.0")},
)
NAMES = st.from_regex(r"[A-Za-z0-9]([A-Za-z0-9_-]{0,61}[A-Za-z0-9])?", fullmatch=True)
COMMAND = "io.knative.lambda.command.build.start"


@settings(max_examples=examples(150))
@given(ATTRIBUTES, DATA)
def test_any_message_is_parsed_or_rejected_with_printable_details(attributes, data):
    try:
        event = parse(attributes, data, correlation_id="c", traceparent=None)
    except InvalidEvent as error:
        details = error.details
    else:
        assert event.meta.type == attributes["type"]
        return

    assert details
    assert all(detail.isascii() and detail.isprintable() and len(detail) < 2000 for detail in details)


@given(NAMES, NAMES)
def test_all_ways_to_name_a_function_agree(tenant, name):
    events = [
        read(START, {"third_party_id": tenant, "parser_id": name}),
        read(START, {"organizationId": tenant, "parserId": name}),
        read(COMMAND, {"name": f"{tenant}/{name}"}),
        read(COMMAND, {"name": name, "namespace": tenant}),
        read(COMMAND, {}, subject=f"{tenant}/{name}"),
        read(COMMAND, {}, source=f"network.notifi.parsers.{tenant}.{name}"),
    ]

    assert {event.function for event in events} == {FunctionId(tenant, name)}


@given(st.text() | st.lists(st.sampled_from(["a", "/", ".", "..", "\\"])).map("".join))
def test_accepted_prefix_stays_in_its_folder(prefix):
    with contextlib.suppress(InvalidEvent):
        event = read(START, IDS | {"s3_prefix": prefix})

        assert event.source_prefix == prefix
        assert not prefix.startswith("/")
        assert ".." not in prefix
