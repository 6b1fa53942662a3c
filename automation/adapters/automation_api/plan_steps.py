"""Converts an engine's step events to the steps of our plans."""

from collections.abc import Mapping
from typing import Any, Final

from automation.functions.plan_model import Difference, Step
from engine.reporting.differences import Change, changes, reason
from engine.state import urns
from engine.values.paths import ABSENT
from engine.values.signatures import SECRET, SIGNATURE, UNKNOWN_TEXTS

_UNCHANGED: Final = frozenset({"same", "read", "refresh"})
_PULUMI_TYPE_PREFIX: Final = "pulumi:"
"""Type prefix of stacks and providers, which are not cluster objects."""


def is_shown_in_plan(metadata: Mapping[str, Any]) -> bool:
    """Return whether a plan shows the step.

    A replacement is shown once. Components and providers are not shown.
    """
    state = metadata["new"] or metadata["old"]
    is_program_resource = bool(state.get("custom")) and not metadata["type"].startswith(_PULUMI_TYPE_PREFIX)
    return is_program_resource and bool(metadata.get("logical")) and metadata["op"] not in _UNCHANGED


def to_plan_step(metadata: Mapping[str, Any]) -> Step:
    """Return a step with all details that a plan shows."""
    old, new = metadata["old"] or {}, metadata["new"] or {}
    return Step(
        op=metadata["op"],
        type=metadata["type"],
        name=urns.parse(metadata["urn"]).name,
        id=str(old.get("id") or ""),
        reason=reason(metadata),
        differences=tuple(map(_difference, changes(metadata))),
        before=_to_readable_json(old.get("inputs") or {}),
        after=_to_readable_json(new.get("inputs") or {}),
    )


def _difference(change: Change) -> Difference:
    return Difference(
        path=change.path,
        before=_to_readable_json(change.old),
        after=_to_readable_json(change.new),
        replaces=change.replaces,
    )


def _to_readable_json(value: Any) -> Any:
    """Return a value of an engine event as readable JSON, with placeholders for secret and unknown values."""
    if value is ABSENT:
        return None
    if isinstance(value, Mapping):
        if SIGNATURE in value:
            return "[secret]" if value[SIGNATURE] == SECRET else "[special]"
        return {key: _to_readable_json(item) for key, item in value.items() if not str(key).startswith("__")}
    if isinstance(value, list):
        return [_to_readable_json(item) for item in value]
    return "[unknown]" if isinstance(value, str) and value in UNKNOWN_TEXTS else value
