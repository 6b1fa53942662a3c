"""What all parts of one consumer process share."""

from automation.consumer.backlogs import Backlogs
from automation.consumer.config import DeliveryMetrics, DispatcherConfig
from automation.consumer.connection_pool import ConnectionPool
from automation.consumer.publisher import Publisher
from automation.consumer.queues import Queues
from automation.dead_letters.rabbitmq_connections import Server
from kn_common.system import REAL, System


class Replica:
    """The settings, the connections and the view of the backlogs. Use it from one event loop only."""

    def __init__(
        self, server: Server, config: DispatcherConfig, metrics: DeliveryMetrics, system: System = REAL
    ) -> None:
        self.server = server
        self.config = config
        self.metrics = metrics
        self.system = system
        self.queues = Queues(config.queue, config.backlog_queues)
        self.publisher = Publisher(server)
        self.connections = ConnectionPool(server)
        self.backlogs = Backlogs(system)

    async def close(self) -> None:
        """Close the connections."""
        await self.connections.close()
        await self.publisher.close()
