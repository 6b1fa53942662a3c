"""Reads a function's result and posts it to the backend, with the code that the control plane uses."""

from dataclasses import replace

from automation.callbacks.callback_requests import (
    Receiver,
    apply_http_response,
    build_callback,
    send_callback,
)
from automation.concurrency.large_payloads import SHORT_BYTES
from automation.consumer.function_settings import FunctionSettings
from automation.errors import InvalidEvent
from automation.events.field_readers import header_attributes
from automation.events.http_binding import media_type
from automation.events.model import FunctionId, Notice
from automation.events.outcome_events import SUCCESS
from automation.events.parser import parse
from automation.events.trace_context import correlation_id
from automation.outbox.cloudevents import Message
from automation.outbox.sinks import AsyncEventSink
from kn_common.system import REAL, System
from service.http.event_data import parse_data
from service.http.strict_json import InvalidJson


class ResultBackend:
    """See Backend."""

    def __init__(self, sink: AsyncEventSink, system: System = REAL) -> None:
        self._sink = sink
        self._system = system

    def build_request(
        self, headers: dict[str, str], body: bytes, function: FunctionId, settings: FunctionSettings
    ) -> Message | None:
        """See Backend. Parsing a large result would block the event loop."""
        is_json = media_type(headers.get("content-type", "")) == "application/json"
        if headers.get("ce-type") != SUCCESS or len(body) > SHORT_BYTES or not is_json:
            return None
        attributes = header_attributes(headers)
        if not (correlation := correlation_id(attributes.get("correlationid"))):
            return None
        try:
            notice = parse(
                attributes, parse_data(SUCCESS, body), correlation_id=correlation, traceparent=None
            )
        except (InvalidJson, InvalidEvent):
            return None
        assert isinstance(notice, Notice)
        assert notice.outcome
        if notice.outcome.context_id or notice.meta.dry_run or notice.function != function:
            return None
        outcome = apply_http_response(notice.outcome)
        if outcome.knative_revision:
            if outcome.knative_revision != settings.knative_revision:
                return None  # Only the control plane knows the numbers of other revisions.
            outcome = replace(outcome, revision=settings.revision)
        return build_callback(notice.meta, outcome, function, self._system.now())

    async def send(self, request: Message, function: FunctionId) -> None:
        """See Backend."""
        await send_callback(self._sink, Receiver.BACKEND, request, function)

    def close(self) -> None:
        """See Backend."""
        self._sink.close()
