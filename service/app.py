"""The Starlette application: routes, and the HTTP handlers at the head of the pipeline."""

import asyncio
import contextlib
import functools
import time
from collections.abc import AsyncIterator, Collection
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import Response

from automation import long_messages
from automation.app import Automation
from automation.errors import PlatformError
from automation.ports import OFF, Tracer
from components.event_paths import EVENT_PATHS, FOREIGN_EVENTS_PATH, START_EVENTS_PATH
from service import durable_sdk_api, event_schemas, function_calls, openapi, rest, routing
from service.broker_receiver import MAX_BYTES as FOREIGN_BYTES
from service.broker_receiver import BrokerReceiver, PassingEvents
from service.doors import SERVICE, Port
from service.errors import MethodNotAllowed
from service.event_authorization import Gate
from service.event_handler import CloudEventHandler
from service.event_signatures import Signatures
from service.http_settings import IdentitySettings, RequestSettings
from service.metrics import Metrics
from service.middleware import application
from service.rate_limits import Rate, RateLimits, ReadRate
from service.readiness import Health
from service.rejected_events import RejectedEvents
from service.request_body import MAX_ARRIVING_BYTES, Arriving, ReadBody, read_body
from service.rest.authorization import Guard
from service.rest.dead_letter_forwarding import DeadLetters
from service.rest.environment import Environment
from service.routing import Endpoint, Ports
from service.sessions import Sessions
from service.tokens import Tokens

if TYPE_CHECKING:
    from service.identity import Identities

MIN_CLOSE_SECONDS: Final = 1.0
"""Minimum time for automation to close, even if requests have used up the grace period."""


MAX_FLUSH_SECONDS: Final = 5.0
"""Timeout for sending the last spans."""

_FORWARDED: Final = frozenset({"forwarded", "x-forwarded-for"})

ANY: Final = "*"
_METHOD: Final = "POST"


@dataclass(frozen=True, kw_only=True)
class AppSettings(RequestSettings):
    """Settings of the application."""

    source: str
    """The `source` attribute of replies."""
    environment: str = "dev"
    namespace: str = ""
    """Namespace of the functions."""
    refused_events_url: str = ""
    """Dead letter sink for rejected events from the Broker; empty: none."""
    dead_letters_url: str = ""
    """URL of the dead letter service; empty: none."""


class HttpHandler:
    """Receives events over HTTP."""

    def __init__(
        self,
        cloud_events: CloudEventHandler,
        health: Health,
        gate: Gate,
        read: ReadBody,
        refused: RejectedEvents | None,
    ) -> None:
        self._cloud_events = cloud_events
        self._health = health
        self._gate = gate
        self._read = read
        self._refused = refused

    async def receive(self, request: Request) -> Response:
        """Handle a POST request with an event."""
        body, headers = await self._read(request), request.headers.items()
        if len(body) > long_messages.SHORT_BYTES:
            # In a thread, the digest for a signature does not block other requests.
            await asyncio.to_thread(self._gate.admit, request, body)
        else:
            self._gate.admit(request, body)
        try:
            answer = await self._cloud_events.handle(headers, body, request.state.context)
        except PlatformError as error:
            if self._refused:
                await self._refused.keep(request, body, error)
            raise
        # While draining, clients have to open new connections, which go to other replicas.
        closing = {"connection": "close"} if self._health.draining else {}
        return Response(answer.body, answer.status, headers={**answer.headers, **closing})


class Handshake:
    """Accepts the webhook handshake of known origins (`cloudevents/http-webhook.md`, 4); others get 405.

    It grants no rights: tokens and signatures are still checked for each event.
    """

    def __init__(self, origins: Collection[str], rate: Rate) -> None:
        self._origins = frozenset(map(str.lower, origins))
        self._rate = str(max(1, int(rate.per_second * 60))) if rate.per_second else ANY
        """Requests a minute."""

    async def answer(self, request: Request) -> Response:
        """Answer one OPTIONS request."""
        origin = request.headers.get("webhook-request-origin", "")
        if not origin or not self._origins & {origin.lower(), ANY}:
            raise MethodNotAllowed(_METHOD)
        allowed = {"webhook-allowed-origin": origin, "webhook-allowed-rate": self._rate}
        return Response(headers={"allow": _METHOD, **allowed})


