"""Parses any event: its attributes, and then its data by the rule for its type.

Pure, standard library only. The control plane calls `parse` with a CloudEvent's attributes and its decoded
JSON. Notifi and newer type names produce the same events. Any other type is rejected, never ignored, because
a sender that gets a 2xx expects the platform to act.
"""

import datetime
from collections.abc import Mapping
from typing import Any, Final

from automation.events import data_versions, function_commands, string_formats, types
from automation.events.build_events import (
    build_cancel,
    build_complete,
    build_failed,
    build_retry,
    build_start,
    successful_build,
    versioned_build_start,
)
from automation.events.event_content import DATA, JSON, Content
from automation.events.field_readers import (
    Fields,
    ParseContext,
    Rule,
    format_value,
    validation_error,
)
from automation.events.function_ids import from_ids, from_name
from automation.events.function_spec import jobs
from automation.events.invocation_events import INVOCATION_RULES, parse_time_field
from automation.events.json_text import JsonText, to_json_text
from automation.events.model import (
    Batch,
    CustomEvent,
    Event,
    EventMeta,
    FunctionDeploy,
)
from automation.events.response_events import _notice_rule
from automation.events.types import NOTIFI_TYPE_PREFIX, TYPE_PREFIX, TYPES

_NOTICES: Final[Mapping[str, Rule]] = {
    NOTIFI_TYPE_PREFIX + "job.start": Rule(from_ids, jobs.job_start, any_data=True),
    NOTIFI_TYPE_PREFIX + "parser.start": _notice_rule("parser.start"),
    NOTIFI_TYPE_PREFIX + "parser.complete": _notice_rule("parser.complete"),
    TYPE_PREFIX + "response.success": _notice_rule("parser.complete", succeeded=True),
    TYPE_PREFIX + "response.error": _notice_rule("parser.failed", succeeded=False),
    TYPE_PREFIX + "response.timeout": _notice_rule("parser.failed", succeeded=False),
}


def parse(
    attributes: Mapping[str, Any],
    data: Any,
    *,
    correlation_id: str,
    traceparent: str | None,
    tracestate: str = "",
    batch: Batch | None = None,
) -> Event:
    """Return the event, or raise InvalidEvent with every problem in `details`.

    `attributes` are CloudEvents context attributes (`time` as a datetime or RFC 3339 text), `data` is decoded
    JSON or None. The other arguments are copied into the event's `meta` unchecked.
    """
    problems: list[str] = []
    meta_fields = {"traceparent": traceparent, "tracestate": tracestate, "batch": batch}
    meta = _meta(attributes, problems, correlation_id=correlation_id, **meta_fields)
    rule = _RULES.get(meta.type)
    if rule is None:
        if meta.type:
            reason = _explain_rejected_type(meta.type)
            problems.append(f"type: {format_value(meta.type)} {reason}; allowed: {', '.join(_RULES)}")
        raise validation_error(problems)
    fields = Fields(data if isinstance(data, dict) else {}, problems)
    if not (data is None or isinstance(data, dict) or rule.any_data):
        fields.reject("data", data, "a JSON object")
    version = data_versions.version_of(meta.type, attributes.get("dataschema"), fields)
    event = rule.build(ParseContext(meta, rule.identify(meta, fields), fields, version, data, attributes))
    if problems:
        raise validation_error(problems)
    return event


def parse_deployment(event: FunctionDeploy, data: Mapping[str, Any]) -> FunctionDeploy:
    """Parse other data for the envelope and the function of a deployment. Raises InvalidEvent."""
    fields = Fields(data, [])
    parsed = _RULES[event.meta.type].build(ParseContext(event.meta, event.function, fields, ""))
    if fields.problems:
        raise validation_error(fields.problems)
    assert isinstance(parsed, FunctionDeploy)
    return parsed


def _explain_rejected_type(event_type: str) -> str:
    """Return why a type is not accepted, as the rest of a sentence that starts with the type."""
    if alternative := types.RESERVED.get(event_type):
        return f"is reserved: the platform neither accepts nor sends it (see {alternative} instead)"
    if event_type in UNACCEPTED_TYPES:
        return "is an outbound event: the platform sends it but does not accept it"
    return "is not a known event type"


