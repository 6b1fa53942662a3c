"""Starlette application of the consumer: `POST /` publishes an event to RabbitMQ; probes and metrics."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from dataclasses import dataclass

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation import long_messages
from automation.consumer import Dispatcher, Ingress
from automation.dead_letters.letters import receive
from service.consumer.metrics import Metrics
from service.doors import CONSUMER
from service.liveness import Lifecycle
from service.middleware import application
from service.request_body import ByteBudget
from service.routing import Endpoint, nobody_asks, routes


@dataclass(frozen=True, kw_only=True)
class AppSettings:
    """Settings of the application."""

    max_body_bytes: int
    body_timeout_seconds: float
    in_flight_bytes: int
    """Memory for events that are being received over HTTP; further requests wait unread."""
    grace_seconds: float
    """How long running deliveries may take after SIGTERM."""


class Health(Lifecycle):
    """Answers probes."""

    def __init__(self, dispatcher: Dispatcher) -> None:
        super().__init__()
        self._dispatcher = dispatcher

    async def ready(self, request: Request) -> JSONResponse:
        """Answer 200 while events are consumed from RabbitMQ, otherwise 503."""
        state = "ok" if self._dispatcher.consuming else "no events from RabbitMQ; the log has the reason"
        return self._by_rabbitmq(state)


def create_app(
    dispatcher: Dispatcher, ingress: Ingress, metrics: Metrics, settings: AppSettings
) -> Starlette:
    """Return the application, which delivers events while it runs."""
    metrics.watch(dispatcher)
    health, memory = Health(dispatcher), ByteBudget(settings.in_flight_bytes)

    async def take(request: Request) -> Response:
        """Answer 202 once the event is in RabbitMQ. The body is empty, because one would be a reply event."""
        async with memory.body(request, settings.max_body_bytes, settings.body_timeout_seconds) as body:
            event = await long_messages.run(len(body), receive, request.headers.items(), body)
            request.state.context.describe_unread(event.attributes)
            await ingress.take(event)
        return Response(status_code=202)

    @contextlib.asynccontextmanager
    async def lifespan(app: Starlette) -> AsyncIterator[None]:
        running = asyncio.create_task(dispatcher.run(grace_seconds=settings.grace_seconds))
        try:
            yield
        finally:
            dispatcher.end()
            await running
            await ingress.close()

    endpoints = [Endpoint("POST", "/", take), *health.endpoints(metrics.scrape)]
    return application(routes(CONSUMER, endpoints, nobody_asks), metrics, health, lifespan)
