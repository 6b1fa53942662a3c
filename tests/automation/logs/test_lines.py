"""Formatting of log lines, their attribution to invocations and events, and progress."""

import json
import math

from automation.logs.invocation_lines import EventLines, correlated
from automation.logs.lines import SECOND, PodLine, parse_message, progress
from tests.automation.factories import NOW, at
from tests.automation.tables import cases

IDS = {"third_party_id": "shop", "parser_id": "orders", "service": {"name": "f"}, "logger": "function"}
EVENT = {"source": "shop", "id": "e-1", "type": "order.paid", "subject": "17"}
CALL = {"source": "s", "id": "c56ce544-5707-4573-a5a9-b459cdf59825", "subject": "shop/orders"}
REQUEST = {"method": "GET", "path": "/a", "status": 404}
SUCCEEDED = {**IDS, "logger": "wrapper", "message": "the event was handled", "invocation": {"duration_ms": 3}}
FAILED = {
    **SUCCEEDED,
    "level": "error",
    "message": "the event was not handled",
    "error": "KeyError: 'vat'\nmore",
}


@cases(
    ({"message": "charged", "order": 17, "shop": "a b", **IDS}, 'charged order=17 shop="a b"'),
    ({"message": "", "items": [1, {"é": None}], **IDS}, 'items=[1, {"é": null}]'),
    ({"message": "by winston", "service": "shop"}, "by winston service=shop"),
    ({"message": "lost", "error": "E: x", "stack": "E: x\n at"}, "lost"),
    ({"message": "late", "error": "E: x", "cloudevent": EVENT, **IDS}, 'late error="E: x"'),
    ({**SUCCEEDED, "cloudevent": EVENT}, "order.paid 17 succeeded in 3.0 ms"),
    ({**SUCCEEDED, "cloudevent": CALL}, "invocation c56ce544 succeeded in 3.0 ms"),
    ({**SUCCEEDED, "cloudevent": {}, "invocation": 7}, "invocation succeeded"),
    ({**FAILED, "cloudevent": EVENT}, "order.paid 17 failed after 3.0 ms: KeyError: 'vat'"),
    ({**SUCCEEDED, "cloudevent": CALL, "http": REQUEST}, "GET /a returned 404 in 3.0 ms"),
    ({**FAILED, "cloudevent": CALL, "http": REQUEST}, "GET /a failed after 3.0 ms: KeyError: 'vat'"),
)
def test_formats_structured_lines(told, shown):
    assert parse_message(json.dumps({"level": "info", **told})).text == shown


@cases("order 17", '{"order": 17}', "{not json", "[1]", "7")
def test_plain_output_is_unchanged(raw):
    assert (parse_message(raw).text, parse_message(raw).is_error, parse_message(raw).is_routine) == (
        raw,
        False,
        False,
    )


@cases(
    ({**SUCCEEDED, "cloudevent": EVENT}, False, True, None),
    ({**FAILED, "cloudevent": EVENT}, True, False, ("shop", "e-1")),
    ({**IDS, "level": "error", "message": "not read", "cloudevent": EVENT}, True, False, None),
    ({**IDS, "message": "greeting"}, False, False, None),
)
def test_only_failed_invocation_links_to_run(told, is_error, is_routine, failed_event):
    parsed = parse_message(json.dumps({"level": "info", **told}))
    assert (parsed.is_error, parsed.is_routine, parsed.failed_event) == (is_error, is_routine, failed_event)


def line(second, text):
    return PodLine(int((NOW.timestamp() + second) * SECOND), "pod-a", 7, text)


def logged(second, message, call, *, duration_ms=1000, **fields):
    """Return a line of a function's runtime."""
    record = {
        "timestamp": at(second).isoformat().replace("+00:00", "Z"),
        "level": "error",
        "message": message,
    }
    record |= {"logger": "wrapper", "correlation_id": f"c-{call}"}
    record["invocation"] = {"id": call, "cold_start": False, "duration_ms": duration_ms}
    record["cloudevent"] = {"id": f"e-{call}", "type": "order.created", "source": "shop"}
    return line(second, json.dumps(record | fields))


def failed(second, call="1", error="KeyError: 'vat'", **fields):
    return logged(second, FAILED["message"], call, error_code="RUNTIME_ERROR", error=error, **fields)


HANDLED = "the event was handled"
BEFORE, PRINTED, AFTER = line(3, "before"), line(4.2, "printed"), line(5.2, "after")
OWN, OTHERS = logged(4.5, "logged", "1", duration_ms=None), logged(4.6, "of another", "2")
END = logged(5, HANDLED, "1")
NAMED, AGAIN, SECOND_END = line(1, "asked for c-1."), line(8.5, "again"), logged(9, HANDLED, "1")


def of_event(*lines):
    reader = EventLines("shop", "e-1")
    return [match for entry in lines for match in reader.feed(entry)]


@cases(
    ([BEFORE, PRINTED, OWN, OTHERS, END, AFTER, failed(9, "3")], [PRINTED, OWN, END], [PRINTED, OWN, END]),
    ([BEFORE, PRINTED, OWN, OTHERS], [], [OWN]),
    ([failed(5), logged(7, HANDLED, "2"), AGAIN, SECOND_END], *[[failed(5), AGAIN, SECOND_END]] * 2),
    ([NAMED, line(2, "asked for c-12"), line(3, "asked for xc-1")], [], [NAMED]),
)
def test_attributes_lines_to_finished_invocation(lines, by_event, by_correlation):
    assert (of_event(*lines), correlated(lines, "c-1")) == (by_event, by_correlation)


@cases(
    *({"invocation": call} for call in (5, "text", None)),
    *({"invocation": {"duration_ms": took}} for took in ("long", 1e300, -1e300, math.nan)),
    *({"cloudevent": event} for event in ("e-1", None)),
    *({"timestamp": time} for time in (5, "0001-01-01T00:00:00Z", "9999-12-31T23:59:59.999Z")),
)
def test_tolerates_forged_runtime_lines(reported):
    forged = line(5, json.dumps(json.loads(END.text) | reported))
    lines = [line(4.9, json.dumps({"invocation": "x"})), forged, failed(6)]
    assert (lines[-1] in of_event(*lines), forged in correlated(lines, "c-1")) == (True, True)


def test_progress_comes_from_latest_line():
    fields = {3: {"progress": 0.3}, 1: {"progress": "1/10"}, 4: {}, 6: {"progress": {"a": 1}}}
    lines = [line(page, json.dumps({"message": f"page {page}", **more})) for page, more in fields.items()]
    lines += [line(5, 'no "progress" at all'), line(7, '{"progress":' + "[" * 5000)]
    assert progress(lines) == {"value": 0.3, "message": "page 3", "at": "2026-01-31T12:00:03+00:00"}
    assert progress(lines[2:]) is None
