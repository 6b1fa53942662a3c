"""The routes: events on POST /, health, metrics; the rest is the web. From a request to its response."""

import json
import logging
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from . import call_failures, dead_letters, durable, logs, pending_connections, replies
from .call_failures import Failure, Outcome
from .context import Context, correlation_id, new_id, parse_trace
from .events import Call, InvalidEvent, decode, described, is_form
from .handlers import Handler
from .http11 import Request, Response
from .invoker import Invoker
from .kept_calls import KeptCalls
from .main_thread import MainThread
from .metrics import CONTENT_TYPE, OPEN_CONTENT_TYPE, Metrics, memory_mb
from .results import deliverable
from .server import Connection
from .settings import Settings

if TYPE_CHECKING:
    from .durable_calls import Platform, Replays
    from .tracing import Tracer

OWN = "/_knative-lambda"
"""Before the paths of health and metrics in a web function."""
_log = logging.getLogger("wrapper")
_JSON = "Content-Type: application/json"
HEALTH_PATHS = frozenset({"/health", "/healthz", "/ready", "/readyz"})


class App:
    """One function. Call it with a request, from any thread; it does not raise."""

    def __init__(
        self,
        settings: Settings,
        handler: Handler,
        *,
        on_stuck: Callable[[], None],
        main_thread: MainThread,
        tracer: "Tracer | None" = None,
        platform: "Platform | Replays | None" = None,
        kept: KeptCalls | None = None,
        web: "Callable[[App, Request, Connection], Response | None] | None" = None,
    ) -> None:
        self._web = web
        """Answers requests of the web; None: they are refused."""
        self.kept = kept
        self._settings = settings
        self.handler = handler
        self._platform = platform
        """Who calls a durable function; None: it is none."""
        self._tracer = tracer
        self._on_stuck = on_stuck
        self.accepting = True
        """False: further events get 503, and it is unready; calls that run go on."""
        self.stuck = False
        """A handler did not end; the instance has to be replaced."""
        self.metrics = Metrics(settings.function_name, settings.function_namespace)
        self.invoker = Invoker(
            handler,
            timeout_seconds=settings.timeout_seconds,
            max_concurrency=settings.max_concurrency,
            on_stuck=self._fail,
            main_thread=main_thread,
        )

    def begin(self) -> None:
        """Run what a web application does at its start; a handler has nothing. Raises HandlerError."""

    def end(self, seconds: float) -> None:
        """Run what it does at its end, for at most this long."""

    def watch(self) -> None:
        """Get ready for calls; in another thread than the main one."""
        self.invoker.watch()
        pending_connections.watch(self.metrics.is_slow)

    def __call__(self, request: Request, connection: Connection) -> Response | None:
        """Answer a request; None when it was answered early, because its time was over."""
        path, web = request.path, self._web
        if path == "/" and request.method == "POST" and not (web and is_form(request.headers, request.body)):
            response = self._event(request, connection)
            if response is None or not self._settings.report_refused:
                return response
            return dead_letters.with_event(response, request)
        if path not in HEALTH_PATHS and path != "/metrics":
            # Browsers ask for an icon unbidden, and the platform for OWN while a function changes its kind.
            if web and path != "/favicon.ico" and not path.startswith(f"{OWN}/"):
                return web(self, request, connection)
            if path == "/":
                return problem(405, f"{request.method} / is not allowed; POST an event", "Allow: POST")
            return problem(404, "path not found")
        if request.method not in ("GET", "HEAD"):
            return problem(405, f"{request.method} {request.path} is not allowed", "Allow: GET, HEAD")
        if request.path == "/metrics":
            return self._metrics(request)
        return self._health()

    def _fail(self) -> None:
        self.stuck, self.accepting = True, False
        _log.error("a handler timed out and cannot be stopped; exiting so that the instance is replaced")
        self._on_stuck()

    def _metrics(self, request: Request) -> Response:
        wanted = "application/openmetrics-text" in request.headers.get("accept", "")
        content_type = OPEN_CONTENT_TYPE if wanted else CONTENT_TYPE
        text = self.metrics.text(open_metrics=wanted)
        return Response(200, (f"Content-Type: {content_type}", "Vary: Accept"), text.encode())

    def _health(self) -> Response:
        if self.accepting:
            return Response(200, (_JSON,), b'{"status":"healthy"}')
        return problem(503, "a handler is stuck" if self.stuck else "shutting down")

    def _event(self, request: Request, connection: Connection) -> Response | None:
        received = time.time_ns() if self._tracer else 0
        try:
            call = decode(request.headers, request.body, new_id=new_id)
        except InvalidEvent as error:
            refused = Call(described(request.headers, request.body, new_id=new_id), None)
            return self._refuse(
                self.context_of(request, refused, received),
                call_failures.invalid_request(str(error), error.status),
            )
        if not self.accepting:
            return self._refuse(self.context_of(request, call, received), call_failures.shutting_down())
        left = float("inf") if call.deadline_at is None else call.deadline_at - time.time()
        if left <= 0:
            return self._refuse(self.context_of(request, call, received), call_failures.past_deadline())
        if self._platform and (answer := self._beside_runs(self._platform, request, call, received)):
            return answer
        context = self.context_of(request, call, received, self.metrics.begin())

        def on_late(outcome: Outcome) -> None:
            connection.answer_early(self._end(request, call, context, outcome))

        outcome = self.invoker.call(call.data, context, on_late, connection.is_gone, within_seconds=left)
        return None if outcome is None else self._end(request, call, context, outcome)

    def _beside_runs(
        self, platform: "Platform | Replays", request: Request, call: Call, received: int
    ) -> Response | None:
        """Answer what is no call for a run of a durable function; None: it is one."""
        try:
            if platform.calls(call.data):
                return None
        except OSError as error:
            away = call_failures.platform_away(str(error))
            return self._refuse(self.context_of(request, call, received), away)
        return self._pass_on(self.context_of(request, call, received), call.data)

    def _pass_on(self, context: Context, data: Any) -> Response:
        """Hand an event for a durable function to the platform."""
        answer = durable.passed_on(context, data)
        if answer is None:
            return self._refuse(context, call_failures.invalid_request(durable.REFUSAL))
        if recording := context.recording:
            recording.record(Outcome(None, None, 0.0))
            recording.finish()
        return answer

    def _end(self, request: Request, call: Call, context: Context, outcome: Outcome) -> Response:
        outcome = deliverable(context, outcome)
        if self.kept:
            self.kept.add(request, call.data, context, outcome)
        self.count(context, outcome)
        return self._answer(context, outcome)

    def count(self, context: Context, outcome: Outcome) -> None:
        """Count a call out."""
        trace = context.trace
        sampled = trace.trace_id if trace.trace_id and int(trace.flags, 16) & 1 else ""
        kind = outcome.failure.kind if outcome.failure else None
        self.metrics.end(outcome.duration_seconds, kind, sampled)

    def context_of(self, request: Request, call: Call, received: int, cold_start: bool = False) -> Context:
        """Return the context of a call, and begin its spans."""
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
            found = call.data.get("contextId")
            context.context_id = found if isinstance(found, str) else ""
        return context

    def _refuse(self, context: Context, failure: Failure) -> Response:
        self.metrics.error(failure.kind)
        return self._answer(context, Outcome(None, failure, 0.0))

    def _answer(self, context: Context, outcome: Outcome) -> Response:
        recording = context.recording
        if recording:
            recording.record(outcome)
        log_outcome(context, outcome)
        debug = self._settings.log_level == "debug"
        response = replies.reply(context, outcome, memory_used_mb=memory_mb(), debug=debug)
        if recording:
            recording.finish()
        return response


def log_outcome(context: Context, outcome: Outcome, http: dict[str, Any] | None = None) -> None:
    """Write the last line of a call; `http` has method, path and status of a request of the web."""
    failure, duration = outcome.failure, round(outcome.duration_seconds * 1000, 3)
    if failure is None:
        logs.log_success(context, duration, http)
        return
    extra: dict[str, Any] = {"duration_ms": duration, "error_code": failure.code, "error": failure.message}
    if http:
        extra["http"] = http
    if failure.stack:
        extra["stack"] = failure.stack
    logs.log_failure(context, **extra)


def problem(status: int, message: str, *headers: str) -> Response:
    """Return an answer that says what is wrong."""
    return Response(status, (_JSON, *headers), json.dumps({"error": message}).encode())
