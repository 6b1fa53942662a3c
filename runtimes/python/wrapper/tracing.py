"""Exports invocation spans over OTLP. Imported only if an endpoint is configured.

A sampled invocation has the span `receive_cloudevent`, with the children `parse_event`, `handler_execution`
and `build_response`. The invocation only generates IDs and reads the clock. A background thread encodes and
sends the spans. Spans that the collector does not accept are dropped, so no invocation waits or fails.

The OpenTelemetry SDK is not used: importing it takes 0.17 seconds, and the function may need another version.
The variables follow the OpenTelemetry specification (configuration/sdk-environment-variables.md and
protocol/exporter.md). The format is OTLP/HTTP JSON (docs/specification.md of opentelemetry-proto).
"""

import collections
import logging
import os
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import starmap
from json.encoder import encode_basestring as quoted
from typing import Any
from urllib.parse import unquote, urlsplit

from .call_failures import Outcome
from .context import Context, Trace
from .events import DIRECT_SOURCE
from .settings import Settings

BATCH_SECONDS = 1.0
"""Maximum time to wait for a batch to fill."""
BATCH_SIZE = 128
MAX_QUEUE_SIZE = 2048
"""Maximum number of queued invocations. Further ones are dropped."""
SEND_SECONDS = 5.0
"""Timeout for the collector."""
MAX_CHARACTERS = 128
"""Maximum length of an exported attribute. An error message may be twice as long."""

_INTERNAL, _SERVER, _ERROR = ',"kind":1', 2, 2
_log = logging.getLogger("wrapper")

Attributes = Mapping[str, str | int]


@dataclass(slots=True)
class Recording:
    """The spans of one sampled invocation. Times are Unix timestamps in nanoseconds."""

    tracer: "Tracer"
    trace: Trace
    """The trace context, whose span ID identifies the handler's span."""
    span_id: str
    parent_id: str
    """The sender's span ID. Empty if the trace starts with this invocation."""
    attributes: Attributes
    received: int
    parsed: int
    handled: int = 0
    replied_at: int = 0
    handler_ns: int = 0
    """How long the handler ran, or 0 if it was not called."""
    error: tuple[str, str] | None = None
    """The error's type and message."""

    def record(self, outcome: Outcome, http: Mapping[str, Any] | None = None) -> None:
        """Record the invocation's outcome as soon as it is known. `http` describes a web request."""
        if http:
            self.attributes = {
                **self.attributes,
                "http.request.method": http["method"][:MAX_CHARACTERS],
                "url.path": http["path"][:MAX_CHARACTERS],
                "http.response.status_code": http["status"],
            }
        self.handled, failure = time.time_ns(), outcome.failure
        # After a 503, the duration is the wait for a concurrency slot.
        if failure is None or failure.status != 503:
            self.handler_ns = int(outcome.duration_seconds * 1e9)
        if failure is not None:
            self.error = failure.kind, failure.message[: 2 * MAX_CHARACTERS]

    def finish(self) -> None:
        """Queue the spans for export, once the response is built."""
        self.replied_at = time.time_ns()
        self.tracer.enqueue(self)


@dataclass(frozen=True)
class Sampler:
    """Decides which invocations are sampled. Supports OpenTelemetry's local samplers."""

    follows: bool
    """Whether to follow the sampled flag of an incoming `traceparent`."""
    share: float
    """The sampling ratio for all other traces, applied to their trace IDs."""

    def should_sample(self, trace: Trace, trace_id: str) -> bool:
        """Return whether to sample an invocation, given its incoming trace and its trace ID."""
        if trace.trace_id and self.follows:
            return bool(int(trace.flags, 16) & 1)
        return int(trace_id[16:], 16) < self.share * 2**64


