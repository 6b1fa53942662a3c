"""Records spans with the OpenTelemetry SDK and exports them over OTLP.

This module is imported only if an endpoint is set. The SDK reads its other variables itself, such as
OTEL_SERVICE_NAME, OTEL_RESOURCE_ATTRIBUTES, OTEL_TRACES_SAMPLER, OTEL_BSP_* and OTEL_EXPORTER_OTLP_HEADERS.
The provider is not registered globally, because Pulumi's SDK would then trace its own calls.

The ten spans of a build.start add 3 to 4% CPU time. One span nearly doubles the cost of a metrics-only event,
so those spans are rate limited.

An event's trace has these spans:
- `CloudEvents Process {type}`: from the request's first byte to the reply.
- `wait in queue`: the wait for the function's earlier events.
- `process event`: the work, which may continue after the reply.
- `build`: recorded when the build finishes. Its children are `wait for build slot` if it was queued, `wait
  for pod`, `run kaniko`, and `report`, which lasts until the control plane has the result.
- `receive_cloudevent`: an invocation. Calls that the handler makes with its `traceparent` are children of
  `handler_execution`.

Search by `correlation.id`, `error.type` (a build's failure reason), `lambda.function`, `build.job_name`,
`cloudevents.event_id` (`ce.id` in a function's span) or `faas.coldstart`. In the control plane's spans,
client errors do not have status ERROR.

If the collector is unavailable, 2,048 spans are buffered and the rest are dropped. Metrics-only events
(`parser.*`, `response.*`) get at most 50 spans per second. Dry runs and background work get none. `baggage`
is not propagated. A killed process loses its last spans: 5 seconds of them in the control plane, and one
second in a function.
"""

import contextlib
import datetime
import threading
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager
from contextvars import ContextVar
from typing import Final

from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExporter
from opentelemetry.sdk.trace.sampling import ParentBased
from opentelemetry.trace import SpanKind, StatusCode
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from automation.errors import Fault, PlatformError
from automation.ports import NULL_SPAN, Attributes, Span, Tracer
from service import VERSION
from service.config.settings import GRPC, TracingSettings
from service.http.rate_limits import Bucket, Rate

DEFAULT_SERVICE: Final = "knative-lambda-builder"
"""The `service.name` if neither OTEL_SERVICE_NAME nor OTEL_RESOURCE_ATTRIBUTES sets it."""

MINOR_SPANS: Final = Rate(50, 50)
"""Span rate limit for metrics-only events. A span costs as much as processing such an event."""
_SDK_DEFAULT_SERVICE: Final = "unknown_service"
"""The SDK's default service name."""
_VERSION_00_CHARACTERS: Final = 55
_CONTEXT: Final = TraceContextTextMapPropagator()
_current: ContextVar[Context | None] = ContextVar("span", default=None)


