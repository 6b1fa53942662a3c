"""Function logs from pods and storage: ordering, resuming, following and correlation."""

import itertools
import random
import time
from dataclasses import replace
from functools import partial
from unittest.mock import Mock

import pytest

from automation.builds.log_lines import MAX_LINE_BYTES
from automation.errors import DependencyUnavailable
from automation.events.function_filter import FunctionFilter
from automation.events.model import FunctionId
from automation.logs import event_logs, queries, sources
from automation.logs.event_logs import CorrelatedLogs, LogSearch
from automation.logs.lines import SECOND, PodLine
from automation.logs.queries import FunctionLog, Query
from automation.logs.stage_logs import LISTING_SECONDS, POLLS_PER_SECOND, StageLog
from automation.logs.stored_logs import HOUR, MINUTE, SPAN, BucketLogStore
from kn_common.system import REAL
from tests.automation import factories
from tests.automation.fakes import KNATIVE, START_EPOCH, Pods, raise_unavailable
from tests.automation.logs.test_lines import logged
from tests.automation.memory_stores import MemoryObjects
from tests.automation.tables import cases

pytestmark = pytest.mark.virtual_clock


@pytest.fixture
def pods():
    return Pods()


def state(_=None, named=KNATIVE):
    """Return a function whose revisions 6 and 7 are the first and the second for Knative."""
    running = factories.running()
    newest = replace(running.deployment, number=7, revision=f"{named}2")
    return replace(running, deployment=newest, previous=(replace(newest, number=6, revision=f"{named}1"),))


def log(pods, **query):
    return FunctionLog(pods, factories.FUNCTION, state, Query(**query))


def texts(*parts):
    return [line.text for part in parts for line in part.lines]


def read_all(reading):
    """Return all parts of a log that is not followed."""
    parts = [reading.read()]
    while not parts[-1].ended:
        parts.append(reading.read())
    return parts


def test_follow_survives_pod_turnover(pods):
    pods.write("a", 1, "one")
    following = FunctionLog(pods, factories.FUNCTION, recorded := Mock(wraps=state), Query(follow=True))
    first = following.read()
    pods.written.clear()
    gone, quiet = following.read(), following.read()
    pods.write("b", 9, "two", revision=2)
    back = following.read()
    pods.write("b", 9.5, "three", revision=2)
    assert (texts(first), first.pods, gone.pods, quiet.pods) == (["one"], 1, 0, None)
    assert (texts(back), back.pods, texts(following.read())) == (["two"], 1, ["three"])
    assert recorded.call_count == 2
    following.close()
    assert following.read().ended


AT_1_5 = START_EPOCH * SECOND + 1_500_000_000
MANY, RESTART = [(1 + number / 100, f"line {number}") for number in range(60)], None
"""Sixty lines in one second need many reads."""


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
def test_pod_lines_are_complete_and_ordered(written, query, lines, pods, monkeypatch):
    monkeypatch.setattr(sources, "INITIAL_READ_BYTES", 200)
    for entry in written:
        pods.write("a", *entry) if entry else pods.restart("a")
    parts = read_all(log(pods, **query))
    assert (texts(*parts), parts[0].pods) == (lines, int(bool(lines)))


def test_lines_of_all_pods_are_merged_in_order(pods, monkeypatch):
    monkeypatch.setattr(sources, "INITIAL_READ_BYTES", 200)
    for second, text in MANY:
        pods.write("old", second, text)
        pods.write("new", second + 0.001, text, revision=2)
    merged, both = [line for part in read_all(log(pods)) for line in part.lines], [("old", 6), ("new", 7)]
    assert [line[1:] for line in merged] == [(*pod, text) for _, text in MANY for pod in both]
    assert merged[1].at == START_EPOCH * SECOND + 1_001_000_000


def test_retries_transient_failures_only(pods):
    pods.write("a", 1, "one")
    following = log(pods, follow=True)
    pods.down = 3
    assert texts(*(following.read() for _ in range(4))) == ["one"]
    pods.down = queries.MAX_FAILURES
    assert texts(*(following.read() for _ in range(queries.MAX_FAILURES - 1))) == []
    with pytest.raises(DependencyUnavailable):
        following.read()