def create_app(automation: Automation, settings: AppSettings, tracer: Tracer = OFF) -> Starlette:
    """Return the application; its lifespan closes automation."""
    metrics = Metrics()
    metrics.watch(lambda: automation.stats)
    health = Health(automation, metrics)
    limits = RateLimits(
        settings.build_rate, settings.third_party_build_rate, time.monotonic, settings.source_rate
    )
    read = functools.partial(
        read_body,
        limit_bytes=settings.max_body_bytes,
        timeout_seconds=settings.body_timeout_seconds,
        arriving=Arriving(MAX_ARRIVING_BYTES),
    )
    cloud_events = CloudEventHandler(
        automation,
        metrics,
        limits,
        source=settings.source,
        timeout_seconds=settings.request_timeout_seconds,
        tracer=tracer,
    )
    tokens = Tokens(settings.api_tokens_file)
    gate = Gate(tokens, Signatures(settings.signatures, time.time))
    refused = RejectedEvents(settings.refused_events_url) if settings.refused_events_url else None
    letters = DeadLetters(settings.dead_letters_url, automation.ends)
    rate = ReadRate(settings.read_rate, time.monotonic)
    sessions = Sessions(tokens, time.time) if settings.console else None
    identities = _identities(settings.identity) if sessions and settings.identity else None
    guard = Guard(tokens, rate, sessions, identities)
    handler = HttpHandler(cloud_events, health, gate, read, refused)

    from_broker = BrokerReceiver(
        automation, gate, functools.partial(read, limit_bytes=FOREIGN_BYTES), refused, metrics
    )

    async def scrape(request: Request) -> Response:
        # Metrics need no token, so whoever comes by a gateway is told no names.
        is_inside = Port.HTTP in ports.of(request.scope) and not _FORWARDED.intersection(request.headers)
        return await metrics.scrape(request, metrics.everything if is_inside else None)

    handshake = Handshake(settings.webhook_origins, settings.source_rate)
    asked = EVENT_PATHS if settings.webhook_origins else ()
    ports = Ports(functions=settings.durable_port, broker=settings.broker_port)
    environment = Environment(automation, health, letters)
    endpoints = [
        *(Endpoint("POST", path, handler.receive) for path in EVENT_PATHS),
        Endpoint("POST", FOREIGN_EVENTS_PATH, from_broker.receive),
        Endpoint("POST", START_EVENTS_PATH, from_broker.start),
        *(Endpoint("OPTIONS", path, handshake.answer) for path in asked),
        *health.endpoints(scrape),
        *event_schemas.endpoints(read),
        *function_calls.endpoints(automation, cloud_events, read),
        *rest.endpoints(
            automation,
            cloud_events,
            letters,
            source=settings.source,
            environment=settings.environment,
            namespace=settings.namespace,
            piece_seconds=settings.body_timeout_seconds,
            draining=lambda: health.draining,
        ),
        *environment.endpoints(),
        Endpoint("GET", "/openapi.json", openapi.serve),
    ]
    if sessions:
        from service import console_pages  # loads the templates only if the console is served

        console = console_pages.Console(
            automation=automation,
            cloud_events=cloud_events,
            letters=letters,
            read=read,
            environment=settings.environment,
            health=health,
            conditions=environment.conditions,
            metrics=metrics,
            sign_out=settings.identity.sign_out if settings.identity else "",
        )
        endpoints += console_pages.endpoints(console, sessions, rate)
    read_runs = functools.partial(read, limit_bytes=durable_sdk_api.MAX_BYTES)
    runs = durable_sdk_api.endpoints(lambda: automation.durable_runs, read_runs)
    routes = [
        *routing.routes(SERVICE, endpoints, guard.admit, ports),
        *routing.routes(SERVICE, runs, durable_sdk_api.admitting(tokens), ports),
    ]

    @contextlib.asynccontextmanager
    async def lifespan(app: Starlette) -> AsyncIterator[None]:
        """Close automation within the grace period, which starts with draining; then send the last spans."""
        try:
            yield
        finally:
            deadline = health.drain() + settings.shutdown_grace_seconds
            await cloud_events.drain(max(0.0, deadline - time.monotonic()))
            await automation.close(max(MIN_CLOSE_SECONDS, deadline - time.monotonic()))
            left = min(MAX_FLUSH_SECONDS, max(MIN_CLOSE_SECONDS, deadline - time.monotonic()))
            await asyncio.to_thread(tracer.close, left)
        if refused:  # last, because the last events may still use them
            refused.close()
        letters.close()

    passing = Middleware(PassingEvents, automation=automation, ports=ports)
    app = application(routes, metrics, health, lifespan, passing)
    app.router.redirect_slashes = False
    app.state.metrics = metrics
    app.state.sign_out = settings.identity.sign_out if settings.identity else ""
    return app


def _identities(settings: IdentitySettings) -> "Identities":
    """Return the verifier of ID tokens; the provider's keys are fetched with the first token."""
    from automation.adapters.identity_provider import keys_of
    from service import identity

    keys = identity.IssuerKeys(functools.partial(keys_of, settings.issuer), time.monotonic)
    return identity.Identities(settings, keys, time.time)
