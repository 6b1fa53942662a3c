"""Decides when an event is delivered: now, from a backlog queue, or again from a retry queue.

No event waits in the events queue for a subscriber, so a busy subscriber delays no other. An event is
acknowledged once each receiver has accepted it, or RabbitMQ has confirmed its copy in another queue or its
dead letter. If the consumer fails before that, RabbitMQ redelivers it. A permanently rejected event becomes a
dead letter immediately, whereas eventing-rabbitmq's dispatcher acknowledges and loses it.
"""

import asyncio
import contextlib
import dataclasses
import itertools
import logging
from collections.abc import Coroutine, Mapping
from typing import Any, Final, NamedTuple

from automation import large_payloads
from automation.consumer import messages
from automation.consumer.amqp_connection import AmqpConnection, QueueFull
from automation.consumer.attempts import Attempts
from automation.consumer.config import DEAD_LETTERED, DELIVERED, DROPPED, DeliveryMetrics, DispatcherConfig
from automation.consumer.function_settings import FunctionSettingsCache
from automation.consumer.http_client import HttpClient, HttpResponse
from automation.consumer.messages import Progress
from automation.consumer.publisher import Publisher
from automation.consumer.queues import WaitingQueues
from automation.consumer.routes import COMMANDS, NO_RECEIVER, SERVICE, Destination
from automation.consumer.slots import Slots
from automation.dead_letters.model import DeadLetterStore, Message, is_retryable_status
from components.manifests.trigger import MAX_PARALLELISM
from kn_common.state_storage.system import System

_DIRECT_SHARE: Final = 0.8
"""The share of the events queue's prefetch count that running deliveries may hold.

The rest keeps the queue moving while those hang.
"""
_MAX_DIRECT_BYTES: Final = 32 * 2**20
_MAX_HELD_BYTES: Final = 2 * _MAX_DIRECT_BYTES
"""Limits of the events from the events queue: those being delivered, and all that are in memory."""
_POSTPONE_STEP: Final = 3
"""The step of the backoff after which an event whose function has no known name is tried again."""
_MAX_JITTER_FACTOR: Final = 1.5
"""Maximum jitter factor of a retry delay.

Without jitter, events that failed because another event crashed their function would meet that event on every
retry.
"""
_BACKLOG_FULL: Final = HttpResponse(429, {}, b"too many events are waiting for this subscriber")
"""Recorded in the dead letter. With this status, it is replayed automatically."""

logger = logging.getLogger(__name__)


class Received(NamedTuple):
    """An unacknowledged message."""

    connection: AmqpConnection
    queue: str
    tag: int
    message: Message