def test_lost_node_omits_only_its_pods(pods):
    pods.write("a", 1, "lost")
    pods.write("b", 2, "one")
    pods.lost = {"a"}
    (part,), pods.reads["a"], following = read_all(log(pods)), 0, log(pods, follow=True)
    assert (texts(part), part.unread) == (["one"], "a: no route to host")
    first = following.read()
    pods.write("b", 3, "two")
    second = following.read()
    assert (texts(first, second), first.unread, second.unread) == (["one", "two"], "a: no route to host", "")
    assert pods.reads["a"] == 1, "it may take long to find out that there is no answer"
    pods.lost.clear()
    time.sleep(queries.UNREADABLE_RETRY_SECONDS)
    assert texts(following.read()) == ["lost"]


def test_unreadable_record_omits_revision(pods):
    pods.write("a", 2, "one")
    (line,) = FunctionLog(pods, factories.FUNCTION, raise_unavailable, Query()).read().lines
    assert (line.text, line.revision) == ("one", None)


LONG = "lambda-9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d-orders-of-the-0000"


@cases(
    whole=(KNATIVE, f"{KNATIVE}1-deployment-a", 6),
    cut_by_kubernetes=(KNATIVE, f"{KNATIVE}1-deplox7k2p", 6),
    hashed_by_knative=(LONG, "lambda-9b1deb4d-3b7d130bfe56f4bd3ddb8f99293ad85fcd12-deplox7k2p", 6),
    hashed_and_unknown=(LONG, "lambda-9b1deb4d-3b7d8196696b3451c36f9406e41a0fb7b551-deplox7k2p", None),
)
def test_revision_is_inferred_from_pod_name(revisions, pod, revision, pods):
    stored = Mock(lines=lambda *_: [PodLine(START_EPOCH * SECOND, pod, None, "kept")])
    parts = read_all(FunctionLog(pods, factories.FUNCTION, partial(state, named=revisions), Query(), stored))
    assert [line.revision for part in parts for line in part.lines] == [revision]


def test_slow_log_is_polled_less_often(pods):
    pods.write("a", 1, "one")
    following, times = log(pods, follow=True), iter([0.0, 0.0])
    following._system = Mock(wraps=REAL, monotonic=lambda: next(times, 0.1))
    following.read()
    assert following.pause == pytest.approx(2)


# Lines in a bucket.

ORDERS, PRICES, OTHER = (FunctionId("shop", name) for name in ("orders", "prices", "other"))


@pytest.fixture
def kept():
    return BucketLogStore(MemoryObjects())


def test_stored_lines_are_ordered_and_verbatim(kept):
    chance, text = random.Random(7), " ü 👩‍👧 with  spaces and \x85 \u2028 breaks "
    pods = [
        [PodLine(at, pod, 1, text) for at in sorted(chance.sample(range(4 * SPAN), 300))] for pod in "abc"
    ]
    for part in chance.sample([lines[at : at + 50] for lines in pods for at in range(0, 300, 50)], 18):
        kept.put(ORDERS, part)
    ordered = sorted(itertools.chain(*pods))
    for since in (0, SPAN):
        assert list(kept.lines(ORDERS, since, 0)) == [entry for entry in ordered if entry.at > since]
    assert kept.last_line_times(ORDERS, 0) == {lines[-1].pod: lines[-1].at for lines in pods}


def line(ago, text, pod="pod-a"):
    return PodLine(time.time_ns() - ago, pod, 3, text)


@cases(10 * SECOND, 3 * HOUR, 100 * HOUR)
def test_tail_finds_stored_lines_of_any_age(ago, kept):
    for number in range(20):
        kept.put(ORDERS, [line(ago + number * SECOND, str(number), f"pod-{number % 3}")])
    assert [entry.text for entry in kept.lines(ORDERS, 0, 5)] == list("43210")


# Lines with a correlation ID.


@pytest.fixture
def find(pods, kept):
    async def find(since=HOUR, until=0):
        period = {"since": time.time_ns() - since, "until": time.time_ns() - until}
        result = await correlated.find(
            LogSearch(functions=FunctionFilter(), correlation_id="order-42", **period)
        )
        return [(step.function.parser_id, step.line.text) for step in result.steps], result.complete

    correlated = CorrelatedLogs(pods, kept, Mock(ids=lambda *_, **__: [ORDERS, PRICES, OTHER]))
    yield find
    correlated.close()


