"""Records spans with the OpenTelemetry SDK and sends them over OTLP. Imported only if an endpoint is set.

The SDK reads the rest of its variables itself: OTEL_SERVICE_NAME, OTEL_RESOURCE_ATTRIBUTES,
OTEL_TRACES_SAMPLER, OTEL_BSP_*, OTEL_EXPORTER_OTLP_HEADERS, ... (configuration/sdk-environment-variables.md
of its specification). The provider is not the process's: Pulumi's SDK would trace its own calls with that.

A build.start costs 3 to 4 % more CPU with its ten spans, and an event that is only counted nearly twice as
much with its one: hence MINOR_SPANS.

The spans of an event's trace:

- `CloudEvents Process {type}`: an event, from the request's first byte to the reply
- `wait in queue`, `process event`: the wait for earlier events of the function; the work, which may continue
  after the reply
- `build`: appears when the build has ended: `wait for build slot` if it was queued, `wait for pod`,
  `run kaniko`, and `report` until the service has the result
- `receive_cloudevent`: a call; what the handler calls with its `traceparent` is below `handler_execution`

Search by `correlation.id`, `error.type` (of a build its reason), `lambda.function`, `build.job_name`,
`cloudevents.event_id` (of a function's span `ce.id`) or `faas.coldstart`. Of the service's spans only
failures that are not the sender's have status ERROR.

Without a collector 2,048 spans wait in memory, and the rest is dropped. Of events that are only counted
(`parser.*`, `response.*`) 50 a second have spans; dry runs and background work have none. `baggage` is not
passed on. A killed process loses its last spans: 5 seconds of the service, one second of a function.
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
from service.rate_limits import Bucket, Rate
from service.settings import GRPC, TracingSettings

DEFAULT_SERVICE: Final = "knative-lambda-builder"
"""`service.name` where neither OTEL_SERVICE_NAME nor OTEL_RESOURCE_ATTRIBUTES gives one."""

MINOR_SPANS: Final = Rate(50, 50)
"""Recorded spans per second of events that are only counted: a span costs as much as such an event."""
_UNNAMED: Final = "unknown_service"
"""The SDK's name of a service without one."""
_VERSION_00_CHARACTERS: Final = 55
_CONTEXT: Final = TraceContextTextMapPropagator()
_current: ContextVar[Context | None] = ContextVar("span", default=None)


class OtlpTracer(Tracer):
    """Records spans and sends them in batches, in its own thread. Drops spans while the queue is full."""

    def __init__(self, exporter: SpanExporter) -> None:
        # No exit handler: it would wait for a collector that does not answer.
        self._provider = TracerProvider(resource=_resource(), shutdown_on_exit=False)
        self._provider.add_span_processor(BatchSpanProcessor(exporter))
        self._exporter = exporter
        self._follows = isinstance(self._provider.sampler, ParentBased)
        self._minor = Bucket()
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
        """Record a span, see `automation.ports.Tracer`."""
        if parent and self._follows and _is_left_out(parent):
            return NULL_SPAN  # its children keep the sender's context, which says the same
        context = _below(parent) if parent else _current.get()
        if (context is None and not serves) or (minor and self._minor.take(MINOR_SPANS, time.monotonic())):
            return NULL_SPAN
        kind = SpanKind.SERVER if serves else SpanKind.INTERNAL
        span = self._tracer.start_span(name, context or Context(), kind, attributes, start_time=began_ns)
        return _recording(span)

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
        """Record a span that has ended, see `automation.ports.Tracer`."""
        if not parent or (self._follows and _is_left_out(parent)):
            return None
        span = self._tracer.start_span(
            name, _below(parent), attributes=attributes, start_time=_nanoseconds(began)
        )
        if failure:
            span.set_status(StatusCode.ERROR, failure)
        span.end(_nanoseconds(ended))
        return _Recorded(span).traceparent

    def close(self, seconds: float) -> None:
        """Send the recorded spans, within this time."""
        # The SDK's own shutdown takes no limit from its caller: 30 seconds, and the exporter's retries.
        ending = threading.Thread(target=self._provider.shutdown, name="last spans", daemon=True)
        ending.start()
        ending.join(seconds)
        if ending.is_alive():
            self._exporter.shutdown()


class _Recorded(Span):
    """A span of the SDK."""

    def __init__(self, span: trace.Span) -> None:
        self._span = span

    @property
    def traceparent(self) -> str | None:
        """The span as a parent."""
        own = self._span.get_span_context()
        return f"00-{own.trace_id:032x}-{own.span_id:016x}-{own.trace_flags:02x}"

    def set_attributes(self, attributes: Attributes) -> None:
        """Add attributes."""
        self._span.set_attributes(attributes)


def create(settings: TracingSettings) -> OtlpTracer:
    """Return the tracer that sends to the endpoint, by the protocol that the settings say."""
    return OtlpTracer(_exporter(settings))


def _below(traceparent: str) -> Context:
    return _CONTEXT.extract({"traceparent": traceparent}, Context())


def _nanoseconds(moment: datetime.datetime) -> int:
    return round(moment.timestamp() * 1e6) * 1000  # a float has no room for more


def _is_left_out(traceparent: str) -> bool:
    """Return whether the trace is not sampled: the last bit of the flags, in version 00."""
    return len(traceparent) == _VERSION_00_CHARACTERS and traceparent[-1] in "02468ace"


def _exporter(settings: TracingSettings) -> SpanExporter:
    # Each exporter loads large modules, so only the one in use is imported.
    if settings.protocol == GRPC:
        from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter as Grpc

        return Grpc(endpoint=settings.endpoint)
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter as Http

    return Http(endpoint=f"{settings.endpoint.rstrip('/')}/v1/traces")


def _resource() -> Resource:
    resource = Resource.create({"service.version": VERSION})
    if str(resource.attributes["service.name"]).startswith(_UNNAMED):
        return resource.merge(Resource({"service.name": DEFAULT_SERVICE}))
    return resource


@contextlib.contextmanager
def _recording(span: trace.Span) -> Iterator[Span]:
    token = _current.set(trace.set_span_in_context(span, Context()))
    try:
        yield _Recorded(span)
    except BaseException as error:
        _record_error(span, error)
        raise
    finally:
        _current.reset(token)
        span.end()


def _record_error(span: trace.Span, error: BaseException) -> None:
    """Add the error to the span. A sender's mistake is no failure, and its text may repeat event data."""
    if not isinstance(error, PlatformError):
        span.set_attribute("error.type", type(error).__qualname__)
        span.set_status(StatusCode.ERROR)
        return
    span.set_attribute("error.type", error.error_type)
    if error.fault is not Fault.SENDER:
        span.set_status(StatusCode.ERROR, error.message)
