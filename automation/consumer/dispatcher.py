"""Consumes the shared queues, and keeps the connection to RabbitMQ open.

An event is acknowledged once each receiver has accepted it, or RabbitMQ has confirmed its copy in another
queue. If the consumer fails before that, RabbitMQ redelivers it.
"""

import asyncio
import contextlib
import json
import logging
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from pamqp import commands

from automation.consumer import messages
from automation.consumer.backlog_ledger import OrderedReport
from automation.consumer.backlog_readers import BacklogReaders
from automation.consumer.backlogs import DIRECTORY_HEADER, decode_backlogs
from automation.consumer.delivery import Deliveries
from automation.consumer.intake import Intake
from automation.consumer.leader import Leader
from automation.consumer.ordered_queues import REPORT_HEADER
from automation.consumer.ordered_readers import OrderedReaders
from automation.consumer.outcome_deliveries import Backend
from automation.consumer.received import MessageTasks, Received
from automation.consumer.replica import Replica
from automation.dead_letters.amqp_connection import AmqpConnection
from automation.events.amqp_message import AmqpMessage
from automation.functions.waiting_outcomes import WaitingOutcomes

REPLICA_CHECK_SECONDS: Final = 2.0
"""Interval at which the replicas are counted, to divide concurrency limits among them."""
_LONG_INTERNAL_QUEUE: Final = 1000
"""Beyond this length, the ingress adds nothing to the internal queue."""
_FIRST_COUNT_SECONDS: Final = 6.0
"""How long a new replica waits for the tenants' shares. Without them, it stores every dead letter."""
_DIRECTORY_PREFETCH: Final = 8
"""Additional prefetch count of the leader queue, for the directories that the leader holds."""

logger = logging.getLogger(__name__)


