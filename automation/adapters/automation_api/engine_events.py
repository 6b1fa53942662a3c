"""Collects the steps, changes and errors of an operation from the CLI's engine events."""

import re
from typing import Any, Final

from engine.provider import DiffKind, PropertyDiff
from engine.reporting.events import EventSink
from engine.results import StepRecord
from engine.state.urns import is_default_provider
from engine.values import signatures as specials
from engine.values.model import Secret
from engine.values.signatures import SECRET, SIGNATURE

_COLOR: Final = re.compile(r"<\{%[^%]*%\}>")
_GENERIC_FAILURE_MESSAGES: Final = frozenset(
    {"update failed", "preview failed", "destroy failed", "refresh failed"}
)
"""Messages that the CLI adds to every failed operation."""


class EventCollector:
    """An event sink that counts and forwards events."""

    def __init__(self, on_event: EventSink | None) -> None:
        self.changes: dict[str, int] = {}
        """Number of steps by kind."""
        self._on_event = on_event
        self.steps: tuple[StepRecord, ...] = ()
        """Steps in order of completion."""
        self.diagnostics: tuple[str, ...] = ()
        """Error messages without color codes."""

    def record(self, event: dict[str, Any]) -> None:
        """Record and forward an event."""
        if "resOutputsEvent" in event:
            metadata = event["resOutputsEvent"]["metadata"]
            if not is_default_provider(metadata["urn"]):
                self.steps += (_step(metadata),)
        elif "diagnosticEvent" in event:
            text = _COLOR.sub("", event["diagnosticEvent"]["message"]).strip()
            if event["diagnosticEvent"]["severity"] == "error" and text not in _GENERIC_FAILURE_MESSAGES:
                self.diagnostics += (text,)
        elif "summaryEvent" in event:
            self.changes = dict(event["summaryEvent"].get("resourceChanges") or {})
        if self._on_event is not None:
            self._on_event(event)


def _step(metadata: dict[str, Any]) -> StepRecord:
    old, new = metadata.get("old") or {}, metadata.get("new") or {}
    return StepRecord(
        op=metadata["op"],
        urn=metadata["urn"],
        type=metadata["type"],
        id=(new or old).get("id", ""),
        keys=tuple(metadata.get("keys") or ()),
        diffs=tuple(metadata.get("diffs") or ()),
        detailed={
            path: PropertyDiff(DiffKind(diff["diffKind"]), input_diff=diff["inputDiff"])
            for path, diff in (metadata.get("detailedDiff") or {}).items()
        },
        old_inputs=_decode_value(old.get("inputs") or {}),
        new_inputs=_decode_value(new.get("inputs") or {}),
    )


def _decode_value(value: Any) -> Any:
    """Return an event's value in the engine's form; a secret's content is replaced by a placeholder."""
    if isinstance(value, list):
        return [_decode_value(item) for item in value]
    if not isinstance(value, dict):
        return value
    kind = value.get(SIGNATURE)
    if kind == SECRET:
        return Secret("[secret]")
    members = {key: _decode_value(item) for key, item in value.items() if key != SIGNATURE}
    return members if kind is None else specials.decode(kind, members)
