"""The queues in which events wait for a busy subscriber or for a retry.

Their number does not depend on the number of functions. Any queue can hold any subscriber's events, so the
choice of a queue affects only fairness, and replicas need not agree on it. The consumer declares these queues
itself, because their number is its setting. A policy of the environment limits their size.
"""

import zlib
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from pamqp import commands

from automation.consumer.amqp_connection import AmqpConnection
from components.manifests.rabbitmq_topology import BACKLOG_INFIX, RETRY_INFIX

LARGE_EVENT_BYTES: Final = 128 * 1024
"""Larger events wait in a queue of their own, whose small prefetch count bounds their memory."""
_LARGE_PREFETCH: Final = 8
_RETRY_QUEUES: Final = 6
"""RabbitMQ expires only the first message of a queue, so each step of the backoff has its own queue."""
_BACKLOGS_PER_SERIAL_QUEUE: Final = 4


class WaitingQueues:
    """Names, declares and selects the queues that belong to one events queue."""

    def __init__(self, events_queue: str, backlog_queues: int) -> None:
        prefix = events_queue + BACKLOG_INFIX
        self._events_queue = events_queue
        self.backlogs = [f"{prefix}{number}" for number in range(backlog_queues)]
        """For events whose subscriber is at its concurrency limit. All replicas consume them."""
        self.large = f"{prefix}large"
        serial_queues = max(1, backlog_queues // _BACKLOGS_PER_SERIAL_QUEUE)
        self.serials = [f"{prefix}serial-{number}" for number in range(serial_queues)]
        """For subscribers whose limit is too low to divide among the replicas. One replica consumes each."""
        self.retries = [f"{events_queue}{RETRY_INFIX}{number + 1}" for number in range(_RETRY_QUEUES)]
        """Without consumers. RabbitMQ moves each event back to the events queue when it expires."""
        self._occupants: defaultdict[str, Counter[str]] = defaultdict(Counter)
        """For each queue, the subscribers whose events this replica is adding to it or holds from it."""

    @property
    def names(self) -> list[str]:
        """The names of all queues."""
        return [*self.backlogs, self.large, *self.serials, *self.retries]

    async def declare(self, connection: AmqpConnection, queue: str) -> None:
        """Create a queue unless it exists. Raises OSError."""
        arguments: dict[str, Any] = {"x-queue-type": "quorum"}
        if queue in self.serials:
            arguments["x-single-active-consumer"] = True
        if queue in self.retries:
            arguments |= {
                "x-dead-letter-exchange": "",
                "x-dead-letter-routing-key": self._events_queue,
                "x-dead-letter-strategy": "at-least-once",
                "x-overflow": "reject-publish",
            }
        await connection.call(commands.Queue.Declare(queue=queue, durable=True, arguments=arguments))

    def prefetch_counts(self, prefetch: int) -> dict[str, int]:
        """Return the queues to consume, with their prefetch counts."""
        counts = dict.fromkeys((*self.backlogs, *self.serials), prefetch)
        return {**counts, self.large: min(prefetch, _LARGE_PREFETCH)}

    def select_backlog(self, subscriber: str, size_bytes: int) -> str:
        """Return the queue that already has the subscriber's events, or else an unused one.

        If all are in use, the subscriber shares one. Each subscriber searches in its own fixed order, so that
        replicas usually select the same queue.
        """
        if size_bytes > LARGE_EVENT_BYTES:
            return self.large
        first = _stable_hash(subscriber) % len(self.backlogs)
        queues = self.backlogs[first:] + self.backlogs[:first]

        def rank(queue: str) -> int:
            occupants = self._occupants[queue]
            if subscriber in occupants:
                return 0 if len(occupants) == 1 else 2
            return 3 if occupants else 1

        return min(queues, key=rank)

    def select_serial(self, subscriber: str) -> str:
        """Return the subscriber's serial queue, which is the same in all replicas."""
        return self.serials[_stable_hash(subscriber) % len(self.serials)]

    def select_retry(self, attempts: int) -> str:
        """Return the queue for an event that has failed this many times."""
        return self.retries[min(attempts, len(self.retries)) - 1]

    @contextmanager
    def occupy(self, queue: str, subscriber: str) -> Iterator[None]:
        """Count one event of a subscriber as being in a queue."""
        occupants = self._occupants[queue]
        occupants[subscriber] += 1
        try:
            yield
        finally:
            occupants[subscriber] -= 1
            if not occupants[subscriber]:
                del occupants[subscriber]


def _stable_hash(subscriber: str) -> int:
    return zlib.crc32(subscriber.encode())