class Dispatcher:
    """Delivers events until it is stopped."""

    def __init__(self, replica: Replica, backend: Backend | None = None) -> None:
        self._replica = replica
        self._queues = replica.queues
        self._tasks = MessageTasks()
        self.deliveries = Deliveries(replica, backend)
        self._intake = Intake(replica, self.deliveries, self._tasks)
        self._readers = BacklogReaders(replica, self.deliveries, self._tasks, self._intake.is_leader)
        self._ordered_readers = OrderedReaders(replica, self.deliveries)
        self._stopping = asyncio.Event()
        self._first_count = asyncio.Event()
        self._progress = 0, replica.system.monotonic()
        """The number of settled messages, and the last time at which it grew or nothing waited."""
        self.stalled_seconds = 0.0
        """How long events have waited while this replica finished none."""
        self.consuming = False
        """Whether the dispatcher is currently consuming from RabbitMQ."""

    @property
    def in_flight(self) -> int:
        """Number of events that this replica holds."""
        return len(self._tasks.running)

    @property
    def replicas(self) -> int:
        """Number of consuming replicas at the last check."""
        return self.deliveries.replicas

    def describe_outcomes(self) -> WaitingOutcomes:
        """Return the outcomes that wait for their callbacks."""
        return self._replica.outcomes.describe(self.deliveries.slots)

    def stop(self) -> None:
        """Stop consuming. `run` returns when the running deliveries finish or the grace period ends."""
        self._stopping.set()
        self._readers.stop()
        self._ordered_readers.stop()

    async def run(self, *, grace_seconds: float) -> None:
        """Deliver events until `stop` is called. Reconnect with backoff after an error.

        Running deliveries outlive a lost connection, so that their repetitions wait for their slots.
        """
        failures, reports = 0, asyncio.create_task(self.deliveries.ordered.report_forever())
        while not self._stopping.is_set():
            try:
                await self._serve(grace_seconds)
            except Exception as error:  # Any other end of this task would go unnoticed.
                failures = 1 if self.consuming else failures + 1
                self.consuming = False
                logger.warning(
                    "RabbitMQ is unreachable: %s", repr(error), exc_info=not isinstance(error, OSError)
                )
                with contextlib.suppress(TimeoutError):
                    delay = self._replica.config.backoff_seconds(failures)
                    await asyncio.wait_for(self._stopping.wait(), delay)
        self._readers.close()
        await self._ordered_readers.close()
        for task in (
            reports,
            *self._tasks.running,
            *(self._intake.leader.tasks if self._intake.leader else ()),
        ):
            task.cancel()
        self.deliveries.close()

    async def _serve(self, grace_seconds: float) -> None:
        connection = await AmqpConnection.open(self._replica.server)
        try:
            await self._consume(connection)
            await self._watch_until_stopped(connection)
            self.consuming = False
            self._intake.stop(connection)
            await connection.cancel_consumers()
            self._intake.return_unstarted()
            if self._intake.leader:
                self._intake.leader.resign()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(grace_seconds):
                    # A read that had started may add a task.
                    while running := self._tasks.running | self._ordered_readers.tasks:
                        await asyncio.wait(running)
            await self._announce_outcomes()
        finally:
            self._replica.backlogs.replace(())
            await connection.close()

    async def _consume(self, connection: AmqpConnection) -> None:
        config, queues = self._replica.config, self._queues
        for queue in (queues.internal, queues.readers, queues.leader, *queues.retries, queues.postponed):
            await queues.declare(connection, queue)
        readers = await self._count_consumers(connection, queues.readers)
        others = await self._count_consumers(connection, queues.internal)
        self.deliveries.replicas, self._replica.has_no_older_peer = 1 + others, readers >= others
        await self._subscribe(connection, queues.notices, self._on_backlogs)
        await self._subscribe(connection, queues.lost_outcomes, self._on_lost_outcomes)
        await self._subscribe(connection, queues.failed_callbacks, self._replica.outcomes.read_announcement)
        await self._subscribe(connection, queues.shares, self._on_shares)
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._first_count.wait(), _FIRST_COUNT_SECONDS)
        self._first_count.set()  # A reconnection does not wait again.
        # A replica counts as a reader only after it counts as a replica, so it never stands for an older one.
        events = [] if config.is_draining else [queues.events]
        for queue in (queues.leader, queues.internal, queues.readers, *events):
            prefetch = config.prefetch + (_DIRECTORY_PREFETCH if queue == queues.leader else 0)
            await connection.consume(queue, prefetch, partial(self._on_message, connection, queue))
        logger.info("consuming events from %s", config.queue)
        self.consuming = True

    async def _subscribe(
        self, connection: AmqpConnection, exchange: str, read: Callable[[bytes], None]
    ) -> None:
        def on_notice(tag: int, message: AmqpMessage) -> None:
            connection.acknowledge(tag)
            read(message.body)

        queue = f"{exchange}-{self._replica.system.uuid()}"
        # Each notice is complete, so only the newest one matters.
        arguments: dict[str, Any] = {"x-queue-type": "classic", "x-max-length": 1}
        await connection.call(
            commands.Exchange.Declare(exchange=exchange, exchange_type="fanout", durable=True)
        )
        await connection.call(commands.Queue.Declare(queue=queue, exclusive=True, arguments=arguments))
        await connection.call(commands.Queue.Bind(queue=queue, exchange=exchange))
        await connection.consume(queue, 1, on_notice)

    async def _watch_until_stopped(self, connection: AmqpConnection) -> None:
        """Raises ConnectionError when the connection is closed."""
        stopped = asyncio.create_task(self._stopping.wait())
        try:
            while not stopped.done():
                # While reading pauses, events wait, and a request would get no response.
                is_waiting = not (connection.is_reading or connection.closed.done())
                if not is_waiting:
                    await self._check_replicas(connection)
                    is_waiting = await self._has_waiting_events(connection)
                self._check_progress(is_waiting=is_waiting)
                await self._announce_outcomes()
                await asyncio.wait(
                    (stopped, connection.closed),
                    timeout=REPLICA_CHECK_SECONDS,
                    return_when=asyncio.FIRST_COMPLETED,
                )
        finally:
            stopped.cancel()

    async def _announce_outcomes(self) -> None:
        """The control plane asks any one replica, so all must know, including those that start later."""
        if times := self._replica.shares.lost_outcomes.read():
            await self._announce(json.dumps(times).encode(), self._queues.lost_outcomes)
        if failures := self._replica.outcomes.build_announcement():
            await self._announce(failures, self._queues.failed_callbacks)

    async def _announce(self, body: bytes, exchange: str) -> None:
        with contextlib.suppress(OSError):  # The next check repeats it.
            async with asyncio.timeout(REPLICA_CHECK_SECONDS):
                await self._replica.announce(messages.notice_message(body), exchange)

    async def _check_replicas(self, connection: AmqpConnection) -> None:
        readers = await self._count_consumers(connection, self._queues.readers)
        replicas = await self._count_consumers(connection, self._queues.internal)
        # RabbitMQ reports 0 if a queue does not respond in time.
        self.deliveries.replicas = replicas or self.replicas
        if readers and replicas:
            self._replica.has_no_older_peer = readers >= replicas

    async def _count_consumers(self, connection: AmqpConnection, queue: str) -> int:
        return int((await self._queues.declare(connection, queue)).consumer_count)

    async def _has_waiting_events(self, connection: AmqpConnection) -> bool:
        queues = [self._queues.internal, *([] if self._replica.config.is_draining else [self._queues.events])]
        states = [await connection.call(commands.Queue.Declare(queue=name, passive=True)) for name in queues]
        if states[0].message_count > _LONG_INTERNAL_QUEUE:
            self._replica.backlogs.pause_senders(self._queues.internal)
        is_blocked = bool(self._replica.publisher.alarm and self._tasks.running)
        return is_blocked or any(state.message_count for state in states)

    def _check_progress(self, *, is_waiting: bool) -> None:
        now = self._replica.system.monotonic()
        if not is_waiting or self._tasks.finished != self._progress[0]:
            self._progress = self._tasks.finished, now
        self.stalled_seconds = now - self._progress[1]

    def _on_shares(self, body: bytes) -> None:
        self._replica.shares.read_announcement(body)
        self._first_count.set()

    def _on_lost_outcomes(self, body: bytes) -> None:
        self._replica.shares.lost_outcomes.merge(json.loads(body))

    def _on_backlogs(self, body: bytes) -> None:
        if not self._intake.is_leader():
            self._replica.backlogs.replace(decode_backlogs(body))
            self._wake_readers()

    def _wake_readers(self) -> None:
        self._readers.wake()
        self._ordered_readers.wake()

    def _on_message(self, connection: AmqpConnection, queue: str, tag: int, message: AmqpMessage) -> None:
        try:
            if queue == self._queues.leader:
                leader = self._take_lead(connection)
                if DIRECTORY_HEADER in message.headers:
                    leader.read_directory(tag, message)
                    return
                if REPORT_HEADER in message.headers:
                    leader.read_report(OrderedReport.decode(message.body))
                    connection.acknowledge(tag)
                    return
            self._intake.start(Received(connection, queue, tag, message))
        except Exception as error:  # One message must not close the connection that all share.
            self._tasks.settle(connection, tag, error)

    def _take_lead(self, connection: AmqpConnection) -> Leader:
        leader, deliveries = self._intake.leader, self.deliveries
        if leader is None or not leader.is_active:
            leader = Leader(
                connection, self._replica, deliveries.outbox, deliveries.settings, self._wake_readers
            )
            self._intake.leader = leader
            logger.info("this replica manages the backlog queues")
        return leader
