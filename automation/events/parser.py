"""Parses CloudEvent attributes and data into a typed event, using the table of accepted types.

Pure, standard library only. The control plane calls `parse` with a CloudEvent's attributes and its decoded
JSON. Legacy and newer type names produce the same events. Any other type is rejected, never ignored, because
a sender that gets a 2xx expects the platform to act.
"""

import base64
import datetime
import json
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from automation.events import field_readers, function_commands, types
from automation.events.field_readers import (
    PRINTABLE,
    Fields,
    ParseContext,
    Rule,
    format_value,
    from_ids,
    from_name,
    one_of,
    parse_time,
    section,
    validation_error,
)
from automation.events.function_commands import MAX_REASON_CHARACTERS
from automation.events.function_spec import jobs
from automation.events.model import (
    EMPTY_LIST,
    MAX_POD_EVENTS,
    POD_EVENT_CHARACTERS,
    Batch,
    BuildCancel,
    BuildComplete,
    BuildFailed,
    BuildStart,
    CustomEvent,
    Event,
    EventMeta,
    FunctionId,
    Invocation,
    Notice,
    Priority,
    SchedulerResult,
    to_json_text,
    to_unescaped_json_text,
)
from automation.events.model import derive_event_id as identity_of
from automation.events.scan_policy import MAX_FINDINGS, NOT_SCANNED, STATUSES, VULNERABILITIES, Finding, Scan
from automation.events.types import LEGACY_TYPE_PREFIX, PING, TYPE_PREFIX, TYPES, UNVERSIONED
from automation.source.languages import RUNTIMES
from components.settings.scan import SEVERITIES

# Parses events about builds: requests, cancellations, and results with their scans.

_MAX_FINDING_COUNT: Final = 1_000_000
_MAX_SCAN_MESSAGE_CHARACTERS: Final = 500


def _parse_scan(fields: Fields) -> Scan | None:
    """Return the scan in a build result, or None if there is none."""
    if not fields.has("scan"):
        return None
    block = section(fields, "scan")
    findings = block.value("findings") if block.has("findings") else []
    if not isinstance(findings, list) or len(findings) > MAX_FINDINGS:
        block.reject("scan.findings", findings, f"a list of at most {MAX_FINDINGS} objects")
        findings = []
    return Scan(
        status=block.required("status", syntax=one_of(*STATUSES)),
        scanner=block.text("scanner", syntax=PRINTABLE) or "",
        message=block.free_text("message", limit=_MAX_SCAN_MESSAGE_CHARACTERS),
        counts=_parse_counts(section(block, "counts")),
        fixable=_parse_counts(section(block, "fixable")),
        findings=tuple(_parse_finding(finding, fields.problems) for finding in findings),
    )


def _parse_counts(block: Fields) -> dict[str, int]:
    counts = {name: block.integer(name, minimum=0, maximum=_MAX_FINDING_COUNT) for name in SEVERITIES}
    return {name: count or 0 for name, count in counts.items()} if block.names else {}


def _parse_finding(value: Any, problems: list[str]) -> Finding:
    block = Fields(value if isinstance(value, dict) else {}, problems, "scan.findings")
    if not isinstance(value, dict):
        block.reject("scan.findings", value, "an object")
    return Finding(
        id=block.required("id", syntax=PRINTABLE),
        package=block.required("package", syntax=PRINTABLE),
        severity=block.required("severity", syntax=one_of(*SEVERITIES)),
        installed=block.text("installed", syntax=PRINTABLE) or "",
        fixed=block.text("fixed", syntax=PRINTABLE) or "",
    )


MAX_LOG_TAIL_CHARACTERS: Final = 8192

FAILURE_REASONS: Final = (
    "oom",
    "deadline",
    "image_pull",
    "dockerfile",
    "dependency_install",
    "s3_access",
    "registry_access",
    "never_scheduled",
    "evicted",
    "lost",
    VULNERABILITIES,
    NOT_SCANNED,
    "error",
)
"""Reasons that the build monitor and the scan policy report. Other senders may use other values."""

