"""Spans of calls, sent over OTLP. Loaded only where an endpoint is set.

A sampled call is `receive_cloudevent`, and below it `parse_event`, `handler_execution` and `build_response`.
The call itself only makes ids and reads the clock; a thread of the tracer makes the JSON and sends it. Spans
that the collector does not accept are dropped: no call waits for them or fails. OpenTelemetry's SDK is not
used: its import takes 0.17 seconds of a start, and the parser may need another version of it.

The variables are OpenTelemetry's (configuration/sdk-environment-variables.md and protocol/exporter.md of its
specification), the form is OTLP/HTTP's in JSON (docs/specification.md of opentelemetry-proto).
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
from urllib.parse import unquote, urlsplit

from .call_failures import Outcome
from .context import Context, Trace
from .events import DIRECT_SOURCE
from .settings import Settings

BATCH_SECONDS = 1.0
"""How long the first call of a batch waits for others."""
BATCH_CALLS = 128
MAX_CALLS = 2048
"""Calls that wait to be sent; further ones are dropped."""
SEND_SECONDS = 5.0
"""How long a collector may be silent."""
MAX_CHARACTERS = 128
"""The longest attribute of an event that is sent; the text of an error may have twice as many."""

_INTERNAL, _SERVER, _ERROR = ',"kind":1', 2, 2
_log = logging.getLogger("wrapper")

Attributes = Mapping[str, str | bool]


@dataclass(slots=True)
class Recording:
    """The spans of one sampled call; times are in nanoseconds since 1970."""

    tracer: "Tracer"
    trace: Trace
    """Its span id is that of the handler's span."""
    span_id: str
    parent_id: str
    """The sender's span; empty if the trace begins with the call."""
    attributes: Attributes
    received: int
    parsed: int
    handled: int = 0
    replied_at: int = 0
    handler_ns: int = 0
    """How long the handler ran; 0: it was not called."""
    error: tuple[str, str] | None = None
    """Type and text."""

    def record(self, outcome: Outcome) -> None:
        """Record the outcome of the call, as soon as that is known."""
        self.handled, failure = time.time_ns(), outcome.failure
        if failure is None or failure.status != 503:  # for want of a place, after a wait
            self.handler_ns = int(outcome.duration_seconds * 1e9)
        if failure is not None:
            self.error = failure.kind, failure.message[: 2 * MAX_CHARACTERS]

    def finish(self) -> None:
        """Queue the spans to be sent, once the reply is made."""
        self.replied_at = time.time_ns()
        self.tracer.take(self)


@dataclass(frozen=True)
class Sampler:
    """Decides which calls are sampled: OpenTelemetry's samplers that need no server."""

    follows: bool
    """Follow the sampled flag of an incoming `traceparent`."""
    share: float
    """The share of all other traces that is sampled, chosen by their ids."""

    def wants(self, trace: Trace, trace_id: str) -> bool:
        """Return whether to sample a call with this incoming trace, in the trace of this id."""
        if trace.trace_id and self.follows:
            return bool(int(trace.flags, 16) & 1)
        return int(trace_id[16:], 16) < self.share * 2**64


class Tracer:
    """Takes calls from any thread, and sends them from one of its own."""

    def __init__(self, url: str, headers: Mapping[str, str], resource: Attributes, sampler: Sampler) -> None:
        self._url = url
        self._headers = {**headers, "Content-Type": "application/json"}
        self._resource = _attributes(resource)
        self._sampler = sampler
        self._waiting: collections.deque[Recording] = collections.deque()
        self._something, self._enough = threading.Event(), threading.Event()
        self._closing = self._failing = False
        self._thread = threading.Thread(target=self._send_forever, name="spans", daemon=True)
        self._thread.start()

    def begin(self, context: Context, received: int) -> None:
        """Give a call a span below its sender's; the handler propagates its own."""
        before = context.trace
        trace_id = before.trace_id or os.urandom(16).hex()
        sampled = self._sampler.wants(before, trace_id)
        own, handler, flags = _new_id(), _new_id(), "01" if sampled else "00"
        context.trace = Trace(f"00-{trace_id}-{handler}-{flags}", trace_id, handler, flags, before.tracestate)
        if sampled:
            told = _described(context)
            context.recording = Recording(
                self, context.trace, own, before.span_id, told, received, time.time_ns()
            )

    def take(self, recording: Recording) -> None:
        """Queue the spans of a call, unless too many are waiting."""
        if len(self._waiting) < MAX_CALLS:
            self._waiting.append(recording)
        if not self._something.is_set():
            self._something.set()
        if len(self._waiting) >= BATCH_CALLS and not self._enough.is_set():
            self._enough.set()

    def close(self, seconds: float) -> None:
        """Send the queued spans, for at most this long."""
        self._closing = True
        self._enough.set()
        self._something.set()
        self._thread.join(seconds)

    def _send_forever(self) -> None:
        while not self._closing:
            self._something.wait()
            self._enough.wait(BATCH_SECONDS)
            self._something.clear()
            self._enough.clear()
            self._send_waiting()
        self._send_waiting()

    def _send_waiting(self) -> None:
        """Send the calls that are queued now; later ones begin a new batch."""
        calls = [self._waiting.popleft() for _ in range(len(self._waiting))]
        for at in range(0, len(calls), BATCH_CALLS):
            self._send(calls[at : at + BATCH_CALLS])

    def _send(self, calls: Sequence[Recording]) -> None:
        spans = ",".join(span for call in calls for span in _spans(call))
        scope = f'{{"scope":{{"name":"knative-lambda"}},"spans":[{spans}]}}'
        resource = f'{{"attributes":{self._resource}}}'
        body = f'{{"resourceSpans":[{{"resource":{resource},"scopeSpans":[{scope}]}}]}}'
        try:
            self._post(body.encode("utf-8", "replace"))
            self._failing = False
        except Exception as error:  # calls go on, and the next spans are tried
            if not self._failing:
                _log.warning("spans were dropped", extra={"endpoint": self._url, "error": str(error)})
            self._failing = True

    def _post(self, body: bytes) -> None:
        import http.client  # no start has to wait for it

        url = urlsplit(self._url)
        kind = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
        connection = kind(url.hostname or "", url.port, timeout=SEND_SECONDS)
        try:
            connection.request("POST", url.path or "/", body, self._headers)
            status = connection.getresponse().status
            if status >= 300:
                raise OSError(f"the collector returned {status}")
        finally:
            connection.close()


