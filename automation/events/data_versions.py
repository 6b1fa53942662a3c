"""Determines the data version of an event, and converts a build.start between versions.

The version is the last path segment of `dataschema`.
"""

from collections.abc import Mapping
from typing import Any, Final

from automation.events.field_readers import Fields, format_value, spellings
from automation.events.types import FIRST_VERSION, NOTIFI_TYPE_PREFIX, TYPES, UNVERSIONED, EventType

BUILD_START: Final = NOTIFI_TYPE_PREFIX + "build.start"
SECOND_VERSION: Final = "v2.0"

_SCHEMA_PATH: Final = "/schemas/"


def version_of(event_type: str, dataschema: Any, fields: Fields) -> str:
    """Return the version in the event's `dataschema`. An unknown version is recorded in `fields`.

    The `dataschema` of a build.start must name a version. Other types may use the sender's own schema, which
    is checked only if it ends in `/schemas/{type}/{version}` with a platform type. A start event keeps the
    `dataschema` of the event that it delivers, so it is not checked.
    """
    kind = TYPES[event_type]
    if dataschema is None or event_type == NOTIFI_TYPE_PREFIX + "parser.start":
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
