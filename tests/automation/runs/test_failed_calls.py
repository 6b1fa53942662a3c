"""Failed calls in the lines of a pod's log, and how many of them are recorded."""

import datetime
import json
from dataclasses import replace

from automation.logs.lines import MAX_LINES, SECOND, PodLine, read
from automation.runs.list import MAX_ALIKE, MAX_RECORDED, FailedCalls, OpenEvents, fewer
from tests.automation.worlds import FUNCTION, NOW, at

BEGAN = int(NOW.timestamp())


def line(second, text):
    return PodLine(int((BEGAN + second) * SECOND), "pod-a", 7, text)


def told(second, message, call, *, duration_ms=1000, **fields):
    """Return a line of a function's runtime."""
    moment = NOW + datetime.timedelta(seconds=second)
    return line(
        second,
        json.dumps(
            {
                "timestamp": moment.isoformat().replace("+00:00", "Z"),
                "level": "error",
                "message": message,
                "logger": "wrapper",
                "correlation_id": f"c-{call}",
                "invocation": {"id": call, "cold_start": False, "duration_ms": duration_ms},
                "cloudevent": {"id": f"e-{call}", "type": "order.created", "source": "shop"},
                **fields,
            }
        ),
    )


def calls():
    return FailedCalls(FUNCTION, OpenEvents())


def failed(second, call="1", error="KeyError: 'vat'", **fields):
    return told(second, "the event was not handled", call, error_code="RUNTIME_ERROR", error=error, **fields)


def test_a_failed_call_is_found_with_its_event_and_error():
    (entry,) = calls().feed([failed(5, stack="the stack")])

    assert (entry.event.id, entry.event.type, entry.event.source) == ("e-1", "order.created", "shop")
    assert (entry.code, entry.message, entry.stack) == ("RUNTIME_ERROR", "KeyError: 'vat'", "the stack")
    assert (entry.revision, entry.duration_ms, entry.at) == (7, 1000, at(5))


def test_a_failed_call_has_the_lines_that_were_written_during_it():
    lines = [
        line(1, "long before"),
        told(2, "the event was handled", "0"),
        line(4.5, "printed by it"),
        told(4.6, "logged by it", "1"),
        told(4.7, "logged by another call", "2"),
        failed(5),
    ]

    (entry,) = calls().feed(lines)

    assert [text for _, text in entry.lines] == [lines[2].text, lines[3].text]


def test_a_failed_call_has_its_last_lines_if_it_wrote_many():
    lines = [line(4.1 + number / 10_000, str(number)) for number in range(MAX_LINES + 50)]

    (entry,) = calls().feed([*lines, failed(5)])

    assert [text for _, text in entry.lines] == [one.text for one in lines[-MAX_LINES:]]


def test_lines_that_the_function_logs_itself_are_no_failed_calls():
    own = json.dumps({"message": "the event was not handled", "logger": "mine", "cloudevent": {}})

    assert not list(calls().feed([line(1, own), line(2, '{"the event was not handled"')]))


def test_failed_calls_of_one_kind_are_recorded_by_the_last_ones_and_counted():
    alike = [failed(second, str(second), f"KeyError: '{second}'") for second in range(10)]
    other = failed(20, "x", "ValueError: no")

    recorded = fewer(calls().feed([*alike, other]))

    assert [(entry.message, entry.more) for entry in recorded] == [
        ("KeyError: '7'", 0),
        ("KeyError: '8'", 0),
        ("KeyError: '9'", 10 - MAX_ALIKE),
        ("ValueError: no", 0),
    ]


def test_failed_calls_beyond_the_limit_are_counted_only():
    (entry,) = calls().feed([failed(1)])
    found = [replace(entry, message=f"Error{number}: no", at=at(number)) for number in range(500)]

    recorded = fewer(found)

    assert len(recorded) == MAX_RECORDED
    assert sum(1 + entry.more for entry in recorded) == 500


def test_an_event_that_is_handled_at_last_has_succeeded_in_any_pod():
    events = OpenEvents()
    lines = [failed(1, "1"), told(2, "the event was handled", "2")]
    assert [entry.kind for entry in FailedCalls(FUNCTION, events).feed(lines)] == ["failed"]

    again = [told(3, "the event was handled", "1"), told(4, "the event was handled", "1")]

    (entry,) = FailedCalls(FUNCTION, events).feed(again)
    assert (entry.kind, entry.event.id, entry.at) == ("succeeded", "e-1", at(3))


def test_events_that_are_tried_again_and_again_count_once():
    lines = [failed(12 * again + call, str(call)) for again in range(4) for call in range(12)]

    kept = fewer(calls().feed(lines))

    assert sum(entry.more for entry in kept) == 12


def test_a_call_is_found_whose_code_has_printed_without_a_line_end():
    last = failed(1)

    (entry,) = calls().feed([last._replace(text=f"{{ 30 %...{last.text}")])

    assert entry.message == "KeyError: 'vat'"
    assert read(f"30 %...{last.text}").text == "30 %... order.created e-1 failed after 1.0 s: KeyError: 'vat'"
