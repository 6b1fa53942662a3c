"""Parses function response events, and events that are only counted."""

import re
from collections.abc import Mapping
from typing import Any

from automation.events import function_ids
from automation.events.field_readers import ParseContext, Rule
from automation.events.json_text import EMPTY_LIST, JsonText, to_json_text
from automation.events.model import Notice, Outcome
from automation.events.outcome_events import KNATIVE_REVISION, REVISION
from automation.events.results import UnreadableValue, decode_body, unwrap_result


def _read_outcome(context: ParseContext, *, succeeded: bool) -> Outcome:
    """Read a response event. A result that cannot be passed on is a failure."""
    response = _as_mapping(context.data)
    context_id, error = response.get("contextId"), _as_mapping(response.get("error"))
    result = _as_mapping(response.get("result"))
    body, returned = result.get("body"), unwrap_result(result)
    if isinstance(body, UnreadableValue):
        message = f"cannot deliver the handler's result: {body.reason}; return that part as a string"
        succeeded, body, error = False, None, error or {"message": message}
    has_encoded_entries = context_id and (returned is not result or isinstance(body, str))
    decoded = decode_body(returned) if has_encoded_entries else None
    revision, knative_revision = str(context.attributes.get(REVISION)), response.get(KNATIVE_REVISION)
    return Outcome(
        succeeded=succeeded,
        tenant=str(context.attributes.get(function_ids.TENANT_ATTRIBUTE) or ""),
        event_id=str(context.attributes.get("causationid") or ""),
        event_source=str(context.attributes.get("causationsource") or ""),
        event_type=str(context.attributes.get("causationtype") or ""),
        knative_revision=knative_revision if isinstance(knative_revision, str) else "",
        revision=int(revision) if re.fullmatch("[1-9][0-9]{0,8}", revision) else None,
        result=to_json_text(body),
        code=str(error.get("code") or "RUNTIME_ERROR"),
        error="" if succeeded else str(error.get("message") or "the function failed"),
        will_replay=response.get("willReplay") is True,
        is_event_discarded=not succeeded and response.get("eventDiscarded") is True,
        context_id=context_id if isinstance(context_id, str) else "",
        entries=_read_entries(body) if context_id else EMPTY_LIST,
        decoded_entries=_read_entries(decoded) if has_encoded_entries else None,
        decoding_error=decoded.reason if isinstance(decoded, UnreadableValue) else "",
        status_code=status if type(status := returned.get("statusCode")) is int else None,
        is_binary=result.get("isBase64Encoded") is True and isinstance(body, str),
        gateway_status=status if type(status := response.get("gatewayStatus")) is int else None,
    )


def _read_entries(body: Any) -> JsonText:
    """Return a body's `eventEntries`, or the body if it is a list."""
    entries = _as_mapping(body).get("eventEntries", body)
    return to_json_text(entries) if isinstance(entries, list) else EMPTY_LIST


def _as_mapping(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


def _notice_rule(kind: str, *, succeeded: bool | None = None) -> Rule:
    """Return the rule for a type that is only counted. `succeeded` is set for function responses."""

    def build(reading: ParseContext) -> Notice:
        outcome = None if succeeded is None else _read_outcome(reading, succeeded=succeeded)
        return Notice(meta=reading.meta, kind=kind, function=reading.function, outcome=outcome)

    return Rule(function_ids.if_named, build, any_data=True)
