"""Drift of a function: objects that were deleted or changed, with the properties that differ. Pure.

A function's record stores it, so lists and values have a size limit. Data and environment variables are
masked, because values that were added by hand may be secrets.
"""

import datetime
import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from automation.functions.plans import Step

MASKED: Final = "[masked]"
CHANGED: Final = "changed"
GONE: Final = "gone"

_OPS: Final[Mapping[str, str]] = {"update": CHANGED, "replace": CHANGED, "delete": GONE}
_MOST: Final = 20
"""Properties stored for one object."""
_CHARACTERS: Final = 200
"""Characters stored of a value's JSON text."""
_CONFIDENTIAL: Final = re.compile(r"(^|[.\]])(data|stringData|binaryData|env)($|[.\[])")
_BUILDS: Final = "Job"
"""The kind of builds' objects. They expire, and reconciliation handles them."""


@dataclass(frozen=True, kw_only=True)
class Property:
    """A property that differs. Values are JSON texts, shortened if long; empty: no value."""

    path: str
    """Path such as `spec.filter.attributes.type`."""
    recorded: str = ""
    found: str = ""

    def as_json(self) -> dict[str, Any]:
        """Return the fields for events and users."""
        return {"path": self.path, "recorded": _value(self.recorded), "found": _value(self.found)}


@dataclass(frozen=True, kw_only=True)
class Drifted:
    """An object that differs from its applied state."""

    kind: str
    """Kubernetes kind, such as `Trigger`."""
    name: str
    """`namespace/name`."""
    change: str
    """CHANGED or GONE."""
    properties: tuple[Property, ...] = ()
    """First properties that differ."""

    def as_json(self) -> dict[str, Any]:
        """Return the fields for events and users."""
        shown = [one.as_json() for one in self.properties]
        return {"kind": self.kind, "name": self.name, "change": self.change, "properties": shown}


@dataclass(frozen=True, kw_only=True)
class Drift:
    """Objects of a function that have drifted and are not restored yet."""

    found_at: datetime.datetime
    """Time when drift was first found."""
    resources: tuple[Drifted, ...]

    def as_json(self) -> dict[str, Any]:
        """Return the fields for events and users; times are RFC 3339 in UTC."""
        found_at = self.found_at.astimezone(datetime.UTC).isoformat()
        return {"foundAt": found_at, "resources": [one.as_json() for one in self.resources]}

    @property
    def names(self) -> str:
        """Kind, name and change of each object, as text for people."""
        return ", ".join(f"{one.kind} {one.name} {one.change}" for one in self.resources)


def drifted(steps: Iterable[Step]) -> tuple[Drifted, ...]:
    """Return the drifted objects from the steps of a refresh, sorted by kind and name."""
    found = [_of_step(step) for step in steps if step.op in _OPS and step.kind != _BUILDS]
    return tuple(sorted(found, key=lambda one: (one.kind, one.name)))


def _of_step(step: Step) -> Drifted:
    change = _OPS[step.op]
    # In a refresh, `before` is the recorded value and `after` the one in the cluster.
    properties = [
        Property(path=one.path, recorded=_text(one.path, one.before), found=_text(one.path, one.after))
        for one in step.differences[:_MOST]
    ]
    return Drifted(
        kind=step.kind, name=step.id, change=change, properties=() if change == GONE else tuple(properties)
    )


def _text(path: str, value: Any) -> str:
    if value is None:
        return ""
    shown = MASKED if _CONFIDENTIAL.search(path) else _masked(value)
    return json.dumps(shown, sort_keys=True)[:_CHARACTERS]


def _masked(value: Any) -> Any:
    """Return the value with confidential parts masked at every depth."""
    if isinstance(value, Mapping):
        return {key: MASKED if _CONFIDENTIAL.search(key) else _masked(item) for key, item in value.items()}
    return [_masked(item) for item in value] if isinstance(value, list) else value


def _value(text: str) -> Any:
    """Return the value of a JSON text; a shortened text is returned as it is, with an ellipsis."""
    try:
        return json.loads(text) if text else None
    except ValueError:
        return f"{text}…"
