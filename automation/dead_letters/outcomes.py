"""Derives the outcome event of an invocation from its dead letter.

Only the program that stores a dead letter knows that no attempt follows, so it publishes this event: the
consumer, the dead-letter service, or the local platform's Broker.
"""

import datetime
import re
from collections.abc import Mapping
from typing import Final

from automation.dead_letters import causes
from automation.dead_letters.model import failure_attributes, to_stored_message
from automation.dead_letters.views import TRANSIENT, DeadLetterInfo, describe, read_bytes
from automation.events.amqp_message import AmqpMessage
from automation.events.field_readers import header_attributes
from automation.events.function_ids import is_function_id
from automation.events.http_binding import PREFIX
from automation.events.http_event import HttpEvent
from automation.events.json_members import find_string
from automation.events.model import FunctionId, ResponseEvent
from automation.events.outcome_events import (
    InvocationIds,
    build_failure,
    is_from_wrapper,
    mark_discarded,
    read_revision_field,
)
from components.manifests.amqp_variables import ReplayLimit
from components.manifests.function_defaults import RETRIES
from components.naming.event_paths import FUNCTION_DELIVERY_PATH, START_EVENTS_PATH

_CODE_BY_CAUSE: Final = {
    causes.VALIDATION: "VALIDATION_ERROR",
    causes.RUNTIME: "RUNTIME_ERROR",
    causes.TIMEOUT: "TIMEOUT_ERROR",
    causes.DEPENDENCY: "TRANSIENT_ERROR",
}
_ERROR_BYTES: Final = 8 * 1024
_DISCARDED: Final = "the event was not kept, because its tenant has too many dead letters"
"""A scheduler's callback has no field for this."""


def build_outcome(
    dead_letter: AmqpMessage,
    now: datetime.datetime,
    *,
    most_replays: int,
    has_automatic_replay: bool,
    is_discarded: bool = False,
    repeats_reply: bool = False,
) -> ResponseEvent | None:
    """Return the event to publish, or None if no invocation has failed or its function has reported that.

    `repeats_reply` says that the function's own report is lost, or cannot be marked as discarded any more.
    """
    info = describe(dead_letter, most_replays=most_replays)
    function, is_retryable = _find_receiver(info), info.reason != causes.REJECTED
    response = info.response
    is_reported = not is_retryable and is_from_wrapper(response) and not repeats_reply
    if function is None or (info.is_overflow and not is_discarded) or is_reported:
        return None
    status = info.attributes.get("knativeerrorcode", "unknown")
    detail = response if info.is_overflow else causes.describe_failure(status, response)
    message = causes.find_message(response) or detail
    error = {
        "code": _select_code(status, info.cause),
        "message": f"{message}; {_DISCARDED}" if is_discarded else message,
        "retryable": is_retryable,
    }
    will_replay = has_automatic_replay and info.category == TRANSIENT and not is_discarded
    # A scheduler takes the first result for the final one.
    context = {} if will_replay else _read_context(dead_letter)
    ids = InvocationIds.read(function, info.attributes)
    # The IDs are in the data, because the receiver's URL does not always tell the function's Kubernetes name.
    fields = {**context, **read_revision_field(response), **vars(function)}
    fields |= causes.read_gateway_field(status, response)
    outcome = build_failure(ids, error, now, will_replay=will_replay, **fields)
    return _mark_discarded(outcome) if is_discarded else outcome


def build_undelivered_outcome(
    function: FunctionId, event: HttpEvent, message: str, now: datetime.datetime, *, is_discarded: bool
) -> ResponseEvent:
    """Return the final outcome of a held event that has never been delivered."""
    stored = to_stored_message(event, retries=0, most_replays=1, now=now)
    outcome = _build_system_error(InvocationIds.read(function, event.attributes), stored, message, now)
    return _mark_discarded(outcome) if is_discarded else outcome


def describe_error(status: int, response: bytes) -> dict[str, object]:
    """Return the error of an attempt that leaves no dead letter. Status 0 means no response."""
    attributes, text = (
        failure_attributes(status, "", response),
        response[:_ERROR_BYTES].decode(errors="replace"),
    )
    code = attributes["knativeerrorcode"]
    return {
        "code": _select_code(code, causes.cause_of(attributes)),
        "message": causes.find_message(text) or causes.describe_failure(code, text),
        "retryable": causes.is_retryable_status(status),
    }


