"""Processes an HTTP message with events and builds its response, without a web framework."""

import asyncio
import datetime
import logging
import math
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from automation.concurrency import large_payloads
from automation.concurrency.requesters import acting_as, requester
from automation.errors import InvalidEvent, PlatformError
from automation.events.field_readers import header_attributes
from automation.events.function_ids import tenant_of
from automation.events.json_text import to_json_text
from automation.events.model import (
    Batch,
    BuildComplete,
    BuildFailed,
    BuildRequest,
    BuildStart,
    CustomEvent,
    Event,
    FunctionEvent,
    Reply,
    ResponseEvent,
)
from automation.events.parser import NOTICE_TYPES, metric_label
from automation.functions import replies
from automation.functions.approval_policy import PENDING_APPROVAL
from automation.functions.replies import ACCEPTED
from automation.invocations.responses import response_json
from automation.ports import NULL_TRACER, Span, Tracer
from components.naming import stages
from service.config.settings import AppSettings
from service.events.event_quota import EventQuota
from service.events.tenant_events import confine_event
from service.http.cloudevents import (
    IncomingEvent,
    encode_reply,
    is_batch,
    read,
    read_batch,
    reply_body,
    serialize_message,
)
from service.http.errors import StillProcessing, error_body
from service.http.rate_limits import RateLimited, RateLimits
from service.http.request_context import RequestContext
from service.observability.logs import current_request, fields, level_of
from service.observability.metrics import Metrics
from service.routes.authorization import authorize_event

_CONTEXT_FIELDS: Final = (
    *("traceparent", "batch", "position", "message_id"),
    *("is_nested", "is_from_broker", "callback_receiver", "is_verified_result"),
)
"""The fields of an event's metadata that come from its request."""

logger = logging.getLogger(__name__)


def _log_late_outcome(task: asyncio.Task[Reply]) -> None:
    """Log the result of work that finished after its request timed out."""
    if task.cancelled():
        logger.warning("background processing of an event was cancelled")
    elif error := task.exception():
        logger.error(
            "background processing of an event failed",
            exc_info=None if isinstance(error, PlatformError) else error,
        )
    else:
        logger.info(
            "background processing of an event finished", extra=fields(reply_status=task.result().status)
        )


@dataclass(frozen=True)
class EventResponse:
    """Response to a message."""

    status: int
    headers: dict[str, str]
    body: bytes


@dataclass(frozen=True)
class _Result:
    """Result of one event of a batch."""

    status: int
    text: bytes
    """JSON with the status and body that the event would receive if it were sent on its own."""
    retry_after: float | None = None


