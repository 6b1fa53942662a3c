"""Encodes the platform's outgoing events as CloudEvents and CDEvents, and builds their data."""

import datetime
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from automation import schemas
from automation.events.encoding import to_structured_body
from automation.events.http_binding import STRUCTURED
from automation.events.json_text import encode
from automation.events.model import FunctionId
from automation.events.outbox_events import PREFIX, Kind, OutboxEvent, derive_event_id
from automation.events.types import TYPE_PREFIX
from automation.functions.state import Build, BuildStatus, Deployment, FunctionState
from kn_common.system import REAL, System
from monitor.failures import Reason

# The data of lifecycle events.
#
# `namespace` is the tenant and `name` is the function, as in commands.

TIMEOUT_REASONS: Final = frozenset({"deadline", "lost"})
"""Failure reasons that count as timeouts: the Job's deadline, or a missing result."""

_CODES: Final = {
    "failed": ("BUILD_FAILED", True),
    "timeout": ("BUILD_TIMEOUT", True),
    "cancelled": ("BUILD_CANCELLED", False),
}
"""The error code of each outcome, and whether a retry may help."""


def identity_fields(state: FunctionState) -> dict[str, Any]:
    """Return the fields that all events have."""
    return {"name": state.function.parser_id, "namespace": state.function.third_party_id}


def function_data(state: FunctionState) -> dict[str, Any]:
    """Return the data of `lifecycle.function.*`."""
    deployment = state.deployment
    number = deployment.number if deployment else 0
    return {
        **identity_fields(state),
        **({"runtime": {"handler": deployment.handler}} if deployment else {}),
        "phase": state.visible_phase.value.capitalize(),
        "conditions": [],
        "generation": number,
        "observedGeneration": number,
    }


def service_data(state: FunctionState, deployment: Deployment, url: str) -> dict[str, Any]:
    """Return the data of `lifecycle.service.*`, without the Knative Service's status."""
    return {
        **identity_fields(state),
        "serviceName": state.function.name,
        "url": url,
        "imageUri": deployment.image,
        "revision": deployment.number,
    }


def as_superseded(build: Build) -> Build:
    """Return a build marked as superseded. Also used for the build of a deleted function."""
    return replace(build, status=BuildStatus.SUPERSEDED, reason="superseded", message="")


def build_outcome(build: Build) -> str:
    """Return the event type suffix for a build's status, or an empty string if there is none."""
    if build.status is BuildStatus.FAILED:
        return "timeout" if build.reason in TIMEOUT_REASONS else "failed"
    return {
        BuildStatus.RUNNING: "started",
        BuildStatus.SUCCEEDED: "completed",
        BuildStatus.CANCELLED: "cancelled",
        BuildStatus.SUPERSEDED: "cancelled",
    }.get(build.status, "")


def build_data(state: FunctionState, build: Build, outcome: str, now: datetime.datetime) -> dict[str, Any]:
    """Return the data of `lifecycle.build.*`. `state` is the state after the change."""
    has_ended, started_at = outcome != "started", build.started_at or build.requested_at
    data = {
        **identity_fields(state),
        "jobName": build.job_name,
        "buildId": build.build_id,
        "imageUri": build.image,
        "digest": _digest(state, build) if outcome == "completed" else "",
        "imageBytes": build.image_bytes,
        "contentHash": build.content_hash,
        "startedAt": timestamp(started_at),
        "completedAt": timestamp(now) if has_ended else "",
        "duration": duration(now - started_at) if has_ended else "",
        "phase": outcome.capitalize(),
        "podEvents": list(build.pod_events),
    }
    return {**{key: value for key, value in data.items() if value}, **_error(build, outcome)}


def _digest(state: FunctionState, build: Build) -> str:
    deployment = state.deployment
    is_deployed = deployment is not None and deployment.build_id == build.build_id
    return deployment.image.partition("@")[2] if deployment is not None and is_deployed else ""


def _error(build: Build, outcome: str) -> Mapping[str, Any]:
    if outcome not in _CODES:
        return {}
    code, retryable = _CODES[outcome]
    message = build.message or f"the build was {outcome}"
    return {
        "error": {
            "type": build.reason or outcome,
            "message": message,
            "code": code,
            # Another build of this Dockerfile would fail, too.
            "retryable": retryable and build.reason != Reason.DOCKERFILE,
        }
    }