def build_blocking_outcome(
    ids: InvocationIds,
    status: int,
    response: bytes,
    now: datetime.datetime,
    *,
    final_event: AmqpMessage | None,
) -> ResponseEvent:
    """Return the outcome of the event at which an ordered function has stopped.

    `final_event` is that event if no attempt follows. A scheduler takes the first result for the final one.
    """
    text = response[:_ERROR_BYTES].decode(errors="replace")
    fields = read_revision_field(text) | vars(ids.function) | causes.read_gateway_field(status, text)
    fields |= _read_context(final_event) if final_event else {}
    return build_failure(ids, describe_error(status, response), now, will_replay=not final_event, **fields)


def _select_code(status: str, cause: str) -> str:
    return "RUNTIME_ERROR" if status == "502" else _CODE_BY_CAUSE.get(cause, "SYSTEM_ERROR")


def awaits_final_outcome(info: DeadLetterInfo) -> bool:
    """Return whether a dead letter's outcome has promised a replay, if automatic replays are enabled."""
    return info.category == TRANSIENT and not info.is_overflow and _find_receiver(info) is not None


def build_final_outcome(
    dead_letter: AmqpMessage, info: DeadLetterInfo, message: str, now: datetime.datetime
) -> AmqpMessage:
    """Return the outcome that takes the place of a promised replay. See `awaits_final_outcome`."""
    function = _find_receiver(info)
    assert function, "only an invocation awaits an outcome"
    ids = InvocationIds.read(function, info.attributes)
    return outcome_message(_build_system_error(ids, dead_letter, message, now), now)


def outcome_message(event: ResponseEvent, now: datetime.datetime) -> AmqpMessage:
    """Return the message for an event on a function's behalf. Knative's source reads only its headers."""
    headers = {PREFIX + name: value for name, value in header_attributes(event.headers).items()}
    content_type = headers["content-type"] = event.headers["content-type"]
    return AmqpMessage(
        routing_key=headers["ce-type"],
        message_id=None,
        content_type=content_type,
        headers=headers,
        body=event.body,
        timestamp=now,
    )


def _build_system_error(
    ids: InvocationIds, event: AmqpMessage, message: str, now: datetime.datetime
) -> ResponseEvent:
    error = {"code": "SYSTEM_ERROR", "message": message, "retryable": False}
    return build_failure(ids, error, now, will_replay=False, **_read_context(event), **vars(ids.function))


def _mark_discarded(outcome: ResponseEvent) -> ResponseEvent:
    headers, body = mark_discarded(outcome.headers, outcome.body)
    return ResponseEvent(status=outcome.status, headers=headers, body=body)


def build_local_outcome(
    attributes: Mapping[str, str], data: bytes, now: datetime.datetime, *, has_automatic_replay: bool = True
) -> ResponseEvent | None:
    """Like `build_outcome`, for an event that the local Broker could not deliver."""
    event = HttpEvent(attributes=attributes, content_type="", body=data, structured=False)
    limit = ReplayLimit.most_replays
    stored = to_stored_message(event, retries=RETRIES, most_replays=limit, now=now)
    return build_outcome(stored, now, most_replays=limit, has_automatic_replay=has_automatic_replay)


def _find_receiver(info: DeadLetterInfo) -> FunctionId | None:
    """Return the function whose delivery has failed. Other receivers get copies of its start events."""
    function, url = info.function, info.attributes.get("knativeerrordest", "")
    if function is None or not is_function_id(function.third_party_id, function.parser_id):
        return None
    if names := set(re.split("[/.:]", url)).intersection(function.possible_names):
        return function.with_name(names.pop())
    paths = START_EVENTS_PATH, FUNCTION_DELIVERY_PATH.format_map(vars(function))
    return function if not url or url.partition("?")[0].endswith(paths) else None


def _read_context(event: AmqpMessage) -> dict[str, str]:
    """Return the `contextId` in an event's data. Decoding all of the data could exhaust the memory."""
    context_id = find_string(read_bytes(event), "contextId")
    return {} if context_id is None else {"contextId": context_id}
