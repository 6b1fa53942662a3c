"""The settings and the metrics of a dispatcher."""

from dataclasses import dataclass
from typing import Final, Protocol

from automation.consumer import backoff
from automation.consumer.routes import Routes
from components.manifests.amqp_variables import DispatcherVariables

DELIVERED: Final = "delivered"
DEAD_LETTERED: Final = "dead_lettered"
DROPPED: Final = "dropped"
"""Delivery outcomes: accepted by the receiver, stored as a dead letter, or had no receiver any more."""


@dataclass(frozen=True, kw_only=True)
class DispatcherConfig(DispatcherVariables):
    """Queues, routes and retries of a dispatcher."""

    routes: Routes

    def backoff_seconds(self, failures: int) -> float:
        """Return the delay after this many consecutive failures."""
        return backoff.compute_delay(self.first_wait_seconds, failures)


class DeliveryMetrics(Protocol):
    """Metrics of deliveries."""

    def count_delivery(self, receiver: str, outcome: str, seconds: float) -> None:
        """Count a finished event as DELIVERED or DEAD_LETTERED."""

    def count_dropped(self, events: int = 1) -> None:
        """Count events that have no receiver."""

    def count_discard(self) -> None:
        """Count an expired outcome, or an event whose tenant is above its share of the dead-letter queue."""

    def count_retry(self, receiver: str) -> None:
        """Count a failed delivery that will be retried."""

    def count_deferral(self, receiver: str) -> None:
        """Count an event that was moved to a backlog queue."""