_ANY_RUNTIME: Final = tuple(runtime for runtimes in RUNTIMES.values() for runtime in runtimes)
_FAILURE_STATUSES: Final = ("failed", "failure", "error", "timeout", "cancelled")
_SUCCESS: Final = one_of("success")
_PRIORITY: Final = one_of(*Priority)
_MAX_SEQUENCE: Final = 2**63 - 1
_MAX_DURATION_MS: Final = 7 * 24 * 3600 * 1000
_MAX_CACHE_HITS: Final = 10_000
_MAX_IMAGE_BYTES: Final = 2**53
"""JSON numbers are exact up to this value."""


def build_start(context: ParseContext) -> BuildStart:
    """Parse a build request: source, language and priority.

    An `ecr_repository` is ignored, because a sender that chooses the repository could overwrite other
    tenants' images.
    """
    fields = context.fields
    language = fields.choice("language", allowed=tuple(RUNTIMES))
    runtime = fields.choice("runtime", allowed=RUNTIMES[language] if language else _ANY_RUNTIME)
    return BuildStart(
        meta=context.meta,
        function=context.required_function,
        source_bucket=fields.text("s3_bucket", syntax=field_readers.BUCKET),
        source_prefix=fields.text("s3_prefix", syntax=field_readers.OBJECT_KEY),
        language=language or next((name for name, runtimes in RUNTIMES.items() if runtime in runtimes), None),
        runtime=runtime,
        build_id=fields.text("build_id", syntax=field_readers.BUILD_ID),
        context_id=fields.text("context_id", syntax=PRINTABLE),
        sequence=fields.integer("event_sequence", minimum=1, maximum=_MAX_SEQUENCE),
        force=fields.flag("force_rebuild", "force"),
        priority=fields.choice("priority", allowed=tuple(Priority)) or Priority.NORMAL,
        reason=fields.free_text("reason", limit=MAX_REASON_CHARACTERS),
    )


def build_retry(context: ParseContext) -> BuildStart:
    """Parse a retry. It may name a build. The other build.start fields come from the last build."""
    return replace(build_start(context), retry=True)


def versioned_build_start(context: ParseContext) -> BuildStart:
    """Parse a build.start with the fields that its data version requires. v0 requires only the IDs."""
    fields, version = context.fields, context.version
    if version != UNVERSIONED:
        fields.required("build_id", syntax=field_readers.BUILD_ID)
        fields.required("context_id", syntax=PRINTABLE)
    if version == types.SECOND_VERSION:
        fields.required("organization_id", syntax=field_readers.TENANT_ID)
        fields.required("priority", syntax=_PRIORITY)
    return build_start(context)


def successful_build(context: ParseContext) -> BuildComplete:
    """Parse a `build.complete`, whose `status` has to be `success`."""
    context.fields.required("status", syntax=_SUCCESS)
    return build_complete(context)


def build_complete(context: ParseContext) -> BuildComplete:
    """Parse the result of a build that produced an image."""
    fields = context.fields
    image = fields.required("image_uri", "imageURI", syntax=field_readers.IMAGE)
    digest = fields.text("image_digest", "digest", syntax=field_readers.DIGEST)
    pinned = image.partition("@")[2]
    if pinned and digest and pinned != digest:
        fields.add_problem(
            "image_digest",
            f"{format_value(digest)} conflicts with image_uri {format_value(image)}; the digests must match",
        )
    return BuildComplete(
        meta=context.meta,
        function=context.required_function,
        image_uri=image,
        image_digest=digest or pinned or None,
        content_hash=fields.text("content_hash", syntax=field_readers.CONTENT_HASH),
        job_name=fields.text("job_name", syntax=field_readers.OBJECT_NAME),
        build_id=fields.text("build_id", syntax=PRINTABLE),
        duration_seconds=_parse_duration(fields),
        cache_hits=fields.integer("cache_hits", minimum=0, maximum=_MAX_CACHE_HITS),
        image_bytes=fields.integer("image_bytes", minimum=0, maximum=_MAX_IMAGE_BYTES),
        scan=_parse_scan(fields),
    )


