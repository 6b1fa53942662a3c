"""Parses events that invoke a function.

The data wraps a `payload` with the function's name, IDs and metadata. Without a `payload`, the handler gets
the whole data, as in the runtime wrappers.
"""

import base64
import datetime
import json
from collections.abc import Callable, Mapping
from typing import Any, Final

from automation.events import function_ids
from automation.events.field_readers import (
    Fields,
    ParseContext,
    Rule,
    format_value,
    parse_time,
)
from automation.events.json_text import NULL, JsonText, to_json_text
from automation.events.model import (
    EventMeta,
    FunctionId,
    Invocation,
)
from automation.events.outbox_events import derive_event_id as identity_of
from automation.events.string_formats import PRINTABLE
from automation.events.types import PING, TYPE_PREFIX

MAX_METADATA_BYTES: Final = 2048
"""Metadata is sent in an HTTP header, whose length servers limit."""


def identify(meta: EventMeta, fields: Fields) -> FunctionId:
    """Read the function from `functionName` and `namespace`, or from the envelope for a bare payload."""
    wrapped = fields.has("payload", "function_name")
    return function_ids.from_name(meta, fields if wrapped else Fields({}, fields.problems), "function_name")


def _invocation(*, waits: bool) -> Callable[[ParseContext], Invocation]:
    def build(reading: ParseContext) -> Invocation:
        wrapped = isinstance(reading.data, dict) and "payload" in reading.data
        payload = reading.data["payload"] if wrapped else reading.data
        fields = reading.fields if wrapped else Fields({}, reading.fields.problems)
        metadata, deadline = _metadata(fields)
        # A schedule without a payload sends null.
        if wrapped and payload is None and reading.meta.type != PING and "schedule" not in metadata:
            payload = NULL
        is_bytes = fields.flag("is_base64_encoded")
        if is_bytes:
            _check_base64(fields, payload)
        return Invocation(
            meta=reading.meta,
            function=reading.required_function,
            waits=waits,
            payload=payload if payload is None or isinstance(payload, JsonText) else to_json_text(payload),
            is_bytes=is_bytes,
            invocation_id=fields.text("invocation_id", syntax=PRINTABLE) or _derive_invocation_id(reading),
            correlation_id=fields.text("correlation_id", syntax=PRINTABLE) or reading.meta.correlation_id,
            metadata=metadata,
            deadline=deadline,
        )

    return build


def _check_base64(fields: Fields, payload: Any) -> None:
    if isinstance(payload, JsonText):  # A large array or object is described without decoding it.
        payload = json.loads({b"[": b"[]", b"{": b"{}"}.get(payload[:1], payload))
    try:
        base64.b64decode(payload, validate=True)
    except (ValueError, TypeError):
        fields.add_problem(
            "payload", f"{format_value(payload)} is not valid base64, but isBase64Encoded is set"
        )


def _derive_invocation_id(context: ParseContext) -> str:
    """Derive an invocation ID from the event, so that a duplicate event is the same invocation."""
    meta = context.meta
    return identity_of(str(context.function), meta.source, meta.id, "invocation")


def _metadata(fields: Fields) -> tuple[Mapping[str, Any], datetime.datetime | None]:
    """Return the metadata and its deadline. `deadlineAt` is normalized for the runtime wrappers."""
    metadata = fields.value("metadata")
    if metadata is None:
        return {}, None
    if not isinstance(metadata, dict) or len(json.dumps(metadata)) > MAX_METADATA_BYTES:
        allowed = f"an object of at most {MAX_METADATA_BYTES} bytes; put larger data in payload"
        fields.reject("metadata", metadata, allowed)
        return {}, None
    deadline = parse_time_field(fields, "metadata.deadlineAt", metadata.get("deadlineAt"))
    return ({**metadata, "deadlineAt": deadline.isoformat()} if deadline else metadata), deadline


def parse_time_field(fields: Fields, name: str, value: Any) -> datetime.datetime | None:
    """Return a field's time. An invalid one is recorded in `fields`."""
    parsed = parse_time(value)
    if value is not None and parsed is None:
        text = str(value) if isinstance(value, datetime.datetime) else value
        fields.reject(name, text, "an RFC 3339 timestamp such as 2026-01-31T12:00:00Z")
    return parsed


_ASYNC_INVOCATION: Final = Rule(identify, _invocation(waits=False), any_data=True)

INVOCATION_RULES: Final[Mapping[str, Rule]] = {
    TYPE_PREFIX + "invoke.sync": Rule(identify, _invocation(waits=True), any_data=True),
    **{TYPE_PREFIX + f"invoke.{kind}": _ASYNC_INVOCATION for kind in ("async", "scheduled", "retry")},
    PING: _ASYNC_INVOCATION,
}
"""The rule for each invocation type."""
