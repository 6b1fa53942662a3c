"""Errors of the HTTP layer. All are PlatformErrors, like those in `automation`."""

import datetime
import math
from typing import Any, ClassVar, NoReturn

from starlette.exceptions import HTTPException
from starlette.requests import Request

from automation.errors import CallbackFailed, DependencyUnavailable, Fault, PlatformError
from components.naming.event_paths import CALLBACK_RECEIVER_HEADER
from service.http.rate_limits import RateLimited
from service.http.request_context import RequestContext
from service.http.responses import JSONResponse


class Unauthorized(PlatformError):
    """The request has no valid credentials."""

    fault = Fault.SENDER
    status = 401
    error_type = "unauthorized"
    challenge: ClassVar[str] = "Bearer"
    """Value of the WWW-Authenticate header."""


class InvalidSignature(Unauthorized):
    """The message must be signed, but its signature is missing or invalid."""

    challenge = "Webhook-Signature"


class NotIdentified(Unauthorized):
    """The identity provider's token was rejected. The sign-in page shows the reason."""


class AccessDenied(PlatformError):
    """The sender lacks the required permission."""

    fault = Fault.SENDER
    status = 403
    error_type = "forbidden"


class NotFound(PlatformError):
    """The requested resource does not exist."""

    fault = Fault.SENDER
    status = 404
    error_type = "not_found"


class RouteNotFound(NotFound):
    """The API has no such path, which says nothing about the resource."""

    error_type = "route_not_found"


class StateConflict(PlatformError):
    """The current state does not allow the request."""

    fault = Fault.SENDER
    status = 409
    error_type = "conflict"


class NotAcceptable(PlatformError):
    """The response is not available in any content type that the sender accepts."""

    fault = Fault.SENDER
    status = 406
    error_type = "validation_error"


class MethodNotAllowed(PlatformError):
    """The path does not support this method. `allowed` is the value of the Allow header."""

    fault = Fault.SENDER
    status = 405
    error_type = "validation_error"

    def __init__(self, allowed: str) -> None:
        super().__init__(f"method not allowed; allowed: {allowed}")
        self.allowed = allowed


class BodyTimeout(PlatformError):
    """The body did not arrive in time."""

    fault = Fault.SENDER
    status = 408
    error_type = "validation_error"
    retry_after = 5.0


class PayloadTooLarge(PlatformError):
    """The body exceeds the size limit. The rest of it was not read."""

    fault = Fault.SENDER
    status = 413
    error_type = "validation_error"


class UnknownEncoding(PlatformError):
    """The body's content encoding is not supported."""

    fault = Fault.SENDER
    status = 415
    error_type = "validation_error"


class UnexpectedError(PlatformError):
    """Replaces an unexpected error in the response. The details are only logged."""

    error_type = "unknown_error"


class StillProcessing(DependencyUnavailable):
    """The request timed out while its event was still being processed. It is safe to resend."""


class ShuttingDown(DependencyUnavailable):
    """The process is shutting down. Another replica, or the next process, can process the event."""


def error_body(error: PlatformError, context: RequestContext) -> dict[str, Any]:
    """Return the JSON body of an error response."""
    shows_details = context.reads or error.public is None
    return {
        **error.fields,  # First, because a dead letter stores only the start of a response.
        "error": error.message if shows_details else error.public,
        "error_type": error.error_type,
        "details": list(error.details) if shows_details else [],
        "correlation_id": context.correlation_id,
        "trace_id": context.trace_id,
        "timestamp": datetime.datetime.now(datetime.UTC).isoformat(),
        "retry_after": _seconds(error.retry_after),
    }


def _seconds(value: float | None) -> float | None:
    """Return whole seconds as an integer, so that JSON shows 5 instead of 5.0."""
    return value if value is None or value % 1 else int(value)


def error_response(error: PlatformError, context: RequestContext) -> JSONResponse:
    """Return the response for an error, with Retry-After if the request can be retried."""
    return JSONResponse(error_body(error, context), status_code=error.status, headers=error_headers(error))


def error_headers(error: PlatformError) -> dict[str, str]:
    """Return the headers of an error response."""
    headers = {}
    if error.retry_after is not None:
        headers["retry-after"] = str(math.ceil(error.retry_after))
    if isinstance(error, MethodNotAllowed):
        headers["allow"] = error.allowed
    if isinstance(error, Unauthorized):
        headers["www-authenticate"] = error.challenge
    if isinstance(error, CallbackFailed) and error.receiver:
        headers[CALLBACK_RECEIVER_HEADER] = error.receiver
    if isinstance(error, RateLimited):
        headers |= error.headers
    return headers


def raise_routing_error(request: Request, error: Exception) -> NoReturn:
    """Starlette exception handler that converts a 404 or 405 to a PlatformError."""
    if isinstance(error, HTTPException) and error.status_code == MethodNotAllowed.status:
        raise MethodNotAllowed((error.headers or {}).get("Allow", ""))
    raise RouteNotFound("no route exists at this path; send events to POST /")
