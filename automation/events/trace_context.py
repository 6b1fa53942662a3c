"""Validates the correlation ID and the W3C trace context of requests and events."""

import re
from collections.abc import Mapping
from typing import Any, Final

CORRELATION_HEADER: Final = "x-correlation-id"

_CORRELATION_ID: Final = re.compile(r"[!-~]{1,128}")
_TRACEPARENT: Final = re.compile(
    r"(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}"
)
_TRACESTATE: Final = re.compile(r"[ -~]{1,512}")
"""Trace Context requires forwarding a tracestate of up to 512 characters. Longer ones are dropped."""


def correlation_id(*candidates: Any) -> str | None:
    """Return the first candidate that is 1 to 128 printable ASCII characters without spaces."""
    return next(
        (text for text in candidates if isinstance(text, str) and _CORRELATION_ID.fullmatch(text)), None
    )


def parse_trace(attributes: Mapping[str, Any]) -> tuple[str | None, str]:
    """Return the W3C traceparent and tracestate. Both are dropped if the traceparent is invalid."""
    parent, state = attributes.get("traceparent"), attributes.get("tracestate")
    if not (isinstance(parent, str) and _TRACEPARENT.fullmatch(parent)):
        return None, ""
    return parent, state if isinstance(state, str) and _TRACESTATE.fullmatch(state) else ""