class OtlpTracer(Tracer):
    """Records spans and exports them in batches from a background thread.

    Spans are dropped while the queue is full.
    """

    def __init__(self, exporter: SpanExporter) -> None:
        # No exit handler, because it would wait for an unresponsive collector.
        self._provider = TracerProvider(resource=_create_resource(), shutdown_on_exit=False)
        self._provider.add_span_processor(BatchSpanProcessor(exporter))
        self._exporter = exporter
        self._is_parent_based = isinstance(self._provider.sampler, ParentBased)
        self._low_priority_bucket = Bucket()
        self._tracer = self._provider.get_tracer("knative-lambda", VERSION)

    def span(
        self,
        name: str,
        *,
        parent: str | None = None,
        attributes: Attributes | None = None,
        began_ns: int | None = None,
        serves: bool = False,
        minor: bool = False,
    ) -> AbstractContextManager[Span]:
        """Record a span. See `automation.ports.Tracer`."""
        if parent and self._is_parent_based and _is_unsampled(parent):
            return NULL_SPAN  # Its children keep the sender's context, which is also unsampled.
        context = _parent_context(parent) if parent else _current.get()
        if (context is None and not serves) or (
            minor and self._low_priority_bucket.take(MINOR_SPANS, time.monotonic())
        ):
            return NULL_SPAN
        kind = SpanKind.SERVER if serves else SpanKind.INTERNAL
        span = self._tracer.start_span(name, context or Context(), kind, attributes, start_time=began_ns)
        return _activate(span)

    def record_span(
        self,
        name: str,
        *,
        parent: str | None,
        began: datetime.datetime,
        ended: datetime.datetime,
        attributes: Attributes | None = None,
        failure: str = "",
    ) -> str | None:
        """Record a completed span. See `automation.ports.Tracer`."""
        if not parent or (self._is_parent_based and _is_unsampled(parent)):
            return None
        span = self._tracer.start_span(
            name, _parent_context(parent), attributes=attributes, start_time=_nanoseconds(began)
        )
        if failure:
            span.set_status(StatusCode.ERROR, failure)
        span.end(_nanoseconds(ended))
        return _SdkSpan(span).traceparent

    def close(self, seconds: float) -> None:
        """Flush the recorded spans, within `seconds`."""
        flushed = threading.Event()

        def flush() -> None:
            self._provider.shutdown()
            flushed.set()

        # The SDK's shutdown accepts no timeout. It takes up to 30 seconds, plus the exporter's retries.
        threading.Thread(target=flush, name="last spans", daemon=True).start()
        if not flushed.wait(seconds):
            self._exporter.shutdown()


class _SdkSpan(Span):
    """Wraps a span of the OpenTelemetry SDK."""

    def __init__(self, span: trace.Span) -> None:
        self._span = span

    @property
    def traceparent(self) -> str | None:
        """The `traceparent` value for children of this span."""
        span_context = self._span.get_span_context()
        return f"00-{span_context.trace_id:032x}-{span_context.span_id:016x}-{span_context.trace_flags:02x}"

    def set_attributes(self, attributes: Attributes) -> None:
        """Add attributes."""
        self._span.set_attributes(attributes)


def create(settings: TracingSettings) -> OtlpTracer:
    """Return a tracer that exports to the configured endpoint and protocol."""
    return OtlpTracer(_create_exporter(settings))


def _parent_context(traceparent: str) -> Context:
    return _CONTEXT.extract({"traceparent": traceparent}, Context())


def _nanoseconds(timestamp: datetime.datetime) -> int:
    return round(timestamp.timestamp() * 1e6) * 1000  # A float is precise only to microseconds.


def _is_unsampled(traceparent: str) -> bool:
    """Return whether a version 00 traceparent has its sampled flag cleared."""
    return len(traceparent) == _VERSION_00_CHARACTERS and traceparent[-1] in "02468ace"


def _create_exporter(settings: TracingSettings) -> SpanExporter:
    # Each exporter loads large modules, so only the one in use is imported.
    if settings.protocol == GRPC:
        from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter as Grpc

        return Grpc(endpoint=settings.endpoint)
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter as Http

    return Http(endpoint=f"{settings.endpoint.rstrip('/')}/v1/traces")


def _create_resource() -> Resource:
    resource = Resource.create({"service.version": VERSION})
    if str(resource.attributes["service.name"]).startswith(_SDK_DEFAULT_SERVICE):
        return resource.merge(Resource({"service.name": DEFAULT_SERVICE}))
    return resource


@contextlib.contextmanager
def _activate(span: trace.Span) -> Iterator[Span]:
    token = _current.set(trace.set_span_in_context(span, Context()))
    try:
        yield _SdkSpan(span)
    except BaseException as error:
        _record_error(span, error)
        raise
    finally:
        _current.reset(token)
        span.end()


def _record_error(span: trace.Span, error: BaseException) -> None:
    """Add an error to the span. A client error is not a failure, and its text may quote event data."""
    if not isinstance(error, PlatformError):
        span.set_attribute("error.type", type(error).__qualname__)
        span.set_status(StatusCode.ERROR)
        return
    span.set_attribute("error.type", error.error_type)
    if error.fault is not Fault.SENDER:
        span.set_status(StatusCode.ERROR, error.message)
