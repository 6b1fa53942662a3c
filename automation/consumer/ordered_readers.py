"""Delivers the events of each ordered function, one at a time.

Such a function's queue has a single active consumer, with a prefetch count of 1. All replicas subscribe, so
RabbitMQ decides which one delivers, and hands out an event only once the one before is acknowledged. A failed
event stays unacknowledged during its backoff, and is then returned to the head of the queue.

A consumer is never cancelled, because RabbitMQ would hand the next event to another replica while this one
still holds its own. Closing the channel returns that event first. Each queue therefore has its own channel,
which `AmqpConnection` does not offer.
"""

import asyncio
import contextlib
import logging
import math
import zlib
from collections.abc import Callable, Iterator
from functools import partial
from typing import Final

import aiormq
from aiormq.abc import AbstractChannel, DeliveredMessage

from automation.consumer import backoff, messages
from automation.consumer.backlogs import Subscriber
from automation.consumer.delivery import NOT_ATTEMPTED, Deliveries, Target
from automation.consumer.ordered_failures import Head
from automation.consumer.ordered_queues import read_gap
from automation.consumer.replica import Replica
from automation.dead_letters.rabbitmq_connections import (
    AMQP_ERRORS,
    CONNECT_SECONDS,
    ReconnectingConnection,
    open_query_channel,
)
from automation.events.amqp_message import AmqpMessage
from automation.events.outcome_events import InvocationIds

_CONNECTIONS: Final = 4
"""RabbitMQ allows 2,047 channels on each."""
_POLL_SECONDS: Final = 1.0
_MEMORY_POLL_SECONDS: Final = 0.05
_MAX_HOLD_SECONDS: Final = 600.0
"""RabbitMQ closes a channel that leaves a message unacknowledged for 30 minutes."""
_NOT_ATTEMPTED_STEP: Final = 3

logger = logging.getLogger(__name__)


class OrderedReaders:
    """Subscribes to the ordered queues in the leader's directory. Use it from one event loop only."""

    def __init__(self, replica: Replica, deliveries: Deliveries) -> None:
        self._replica = replica
        self._deliveries = deliveries
        self._connections = [ReconnectingConnection(replica.server) for _ in range(_CONNECTIONS)]
        self._readers: dict[str, _Reader] = {}
        self._queue_count = 0
        self._active: set[str] = set()
        """The queues whose events RabbitMQ gives to this replica."""
        self._is_stopped = False
        self.tasks: set[asyncio.Task[None]] = set()

    def wake(self) -> None:
        """Subscribe to new queues, and again to those whose subscription has ended."""
        backlogs = self._replica.backlogs.by_name.values()
        subscribers = [backlog.subscriber for backlog in backlogs if backlog.subscriber.is_ordered]
        self._queue_count = len(subscribers)
        for subscriber in subscribers:
            if subscriber.name not in self._readers and not self._is_stopped:
                keeps_queue = partial(self._keeps_queue, subscriber.name)
                reader = _Reader(self._replica, self._deliveries, subscriber, keeps_queue)
                self._readers[subscriber.name] = reader
                self.tasks.add(task := asyncio.create_task(self._read(subscriber.name, reader)))
                task.add_done_callback(self.tasks.discard)

    def stop(self) -> None:
        """Leave each queue to the other replicas as soon as no attempt is running."""
        self._is_stopped = True
        for reader in self._readers.values():
            reader.end()

    async def close(self) -> None:
        """End the running attempts, and return their events."""
        for task in self.tasks:
            task.cancel()
        await asyncio.gather(*(connection.disconnect() for connection in self._connections))

    def _keeps_queue(self, name: str) -> bool:
        """After a restart, the replica that subscribed first has all queues. It hands over the surplus."""
        self._active.add(name)
        if len(self._active) > math.ceil(max(1, self._queue_count) / self._deliveries.replicas):
            self._active.remove(name)
        return name in self._active

    async def _read(self, name: str, reader: "_Reader") -> None:
        connection, channel = self._connections[zlib.crc32(name.encode()) % _CONNECTIONS], None
        try:
            channel = await open_query_channel(await connection.ensure_connected())
            await reader.run(channel)
        except aiormq.ChannelNotFoundEntity:
            pass  # It was purged, and the leader declares it again.
        except Exception as error:
            is_unexpected = not isinstance(error, AMQP_ERRORS)
            logger.warning(
                "failed to read the backlog %s; will retry: %r", name, error, exc_info=is_unexpected
            )
            await reader.sleep(_POLL_SECONDS)
        finally:
            self._active.discard(name)
            try:
                if channel:
                    with contextlib.suppress(*AMQP_ERRORS):
                        await asyncio.wait_for(channel.close(), CONNECT_SECONDS)
            finally:
                del self._readers[name]


