"""All event types of the platform, with their names, directions and data versions.

This module has no side effects and uses only the standard library. The data schemas are in
`automation.schemas`, with one file per type and version. The rules for accepted types are in
`automation.events.parser`.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from types import MappingProxyType
from typing import Final

NOTIFI_TYPE_PREFIX: Final = "network.notifi.lambda."
TYPE_PREFIX: Final = "io.knative.lambda."

PING: Final = "dev.knative.sources.ping"
"""Type of PingSource events. Functions' schedules are PingSources that send to the platform."""

FIRST_VERSION: Final = "v1.0"
UNVERSIONED: Final = "v0"
"""Data version of a build.start that names no version. Only the IDs are required."""


class Direction(Enum):
    """Direction of an event type, seen from the platform."""

    IN = "in"
    """Others send it, and the platform acts on it."""
    OUT = "out"
    """The platform sends it, and others may subscribe to it."""
    BOTH = "both"
    """A platform component (a build monitor or a function) sends it, or another sender does instead."""


@dataclass(frozen=True)
class EventType:
    """One type of event."""

    name: str
    direction: Direction
    versions: tuple[str, ...] = (FIRST_VERSION,)
    """Data versions, oldest first. The platform sends the last one."""

    @property
    def latest(self) -> str:
        """The version that the platform sends."""
        return self.versions[-1]


def _event_types(direction: Direction, prefix: str, *names: str) -> list[EventType]:
    return [EventType(prefix + name, direction) for name in names]


_ALL: Final = (
    EventType(NOTIFI_TYPE_PREFIX + "build.start", Direction.IN, (UNVERSIONED, FIRST_VERSION, "v2.0")),
    *_event_types(Direction.BOTH, NOTIFI_TYPE_PREFIX, "build.complete", "build.failed"),
    *_event_types(
        Direction.IN, NOTIFI_TYPE_PREFIX, "job.start", "parser.start", "parser.complete", "service.delete"
    ),
    *_event_types(Direction.IN, TYPE_PREFIX + "command.function.", "deploy", "promote", "rollback"),
    *_event_types(Direction.IN, TYPE_PREFIX + "command.service.", "create", "update", "delete"),
    *_event_types(Direction.IN, TYPE_PREFIX + "command.build.", "start", "retry", "cancel"),
    *_event_types(Direction.IN, TYPE_PREFIX + "invoke.", "sync", "async", "scheduled", "retry"),
    EventType(PING, Direction.IN),
    *_event_types(Direction.BOTH, TYPE_PREFIX + "response.", "success", "error", "timeout"),
    *_event_types(Direction.BOTH, TYPE_PREFIX + "lifecycle.build.", "completed", "failed", "timeout"),
    *_event_types(Direction.OUT, TYPE_PREFIX + "lifecycle.build.", "started", "progressing", "cancelled"),
    *_event_types(
        Direction.OUT,
        TYPE_PREFIX + "lifecycle.function.",
        "created",
        "updated",
        "deleted",
        "ready",
        "degraded",
    ),
    *_event_types(Direction.OUT, TYPE_PREFIX + "lifecycle.function.", "drifted", "restored"),
    *_event_types(
        Direction.OUT, TYPE_PREFIX + "lifecycle.service.", "created", "updated", "deleted", "ready", "scaled"
    ),
    *_event_types(Direction.OUT, TYPE_PREFIX + "notification.alert.", "critical", "warning", "info"),
    *_event_types(Direction.OUT, TYPE_PREFIX + "notification.audit.", "access", "change"),
)

TYPES: Final[Mapping[str, EventType]] = MappingProxyType({each.name: each for each in _ALL})
"""All types by name."""

RESERVED: Final[Mapping[str, str]] = MappingProxyType(
    {
        TYPE_PREFIX + "lifecycle.build.progressing": "the build log",
        TYPE_PREFIX + "lifecycle.service.scaled": "Knative's metrics",
        TYPE_PREFIX + "notification.audit.access": "the control plane's log",
    }
)
"""Types that have a schema but are neither accepted nor sent, each with the source to use instead."""
