"""Parses events about builds: requests, cancellations, and results with their scans."""

from dataclasses import replace
from typing import Any, Final

from automation.events import data_versions, function_ids, string_formats
from automation.events.field_readers import Fields, ParseContext, format_value, section
from automation.events.function_commands import MAX_REASON_CHARACTERS
from automation.events.model import (
    MAX_POD_EVENTS,
    POD_EVENT_CHARACTERS,
    BuildCancel,
    BuildComplete,
    BuildFailed,
    BuildStart,
    EventMeta,
    Priority,
)
from automation.events.scan_policy import MAX_FINDINGS, NOT_SCANNED, STATUSES, VULNERABILITIES, Finding, Scan
from automation.events.string_formats import PRINTABLE, one_of
from automation.events.types import UNVERSIONED
from automation.source.languages import RUNTIMES
from components.settings.scan import SEVERITIES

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

REJECTED: Final = "rejected"
"""The image was built, but the API server rejected the function's objects."""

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
    REJECTED,
    VULNERABILITIES,
    NOT_SCANNED,
    "error",
)
"""Reasons that the build monitor and the control plane report. Other senders may use other values."""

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
        source_bucket=fields.text("s3_bucket", syntax=string_formats.BUCKET),
        source_prefix=fields.text("s3_prefix", syntax=string_formats.OBJECT_KEY),
        language=language or next((name for name, runtimes in RUNTIMES.items() if runtime in runtimes), None),
        runtime=runtime,
        build_id=fields.text("build_id", syntax=string_formats.BUILD_ID),
        context_id=fields.text("context_id", syntax=PRINTABLE),
        sequence=fields.integer("event_sequence", minimum=1, maximum=_MAX_SEQUENCE),
        force=fields.flag("force_rebuild", "force"),
        priority=fields.choice("priority", allowed=tuple(Priority)) or Priority.NORMAL,
        reason=fields.free_text("reason", limit=MAX_REASON_CHARACTERS),
    )


def build_retry(context: ParseContext) -> BuildStart:
    """Parse a retry. It may name a build. The other build.start fields come from the last build."""
    event = replace(build_start(context), retry=True)
    if not context.fields.flag("serving"):
        return event
    for name in filter(context.fields.has, ("build_id", "s3_bucket", "s3_prefix", "language", "runtime")):
        context.fields.add_problem(name, "cannot be combined with serving; remove one of them")
    return replace(event, serving=True, force=True)


def versioned_build_start(context: ParseContext) -> BuildStart:
    """Parse a build.start with the fields that its data version requires. v0 requires only the IDs."""
    fields, version = context.fields, context.version
    if version != UNVERSIONED:
        fields.required("build_id", syntax=string_formats.BUILD_ID)
        fields.required("context_id", syntax=PRINTABLE)
    if version == data_versions.SECOND_VERSION:
        fields.required("organization_id", syntax=function_ids.TENANT_ID)
        fields.required("priority", syntax=_PRIORITY)
    return build_start(context)


def successful_build(context: ParseContext) -> BuildComplete:
    """Parse a `build.complete`, whose `status` has to be `success`."""
    context.fields.required("status", syntax=_SUCCESS)
    return build_complete(context)


def build_complete(context: ParseContext) -> BuildComplete:
    """Parse the result of a build that produced an image."""
    fields = context.fields
    image = fields.required("image_uri", "imageURI", syntax=string_formats.IMAGE)
    digest = fields.text("image_digest", "digest", syntax=string_formats.DIGEST)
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
        content_hash=fields.text("content_hash", syntax=string_formats.CONTENT_HASH),
        job_name=fields.text("job_name", syntax=string_formats.OBJECT_NAME),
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
        content_hash=fields.text("content_hash", syntax=string_formats.CONTENT_HASH),
        job_name=fields.text("job_name", syntax=string_formats.OBJECT_NAME),
        build_id=fields.text("build_id", syntax=PRINTABLE),
        duration_seconds=_parse_duration(fields),
        pod_name=fields.text("pod_name", syntax=string_formats.OBJECT_NAME),
        pod_events=fields.lines("pod_events", most=MAX_POD_EVENTS, limit=POD_EVENT_CHARACTERS),
    )


def _failure_cause(meta: EventMeta, fields: Fields) -> tuple[str, str]:
    """Return the reason and the message. `error` may be an object or a string."""
    reason = fields.text("reason", syntax=string_formats.TOKEN)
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