class CloudEventHandler:
    """Decodes HTTP messages into events, passes them to automation, and encodes the replies.

    Processing continues after a request has timed out, so that a retry finds the result.
    """

    def __init__(
        self,
        handle_event: Callable[[Event], Coroutine[None, None, Reply]],
        metrics: Metrics,
        settings: AppSettings,
        tracer: Tracer,
        quota: EventQuota,
        *,
        restrict_event: Callable[[Event, str], Event],
        store_event: Callable[[str, bytes], Awaitable[object]],
    ) -> None:
        """`restrict_event` limits an event to a tenant. `store_event` stores the event of a pending plan."""
        self._quota = quota
        self._handle_event = handle_event
        self._restrict_event = restrict_event
        self._store_event = store_event
        self._metrics = metrics
        self._settings = settings
        self._tracer = tracer
        self._limits = RateLimits(
            settings.build_rate, settings.third_party_build_rate, time.monotonic, settings.source_rate
        )
        self._running: set[asyncio.Task[Reply]] = set()

    async def handle(
        self, headers: Iterable[tuple[str, str]], body: bytes, context: RequestContext
    ) -> EventResponse:
        """Return the response to a message.

        Raises PlatformError. The errors of individual events in a batch are reported in the response instead.
        """
        pairs = list(headers)
        large_payloads.admit(len(body))
        if is_batch(dict(pairs)):
            batch = await large_payloads.run(len(body), read_batch, pairs, body, context)
            if context.tenant:
                # A sender retries the whole batch, so accepting a part of it would process that part twice.
                events = (item.event if isinstance(item, IncomingEvent) else item for item in batch)
                self._quota.charge(_charged_tenant(context.tenant, events), len(batch))
            return await self._handle_batch(batch, context)
        try:
            incoming = await _read_event(pairs, body, context)
        except InvalidEvent:
            # In binary mode the IDs are available even if the body is invalid.
            context.add_ids(header_attributes(dict(pairs)))
            raise
        event, reply = await self.process(incoming, context)
        if reply.status == PENDING_APPROVAL:
            stored = serialize_message(pairs, body, is_from_operator=incoming.is_from_operator)
            await self.store_plan_event(reply, stored)
        return self.encode_response(event, reply, context)

    def encode_response(self, event: Event, reply: Reply, context: RequestContext) -> EventResponse:
        """Return the response for a result of `process`."""
        if reply.answer:
            return EventResponse(reply.answer.status, dict(reply.answer.headers), reply.answer.body)
        now, source = datetime.datetime.now(datetime.UTC), self._settings.source
        message = encode_reply(event.meta, reply, source=source, trace_id=context.trace_id, now=now)
        return EventResponse(_status(reply), message.headers, message.body)

    async def process(
        self, incoming: IncomingEvent, context: RequestContext, *, again: bool = False
    ) -> tuple[Event, Reply]:
        """Count and process one event, and return it with the reply. Raises PlatformError.

        `again` marks the replay of a stored event, whose content the sender did not choose.
        """
        context.describe_unread(incoming.attributes)  # Also needed for the log line of a rejected event.
        event_type = incoming.attributes["type"]
        self._metrics.count_event(event_type, incoming.mode)
        is_low_priority = event_type in NOTICE_TYPES
        span_context = (self._tracer if context.traceparent or not is_low_priority else NULL_TRACER).span(
            f"CloudEvents Process {metric_label(event_type)}",
            parent=context.traceparent,
            began_ns=context.began_ns,
            serves=True,
            minor=is_low_priority,
        )
        ids = incoming.attributes["source"], incoming.attributes["id"]
        function = None if isinstance(incoming.event, InvalidEvent) else incoming.event.function
        with span_context as span, self._metrics.measure_event(event_type, ids, function):
            if span.traceparent:
                # Later steps, including the build's Job, are children of this span.
                context.traceparent = span.traceparent
                span.set_attributes(_span_attributes(incoming, context))
            event = self._authorize(incoming, context, is_replay=again)
            reply = await self._dispatch(event)
            if not context.reads:
                reply = replies.redact(reply)
            context.log["reply_status"] = reply.status
            if span.traceparent:
                _add_outcome(span, event, reply)
            return event, reply

    async def drain(self, timeout_seconds: float) -> None:
        """Wait up to `timeout_seconds` for work that continues after its response was sent."""
        if self._running:
            await asyncio.wait(self._running, timeout=timeout_seconds)

    def _authorize(self, incoming: IncomingEvent, context: RequestContext, *, is_replay: bool) -> Event:
        """Return the event if it is valid, authorized and within the rate limits. Raises PlatformError."""
        if isinstance(incoming.event, InvalidEvent):
            raise incoming.event
        event, meta = incoming.event, incoming.event.meta
        overrides = {name: getattr(context, name) for name in _CONTEXT_FIELDS}
        if any(getattr(meta, name) != value for name, value in overrides.items()):
            meta = replace(meta, **overrides)
            event = replace(event, meta=meta)
        event = authorize_event(event, context.sender, again=is_replay)
        if context.tenant:
            event = self._restrict_event(event, context.tenant)
        elif isinstance(event, BuildStart) and incoming.is_from_operator:
            event = replace(event, may_read_shared=True)
        is_confined = context.tenant and isinstance(event, CustomEvent)
        if incoming.tenant_id and not (is_confined or context.is_from_broker or is_replay):
            event = confine_event(event, incoming.tenant_id)
        context.describe(event)
        if context.tenant and not meta.batch:
            tenant_id = _charged_tenant(context.tenant, [event])
            self._quota.charge(tenant_id, is_command=isinstance(event, FunctionEvent))
        # Dry runs are not deduplicated, because a repeated dry run does all its work again.
        dedup_key = None if meta.dry_run else (event.function, meta.source, meta.id)
        try:
            # A build's monitor uses its tenant's source. A burst of events there must not block the build
            # result.
            if not isinstance(event, BuildComplete | BuildFailed):
                self._limits.admit_event(requester(), meta.source, dedup_key)
            if isinstance(event, BuildRequest):
                self._limits.admit_build(requester(event.function.owner), dedup_key)
        except RateLimited as error:
            self._metrics.rate_limited.labels(error.limit).inc()
            if meta.batch and event.function:
                meta.batch.block(event.function, meta.position)
            raise
        return event

    async def _dispatch(self, event: Event) -> Reply:
        """Pass an event to automation, and wait until the request's timeout. Raises PlatformError."""
        with acting_as(requester(_tenant_of(event))):
            task = asyncio.create_task(self._handle_event(event))
        seconds = self._settings.request_timeout_seconds
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        done, _ = await asyncio.wait((task,), timeout=seconds)
        try:
            if not done:
                task.add_done_callback(_log_late_outcome)
                self._metrics.count_timeout(event)
                raise StillProcessing(
                    f"no result within {seconds:g} seconds; processing continues; resend the same event "
                    "to get the result"
                )
            reply = task.result()
        except PlatformError:
            self._metrics.count_failure(event)
            raise
        self._metrics.count_outcome(event, reply)
        return reply

    async def store_plan_event(self, reply: Reply, message: bytes) -> None:
        """Store a pending plan's event. Never raises, because another event can still approve it."""
        plan_id = str(reply.fields["plan_id"])
        try:
            await self._store_event(plan_id, message)
        except PlatformError as error:
            logger.warning(
                "failed to store the event of a plan", extra=fields(plan_id=plan_id, error=error.message)
            )

    async def _handle_batch(
        self, batch: list[IncomingEvent | InvalidEvent], context: RequestContext
    ) -> EventResponse:
        """Process all events, in order per function, and return the result of each."""
        context = replace(context, batch=Batch())
        members = (
            self._handle_member(incoming, replace(context, position=position))
            for position, incoming in enumerate(batch)
        )
        results = await asyncio.gather(*members)
        return EventResponse(
            *_batch_status(results), b'{"results":[' + b",".join(result.text for result in results) + b"]}"
        )

    async def _handle_member(
        self, incoming: IncomingEvent | InvalidEvent, context: RequestContext
    ) -> _Result:
        """Process one event of a batch, with its own request context."""
        event_context = replace(context, log={})
        current_request.set(event_context)  # Applies only to this event's task.
        result = await self._process_member(incoming, event_context)
        extra = fields(http_status=result.status, **event_context.log)
        logger.log(level_of(result.status), "batch event processed", extra=extra)
        return result

    async def _process_member(
        self, incoming: IncomingEvent | InvalidEvent, context: RequestContext
    ) -> _Result:
        try:
            if isinstance(incoming, InvalidEvent):
                raise incoming
            event, reply = await self.process(incoming, context)
        except PlatformError as error:
            self._metrics.errors.labels(error.error_type).inc()
            context.add_error(error)
            return _make_result(error.status, error_body(error, context), error.retry_after)
        if reply.answer:
            text = await large_payloads.run(len(reply.answer.body), _format_function_response, reply.answer)
            return _Result(reply.answer.status, text)
        return _make_result(_status(reply), reply_body(event.meta, reply, context.trace_id))


