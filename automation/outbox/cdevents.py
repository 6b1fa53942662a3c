"""The platform's events as CDEvents 0.4.1, for Flux Receivers of type `cdevents`.

Fields follow the schemas of the specification's tag v0.4.1 (cdevents/spec, schemas/*.json).
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from automation.events.model import FunctionId
from automation.events.outbox_events import PREFIX, Kind, OutboxEvent, derive_event_id
from automation.outbox.lifecycle_data import timestamp

CDEVENTS_VERSION: Final = "0.4.1"

BUILD_STARTED: Final = "dev.cdevents.build.started.0.2.0"
BUILD_FINISHED: Final = "dev.cdevents.build.finished.0.2.0"
ARTIFACT_PUBLISHED: Final = "dev.cdevents.artifact.published.0.2.0"
SERVICE_DEPLOYED: Final = "dev.cdevents.service.deployed.0.2.0"
SERVICE_PUBLISHED: Final = "dev.cdevents.service.published.0.2.0"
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
    "lifecycle.service.ready": (SERVICE_PUBLISHED,),
    "lifecycle.service.deleted": (SERVICE_REMOVED,),
    "notification.alert.warning": (INCIDENT_DETECTED,),
    "notification.alert.critical": (INCIDENT_DETECTED,),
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
