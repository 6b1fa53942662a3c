"""The outermost middleware: handles every error, adds headers, and counts and logs requests.

It wraps the whole ASGI application, and is the only place that catches all exceptions.
"""

import asyncio
import logging
import time
from collections.abc import Collection, Sequence
from contextlib import ExitStack
from typing import Final

from starlette.applications import Starlette
from starlette.datastructures import Headers, MutableHeaders
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import ClientDisconnect
from starlette.routing import Route
from starlette.types import ASGIApp, Lifespan, Message, Receive, Scope, Send

from automation.concurrency import requesters
from automation.errors import PlatformError
from automation.events.http_binding import TRACE
from automation.events.trace_context import CORRELATION_HEADER
from service.http.errors import ShuttingDown, UnexpectedError, error_response, raise_routing_error
from service.http.request_body import has_body, linger
from service.http.request_context import TRACE_HEADER, RequestContext, create_request_context
from service.observability.logs import current_request, fields, level_of
from service.observability.request_metrics import RequestMetrics
from service.servers.health import Health

METHODS: Final = frozenset(("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"))
"""Values of the label `method`; any other method is `other`."""


CLIENT_GONE: Final = 499
"""The status that metrics record if the client disconnected before the response."""

SECURITY_HEADERS: Final = (
    (b"x-content-type-options", b"nosniff"),
    (b"x-frame-options", b"DENY"),
    (b"strict-transport-security", b"max-age=31536000; includeSubDomains"),
    (b"content-security-policy", b"default-src 'self'"),
    (b"referrer-policy", b"strict-origin-when-cross-origin"),
    (b"cache-control", b"no-store"),
)
"""Default headers for every response. A response can override them."""

logger = logging.getLogger(__name__)


class ErrorMiddleware:
    """Wraps an application. `paths` are its routes. Metrics count any other path as `other`."""

    def __init__(self, app: ASGIApp, *, metrics: RequestMetrics, paths: Collection[str]) -> None:
        self._app = app
        self._metrics = metrics
        self._paths = frozenset(paths)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve one HTTP request. Other scopes, such as lifespan, are passed through."""
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        exchange = _Exchange(scope, receive, send)
        token = current_request.set(exchange.context)
        try:
            with requesters.acting_as(requesters.ANONYMOUS), ExitStack() as scope["cleanup"]:
                await self._app(scope, exchange.receive, exchange.send)
        except ClientDisconnect:
            pass  # The client has disconnected.
        except PlatformError as error:
            await self._send_error(error, exchange)
        except asyncio.CancelledError:
            # The server gives cancelled requests a short grace period, which is enough to ask the sender to
            # retry.
            if exchange.status is None:
                await self._send_error(
                    ShuttingDown("the server is shutting down; resend the event"), exchange
                )
            raise
        except Exception:
            logger.exception("unexpected error")
            unexpected = UnexpectedError("internal server error; see the server log for the cause")
            await self._send_error(unexpected, exchange)
        finally:
            self._record(exchange)
            current_request.reset(token)

    async def _send_error(self, error: PlatformError, exchange: "_Exchange") -> None:
        """Count and log an error, and send it unless a response has already started."""
        self._metrics.errors.labels(error.error_type).inc()
        exchange.context.add_error(error)
        if exchange.status is None:
            render_error = exchange.scope.get("render_error")  # see `Endpoint`
            response = render_error(error) if render_error else error_response(error, exchange.context)
            await response(exchange.scope, exchange.receive, exchange.send)

    def _record(self, exchange: "_Exchange") -> None:
        scope, method = exchange.scope, exchange.scope["method"]
        if scope.get("relayed"):  # The status and the duration are a function's, not this server's.
            return
        seconds = (exchange.ended or time.perf_counter()) - exchange.began
        status = exchange.status or CLIENT_GONE
        path = scope.get("template") or scope["path"]
        labels = method if method in METHODS else "other", path if path in self._paths else "other"
        self._metrics.requests.labels(*labels, str(status)).inc()
        if not scope.get("untimed"):
            self._metrics.request_seconds.labels(*labels).observe(seconds)
        level = level_of(status, method=method, is_minor=scope.get("minor", False))
        if logger.isEnabledFor(level):
            logger.log(level, "request completed", extra=exchange.summary(status, seconds))


def create_application(
    routes: Sequence[Route],
    metrics: RequestMetrics,
    health: Health,
    lifespan: Lifespan[Starlette],
    *outer_middleware: Middleware,
) -> Starlette:
    """Return a server's application. `app.state.health` controls its draining."""
    errors = Middleware(ErrorMiddleware, metrics=metrics, paths=[route.path for route in routes])
    app = Starlette(
        routes=routes,
        middleware=[*outer_middleware, errors],
        exception_handlers={HTTPException: raise_routing_error},
        lifespan=lifespan,
    )
    app.state.health = health
    return app


class _Exchange:
    """One request and its response."""

    def __init__(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.began = time.perf_counter()
        self.ended: float | None = None
        self.scope = scope
        self.status: int | None = None
        pairs = Headers(scope=scope).items()
        headers = dict(reversed(pairs))  # The first value of a repeated header wins.
        # `tracestate` may have several headers. A repeated `traceparent` is invalid, and a new trace begins.
        traces: dict[str, str] = {
            name: ", ".join(value for header_name, value in pairs if header_name == name)
            for name in TRACE
            if name in headers
        }
        self.context: RequestContext = create_request_context(headers, traces)
        self._has_unread_body = has_body(headers)
        self._receive = receive
        self._send = send
        scope.setdefault("state", {})["context"] = self.context

    async def receive(self) -> Message:
        """Return the next part of the request."""
        message = await self._receive()
        self._has_unread_body = self._has_unread_body and message.get("more_body", False)
        return message

    async def send(self, message: Message) -> None:
        """Send a response message, adding the default headers to the first one.

        If the response is complete before the request body has been read, the rest of the body is drained
        first.
        """
        if message["type"] == "http.response.start":
            self.status = message["status"]
            headers = MutableHeaders(scope=message)
            present = {name for name, _ in headers.raw}
            headers.raw.extend(pair for pair in SECURITY_HEADERS if pair[0] not in present)
            headers[CORRELATION_HEADER] = self.context.correlation_id
            if self.context.trace_id:
                headers[TRACE_HEADER] = self.context.trace_id
            if self._has_unread_body:
                headers["connection"] = "close"
        elif not message.get("more_body", False):
            self.ended = time.perf_counter()
            if self._has_unread_body:
                await self._send({**message, "more_body": True})
                await linger(self._receive)
                message = {"type": message["type"], "body": b""}
        await self._send(message)

    def summary(self, status: int, seconds: float) -> dict[str, object]:
        """Return the fields of the request's log line."""
        return fields(
            method=self.scope["method"],
            path=self.scope["path"],
            http_status=status,
            duration_ms=round(seconds * 1000, 3),
            **self.context.log,
        )
