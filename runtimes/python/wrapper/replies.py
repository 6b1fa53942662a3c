"""Converts outcomes to HTTP responses, which are binary-mode CloudEvents."""

import functools
import json
import re
import time
from json.encoder import encode_basestring as quoted
from typing import Any

from .call_failures import Failure, Outcome
from .context import Context
from .events import CHAIN_ATTRIBUTES, DIRECT_SOURCE, DIRECT_TYPE, new_id
from .http11 import Response

RESPONSE_PREFIX = "io.knative.lambda.response."
SCHEMAS = "io.knative.lambda:/schemas/"
"""The prefix of schema URIs. The control plane serves these schemas."""

_RESULT_KEYS = frozenset(("statusCode", "body", "headers", "multiValueHeaders", "cookies", "isBase64Encoded"))
"""The fields of a result in the HTTP gateway format."""
CONTAINS_EVENTS_HEADER = "ce-holdsevents: true"
"""Marks replies whose body is an event, or a list of events."""
RETURNED_RESPONSE_HEADER = "Knative-Lambda-Returned-Response: true"
"""Marks replies whose status the handler itself has returned, so that `context.invoke` returns it too."""
_PLAIN = re.compile(r"[!#$&-~]*")
_UNESCAPED_BYTES = frozenset(range(0x21, 0x7F)) - {0x22, 0x25}
"""Characters that are not percent-encoded in a header: printable ASCII without space, `"` and `%`."""


def build_reply(
    context: Context,
    outcome: Outcome,
    *,
    memory_used_mb: float,
    debug: bool,
    is_application: bool,
    knative_revision: str,
) -> Response:
    """Build an invocation's response. An error's stack is included only if `debug` is set."""
    marks: tuple[str, ...] = ()
    if outcome.failure is not None:
        status, kind = outcome.failure.status, "timeout" if outcome.failure.status == 504 else "error"
        if not outcome.failure.retryable and context.event.type != DIRECT_TYPE:
            if context.context_id:
                status = 200  # A Broker forwards only the replies of successful deliveries.
            elif status == 504:
                status = 422  # The event missed its deadline, so a retry is pointless.
        outcome_field = f'"error":{_dump(_error(outcome.failure, debug))}'
    else:
        status, kind = 200, "success"
        text = outcome.result or "null"
        returned = _as_response(text)
        outcome_field = f'"result":{returned}' if returned else f'"result":{{"statusCode":200,"body":{text}}}'
        if contains_events(text):
            marks = (CONTAINS_EVENTS_HEADER,)
        elif returned and not is_application:
            marks = (RETURNED_RESPONSE_HEADER,)
    # It comes early, because a dead letter keeps only the start of a response.
    revision_field = f'"knativeRevision":{quoted(knative_revision)},' if knative_revision else ""
    body = (
        f'{{"functionName":{quoted(context.function_name)},{revision_field}'
        f'"namespace":{quoted(context.function_namespace)},'
        f'"invocationId":{quoted(context.invocation_id)},"correlationId":{quoted(context.correlation_id)},'
        f'{_context_id_field(context)}{outcome_field},"metrics":{{"durationMs":'
        f"{round(outcome.duration_seconds * 1000, 3)},"
        f'"coldStart":{"true" if context.cold_start else "false"},"memoryUsedMb":{memory_used_mb}}}}}'
    ).encode("utf-8", "backslashreplace")
    return Response(status, _headers(context, kind, status) + marks, body)


def _context_id_field(context: Context) -> str:
    return f'"contextId":{quoted(context.context_id)},' if context.context_id else ""


def _error(failure: Failure, debug: bool) -> dict[str, Any]:
    error = {"code": failure.code, "message": failure.message, "retryable": failure.retryable}
    return error | ({"stack": failure.stack} if debug and failure.stack else {})


def _as_response(text: str) -> str:
    """Return a result that has a statusCode and a body, without its None fields, and "" for any other."""
    if text.startswith("{") and '"statusCode"' in text:
        value = json.loads(text)
        if type(value.get("statusCode")) is int and value.keys() <= _RESULT_KEYS:
            present = {name: field for name, field in value.items() if field is not None or name == "body"}
            return text if len(present) == len(value) else _dump(present)
    return ""


def contains_events(text: str) -> bool:
    """Return whether a result is an event or a list of events, which the platform publishes."""
    if '"specversion"' not in text:
        return False
    value = json.loads(text)
    events = value if isinstance(value, list) else [value]
    return all(
        isinstance(event, dict)
        and event.get("specversion") == "1.0"
        and _is_nonempty_string(event.get("type"))
        for event in events
    )


def _is_nonempty_string(value: object) -> bool:
    return isinstance(value, str) and value != ""


def _headers(context: Context, kind: str, status: int) -> tuple[str, ...]:
    correlation, trace = context.correlation_id, context.trace
    headers = (
        *_fixed_headers(context.function_name, context.third_party_id, kind),
        f"ce-id: {new_id()}",
        f"ce-time: {_format_time(int(time.time()))}",
        f"ce-correlationid: {quote(correlation)}",
        f"ce-causationid: {quote(context.event.id)}",
        f"X-Correlation-ID: {correlation}",
    )
    if context.event.source != DIRECT_SOURCE:  # A plain request has neither.
        if context.event.source:
            headers += (f"ce-causationsource: {quote(context.event.source)}",)
        if context.event.type:
            headers += (f"ce-causationtype: {quote(context.event.type)}",)
    for name in CHAIN_ATTRIBUTES:
        if value := context.event.extensions.get(name):
            headers += (f"ce-{name}: {quote(value)}",)
    if trace.traceparent:
        headers += (f"ce-traceparent: {trace.traceparent}", f"X-Trace-ID: {trace.trace_id}")
    if trace.tracestate:
        headers += (f"ce-tracestate: {quote(trace.tracestate)}",)
    if status == 503:
        headers += ("Retry-After: 1",)
    return headers


@functools.lru_cache(maxsize=4)
def _fixed_headers(function_name: str, tenant: str, kind: str) -> tuple[str, ...]:
    name = quote(function_name)
    owner = (f"ce-thirdpartyid: {quote(tenant)}",) if tenant else ()
    return (
        "Content-Type: application/json",
        "ce-specversion: 1.0",
        f"ce-type: {RESPONSE_PREFIX}{kind}",
        f"ce-source: io.knative.lambda/{name}",
        f"ce-subject: {name}",
        f"ce-dataschema: {SCHEMAS}{RESPONSE_PREFIX}{kind}/v1.0",
        *owner,
    )


@functools.lru_cache(maxsize=4)
def _format_time(seconds: int) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def quote(value: str) -> str:
    """Percent-encode an attribute for a header, as the HTTP binding requires."""
    if _PLAIN.fullmatch(value):
        return value
    raw = value.encode("utf-8", "replace")
    return "".join(chr(byte) if byte in _UNESCAPED_BYTES else f"%{byte:02X}" for byte in raw)


def _dump(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
