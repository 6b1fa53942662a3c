"""The consumer's metrics."""

import functools
from collections.abc import Iterator
from typing import Final

from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from automation.consumer.config import DEAD_LETTERED, DELIVERED, DROPPED
from automation.consumer.dispatcher import Dispatcher
from automation.consumer.replica import Replica
from automation.consumer.routes import BACKEND, FUNCTION, NO_RECEIVER, SERVICE, WEBHOOK
from service.observability.request_metrics import (
    DISCARDS_HELP,
    LostOutcomesCollector,
    RequestMetrics,
    WaitingOutcomesCollector,
)

DELIVERY_BUCKETS: Final = (0.01, 0.05, 0.25, 1, 5, 30, 120, 600)
"""Histogram buckets in seconds. A delivery's duration includes retries and backoff delays."""


class Metrics(RequestMetrics):
    """All metrics of one consumer. Only those of backlogs have a label with a function."""

    def __init__(self) -> None:
        super().__init__()
        receivers, outcomes = (SERVICE, FUNCTION, WEBHOOK), (DELIVERED, DEAD_LETTERED)
        text = "Events from RabbitMQ that were delivered, dead-lettered or dropped, by subscriber."
        self.deliveries = self._counter(
            "knative_lambda_deliveries_total", text, receiver=receivers, outcome=outcomes
        )
        self.deliveries.labels(NO_RECEIVER, DROPPED)
        self.deliveries.labels(BACKEND, DELIVERED)
        text = "Deliveries that failed and were retried."
        self.retries = self._counter("knative_lambda_delivery_retries_total", text, receiver=receivers)
        text = "Events that were moved to a backlog queue because their subscriber was busy."
        self.deferrals = self._counter("knative_lambda_delivery_deferrals_total", text, receiver=receivers)
        self.discards = self._counter("dlq_discarded_total", DISCARDS_HELP)
        text = "Time to deliver or dead-letter an event, including retries."
        self.seconds = self._histogram("knative_lambda_delivery_seconds", text, DELIVERY_BUCKETS, receiver=())
        # `labels` validates and locks on every call.
        self._series = functools.cache(lambda metric, *labels: metric.labels(*labels))

    def count_delivery(self, receiver: str, outcome: str, seconds: float) -> None:
        """Count an event that was delivered or dead-lettered."""
        self._series(self.deliveries, receiver, outcome).inc()
        self._series(self.seconds, receiver).observe(seconds)

    def count_dropped(self, events: int = 1) -> None:
        """Count events that have no receiver."""
        self._series(self.deliveries, NO_RECEIVER, DROPPED).inc(events)

    def count_discard(self) -> None:
        """Count an expired outcome, or an event whose tenant is above its share of the dead-letter queue."""
        self.discards.inc()

    def count_retry(self, receiver: str) -> None:
        """Count a delivery that failed and will be retried."""
        self.retries.labels(receiver).inc()

    def count_deferral(self, receiver: str) -> None:
        """Count an event that was moved to a backlog queue."""
        self._series(self.deferrals, receiver).inc()

    def watch_dispatcher(self, dispatcher: Dispatcher, replica: Replica) -> None:
        """Add the gauges."""
        text = "Events being delivered."
        self.watch("knative_lambda_deliveries_under_way", text, lambda: dispatcher.in_flight)
        text = "1 if events are being consumed from RabbitMQ, 0 if it is unreachable."
        self.watch("knative_lambda_consuming", text, lambda: dispatcher.consuming)
        text = "Replicas among which the concurrency limits of functions are divided."
        self.watch("knative_lambda_consumer_replicas", text, lambda: dispatcher.replicas)
        text = "Time for which events have waited while this replica finished none."
        self.watch("knative_lambda_consumer_stalled_seconds", text, lambda: dispatcher.stalled_seconds)
        self.registry.register(_BacklogCollector(replica))
        self.registry.register(WaitingOutcomesCollector(dispatcher.describe_outcomes))
        self.registry.register(LostOutcomesCollector(replica.shares.lost_outcomes.read))


class _BacklogCollector(Collector):
    """Has series only for the functions that have a backlog queue."""

    def __init__(self, replica: Replica) -> None:
        self._replica = replica

    def collect(self) -> Iterator[GaugeMetricFamily]:
        text = "Events in a function's backlog."
        events = GaugeMetricFamily("knative_lambda_backlog_events", text, labels=["function"])
        text = "Age of the oldest event in a function's backlog."
        age = GaugeMetricFamily("knative_lambda_backlog_age_seconds", text, labels=["function"])
        text = "1 for an ordered function that has stopped at a failed or a missed event."
        blocked = GaugeMetricFamily("knative_lambda_backlog_blocked", text, labels=["function", "name"])
        for name, backlog in self._replica.backlogs.merge_by_name().items():
            if backlog.subscriber.function:
                events.add_metric([name], backlog.events)
                age.add_metric([name], backlog.age_seconds(self._replica.system.time()))
            if backlog.blocker:
                blocked.add_metric([name, backlog.subscriber.key], 1)
        yield from (events, age, blocked)
