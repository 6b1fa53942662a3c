"""Prometheus metrics of the consumer. Labels have fixed sets of values."""

from typing import Final

from automation.consumer import DEAD, DELIVERED, DROPPED, FUNCTION, NOBODY, SERVICE, Dispatcher
from service.request_metrics import RequestMetrics

DELIVERY_BUCKETS: Final = (0.01, 0.05, 0.25, 1, 5, 30, 120, 600)
"""Seconds, including retries and the pauses between them."""

_ENDS: Final = (
    (SERVICE, DELIVERED),
    (SERVICE, DEAD),
    (FUNCTION, DELIVERED),
    (FUNCTION, DEAD),
    (NOBODY, DROPPED),
)


class Metrics(RequestMetrics):
    """All metrics of one consumer, in a registry of its own."""

    def __init__(self) -> None:
        super().__init__()
        self.deliveries = self._counter(
            "knative_lambda_deliveries_total",
            "Events from RabbitMQ that were delivered, dead-lettered or dropped, by receiver.",
            "receiver",
            "outcome",
        )
        self.retries = self._counter(
            "knative_lambda_delivery_retries_total", "Deliveries that failed and were repeated.", "receiver"
        )
        self.seconds = self._histogram(
            "knative_lambda_delivery_seconds",
            "Events delivered or dead-lettered, by duration including retries.",
            DELIVERY_BUCKETS,
            "receiver",
        )
        self.under_way = self._gauge("knative_lambda_deliveries_under_way", "Events being delivered.")
        self.consuming = self._gauge(
            "knative_lambda_consuming", "1: events are consumed from RabbitMQ; 0: it is not reachable."
        )
        for receiver, outcome in _ENDS:
            self.deliveries.labels(receiver, outcome)
        for receiver in (SERVICE, FUNCTION):
            self.retries.labels(receiver)

    def watch(self, dispatcher: Dispatcher) -> None:
        """Read the dispatcher's state at each scrape."""
        self.under_way.set_function(lambda: dispatcher.under_way)
        self.consuming.set_function(lambda: dispatcher.consuming)

    def count_delivery(self, receiver: str, outcome: str, seconds: float) -> None:
        """Count an event that was delivered, dead-lettered or dropped."""
        self.deliveries.labels(receiver, outcome).inc()
        if receiver != NOBODY:
            self.seconds.labels(receiver).observe(seconds)

    def count_retry(self, receiver: str) -> None:
        """Count a delivery that failed and will be repeated."""
        self.retries.labels(receiver).inc()