class _Reader:
    """One subscription to a queue. A purge deletes the queue, which ends it."""

    def __init__(
        self,
        replica: Replica,
        deliveries: Deliveries,
        subscriber: Subscriber,
        keeps_queue: Callable[[], bool],
    ) -> None:
        assert subscriber.function
        self._replica = replica
        self._deliveries = deliveries
        self._name = subscriber.name
        self._function = subscriber.function
        self._owner = Subscriber(subscriber.plain_name, subscriber.function)
        self._destination = replica.config.routes.function_destination(subscriber.function)
        self._keeps_queue = keeps_queue
        self._inbox = asyncio.Queue[DeliveredMessage | None]()
        self._ended = asyncio.Event()
        self._tag = self._size_bytes = 0
        """Of the event that is held. While it waits, its body is not in memory."""

    def end(self, *_: object) -> None:
        """Start no further attempt."""
        self._ended.set()
        self._inbox.put_nowait(None)

    async def sleep(self, seconds: float) -> None:
        """Wait, but not beyond the end of the subscription."""
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._ended.wait(), seconds)

    async def run(self, channel: AbstractChannel) -> None:
        """Deliver events until the subscription ends. The caller closes the channel."""
        heads = self._deliveries.ordered.heads
        channel.on_consumer_cancel_callbacks.add(self.end)
        channel.closing.add_done_callback(self.end)
        await channel.basic_qos(prefetch_count=1)
        await channel.basic_consume(self._replica.queues.backlog(self._name), self._inbox.put)
        with contextlib.ExitStack() as reservation:
            try:
                while (seconds := await self._process_next(reservation.close)) is not None:
                    if not seconds:
                        del heads[self._name]
                        await channel.basic_ack(self._tag)
                        if not self._keeps_queue():
                            break
                    elif await self._wait_for_turn(seconds, heads[self._name]):
                        reservation.enter_context(self._hold_memory())
                        await channel.basic_reject(self._tag, requeue=True)
            finally:
                heads.pop(self._name, None)

    async def _process_next(self, release_reservation: Callable[[], None]) -> float | None:
        """Return the time until the next event's next attempt, 0 if it needs none, or None at the end."""
        delivered = await self._inbox.get()
        release_reservation()
        if delivered is None or self._ended.is_set():
            return None
        message = _to_message(delivered)
        self._tag, self._size_bytes = delivered.delivery_tag or 0, len(message.body)
        head = self._open_head(message)
        if not self._deliveries.memory.has_room(self._owner, self._size_bytes):
            return _MEMORY_POLL_SECONDS
        with self._hold_memory():
            target = await self._resolve()
            if target and not target.settings.ordered:
                await self._release(message, target)
                return 0
            if not (target and target.limit) or head.is_gap:
                return _POLL_SECONDS
            # Events from before the function was ordered may still be running.
            await self._deliveries.slots.acquire(target.subscriber.name, 1)
        return await self._attempt(message, target, head)

    def _open_head(self, message: AmqpMessage) -> Head:
        """The directory has the blocker that an earlier subscription has reported."""
        heads, since = self._deliveries.ordered.heads, messages.waiting_since(message) or 0.0
        if self._name not in heads:
            backlog = self._replica.backlogs.by_name.get(self._name)
            reported = backlog.blocker if backlog and backlog.oldest_at == since else None
            heads[self._name] = Head(since, read_gap(message) or reported)
        return heads[self._name]

    async def _attempt(self, message: AmqpMessage, target: Target, head: Head) -> float:
        deliveries, config, system = self._deliveries, self._replica.config, self._replica.system
        failure = await deliveries.deliver(message, target, target.subscriber.name, is_ordered=True)
        if failure is None:
            return 0
        if failure is NOT_ATTEMPTED or self._ended.is_set():  # It was purged, or a successor reports it.
            return config.backoff_seconds(_NOT_ATTEMPTED_STEP)
        cost = messages.parsing_cost(message)
        attributes = await deliveries.outbox.parse(cost, messages.event_attributes, message)
        ids = InvocationIds.read(target.subscriber.function or self._function, attributes)
        reported = head.blocker
        if outcome := head.record_failure(ids, failure, config.retries, system.now(), message):
            head.blocker, blocker = reported, head.blocker  # No successor may take it for reported yet.
            await deliveries.attempts.publish_reply(outcome.headers, outcome.body)
            head.blocker = blocker
        self._replica.metrics.count_retry(target.destination.receiver)
        return backoff.add_jitter(config.backoff_seconds(head.failures), system)

    async def _resolve(self) -> Target | None:
        """Return None while it is unknown whether the function is ordered. The cache may predate that."""
        deliveries = self._deliveries
        target = await deliveries.resolve(self._destination)
        if target.settings.ordered:
            return target
        is_current = await deliveries.settings.confirm(self._destination.settings_url)
        return await deliveries.resolve(self._destination) if is_current else None

    async def _release(self, message: AmqpMessage, target: Target) -> None:
        """Hand an event to the ordinary delivery, because its function is no longer ordered."""
        if read_gap(message):
            return
        if target.settings.has_record:
            await self._deliveries.release(self._deliveries.copy(message, target))
        else:
            self._replica.metrics.count_dropped()

    async def _wait_for_turn(self, seconds: float, head: Head) -> bool:
        """Return True once the held event should be received again, or False at the end."""
        monotonic = self._replica.system.monotonic
        deadline = monotonic() + _MAX_HOLD_SECONDS
        await self.sleep(seconds)
        while not self._ended.is_set() and monotonic() < deadline:
            target = await self._resolve()
            if not target or (target.settings.ordered and (head.is_gap or not target.limit)):
                await self.sleep(_POLL_SECONDS)
            elif not self._deliveries.memory.has_room(self._owner, self._size_bytes):
                await self.sleep(_MEMORY_POLL_SECONDS)
            else:
                break
        return not self._ended.is_set()

    @contextlib.contextmanager
    def _hold_memory(self) -> Iterator[None]:
        memory, size_bytes = self._deliveries.memory, self._size_bytes
        memory.acquire(self._owner, size_bytes)
        try:
            yield
        finally:
            memory.release(self._owner, size_bytes)


def _to_message(delivered: DeliveredMessage) -> AmqpMessage:
    properties = delivered.header.properties
    return AmqpMessage(
        routing_key=delivered.routing_key or "",
        message_id=properties.message_id,
        content_type=properties.content_type,
        headers=properties.headers or {},
        body=delivered.body,
        timestamp=properties.timestamp,
    )
