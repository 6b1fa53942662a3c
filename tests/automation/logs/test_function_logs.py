"""A function's log over its pods and in a bucket: in order, resumed, followed; and an event's way."""

import itertools
import random
import time
from dataclasses import replace
from functools import partial
from unittest.mock import Mock

import pytest

from automation.builds.logs import MAX_LINE_BYTES
from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.logs import queries, sources
from automation.logs.lines import SECOND, PodLine
from automation.logs.queries import CorrelatedLogs, FunctionLog, Query
from automation.logs.sources import HOUR, MINUTE, SPAN, BucketLogStore
from state_storage.system import REAL
from tests.automation import worlds
from tests.automation.fakes import BEGAN, KNATIVE, Pods, away
from tests.automation.logs.test_lines import logged
from tests.automation.memory import MemoryObjects
from tests.automation.tables import cases


@pytest.fixture
def pods(monkeypatch):
    monkeypatch.setattr(queries, "PAUSE_SECONDS", 0)
    return Pods()


def state(_=None, named=KNATIVE):
    """Return a function whose revisions 6 and 7 are the first and the second for Knative."""
    running = worlds.running()
    newest = replace(running.deployment, number=7, revision=f"{named}2")
    return replace(running, deployment=newest, previous=(replace(newest, number=6, revision=f"{named}1"),))


def log(pods, **query):
    return FunctionLog(pods, worlds.FUNCTION, state, Query(**query))


def texts(*parts):
    return [line.text for part in parts for line in part.lines]


def everything(reading):
    """Return all parts of a log that is not followed."""
    parts = [reading.read()]
    while not parts[-1].ended:
        parts.append(reading.read())
    return parts


def test_a_log_is_followed_while_pods_end_and_start_and_the_record_is_read_for_new_pods_only(pods):
    pods.write("a", 1, "one")
    following = FunctionLog(pods, worlds.FUNCTION, recorded := Mock(wraps=state), Query(follow=True))
    first = following.load()
    pods.written.clear()
    gone, quiet = following.load(), following.load()
    pods.write("b", 9, "two", revision=2)
    back = following.load()
    pods.write("b", 9.5, "three", revision=2)
    assert (texts(first), first.pods, gone.pods, quiet.pods) == (["one"], 1, 0, None)
    assert (texts(back), back.pods, texts(following.load())) == (["two"], 1, ["three"])
    assert recorded.call_count == 2
    following.close()
    assert following.load().ended


AT_1_5 = BEGAN * SECOND + 1_500_000_000
MANY, RESTART = [(1 + number / 100, f"line {number}") for number in range(60)], None
"""Sixty lines in one second are far more than one reading takes."""


@cases(
    a_restart=([(1, "Traceback"), RESTART, (5, "starting")], {}, ["Traceback", "starting"]),
    much_before_a_restart=([*MANY, RESTART, (5, "starting")], {}, [*(text for _, text in MANY), "starting"]),
    a_progress_bar=([(1, "50%\r100%\r"), (2, "loaded")], {}, ["50%", "100%", "loaded"]),
    a_long_line=([(1, "b" * MAX_LINE_BYTES + "a")], {}, ["b" * MAX_LINE_BYTES, "a"]),
    streams_have_their_own_times=([(1.2, "stderr"), (1.1, "stdout")], {}, ["stdout", "stderr"]),
    a_secret=([(1, "password=hunter2")], {}, ["password=***"]),
    the_last=(MANY, {"tail": 1, "revision": 6}, ["line 59"]),
    another_revision=(MANY, {"revision": 7}, []),
    resumed=([(1.5, "a"), (2, "b"), (3, "c")], {"after": AT_1_5, "tail": 1, "since_seconds": 1}, ["b", "c"]),
    no_pod=([], {}, []),
)
def test_a_pods_lines_are_read_whole_and_in_order(written, query, lines, pods, monkeypatch):
    monkeypatch.setattr(sources, "INITIAL_READ_BYTES", 200)
    for one in written:
        pods.write("a", *one) if one else pods.restart("a")
    parts = everything(log(pods, **query))
    assert (texts(*parts), parts[0].pods) == (lines, int(bool(lines)))


