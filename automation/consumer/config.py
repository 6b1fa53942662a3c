"""The settings and the metrics of a dispatcher."""

from dataclasses import dataclass
from typing import Final, Protocol

from automation.consumer.routes import Routes
from components.manifests.rabbitmq_cluster import SIZES
from components.manifests.rabbitmq_topology import DEAD_LETTERS

DELIVERED: Final = "delivered"
DEAD_LETTERED: Final = "dead_lettered"
DROPPED: Final = "dropped"
"""Delivery outcomes: accepted by the receiver, stored as a dead letter, or had no receiver any more."""

MAX_BACKOFF_SECONDS: Final = 30.0
_MAX_DOUBLINGS: Final = 32


@dataclass(frozen=True, kw_only=True)
class DispatcherConfig:
    """Queues, routes and retries of a dispatcher."""

    queue: str
    routes: Routes
    reply_exchange: str = ""
    """Exchange for replies, with their type as routing key. If it is empty, replies are dropped."""
    dead_letter_exchange: str = DEAD_LETTERS
    checks_responses: bool = False
    """Whether functions may respond only with their tenant's events, as `tenantIsolation` requires."""
    prefetch: int = 10
    """Maximum number of unacknowledged events from `queue`."""
    backlog_bytes: int = SIZES["dev"].backlog_bytes
    """Maximum size of one backlog."""
    backlog_queues: int = 16
    """Maximum size of all backlogs together, as a number of full ones."""
    is_draining: bool = False
    """Whether `queue` is left to Knative, so that only events that already wait are delivered."""
    retries: int = 5
    """Maximum number of retries after the first delivery."""
    routing_retries: int = 5
    """The same for events that the control plane passes on to functions."""
    first_wait_seconds: float = 1.0
    """Delay before the first retry. It doubles with each further retry."""
    most_replays: int = 3
    """An event that fails again after this many replays is poison."""

    def backoff_seconds(self, failures: int) -> float:
        """Return the delay after this many consecutive failures."""
        delay = self.first_wait_seconds * 2.0 ** min(failures - 1, _MAX_DOUBLINGS)
        return min(delay, max(self.first_wait_seconds, MAX_BACKOFF_SECONDS))


class DeliveryMetrics(Protocol):
    """Metrics of deliveries."""

    def count_delivery(self, receiver: str, outcome: str, seconds: float) -> None:
        """Count a finished event as DELIVERED or DEAD_LETTERED."""

    def count_dropped(self, events: int = 1) -> None:
        """Count events that have no receiver."""

    def count_retry(self, receiver: str) -> None:
        """Count a failed delivery that will be retried."""

    def count_deferral(self, receiver: str) -> None:
        """Count an event that was moved to a backlog queue."""
