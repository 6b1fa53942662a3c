"""How deliveries share the stored data of events, within a limited memory."""

import asyncio
import contextlib
from collections import Counter

import pytest

from automation.consumer import stored_deliveries
from automation.consumer.backlogs import Subscriber
from automation.consumer.http_client import HttpResponse
from automation.consumer.stored_deliveries import (
    EXPIRED,
    MAX_BYTES,
    UNAVAILABLE,
    DataMissing,
    StoredDeliveries,
)
from automation.events.model import FunctionId
from automation.events.stored_data import Reference
from kn_common.system import REAL

pytestmark = pytest.mark.virtual_clock

BLOCK_BYTES = 6_000_000
READ_SECONDS = 0.05


def refer(number, size_bytes=BLOCK_BYTES):
    return Reference(f"{1_800_000_000 + number}-{'0' * 32}", size_bytes, "application/json")


def subscriber(tenant, name="parser"):
    return Subscriber(f"{tenant}-{name}", FunctionId(tenant, name))


def build_data(reference):
    return (reference.key.encode() * (reference.size_bytes // 43 + 1))[: reference.size_bytes]


class Consumer:
    """Its control plane has every block, unless `failure` is set."""

    def __init__(self):
        self.reads, self.failure, self.peak_bytes = Counter(), None, 0
        self.stored = StoredDeliveries(self, "http://control-plane/foreign-events", REAL)
        self.tasks = []

    async def request(self, method, url, *_):
        self.reads[key := url.rpartition("/")[2]] += 1
        self.peak_bytes = max(self.peak_bytes, sum(each.size_bytes for each in self.stored._copies))
        await asyncio.sleep(READ_SECONDS)
        return self.failure or HttpResponse(200, {}, build_data(refer(0)._replace(key=key)))

    async def deliver(self, reference, receiver, stall_seconds=0.0):
        """Returns the seconds that it took. The function stalls after the first piece."""
        started_at, pieces, offset = REAL.monotonic(), [], 0
        async with self.stored.open(reference, receiver) as body:
            while offset < body.size_bytes:
                pieces.append(await body.read(offset))
                await asyncio.sleep(0 if offset else stall_seconds)
                offset += len(pieces[-1])
        assert b"".join(pieces) == build_data(reference)
        return REAL.monotonic() - started_at

    def start(self, *arguments):
        self.tasks.append(asyncio.create_task(self.deliver(*arguments)))


@pytest.fixture
async def consumer():
    yield (consumer := Consumer())
    consumer.stored.close()
    for task in consumer.tasks:
        task.cancel()
    await asyncio.gather(*consumer.tasks, return_exceptions=True)


async def test_subscribers_share_one_read(consumer):
    await asyncio.gather(*(consumer.deliver(refer(1), subscriber(f"t{number}")) for number in range(20)))
    await consumer.deliver(refer(1), subscriber("late"))

    assert (consumer.reads, consumer.peak_bytes) == ({refer(1).key: 1}, BLOCK_BYTES)


async def test_functions_that_do_not_read_delay_a_new_block_by_at_most_a_second(consumer):
    for number in range(90):
        consumer.start(refer(number), subscriber(f"hanging{number % 30}"), 300)

    for number in range(100, 106):
        await asyncio.sleep(1)
        assert await consumer.deliver(refer(number), subscriber("healthy")) < 1.2
    await asyncio.sleep(10)

    assert await consumer.deliver(refer(200), subscriber("healthy")) < 2 * READ_SECONDS
    assert consumer.peak_bytes <= MAX_BYTES


async def test_request_continues_after_its_data_was_replaced(consumer):
    stalled = asyncio.create_task(consumer.deliver(refer(0), subscriber("cold"), 5))
    await asyncio.sleep(2)
    for number in range(1, 12):
        await consumer.deliver(refer(number), subscriber("healthy"))

    await stalled

    assert consumer.reads[refer(0).key] == 2


async def test_function_holds_a_third_of_the_memory_and_its_sibling_still_runs(consumer):
    for number in range(10):
        consumer.start(refer(number), subscriber("acme"), 300)
    await asyncio.sleep(5)

    assert len(consumer.reads) == 4
    assert await consumer.deliver(refer(20), subscriber("acme", "sibling")) < 2 * READ_SECONDS
    await asyncio.sleep(60)
    assert [task.exception().response for task in consumer.tasks if task.done()] == [UNAVAILABLE] * 6


async def test_handler_that_hangs_after_reading_holds_no_share(consumer):
    async with contextlib.AsyncExitStack() as requests:
        for number in range(12):
            body = await requests.enter_async_context(consumer.stored.open(refer(number), subscriber("acme")))
            await body.read(BLOCK_BYTES - 1)

        assert await consumer.deliver(refer(20), subscriber("acme")) < 2 * READ_SECONDS


@pytest.mark.parametrize(
    ("failure", "expected"),
    [
        (HttpResponse(410, {}, b""), EXPIRED),
        (HttpResponse(200, {}, b"another object"), EXPIRED),
        (HttpResponse(404, {}, b"the previous release"), UNAVAILABLE),
        (HttpResponse(503, {}, b""), UNAVAILABLE),
        (HttpResponse(0, {}, b"no response"), UNAVAILABLE),
    ],
)
async def test_failed_read_is_shared_briefly_and_then_repeated(consumer, failure, expected):
    consumer.failure = failure
    for tenant in ("a", "b"):
        with pytest.raises(DataMissing) as raised:
            await consumer.deliver(refer(1), subscriber(tenant))
        assert raised.value.response is expected
    consumer.failure = None
    await asyncio.sleep(2)

    await consumer.deliver(refer(1), subscriber("a"))

    assert consumer.reads.total() == 2


async def test_data_that_stays_in_use_is_read_again_and_so_renewed(consumer):
    for _ in range(2):
        await consumer.deliver(refer(1), subscriber("acme"))
        await asyncio.sleep(stored_deliveries._KEPT_SECONDS + 1)

    assert consumer.reads.total() == 2
