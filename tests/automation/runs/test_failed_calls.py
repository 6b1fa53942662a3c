"""Failed calls in the lines of a pod's log, how many of them are recorded, and their own lines in stacks."""

import json
from dataclasses import replace

from automation.logs.lines import MAX_LINES, SECOND, PodLine, read
from automation.runs.list import MAX_ALIKE, MAX_RECORDED, FailedCalls, OpenEvents, fewer
from automation.runs.record import own_frames
from tests.automation.tables import cases
from tests.automation.worlds import FUNCTION, NOW, at

BEGAN = int(NOW.timestamp())


def line(second, text):
    return PodLine(int((BEGAN + second) * SECOND), "pod-a", 7, text)


def told(second, message, call, *, duration_ms=1000, **fields):
    """Return a line of a function's runtime."""
    said = {"timestamp": at(second).isoformat().replace("+00:00", "Z"), "level": "error", "message": message}
    said |= {"logger": "wrapper", "correlation_id": f"c-{call}"}
    said["invocation"] = {"id": call, "cold_start": False, "duration_ms": duration_ms}
    said["cloudevent"] = {"id": f"e-{call}", "type": "order.created", "source": "shop"}
    return line(second, json.dumps(said | fields))


def calls():
    return FailedCalls(FUNCTION, OpenEvents())


def failed(second, call="1", error="KeyError: 'vat'", **fields):
    return told(second, "the event was not handled", call, error_code="RUNTIME_ERROR", error=error, **fields)


def test_a_failed_call_is_found_with_its_event_and_error():
    (entry,) = calls().feed([failed(5, stack="the stack")])
    assert (entry.event.id, entry.event.type, entry.event.source) == ("e-1", "order.created", "shop")
    assert (entry.code, entry.message, entry.stack) == ("RUNTIME_ERROR", "KeyError: 'vat'", "the stack")
    assert (entry.revision, entry.duration_ms, entry.at) == (7, 1000, at(5))


OWN = [line(4.5, "printed by it"), told(4.6, "logged by it", "1")]
MANY = [line(4.1 + number / 10_000, str(number)) for number in range(MAX_LINES + 50)]


@cases(
    ([line(1, "long before"), told(2, "the event was handled", "0"), *OWN, told(4.7, "other", "2")], OWN),
    (MANY, MANY[-MAX_LINES:]),
)
def test_a_failed_call_has_the_last_lines_that_were_written_during_it(lines, own):
    (entry,) = calls().feed([*lines, failed(5)])
    assert entry.lines == tuple((one.at, one.text) for one in own)


def test_lines_that_the_function_logs_itself_are_no_failed_calls():
    own = json.dumps({"message": "the event was not handled", "logger": "mine", "cloudevent": {}})
    assert not list(calls().feed([line(1, own), line(2, '{"the event was not handled"')]))


def test_failed_calls_of_one_kind_are_recorded_by_the_last_ones_and_counted():
    alike = [failed(second, str(second), f"KeyError: '{second}'") for second in range(10)]
    other = failed(20, "x", "ValueError: no")
    recorded = fewer(calls().feed([*alike, other]))
    counted = {"KeyError: '7'": 0, "KeyError: '8'": 0, "KeyError: '9'": 10 - MAX_ALIKE, "ValueError: no": 0}
    assert [(entry.message, entry.more) for entry in recorded] == [*counted.items()]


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


PYTHON = """Traceback (most recent call last):
  File "/app/wrapper/invoker.py", line 249, in run
    value = self._handler(self._data, self.context)
  File "/app/code/parser.py", line 5, in handler
    return {"total": total(event)}
  File "/app/code/lib/prices.py", line 3, in total
    return parse(order)
  File "/app/venv/lib/python3.14/site-packages/yaml/__init__.py", line 81, in parse
    return loader.get()
KeyError: 'vat'
"""
NODEJS = """TypeError: Cannot read properties of undefined (reading 'length')
    at parse (/app/code/node_modules/yaml/index.js:9:1)
    at exports.total (/app/code/lib/prices.js:1:40)
    at async file:///app/code/index.mjs:2:89
    at #run (/app/wrapper/invoker.js:97:29)
    at AsyncLocalStorage.run (node:async_hooks:346:14)"""
GO = """goroutine 13 [running]:
runtime/debug.Stack()
\truntime/debug/stack.go:26 +0x5e
example.com/f/knative_lambda.settle.func1()
\texample.com/f/knative_lambda/invoker.go:131 +0x3d
panic({0x766bc0?, 0x27403084c210?})
\truntime/panic.go:860 +0x13a
example.com/f/prices.Total(...)
\texample.com/f/prices/total.go:7
example.com/f.Handler({0x27403083e5e0?}, {{0x0?, 0x2?, 0x0?}})
\texample.com/f/parser.go:12 +0xb7
github.com/x/y.Call()
\tgithub.com/x/y@v1.2.3/call.go:1 +0x1
example.com/f/knative_lambda.settle(0x812470?)
\texample.com/f/knative_lambda/invoker.go:134 +0x67
"""


@cases(
    (PYTHON, [("parser.py", 5, "handler"), ("lib/prices.py", 3, "total")]),
    (NODEJS, [("index.mjs", 2, ""), ("lib/prices.js", 1, "exports.total")]),
    (GO, [("parser.go", 12, "f.Handler"), ("prices/total.go", 7, "prices.Total")]),
    ("", []),
    ("a text of the function's own", []),
)
def test_own_frames_are_those_in_the_functions_files_the_innermost_last(stack, places):
    unpacked = stack.replace("/app/", "/home/ada/my project/.local/images/abc/rootfs/app/")
    assert [*own_frames(stack)] == [*own_frames(unpacked)] == places