def handled(id="order-42"):
    """Return the line with which a runtime ends a call of 200 ms."""
    return logged(0, "the event was handled", "1", duration_ms=200, correlation_id=id, timestamp=None).text


async def test_correlates_lines_across_functions(find, kept):
    end = line(10 * MINUTE, handled(), "pod-b")
    kept.put(PRICES, [end._replace(at=end.at - SECOND // 10, text="priced")])
    kept.put(PRICES, [end])
    kept.put(ORDERS, [line(11 * MINUTE, "not this one"), line(10 * MINUTE + SECOND, handled())])
    kept.put(OTHER, [line(10 * MINUTE, handled("order-421"), "pod-c")])
    assert await find() == ([("orders", handled()), ("prices", "priced"), ("prices", handled())], True)


async def test_search_deduplicates_and_respects_period(find, kept, pods):
    now, steps = int(time.time()), [("orders", "order-42 came"), ("orders", "order-42 went")]
    pods.write("pod-a", now - 60 - START_EPOCH, "order-42 came", function=ORDERS)
    pods.write("pod-a", now - 5 - START_EPOCH, "order-42 went", function=ORDERS)
    came = PodLine((now - 60) * SECOND, "pod-a", 3, "order-42 came")
    kept.put(ORDERS, [line(3 * HOUR, "order-42 long ago"), came])
    assert (await find(), await find(2 * HOUR, HOUR)) == ((steps, True), ([], True))
    assert await find(4 * HOUR, HOUR) == ([("orders", "order-42 long ago")], True)
    kept.search = raise_unavailable
    assert await find() == (steps, False)
    with pytest.raises(DependencyUnavailable):
        await find(4 * HOUR, HOUR)


async def test_search_over_line_limit_is_incomplete(find, kept, monkeypatch):
    kept.put(ORDERS, [line(MINUTE - number * SECOND, f"order-42 {number}") for number in range(5)])
    monkeypatch.setattr(event_logs, "MAX_LINES", 2)
    assert await find() == ([("orders", "order-42 3"), ("orders", "order-42 4")], False)


async def test_search_over_time_limit_is_incomplete(find, kept, pods):
    kept.put(ORDERS, [line(MINUTE, "order-42")])
    pods.pods = lambda function: time.sleep(event_logs.SEARCH_TIMEOUT_SECONDS) or []
    assert await find() == ([], False)


def stage_log(pods, functions, kept=None, **query):
    def create_log(function):
        def own_pods(_):
            return [pod for pod in pods.pods(None) if FunctionId.from_labels(pod) == function]

        return FunctionLog(Mock(pods=own_pods, read=pods.read), function, state, Query(**query), kept)

    return StageLog(lambda: functions, create_log, follow=query.get("follow", False))


def stage_lines(parts):
    return [(function, line.text) for part in parts for function, line in part.lines]


def test_stage_log_is_in_time_order_across_batches(pods, monkeypatch):
    monkeypatch.setattr(queries, "_BATCH_LINES", 2)
    kept = BucketLogStore(MemoryObjects())
    kept.put(ORDERS, [PodLine((START_EPOCH + at) * SECOND, "a", 6, str(at)) for at in (1, 2, 3, 5, 6)])
    for second in (4, 7):
        pods.write("b", second, str(second), function=PRICES)

    parts = read_all(stage_log(pods, [ORDERS, PRICES], kept, after=1))

    assert stage_lines(parts) == [(PRICES if at in (4, 7) else ORDERS, str(at)) for at in range(1, 8)]


@cases(False, True)
def test_unreadable_function_does_not_hold_back_the_stage_log(follow, pods):
    pods.write("a", 1, "lost", function=ORDERS)
    pods.write("b", 2, "price", function=PRICES)
    pods.lost.add("a")
    reading = stage_log(pods, [ORDERS, PRICES], follow=follow)

    parts = [reading.read() for _ in range(20)]

    assert stage_lines(parts) == [(PRICES, "price")]
    assert [part.unread for part in parts if part.unread] == [f"{ORDERS.parser_id}: no route to host"]
    assert parts[-1].ended is not follow


def test_followed_stage_log_finds_new_functions(pods):
    following = stage_log(pods, functions := [], follow=True)
    assert not following.read().ended
    functions.append(PRICES)
    pods.write("b", 2, "price", function=PRICES)

    time.sleep(LISTING_SECONDS)

    assert stage_lines([following.read()]) == [(PRICES, "price")]
    following.close()
    assert following.read().ended


def test_cost_of_a_followed_stage_log_does_not_grow_with_the_stage(pods):
    functions = [FunctionId("shop", f"f{number}") for number in range(5 * POLLS_PER_SECOND)]
    following, pods.pods = stage_log(pods, functions, follow=True), Mock(return_value=[])
    until = time.monotonic() + 9

    while time.monotonic() < until:
        following.read()

    assert pods.pods.call_count == 2 * len(functions)


async def read_all_pages(logs, **fields):
    search, pages = LogSearch(since=time.time_ns() - HOUR, until=time.time_ns(), **fields), []
    while not pages or search.before:
        pages.insert(0, page := await logs.find(search))
        search = replace(search, before=page.before)
    logs.close()
    return [[step.line.text for step in page.steps] for page in pages]


async def test_pages_of_a_search_keep_an_invocation_whole(pods, kept, monkeypatch):
    end = line(MINUTE, handled())
    printed = [end._replace(at=end.at - (3 - number) * 1000, text=f"step {number}") for number in range(3)]
    kept.put(ORDERS, [*printed, end])
    kept.put(PRICES, [line(MINUTE, "order-42 of another function")])
    monkeypatch.setattr(event_logs, "MAX_LINES", 2)
    orders, unlisted = FunctionFilter(**vars(ORDERS)), Mock(spec=[])

    pages = await read_all_pages(
        CorrelatedLogs(pods, kept, unlisted), functions=orders, correlation_id="order-42"
    )

    assert pages == [["step 0", "step 1"], ["step 2", handled()]]


async def test_pages_of_a_search_lose_no_lines_of_one_timestamp(pods, kept, monkeypatch):
    first = line(MINUTE, "")
    kept.put(ORDERS, [first._replace(text=f"order-42 {number}") for number in range(3)])
    monkeypatch.setattr(event_logs, "MAX_LINES", 2)
    logs = CorrelatedLogs(pods, kept, Mock())

    pages = await read_all_pages(logs, functions=FunctionFilter(**vars(ORDERS)), correlation_id="order-42")

    assert [text for page in pages for text in page] == [f"order-42 {number}" for number in range(3)]


async def test_search_returns_all_that_an_invocation_printed(find, kept):
    end = line(MINUTE, handled())
    kept.put(
        ORDERS, [*(end._replace(at=end.at - 300 + step, text=f"step {step}") for step in range(300)), end]
    )
    assert len((await find())[0]) == 301


async def test_search_of_a_pod_that_was_read_in_part_is_incomplete(find, pods, monkeypatch):
    pods.write("pod-a", int(time.time()) - 5 - START_EPOCH, "order-42", function=ORDERS)
    monkeypatch.setattr(event_logs.PodReader, "read", lambda *_: ([], True))
    assert await find() == ([], False)


async def test_search_that_runs_out_of_time_continues_on_the_next_page(pods, kept):
    texts = [f"order-42 {minutes}" for minutes in (50, 40, 30, 20, 10)]
    for text in texts:
        kept.put(ORDERS, [line(int(text[-2:]) * MINUTE, text)])

    def search_slowly(*arguments):
        for batch in kept.search(*arguments):
            time.sleep(event_logs.SEARCH_TIMEOUT_SECONDS * 0.4)
            yield batch

    logs = CorrelatedLogs(pods, Mock(search=search_slowly), Mock())
    pages = await read_all_pages(logs, functions=FunctionFilter(**vars(ORDERS)), correlation_id="order-42")

    assert ([text for page in pages for text in page], len(pages) > 1) == (texts, True)


def test_tail_limits_stored_and_live_lines_of_all_pods_together(pods, kept):
    kept.put(ORDERS, [line(HOUR - number, f"stored {number}", "pod-gone") for number in range(3)])
    for number in range(4):
        pods.write(
            f"pod-{number % 2}", time.time() - START_EPOCH - 9 + number, f"live {number}", function=ORDERS
        )

    def read_tail(count):
        batch = queries.FunctionLog(pods, ORDERS, raise_unavailable, queries.Query(tail=count), kept).poll()
        return [each.text for each in batch.lines]

    assert read_tail(3) == ["live 1", "live 2", "live 3"]
    assert read_tail(5) == ["stored 2", "live 0", "live 1", "live 2", "live 3"]
