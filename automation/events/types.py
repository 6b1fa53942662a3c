"""Types of events, and the versions of their data."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from types import MappingProxyType
from typing import Any, Final

from automation.events.field_readers import Fields, format_value, spellings

# All event types of the platform, with their names, directions and data versions.
#
# This module has no side effects and uses only the standard library. The data schemas are in
# `automation.schemas`, with one file per type and version. The rules for accepted types are in
# `automation.events.parser`.

LEGACY_TYPE_PREFIX: Final = "network.notifi.lambda."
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
    EventType(LEGACY_TYPE_PREFIX + "build.start", Direction.IN, (UNVERSIONED, FIRST_VERSION, "v2.0")),
    *_event_types(Direction.BOTH, LEGACY_TYPE_PREFIX, "build.complete", "build.failed"),
    *_event_types(
        Direction.IN, LEGACY_TYPE_PREFIX, "job.start", "parser.start", "parser.complete", "service.delete"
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


# Determines the data version of an event, and converts a build.start between versions.
#
# The version is the last path segment of `dataschema`.

BUILD_START: Final = LEGACY_TYPE_PREFIX + "build.start"
SECOND_VERSION: Final = "v2.0"

_SCHEMA_PATH: Final = "/schemas/"


def version_of(event_type: str, dataschema: Any, fields: Fields) -> str:
    """Return the version in the event's `dataschema`. An unknown version is recorded in `fields`.

    The `dataschema` of a build.start must name a version. Other types may use the sender's own schema, which
    is checked only if it ends in `/schemas/{type}/{version}` with a platform type. A start event keeps the
    `dataschema` of the event that it delivers, so it is not checked.
    """
    kind = TYPES[event_type]
    if dataschema is None or event_type == LEGACY_TYPE_PREFIX + "parser.start":
        return kind.versions[0]
    prefix, _, version = str(dataschema).rstrip("/").rpartition("/")
    described = prefix.rpartition(_SCHEMA_PATH)[2] if _SCHEMA_PATH in prefix else ""
    if described in TYPES and described != event_type:
        fields.add_problem(
            "dataschema",
            f"{format_value(str(dataschema))} describes a different event type; allowed: "
            f"{_describe_allowed_schemas(kind)}",
        )
    elif version not in kind.versions and (described == event_type or event_type == BUILD_START):
        fields.add_problem(
            "dataschema",
            f"{format_value(str(dataschema))} does not name a known version; allowed: "
            f"{_describe_allowed_schemas(kind)}",
        )
    return version if version in kind.versions else kind.versions[0]


def _describe_allowed_schemas(kind: EventType) -> str:
    return f"no dataschema, or a URI whose last path segment is {' or '.join(kind.versions)}"


def convert(data: Mapping[str, Any], source: str, target: str) -> dict[str, Any]:
    """Convert a build.start's data to another version. Raises KeyError for an unknown version.

    Converting to v2.0 renames `thirdPartyId` to `organizationId` and sets `priority` to normal. Converting
    from v2.0 restores the old name and drops the priority. v0 accepts both names. Other fields are unchanged.
    """
    if not {source, target} <= set(TYPES[BUILD_START].versions):
        raise KeyError((source, target))
    if source == target or (source, target) == (FIRST_VERSION, UNVERSIONED):
        return dict(data)
    if target == SECOND_VERSION:
        return {**_rename_field(data, "third_party_id", "organization_id"), "priority": "normal"}
    renamed = _rename_field(data, "organization_id", "third_party_id")
    return {name: value for name, value in renamed.items() if name != "priority" or source == UNVERSIONED}


def _rename_field(data: Mapping[str, Any], name: str, new_name: str) -> dict[str, Any]:
    """Return the data with a field renamed, in the spelling (snake_case or camelCase) that it had."""
    names = dict(zip(spellings(name), spellings(new_name), strict=True))
    return {names.get(key, key): value for key, value in data.items()}
