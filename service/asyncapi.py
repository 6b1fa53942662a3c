"""Generates docs/asyncapi.yaml, the AsyncAPI 3 document of the platform's events.

The source is the table of event types. `python -m service.asyncapi` prints the document, and a test compares
the file with that output.
"""

import sys
from collections.abc import Callable
from typing import Any

from automation import schemas
from automation.events.types import RESERVED, TYPES, Direction, EventType
from service import VERSION

Reference = Callable[[str, str], str]
"""Returns the URL of a schema, given the event type and version."""


def document(reference: Reference = schemas.path) -> dict[str, Any]:
    """Build the document. `reference` returns the URL of each schema."""
    messages = {
        _key(kind, version): _message(kind, version, reference)
        for kind in TYPES.values()
        for version in kind.versions
    }
    received = [
        _key(kind, schema_version) for kind in _types_of(Direction.IN) for schema_version in kind.versions
    ]
    sent = [_key(kind, kind.latest) for kind in _types_of(Direction.OUT)]
    return {
        "asyncapi": "3.0.0",
        "info": {
            "title": "Knative Lambda",
            "version": VERSION,
            "description": "CloudEvents 1.0 over HTTP: events that the platform receives and sends.",
        },
        "defaultContentType": "application/json",
        "servers": {
            "service": {
                "host": "knative-lambda-builder.{namespace}.svc.cluster.local",
                "protocol": "http",
                "description": "The control plane. It processes an event and responds with the result.",
                "variables": {"namespace": {"default": "knative-lambda-dev"}},
            },
            "broker": {
                "host": "knative-lambda-broker-{environment}-broker-ingress.{namespace}.svc.cluster.local",
                "protocol": "http",
                "description": "The Broker. It stores events and delivers them to subscribers.",
                "variables": {
                    "environment": {"default": "dev"},
                    "namespace": {"default": "knative-lambda-dev"},
                },
            },
        },
        "channels": {
            "events": {
                "address": "/",
                "messages": {name: {"$ref": f"#/components/messages/{name}"} for name in messages},
            }
        },
        "operations": {
            "take": _operation("receive", "Events that the platform accepts.", received),
            "tell": _operation("send", "Events that the platform publishes.", sent),
        },
        "components": {"messages": messages, "messageTraits": {"cloudEvent": _cloud_event()}},
    }


def _types_of(direction: Direction) -> list[EventType]:
    return [kind for kind in TYPES.values() if kind.direction in (direction, Direction.BOTH)]


def _key(kind: EventType, version: str) -> str:
    """Return the name of a message: the type, and the version if there are several."""
    return kind.name if len(kind.versions) == 1 else f"{kind.name}-{version}"


def _message(kind: EventType, version: str, reference: Reference) -> dict[str, Any]:
    alternative = RESERVED.get(kind.name)
    summary = f"Reserved. The platform neither accepts nor sends this type. See {alternative} instead."
    return {
        "name": kind.name,
        "title": schemas.document(kind.name, version)["title"],
        **({"summary": summary} if alternative else {}),
        "traits": [{"$ref": "#/components/messageTraits/cloudEvent"}],
        "payload": {
            "schemaFormat": "application/schema+json;version=draft-2020-12",
            "schema": {"$ref": reference(kind.name, version)},
        },
    }


def _operation(action: str, summary: str, messages: list[str]) -> dict[str, Any]:
    return {
        "action": action,
        "summary": summary,
        "channel": {"$ref": "#/channels/events"},
        "messages": [{"$ref": f"#/channels/events/messages/{name}"} for name in messages],
    }


def _cloud_event() -> dict[str, Any]:
    """Return the trait that all messages share: the CloudEvent attributes as binary-mode headers."""
    text = {"type": "string", "minLength": 1, "maxLength": 1024}
    return {
        "contentType": "application/json",
        "headers": {
            "type": "object",
            "required": ["ce-specversion", "ce-id", "ce-source", "ce-type"],
            "properties": {
                "ce-specversion": {"const": "1.0"},
                **{f"ce-{name}": text for name in ("id", "source", "type", "subject", "dataschema")},
                "ce-time": {"type": "string", "format": "date-time"},
                **{f"ce-{name}": {"type": "string"} for name in ("correlationid", "causationid")},
                "ce-dryrun": {"enum": ["true", "false"]},
                "ce-allownosubscribers": {"enum": ["true", "false"]},
                "ce-planid": {"type": "string"},
                "traceparent": {"type": "string"},
                "tracestate": {"type": "string"},
            },
        },
    }


def main() -> None:
    """Print the content of docs/asyncapi.yaml."""
    import yaml  # Imported lazily: the control plane itself serves JSON.

    yaml.safe_dump(
        document(lambda name, version: f"../automation/schemas/{name}/{version}.json"),
        sys.stdout,
        sort_keys=False,
        width=120,
    )


if __name__ == "__main__":
    main()