def timestamp(value: datetime.datetime) -> str:
    """Format a time as RFC 3339 in UTC, with millisecond precision."""
    return value.astimezone(datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def duration(time: datetime.timedelta) -> str:
    """Format a duration in whole seconds as Go does, such as `5m0s` or `1h0m3s`."""
    seconds = max(0, round(time.total_seconds()))
    hours, minutes = divmod(seconds // 60, 60)
    if hours:
        return f"{hours}h{minutes}m{seconds % 60}s"
    return f"{minutes}m{seconds % 60}s" if minutes else f"{seconds}s"


# The platform's events as CDEvents 0.4.1, for Flux Receivers of type `cdevents`.
#
# Fields follow the schemas of the specification's tag v0.4.1 (cdevents/spec, schemas/*.json).

CDEVENTS_VERSION: Final = "0.4.1"

BUILD_STARTED: Final = "dev.cdevents.build.started.0.2.0"
BUILD_FINISHED: Final = "dev.cdevents.build.finished.0.2.0"
ARTIFACT_PUBLISHED: Final = "dev.cdevents.artifact.published.0.2.0"
SERVICE_DEPLOYED: Final = "dev.cdevents.service.deployed.0.2.0"
SERVICE_REMOVED: Final = "dev.cdevents.service.removed.0.2.0"
INCIDENT_DETECTED: Final = "dev.cdevents.incident.detected.0.2.0"
INCIDENT_RESOLVED: Final = "dev.cdevents.incident.resolved.0.2.0"

CDEVENT_TYPES: Final[Mapping[str, tuple[str, ...]]] = {
    "lifecycle.build.started": (BUILD_STARTED,),
    "lifecycle.build.completed": (BUILD_FINISHED, ARTIFACT_PUBLISHED),
    "lifecycle.build.failed": (BUILD_FINISHED,),
    "lifecycle.build.timeout": (BUILD_FINISHED,),
    "lifecycle.build.cancelled": (BUILD_FINISHED,),
    "lifecycle.service.created": (SERVICE_DEPLOYED,),
    "lifecycle.service.updated": (SERVICE_DEPLOYED,),
    "lifecycle.service.deleted": (SERVICE_REMOVED,),
    "notification.alert.warning": (INCIDENT_DETECTED,),
    "notification.alert.info": (INCIDENT_RESOLVED,),
}
"""The CDEvents types of each event.

An update also maps to `deployed`, which is the type that Receivers wait for.
"""


def as_cdevents(outbox_event: OutboxEvent, function: FunctionId, environment: str) -> tuple[OutboxEvent, ...]:
    """Return the CDEvents of an outbox event. Empty if the specification has no matching type."""
    return tuple(
        _to_cdevent(outbox_event, type, function, environment)
        for type in CDEVENT_TYPES.get(outbox_event.type.removeprefix(PREFIX), ())
    )


def cdevents_source(function: FunctionId) -> str:
    """Return the source of a function's events: a URI reference."""
    return f"/io.knative.lambda/builder/{function}"


def cdevents_subject(outbox_event: OutboxEvent) -> str:
    """Return a CDEvent's subject ID, which is its CloudEvent's subject (cloudevents-binding.md)."""
    subject = outbox_event.data["subject"]
    assert isinstance(subject, Mapping)
    return str(subject["id"])


def _to_cdevent(outbox_event: OutboxEvent, type: str, function: FunctionId, environment: str) -> OutboxEvent:
    id = derive_event_id(str(function), outbox_event.type, outbox_event.id, type)
    event = {
        "context": {
            "version": CDEVENTS_VERSION,
            "id": id,
            "source": cdevents_source(function),
            "type": type,
            "timestamp": timestamp(outbox_event.at),
        },
        "subject": _subject(outbox_event.data, type, function, environment),
        "customData": dict(outbox_event.data),
        "customDataContentType": "application/json",
    }
    return replace(outbox_event, id=id, type=type, data=event, kind=Kind.CDEVENTS)


def _subject(data: Mapping[str, object], type: str, function: FunctionId, environment: str) -> dict[str, Any]:
    kind = type.split(".")[2]
    artifact = _artifact(data)
    environment_field = {"environment": {"id": environment}}
    ids = {"build": data.get("buildId"), "artifact": artifact, "service": data.get("serviceName")}
    contents: dict[str, dict[str, Any]] = {
        "build": {"artifactId": artifact} if type == BUILD_FINISHED and "digest" in data else {},
        "artifact": {},
        "service": environment_field | ({"artifactId": artifact} if type == SERVICE_DEPLOYED else {}),
        "incident": environment_field
        | {
            # Optional in the schema, but Flux rejects incidents without it (cdevents/sdk-go validates a "").
            "artifactId": f"pkg:generic/{function}",
            "description": str(data.get("summary", "")),
        },
    }
    return {
        "id": str(ids.get(kind) or function),
        "source": cdevents_source(function),
        "type": kind,
        "content": contents[kind],
    }


def _artifact(data: Mapping[str, object]) -> str:
    """Return an image as a package URL: `pkg:oci/name@digest?repository_url=…&tag=…`."""
    repository, _, digest = str(data.get("imageUri", "")).partition("@")
    digest = digest or str(data.get("digest", ""))
    path, colon, tag = repository.rpartition(":")
    repository, tag = (path, tag) if colon and "/" not in tag else (repository, "")
    name = repository.rpartition("/")[2]
    version = f"@{digest.replace(':', '%3A')}" if digest else ""
    return f"pkg:oci/{name}{version}?repository_url={repository}" + (f"&tag={tag}" if tag else "")


# Outbox events as HTTP requests: structured CloudEvents for the broker, plain JSON for callbacks.


@dataclass(frozen=True, kw_only=True)
class Message:
    """The body of a POST and its content type."""

    body: bytes
    content_type: str
    headers: Mapping[str, str] = field(default_factory=dict)
    """Further headers, such as the attributes of an event in binary mode."""
    has_sender: bool = False
    """Whether a sender can retry the event. Otherwise it results from an event that was already accepted."""


def structured(event: Mapping[str, Any], *, has_sender: bool = False) -> Message:
    """Return the request that sends an event. Attributes that are None are omitted."""
    return Message(body=to_structured_body(event), content_type=STRUCTURED, has_sender=has_sender)


def source(function: FunctionId) -> str:
    """Return the `source` of the platform's events about a function."""
    return f"io.knative.lambda/builder/{function}"


def message(outbox_event: OutboxEvent, function: FunctionId) -> Message:
    """Return the request that sends an event. It is identical for each retry."""
    if outbox_event.kind is Kind.CALLBACKS:
        return callback(outbox_event.data)
    return structured(cloud_event(outbox_event, function))


def probe_event(system: System = REAL) -> Message:
    """Return an event without subscribers, to test whether the Broker accepts events."""
    attributes = {
        "id": str(system.uuid()),
        "type": f"{TYPE_PREFIX}trial",
        "source": "io.knative.lambda/builder",
    }
    return structured(attributes, has_sender=True)


def callback(data: Mapping[str, object]) -> Message:
    """Return the request of a callback to the scheduler."""
    return Message(body=encode(data), content_type="application/json")


def cloud_event(outbox_event: OutboxEvent, function: FunctionId) -> dict[str, Any]:
    """Return an outbox event as a structured CloudEvent."""
    is_cdevent = outbox_event.kind is Kind.CDEVENTS
    attributes = {
        "specversion": "1.0",
        "id": outbox_event.id,
        "type": outbox_event.type,
        "source": cdevents_source(function) if is_cdevent else source(function),
        "subject": cdevents_subject(outbox_event) if is_cdevent else str(function),
        "time": timestamp(outbox_event.at),
        "datacontenttype": "application/json",
        "dataschema": "" if is_cdevent else schemas.uri(outbox_event.type),
        "correlationid": outbox_event.correlation_id,
        "causationid": outbox_event.causation_id,
        "traceparent": outbox_event.traceparent,
        "tracestate": outbox_event.tracestate,
    }
    return {**{name: value for name, value in attributes.items() if value}, "data": dict(outbox_event.data)}