def build_failed(context: ParseContext) -> BuildFailed:
    """Parse the result of a build that produced no image, with the reason."""
    fields = context.fields
    fields.choice("status", allowed=_FAILURE_STATUSES)
    reason, message = _failure_cause(context.meta, fields)
    return BuildFailed(
        meta=context.meta,
        function=context.required_function,
        reason=reason,
        message=message,
        exit_code=fields.integer("exit_code", minimum=-255, maximum=2**31 - 1),
        log_tail=fields.free_text("log_tail", limit=MAX_LOG_TAIL_CHARACTERS),
        content_hash=fields.text("content_hash", syntax=field_readers.CONTENT_HASH),
        job_name=fields.text("job_name", syntax=field_readers.OBJECT_NAME),
        build_id=fields.text("build_id", syntax=PRINTABLE),
        duration_seconds=_parse_duration(fields),
        pod_name=fields.text("pod_name", syntax=field_readers.OBJECT_NAME),
        pod_events=fields.lines("pod_events", most=MAX_POD_EVENTS, limit=POD_EVENT_CHARACTERS),
    )


def _failure_cause(meta: EventMeta, fields: Fields) -> tuple[str, str]:
    """Return the reason and the message. `error` may be an object or a string."""
    reason = fields.text("reason", syntax=field_readers.TOKEN)
    message = fields.free_text("message", limit=MAX_REASON_CHARACTERS)
    error = fields.value("error")
    inner = Fields(error if isinstance(error, dict) else {"message": error}, fields.problems)
    timed_out = meta.type.endswith(".timeout") or inner.value("code") == "BUILD_TIMEOUT"
    fallback = inner.free_text("message", limit=MAX_REASON_CHARACTERS)
    return reason or ("deadline" if timed_out else "error"), message or fallback


def _parse_duration(fields: Fields) -> float | None:
    milliseconds = fields.integer("duration_ms", minimum=0, maximum=_MAX_DURATION_MS)
    return None if milliseconds is None else milliseconds / 1000


def build_cancel(context: ParseContext) -> BuildCancel:
    """Parse a request to cancel a build."""
    return BuildCancel(
        meta=context.meta,
        function=context.required_function,
        build_id=context.fields.text("build_id", syntax=PRINTABLE),
        reason=context.fields.free_text("reason", limit=MAX_REASON_CHARACTERS),
    )


# Parses function response events, and events that are only counted.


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

    return Rule(field_readers.if_named, build, any_data=True)


_NOTICES: Final[Mapping[str, Rule]] = {
    LEGACY_TYPE_PREFIX + "job.start": Rule(from_ids, jobs.job_start, any_data=True),
    LEGACY_TYPE_PREFIX + "parser.start": _notice_rule("parser.start"),
    LEGACY_TYPE_PREFIX + "parser.complete": _notice_rule("parser.complete"),
    TYPE_PREFIX + "response.success": _notice_rule("parser.complete", succeeded=True),
    TYPE_PREFIX + "response.error": _notice_rule("parser.failed", succeeded=False),
    TYPE_PREFIX + "response.timeout": _notice_rule("parser.failed", succeeded=False),
}


# Parses events that invoke a function.
#
# The data wraps a `payload` with the function's name, IDs and metadata. Without a `payload`, the handler gets
# the whole data, as in the runtime wrappers.

MAX_METADATA_BYTES: Final = 2048
"""Metadata is sent in an HTTP header, whose length servers limit."""


def identify(meta: EventMeta, fields: Fields) -> FunctionId:
    """Read the function from `functionName` and `namespace`, or from the envelope for a bare payload."""
    wrapped = fields.has("payload", "function_name")
    return field_readers.from_name(meta, fields if wrapped else Fields({}, fields.problems), "function_name")


