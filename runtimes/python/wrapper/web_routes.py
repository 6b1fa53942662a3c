"""The routes of a web function: all are its own, but for events and the platform's paths below OWN.

A request is a call like any other: it waits for a place, has its time, and is counted and logged. It is
not kept, as it holds cookies and keys. Other functions load this at their first request.
"""

import logging
import time
from functools import cached_property
from typing import TYPE_CHECKING

from . import call_failures, function_urls
from .applications import Application
from .call_failures import Failure, Outcome
from .context import Context, new_id
from .events import DIRECT_SOURCE, DIRECT_TYPE, Call, Envelope
from .exchanges import Connected
from .handlers import HandlerError
from .http11 import SENT, Request, Response
from .routes import OWN, App, log_outcome, problem
from .server import Connection

if TYPE_CHECKING:
    from .asgi import Asgi

_GONE = 499
"""Status in the log of a request whose caller did not wait for one, as nginx has it."""
_log = logging.getLogger("wrapper")


class WebApp(App):
    """One web function."""

    @cached_property
    def _lifespan(self) -> "Asgi | None":
        return self.handler.lifespan if isinstance(self.handler, Application) else None

    def begin(self) -> None:
        """See App."""
        try:
            if self._lifespan:
                self.invoker.wait_for(self._lifespan.begin())
        except RuntimeError as error:
            raise HandlerError(f"{self.handler.name} failed to start: {error}") from error

    def end(self, seconds: float) -> None:
        """See App."""
        if isinstance(self.handler, Application) and self.handler.stop:
            self.handler.stop(seconds)
        try:
            if self._lifespan:
                self.invoker.wait_for(self._lifespan.end(), seconds)
        except (RuntimeError, TimeoutError) as error:
            _log.error(
                "the application did not shut down cleanly", extra={"error": str(error) or "timed out"}
            )

    def __call__(self, request: Request, connection: Connection) -> Response | None:
        """See App."""
        if request.path.startswith(f"{OWN}/") and request.path != f"{OWN}/":
            return super().__call__(request._replace(path=request.path.removeprefix(OWN)), connection)
        if request.path == "/" and request.method == "POST" and _is_event(request):
            return super().__call__(request, connection)
        return answer(self, request, connection)


def answer(app: App, request: Request, connection: Connection) -> Response | None:
    """Answer a request of the web; see App."""
    exchange, received = Connected(request, connection), time.time_ns()
    call = Call(Envelope(new_id(), DIRECT_SOURCE, DIRECT_TYPE), None)
    context = app.context_of(request, call, received, app.metrics.begin())
    if not app.accepting:
        return _conclude(app, context, exchange, Outcome(None, call_failures.shutting_down(), 0.0))

    def on_late(outcome: Outcome) -> None:
        exchange.take_away()
        connection.answer_early(_conclude(app, context, exchange, outcome))

    is_application = isinstance(app.handler, Application)
    data = exchange if is_application else function_urls.event_of(exchange, context)
    outcome = app.invoker.call(data, context, on_late, connection.is_gone)
    if outcome is None:
        return None
    if not is_application and outcome.result:
        try:
            function_urls.answer(exchange, outcome.result)
        except ValueError as error:
            outcome = outcome._replace(failure=call_failures.bad_answer(str(error)))
    return _conclude(app, context, exchange, outcome)


def _conclude(app: App, context: Context, exchange: Connected, outcome: Outcome) -> Response | None:
    """Count and log a request; return what is left to send. None breaks off an answer that has begun."""
    request, failure = exchange.request, outcome.failure
    if failure and not exchange.begun:
        rest: Response | None = (refusal := _refusal(failure, context))
        status = refusal.status
    else:
        rest, status = SENT if exchange.ended and not exchange.broken else None, exchange.status or _GONE
    if not failure and status >= 500:
        failure = call_failures.bad_answer(f"the response has status {status}")
        outcome = outcome._replace(failure=failure)
    app.count(context, outcome)
    log_outcome(context, outcome, {"method": request.method, "path": request.path, "status": status})
    if recording := context.recording:
        recording.record(outcome)
        recording.finish()
    return rest


def _is_event(request: Request) -> bool:
    kind = request.headers.get("content-type", "").lower()
    return "ce-specversion" in request.headers or kind.startswith("application/cloudevents+json")


def _refusal(failure: Failure, context: Context) -> Response:
    """Return the answer to a failed request. Its error may tell what callers must not know."""
    status = failure.status if failure.status in (503, 504) else 500
    message = f"{failure.code}; for details, search the function's log for {context.correlation_id}"
    return problem(status, message, *(("Retry-After: 1",) if status == 503 else ()))
