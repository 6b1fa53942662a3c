"""What lines of a log say to people: of the runtimes, of other loggers, and printed ones."""

import json

import pytest

from automation.logs.lines import read

IDS = {"third_party_id": "shop", "parser_id": "orders", "service": {"name": "f"}, "logger": "function"}
EVENT = {"source": "shop", "id": "e-1", "type": "order.paid", "subject": "17"}
CALL = {"source": "s", "id": "c56ce544-5707-4573-a5a9-b459cdf59825", "subject": "shop/orders"}
REQUEST = {"method": "GET", "path": "/a", "status": 404}
WELL = {**IDS, "logger": "wrapper", "message": "the event was handled", "invocation": {"duration_ms": 3}}
FAILED = {**WELL, "level": "error", "message": "the event was not handled", "error": "KeyError: 'vat'\nmore"}


@pytest.mark.parametrize(
    ("told", "shown"),
    [
        ({"message": "charged", "order": 17, "shop": "a b", **IDS}, 'charged order=17 shop="a b"'),
        ({"message": "", "items": [1, {"é": None}], **IDS}, 'items=[1, {"é": null}]'),
        ({"message": "by winston", "service": "shop"}, "by winston service=shop"),
        ({"message": "lost", "error": "E: x", "stack": "E: x\n at"}, "lost"),
        ({"message": "late", "error": "E: x", "cloudevent": EVENT, **IDS}, 'late error="E: x"'),
        ({**WELL, "cloudevent": EVENT}, "order.paid 17 was handled in 3.0 ms"),
        ({**WELL, "cloudevent": CALL}, "call c56ce544 was handled in 3.0 ms"),
        ({**WELL, "cloudevent": {}, "invocation": 7}, "call was handled"),
        ({**FAILED, "cloudevent": EVENT}, "order.paid 17 failed after 3.0 ms: KeyError: 'vat'"),
        ({**WELL, "cloudevent": CALL, "http": REQUEST}, "GET /a was answered with 404 in 3.0 ms"),
        ({**FAILED, "cloudevent": CALL, "http": REQUEST}, "GET /a failed after 3.0 ms: KeyError: 'vat'"),
    ],
)
def test_a_line_has_its_fields_and_a_call_is_one_line(told, shown):
    assert read(json.dumps({"level": "info", **told})).text == shown


@pytest.mark.parametrize("raw", ["order 17", '{"order": 17}', "{not json", "[1]", "7"])
def test_what_a_function_prints_stays_as_it_is(raw):
    assert (read(raw).text, read(raw).is_error, read(raw).is_routine) == (raw, False, False)


@pytest.mark.parametrize(
    ("told", "is_error", "is_routine", "failed_event"),
    [
        ({**WELL, "cloudevent": EVENT}, False, True, None),
        ({**FAILED, "cloudevent": EVENT}, True, False, ("shop", "e-1")),
        ({**IDS, "level": "error", "message": "not read", "cloudevent": EVENT}, True, False, None),
        ({**IDS, "message": "greeting"}, False, False, None),
    ],
)
def test_only_the_end_of_a_failed_call_leads_to_its_run(told, is_error, is_routine, failed_event):
    said = read(json.dumps({"level": "info", **told}))

    assert (said.is_error, said.is_routine, said.failed_event) == (is_error, is_routine, failed_event)
