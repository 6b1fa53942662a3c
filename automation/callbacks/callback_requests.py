"""Builds and sends the callback of an outcome, for the control plane and for the consumer."""

import datetime
import enum
from dataclasses import replace
from http import HTTPStatus

from automation.errors import CallbackFailed, DependencyUnavailable, InvalidEvent
from automation.events.json_text import EMPTY_LIST
from automation.events.model import EventMeta, FunctionId, Outcome
from automation.events.outbox_events import derive_event_id
from automation.events.refused_outcomes import RefusedOutcome, describe_refusal
from automation.events.results import describe_error_status
from automation.outbox.cloudevents import Message, callback
from automation.outbox.sinks import AsyncEventSink, ErrorResponse, EventRejected
from components.naming import stages


class Receiver(enum.StrEnum):
    """The receivers of callbacks, by their stack key. The values are stored with waiting outcomes."""

    BACKEND = "outcomeCallbackUri"
    SCHEDULER = "schedulerUri"


def apply_http_response(outcome: Outcome) -> Outcome:
    """Return a success with its decoded entries, or a failure for an error status or unreadable entries."""
    if not outcome.succeeded:
        return outcome
    if error := describe_error_status(outcome.status_code):
        return replace(outcome, succeeded=False, error=error, entries=EMPTY_LIST)
    if outcome.decoding_error:
        error = f"cannot read the entries in the handler's result: {outcome.decoding_error}"
        return replace(outcome, succeeded=False, error=f"{error}; encode that part of an entry as a string")
    return replace(outcome, entries=outcome.decoded_entries) if outcome.decoded_entries else outcome


def build_callback(
    meta: EventMeta, outcome: Outcome, function: FunctionId | None, now: datetime.datetime
) -> Message:
    """Return the unsigned request for the backend."""
    tenant, stage = stages.split_tenant(function.third_party_id if function else outcome.tenant)
    fields = {
        "tenant": tenant,
        "stage": stage or stages.PRODUCTION,
        "function": function.parser_id if function else meta.subject,
        **({"revision": outcome.revision} if outcome.revision else {}),
        "event": {
            "id": outcome.event_id,
            **({"source": outcome.event_source} if outcome.event_source else {}),
            **({"type": outcome.event_type} if outcome.event_type else {}),
            "correlationId": meta.correlation_id,
        },
        "time": (meta.time or now).isoformat(),
        "succeeded": outcome.succeeded,
        **({} if outcome.status_code is None else {"statusCode": outcome.status_code}),
        "result": outcome.result,
        **({"isBase64Encoded": True} if outcome.is_binary else {}),
        "error": None if outcome.succeeded else {"code": outcome.code, "message": outcome.error},
        "willReplay": outcome.will_replay,
        **({"eventDiscarded": True} if outcome.is_event_discarded else {}),
    }
    message_id = derive_event_id(outcome.tenant, meta.source, meta.id, meta.type)
    return replace(callback(fields), headers={"webhook-id": message_id})


async def send_callback(
    sink: AsyncEventSink, receiver: Receiver, request: Message, function: FunctionId | None
) -> None:
    """Make one attempt. Raises InvalidEvent if the receiver will never want the outcome, or CallbackFailed.

    A backend responds with 400 both to a result that it cannot store, and while it has the wrong key. Only
    410 is therefore final.
    """
    try:
        await sink.send_async(request)
    except (EventRejected, DependencyUnavailable) as error:
        status = error.response_status if isinstance(error, ErrorResponse) else None
        refusal = RefusedOutcome(str(function or ""), status)
        message = describe_refusal(refusal, f"{receiver}: {error}")
        if status == HTTPStatus.GONE or (receiver is Receiver.SCHEDULER and isinstance(error, EventRejected)):
            raise InvalidEvent(message).with_fields(callback=refusal._asdict()) from error
        raise CallbackFailed(message, receiver, status).with_fields(callback=refusal._asdict()) from error
