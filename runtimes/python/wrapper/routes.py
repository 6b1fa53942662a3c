"""Routes requests: events on POST /, health and metrics. Everything else is a web request."""

import functools
import json
import logging
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from . import call_failures, dead_letters, durable, logs, pending_connections, records, replies
from .call_failures import Failure, Outcome
from .context import Context, correlation_id, parse_trace
from .events import DIRECT_SOURCE, InvalidEvent, Invocation, decode, describe_rejected, is_form, new_id
from .handlers import Handler
from .http11 import Request, Response
from .invoker import Invoker
from .kept_calls import InvocationRecorder
from .main_thread import MainThread
from .metrics import CONTENT_TYPE, OPENMETRICS_CONTENT_TYPE, Metrics, memory_mb
from .results import enforce_size_limit
from .server import Connection
from .settings import Settings

if TYPE_CHECKING:
    from .durable_calls import InvocationVerifier, LocalReplayVerifier
    from .tracing import Tracer

RESERVED_PREFIX = "/_knative-lambda"
"""Prefix of the health and metrics paths in an HTTP function."""
_log = logging.getLogger("wrapper")
_JSON = "Content-Type: application/json"
HEALTH_PATHS = frozenset({"/health", "/healthz", "/ready", "/readyz"})


class App:
    """The request handler of one function. It is thread-safe and never raises."""

    def __init__(
        self,
        settings: Settings,
        handler: Handler,
        *,
        on_stuck: Callable[[], None],
        main_thread: MainThread,
        tracer: "Tracer | None" = None,
        platform: "InvocationVerifier | LocalReplayVerifier | None" = None,
        recorder: InvocationRecorder | None = None,
        web: "Callable[[App, Request, Connection], Response | None] | None" = None,
    ) -> None:
        self._web = web
        """Handles web requests. If None, they are rejected."""
        self.recorder = recorder
        self._settings = settings
        self.handler = handler
        self._verifier = platform
        """Verifies durable invocations. None if the function is not durable."""
        self._tracer = tracer
        self._on_stuck = on_stuck
        self.accepting = True
        """If False, new events get 503 and the instance is unready. Running invocations continue."""
        self.stuck = False
        """Whether a timed-out handler is still running, so that the instance must be replaced."""
        self.metrics = Metrics(settings.function_name, settings.function_namespace)
        self.invoker = Invoker(
            handler,
            timeout_seconds=settings.timeout_seconds,
            max_concurrency=settings.max_concurrency,
            on_stuck=self._handle_stuck_handler,
            main_thread=main_thread,
        )
        self.metrics.count_crashes(self.invoker.crashed_count)

    def startup(self) -> None:
        """Run a web application's startup. Does nothing for a plain handler. Raises HandlerError."""

    def shutdown(self, seconds: float) -> None:
        """Run a web application's shutdown, for at most `seconds`."""

    def start_watchers(self) -> None:
        """Start the background watchers. Must not run in the main thread."""
        self.invoker.start_watchdog()
        pending_connections.watch(self.metrics.wait_for_invocation, self.metrics.has_slow_invocation)

    def __call__(self, request: Request, connection: Connection) -> Response | None:
        """Handle a request. Return None if a timeout response has already been sent."""
        path, web = request.path, self._web
        if path == "/" and request.method == "POST" and not (web and is_form(request.headers, request.body)):
            response = self._handle_event(request, connection)
            if response is None or not self._settings.report_refused:
                return response
            return dead_letters.attach_rejected_event(response, request)
        if path not in HEALTH_PATHS and path != "/metrics":
            # Browsers request the favicon automatically. The platform requests RESERVED_PREFIX while a
            # function is changing its kind.
            if web and path != "/favicon.ico" and not path.startswith(f"{RESERVED_PREFIX}/"):
                return web(self, request, connection)
            if path == "/":
                return error_response(405, f"{request.method} / is not allowed; POST an event", "Allow: POST")
            return error_response(404, "path not found")
        if request.method not in ("GET", "HEAD"):
            return error_response(405, f"{request.method} {request.path} is not allowed", "Allow: GET, HEAD")
        if request.path == "/metrics":
            return self._metrics_response(request)
        return self._health_response()

    def _handle_stuck_handler(self) -> None:
        self.stuck, self.accepting = True, False
        _log.error("a handler timed out and cannot be stopped; exiting so that the instance is replaced")
        self._on_stuck()

    def _metrics_response(self, request: Request) -> Response:
        wants_openmetrics = "application/openmetrics-text" in request.headers.get("accept", "")
        content_type = OPENMETRICS_CONTENT_TYPE if wants_openmetrics else CONTENT_TYPE
        text = self.metrics.render(open_metrics=wants_openmetrics)
        return Response(200, (f"Content-Type: {content_type}", "Vary: Accept"), text.encode())

    def _health_response(self) -> Response:
        if self.accepting:
            return Response(200, (_JSON,), b'{"status":"healthy"}')
        return error_response(503, "a handler is stuck" if self.stuck else "shutting down")

    def _handle_event(self, request: Request, connection: Connection) -> Response | None:
        received_ns = time.time_ns() if self._tracer else 0
        try:
            invocation = decode(request.headers, request.body, new_id=new_id)
        except InvalidEvent as error:
            invalid = describe_rejected(request.headers, request.body, new_id=new_id)
            return self._reject(
                self.create_context(request, invalid, received_ns),
                call_failures.invalid_request(str(error), error.status),
            )
        if not self.accepting:
            return self._reject(
                self.create_context(request, invocation, received_ns), call_failures.shutting_down()
            )
        remaining = float("inf") if invocation.deadline_at is None else invocation.deadline_at - time.time()
        if remaining <= 0:
            return self._reject(
                self.create_context(request, invocation, received_ns), call_failures.past_deadline()
            )
        if self._verifier and (
            response := self._handle_non_run_event(self._verifier, request, invocation, received_ns)
        ):
            return response
        context = self.create_context(request, invocation, received_ns, self.metrics.begin())

        def on_late(outcome: Outcome) -> None:
            connection.respond_early(self._complete(request, invocation, context, outcome))

        data = invocation.data
        if self.handler.is_application:
            from .data_texts import restore_text  # Imported lazily.

            data = restore_text(request, invocation)
        outcome = self.invoker.call(data, context, on_late, connection.is_gone, within_seconds=remaining)
        return None if outcome is None else self._complete(request, invocation, context, outcome)

    def _handle_non_run_event(
        self,
        platform: "InvocationVerifier | LocalReplayVerifier",
        request: Request,
        call: Invocation,
        received_ns: int,
    ) -> Response | None:
        """Handle an ordinary event for a durable function. Return None for a run's invocation."""
        try:
            if platform.is_genuine(call.data):
                return None
        except OSError as error:
            failure = call_failures.control_plane_unavailable(str(error))
            return self._reject(self.create_context(request, call, received_ns), failure)
        return self._forward_to_control_plane(self.create_context(request, call, received_ns), call.data)

    def _forward_to_control_plane(self, context: Context, data: Any) -> Response:
        """Forward a durable function's event to the control plane."""
        response = durable.forward_to_control_plane(context, data)
        if response is None:
            return self._reject(context, call_failures.invalid_request(durable.DIRECT_INVOCATION_ERROR))
        if recording := context.recording:
            recording.record(Outcome(None, None, 0.0))
            recording.finish()
        return response

    def _complete(self, request: Request, call: Invocation, context: Context, outcome: Outcome) -> Response:
        outcome = enforce_size_limit(context.event, outcome)
        if self.recorder:
            self.recorder.add(request, call.data, context, outcome)
        self.measure(context, durable.read_run_outcome(outcome) if self._verifier else outcome)
        return self._respond(context, outcome)

    def measure(self, context: Context, outcome: Outcome, http: dict[str, Any] | None = None) -> None:
        """Record the end of an invocation in the metrics and in its span, so that the two agree."""
        if context.recording:
            context.recording.record(outcome, http)
        trace = context.trace
        sampled = trace.trace_id if trace.trace_id and int(trace.flags, 16) & 1 else ""
        kind = outcome.failure.kind if outcome.failure else None
        self.metrics.end(outcome.duration_seconds, kind, sampled)

    def create_context(
        self, request: Request, call: Invocation, received: int, cold_start: bool = False
    ) -> Context:
        """Create an invocation's context, and start its spans."""
        headers, envelope = request.headers, call.envelope
        ids = (headers.get("x-correlation-id"), envelope.extensions.get("correlationid"), call.correlation_id)
        context = Context(
            self._settings,
            envelope,
            correlation_id=correlation_id(*ids, envelope.id),
            trace=parse_trace(headers, envelope.extensions, call.trace),
            metadata=call.metadata,
            cold_start=cold_start,
            invocation_id=call.invocation_id,
        )
        if self._tracer:
            self._tracer.begin(context, received)
        if self._settings.report_context and isinstance(call.data, dict):
            context_id = call.data.get("contextId")
            context.context_id = context_id if isinstance(context_id, str) else ""
        return context

    def _reject(self, context: Context, failure: Failure) -> Response:
        self.metrics.error(failure.kind)
        outcome = Outcome(None, failure, 0.0)
        if context.recording:
            context.recording.record(outcome)
        return self._respond(context, outcome)

    def _respond(self, context: Context, outcome: Outcome) -> Response:
        log_outcome(context, outcome)
        debug = self._settings.log_level == "debug"
        response = replies.build_reply(
            context,
            outcome,
            memory_used_mb=memory_mb(),
            debug=debug,
            is_application=self.handler.is_application,
            knative_revision=self._settings.knative_revision,
        )
        if context.recording:
            context.recording.finish()
        return response


def log_outcome(context: Context, outcome: Outcome, http: dict[str, Any] | None = None) -> None:
    """Log an invocation's last line, and record it. For a failure, this waits until the record is stored.

    `http` has the method, path and status of a web request.
    """
    failure, duration = outcome.failure, round(outcome.duration_seconds * 1000, 3)
    if failure is None:
        if context.event.source == DIRECT_SOURCE and replies.contains_events(outcome.result or ""):
            _warn_about_unpublished_event()
        logs.log_success(context, duration, http)
    else:
        optional = {name: value for name, value in (("http", http), ("stack", failure.stack)) if value}
        logs.log_failure(
            context, duration_ms=duration, error_code=failure.code, error=failure.message, **optional
        )
    if records.sender:
        records.sender.add(context, duration, failure, http)


@functools.cache  # Warns once. The caller may be the event's intended receiver.
def _warn_about_unpublished_event() -> None:
    _log.warning(
        "the return value looks like an event, but a response to an HTTP request is not published; use `emit`"
    )


def error_response(status: int, message: str, *headers: str) -> Response:
    """Return a JSON error response."""
    return Response(status, (_JSON, *headers), json.dumps({"error": message}).encode())
