"""Forwards the events of durable functions to the control plane, which starts a run for each.

The control plane then invokes the handler repeatedly with the run's history.
"""

import base64
import json
from typing import Any

from .call_failures import Code, Failure, Outcome
from .context import Context
from .events import DIRECT_TYPE, INVOKE_PREFIX
from .http11 import Response
from .replies import quote

DIRECT_INVOCATION_ERROR = (
    "a durable function cannot be called directly; use `kn-lambda invoke` or send an event"
)


def forward_to_control_plane(context: Context, data: Any) -> Response | None:
    """Return a response that routes an event to the control plane, or None for a direct invocation."""
    event = context.event
    if event.type == DIRECT_TYPE:
        return None
    is_bytes = isinstance(data, bytes)
    invocation = {
        "functionName": context.parser_id,
        "namespace": context.third_party_id,
        "correlationId": context.correlation_id,
        "metadata": {**context.metadata, "event": {"type": event.type, "subject": event.subject or ""}},
        "payload": base64.b64encode(data).decode() if is_bytes else {} if data is ... else data,
        "isBase64Encoded": is_bytes,
    }
    headers = {
        "specversion": "1.0",
        "id": event.id,
        "source": event.source,
        "type": f"{INVOKE_PREFIX}async",
        "correlationid": context.correlation_id,
        "traceparent": context.trace.traceparent,
        "tracestate": context.trace.tracestate,
        "time": event.time or "",
    }
    header_lines = (f"ce-{name}: {quote(value)}" for name, value in headers.items() if value)
    body = json.dumps(invocation, ensure_ascii=False).encode(errors="backslashreplace")
    return Response(200, ("Content-Type: application/json", *header_lines), body)


def read_run_outcome(outcome: Outcome) -> Outcome:
    """Return an invocation's outcome for metrics and spans. The SDK returns a failed run as a value."""
    output = json.loads(outcome.result) if outcome.result and '"FAILED"' in outcome.result else None
    if not (isinstance(output, dict) and output.get("Status") == "FAILED"):
        return outcome
    error = output["Error"] if isinstance(output.get("Error"), dict) else {}
    message = f"{error.get('ErrorType', 'Error')}: {error.get('ErrorMessage', 'the run failed')}"
    return Outcome(None, Failure(Code.RUNTIME, message, False, 422, "runtime"), outcome.duration_seconds)
