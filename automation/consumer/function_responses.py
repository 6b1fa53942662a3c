"""Checks a function's response to a delivery, before the event in it goes to the Broker."""

import json

from automation.concurrency import large_payloads
from automation.consumer.http_client import HttpResponse
from automation.errors import InvalidEvent
from automation.events.model import FunctionId
from automation.invocations.function_events import check_event, is_event, parsing_cost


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


def _build_rejection(function: FunctionId, error: InvalidEvent) -> HttpResponse:
    message = f"{function} ran, but its response was rejected: {error.message}"
    body = json.dumps({"error_type": error.error_type, "error": message}).encode()
    return HttpResponse(error.status, {"content-type": "application/json"}, body)
