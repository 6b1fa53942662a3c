"""No request or scan keeps memory in proportion to the queue, whatever its dead letters name."""

import asyncio
import contextlib
import datetime
import json
import tracemalloc
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from automation.dead_letters import counts, model, stores, views
from automation.dead_letters.filters import MAX_COUNT, Query
from automation.dead_letters.manager import MAX_SELECTED_BYTES, DeadLetterManager, ReplayPolicy
from automation.dead_letters.shares import DeadLetterShares
from automation.events.http_event import HttpEvent
from automation.events.size_limits import MAX_DATA_BYTES
from components.manifests.function import START_EVENT
from tests.automation.dead_letters.test_dead_letters import binary, manager_of, stored, structured
from tests.automation.dead_letters.test_overflow import BACKLOG_FULL
from tests.automation.factories import NOW, at
from tests.automation.tables import cases

MIB = 2**20
WAITING = stores.DeadLetterQueue.WAITING
POLICY = ReplayPolicy(gap_seconds=0, has_consumer=True)


class GeneratedQueue:
    """Builds each dead letter during the scan, so that only what the caller keeps stays in memory."""

    def __init__(self, length, build):
        self._length, self._build = length, build

    def open(self, place):
        return contextlib.nullcontext(self)

    async def scan(self, visitor):
        selected = []
        for message in map(self._build, range(self._length)):
            if (visit := visitor(message)) is stores.Visit.STOP:
                return selected, False
            if visit is stores.Visit.HOLD:
                selected.append(stores.SelectedMessage(message=message, receipt=None))
            if visit is stores.Visit.MARK:
                selected.append(stores.SelectedMessage(message=replace(message, body=b""), receipt=None))
        return selected, True

    async def target(self):
        return stores.ReplayTarget(waiting=0, takers=1)

    async def replay(self, selected, message):
        await asyncio.sleep(0)  # Concurrent messages stay in memory until their confirmation.

    async def delete(self, selected):
        pass


def build_long_letter(number, name):
    """Return overflow or a crashed invocation, with a unique attribute of 60 KB."""
    failure = BACKLOG_FULL if number % 2 else {"knativeerrorcode": "502", "knativeerrordest": "http://f"}
    attributes = {"id": str(number), "source": "network.notifi.acme", "type": START_EVENT, "subject": "pay"}
    attributes |= {"replaycount": "1", **failure}
    attributes[name] += f"-{number}".ljust(60_000, "x")
    event = HttpEvent(attributes=attributes, content_type="", body=b"", structured=False)
    stored_at = datetime.datetime.now(datetime.UTC) - datetime.timedelta(hours=1)
    return model.to_stored_message(event, retries=0, most_replays=3, now=stored_at)


async def count(queue):
    store = Mock(depth=AsyncMock(return_value=1), poison_depth=AsyncMock(return_value=1))
    shares = DeadLetterShares()
    report = await counts.DeadLetterCounts(store, queue, POLICY, shares, 50_000).read()
    return report, shares.usage[WAITING]


@contextlib.contextmanager
def limit_memory(max_bytes):
    tracemalloc.start()
    try:
        yield
        assert tracemalloc.get_traced_memory()[1] < max_bytes
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("name", ["id", "source", "subject", "knativeerrordest"])
@cases(
    list=(lambda manager: manager.list(WAITING, Query(count=MAX_COUNT)), 6 * MIB),
    status=(lambda manager: manager.status(), MIB),
    purge=(lambda manager: manager.purge(WAITING, Query(count=MAX_COUNT)), MAX_SELECTED_BYTES + 2 * MIB),
    replay=(lambda manager: manager.replay(WAITING, Query(count=MAX_COUNT)), MAX_SELECTED_BYTES + 2 * MIB),
    schedule=(lambda manager: manager.replay_due(), MAX_SELECTED_BYTES + 2 * MIB),
)
async def test_long_attributes_stay_within_the_budget(send, max_bytes, name):
    manager = DeadLetterManager(GeneratedQueue(700, lambda n: build_long_letter(n, name)), POLICY, Mock())
    with limit_memory(max_bytes):
        await send(manager)


@pytest.mark.virtual_clock
@cases("source", "subject")
async def test_counts_keep_no_long_names(name):
    with limit_memory(MIB):
        _, usage = await count(GeneratedQueue(100, lambda number: build_long_letter(number, name)))
    assert usage.lengths.total() == 100