def _invocation(*, waits: bool) -> Callable[[ParseContext], Invocation]:
    def build(reading: ParseContext) -> Invocation:
        wrapped = isinstance(reading.data, dict) and "payload" in reading.data
        payload = reading.data["payload"] if wrapped else reading.data
        fields = reading.fields if wrapped else Fields({}, reading.fields.problems)
        metadata, deadline = _metadata(fields)
        is_bytes = fields.flag("is_base64_encoded")
        if is_bytes and not _is_base64(payload):
            fields.add_problem(
                "payload", f"{format_value(payload)} is not valid base64, but isBase64Encoded is set"
            )
        return Invocation(
            meta=reading.meta,
            function=reading.required_function,
            waits=waits,
            payload=None if payload is None else to_json_text(payload),
            is_bytes=is_bytes,
            invocation_id=fields.text("invocation_id", syntax=PRINTABLE) or _derive_invocation_id(reading),
            correlation_id=fields.text("correlation_id", syntax=PRINTABLE) or reading.meta.correlation_id,
            metadata=metadata,
            deadline=deadline,
        )

    return build


def _is_base64(payload: Any) -> bool:
    try:
        base64.b64decode(payload, validate=True)
    except (ValueError, TypeError):
        return False
    return True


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
    deadline = _parse_time_field(fields, "metadata.deadlineAt", metadata.get("deadlineAt"))
    return ({**metadata, "deadlineAt": deadline.isoformat()} if deadline else metadata), deadline


def _parse_time_field(fields: Fields, name: str, value: Any) -> datetime.datetime | None:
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


# Parses any event: its attributes, and then its data by the rule for its type.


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
    version = types.version_of(meta.type, attributes.get("dataschema"), fields)
    event = rule.build(ParseContext(meta, rule.identify(meta, fields), fields, version, data))
    if problems:
        raise validation_error(problems)
    return event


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
    payload = None if data is None else to_unescaped_json_text(data)
    return CustomEvent(meta=meta, attributes=json_attributes, payload=payload)


def is_custom_type(event_type: Any) -> bool:
    """Return whether a type is outside the platform's types and prefixes."""
    return isinstance(event_type, str) and not (
        event_type.startswith((LEGACY_TYPE_PREFIX, TYPE_PREFIX)) or event_type in TYPES
    )


def metric_label(event_type: str) -> str:
    """Return the type as a metric label, or `unknown` if the platform does not define it."""
    return event_type if event_type in TYPES else "unknown"


def _meta(attributes: Mapping[str, Any], problems: list[str], **meta_fields: Any) -> EventMeta:
    fields = Fields(attributes, problems)
    return EventMeta(
        id=fields.required("id", syntax=field_readers.ATTRIBUTE),
        source=fields.required("source", syntax=field_readers.ATTRIBUTE),
        type=fields.required("type", syntax=field_readers.ATTRIBUTE),
        subject=fields.text("subject", syntax=field_readers.ATTRIBUTE),
        time=_parse_time_field(fields, "time", attributes.get("time")),
        dry_run=_parse_dry_run(fields),
        plan_id=fields.text("planid", syntax=field_readers.PLAN_ID),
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
    LEGACY_TYPE_PREFIX + "build.start": Rule(from_ids, versioned_build_start),
    LEGACY_TYPE_PREFIX + "build.complete": Rule(from_ids, successful_build),
    LEGACY_TYPE_PREFIX + "build.failed": Rule(from_ids, build_failed),
    LEGACY_TYPE_PREFIX + "service.delete": Rule(from_ids, function_commands.service_delete),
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
    - (NOTICE_TYPES - {LEGACY_TYPE_PREFIX + "job.start"})
)
"""Types that may change a function or its resources. The others invoke functions or report on them."""

UNACCEPTED_TYPES: Final = frozenset(TYPES) - frozenset(ACCEPTED_TYPES)
"""Platform types that are not accepted as input. They get a specific error message."""
