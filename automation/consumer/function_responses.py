"""Checks and completes a function's response to a delivery, in both delivery modes."""

import asyncio
import datetime
import json
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from automation.concurrency import large_payloads
from automation.consumer.http_client import TOO_LARGE, HttpResponse
from automation.dead_letters.causes import describe_status, is_retryable_status, read_gateway_field
from automation.errors import InvalidEvent
from automation.events import untrusted_json
from automation.events.field_readers import header_attributes
from automation.events.http_event import structured_attributes
from automation.events.model import FunctionId
from automation.events.outcome_events import InvocationIds, build_response, read_revision_field
from automation.invocations.function_events import check_event, is_event, parsing_cost
from automation.invocations.gateway_errors import (
    MAX_RESTART_SECONDS,
    RESEND_SECONDS,
    is_activator_timeout,
    is_restarting,
    was_function_reached,
)

_MAX_PLAIN_RESULT_BYTES: Final = 64 * 1024
"""Larger bodies would block the event loop while they are parsed."""
_QUICK_RESTART_SECONDS: Final = 5
"""After this wait, the process has probably crashed again, so a request is repeated only once a second."""


async def await_restart(
    send: Callable[[], Awaitable[HttpResponse]], should_stop: Callable[[], bool] = lambda: False
) -> HttpResponse:
    """Repeat a request while its instance restarts, so that another event's crash uses up no attempt."""
    now = asyncio.get_running_loop().time
    started_at, response = now(), await send()
    while is_restarting(response.status, response.body):
        if (waited_seconds := now() - started_at) >= MAX_RESTART_SECONDS or should_stop():
            break
        await asyncio.sleep(RESEND_SECONDS if waited_seconds < _QUICK_RESTART_SECONDS else 1)
        response = await send()
    return response


def reject_oversized(response: HttpResponse) -> HttpResponse:
    """Turn a success that was too large to read into a permanent failure, as a wrapper does with a result."""
    if not (response.is_success and response.body == TOO_LARGE):
        return response
    message = f"{TOO_LARGE.decode()}; store the result, and return its location"
    return _build_permanent_failure({"code": "RUNTIME_ERROR", "message": message})


async def check_response(function: FunctionId, response: HttpResponse) -> HttpResponse:
    """Return a response that has a checked event or none. Raises DependencyUnavailable.

    A success with an event that is not allowed becomes a permanent failure. The delivered event then becomes
    the dead letter. The function's own event must not, because a replay would publish it.
    """
    status, headers, body = response
    retry_after = {"retry-after": headers["retry-after"]} if "retry-after" in headers else {}
    if is_event(headers):
        try:
            event = await large_payloads.run(
                parsing_cost(headers, body), check_event, function, headers, body, is_response=True
            )
        except InvalidEvent as error:
            if response.is_success:
                return _build_rejection(function, error)
        else:
            return HttpResponse(status, event.headers | retry_after, event.body)
    return HttpResponse(status, {"content-type": "text/plain", **retry_after}, body)


def add_outcome(
    function: FunctionId,
    headers: Mapping[str, str],
    body: bytes,
    response: HttpResponse,
    now: datetime.datetime,
) -> HttpResponse:
    """Turn the plain success of an image without the runtime wrapper into a response event."""
    if not response.is_success or is_event(response.headers):
        return response
    attributes = header_attributes(headers) if "ce-type" in headers else structured_attributes(body)
    ids, result = InvocationIds.read(function, attributes), {"statusCode": response.status, "body": None}
    if len(response.body) > _MAX_PLAIN_RESULT_BYTES:
        message = (
            f"the response is {len(response.body)} bytes, but at most {_MAX_PLAIN_RESULT_BYTES} are allowed "
            "without the runtime wrapper; respond with a response event, or return the result's location"
        )
        error = {"code": "RUNTIME_ERROR", "message": message, "retryable": False}
        event = build_response(ids, 422, {"error": error, "result": result}, now)
    else:
        text = response.body.decode(errors="replace")
        result["body"] = untrusted_json.loads_or_text(text) if text else None
        event = build_response(ids, 200, {"result": result}, now)
    return HttpResponse(200, event.headers, event.body)  # The delivery has succeeded in both cases.


def has_handler_failed(response: HttpResponse) -> bool:
    """Return whether a response is a retryable failure of the handler, rather than of the way to it."""
    status, headers, body = response
    if status in (502, 503):  # A wrapper responds with 503 only if it has not called the handler.
        return not is_event(headers) and was_function_reached(status, body)
    is_unreached = status in (0, 404, 429) or is_activator_timeout(status, body)
    return is_retryable_status(status) and not is_unreached


def has_found_no_instance(response: HttpResponse) -> bool:
    """Return whether a delivery has failed on the way to a function's wrapper."""
    is_from_instance = is_event(response.headers) or has_handler_failed(response)
    return is_retryable_status(response.status) and not is_from_instance


def forbid_retries(response: HttpResponse) -> HttpResponse:
    """Turn a handler's retryable failure into a permanent one, which is neither retried nor replayed."""
    if not has_handler_failed(response):
        return response
    document = untrusted_json.loads_or_text(
        text := response.body[:_MAX_PLAIN_RESULT_BYTES].decode(errors="replace")
    )
    error = document.get("error") if is_event(response.headers) and isinstance(document, dict) else None
    fallback = {
        "code": "TIMEOUT_ERROR" if response.status == 504 else "RUNTIME_ERROR",
        "message": describe_status(response.status),
    }
    gateway = {} if error else read_gateway_field(response.status, "")
    return _build_permanent_failure(error or fallback, **gateway, **read_revision_field(text))


def _build_permanent_failure(error: object, **fields: object) -> HttpResponse:
    body = json.dumps({**fields, "error": error}).encode()
    return HttpResponse(422, {"content-type": "application/json"}, body)


def _build_rejection(function: FunctionId, error: InvalidEvent) -> HttpResponse:
    message = f"{function} ran, but its response was rejected: {error.message}"
    body = json.dumps({"error_type": error.error_type, "error": message}).encode()
    return HttpResponse(error.status, {"content-type": "application/json"}, body)