def parse_custom_event(
    attributes: Mapping[str, Any],
    data: Any,
    *,
    correlation_id: str,
    traceparent: str | None,
    tracestate: str = "",
) -> CustomEvent:
    """Parse an event of a type that the platform does not define. Raises InvalidEvent."""
    problems: list[str] = []
    meta_fields = {"traceparent": traceparent, "tracestate": tracestate}
    meta = _meta(attributes, problems, correlation_id=correlation_id, **meta_fields)
    if problems:
        raise validation_error(problems)
    json_attributes = {
        name: value.isoformat() if isinstance(value, datetime.datetime) else value
        for name, value in attributes.items()
    }
    content_type = attributes.get("datacontenttype") or JSON
    if type(data) is bytes:
        content = Content(content_type, data)
    else:
        text = data if data is None or isinstance(data, JsonText) else to_json_text(data)
        content = Content(content_type, text or b"", DATA)
    return CustomEvent(meta=meta, attributes=json_attributes, content=content)


def is_custom_type(event_type: Any) -> bool:
    """Return whether a type is outside the platform's types and prefixes."""
    return isinstance(event_type, str) and not (
        event_type.startswith((NOTIFI_TYPE_PREFIX, TYPE_PREFIX)) or event_type in TYPES
    )


def metric_label(event_type: str) -> str:
    """Return the type as a metric label, or `unknown` if the platform does not define it."""
    return event_type if event_type in TYPES else "unknown"


def _meta(attributes: Mapping[str, Any], problems: list[str], **meta_fields: Any) -> EventMeta:
    fields = Fields(attributes, problems)
    return EventMeta(
        id=fields.required("id", syntax=string_formats.ATTRIBUTE),
        source=fields.required("source", syntax=string_formats.ATTRIBUTE),
        type=fields.required("type", syntax=string_formats.ATTRIBUTE),
        subject=fields.text("subject", syntax=string_formats.ATTRIBUTE),
        time=parse_time_field(fields, "time", attributes.get("time")),
        dry_run=_parse_dry_run(fields),
        plan_id=fields.text("planid", syntax=string_formats.PLAN_ID),
        **meta_fields,
    )


def _parse_dry_run(fields: Fields) -> bool:
    """Read the extension `dryrun`, which is a string in HTTP headers and may be a boolean in JSON."""
    value = fields.value("dryrun")
    if value not in (None, True, False, "true", "false"):
        fields.reject("dryrun", value, "true or false")
    is_dry_run = value in (True, "true")
    if is_dry_run and fields.has("planid"):
        fields.add_problem("planid", "a dry run cannot approve a plan; send either dryrun or planid")
    return is_dry_run


_RULES: Final[Mapping[str, Rule]] = {
    NOTIFI_TYPE_PREFIX + "build.start": Rule(from_ids, versioned_build_start),
    NOTIFI_TYPE_PREFIX + "build.complete": Rule(from_ids, successful_build),
    NOTIFI_TYPE_PREFIX + "build.failed": Rule(from_ids, build_failed),
    NOTIFI_TYPE_PREFIX + "service.delete": Rule(from_ids, function_commands.service_delete),
    TYPE_PREFIX + "command.function.deploy": Rule(function_commands.identify, function_commands.deploy),
    TYPE_PREFIX + "command.service.create": Rule(function_commands.identify, function_commands.deploy),
    TYPE_PREFIX + "command.service.update": Rule(function_commands.identify, function_commands.update),
    TYPE_PREFIX + "command.function.promote": Rule(from_name, function_commands.promote),
    TYPE_PREFIX + "command.build.start": Rule(from_name, build_start),
    TYPE_PREFIX + "command.build.retry": Rule(from_name, build_retry),
    TYPE_PREFIX + "command.build.cancel": Rule(from_name, build_cancel),
    TYPE_PREFIX + "command.function.rollback": Rule(from_name, function_commands.rollback),
    TYPE_PREFIX + "command.service.delete": Rule(from_name, function_commands.service_delete),
    TYPE_PREFIX + "lifecycle.build.completed": Rule(from_name, build_complete),
    TYPE_PREFIX + "lifecycle.build.failed": Rule(from_name, build_failed),
    TYPE_PREFIX + "lifecycle.build.timeout": Rule(from_name, build_failed),
    **INVOCATION_RULES,
    **_NOTICES,
}

ACCEPTED_TYPES: Final = tuple(_RULES)
"""Every type that is accepted."""

NOTICE_TYPES: Final = frozenset(_NOTICES)
"""Types that are only counted."""

MUTATING_TYPES: Final = (
    frozenset(ACCEPTED_TYPES)
    - frozenset(INVOCATION_RULES)
    - (NOTICE_TYPES - {NOTIFI_TYPE_PREFIX + "job.start"})
)
"""Types that may change a function or its resources. The others invoke functions or report on them."""

UNACCEPTED_TYPES: Final = frozenset(TYPES) - frozenset(ACCEPTED_TYPES)
"""Platform types that are not accepted as input. They get a specific error message."""
