"""Accepts small, valid events without routing and general body handling, which take most of their time.

A 429 is as cheap, because overload causes one for most requests. It is counted, but not logged. Every other
request and failure goes to the application, which reports errors.
"""

import asyncio
import contextlib
import logging
import time
from typing import Final

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from automation.concurrency import large_payloads
from automation.consumer.ingress import Ingress
from automation.errors import PlatformError, Saturated
from automation.events.trace_context import CORRELATION_HEADER
from service.events.sent_events import parse_sent_event
from service.http.errors import error_response
from service.http.request_context import TRACE_HEADER, create_request_context
from service.http.throttle import REJECTION_PAUSE_SECONDS
from service.observability.request_metrics import RequestMetrics
from service.servers.middleware import SECURITY_HEADERS

_BODY_SECONDS: Final = 0.1
"""A small body follows its headers immediately. The application waits for a slower one."""
_NO_BODY: Final = ((b"content-length", b"0"),)

logger = logging.getLogger(__name__)


class SmallEventMiddleware:
    """Responds like the application's `POST /`."""

    def __init__(
        self, app: ASGIApp, *, ingress: Ingress, metrics: RequestMetrics, max_body_bytes: int
    ) -> None:
        self._app = app
        self._ingress = ingress
        self._max_bytes = min(max_body_bytes, large_payloads.SHORT_BYTES)
        self._requests = {status: metrics.requests.labels("POST", "/", str(status)) for status in (202, 429)}
        self._rejections = metrics.errors.labels(Saturated.error_type)
        self._seconds = metrics.request_seconds.labels("POST", "/")

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Publish a small event, or pass the request on."""
        started, received = time.perf_counter(), list[Message]()
        if headers := self._read_headers(scope):
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_BODY_SECONDS):
                    received.append(await receive())
            if received and (status := await self._publish(headers, received[0], send)):
                self._requests[status].inc()
                self._seconds.observe(time.perf_counter() - started)
                return

        async def receive_again() -> Message:
            return received.pop() if received else await receive()

        await self._app(scope, receive_again, send)

    def _read_headers(self, scope: Scope) -> dict[str, str] | None:
        """Return the headers of a request that may have a small event."""
        if scope.get("path") != "/" or scope.get("method") != "POST" or logger.isEnabledFor(logging.DEBUG):
            return None
        headers = {name.decode("latin-1"): value.decode("latin-1") for name, value in scope["headers"]}
        is_plain = len(headers) == len(scope["headers"]) and "content-encoding" not in headers
        return headers if is_plain else None

    async def _publish(self, headers: dict[str, str], request: Message, send: Send) -> int | None:
        """Return the status of the response, or None if the application must respond."""
        body = request.get("body")
        if body is None or request.get("more_body") or len(body) > self._max_bytes:
            return None
        context = create_request_context(headers)
        status, fields, content = 202, list[tuple[bytes, bytes]](_NO_BODY), b""
        try:
            event = parse_sent_event(headers.items(), body)
            context.use_attributes(event.attributes)
            await self._ingress.publish(event, headers)
        except Saturated as error:
            self._rejections.inc()
            await asyncio.sleep(REJECTION_PAUSE_SECONDS)
            response = error_response(error, context)
            status, fields, content = response.status_code, response.raw_headers, bytes(response.body)
        except PlatformError:
            return None
        ids = {CORRELATION_HEADER: context.correlation_id, TRACE_HEADER: context.trace_id}
        fields += (*SECURITY_HEADERS, *((name.encode(), text.encode()) for name, text in ids.items() if text))
        await send({"type": "http.response.start", "status": status, "headers": fields})
        await send({"type": "http.response.body", "body": content})
        return status
