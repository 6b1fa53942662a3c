"""Tests for event queues: ordering, concurrency, superseding, duplicates, limits, shutdown."""

import asyncio
import threading
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from automation.errors import DependencyUnavailable, Saturated, SourceNotFound
from automation.events.model import Batch, FunctionId, Reply, Sender
from automation.functions.duplicates import DUPLICATE_CACHE_SECONDS
from automation.updates.event_queues import EventQueues
from tests.automation.factories import at, delete, dry, start, with_meta
from tests.automation.tables import cases, expect_error

ERRORS = {"wrong": SourceNotFound, "away": DependencyUnavailable, "defect": KeyError}


class Queues(EventQueues):
    """Handles events after `gate` is set. The event ID selects the outcome."""

    def __init__(self, threads=4):
        super().__init__(self.handle, threads=threads, limit=10)
        self.gate = threading.Event()
        self.started = threading.Semaphore(0)
        self.handled = []
        self.contexts = {}

    def handle(self, event, superseded):
        self.started.release()
        assert self.gate.wait(10)
        id = event.meta.id
        self.handled.append("<".join([id, *(meta.id for meta in superseded)]))
        self.contexts[id] = getattr(event, "contexts", ())
        if id in ERRORS:
            raise ERRORS[id]("as its id says")
        return Reply(status="done", message=id, decided=id != "known", repeated=id == "recorded")

    async def put(self, *events, running=0):
        """Submit events in order, wait until `running` have started, and return their tasks."""
        tasks = []
        for event in events:
            tasks.append(asyncio.create_task(self.submit(event)))
            await asyncio.sleep(0)
        for _ in range(running):
            assert await asyncio.to_thread(self.started.acquire, timeout=10)
        return tasks

    async def drain(self, answers):
        """Set the gate and return one word for each result."""
        self.gate.set()
        results = await asyncio.wait_for(asyncio.gather(*answers, return_exceptions=True), 20)
        return " ".join(map(summarize_result, results))


def summarize_result(end):
    return ("again" if end.repeated else end.status) if isinstance(end, Reply) else type(end).__name__


@pytest.fixture
async def queues():
    queues = Queues()
    yield queues
    queues.gate.set()
    await queues.close(5)


def for_function(parser, event, third_party="tp1"):
    return replace(event, function=FunctionId(third_party, parser))


def functions(count):
    return [for_function(f"p{number}", delete(f"d{number}")) for number in range(count)]


def redelivered(event, **attributes):
    """Return the event as a redelivery."""
    return with_meta(event, traceparent=f"00-{'1' * 32}-{'2' * 16}-01", correlation_id="other", **attributes)


def batch(*events):
    together = Batch()
    return [redelivered(event, batch=together) for event in events]


A, B, C, AWAY = start("a"), start("b"), start("c"), delete("away")
DOWN = "DependencyUnavailable"
OTHERS = ({"dry_run": True}, {"plan_id": "p"}, {"source": "x"}, {"sender": Sender(name="ann")})


@cases(
    in_order=([delete("a"), delete("b"), delete("c")], "a b c", "done done done"),
    newer_builds_supersede=([A, B, C], "c<a<b", "superseded superseded done"),
    older_ones_do_not=([start("a", at(2)), start("b", at(1))], "a b", "done done"),
    nor_one_of_the_same_id=([A, start("a", force=True)], "a a", "done done"),
    nor_a_retry=([A, start("b", retry=True)], "a b", "done done"),
    nor_one_without_force=([start("a", force=True), B], "a b", "done done"),
    nor_one_that_is_known=([A, start("known")], "known<a a", "done done"),
    dry_runs_stand_apart=([A, dry(C), B], "c b<a", "superseded done done"),
    the_newest_fails=([A, B, start("wrong")], "wrong<a<b b<a", "superseded done SourceNotFound"),
    a_defect_ends_one_event=([delete("defect"), A], "defect a", "DeployFailed done"),
    a_batch_goes_on_after_a_mistake=(batch(delete("wrong"), A), "wrong a", "SourceNotFound done"),
    a_batch_waits_for_a_retry=([*batch(AWAY, delete("a")), B], "away b", f"{DOWN} OutOfOrder done"),
    also_that_of_a_repetition=([AWAY, *batch(AWAY, delete("a"))], "away", f"{DOWN} {DOWN} OutOfOrder"),
    repetitions_share_the_reply=([A, redelivered(A), redelivered(A)], "a", "done again again"),
    and_the_error=([AWAY] * 3, "away", f"{DOWN} {DOWN} {DOWN}"),
)
async def test_queued_event_order_and_results(events, handled, answers, queues):
    """`c<a` means that c supersedes a."""
    assert await queues.drain(await queues.put(delete("first"), *events)) == f"done {answers}"
    assert " ".join(queues.handled) == f"first {handled}"


