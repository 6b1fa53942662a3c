"""The Starlette application: routes, and the HTTP handler at the head of the pipeline."""

import asyncio
import contextlib
import functools
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import Response

from automation import long_messages
from automation.app import Automation
from automation.errors import PlatformError
from automation.tracing import OFF, Tracer
from components.event_paths import EVENT_PATHS, FOREIGN_EVENTS_PATH, START_EVENTS_PATH
from service import durable_sdk_api, event_schemas, function_calls, openapi, rest, routing
from service.broker_receiver import MAX_BYTES as FOREIGN_BYTES
from service.broker_receiver import BrokerReceiver, PassingEvents
from service.doors import SERVICE, Port
from service.errors import refuse_routing
from service.event_authorization import Gate
from service.event_handler import CloudEventHandler
from service.event_signatures import UNSIGNED, Signatures, SignatureSettings
from service.identity_settings import IdentitySettings
from service.metrics import Metrics
from service.middleware import ErrorMiddleware
from service.rate_limits import UNLIMITED, Rate, RateLimits, ReadRate
from service.readiness import Health
from service.rejected_events import RejectedEvents
from service.request_body import MAX_ARRIVING_BYTES, Arriving, read_body
from service.rest.authorization import Guard
from service.rest.dead_letter_forwarding import DeadLetters
from service.rest.environment import Environment
from service.routing import Endpoint, Ports
from service.sessions import Sessions
from service.tokens import Tokens
from service.webhook_handshake import Handshake

if TYPE_CHECKING:
    from service.identity import Identities

ReadBody = Callable[[Request], Awaitable[bytes]]

MIN_CLOSE_SECONDS: Final = 1.0
"""Minimum time for automation to close, even if requests have used up the grace period."""


MAX_FLUSH_SECONDS: Final = 5.0
"""Timeout for sending the last spans."""

_FORWARDED: Final = frozenset({"forwarded", "x-forwarded-for"})


@dataclass(frozen=True, kw_only=True)
class AppSettings:
    """Settings of the application."""

    source: str
    """The `source` attribute of replies."""
    environment: str = "dev"
    namespace: str = ""
    """Namespace of the functions."""
    max_body_bytes: int
    body_timeout_seconds: float
    request_timeout_seconds: float
    """How long a request waits for its event."""
    api_tokens_file: Path | None
    """Bearer tokens of the REST API, one a line; None: the API refuses every request."""
    console: bool = False
    """Whether the console is served."""
    identity: IdentitySettings | None = None
    """Identity provider that signs users in to the console; None: they sign in with a token."""
    signatures: SignatureSettings = UNSIGNED
    """Signatures that events require."""
    webhook_origins: tuple[str, ...] = ()
    """Senders whose webhook handshake is accepted, or `*` for all."""
    build_rate: Rate
    """Limit of build requests."""
    third_party_build_rate: Rate
    """Limit of build requests of each third party."""
    source_rate: Rate = UNLIMITED
    """Limit of events of each `source`."""
    read_rate: Rate
    """Limit of REST requests."""
    refused_events_url: str = ""
    """Dead letter sink for rejected events from the Broker; empty: none."""
    dead_letters_url: str = ""
    """URL of the dead letter service; empty: none."""
    durable_port: int = 0
    """Port of their own for durable functions; 0: none."""
    broker_port: int = 0
    """Port for the Broker alone; 0: none."""
    shutdown_grace_seconds: float
    """How long accepted events may be processed after SIGTERM."""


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


def create_app(automation: Automation, settings: AppSettings, tracer: Tracer = OFF) -> Starlette:
    """Return the application; `app.state.health` takes it out of service, its lifespan closes automation."""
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
        accept = request.headers.get("accept", "")
        body, content_type = metrics.render(accept, metrics.everything if is_inside else None)
        return Response(body, headers={"content-type": content_type})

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
    app = Starlette(
        routes=routes,
        middleware=[
            Middleware(PassingEvents, automation=automation, ports=ports),
            Middleware(ErrorMiddleware, metrics=metrics, paths=[route.path for route in routes]),
        ],
        exception_handlers={HTTPException: refuse_routing},
        lifespan=lambda app: _living(
            [refused, letters] if refused else [letters],
            _ending(automation, cloud_events, health, settings.shutdown_grace_seconds, tracer),
        ),
    )
    app.router.redirect_slashes = False
    app.state.health = health
    app.state.metrics = metrics
    app.state.sign_out = settings.identity.sign_out if settings.identity else ""
    return app


def _identities(settings: IdentitySettings) -> "Identities":
    """Return the verifier of ID tokens; the provider's keys are fetched with the first token."""
    from automation.adapters.identity_provider import keys_of
    from service import identity, identity_keys

    keys = identity_keys.IssuerKeys(functools.partial(keys_of, settings.issuer), time.monotonic)
    return identity.Identities(settings, keys, time.time)


@contextlib.asynccontextmanager
async def _living(
    parts: Sequence[RejectedEvents | DeadLetters], ending: contextlib.AbstractAsyncContextManager[None]
) -> AsyncIterator[None]:
    """Close `parts` after `ending`, because the last events may still use them."""
    async with ending:
        yield
    for part in parts:
        part.close()


@contextlib.asynccontextmanager
async def _ending(
    automation: Automation,
    cloud_events: CloudEventHandler,
    health: Health,
    grace_seconds: float,
    tracer: Tracer,
) -> AsyncIterator[None]:
    """Close automation within the grace period, which starts with draining; then send the last spans."""
    try:
        yield
    finally:
        deadline = health.drain() + grace_seconds
        await cloud_events.drain(max(0.0, deadline - time.monotonic()))
        await automation.close(max(MIN_CLOSE_SECONDS, deadline - time.monotonic()))
        left = min(MAX_FLUSH_SECONDS, max(MIN_CLOSE_SECONDS, deadline - time.monotonic()))
        await asyncio.to_thread(tracer.close, left)
