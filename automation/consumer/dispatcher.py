"""Consumes the queues, and keeps the connection to RabbitMQ open."""

import asyncio
import contextlib
import logging
from functools import partial
from typing import Final

from pamqp import commands

from automation.consumer.amqp_connection import AmqpConnection
from automation.consumer.config import DeliveryMetrics, DispatcherConfig
from automation.consumer.delivery import Deliveries, Received
from automation.consumer.publisher import Publisher
from automation.consumer.queues import WaitingQueues
from automation.dead_letters.model import DeadLetterStore, Message
from automation.dead_letters.rabbitmq import Server
from components.manifests.trigger import MAX_PARALLELISM
from kn_common.state_storage.system import REAL, System

REPLICA_CHECK_SECONDS: Final = 2.0
"""Interval at which the replicas are counted, to divide concurrency limits among them."""

logger = logging.getLogger(__name__)


class Dispatcher:
    """Delivers events until it is stopped."""

    def __init__(
        self,
        server: Server,
        publisher: Publisher,
        dead_letters: DeadLetterStore,
        config: DispatcherConfig,
        metrics: DeliveryMetrics,
        system: System = REAL,
    ) -> None:
        self._server = server
        self._config = config
        self._queues = WaitingQueues(config.queue, config.backlog_queues)
        self._deliveries = Deliveries(self._queues, publisher, dead_letters, config, metrics, system)
        self._stopping = asyncio.Event()
        self._tasks: set[asyncio.Task[None]] = set()
        self.consuming = False
        """Whether the dispatcher is currently consuming from RabbitMQ."""

    @property
    def in_flight(self) -> int:
        """Number of events that this replica holds."""
        return len(self._tasks)

    @property
    def replicas(self) -> int:
        """Number of consuming replicas at the last check."""
        return self._deliveries.replicas

    def stop(self) -> None:
        """Stop consuming. `run` returns when the running deliveries finish or the grace period ends."""
        self._stopping.set()

    async def run(self, *, grace_seconds: float) -> None:
        """Deliver events until `stop` is called. Reconnect with backoff after an error."""
        failures = 0
        while not self._stopping.is_set():
            try:
                await self._serve(grace_seconds)
            except OSError as error:
                failures = 1 if self.consuming else failures + 1
                self.consuming = False
                logger.warning("RabbitMQ is unreachable: %s", repr(error))
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(self._stopping.wait(), self._config.backoff_seconds(failures))
        self._deliveries.close()

    async def _serve(self, grace_seconds: float) -> None:
        connection = await AmqpConnection.open(self._server)
        try:
            await self._consume(connection)
            await self._count_replicas_until_stopped(connection)
            self.consuming = False
            await connection.cancel_consumers()
            self._deliveries.return_waiting_events()
            if self._tasks:
                await asyncio.wait(self._tasks, timeout=grace_seconds)
        finally:
            # RabbitMQ redelivers the events of these tasks.
            for task in self._tasks:
                task.cancel()
            await connection.close()

    async def _consume(self, connection: AmqpConnection) -> None:
        for queue in self._queues.names:
            await self._queues.declare(connection, queue)
        self._deliveries.replicas = 1 + await self._count_replicas(connection)
        prefetch_counts = self._queues.prefetch_counts(min(self._config.prefetch, MAX_PARALLELISM))
        if not self._config.is_draining:
            prefetch_counts[self._config.queue] = self._config.prefetch
        for queue, prefetch in prefetch_counts.items():
            await connection.consume(queue, prefetch, partial(self._on_message, connection, queue))
        logger.info("consuming events from %s", self._config.queue)
        self.consuming = True

    async def _count_replicas_until_stopped(self, connection: AmqpConnection) -> None:
        """Raises ConnectionError when the connection is closed."""
        stopped = asyncio.create_task(self._stopping.wait())
        try:
            while not stopped.done():
                self._deliveries.replicas = max(1, await self._count_replicas(connection))
                await asyncio.wait(
                    (stopped, connection.closed),
                    timeout=REPLICA_CHECK_SECONDS,
                    return_when=asyncio.FIRST_COMPLETED,
                )
        finally:
            stopped.cancel()

    async def _count_replicas(self, connection: AmqpConnection) -> int:
        state = await connection.call(commands.Queue.Declare(queue=self._queues.large, passive=True))
        return int(state.consumer_count)

    def _on_message(self, connection: AmqpConnection, queue: str, tag: int, message: Message) -> None:
        try:
            work = self._deliveries.start(Received(connection, queue, tag, message))
        except Exception as error:  # One message must not close the connection that all share.
            _reject(connection, tag, error)
            return
        if work:
            task = asyncio.create_task(work)
            self._tasks.add(task)
            task.add_done_callback(partial(self._on_done, connection, tag))

    def _on_done(self, connection: AmqpConnection, tag: int, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()):
            _reject(connection, tag, error)


def _reject(connection: AmqpConnection, tag: int, error: BaseException) -> None:
    logger.error("moved an event to the dead-letter queue after an unexpected error", exc_info=error)
    connection.reject(tag, requeue=False)