async def _read_event(headers: list[tuple[str, str]], body: bytes, context: RequestContext) -> IncomingEvent:
    """Parse a message. A worker process does not send back data that this process has as the body."""
    incoming, is_body = await large_payloads.run(len(body), _read_without_body, headers, body, context)
    return _with_data(incoming, body) if is_body else incoming


def _read_without_body(
    headers: list[tuple[str, str]], body: bytes, context: RequestContext
) -> tuple[IncomingEvent, bool]:
    incoming = read(headers, body, context)
    is_body = isinstance(incoming.event, CustomEvent) and incoming.event.content.data == body
    return _with_data(incoming, b"") if is_body else incoming, is_body


def _with_data(incoming: IncomingEvent, data: bytes) -> IncomingEvent:
    event = incoming.event
    assert isinstance(event, CustomEvent)
    return replace(incoming, event=replace(event, content=event.content._replace(data=data)))


def _make_result(status: int, body: Mapping[str, object], retry_after: float | None = None) -> _Result:
    return _Result(status, to_json_text({"http_status": status, **body}), retry_after)


def _format_function_response(response: ResponseEvent) -> bytes:
    """Format a function's response as the result of an event in a batch."""
    return _make_result(response.status, response_json(response)).text


def _span_attributes(incoming: IncomingEvent, context: RequestContext) -> dict[str, str]:
    """Return the attributes of an event's span. IDs are truncated as in the log."""
    names = {"event_id": "id", "event_source": "source", "event_type": "type", "event_subject": "subject"}
    values = {name: incoming.attributes.get(key) for name, key in names.items()}
    attributes = {
        f"cloudevents.{name}": str(value)[:128] for name, value in values.items() if value is not None
    }
    return {**attributes, "correlation.id": context.correlation_id}


def _add_outcome(span: Span, event: Event, reply: Reply) -> None:
    """Add the function and the reply to the span."""
    job = reply.fields.get("job_name")
    attributes = {"lambda.function": event.function and str(event.function), "build.job_name": job}
    span.set_attributes(
        {"lambda.reply": reply.status, **{key: str(value) for key, value in attributes.items() if value}}
    )


def _status(reply: Reply) -> int:
    """Return the HTTP status of a success: 202 if the work is still pending, otherwise 200."""
    return 202 if reply.status == ACCEPTED else 200


def _batch_status(results: Sequence[_Result]) -> tuple[int, dict[str, str]]:
    """Return a batch's status and headers, taken from an event that must be retried if there is one.

    The sender then retries the whole batch. Commands and signed invocations are deduplicated, but other
    invocations run again.
    """
    worst = max(
        results, key=lambda result: (result.retry_after is not None, result.status), default=_Result(200, b"")
    )
    headers = {"content-type": "application/json"}
    if worst.retry_after is not None:
        headers["retry-after"] = str(math.ceil(worst.retry_after))
    return worst.status, headers


def _charged_tenant(scope: str, events: Iterable[Event | InvalidEvent]) -> str:
    """Return the tenant ID that pays for a credential's events: a stage if all of them are for stages."""
    tenant_id = scope
    for event in events:
        tenant_id = "" if isinstance(event, InvalidEvent) else _tenant_of(event)
        if not (stages.stage_of(tenant_id) and stages.includes(scope, tenant_id)):
            return scope
    return tenant_id


def _tenant_of(event: Event) -> str:
    """Return the tenant ID that an event concerns, or an empty string."""
    if isinstance(event, CustomEvent):
        return tenant_of(event.attributes)
    return event.function.third_party_id if event.function else ""
