"""Converts the responses of functions and gateways to events and run entries."""

import datetime
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from automation.errors import DependencyUnavailable
from automation.events.json_members import read_members
from automation.events.json_text import encode
from automation.events.model import Invocation, ResponseEvent
from automation.events.outcome_events import InvocationIds, build_response
from automation.events.results import MIN_ERROR_STATUS, describe_error_status, unwrap_result
from automation.functions.state import FunctionState
from automation.invocations.gateway_errors import was_function_reached
from automation.invocations.messages import handler_event_type
from automation.runs.record import FAILURE_RESPONSE, SUCCEEDED, Entry, TriggeringEvent

MAX_RESPONSE_BYTES: Final = 4 * 1024 * 1024
"""Maximum size of a response. It bounds the memory that concurrent invocations use."""
_ERROR_STATUS: Final = re.compile(rb'"statusCode": ?"?(?:[4-9]|\d\d)\d\d')
_GATEWAY_ERRORS: Final = frozenset({502, 503})
"""Statuses that come from a gateway, the activator or queue-proxy, unless the response is an event."""
_RETRYABLE_STATUSES: Final = frozenset({408, 425, 429})
"""Statuses of temporary rejections. The same request may succeed later."""
_FORWARDED_HEADERS: Final = frozenset({"content-type", "retry-after"})


@dataclass(frozen=True, kw_only=True)
class FunctionResponse:
    """HTTP response of a function."""

    status: int
    headers: Mapping[str, str]
    """Names in lower case."""
    body: bytes
    header_lines: Sequence[tuple[str, str]] = field(default=(), compare=False)
    """The headers as they were sent, where a name may be repeated."""


class ResponseWithheld(Exception):
    """A function's response is not forwarded. The message says why."""


class InvocationInterrupted(Exception):
    """The function may have run but did not respond. The message has any known details."""


def raise_for_gateway_error(name: str, response: FunctionResponse) -> None:
    """Raise InvocationInterrupted or DependencyUnavailable if the response is from a gateway."""
    if response.status not in _GATEWAY_ERRORS or "ce-type" in response.headers:
        return
    if was_function_reached(response.status, response.body):
        raise InvocationInterrupted(
            f"the function's response was interrupted: the gateway returned {response.status}"
        )
    raise DependencyUnavailable(f"{name} could not be reached: the gateway returned {response.status}")


def has_no_revision(response: FunctionResponse, state: FunctionState) -> bool:
    """Return whether a 404 comes from the gateway because no revision is ready.

    Responses from the runtime wrappers always have an event type.
    """
    has_wrapper = state.deployment is not None and bool(state.deployment.content_hash)
    return has_wrapper and response.status == 404 and "ce-type" not in response.headers


def response_as_event(
    invocation: Invocation,
    name: str,
    status: int,
    headers: Mapping[str, str],
    body: bytes,
    now: datetime.datetime,
) -> ResponseEvent:
    """Return a function's response as an event. Header names are in lower case.

    `name` is the function's Kubernetes name. Prebuilt images may respond without an event.
    """
    forwarded = {
        key: value for key, value in headers.items() if key.startswith("ce-") or key in _FORWARDED_HEADERS
    }
    if "ce-type" in forwarded:
        return ResponseEvent(status=status, headers=forwarded, body=body)
    result = {"statusCode": status, "body": _decode_body(body)}
    if status < 300:
        return response_event(invocation, name, status, {"result": result}, now)
    error = {
        "code": "TIMEOUT_ERROR" if status == 504 else "RUNTIME_ERROR",
        "message": f"the function returned {status}",
        "retryable": status >= 500 or status in _RETRYABLE_STATUSES,
    }
    return response_event(invocation, name, status, {"error": error, "result": result}, now)


def may_have_error_status(response: ResponseEvent) -> bool:
    """Return whether `mark_error_status` is needed. That saves parsing an ordinary result."""
    return response.status < MIN_ERROR_STATUS and _ERROR_STATUS.search(response.body) is not None


def mark_error_status(response: ResponseEvent) -> ResponseEvent:
    """Add an error to a response whose result has an error status. Its HTTP status causes no retry."""
    result = response_json(response).get("result")
    status = unwrap_result(result).get("statusCode") if isinstance(result, dict) else None
    if not (message := describe_error_status(status)):
        return response
    error = {"code": "RUNTIME_ERROR", "message": message, "retryable": False}
    members = read_members(response.body)
    marked_result = encode({**read_members(members["result"]), "statusCode": status})
    return replace(response, body=bytes(encode({"error": error, **members, "result": marked_result})))


def withheld_error(invocation: Invocation, name: str, reason: str, now: datetime.datetime) -> ResponseEvent:
    """Return the error event for a response that is not forwarded although the function ran."""
    error = {"code": "SYSTEM_ERROR", "message": reason, "retryable": False}
    return response_event(invocation, name, 500, {"error": error}, now)


def interrupted_error(
    invocation: Invocation, name: str, reason: str, now: datetime.datetime
) -> ResponseEvent:
    """Return the error event for an invocation during which the function exited."""
    return response_event(
        invocation,
        name,
        500,
        {"error": {"code": "RUNTIME_ERROR", "message": reason, "retryable": False}},
        now,
    )


def timeout_error(
    invocation: Invocation, name: str, seconds: float, now: datetime.datetime, detail: str = ""
) -> ResponseEvent:
    """Return the error event for a timeout. `seconds` is 0 if the deadline had already passed."""
    message = (
        f"the function did not respond within {seconds:.3g} s{detail}"
        if seconds
        else "deadlineAt passed before the function could be invoked"
    )
    error = {"code": "TIMEOUT_ERROR", "message": message, "retryable": seconds > 0}
    return response_event(invocation, name, 504, {"error": error}, now)


def response_json(response: ResponseEvent) -> dict[str, Any]:
    """Return the content of a response as a JSON object."""
    content = _decode_body(response.body)
    return content if isinstance(content, dict) else {"result": content}


def as_entry(invocation: Invocation, response: ResponseEvent, now: datetime.datetime) -> Entry:
    """Return the run entry for a response. The function's log may add details, unless it crashed."""
    failed = response.status >= MIN_ERROR_STATUS
    error = response_json(response).get("error") if failed else None
    error_fields = error if isinstance(error, dict) else {}
    return Entry(
        kind=FAILURE_RESPONSE if failed else SUCCEEDED,
        function=invocation.function,
        event=TriggeringEvent(
            id=invocation.meta.id, source=invocation.meta.source, type=invocation.meta.type
        ),
        at=now,
        code=str(error_fields.get("code", "")),
        message=str(error_fields.get("message", ""))
        or (f"the function returned {response.status}" if failed else ""),
        correlation_id=invocation.correlation_id,
        by=invocation.meta.sender.name if invocation.meta.sender else "",
    )


def response_event(
    invocation: Invocation, name: str, status: int, data: Mapping[str, Any], now: datetime.datetime
) -> ResponseEvent:
    """Return a response event on the function's behalf: success, timeout or error, by its status."""
    function, meta = invocation.function.with_name(name), invocation.meta
    ids = InvocationIds(
        function=function,
        source=meta.source,
        event_id=meta.id,
        invocation_id=invocation.invocation_id,
        correlation_id=invocation.correlation_id,
        extensions=invocation.chain,
        event_type=handler_event_type(invocation),
    )
    return build_response(ids, status, data, now)


def _decode_body(body: bytes) -> Any:
    """Decode a body as JSON, or as text if it is not JSON."""
    try:
        return json.loads(body) if body else None
    except (ValueError, RecursionError):
        return body.decode("utf-8", "replace")