def create(environ: Mapping[str, str], settings: Settings) -> Tracer | None:
    """Return the tracer that the environment describes; None, and a line in the log, if there can be none."""
    url = environ.get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
    url = url or f"{environ.get('OTEL_EXPORTER_OTLP_ENDPOINT', '').rstrip('/')}/v1/traces"
    if _of_traces(environ, "PROTOCOL") == "grpc" or not url.startswith(("http://", "https://")):
        _log.warning(
            "span export is disabled: it requires OTLP over HTTP and an http(s) URL", extra={"endpoint": url}
        )
        return None
    return Tracer(
        url, _pairs(_of_traces(environ, "HEADERS")), _resource(environ, settings), _sampler(environ)
    )


def _of_traces(environ: Mapping[str, str], name: str) -> str:
    """Return a variable of the exporter; the one for traces alone takes precedence."""
    names = (f"OTEL_EXPORTER_OTLP_TRACES_{name}", f"OTEL_EXPORTER_OTLP_{name}")
    return next((environ[each] for each in names if environ.get(each)), "")


def _sampler(environ: Mapping[str, str]) -> Sampler:
    """Return the sampler; values that are not understood count as unset, as the specification says."""
    name = environ.get("OTEL_TRACES_SAMPLER") or "parentbased_always_on"
    base = name.removeprefix("parentbased_")
    try:
        share = float(environ.get("OTEL_TRACES_SAMPLER_ARG") or 1)
    except ValueError:
        share = 1.0
    return Sampler(base != name, {"always_off": 0.0, "traceidratio": share}.get(base, 1.0))


def _resource(environ: Mapping[str, str], settings: Settings) -> Attributes:
    known = {
        "service.name": settings.function_name,
        "service.version": environ.get("K_REVISION", ""),
        "k8s.namespace.name": settings.function_namespace,
        "host.name": environ.get("HOSTNAME", ""),
        "lambda.function": f"{settings.third_party_id}/{settings.parser_id}",
        **_pairs(environ.get("OTEL_RESOURCE_ATTRIBUTES", "")),
        **({"service.name": name} if (name := environ.get("OTEL_SERVICE_NAME")) else {}),
    }
    return {name: value for name, value in known.items() if value}


def _pairs(text: str) -> dict[str, str]:
    """Return `a=1,b=2` as a dict; values are percent-encoded."""
    found = (part.partition("=") for part in text.split(","))
    return {name.strip(): unquote(value.strip()) for name, _, value in found if name.strip()}


def _described(context: Context) -> Attributes:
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


def _spans(call: Recording) -> Iterator[str]:
    """Yield the spans of a call in OTLP's JSON: ids in hex, whole numbers of 64 bits as text.

    Written as text, since `json` takes three times as long, and calls want the interpreter's lock meanwhile.
    """
    trace, own, ended, status = call.trace, call.span_id, call.handled, ""
    told = call.attributes
    if call.error:
        told = {**told, "error.type": call.error[0]}
        status = f',"status":{{"code":{_ERROR},"message":{quoted(call.error[1])}}}'

    def span(name: str, span_id: str, began: int, ended: int, more: str = "", parent_id: str = own) -> str:
        return (
            f'{{"traceId":"{trace.trace_id}","spanId":"{span_id}","parentSpanId":"{parent_id}",'
            f'"traceState":{quoted(trace.tracestate)},"name":"{name}",'
            f'"startTimeUnixNano":"{began}","endTimeUnixNano":"{ended}"{more}}}'
        )

    server = f',"kind":{_SERVER},"attributes":{_attributes(told)}{status}'
    yield span("receive_cloudevent", own, call.received, call.replied_at, server, call.parent_id)
    yield span("parse_event", _new_id(), call.received, call.parsed, _INTERNAL)
    if call.handler_ns:
        began = max(call.parsed, ended - call.handler_ns)
        yield span("handler_execution", trace.span_id, began, ended, _INTERNAL + status)
    # The reply names the handler's span as its parent: without a handler it is this one.
    answering = _new_id() if call.handler_ns else trace.span_id
    yield span("build_response", answering, ended, call.replied_at, _INTERNAL)


def _attributes(values: Attributes) -> str:
    return f"[{','.join(starmap(_attribute, values.items()))}]"


def _attribute(name: str, value: str | bool) -> str:
    if isinstance(value, bool):
        return f'{{"key":"{name}","value":{{"boolValue":{"true" if value else "false"}}}}}'
    return f'{{"key":{quoted(name)},"value":{{"stringValue":{quoted(value)}}}}}'


def _new_id() -> str:
    return os.urandom(8).hex()
