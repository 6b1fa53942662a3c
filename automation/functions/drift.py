"""Drift of a function: objects that were deleted or changed, with the properties that differ.

The function's record stores the drift, so lists and values have a size limit. Data and environment variables
are masked, because values that were added manually may be secrets.
"""

import datetime
import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from automation.api_types.functions import DriftedPropertyJson, DriftedResourceJson
from automation.functions.plan_model import Step

MASKED: Final = "[masked]"
CHANGED: Final = "changed"
GONE: Final = "gone"

_CHANGE_BY_OPERATION: Final[Mapping[str, str]] = {"update": CHANGED, "replace": CHANGED, "delete": GONE}
_MAX_PROPERTIES: Final = 20
_MAX_VALUE_CHARACTERS: Final = 200
_CONFIDENTIAL: Final = re.compile(r"(^|[.\]])(data|stringData|binaryData|env)($|[.\[])")
_BUILD_KIND: Final = "Job"
"""The kind of build objects. They expire, and reconciliation handles them."""


@dataclass(frozen=True, kw_only=True)
class Property:
    """A property that differs. Values are JSON strings, truncated if long. Empty means no value."""

    path: str
    """Path such as `spec.filter.attributes.type`."""
    recorded: str = ""
    found: str = ""

    def as_json(self) -> DriftedPropertyJson:
        """Return the fields for events and users."""
        return {
            "path": self.path,
            "recorded": _decode_value(self.recorded),
            "found": _decode_value(self.found),
        }


@dataclass(frozen=True, kw_only=True)
class DriftedResource:
    """An object that differs from its applied state."""

    kind: str
    """Kubernetes kind, such as `Trigger`."""
    name: str
    """`namespace/name`."""
    change: str
    """CHANGED or GONE."""
    properties: tuple[Property, ...] = ()
    """The first properties that differ."""

    def as_json(self) -> DriftedResourceJson:
        """Return the fields for events and users."""
        properties = [difference.as_json() for difference in self.properties]
        return {"kind": self.kind, "name": self.name, "change": self.change, "properties": properties}


@dataclass(frozen=True, kw_only=True)
class Drift:
    """Objects of a function that have drifted and are not restored yet."""

    found_at: datetime.datetime
    """When the drift was first detected."""
    resources: tuple[DriftedResource, ...]

    def as_json(self) -> dict[str, Any]:
        """Return the fields for events and users. Times are RFC 3339 in UTC."""
        found_at = self.found_at.astimezone(datetime.UTC).isoformat()
        return {"foundAt": found_at, "resources": [resource.as_json() for resource in self.resources]}

    @property
    def names(self) -> str:
        """Kind, name and change of each object, in human-readable form."""
        return ", ".join(f"{resource.kind} {resource.name} {resource.change}" for resource in self.resources)


def drifted_resources(steps: Iterable[Step]) -> tuple[DriftedResource, ...]:
    """Return the drifted objects from the steps of a refresh, sorted by kind and name."""
    resources = [
        _from_step(step) for step in steps if step.op in _CHANGE_BY_OPERATION and step.kind != _BUILD_KIND
    ]
    return tuple(sorted(resources, key=lambda resource: (resource.kind, resource.name)))


def _from_step(step: Step) -> DriftedResource:
    change = _CHANGE_BY_OPERATION[step.op]
    # In a refresh, `before` is the recorded value and `after` the one in the cluster.
    properties = [
        Property(
            path=difference.path,
            recorded=_encode_value(difference.path, difference.before),
            found=_encode_value(difference.path, difference.after),
        )
        for difference in step.differences[:_MAX_PROPERTIES]
    ]
    return DriftedResource(
        kind=step.kind, name=step.id, change=change, properties=() if change == GONE else tuple(properties)
    )


def _encode_value(path: str, value: Any) -> str:
    if value is None:
        return ""
    visible = MASKED if _CONFIDENTIAL.search(path) else _mask_confidential(value)
    return json.dumps(visible, sort_keys=True)[:_MAX_VALUE_CHARACTERS]


def _mask_confidential(value: Any) -> Any:
    """Return the value with confidential parts masked at every depth."""
    if isinstance(value, Mapping):
        return {
            key: MASKED if _CONFIDENTIAL.search(key) else _mask_confidential(item)
            for key, item in value.items()
        }
    return [_mask_confidential(item) for item in value] if isinstance(value, list) else value


def _decode_value(text: str) -> Any:
    """Parse a JSON string. A truncated string is returned unparsed, with an ellipsis."""
    try:
        return json.loads(text) if text else None
    except ValueError:
        return f"{text}…"
