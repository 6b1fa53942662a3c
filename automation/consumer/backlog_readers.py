"""Takes events from the backlog queues.

An event is read only once it has a slot and memory. A backlog therefore takes no memory in the consumer, and
everything that is not running can be counted and purged in RabbitMQ.
"""

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from automation.consumer.backlogs import Backlog, Subscriber
from automation.consumer.delivery import Deliveries, Target
from automation.consumer.received import MessageTasks, Received
from automation.consumer.replica import Replica
from components.manifests.trigger import MAX_PARALLELISM

_MEMORY_POLL_SECONDS: Final = 0.02
_LEADER_POLL_SECONDS: Final = 0.5
_READERS_PER_BACKLOG: Final = 3
"""Each read waits for RabbitMQ's disk, so one reader could not keep a fast function busy."""

logger = logging.getLogger(__name__)


class BacklogReaders:
    """Reads each backlog that has events. Use it from one event loop only."""

    def __init__(
        self, replica: Replica, deliveries: Deliveries, tasks: MessageTasks, is_leader: Callable[[], bool]
    ) -> None:
        self._replica = replica
        self._deliveries = deliveries
        self._tasks = tasks
        self._is_leader = is_leader
        self._readers: dict[tuple[str, int], asyncio.Task[None]] = {}
        self._is_stopped = False

    def wake(self) -> None:
        """Start reading the backlogs that have events."""
        for name, backlog in self._replica.backlogs.by_name.items():
            for key in ((name, number) for number in range(min(backlog.events, _READERS_PER_BACKLOG))):
                if key not in self._readers and not self._is_stopped:
                    self._readers[key] = asyncio.create_task(self._read_until_empty(key, backlog.subscriber))

    def stop(self) -> None:
        """Take no further events. Cancelling a read would close the connection of running deliveries."""
        self._is_stopped = True

    def close(self) -> None:
        """End the readers."""
        for reader in self._readers.values():
            reader.cancel()

    def _find(self, subscriber: Subscriber) -> Backlog | None:
        backlog = self._replica.backlogs.by_name.get(subscriber.name)
        return backlog if backlog and backlog.events and not self._is_stopped else None

    async def _read_until_empty(self, key: tuple[str, int], subscriber: Subscriber) -> None:
        slots, routes = self._deliveries.slots, self._replica.config.routes
        try:
            while self._find(subscriber):
                limit = MAX_PARALLELISM
                if subscriber.function:
                    target = await self._deliveries.resolve(routes.function_destination(subscriber.function))
                    limit = target.limit
                    if target.needs_leader and not self._is_leader():
                        await asyncio.sleep(_LEADER_POLL_SECONDS)
                        continue
                await slots.acquire(subscriber.name, limit)
                await self._start_next(subscriber)
        finally:
            del self._readers[key]

    async def _start_next(self, subscriber: Subscriber) -> None:
        """Use an acquired slot for the next event, or release it."""
        deliveries, received = self._deliveries, None
        try:
            while backlog := self._find(subscriber):
                if deliveries.memory.has_room(subscriber, backlog.largest_bytes):
                    received = await self._fetch(backlog)
                    break
                await asyncio.sleep(_MEMORY_POLL_SECONDS)
        except OSError as error:
            logger.warning("failed to read the backlog of %s; will retry: %r", subscriber.key, error)
            await asyncio.sleep(self._replica.config.first_wait_seconds)
        finally:
            if not received:
                deliveries.slots.release(subscriber.name)
        if received:
            deliveries.memory.acquire(subscriber, len(received.message.body))
            self._tasks.start(received, self._deliver(received, subscriber))

    async def _fetch(self, backlog: Backlog) -> Received | None:
        subscriber, reserved_bytes = backlog.subscriber, backlog.largest_bytes
        queue = self._replica.queues.backlog(subscriber.name)
        backlog.events -= 1
        self._deliveries.memory.acquire(subscriber, reserved_bytes)
        try:
            async with self._replica.connections.borrow() as connection:
                fetched = await connection.get(queue)
        finally:
            self._deliveries.memory.release(subscriber, reserved_bytes)
        if not fetched:
            backlog.events = 0
            return None
        return Received(connection, queue, fetched.tag, fetched.message)

    async def _deliver(self, received: Received, subscriber: Subscriber) -> None:
        deliveries, target = self._deliveries, None
        try:
            target = await self._find_target(received)
        finally:
            deliveries.memory.release(subscriber, len(received.message.body))
            if not target:
                deliveries.slots.release(subscriber.name)
        if target:
            await deliveries.deliver(received.message, target, subscriber.name)

    async def _find_target(self, received: Received) -> Target | None:
        attributes = await received.read_attributes(self._deliveries.outbox)
        for destination in received.find_destinations(self._replica.config.routes, attributes):
            target = await self._deliveries.resolve(destination)
            return None if await self._deliveries.skip(received.message, target) else target
        self._replica.metrics.count_dropped()  # Its route was removed while it waited.
        return None
