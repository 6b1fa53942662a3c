"""A value of the wrong type is refused or taken wherever it stands, and is never a failure of the service."""

import contextlib

from automation import schemas
from automation.errors import InvalidEvent
from automation.events.parser import SERVED, parse
from tests.automation.tables import cases


def with_one(value, field):
    """Yield data that has the value at each place of a schema in turn, and beside it what is required."""
    yield value
    for part in (
        *field.get("allOf", ()),
        *field.get("anyOf", ()),
        *field.get("oneOf", ()),
        field.get("then"),
    ):
        yield from with_one(value, part) if part else ()
    if "items" in field:
        yield from ([each] for each in with_one(value, field["items"]))
    required = dict.fromkeys(field.get("required", ()), "a")
    for name, below in {"A": field.get("additionalProperties"), **field.get("properties", {})}.items():
        if isinstance(below, dict):
            yield from ({**required, name: each} for each in with_one(value, below))


@cases(*SERVED)
def test_no_field_of_an_event_breaks_the_parser(event_type):
    envelope = {"id": "1", "source": "network.notifi.acme", "type": event_type, "subject": "acme/greeter"}
    document = schemas.document(event_type, "v1.0")
    for value in ({"a": {}}, [[]], 1.5):
        for data in with_one(value, document):
            with contextlib.suppress(InvalidEvent):
                assert parse(envelope, data, correlation_id="c", traceparent=None).meta.id == "1"
