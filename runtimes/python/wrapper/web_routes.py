"""Routes of an HTTP function: every request except events and paths under RESERVED_PREFIX.

A request or a WebSocket is an ordinary invocation: it waits for a slot, has a timeout, and is counted and
logged. It is not recorded, because it contains cookies and keys. Other functions import this module at their
first web request.
"""

import logging
import time
from functools import cache, cached_property
from typing import TYPE_CHECKING

from . import call_failures, function_urls
from .applications import Application
from .call_failures import Failure, Outcome
from .context import Context
from .events import DIRECT_SOURCE, DIRECT_TYPE, Envelope, Invocation, new_id
from .exchanges import StreamingExchange
from .handlers import HandlerError
from .http11 import SENT, Request, Response
from .routes import RESERVED_PREFIX, App, error_response, log_outcome
from .server import Connection

if TYPE_CHECKING:
    from .asgi import Asgi

_CLIENT_CLOSED_REQUEST = 499
"""The status that is logged if the client disconnected first, as in nginx."""
_SWITCHING_PROTOCOLS = 101
_NEEDS_OWN_SERVER = (
    "WebSockets need the application's own server: add one to requirements.txt, such as uvicorn[standard]; "
    "start it in a Procfile, as in `web: uvicorn MODULE:OBJECT`; and set spec.runtime.handler to Procfile"
)
_log = logging.getLogger("wrapper")


class WebApp(App):
    """One HTTP function."""

    @cached_property
    def _lifespan(self) -> "Asgi | None":
        return self.handler.lifespan if isinstance(self.handler, Application) else None

    def startup(self) -> None:
        """See App."""
        try:
            if self._lifespan:
                self.invoker.wait_for(self._lifespan.startup())
        except RuntimeError as error:
            raise HandlerError(f"{self.handler.name} failed to start: {error}") from error

    def shutdown(self, seconds: float) -> None:
        """See App."""
        if isinstance(self.handler, Application) and self.handler.stop:
            self.handler.stop(seconds)
        try:
            if self._lifespan:
                self.invoker.wait_for(self._lifespan.shutdown(), seconds)
        except (RuntimeError, TimeoutError) as error:
            _log.error(
                "the application did not shut down cleanly", extra={"error": str(error) or "timed out"}
            )

    def __call__(self, request: Request, connection: Connection) -> Response | None:
        """See App."""
        if request.path.startswith(f"{RESERVED_PREFIX}/") and request.path != f"{RESERVED_PREFIX}/":
            return super().__call__(
                request._replace(path=request.path.removeprefix(RESERVED_PREFIX)), connection
            )
        if request.path == "/" and request.method == "POST" and _is_event(request):
            return super().__call__(request, connection)
        if (
            request.is_websocket
            and isinstance(self.handler, Application)
            and not self.handler.supports_websockets
        ):
            _warn_about_websockets()
            return error_response(501, _NEEDS_OWN_SERVER)
        return handle_web_request(self, request, connection)


@cache
def _warn_about_websockets() -> None:
    """Log the remedy once, because browsers do not show the response to a failed handshake."""
    _log.warning(_NEEDS_OWN_SERVER)


def handle_web_request(app: App, request: Request, connection: Connection) -> Response | None:
    """Handle a web request; see App."""
    exchange, received = StreamingExchange(request, connection), time.time_ns()
    invocation = Invocation(Envelope(new_id(), DIRECT_SOURCE, DIRECT_TYPE), None)
    context = app.create_context(request, invocation, received, app.metrics.begin())
    if not app.accepting:
        return _complete(app, context, exchange, Outcome(None, call_failures.shutting_down(), 0.0))

    def on_late(outcome: Outcome) -> None:
        exchange.abort()
        # Every WebSocket and every event stream that its client keeps open ends this way.
        context.is_event_stream = _is_event_stream(exchange)
        if context.is_event_stream or exchange.status == _SWITCHING_PROTOCOLS:
            outcome = outcome._replace(failure=None)
        connection.respond_early(_complete(app, context, exchange, outcome))

    is_application = app.handler.is_application
    data = exchange if is_application else function_urls.build_event(exchange, context)
    outcome = app.invoker.call(data, context, on_late, connection.is_gone)
    if outcome is None:
        return None
    if not is_application and outcome.result:
        try:
            function_urls.write_response(exchange, outcome.result)
        except ValueError as error:
            outcome = outcome._replace(failure=call_failures.bad_response(str(error)))
    return _complete(app, context, exchange, outcome)


def _complete(app: App, context: Context, exchange: StreamingExchange, outcome: Outcome) -> Response | None:
    """Count and log a request, and return what remains to be sent. None aborts the response."""
    request, failure = exchange.request, outcome.failure
    if failure and not exchange.begun:
        remaining_response: Response | None = (failure_response := _failure_response(failure, context))
        status = failure_response.status
    else:
        remaining_response, status = (
            SENT if exchange.ended and not exchange.broken else None,
            exchange.status or _CLIENT_CLOSED_REQUEST,
        )
    if not failure and status >= 500:
        failure = call_failures.bad_response(f"the response has status {status}")
        if status == 500 and context.logged_error:
            cause = call_failures.from_exception(context.logged_error)
            failure = failure._replace(message=cause.message, stack=cause.stack)
        outcome = outcome._replace(failure=failure)
    http = {"method": request.method, "path": request.path, "status": status}
    app.measure(context, outcome, http)
    log_outcome(context, outcome, http)
    if recording := context.recording:
        recording.finish()
    return remaining_response


def _is_event_stream(exchange: StreamingExchange) -> bool:
    """Return whether a response is open-ended. A stream in response to POST has an end, and can miss it."""
    is_stream = exchange.header("content-type").lower().startswith("text/event-stream")
    return is_stream and exchange.begun and exchange.request.method == "GET"


def _is_event(request: Request) -> bool:
    content_type = request.headers.get("content-type", "").lower()
    return "ce-specversion" in request.headers or content_type.startswith("application/cloudevents+json")


def _failure_response(failure: Failure, context: Context) -> Response:
    """Return the response to a failed request. It omits the error, which may be confidential."""
    status = failure.status if failure.status in (503, 504) else 500
    message = f"{failure.code}; for details, search the function's log for {context.correlation_id}"
    return error_response(status, message, *(("Retry-After: 1",) if status == 503 else ()))
