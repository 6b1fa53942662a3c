"""The invocations and the outcomes of a shared event, which arrive together."""

import asyncio
from concurrent.futures import Future
from unittest.mock import AsyncMock, Mock

import pytest

from automation.consumer.delivery import Deliveries
from automation.consumer.function_settings import FunctionSettings
from automation.consumer.intake import Intake
from automation.consumer.received import MessageTasks, Received
from automation.consumer.replica import Replica
from tests.automation.consumer.outcome_stream import CONFIG, TIMEOUT, Clock, Stream
from tests.automation.consumer.test_consumer import START, message


class CountingStream(Stream):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.deferred_at = []

    async def add(self, subscriber, copy, *, has_record):
        self.deferred_at.append(self.clock.seconds)
        return await super().add(subscriber, copy, has_record=has_record)


@pytest.mark.parametrize("posts", [False, True])
def test_burst_of_outcomes_skips_the_backlog(posts):
    stream = CountingStream(lambda *_: 204, tenants=100, posts=posts).run(5)

    assert (stream.missing, stream.deferred_at) == (set(), [])


def test_burst_leaves_half_of_the_prefetch_count_to_other_events():
    stream = CountingStream(lambda *_: 204, tenants=200, posts=False).run(1)

    assert (stream.missing, stream.deferred_at) == (set(), [0] * 75)


def test_outcomes_wait_only_briefly_for_a_backend_that_hangs():
    stream = CountingStream(lambda *_: TIMEOUT, tenants=100, posts=False).run(2)

    assert stream.deferred_at == [0.5] * 50 + [1] * 100


def invoke_functions(count, handler_seconds):
    """Pass an event for each function through the prefetch count. Return when events entered a backlog."""
    clock, deferred_at = Clock(), []

    async def deliver(_, target, slot):
        await asyncio.sleep(handler_seconds)
        deliveries.slots.release(slot)

    async def defer(*_, **__):
        deferred_at.append(clock.seconds)
        return True

    async def consume():
        prefetch, tasks = asyncio.Semaphore(CONFIG.prefetch), MessageTasks()
        connection = Mock(closed=Future(), acknowledge=lambda tag: prefetch.release())
        intake = Intake(replica, deliveries, tasks)
        intake.leader = Mock(add=defer)
        for number in range(count):
            await prefetch.acquire()
            headers = {f"ce-{name}": value for name, value in (START | {"subject": f"f{number}"}).items()}
            intake.start(Received(connection, "events", number, message(headers=headers)))
        await asyncio.wait(tasks.running)

    replica = Replica(None, CONFIG, Mock(), clock)
    deliveries = Deliveries(replica)
    deliveries.deliver = deliver
    deliveries.settings.get = AsyncMock(return_value=FunctionSettings(has_default_name=True))
    clock.run(consume())
    return deferred_at


@pytest.mark.parametrize("handler_seconds", [0.01, 1])
def test_event_for_a_thousand_functions_needs_no_queues(handler_seconds):
    assert invoke_functions(1000, handler_seconds) == []


def test_events_wait_only_briefly_behind_functions_that_hang():
    assert invoke_functions(1000, 60) == pytest.approx([2] * 800, abs=0.1)


def test_lasting_load_passes_through_the_backlogs():
    assert invoke_functions(4000, 1)[0] == pytest.approx(15, abs=0.1)
