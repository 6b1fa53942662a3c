"""The names and arguments of the queues that the consumer declares.

Policies of the environment limit their size. docs/operations/event-delivery.md describes each.
"""

from typing import Any, Final

from pamqp import commands

from automation.dead_letters.amqp_connection import AmqpConnection
from components.manifests.rabbitmq_topology import (
    ORDERED_EVENTS,
    REPLICAS_INFIX,
    RETRY_INFIX,
    backlog_queue,
    internal_queue,
    retry_queue,
    shares_exchange,
)

_RETRY_QUEUES: Final = 6
"""RabbitMQ expires only the first message of a queue, so each step of the backoff has its own queue."""


class Queues:
    """The queues that belong to one events queue."""

    def __init__(self, events_queue: str) -> None:
        self.events = events_queue
        self.internal = internal_queue(events_queue)
        """For retries, replays, and events for which the events queue has no room. It has no limit."""
        self.leader = f"{self.internal}-leader"
        """For events that may need a backlog. RabbitMQ delivers it to one replica, the leader."""
        self.readers = f"{self.internal}-readers"
        """Always empty. Its consumers are the replicas that can read stored data, which 0.7.0 cannot."""
        self.retries = [retry_queue(events_queue, str(number + 1)) for number in range(_RETRY_QUEUES)]
        """Without consumers. RabbitMQ moves each event to the internal queue when it expires."""
        self.postponed = f"{events_queue}{RETRY_INFIX}postponed"
        """Like those, for events that hold no slot while they wait. It therefore needs a limit."""
        self.notices = events_queue + REPLICAS_INFIX
        """The exchange on which the leader describes the backlogs to all replicas."""
        self.shares = shares_exchange(events_queue)
        """The exchange on which the dead-letter service announces its counts to all replicas."""
        self.lost_outcomes = f"{self.notices}-lost-outcomes"
        """The exchange on which the replicas tell each other which tenants have lost outcomes."""
        self.failed_callbacks = f"{self.notices}-failed-callbacks"
        """The same for the tenants whose callbacks fail."""

    def backlog(self, subscriber: str) -> str:
        """Return the queue of a subscriber's backlog."""
        return backlog_queue(self.events, subscriber)

    def retry(self, attempts: int) -> str:
        """Return the queue for an event that has failed this many times."""
        return self.retries[min(attempts, len(self.retries)) - 1]

    async def declare(self, connection: AmqpConnection, queue: str) -> Any:
        """Create a queue unless it exists, and return its `message_count` and `consumer_count`."""
        arguments: dict[str, Any] = {"x-queue-type": "quorum"}
        if queue == self.leader or queue.startswith(self.backlog(ORDERED_EVENTS)):
            arguments["x-single-active-consumer"] = True
        if queue in self.retries or queue == self.postponed:
            arguments |= {
                "x-dead-letter-exchange": "",
                "x-dead-letter-routing-key": self.internal,
                "x-dead-letter-strategy": "at-least-once",
                "x-overflow": "reject-publish",
            }
        return await connection.call(commands.Queue.Declare(queue=queue, durable=True, arguments=arguments))
