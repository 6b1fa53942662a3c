"""Builds the event that invokes a subscriber. The control plane and the consumer both use it."""

import base64
import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from automation.calls import subscribers as chains
from automation.dead_letters.model import DeadLetter
from automation.events.encoding import to_structured_body
from automation.events.model import FunctionId, derive_event_id
from components.manifests.function import START_EVENT, start_source

_CORE_ATTRIBUTES: Final = frozenset({"specversion", "id", "source", "type", "subject", "time", "dataschema"})
_RESTORED_ATTRIBUTES: Final = ("id", "source", "type", "subject")
"""Attributes that the start event overwrites. The runtime wrappers restore them."""


@dataclass(frozen=True, kw_only=True)
class TraceContext:
    """The correlation ID and trace context that related events share."""

    correlation_id: str
    traceparent: str | None
    tracestate: str

    def attributes(self) -> dict[str, str | None]:
        """Return the extension attributes."""
        return {
            "correlationid": self.correlation_id,
            "traceparent": self.traceparent,
            "tracestate": self.tracestate or None,
        }


def start_event_id(function: FunctionId, source: str, event_id: str) -> str:
    """Return the ID of the start event that an invocation with this source and ID becomes."""
    return derive_event_id(str(function), source, event_id, START_EVENT)


def start_event_body(
    function: FunctionId, attributes: Mapping[str, str], content: Mapping[str, Any], trace: TraceContext
) -> bytes:
    """Return the structured event for a function, including the original event's attributes."""
    extensions = {name: value for name, value in attributes.items() if name not in _CORE_ATTRIBUTES}
    return to_structured_body(
        {
            **extensions,
            chains.HOPS: chains.next_hop(function, attributes),
            "id": start_event_id(function, attributes["source"], attributes["id"]),
            "type": START_EVENT,
            "source": start_source(function.third_party_id),
            "subject": function.parser_id,
            "time": attributes.get("time"),
            "dataschema": attributes.get("dataschema"),
            **trace.attributes(),
            "invocation": json.dumps({name: attributes.get(name) for name in _RESTORED_ATTRIBUTES}),
            **content,
        }
    )


def event_content(event: DeadLetter) -> dict[str, Any]:
    """Return an event's data with its content type.

    Binary-mode data is always base64-encoded, because embedding invalid JSON could inject attributes into the
    start event.
    """
    if not event.structured:
        content_type = event.content_type or "application/json"
        data = {"data_base64": base64.b64encode(event.body).decode()} if event.body else {}
        return {"datacontenttype": content_type, **data}
    document = json.loads(event.body)
    data_fields = {name: document[name] for name in ("data", "data_base64") if document.get(name) is not None}
    return {"datacontenttype": document.get("datacontenttype") or "application/json", **data_fields}
