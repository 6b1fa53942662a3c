"""Runs the consumer: `python -m service.consumer`. `POST /` publishes an event to RabbitMQ.

The exit status is 0 after a graceful shutdown, 2 for invalid settings, and 3 if the port is in use.
"""

import asyncio
import contextlib
import functools
import gc
import sys
from collections.abc import AsyncIterator
from typing import Final

from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import Response

from automation import large_payloads
from automation.consumer.config import DEAD_LETTERED, DELIVERED, DROPPED
from automation.consumer.dispatcher import Dispatcher
from automation.consumer.publisher import Ingress, Publisher
from automation.consumer.routes import FUNCTION, NO_RECEIVER, SERVICE, WEBHOOK
from automation.dead_letters.model import parse_dead_letter
from automation.dead_letters.rabbitmq import RabbitmqDeadLetterStore
from service.consumer.settings import Settings, read
from service.consumer.small_events import SmallEventMiddleware
from service.health import Health
from service.middleware import RequestMetrics, create_application
from service.request_body import ByteBudget
from service.route_policy import CONSUMER_ROUTES
from service.routing import Endpoint, build_routes
from service.server import run

_YOUNG_OBJECTS: Final = 20_000
DELIVERY_BUCKETS: Final = (0.01, 0.05, 0.25, 1, 5, 30, 120, 600)
"""Histogram buckets in seconds. A delivery's duration includes retries and backoff delays."""


class Metrics(RequestMetrics):
    """All metrics of one consumer. Labels have fixed sets of values."""

    def __init__(self) -> None:
        super().__init__()
        receivers, outcomes = (SERVICE, FUNCTION, WEBHOOK), (DELIVERED, DEAD_LETTERED)
        text = "Events from RabbitMQ that were delivered, dead-lettered or dropped, by subscriber."
        self.deliveries = self._counter(
            "knative_lambda_deliveries_total", text, receiver=receivers, outcome=outcomes
        )
        self.deliveries.labels(NO_RECEIVER, DROPPED)
        text = "Deliveries that failed and were retried."
        self.retries = self._counter("knative_lambda_delivery_retries_total", text, receiver=receivers)
        text = "Events that were moved to a backlog queue because their subscriber was busy."
        self.deferrals = self._counter("knative_lambda_delivery_deferrals_total", text, receiver=receivers)
        text = "Time to deliver or dead-letter an event, including retries."
        self.seconds = self._histogram("knative_lambda_delivery_seconds", text, DELIVERY_BUCKETS, receiver=())
        # `labels` validates and locks on every call.
        self._series = functools.cache(lambda metric, *labels: metric.labels(*labels))

    def count_delivery(self, receiver: str, outcome: str, seconds: float) -> None:
        """Count an event that was delivered, dead-lettered or dropped."""
        self._series(self.deliveries, receiver, outcome).inc()
        if receiver != NO_RECEIVER:
            self._series(self.seconds, receiver).observe(seconds)

    def count_retry(self, receiver: str) -> None:
        """Count a delivery that failed and will be retried."""
        self.retries.labels(receiver).inc()

    def count_deferral(self, receiver: str) -> None:
        """Count an event that was moved to a backlog queue."""
        self.deferrals.labels(receiver).inc()


def create_app(settings: Settings) -> Starlette:
    """Create the application, which delivers events while it runs."""
    metrics, broker, http = Metrics(), settings.letters.server, settings.http
    publisher, dead_letters = Publisher(broker), RabbitmqDeadLetterStore(settings.letters)
    dispatcher = Dispatcher(broker, publisher, dead_letters, settings.route, metrics)
    ingress, memory = Ingress(publisher, settings.exchange), ByteBudget(settings.in_flight_bytes)
    metrics.watch(
        "knative_lambda_deliveries_under_way", "Events being delivered.", lambda: dispatcher.in_flight
    )
    text = "1 if events are being consumed from RabbitMQ, 0 if it is unreachable."
    metrics.watch("knative_lambda_consuming", text, lambda: dispatcher.consuming)
    text = "Replicas among which the concurrency limits of functions are divided."
    metrics.watch("knative_lambda_consumer_replicas", text, lambda: dispatcher.replicas)

    async def check() -> dict[str, str]:
        return {
            "rabbitmq": "ok"
            if dispatcher.consuming
            else "not consuming events from RabbitMQ; see the log for the reason"
        }

    async def publish(request: Request) -> Response:
        """Return 202 once the event is in RabbitMQ. A body would be treated as a reply event."""
        async with memory.body(request, http.max_body_bytes, http.body_timeout_seconds) as body:
            event = await large_payloads.run(len(body), parse_dead_letter, request.headers.items(), body)
            request.state.context.describe_unread(event.attributes)
            await ingress.publish(event)
        request.scope["minor"] = True  # Like a Broker's ingress, it logs only failures.
        return Response(status_code=202)

    @contextlib.asynccontextmanager
    async def lifespan(app: Starlette) -> AsyncIterator[None]:
        dispatcher_task = asyncio.create_task(dispatcher.run(grace_seconds=http.shutdown_grace_seconds))
        try:
            yield
        finally:
            dispatcher.stop()
            await dispatcher_task
            await publisher.close()
            await dead_letters.close()

    health = Health(check)
    endpoints = [Endpoint("POST", "/", publish), *health.endpoints(metrics.scrape)]
    small_events = Middleware(
        SmallEventMiddleware, ingress=ingress, metrics=metrics, max_body_bytes=http.max_body_bytes
    )
    return create_application(
        build_routes(CONSUMER_ROUTES, endpoints), metrics, health, lifespan, small_events
    )


if __name__ == "__main__":
    # Every event allocates dozens of containers, almost none of them in cycles.
    gc.freeze()
    gc.set_threshold(_YOUNG_OBJECTS)
    sys.exit(run(read, create_app))