class Tracer:
    """Collects recordings from any thread, and exports them in a background thread."""

    def __init__(self, url: str, headers: Mapping[str, str], resource: Attributes, sampler: Sampler) -> None:
        self._url = url
        self._headers = {**headers, "Content-Type": "application/json"}
        self._resource = _attributes(resource)
        self._sampler = sampler
        self._queue: collections.deque[Recording] = collections.deque()
        self._has_pending, self._batch_full = threading.Event(), threading.Event()
        self._closing = self._failing = False
        self._thread = threading.Thread(target=self._send_forever, name="spans", daemon=True)
        self._thread.start()

    def begin(self, context: Context, received: int) -> None:
        """Start an invocation's span as a child of the sender's. The handler propagates its own span."""
        parent = context.trace
        trace_id = parent.trace_id or os.urandom(16).hex()
        sampled = self._sampler.should_sample(parent, trace_id)
        span_id, handler_span_id, flags = _new_id(), _new_id(), "01" if sampled else "00"
        context.trace = Trace(
            f"00-{trace_id}-{handler_span_id}-{flags}", trace_id, handler_span_id, flags, parent.tracestate
        )
        if sampled:
            attributes = _span_attributes(context)
            context.recording = Recording(
                self, context.trace, span_id, parent.span_id, attributes, received, time.time_ns()
            )

    def enqueue(self, recording: Recording) -> None:
        """Queue an invocation's spans, unless the queue is full."""
        if len(self._queue) < MAX_QUEUE_SIZE:
            self._queue.append(recording)
        if not self._has_pending.is_set():
            self._has_pending.set()
        if len(self._queue) >= BATCH_SIZE and not self._batch_full.is_set():
            self._batch_full.set()

    def close(self, seconds: float) -> None:
        """Send the queued spans, waiting at most `seconds`."""
        self._closing = True
        self._batch_full.set()
        self._has_pending.set()
        self._thread.join(seconds)

    def _send_forever(self) -> None:
        while not self._closing:
            self._has_pending.wait()
            self._batch_full.wait(BATCH_SECONDS)
            self._has_pending.clear()
            self._batch_full.clear()
            self._flush()
        self._flush()

    def _flush(self) -> None:
        """Send the queued recordings. Later ones start a new batch."""
        recordings = [self._queue.popleft() for _ in range(len(self._queue))]
        for offset in range(0, len(recordings), BATCH_SIZE):
            self._send(recordings[offset : offset + BATCH_SIZE])

    def _send(self, recordings: Sequence[Recording]) -> None:
        spans = ",".join(span for recording in recordings for span in _spans(recording))
        scope = f'{{"scope":{{"name":"knative-lambda"}},"spans":[{spans}]}}'
        resource = f'{{"attributes":{self._resource}}}'
        body = f'{{"resourceSpans":[{{"resource":{resource},"scopeSpans":[{scope}]}}]}}'
        try:
            self._post(body.encode("utf-8", "replace"))
            self._failing = False
        except Exception as error:  # Invocations must continue, and the next batch is still attempted.
            if not self._failing:
                _log.warning("spans were dropped", extra={"endpoint": self._url, "error": str(error)})
            self._failing = True

    def _post(self, body: bytes) -> None:
        import http.client  # Imported lazily, to keep startup fast.

        url = urlsplit(self._url)
        connection_class = (
            http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
        )
        connection = connection_class(url.hostname or "", url.port, timeout=SEND_SECONDS)
        try:
            connection.request("POST", url.path or "/", body, self._headers)
            status = connection.getresponse().status
            if status >= 300:
                raise OSError(f"the collector returned {status}")
        finally:
            connection.close()


def create(environ: Mapping[str, str], settings: Settings) -> Tracer | None:
    """Return the tracer that the environment configures. Logs and returns None if it is invalid."""
    url = environ.get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
    url = url or f"{environ.get('OTEL_EXPORTER_OTLP_ENDPOINT', '').rstrip('/')}/v1/traces"
    if _exporter_variable(environ, "PROTOCOL") == "grpc" or not url.startswith(("http://", "https://")):
        _log.warning(
            "span export is disabled: it requires OTLP over HTTP and an http(s) URL", extra={"endpoint": url}
        )
        return None
    return Tracer(
        url,
        _parse_pairs(_exporter_variable(environ, "HEADERS")),
        _resource(environ, settings),
        _sampler(environ),
    )


def _exporter_variable(environ: Mapping[str, str], name: str) -> str:
    """Return an exporter variable. The trace-specific variable takes precedence."""
    names = (f"OTEL_EXPORTER_OTLP_TRACES_{name}", f"OTEL_EXPORTER_OTLP_{name}")
    return next((environ[variable] for variable in names if environ.get(variable)), "")


