"""What a pass through the dead-letter queue receives from a real RabbitMQ."""

import asyncio
import datetime
from unittest.mock import Mock

import pytest

from automation.dead_letters import amqp_decoding
from automation.dead_letters.amqp_connection import AmqpConnection
from automation.dead_letters.filters import Query
from automation.dead_letters.manager import DeadLetterManager
from automation.dead_letters.rabbitmq import RabbitmqSessions
from automation.dead_letters.stores import DeadLetterQueue, SearchUnfinished
from service.dead_letters.settings import read
from tests.automation.dead_letters.test_dead_letters import binary, stored
from tests.automation.factories import NOW

WAITING = DeadLetterQueue.WAITING


class Queue:
    """The dead-letter queue, and the event IDs that its readers have received."""

    def __init__(self, settings):
        self._settings, self.received = settings, []
        self.manager = self.create_manager(90)

    def create_manager(self, seconds):
        sessions = RabbitmqSessions(self._settings.rabbitmq, seconds)
        return DeadLetterManager(sessions, self._settings.rules, Mock())

    async def fill(self, numbers, size=2, **options):
        rabbitmq = self._settings.rabbitmq
        connection = await AmqpConnection.open(rabbitmq.server)
        for start in range(0, len(numbers), batch := 1 if size > 1000 else 200):
            messages = (
                stored(binary(bytes(size), id=str(number)), NOW + datetime.timedelta(seconds=number))
                for number in numbers[start : start + batch]
            )
            await asyncio.gather(
                *(connection.publish(each, rabbitmq.exchange, **options) for each in messages)
            )
        await connection.close()

    async def read_order(self):
        self.received.clear()
        assert (await self.manager.status())["complete"]
        return list(self.received)


@pytest.fixture
def queue(variables, monkeypatch):
    queue, decode = Queue(read(variables)), amqp_decoding.decode_dead_letter

    def record(*parts):
        queue.received.append(int((message := decode(*parts)).message_id))
        return message

    monkeypatch.setattr(amqp_decoding, "decode_dead_letter", record)
    return queue


async def test_purge_of_a_few_large_events_leaves_the_rest_unread(queue):
    await queue.fill(range(30), 1_000_000)

    report = await queue.manager.purge(WAITING, Query(count=2))

    assert (report["purged"], report["complete"], len(queue.received) < 10) == (2, False, True)
    assert sorted(await queue.read_order()) == [*range(2, 30)]


async def test_complete_pass_restores_the_order_after_a_partial_one(queue):
    await queue.fill(range(200))
    (first,) = (await queue.manager.list(WAITING, Query(count=1)))["letters"]

    await queue.manager.show(WAITING, first["id"])
    await queue.read_order()

    assert await queue.read_order() == [*range(200)]


async def test_repeated_search_continues_with_other_dead_letters(queue):
    await queue.fill(range(3))
    last = (await queue.manager.list(WAITING, Query()))["letters"][-1]
    hurried = queue.create_manager(0)  # It reads one message.

    for _ in range(2):
        with pytest.raises(SearchUnfinished):
            await hurried.show(WAITING, last["id"])

    assert (await hurried.show(WAITING, last["id"]))["event_id"] == "2"


async def test_long_queue_is_purged_in_linear_time(queue):
    await queue.fill(range(4200))
    assert sorted(await queue.read_order()) == [*range(4200)]
    queue.received.clear()

    counts = [(await queue.manager.purge(WAITING, Query(count=1000)))["purged"] for _ in range(6)]

    assert (counts, len(queue.received) < 4800) == ([1000, 1000, 1000, 1000, 200, 0], True)


async def test_expired_dead_letters_do_not_leave_a_search_unfinished(queue):
    await queue.fill(range(3))
    await queue.fill(range(3, 6), expiration_ms=1)

    assert await queue.read_order() == [0, 1, 2]