def test_lines_of_all_pods_are_in_order_beyond_one_reading_with_pod_and_revision(pods, monkeypatch):
    monkeypatch.setattr(sources, "INITIAL_READ_BYTES", 200)
    for second, text in MANY:
        pods.write("old", second, text)
        pods.write("new", second + 0.001, text, revision=2)
    found, both = [line for part in everything(log(pods)) for line in part.lines], [("old", 6), ("new", 7)]
    assert [line[1:] for line in found] == [(*pod, text) for _, text in MANY for pod in both]
    assert found[1].at == BEGAN * SECOND + 1_001_000_000


def test_a_failure_that_passes_is_retried_and_one_that_stays_is_an_error(pods):
    pods.write("a", 1, "one")
    following = log(pods, follow=True)
    pods.down = 3
    assert texts(*(following.read() for _ in range(4))) == ["one"]
    pods.down = queries.MAX_FAILURES
    assert texts(*(following.read() for _ in range(queries.MAX_FAILURES - 1))) == []
    with pytest.raises(DependencyUnavailable):
        following.read()


def test_a_lost_node_leaves_out_the_lines_of_its_pods_only(pods, monkeypatch):
    pods.write("a", 1, "lost")
    pods.write("b", 2, "one")
    pods.lost = {"a"}
    (whole,), pods.reads["a"], following = everything(log(pods)), 0, log(pods, follow=True)
    assert (texts(whole), whole.unread) == (["one"], "a: no route to host")
    first = following.read()
    pods.write("b", 3, "two")
    second = following.read()
    assert (texts(first, second), first.unread, second.unread) == (["one", "two"], "a: no route to host", "")
    assert pods.reads["a"] == 1, "it may take long to find out that there is no answer"
    pods.lost.clear()
    monkeypatch.setattr(REAL, "monotonic", lambda: time.monotonic() + 31)
    assert texts(following.read()) == ["lost"]


def test_lines_come_without_their_revision_while_the_record_cannot_be_read(pods):
    pods.write("a", 2, "one")
    (line,) = FunctionLog(pods, worlds.FUNCTION, away, Query()).load().lines
    assert (line.text, line.revision) == ("one", None)


LONG = "lambda-9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d-orders-of-the-0000"


@cases(
    whole=(KNATIVE, f"{KNATIVE}1-deployment-a", 6),
    cut_by_kubernetes=(KNATIVE, f"{KNATIVE}1-deplox7k2p", 6),
    hashed_by_knative=(LONG, "lambda-9b1deb4d-3b7d130bfe56f4bd3ddb8f99293ad85fcd12-deplox7k2p", 6),
    hashed_and_unknown=(LONG, "lambda-9b1deb4d-3b7d8196696b3451c36f9406e41a0fb7b551-deplox7k2p", None),
)
def test_a_kept_line_without_a_revision_gets_that_of_its_pods_name(revisions, pod, revision, pods):
    kept = Mock(lines=lambda *_: [PodLine(BEGAN * SECOND, pod, None, "kept")])
    parts = everything(FunctionLog(pods, worlds.FUNCTION, partial(state, named=revisions), Query(), kept))
    assert [line.revision for part in parts for line in part.lines] == [revision]


def test_a_log_that_takes_long_to_read_is_read_less_often(pods):
    pods.write("a", 1, "one")
    following, times = log(pods, follow=True), iter([0.0, 0.0])
    following._system = Mock(wraps=REAL, monotonic=lambda: next(times, 0.1))
    following.read()
    assert following._pause == pytest.approx(2)


# Lines in a bucket.

ORDERS, PRICES, OTHER = (FunctionId("shop", name) for name in ("orders", "prices", "other"))


@pytest.fixture
def kept():
    return BucketLogStore(MemoryObjects())