class Deliveries:
    """Processes received messages. Use it from one event loop only."""

    def __init__(
        self,
        queues: WaitingQueues,
        publisher: Publisher,
        dead_letters: DeadLetterStore,
        config: DispatcherConfig,
        metrics: DeliveryMetrics,
        system: System,
    ) -> None:
        self.replicas = 1
        """The number of consumer replicas, among which each function's concurrency limit is divided."""
        self._system = system
        self._queues = queues
        self._publisher = publisher
        self._config = config
        self._metrics = metrics
        self._http = HttpClient()
        self._attempts = Attempts(self._http, publisher, dead_letters, config, system)
        self._settings = FunctionSettingsCache(self._http, system)
        self._slots = Slots()
        self._held_bytes = self._direct_bytes = self._direct_count = 0
        self._waiting: dict[asyncio.Task[Any], Received] = {}
        """The tasks that wait for a slot."""

    def start(self, received: Received) -> Coroutine[Any, Any, None] | None:
        """Return the work for a message, or None if it had no receiver and is already acknowledged."""
        message = received.message
        if len(message.body) > large_payloads.SHORT_BYTES:
            return self._process_large(received)
        attributes = messages.event_attributes(message)
        if destinations := self._find_destinations(received, attributes):
            return self._process(received, destinations)
        received.connection.acknowledge(received.tag)
        return None

    def return_waiting_events(self) -> None:
        """Give the events whose delivery has not started back to RabbitMQ, for the other replicas."""
        for task, received in self._waiting.items():
            task.cancel()
            received.connection.reject(received.tag, requeue=True)

    def close(self) -> None:
        """Close the connections to subscribers."""
        self._http.close()

    def _find_destinations(self, received: Received, attributes: Mapping[str, str]) -> list[Destination]:
        routes, only_route = self._config.routes, received.message.headers.get(messages.ROUTE_HEADER)
        destinations = [
            destination
            for destination in routes.destinations(attributes)
            if only_route in (None, destination.route)
            and not (
                destination is routes.custom_events
                and self._attempts.subscriptions.has_no_subscribers(attributes)
            )
        ]
        if not destinations:
            self._metrics.count_delivery(NO_RECEIVER, DROPPED, 0.0)
        return destinations

    async def _process_large(self, received: Received) -> None:
        connection, message = received.connection, received.message
        size = len(message.body) if received.queue == self._config.queue else 0
        self._held_bytes += size
        connection.set_reading(self._held_bytes <= _MAX_HELD_BYTES)
        try:
            attributes = (
                await self._attempts.parse(message, messages.event_attributes, message)
                if messages.is_structured_message(message)
                else messages.event_attributes(message)
            )
            await self._process(received, self._find_destinations(received, attributes))
        finally:
            self._held_bytes -= size
            connection.set_reading(self._held_bytes <= _MAX_HELD_BYTES)

    async def _process(self, received: Received, destinations: list[Destination]) -> None:
        if len(destinations) == 1:
            await self._dispatch(received, destinations[0])
        else:
            async with asyncio.TaskGroup() as group:
                for destination in destinations:
                    group.create_task(self._dispatch(received, destination))
        received.connection.acknowledge(received.tag)

    async def _dispatch(self, received: Received, destination: Destination) -> None:
        """Deliver an event within its subscriber's concurrency limit, or move it to a backlog queue."""
        size, limit, is_serial = len(received.message.body), MAX_PARALLELISM, False
        if destination.settings_url:
            settings = await self._settings.get(destination.settings_url)
            if destination.fallback and not settings.has_default_name:
                if settings.has_default_name is None and await self._postpone(received, destination):
                    return
                # A failed attempt is better than one at another function.
                destination = destination.fallback
            if settings.durable:
                destination = self._config.routes.durable_destination(destination)
            else:
                is_serial = settings.concurrency < self.replicas
                limit = settings.concurrency if is_serial else settings.concurrency // self.replicas
        subscriber = destination.subscriber
        if is_serial and received.queue not in self._queues.serials:
            await self._defer(received, destination, self._queues.select_serial(subscriber))
        elif received.queue != self._config.queue:
            with self._queues.occupy(received.queue, subscriber):
                await self._wait_for_slot(received, subscriber, limit)
                await self._deliver(received, destination)
        elif self._can_deliver_directly(size) and self._slots.try_acquire(subscriber, limit):
            self._direct_count += 1
            self._direct_bytes += size
            try:
                await self._deliver(received, destination)
            finally:
                self._direct_count -= 1
                self._direct_bytes -= size
        else:
            await self._defer(received, destination, self._queues.select_backlog(subscriber, size))

    def _can_deliver_directly(self, size_bytes: int) -> bool:
        has_memory = (
            size_bytes <= large_payloads.SHORT_BYTES or self._direct_bytes + size_bytes <= _MAX_DIRECT_BYTES
        )
        return has_memory and self._direct_count < _DIRECT_SHARE * self._config.prefetch

    async def _wait_for_slot(self, received: Received, subscriber: str, limit: int) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._waiting[task] = received
        try:
            await self._slots.acquire(subscriber, limit)
        finally:
            del self._waiting[task]

    async def _deliver(self, received: Received, destination: Destination) -> None:
        """Make one attempt with an acquired slot, record its outcome, and release the slot."""
        now = self._system.now().timestamp()
        progress, delay = messages.read_progress(received.message, now), 0.0
        try:
            response = await self._attempts.post(received.message, destination)
            if response.is_success:
                self._count(destination, DELIVERED, progress)
                return
            self._settings.expire(destination.settings_url)
            if is_retryable_status(response.status) and progress.retries < self._max_retries(destination):
                delay = self._config.backoff_seconds(progress.retries + 1)
                if await self._schedule_retry(received, destination, progress, delay):
                    return
            await self._dead_letter(received, destination, response, progress)
        finally:
            # The slot stays taken during the backoff, as in a Trigger's dispatcher. Otherwise a short outage
            # of a subscriber would turn its whole backlog into dead letters.
            if delay:
                asyncio.get_running_loop().call_later(delay, self._slots.release, destination.subscriber)
            else:
                self._slots.release(destination.subscriber)

    def _max_retries(self, destination: Destination) -> int:
        is_routed = destination.receiver == SERVICE and destination.route != COMMANDS
        return self._config.routing_retries if is_routed else self._config.retries

    async def _schedule_retry(
        self, received: Received, destination: Destination, progress: Progress, delay: float
    ) -> bool:
        progress = progress._replace(retries=progress.retries + 1)
        copy = messages.copy_for_route(received.message, destination.route, progress)
        expiration_ms = round(1000 * delay * self._system.random.uniform(1, _MAX_JITTER_FACTOR))
        is_stored = await self._enqueue(
            received, copy, self._queues.select_retry(progress.retries), expiration_ms=expiration_ms
        )
        if is_stored:
            self._metrics.count_retry(destination.receiver)
        return is_stored

    async def _postpone(self, received: Received, destination: Destination) -> bool:
        """Let an event wait until its function's name is known. That does not count as an attempt."""
        progress = messages.read_progress(received.message, self._system.now().timestamp())
        copy = messages.copy_for_route(
            received.message, destination.route, progress if progress.retries else None
        )
        queue, delay = self._queues.select_retry(_POSTPONE_STEP), self._config.backoff_seconds(_POSTPONE_STEP)
        return await self._enqueue(received, copy, queue, expiration_ms=round(1000 * delay))

    async def _defer(self, received: Received, destination: Destination, queue: str) -> None:
        progress = messages.read_progress(received.message, self._system.now().timestamp())
        copy = messages.copy_for_route(
            received.message, destination.route, progress if progress.retries else None
        )
        with self._queues.occupy(queue, destination.subscriber):
            is_stored = await self._enqueue(received, copy, queue)
        if is_stored:
            self._metrics.count_deferral(destination.receiver)
        else:
            await self._dead_letter(received, destination, _BACKLOG_FULL, progress)

    async def _enqueue(self, received: Received, copy: Message, queue: str, **options: Any) -> bool:
        """Store a message in a waiting queue. Return False if that queue is full."""
        for failures in itertools.count(1):
            try:
                await self._publisher.publish(
                    dataclasses.replace(copy, routing_key=queue), "", mandatory=True, **options
                )
                break
            except QueueFull:
                return False
            except OSError as error:
                logger.warning("failed to add an event to %s; will retry: %r", queue, error)
            await asyncio.sleep(self._config.backoff_seconds(failures))
            with contextlib.suppress(OSError):  # The dispatcher notices a closed connection.
                await self._queues.declare(received.connection, queue)
        return True

    async def _dead_letter(
        self, received: Received, destination: Destination, response: HttpResponse, progress: Progress
    ) -> None:
        await self._attempts.store_dead_letter(
            received.message, destination, response, retries=progress.retries
        )
        self._count(destination, DEAD_LETTERED, progress)

    def _count(self, destination: Destination, outcome: str, progress: Progress) -> None:
        seconds = max(0.0, self._system.now().timestamp() - progress.started_at)
        self._metrics.count_delivery(destination.receiver, outcome, seconds)
