"""Converts a verdict to a binary-mode CloudEvent request. This module has no side effects."""

import datetime
import json
import uuid
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from kn_common.monitor_variables import Build
from monitor.build_log import clean, tail
from monitor.failures import Diagnosis, Reason
from monitor.pod_status import Verdict

COMPLETE = "network.notifi.lambda.build.complete"
FAILED = "network.notifi.lambda.build.failed"
SCHEMAS = "io.knative.lambda:/schemas/"
"""Path of the data schemas on the control plane."""

_NAMESPACE = uuid.uuid5(uuid.NAMESPACE_DNS, "build.notifi.network")
_UNESCAPED_BYTES = frozenset(range(0x21, 0x7F)) - {0x22, 0x25}


@dataclass(frozen=True)
class Message:
    """An event as an HTTP request."""

    headers: dict[str, str]
    body: bytes


def build_message(
    build: Build,
    verdict: Verdict,
    *,
    pod_uid: str,
    pod_name: str = "",
    log: str = "",
    cache_hits: int | None = None,
    scan: Mapping[str, Any] | None = None,
) -> Message:
    """Create the event for a finished build. Its ID depends only on the pod and the result.

    The platform uses `pod_name` to find the Kubernetes events of a failed build. `scan` is the scan summary,
    or None if there is no scanner.
    """
    kind = COMPLETE if verdict.diagnosis is None else FAILED
    attributes = {
        "specversion": "1.0",
        "id": str(uuid.uuid5(_NAMESPACE, f"{pod_uid}/{kind}")),
        "type": kind,
        "source": f"network.notifi.{build.third_party_id}",
        "subject": build.parser_id,
        "time": _timestamp(verdict.completed_at),
        "correlationid": build.correlation_id,
        "dataschema": f"{SCHEMAS}{kind}/v1.0",
    }
    trace = {"traceparent": build.traceparent, "tracestate": build.tracestate}
    attributes |= trace
    headers = {f"ce-{name}": _quote(value) for name, value in attributes.items() if value}
    headers["content-type"] = "application/json"
    headers |= {
        name: value for name, value in trace.items() if value.isascii() and value.isprintable() and value
    }
    data = _data(build, verdict)
    if verdict.diagnosis:
        data |= _failure(verdict.diagnosis, verdict, log) | ({"pod_name": pod_name} if pod_name else {})
    if cache_hits is not None:
        data["cache_hits"] = cache_hits
    if scan:
        data["scan"] = scan
    text = json.dumps(data, ensure_ascii=False, separators=(",", ":"))  # Escapes would triple a result.
    return Message(headers, text.encode(errors="backslashreplace"))


def _data(build: Build, verdict: Verdict) -> dict[str, Any]:
    duration = verdict.completed_at - verdict.started_at
    data = {
        "third_party_id": build.third_party_id,
        "parser_id": build.parser_id,
        "status": "success" if verdict.diagnosis is None else "failed",
        "image_uri": build.image_uri,
        "image_digest": verdict.image_digest,
        "content_hash": build.content_hash,
        "build_id": build.build_id,
        "job_name": build.job_name,
        "started_at": _timestamp(verdict.started_at),
        "completed_at": _timestamp(verdict.completed_at),
        "duration_ms": max(0, round(duration.total_seconds() * 1000)),
        "correlation_id": build.correlation_id,
    }
    return {name: value for name, value in data.items() if value not in (None, "")}


def _failure(diagnosis: Diagnosis, verdict: Verdict, log: str) -> dict[str, Any]:
    text = clean(diagnosis.message)
    code = "BUILD_TIMEOUT" if diagnosis.reason is Reason.DEADLINE else "BUILD_FAILED"
    # A retry cannot help if the Dockerfile is at fault.
    retryable = diagnosis.reason is not Reason.DOCKERFILE
    return {
        "reason": diagnosis.reason,
        "message": text,
        "exit_code": verdict.exit_code,
        "log_tail": tail(log),
        "error": {"type": diagnosis.reason, "message": text, "code": code, "retryable": retryable},
    }


def _timestamp(value: datetime.datetime) -> str:
    return value.astimezone(datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _quote(value: str) -> str:
    """Percent-encode an attribute for a header, as the HTTP binding requires."""
    raw = value.encode("utf-8", "replace")
    return "".join(chr(byte) if byte in _UNESCAPED_BYTES else f"%{byte:02X}" for byte in raw)
