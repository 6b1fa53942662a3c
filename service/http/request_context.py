"""The context of one request: its correlation ID, trace, sender and log fields.

It is created from the request's headers. The attributes of a structured event are added later, because they
are in the body.
"""

import time
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final
from urllib.parse import unquote

from automation.concurrency import requesters
from automation.errors import Fault, PlatformError
from automation.events.field_readers import header_text
from automation.events.http_binding import TRACE
from automation.events.model import Batch, Event, Sender
from automation.events.trace_context import CORRELATION_HEADER, correlation_id, parse_trace

TRACE_HEADER: Final = "x-trace-id"

_IDS: Final = ("id", "type")


@dataclass
class RequestContext:
    """The IDs, trace, sender and log fields of one request."""

    correlation_id: str
    traceparent: str | None
    tracestate: str
    """Vendor-specific trace data. Empty if there is none."""
    generated: bool
    """Whether the correlation ID was generated. If so, the event's correlation ID replaces it."""
    log: dict[str, Any] = field(default_factory=dict)
    """Fields of the request's log line."""
    began_ns: int = field(default_factory=time.time_ns)
    """The start time of the request, in nanoseconds since the epoch."""
    batch: Batch | None = None
    """The event's batch, or None if the event was sent on its own."""
    position: int = 0
    """Index of the event in its batch."""
    is_nested: bool = False
    """Whether a function sent the request to invoke another function."""
    is_from_broker: bool = False
    """Whether the Broker delivered the request's event."""
    is_null_data: bool = True
    """Whether null is data. A CLI or client up to 0.7.0, which has no User-Agent, sends it for no data."""
    callback_receiver: str = ""
    is_verified_result: bool = False
    """See EventMeta."""
    sender: Sender | None = None
    """The holder of the request's token, or None if it has no token."""
    tenant: str = ""
    """The only tenant that the request's token, session or signature key may access. Empty means all."""
    reads: bool = False
    """Whether the request has a token. Any token allows reading the platform's details."""
    message_id: str = ""
    """`webhook-id` of a signed message."""

    @property
    def trace_id(self) -> str | None:
        """The trace ID as 32 hex digits, or None if there is no trace."""
        return self.traceparent[3:35] if self.traceparent else None

    @property
    def ids(self) -> dict[str, Any]:
        """The correlation ID and trace context, keyed by their names in `EventMeta`."""
        return {name: getattr(self, name) for name in ("correlation_id", "traceparent", "tracestate")}

    def set_sender(self, sender: Sender, tenant: str) -> None:
        """Set the holder of the request's token, and the token's tenant, for which the rest counts."""
        self.sender, self.tenant, self.reads = sender, tenant, True
        requesters.act_as(requesters.of_credential(tenant))
        self.log.update(user=sender.name or None)

    def use_attributes(self, attributes: Mapping[str, Any]) -> None:
        """Take the correlation ID and trace from an event's attributes, if the headers had none."""
        event_correlation_id = correlation_id(attributes.get("correlationid")) if self.generated else None
        if event_correlation_id:
            self.correlation_id, self.generated = event_correlation_id, False
        if not self.traceparent:
            self.traceparent, self.tracestate = parse_trace(attributes)

    def describe_unread(self, attributes: Mapping[str, str]) -> None:
        """Apply an event's attributes without reading its data, and add its IDs to the log line."""
        self.use_attributes(attributes)
        self.add_ids(attributes)

    def add_ids(self, attributes: Mapping[str, str]) -> None:
        """Add an event's ID and type to the log line, if it has them."""
        self.log.update({f"event_{name}": attributes[name][:128] for name in _IDS if name in attributes})

    def describe(self, event: Event) -> None:
        """Add the event's IDs to the log line. Its data is never logged."""
        self.log.update(event_id=event.meta.id[:128], event_type=event.meta.type)
        if event.function:
            self.log.update(third_party_id=event.function.third_party_id, parser_id=event.function.parser_id)

    def add_error(self, error: PlatformError) -> None:
        """Add an error to the log line.

        For a client error, only the type is logged, because the message may quote event data.
        """
        self.log.update(error_type=error.error_type)
        if error.fault is not Fault.SENDER:
            self.log.update(error=error.message, details="; ".join(error.details) or None)
            self.log.update(cause=error.__cause__ and repr(error.__cause__))


def create_request_context(
    headers: Mapping[str, str], traces: Mapping[str, str] | None = None
) -> RequestContext:
    """Return the context of a request with these lowercase headers.

    `traces` contains the TRACE headers, joined if they were repeated.
    """
    attribute = header_text(headers.get("ce-correlationid", ""))
    provided = correlation_id(headers.get(CORRELATION_HEADER), attribute)
    parent, state = parse_trace(headers if traces is None else traces)
    if not parent and "ce-traceparent" in headers:
        attributes = {name: header_text(headers.get(f"ce-{name}", "")) for name in TRACE}
        parent, state = parse_trace({name: unquote(text) for name, text in attributes.items()})
    return RequestContext(
        correlation_id=provided or str(uuid.uuid4()),
        traceparent=parent,
        tracestate=state,
        generated=provided is None,
        is_null_data="user-agent" in headers,
    )