@pytest.mark.virtual_clock
async def test_counts_tell_a_limited_number_of_tenants_apart(monkeypatch):
    def build(number):
        return stored(binary(type=START_EVENT, source=f"network.notifi.t{number % 5}", subject="pay"))

    monkeypatch.setattr(counts, "_MAX_NAMES", 2)

    report, usage = await count(GeneratedQueue(10, build))

    assert (list(report["functions"]), usage.lengths) == (["t0/pay", "t1/pay"], {"t0": 2, "t1": 2, "": 6})


async def test_one_purge_removes_many_large_events_with_their_outcomes():
    def build(number):
        return stored(
            binary(bytes(MIB), id=str(number), type=START_EVENT, subject="pay", knativeerrorcode="500")
        )

    queue = GeneratedQueue(40, build)
    queue.replay = AsyncMock()
    with limit_memory(8 * MIB):
        report = await DeadLetterManager(queue, POLICY, Mock()).purge(WAITING, Query(count=MAX_COUNT))

    assert (report["purged"], report["complete"], queue.replay.await_count) == (40, True, 40)


@pytest.mark.virtual_clock
async def test_few_large_events_are_not_counted_after_each_change():
    queue = GeneratedQueue(20, lambda number: stored(binary(bytes(MIB), id=str(number))))
    queue.scan = AsyncMock(wraps=queue.scan)
    store = Mock(depth=AsyncMock(side_effect=[20, 19, 200]), poison_depth=AsyncMock(return_value=20))
    counter, scans = counts.DeadLetterCounts(store, queue, POLICY, DeadLetterShares(), 50_000), []

    for _ in range(3):
        await counter.read()
        scans.append(queue.scan.await_count)

    assert scans == [2, 2, 4]


async def test_list_keeps_only_its_page():
    queue = GeneratedQueue(2000, lambda number: stored(binary(id=str(number)), at(-number)))
    with limit_memory(MIB // 4):
        page = await DeadLetterManager(queue, POLICY, Mock()).list(WAITING, Query(count=2))
    assert ([letter["event_id"] for letter in page["letters"]], page["total"]) == (["1999", "1998"], 2000)


async def test_pages_that_end_early_skip_nothing():
    numbers = [number * 37 % 120 for number in range(120)]
    manager = manager_of([stored(binary(id=str(n), subject="s" * (n % 2 * 70_000)), at(n)) for n in numbers])

    pages = [await manager.list(WAITING, Query(count=MAX_COUNT))]
    while after := pages[-1]["next"]:
        pages.append(await manager.list(WAITING, Query(count=MAX_COUNT), after=after))

    assert len(pages) == 3
    assert [int(letter["event_id"]) for page in pages for letter in page["letters"]] == sorted(numbers)


@cases({"data": "\U0001f600" + "x" * MAX_DATA_BYTES}, {"data_base64": "QUJD" * (MAX_DATA_BYTES // 4)})
def test_large_data_is_copied_only_once_at_a_time(data):
    message = stored(structured(**data))
    with limit_memory(1.1 * MAX_DATA_BYTES):
        replayed = views.to_replay_message(message, views.describe(message, most_replays=3))
    assert json.loads(replayed.body).items() > data.items()


def test_oversized_attributes_of_an_amqp_publisher_are_shortened():
    body = json.dumps({"id": "e", "subject": "s" * MIB}).encode()
    event = HttpEvent(
        attributes=binary().attributes, content_type=structured().content_type, body=body, structured=True
    )
    assert len(json.dumps(views.describe(stored(event), most_replays=3).document(NOW))) < 2000


async def test_large_replays_run_one_by_one_within_the_reserved_memory():
    steps = []

    def build_overflow(number):
        letter = binary(b"x" * 2 * MIB, id=str(number), **BACKLOG_FULL)
        return model.to_stored_message(letter, retries=0, most_replays=3, now=NOW)

    @contextlib.asynccontextmanager
    async def reserve(size_bytes):
        steps.append("reserve")
        await asyncio.sleep(0)
        yield
        steps.append("release")

    queue = GeneratedQueue(3, build_overflow)
    await DeadLetterManager(queue, POLICY, Mock(), reserve_memory=reserve).replay_overflow()

    assert steps == ["reserve", "release"] * 3


async def test_outcomes_of_long_event_ids_are_published_in_small_batches():
    def build(number):
        escaped_id = str(number).ljust(60_000, "\x01")  # JSON needs six bytes for each of these.
        return stored(binary(id=escaped_id, type=START_EVENT, subject="pay", knativeerrorcode="500"))

    manager = DeadLetterManager(GeneratedQueue(50, build), POLICY, Mock())
    with limit_memory(40 * MIB):
        await manager.purge(WAITING, Query(count=MAX_COUNT))
