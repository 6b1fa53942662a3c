"""Runs in a bucket: what entries add up to, lists, and numbers of failed calls."""

import datetime

import pytest

from automation.events.model import FunctionId
from automation.runs.list import MAX_EVENT_BYTES, Query, RunStore
from automation.runs.record import ANSWERED, FAILED, SENT_AGAIN, SUCCEEDED, Cause, Entry, fold
from tests.automation.memory import MemoryObjects
from tests.automation.tables import cases
from tests.automation.worlds import FUNCTION, at

OTHER = FunctionId("tp2", "parser1")


def entry(second, event="e1", kind=FAILED, function=FUNCTION, **fields):
    cause = Cause(id=event, source="shop", type="order.created", subject=f"order {event}")
    return Entry(kind=kind, function=function, event=cause, at=at(second), pod="pod-a", **fields)


@pytest.fixture
def store():
    store = RunStore(MemoryObjects(), lambda: at(3600))
    yield store
    store.close()


def found(store, event="e1"):
    return store.find(entry(0, event).run_id)


def test_a_run_is_read_as_it_was_written_also_by_a_later_version(store):
    written = entry(1, revision=3, message="KeyError: 'ü'", stack="…", lines=((5, "a"), (6, "b")), more=2)
    store.add([written])
    assert (found(store).entry, found(store).title) == (written, "order e1")
    assert Entry.loads(written.dumps().replace(b'{"kind"', b'{"later": 1, "kind"')) == written


def test_runs_are_listed_once_the_latest_first_page_by_page(store):
    for second in range(5):
        store.add([entry(second, f"e{second}"), entry(10 + second, f"e{second}")])
    store.add([entry(90, "other", function=OTHER)])
    pages, after = [], ""
    while not pages or after:
        page = store.page(Query(third_party_id="tp1", parser_id="parser1", limit=2, after=after))
        pages, after = [*pages, [run.entry.event.id for run in page.runs]], page.after
    assert [event for page in pages for event in page] == ["e4", "e3", "e2", "e1", "e0"]
    assert [run.function for run in store.page(Query(limit=2)).runs] == [OTHER, FUNCTION]
    assert [run.function for run in store.page(Query(third_party_id="tp2")).runs] == [OTHER]


def test_failures_count_the_calls_of_the_last_day(store):
    day = datetime.timedelta(days=1).total_seconds()
    store.add([entry(3600 - day - 1, "old"), entry(1, more=9), entry(2), entry(3, "e3", kind=ANSWERED)])
    failures = store.failures()[FUNCTION]
    assert (failures.count, failures.last_at) == (10 + 1, at(3))


def test_an_event_is_kept_with_its_run_unless_it_is_long(store):
    short, long = entry(1), entry(1, "e2")
    store.add([short, long])
    store.keep_event(short.run_id, b"{}")
    store.keep_event(long.run_id, b"." * (MAX_EVENT_BYTES + 1))
    assert (store.event(short.run_id), found(store).has_event) == (b"{}", True)
    assert (store.event(long.run_id), found(store, "e2").has_event) == (None, False)


def test_runs_are_found_by_the_correlation_id_of_their_event(store):
    store.add([entry(1, "e1", correlation_id="order/42"), entry(2, "e2", correlation_id="order/4")])
    store.add([entry(3, "e3", correlation_id="order/42", function=OTHER), entry(4, "e4")])

    def events(**query):
        return [run.entry.event.id for run in store.page(Query(correlation_id="order/42", **query)).runs]

    assert events() == ["e3", "e1"]
    assert events(third_party_id=OTHER.third_party_id, parser_id=OTHER.parser_id) == ["e3"]
    first = store.page(Query(correlation_id="order/42", limit=1))
    assert events(after=first.after) == ["e1"]


def tries(*seconds, code="TRANSIENT_ERROR"):
    return [entry(second, code=code) for second in seconds]


def of_kinds(*kinds):
    return [entry(second, kind=kind) for second, kind in enumerate(kinds)]


LAST, SIX = entry(9, revision=3, stack="the stack"), tries(0, 1, 3, 7, 15, 31)


@cases(
    ([LAST, entry(1)], {"attempts": 2, "entry": LAST, "began_at": at(1), "ended_at": at(9)}),
    ([LAST, entry(10, kind=ANSWERED)], {"attempts": 1, "entry": LAST}),
    ([entry(1, revision=2), entry(2, kind=SENT_AGAIN, revision=1), LAST], {"first_revision": 2}),
    (of_kinds(FAILED), {"state": "failed"}),
    (of_kinds(ANSWERED), {"state": "failed"}),
    (of_kinds(FAILED, SENT_AGAIN), {"state": "sent-again"}),
    (of_kinds(FAILED, SENT_AGAIN, SUCCEEDED), {"state": "succeeded"}),
    (of_kinds(FAILED, SENT_AGAIN, SUCCEEDED, FAILED), {"state": "failed"}),
)
def test_a_run_is_the_sum_of_its_entries(entries, fields):
    assert {name: getattr(fold(entries), name) for name in fields} == fields


@cases(
    (tries(0), 0, at(1)),
    (tries(0, 1, 3, 7), 8, at(15)),
    (SIX, 32, None),
    ([*SIX, entry(99, kind=SENT_AGAIN), *tries(100)], 100, at(101)),
    (tries(0), 60, None),
    *((tries(0, code=code), 0, None) for code in ("RUNTIME_ERROR", "")),
)
def test_an_event_that_may_succeed_is_delivered_again_unless_it_is_kept(entries, now, next_try):
    assert [fold(entries, at(now), has_event=kept).next_try_at for kept in (False, True)] == [next_try, None]


def test_a_run_needs_a_failed_call():
    assert fold(of_kinds(SUCCEEDED)) is None
