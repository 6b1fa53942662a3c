"""Stored runs and their listings, the sampling of failures, and their stack frames."""

from dataclasses import replace

import pytest

from automation.events.model import FunctionId
from automation.logs.lines import parse_message
from automation.runs.failure_samples import (
    MAX_EVENT_BYTES,
    MAX_RECORDED_FAILURES,
    MAX_SIMILAR_FAILURES,
    sample_failures,
)
from automation.runs.record import (
    FAILED,
    FAILURE_RESPONSE,
    RESENT,
    SUCCEEDED,
    Entry,
    TriggeringEvent,
    fold,
)
from automation.runs.stack_frames import user_frames
from automation.runs.store import Query, RunStore
from tests.automation.factories import FUNCTION, at
from tests.automation.logs.test_lines import failed
from tests.automation.memory_stores import MemoryObjects
from tests.automation.tables import cases

OTHER = FunctionId("tp2", "parser1")


def entry(second, event="e1", kind=FAILED, function=FUNCTION, **fields):
    cause = TriggeringEvent(id=event, source="shop", type="order.created", subject=f"order {event}")
    return Entry(kind=kind, function=function, event=cause, at=at(second), pod="pod-a", **fields)


@pytest.fixture
def store():
    store = RunStore(MemoryObjects(), lambda: at(3600))
    yield store
    store.close()


def test_run_round_trips_without_oversized_event(store):
    written = entry(1, revision=3, message="KeyError: 'ü'", stack="…", lines=((5, "a"), (6, "b")), more=2)
    store.add([written])
    store.save_event(written.run_id, b"." * (MAX_EVENT_BYTES + 1))
    run = store.find(written.run_id)
    assert (run.entry, run.title, run.has_event) == (written, "order e1", False)
    assert Entry.loads(written.dumps().replace(b'{"kind"', b'{"later": 1, "kind"')) == written


def test_successful_retry_is_the_last_attempt():
    failure, retry = (
        entry(1, revision=1, duration_ms=900),
        entry(9, kind=SUCCEEDED, revision=2, duration_ms=5),
    )
    response = replace(entry(10, kind=SUCCEEDED), pod="")  # as the control plane records it
    run = fold([failure, entry(8, kind=RESENT), retry, response]).as_json()
    assert (run["attempts"], run["revision"], run["duration_ms"], run["first_revision"]) == (2, 2, 5, 1)


def test_success_before_the_failure_is_not_the_last_attempt():
    earlier, failure = entry(1, kind=SUCCEEDED, revision=1), entry(5, revision=2)
    retry = replace(entry(9, kind=SUCCEEDED, revision=3), pod="")
    assert fold([earlier, failure, retry]).as_json()["revision"] == 3


def test_failure_count_covers_last_day(store):
    store.add([entry(-23 * 3600 - 1, "old"), entry(1, more=9), entry(2), entry(3, "e3")])
    failures = store.failures([FUNCTION])[FUNCTION]
    assert (failures.count, failures.runs[0].ended_at) == (10 + 1, at(3))


@cases(
    ({}, ["other", "e4", "e3", "e2", "e1", "e0"]),
    ({"third_party_id": "tp1", "parser_id": "parser1"}, ["e4", "e3", "e2", "e1", "e0"]),
    ({"third_party_id": "tp2"}, ["other"]),
    ({"correlation_id": "order/4"}, ["other", "e4", "e1"]),
    ({"correlation_id": "order/4", "third_party_id": "tp2", "parser_id": "parser1"}, ["other"]),
)
def test_lists_runs_newest_first_in_pages(query, events, store):
    for second, id in enumerate(["", "order/4", "order/42", "", "order/4"]):
        store.add([entry(second + later, f"e{second}", correlation_id=id) for later in (0, 10)])
    store.add([entry(90, "other", function=OTHER, correlation_id="order/4")])
    pages = [store.page(Query(**query, limit=2))]
    while pages[-1].after:
        pages.append(store.page(Query(**query, limit=2, after=pages[-1].after)))
    assert [run.entry.event.id for page in pages for run in page.runs] == events


def tries(*seconds, code="TRANSIENT_ERROR"):
    return [entry(second, code=code) for second in seconds]


def of_kinds(*kinds):
    return [entry(second, kind=kind) for second, kind in enumerate(kinds)]


LAST, SIX = entry(9, revision=3, stack="the stack"), tries(0, 1, 3, 7, 15, 31)


@cases(
    ([LAST, entry(1)], {"attempts": 2, "entry": LAST, "began_at": at(1), "ended_at": at(9)}),
    ([LAST, entry(10, kind=FAILURE_RESPONSE)], {"attempts": 1, "entry": LAST}),
    ([entry(1, revision=1, message="TypeError: no"), entry(2, revision=2)], {"first_revision": 2}),
    ([entry(1, revision=2), entry(2, kind=RESENT, revision=1), LAST], {"first_revision": 2}),
    (of_kinds(FAILURE_RESPONSE), {"state": "failed"}),
    (of_kinds(FAILED, RESENT), {"state": "sent-again"}),
    (of_kinds(FAILED, RESENT, SUCCEEDED), {"state": "succeeded"}),
    (of_kinds(FAILED, RESENT, SUCCEEDED, FAILED), {"state": "failed"}),
)
def test_run_is_folded_from_entries(entries, fields):
    assert {name: getattr(fold(entries), name) for name in fields} == fields
    assert fold(of_kinds(SUCCEEDED)) is None, "a call that never failed is no run"


@cases(
    (tries(0), 0, at(1)),
    (tries(0, 1, 3, 7), 8, at(15)),
    (SIX, 32, None),
    ([*SIX, entry(99, kind=RESENT), *tries(100)], 100, at(101)),
    (tries(0), 60, None),
    ([replace(*tries(0), max_attempts=1)], 0, None),
    ([replace(*tries(0, code="RUNTIME_ERROR"), retries_all=True)], 0, at(1)),
    *((tries(0, code=code), 0, None) for code in ("RUNTIME_ERROR", "")),
)
def test_predicts_next_delivery_attempt(entries, now, next_try):
    assert [fold(entries, at(now), has_event=is_stored).next_try_at for is_stored in (False, True)] == [
        next_try,
        None,
    ]


@cases(
    similar=([f"KeyError: '{n}'" for n in range(10)], 10, [0, 0, 10 - MAX_SIMILAR_FAILURES]),
    of_two_kinds=([f"Error{n // 4}: no" for n in range(5)], 5, [0, 0, 1, 0]),
    too_many=([f"Error{n}: no" for n in range(MAX_RECORDED_FAILURES + 5)], 25, [*[0] * 19, 5]),
    tried_again_and_again=(["KeyError: 'vat'"] * 48, 12, [0, 0, 12]),
)
def test_samples_similar_failures_and_counts_rest(errors, events, counted):
    recorded = sample_failures(
        entry(n, str(n % events), message=error, is_repetition=n >= events) for n, error in enumerate(errors)
    )
    assert [failure.more for failure in recorded] == counted
    assert recorded[-1].at == at(len(errors) - 1)


def test_formats_failure_after_unterminated_output():
    last = failed(1)
    assert (
        parse_message(f"30 %...{last.text}").text
        == "30 %... order.created e-1 failed after 1.0 s: KeyError: 'vat'"
    )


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
def test_extracts_user_frames_innermost_last(stack, places):
    unpacked = stack.replace("/app/", "/home/ada/my project/.local/images/abc/rootfs/app/")
    assert [*user_frames(stack)] == [*user_frames(unpacked)] == places