@given(st.lists(st.tuples(st.sampled_from("fgh"), st.sampled_from([start, start, delete])), max_size=9))
async def test_every_event_is_handled_or_superseded_once_and_in_order(commands):
    events = [for_function(name, make(f"{name}{number}")) for number, (name, make) in enumerate(commands)]
    queues = Queues()
    try:
        results = await queues.drain(await queues.put(*events))
    finally:
        await queues.close(5)

    groups = [handled.split("<") for handled in queues.handled]
    handled_ids = [group[0] for group in groups]
    assert sorted(id for group in groups for id in group) == sorted(event.meta.id for event in events)
    assert results.split() == ["done" if event.meta.id in handled_ids else "superseded" for event in events]
    assert all(id[0] == newest[0] and id < newest for newest, *superseded in groups for id in superseded)
    assert sorted(handled_ids, key=lambda id: id[0]) == sorted(handled_ids)


async def test_failed_batch_blocks_only_its_function(queues):
    fails, newer, other = batch(AWAY, B, for_function("another", C))
    assert await queues.drain(await queues.put(fails, A, newer, other)) == f"{DOWN} done OutOfOrder done"


async def test_superseded_build_references_successor(queues):
    answers = await queues.put(delete("first"), *(start(id, context_id=f"ctx-{id}") for id in "abc"))
    await queues.drain(answers)
    assert answers[1].result().fields == {"event_id": "a", "superseded_by": "c"}
    assert sorted(queues.contexts["c"]) == ["ctx-a", "ctx-b", "ctx-c"]


@cases(
    *(redelivered(A, **one) for one in OTHERS),
    start("a", language="go"),
    for_function("other", A),
    delete("a"),
)
async def test_same_id_with_different_content_is_not_duplicate(other, queues):
    answers = await queues.put(A, running=1) + await queues.put(other, other)
    assert (await queues.drain(answers), queues.handled) == ("done done again", ["a", "a"])


async def test_saturated_tenant_does_not_block_others(queues):
    loud = await queues.put(*functions(10), running=4)
    assert (queues.stats.active, queues.stats.queue_depth) == (4, 6)
    with expect_error("10 events of tp1 are queued", Saturated) as error:
        await queues.submit(A)
    quiet = await queues.put(for_function("p", A, "tp2"), running=1)
    assert (error.value.retry_after, queues.stats.active, queues.stats.queue_depth) == (5, 5, 6)
    assert await queues.drain(loud + quiet) == " ".join(["done"] * 11)
    assert (queues.stats.active, queues.stats.queue_depth, (await queues.submit(A)).status) == (0, 0, "done")


async def test_duplicates_have_separate_limit(queues):
    answers = await queues.put(A, running=1) + await queues.put(*[redelivered(A)] * 100)
    with expect_error("100 repeated events of tp1 are queued", Saturated):
        await queues.submit(A)
    answers += await queues.put(*functions(9))
    assert (await queues.drain(answers)).split() == ["done", *["again"] * 100, *["done"] * 9]


@pytest.mark.virtual_clock
async def test_caches_only_recorded_duplicates(queues):
    """The cache expires. It also serves a full queue, because senders then retry whole batches."""
    for event in (AWAY, AWAY, A, A):
        await queues.drain(await queues.put(event))
    first = await queues.submit(recorded := delete("recorded"))
    assert queues.handled == ["away", "away", "a", "a", "recorded"]
    queues.gate.clear()
    full = await queues.put(*functions(10))
    assert await queues.submit(redelivered(recorded)) == first
    await queues.drain(full)
    await asyncio.sleep(DUPLICATE_CACHE_SECONDS + 1)
    await queues.submit(recorded)
    assert queues.handled.count("recorded") == 2


@cases(([0], "CancelledError"), ([0, 2], "CancelledError again CancelledError"))
async def test_handles_event_after_sender_disconnects(gone, told, queues):
    answers = await queues.put(*[A] * (gone[-1] + 1), running=1)
    for index in gone:
        answers[index].cancel()
    await asyncio.wait([answers[index] for index in gone])
    assert (queues.stats.active, queues.stats.queue_depth) == (1, 0)
    assert await queues.drain(answers + await queues.put(delete("b"))) == f"{told} done"
    assert queues.handled == ["a", "b"]


async def test_idle_functions_use_no_memory(queues):
    await queues.drain(await queues.put(*functions(5), A, B))
    await asyncio.sleep(0)
    assert [name for name, one in vars(queues).items() if isinstance(one, dict | set) and one] == ["contexts"]


@pytest.mark.virtual_clock
@cases((10, "done superseded done"), (5, f"{DOWN} {DOWN} {DOWN}"))
async def test_shutdown_rejects_new_events_and_drains_queue(grace, told):
    answers = await (queues := Queues(threads=1)).put(delete("first"), A, B, running=1)
    closing = asyncio.create_task(queues.close(grace))
    await (closing if grace < 10 else asyncio.sleep(0))
    with expect_error("shutting down", DependencyUnavailable):
        await queues.submit(C)
    assert await queues.drain(answers) == told
    await closing
