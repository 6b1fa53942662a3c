"""The queue of an ordered function's Trigger."""

import asyncio
from dataclasses import replace

import pytest

from automation.events.model import FunctionId
from local.emulator.eventing.broker import TriggerQueue
from local.emulator.eventing.delivery import Route
from local.emulator.eventing.messages import Message
from local.emulator.eventing.retries import Policy

pytestmark = pytest.mark.virtual_clock

ROUTE = Route("http://function", None, Policy(), FunctionId("acme", "parser"), is_ordered=True)


@pytest.fixture
async def blocked():
    """Returns a queue whose first message takes ten seconds to fail, and the numbers of those that finish."""
    finished = []

    async def deliver(number, message, route, head):
        await asyncio.sleep(10)
        if number == 1 and route.is_ordered:
            return False
        finished.append(number)
        return True

    queue = TriggerQueue(deliver)
    queue.configure(ROUTE, 5)
    for number in (1, 2):
        queue.put(number, Message({}))
    await asyncio.sleep(5)
    yield queue, finished
    await queue.close(grace_seconds=0)


async def test_turning_the_order_off_during_an_attempt_loses_nothing(blocked):
    queue, finished = blocked

    queue.configure(replace(ROUTE, is_ordered=False), 5)

    await asyncio.sleep(60)
    assert finished == [2, 1]


async def test_purge_ends_the_running_attempt(blocked):
    queue, finished = blocked

    assert sorted(queue.purge()) == [1, 2]

    queue.put(3, Message({}))
    await asyncio.sleep(60)
    assert finished == [3]
