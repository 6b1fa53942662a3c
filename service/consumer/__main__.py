"""Runs the consumer: `python -m service.consumer`. `POST /` publishes an event to RabbitMQ.

The exit status is 0 after a graceful shutdown, 2 for invalid settings, and 3 if the port is in use.
"""

import asyncio
import contextlib
import gc
import sys
from collections.abc import AsyncIterator
from typing import Final

from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation.adapters.http.http_sinks import SigningSink
from automation.concurrency import large_payloads
from automation.consumer.dispatcher import Dispatcher
from automation.consumer.ingress import Ingress
from automation.consumer.replica import Replica
from automation.events.http_binding import is_structured
from automation.events.size_limits import MAX_MESSAGE_BYTES
from automation.invocations.routing_decisions import FanOut
from components.naming.event_paths import FAN_OUT_PATH
from service.consumer.backend import ResultBackend
from service.consumer.metrics import Metrics
from service.consumer.settings import Settings, read
from service.consumer.small_events import SmallEventMiddleware
from service.events.sent_events import parse_sent_event
from service.http.errors import NotFound
from service.http.request_body import ByteBudget
from service.route_policy import CONSUMER_ROUTES
from service.routes.routing import Endpoint, build_routes
from service.servers.health import Health
from service.servers.middleware import create_application
from service.servers.server import run

_YOUNG_OBJECTS: Final = 20_000


def _create_backend(settings: Settings) -> ResultBackend | None:
    """While Triggers take over, they must get every response."""
    if not settings.outcome_callback_url or settings.route.is_draining:
        return None
    return ResultBackend(SigningSink(settings.outcome_callback_url, settings.outcome_key_file))


def create_app(settings: Settings) -> Starlette:
    """Create the application, which delivers events while it runs."""
    metrics, http = Metrics(), settings.http
    replica = Replica(settings.server, settings.route, metrics)
    dispatcher = Dispatcher(replica, _create_backend(settings))
    ingress = Ingress(replica, dispatcher.deliveries, settings.exchange)
    memory = ByteBudget(settings.in_flight_bytes)
    metrics.watch_dispatcher(dispatcher, replica)

    async def check() -> dict[str, str]:
        return {
            "rabbitmq": "ok"
            if dispatcher.consuming
            else "not consuming events from RabbitMQ; see the log for the reason"
        }

    async def publish(request: Request) -> Response:
        """Return 202 once the event is in RabbitMQ. A body would be treated as a reply event."""
        async with memory.body(request, http.max_body_bytes, http.body_timeout_seconds) as body:
            cost = len(body) if is_structured(request.headers.get("content-type")) else 0
            event = await large_payloads.run(cost, parse_sent_event, request.headers.items(), body)
            request.state.context.describe_unread(event.attributes)
            await ingress.publish(event, request.headers)
        request.scope["minor"] = True  # Like a Broker's ingress, it logs only failures.
        return Response(status_code=202)

    async def fan_out(request: Request) -> Response:
        """Return 202 once each subscriber's event is in RabbitMQ, or 404 as the previous release does."""
        async with memory.body(request, MAX_MESSAGE_BYTES, http.body_timeout_seconds) as body:
            event = FanOut.decode(body)
            if not (replica.has_no_older_peer or event.ordered):
                raise NotFound("not every replica can read stored data yet; send the event with its data")
            request.state.context.describe_unread(event.attributes)
            await ingress.fan_out(event)
        request.scope["minor"] = True
        return Response(status_code=202)

    async def list_backlogs(request: Request) -> Response:
        """Return the backlogs that have events, this replica's progress, and the state of outcomes."""
        backlogs = [
            {
                "name": name,
                "function": backlog.subscriber.key if backlog.subscriber.function else None,
                "events": backlog.events,
                "bytes": backlog.size_bytes,
                "age_seconds": round(backlog.age_seconds(replica.system.time()), 1),
                "full": backlog.is_full,
                **({"blocked_by": backlog.blocker.as_json()} if backlog.blocker else {}),
            }
            for name, backlog in replica.backlogs.merge_by_name().items()
            if backlog.events
        ]
        progress = {"stalled_seconds": round(dispatcher.stalled_seconds, 1), "alarm": replica.publisher.alarm}
        outcomes = {
            "outcomes": dispatcher.describe_outcomes().as_json(),
            "lost_outcomes": replica.shares.lost_outcomes.read(),
        }
        return JSONResponse({**progress, "backlogs": backlogs, **outcomes})

    @contextlib.asynccontextmanager
    async def lifespan(app: Starlette) -> AsyncIterator[None]:
        dispatcher_task = asyncio.create_task(dispatcher.run(grace_seconds=http.shutdown_grace_seconds))
        try:
            yield
        finally:
            dispatcher.stop()
            await dispatcher_task
            await replica.close()

    health = Health(check)
    endpoints = [
        Endpoint("POST", "/", publish),
        Endpoint("POST", FAN_OUT_PATH, fan_out),
        Endpoint("GET", "/backlogs", list_backlogs),
        *health.endpoints(metrics.scrape),
    ]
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
