"""Outbox events: recorded together with the change that they report, and sent afterwards."""

import datetime
import enum
import uuid
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from components.settings import delivery

PREFIX: Final = "io.knative.lambda."
_NAMESPACE: Final = uuid.uuid5(uuid.NAMESPACE_DNS, "emitted.knative.lambda")


class Kind(enum.StrEnum):
    """Category of an event. Events are created only for enabled categories."""

    LIFECYCLE = delivery.LIFECYCLE
    ALERTS = delivery.ALERTS
    AUDIT = delivery.AUDIT
    CDEVENTS = delivery.CDEVENTS
    CALLBACKS = "callbacks"
    """Callbacks to Notifi's scheduler. They are not CloudEvents and do not go to the Broker."""


@dataclass(frozen=True, kw_only=True)
class OutboxEvent:
    """An event to send, without the attributes that are derived from its function."""

    id: str
    """An ID derived from the cause, so that it is stable when the event is recreated or resent."""
    type: str
    at: datetime.datetime
    """Time of the decision that caused the event."""
    data: Mapping[str, object]
    kind: Kind
    correlation_id: str = ""
    causation_id: str = ""
    """ID of the event that caused this one."""
    traceparent: str = ""
    tracestate: str = ""


def derive_event_id(function: str, cause_source: str, cause_id: str, type: str) -> str:
    """Derive an event ID. One cause produces at most one event of each type per function."""
    name = "\n".join((function, cause_source, cause_id, type))
    # A function's records can name an event with a lone surrogate, which UTF-8 cannot encode.
    return str(uuid.uuid5(_NAMESPACE, name.encode(errors="backslashreplace").decode()))
