"""What all parts of one consumer process share."""

from contextlib import suppress
from typing import Final

from automation.consumer.backlogs import Backlogs
from automation.consumer.config import DeliveryMetrics, DispatcherConfig
from automation.consumer.connection_pool import ConnectionPool
from automation.consumer.outcome_retries import OutcomeRetries
from automation.consumer.queues import Queues
from automation.dead_letters.amqp_connection import QueueFull
from automation.dead_letters.shares import DeadLetterShares
from automation.events.amqp_message import AmqpMessage
from automation.functions.waiting_outcomes import FULL_SHARE
from components.manifests.amqp_variables import Server
from kn_common.system import REAL, System

_BACKLOG_CONNECTIONS: Final = 16
"""RabbitMQ processes a connection's requests one at a time, and each read waits for its disk."""


class Replica:
    """The settings, the connections and the view of the backlogs. Use it from one event loop only."""

    def __init__(
        self, server: Server, config: DispatcherConfig, metrics: DeliveryMetrics, system: System = REAL
    ) -> None:
        self.server = server
        self.config = config
        self.metrics = metrics
        self.system = system
        self.queues = Queues(config.queue)
        self.publisher = ConnectionPool(server, 1)
        """RabbitMQ throttles a connection that publishes too fast, which must not delay acknowledgements."""
        self.connections = ConnectionPool(server, _BACKLOG_CONNECTIONS)
        """For reading and managing backlog queues."""
        self.backlogs = Backlogs(int(FULL_SHARE * config.backlog_bytes), system)
        self.has_no_older_peer = False
        """Whether no replica of 0.7.0 ran at the last check. It knows neither stored data nor order."""
        self.shares = DeadLetterShares(system)
        self.outcomes = OutcomeRetries(config, self.backlogs, self.shares.outcome_purges, system)

    async def announce(self, notice: AmqpMessage, exchange: str) -> None:
        """Publish a notice to all replicas. Raises OSError.

        The queues of a replica whose RabbitMQ node is lost reject every notice. The others still get it.
        """
        with suppress(QueueFull):
            await self.publisher.publish(notice, exchange)

    async def close(self) -> None:
        """Close the connections."""
        await self.connections.close()
        await self.publisher.close()