def test_kept_lines_of_several_pods_are_in_order_and_as_they_were_written(kept):
    chance, said = random.Random(7), " ü 👩‍👧 with  spaces and \x85 \u2028 breaks "
    pods = [
        [PodLine(at, pod, 1, said) for at in sorted(chance.sample(range(4 * SPAN), 300))] for pod in "abc"
    ]
    for part in chance.sample([lines[at : at + 50] for lines in pods for at in range(0, 300, 50)], 18):
        kept.put(ORDERS, part)
    ordered = sorted(itertools.chain(*pods))
    for since in (0, SPAN):
        assert list(kept.lines(ORDERS, since, 0)) == [one for one in ordered if one.at > since]
    assert kept.ends(ORDERS, 0) == {lines[-1].pod: lines[-1].at for lines in pods}


def line(ago, text, pod="pod-a"):
    return PodLine(time.time_ns() - ago, pod, 3, text)


@cases(10 * SECOND, 3 * HOUR, 100 * HOUR)
def test_the_last_kept_lines_are_found_at_any_age(ago, kept):
    for number in range(20):
        kept.put(ORDERS, [line(ago + number * SECOND, str(number), f"pod-{number % 3}")])
    assert [one.text for one in kept.lines(ORDERS, 0, 5)] == list("43210")


# The lines of an event's way.


@pytest.fixture
def find(pods, kept):
    async def find(since=HOUR, until=0):
        found = await ways.find("order-42", time.time_ns() - since, time.time_ns() - until)
        return [(step.function.parser_id, step.line.text) for step in found.steps], found.complete

    ways = CorrelatedLogs(pods, kept, Mock(ids=lambda: [ORDERS, PRICES, OTHER]))
    yield find
    ways.close()


def handled(id="order-42"):
    """Return the line with which a runtime ends a call of 200 ms."""
    return logged(0, "the event was handled", "1", duration_ms=200, correlation_id=id, timestamp=None).text


async def test_an_event_is_followed_through_functions_with_what_their_calls_printed_before(find, kept):
    end = line(10 * MINUTE, handled(), "pod-b")
    kept.put(PRICES, [end._replace(at=end.at - SECOND // 10, text="priced")])
    kept.put(PRICES, [end])
    kept.put(ORDERS, [line(11 * MINUTE, "not this one"), line(10 * MINUTE + SECOND, handled())])
    kept.put(OTHER, [line(10 * MINUTE, handled("order-421"), "pod-c")])
    assert await find() == ([("orders", handled()), ("prices", "priced"), ("prices", handled())], True)


async def test_lines_are_read_once_from_storage_and_pods_and_in_their_period_only(find, kept, pods):
    now, steps = int(time.time()), [("orders", "order-42 came"), ("orders", "order-42 went")]
    pods.write("pod-a", now - 60 - BEGAN, "order-42 came", function=ORDERS)
    pods.write("pod-a", now - 5 - BEGAN, "order-42 went", function=ORDERS)
    came = PodLine((now - 60) * SECOND, "pod-a", 3, "order-42 came")
    kept.put(ORDERS, [line(3 * HOUR, "order-42 long ago"), came])
    assert (await find(), await find(2 * HOUR, HOUR)) == ((steps, True), ([], True))
    assert await find(4 * HOUR, HOUR) == ([("orders", "order-42 long ago")], True)
    kept.search = away
    assert await find() == (steps, False)
    with pytest.raises(DependencyUnavailable):
        await find(4 * HOUR, HOUR)


@cases(("SECONDS", 0, ""), ("MAX_LINES", 2, "34"))
async def test_a_search_beyond_a_limit_is_incomplete(limit, value, numbers, find, kept, monkeypatch):
    kept.put(ORDERS, [line(MINUTE - number * SECOND, f"order-42 {number}") for number in range(5)])
    monkeypatch.setattr(queries, limit, value)
    assert await find() == ([("orders", f"order-42 {number}") for number in numbers], False)
