"""Parses function response events, and events that are only counted."""

from collections.abc import Mapping
from typing import Any

from automation.events import function_ids
from automation.events.field_readers import ParseContext, Rule
from automation.events.json_text import EMPTY_LIST, to_json_text
from automation.events.model import Notice, SchedulerResult


def scheduler_result(data: Any, *, succeeded: bool) -> SchedulerResult | None:
    """Return the outcome of a run from its response event's data, or None without a `contextId`.

    The scheduler waits only for runs with a context ID. The entries are the `eventEntries` of the result's
    body, or the body itself if it is a list.
    """
    response = _as_mapping(data)
    context_id = response.get("contextId")
    if not isinstance(context_id, str) or not context_id:
        return None
    body = _as_mapping(response.get("result")).get("body")
    entries = _as_mapping(body).get("eventEntries", body)
    message = _as_mapping(response.get("error")).get("message")
    return SchedulerResult(
        context_id=context_id,
        succeeded=succeeded,
        entries=to_json_text(entries) if isinstance(entries, list) else EMPTY_LIST,
        error="" if succeeded else str(message or "the function failed"),
    )


def _as_mapping(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, Mapping) else {}


def _notice_rule(kind: str, *, succeeded: bool | None = None) -> Rule:
    """Return the rule for a type that is only counted. `succeeded` is set for function responses."""

    def build(reading: ParseContext) -> Notice:
        outcome = None if succeeded is None else scheduler_result(reading.data, succeeded=succeeded)
        return Notice(meta=reading.meta, kind=kind, function=reading.function, execution=outcome)

    return Rule(function_ids.if_named, build, any_data=True)
