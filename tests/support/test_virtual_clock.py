"""The virtual clock: deadlines cost no real time, and never expire while work is in progress."""

import asyncio
import contextlib
import hashlib
import queue
import threading
import time
import urllib.request
from concurrent.futures import Future
from pathlib import Path

import pytest

from tests.support.tinyserver import Response, TinyServer

pytestmark = pytest.mark.virtual_clock

DAY = 86_400


@pytest.mark.parametrize(
    "wait",
    [
        lambda: time.sleep(DAY),
        lambda: threading.Event().wait(DAY),
        lambda: threading.Semaphore(0).acquire(timeout=DAY),
        lambda: queue.Queue().get(timeout=DAY),
        lambda: Future().result(DAY),
        lambda: asyncio.run(asyncio.sleep(DAY)),
        lambda: asyncio.run(asyncio.to_thread(time.sleep, DAY)),
    ],
    ids=["sleep", "event", "semaphore", "queue", "future", "event loop", "thread of an event loop"],
)
def test_wait_advances_both_clocks(wait):
    started_at, began_on = time.monotonic(), time.time()
    with contextlib.suppress(queue.Empty, TimeoutError):
        wait()
    assert time.monotonic() - started_at == pytest.approx(DAY, abs=0.01)
    assert time.time() - began_on == pytest.approx(DAY, abs=0.01)


async def test_threads_and_tasks_wake_in_the_order_of_their_deadlines():
    order = []

    def sleep_in_thread(seconds):
        time.sleep(seconds)
        order.append(seconds)

    async def sleep_in_task(seconds):
        await asyncio.sleep(seconds)
        order.append(seconds)

    threads = [asyncio.to_thread(sleep_in_thread, seconds) for seconds in (3, 1)]
    await asyncio.gather(*threads, sleep_in_task(4), sleep_in_task(2))
    assert order == [1, 2, 3, 4]


def test_notification_ends_a_wait_before_its_deadline():
    event, started_at = threading.Event(), time.monotonic()
    threading.Timer(5, event.set).start()
    assert event.wait(DAY)
    assert time.monotonic() - started_at == pytest.approx(5, abs=0.01)


@pytest.mark.parametrize(
    "work",
    [lambda: sum(range(500_000)), lambda: hashlib.pbkdf2_hmac("sha256", b"", b"", 20_000)],
    ids=["with the GIL", "without the GIL"],
)
async def test_deadline_does_not_expire_while_threads_work(work):
    async with asyncio.timeout(0.001):
        assert all(await asyncio.gather(*(asyncio.to_thread(work) for _ in range(4))))


async def test_deadline_does_not_expire_while_a_thread_yields():
    def yield_often():
        # The kernel may now wake this thread 50 ms late, as it does on a busy machine.
        Path(f"/proc/{threading.get_native_id()}/timerslack_ns").write_text("50000000")
        for _ in range(5):
            time.sleep(0)
        return True

    async with asyncio.timeout(0.001):
        assert await asyncio.to_thread(yield_often)


async def test_deadline_does_not_expire_while_a_request_is_on_its_way():
    def fetch():
        with urllib.request.urlopen(server.url) as response:
            return response.status

    with TinyServer() as server:
        server.handler = lambda request: Response(200, {})
        for _ in range(20):
            async with asyncio.timeout(0.001):
                assert await asyncio.to_thread(fetch) == 200
