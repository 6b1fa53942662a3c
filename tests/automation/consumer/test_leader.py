"""The leader with the queues of a thousand tenants, on a virtual clock."""

import asyncio
from collections import Counter
from concurrent.futures import Future
from dataclasses import replace
from types import SimpleNamespace

import pytest
from pamqp import commands

from automation.consumer.backlog_ledger import OrderedReport
from automation.consumer.backlogs import Backlog, Subscriber, decode_backlogs, encode_directory
from automation.consumer.leader import Leader
from automation.consumer.messages import notice_message
from automation.consumer.outbox import Outbox
from automation.consumer.replica import Replica
from automation.dead_letters.amqp_connection import QueueFull
from automation.events.model import FunctionId
from automation.functions.backlog import Blocker
from components.manifests.rabbitmq_cluster import SIZES
from components.manifests.rabbitmq_topology import ORDERED_EVENTS, TENANT_OUTCOMES
from tests.automation.consumer.outcome_stream import CONFIG, Clock

REQUEST_SECONDS = 0.001
EVENT = notice_message(b"{}")


class RabbitMq:
    """Counts the messages in each queue, and the leader's requests."""

    alarm = ""

    def __init__(self, environment="prd"):
        self.clock, self.closed = Clock(), Future()
        self.lengths, self.declarations, self.directories = {}, Counter(), []
        self.is_down = False
        config = replace(CONFIG, backlog_bytes=SIZES[environment].backlog_bytes)
        self.replica = Replica(None, config, None, self.clock)
        self.replica.publisher = self.replica.connections = self

    def run(self, test):
        async def lead():
            self.leader = Leader(self, self.replica, Outbox(self.replica), None, lambda: None)
            await test()

        self.clock.run(lead())

    async def add(self, tenants, event=EVENT):
        subscribers = (Subscriber(f"{TENANT_OUTCOMES}{tenant}") for tenant in tenants)
        additions = (self.leader.add(each, event, has_record=False) for each in subscribers)
        return await asyncio.gather(*additions, return_exceptions=True)

    async def select(self):
        return self

    async def get(self, queue):
        assert not self.lengths[queue]

    async def call(self, method):
        await asyncio.sleep(REQUEST_SECONDS)
        if self.is_down:
            raise ConnectionError("the connection was lost")
        if isinstance(method, commands.Queue.Delete):
            return self.lengths.pop(method.queue)
        self.declarations[method.queue] += 1
        return SimpleNamespace(message_count=self.lengths.setdefault(method.queue, 0))

    async def publish(self, message, exchange, **options):
        await asyncio.sleep(REQUEST_SECONDS)
        if message.routing_key == self.replica.queues.leader:
            backlogs = decode_backlogs(message.body)
            self.directories.append({self.replica.queues.backlog(each.subscriber.name) for each in backlogs})
        elif not exchange:
            assert message.routing_key in self.directories[-1], "the next leader would not find the event"
            self.lengths[message.routing_key] += 1


def test_creates_queues_in_batches():
    rabbit = RabbitMq()

    async def test():
        assert await rabbit.add([*range(1000), *range(1000)]) == [True] * 2000
        assert list(rabbit.lengths.values()) == [2] * 1000
        assert len(rabbit.directories) < 50

    rabbit.run(test)


def test_failed_batch_is_not_taken_for_overflow():
    rabbit = RabbitMq()

    async def test():
        rabbit.is_down = True
        assert {type(error) for error in await rabbit.add(range(100))} == {ConnectionError}
        rabbit.is_down = False
        assert await rabbit.add(range(100)) == [True] * 100

    rabbit.run(test)


@pytest.mark.parametrize(("environment", "queues"), [("dev", 512), ("prd", 1280)])
def test_outcomes_share_a_queue_once_there_are_too_many(environment, queues):
    rabbit = RabbitMq(environment)

    async def test():
        assert sum(await rabbit.add(range(3000))) == sum(rabbit.lengths.values()) == 3000
        assert len(rabbit.lengths) == queues + 1

    rabbit.run(test)


def test_queues_take_turns_and_a_large_backlog_gets_more():
    rabbit = RabbitMq()

    async def test():
        await rabbit.add(range(1000))
        await rabbit.add([999] * 300, notice_message(bytes(1_000_000)))
        rabbit.declarations.clear()
        await asyncio.sleep(10)
        assert rabbit.declarations.total() <= 2000
        assert len(rabbit.declarations) == 1000
        assert rabbit.declarations[rabbit.replica.queues.backlog(f"{TENANT_OUTCOMES}999")] >= 30

    rabbit.run(test)


def test_replica_on_a_lost_node_does_not_slow_the_checks(caplog):
    rabbit = RabbitMq()
    publish = rabbit.publish

    async def reject_notices(message, exchange, **options):
        if exchange == rabbit.replica.queues.notices:
            raise QueueFull("a bound queue is down")
        await publish(message, exchange, **options)

    async def test():
        await rabbit.add(range(1000))
        rabbit.declarations.clear()
        await asyncio.sleep(10)
        assert (len(rabbit.declarations), caplog.messages) == (1000, [])

    rabbit.publish = reject_notices
    rabbit.run(test)


def test_deletes_the_queues_once_they_are_empty():
    rabbit = RabbitMq()

    async def test():
        await rabbit.add(range(60))
        busy = next(iter(rabbit.lengths))
        rabbit.lengths = dict.fromkeys(rabbit.lengths, 0) | {busy: 1}
        timeout = max(CONFIG.routes.function_timeout_seconds, CONFIG.routes.service_timeout_seconds)
        await asyncio.sleep(1.1 * timeout + 20)
        assert rabbit.lengths.keys() == rabbit.directories[-1] == {busy}

    rabbit.run(test)


def test_blocked_ordered_functions_leave_half_of_the_room():
    rabbit, blocker = RabbitMq(), Blocker(event_id="17", source="chain", error="no", is_gap=False)
    config = rabbit.replica.config
    subscribers = [Subscriber(f"{ORDERED_EVENTS}{n}", FunctionId(f"t{n}", "parser")) for n in range(40)]

    async def test():
        rabbit.leader.read_directory(1, encode_directory(Backlog(subscriber=each) for each in subscribers))
        for _ in range(100):
            backlogs = rabbit.replica.backlogs.by_name
            added = {name: (1, 10_000_000) for name, each in backlogs.items() if not each.is_overflowing}
            for queue in map(rabbit.replica.queues.backlog, added):
                rabbit.lengths[queue] = rabbit.lengths.get(queue, 0) + 1
            rabbit.leader.read_report(OrderedReport(added, dict.fromkeys(backlogs, (0.0, blocker))))
            await asyncio.sleep(2)

        backlogs = rabbit.replica.backlogs.by_name.values()
        assert all(each.is_overflowing for each in backlogs)
        share = sum(each.size_bytes for each in backlogs) / (config.backlog_queues * config.backlog_bytes)
        assert 0.4 < share < 0.6

    rabbit.acknowledge = lambda tag: None
    rabbit.run(test)
