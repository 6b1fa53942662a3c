"""Durable functions: events for them go back to the platform, which begins a run of each. Pure.

The platform calls the handler itself, again and again, with what its run has done so far.
"""

import base64
import json
from typing import Any

from .context import Context
from .events import DIRECT_TYPE, INVOKE_PREFIX
from .http11 import Response
from .replies import quote

REFUSAL = "a durable function cannot be called directly; use `kn-lambda invoke` or send an event"


def passed_on(context: Context, data: Any) -> Response | None:
    """Return the answer by which the Broker hands an event to the platform; None for a direct call."""
    event = context.event
    if event.type == DIRECT_TYPE:
        return None
    is_bytes = isinstance(data, bytes)
    call = {
        "functionName": context.parser_id,
        "namespace": context.third_party_id,
        "correlationId": context.correlation_id,
        "metadata": {**context.metadata, "event": {"type": event.type, "subject": event.subject or ""}},
        "payload": base64.b64encode(data).decode() if is_bytes else data,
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
    told = (f"ce-{name}: {quote(value)}" for name, value in headers.items() if value)
    return Response(200, ("Content-Type: application/json", *told), json.dumps(call).encode())