def _sampler(environ: Mapping[str, str]) -> Sampler:
    """Return the sampler. Invalid values count as unset, as the specification requires."""
    name = environ.get("OTEL_TRACES_SAMPLER") or "parentbased_always_on"
    base = name.removeprefix("parentbased_")
    try:
        share = float(environ.get("OTEL_TRACES_SAMPLER_ARG") or 1)
    except ValueError:
        share = 1.0
    return Sampler(base != name, {"always_off": 0.0, "traceidratio": share}.get(base, 1.0))


def _resource(environ: Mapping[str, str], settings: Settings) -> Attributes:
    attributes = {
        "service.name": settings.function_name,
        "service.version": environ.get("K_REVISION", ""),
        "k8s.namespace.name": settings.function_namespace,
        "host.name": environ.get("HOSTNAME", ""),
        "lambda.function": f"{settings.third_party_id}/{settings.parser_id}",
        **_parse_pairs(environ.get("OTEL_RESOURCE_ATTRIBUTES", "")),
        **({"service.name": name} if (name := environ.get("OTEL_SERVICE_NAME")) else {}),
    }
    return {name: value for name, value in attributes.items() if value}


def _parse_pairs(text: str) -> dict[str, str]:
    """Parse `a=1,b=2` into a dict. Values are percent-decoded."""
    pairs = (part.partition("=") for part in text.split(","))
    return {name.strip(): unquote(value.strip()) for name, _, value in pairs if name.strip()}


def _span_attributes(context: Context) -> Attributes:
    event = context.event
    return {
        "ce.type": event.type[:MAX_CHARACTERS],
        "ce.source": event.source[:MAX_CHARACTERS],
        "ce.id": event.id[:MAX_CHARACTERS],
        "correlation.id": context.correlation_id[:MAX_CHARACTERS],
        "faas.trigger": "http" if event.source == DIRECT_SOURCE else "pubsub",
        "faas.invocation_id": context.invocation_id[:MAX_CHARACTERS],
        "faas.coldstart": context.cold_start,
    }


def _spans(recording: Recording) -> Iterator[str]:
    """Yield an invocation's spans in OTLP JSON, with hex IDs and 64-bit integers as strings.

    They are formatted by hand, because `json` takes three times as long while holding the GIL.
    """
    trace, root_span_id, handled_ns, status = recording.trace, recording.span_id, recording.handled, ""
    attributes = recording.attributes
    if recording.error:
        attributes = {**attributes, "error.type": recording.error[0]}
        status = f',"status":{{"code":{_ERROR},"message":{quoted(recording.error[1])}}}'

    def span(
        name: str, span_id: str, began: int, ended: int, extra_fields: str = "", parent_id: str = root_span_id
    ) -> str:
        return (
            f'{{"traceId":"{trace.trace_id}","spanId":"{span_id}","parentSpanId":"{parent_id}",'
            f'"traceState":{quoted(trace.tracestate)},"name":"{name}",'
            f'"startTimeUnixNano":"{began}","endTimeUnixNano":"{ended}"{extra_fields}}}'
        )

    server = f',"kind":{_SERVER},"attributes":{_attributes(attributes)}{status}'
    yield span(
        "receive_cloudevent",
        root_span_id,
        recording.received,
        recording.replied_at,
        server,
        recording.parent_id,
    )
    yield span("parse_event", _new_id(), recording.received, recording.parsed, _INTERNAL)
    if recording.handler_ns:
        start_ns = max(recording.parsed, handled_ns - recording.handler_ns)
        yield span("handler_execution", trace.span_id, start_ns, handled_ns, _INTERNAL + status)
    # The response names the handler's span as its parent. Without a handler, this span gets that ID.
    response_span_id = _new_id() if recording.handler_ns else trace.span_id
    yield span("build_response", response_span_id, handled_ns, recording.replied_at, _INTERNAL)


def _attributes(values: Attributes) -> str:
    return f"[{','.join(starmap(_format_attribute, values.items()))}]"


def _format_attribute(name: str, value: str | int) -> str:
    if isinstance(value, bool):
        return f'{{"key":"{name}","value":{{"boolValue":{"true" if value else "false"}}}}}'
    if isinstance(value, int):
        return f'{{"key":"{name}","value":{{"intValue":"{value:d}"}}}}'
    return f'{{"key":{quoted(name)},"value":{{"stringValue":{quoted(value)}}}}}'


def _new_id() -> str:
    return os.urandom(8).hex()
