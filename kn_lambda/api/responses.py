"""Parses the control plane's responses, converts them to errors, and decides on retries."""

import contextlib
import http.client
import json
import re
import socket
import ssl
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final, TypeVar, cast

from kn_lambda.errors import CommandError, Exit
from kn_lambda.platform_code import import_privately
from kn_lambda.redaction import redact

_retry_after = import_privately("kn_common.retry_after")

_LIST_COMMANDS: Final = {
    "functions": "ls",
    "builds": "build ls",
    "plans": "approve",
    "runs": "runs ls",
    "api": "dlq ls",
}
"""The list command for each top-level API path."""
_REST_HINT: Final = re.compile(r"; GET /\S+ (?:lists|finds) [^;.]+")
"""Matches advice for REST API users, which is replaced with the equivalent commands."""
_MAX_BODY_CHARACTERS: Final = 300
_OLD_UNKNOWN_ROUTE: Final = "no route exists at this path"
"""Up to 0.7.0, only the start of the message tells an unknown route from a missing resource."""
_DEFAULT_MESSAGES: Final = {
    401: "authentication failed: the control plane does not recognize this token",
    403: "permission denied by the control plane",
    413: "the request is too large for the control plane or for a proxy in front of it",
}
"""Messages for responses that have no error text."""
_EXIT_STATUSES: Final = {
    400: Exit.USAGE_ERROR,
    401: Exit.UNREACHABLE,
    403: Exit.UNREACHABLE,
    404: Exit.UNKNOWN,
    412: Exit.WAITS,
    413: Exit.USAGE_ERROR,
    422: Exit.UNKNOWN,
}
RETRY_NOTICE_SECONDS: Final = 5.0
"""The user is notified of retries after this time."""
MAX_UPLOAD_ATTEMPTS: Final = 3
"""Maximum number of times that a file is sent."""
HEALTHY_STREAM_SECONDS: Final = 5.0
"""A stream that lasted this long was healthy, so its interruption resets the backoff."""
NO_SERVER_ERRORS: Final = (socket.gaierror, ssl.SSLCertVerificationError, ConnectionRefusedError)
"""Errors that are not retried unless the control plane has already responded to this command."""
_MAX_BACKOFF_SECONDS: Final = 2.0
_GATEWAY_STATUSES: Final = (502, 503, 504)
"""Statuses that load balancers return while the control plane is unavailable."""

_Document = TypeVar("_Document", bound=Mapping[str, object])


@dataclass(frozen=True)
class Response:
    """A response from the control plane, or from a proxy in front of it."""

    status: int
    headers: Mapping[str, str]
    """Headers by lower-case name."""
    body: bytes
    request: str
    """Method and URL."""

    def json(self) -> dict[str, Any]:
        """Parse the body as a JSON object.

        Raises CommandError if the body is not an object. Reading a missing field later also raises
        CommandError.
        """
        with contextlib.suppress(ValueError):
            document = json.loads(self.body, object_hook=lambda fields: _Fields(fields, self))
            if isinstance(document, dict):
                return document
        raise self.unexpected_error("a JSON object")

    def parse(self, document_type: type[_Document]) -> _Document:
        """Like `json`, but return the body as one of `automation.api_types`.

        The body is not validated, because the control plane may be of another release.
        """
        return cast(_Document, self.json())

    def unexpected_error(self, expected: str) -> CommandError:
        """Return the error for a response that lacks something the control plane always sends."""
        text = " ".join(self.redacted_text[: 2 * _MAX_BODY_CHARACTERS].split())
        excerpt = text[:_MAX_BODY_CHARACTERS] + "…" * (len(text) > _MAX_BODY_CHARACTERS) or "an empty body"
        return _UnexpectedResponse(
            f"{self.request} returned {self.status} without {expected}: {excerpt}\n  this address may belong "
            "to another server, or to a release that kn-lambda does not support",
            Exit.UNREACHABLE,
            "set the control plane's address with --server, KN_LAMBDA_SERVER or `context set`",
        )

    def field(self, name: str) -> Any:
        """Return a field of the body, or None if it is missing or the body is not JSON."""
        try:
            return self.json().get(name)
        except CommandError:
            return None

    @property
    def redacted_text(self) -> str:
        """The body for an excerpt. A proxy may echo the token, and a part of it would not be recognized."""
        return redact(self.body.decode(errors="replace"))

    @property
    def is_html(self) -> bool:
        """Whether the body is HTML. The control plane returns HTML only for the console."""
        return "html" in self.headers.get("content-type", "")

    @property
    def is_unsupported(self) -> bool:
        """Whether the control plane does not support the request, or a part of it."""
        is_unknown = self.field("error_type") == "route_not_found" or self.reason.startswith(
            _OLD_UNKNOWN_ROUTE
        )
        return self.status in (400, 405) or (self.status == 404 and is_unknown)

    @property
    def reason(self) -> str:
        """The control plane's error message, or an empty string if there is none."""
        return str(self.field("error") or "")


class ResponseError(CommandError):
    """The control plane has rejected a request."""

    def __init__(self, response: Response, message: str, status: Exit, hint: str) -> None:
        super().__init__(message, status, hint)
        self.response = response


class _UnexpectedResponse(CommandError, KeyError):
    """A response lacks a field. It is also a KeyError, for callers that treat the field as optional."""


class _Fields(dict[str, Any]):
    """A JSON object that raises a descriptive error for a missing field, so commands need no checks."""

    def __init__(self, fields: Mapping[str, Any], response: Response) -> None:
        super().__init__(fields)
        self._response = response

    def __missing__(self, name: str) -> Any:
        raise self._response.unexpected_error(f"the field `{name}`")


def describe_error(response: Response) -> str:
    """Return the message of an error response, with one more line for each further problem."""
    message = _REST_HINT.sub("", response.reason or _default_message(response))
    details = [text for text in response.field("details") or () if text not in message]
    return "\n  ".join([message, *map(str, details)])


def error_from_response(response: Response, path: str) -> CommandError:
    """Return the error for a response."""
    message = describe_error(response)
    # For a 404, the logs have no further information.
    if response.status != 404 and (correlation := response.field("correlation_id")):
        message += f"\n  (correlation ID {correlation})"
    hints = {
        401: "login",
        403: "ask another user whose token has the `approve` permission"
        if path.startswith("/plans")
        else "doctor",
        404: _list_command(path),
        412: "plan",
        413: "exclude files with .funcignore, or raise the proxy's request size limit"
        if "/code/" in path
        else "",
    }
    if response.field("error_type") in ("suspended", "tenant_deleted"):
        hints[403] = ""  # The message has the remedy.
    default_status = Exit.UNREACHABLE if response.status == 429 or response.status >= 500 else Exit.FAILED
    return ResponseError(
        response, message, _EXIT_STATUSES.get(response.status, default_status), hints.get(response.status, "")
    )


def wrong_server_error(response: Response, url: str) -> CommandError:
    """Return the error for a redirect or an HTML page, which another server must have sent."""
    location = response.headers.get("location", "")
    description = f"redirects to {location}" if location else "returned an HTML page"
    return CommandError(
        f"{url} {description}",
        Exit.UNREACHABLE,
        "use --server or `context set` to set a control plane address that is not behind a sign-in proxy",
    )


def _list_command(path: str) -> str:
    """Return the command that lists the existing objects of a path's kind."""
    segments = path.split("/")
    if len(segments) <= 2:  # The list itself was not found.
        return ""
    return (
        f"history {'/'.join(segments[2:4])}"
        if "revisions" in segments[4:]
        else _LIST_COMMANDS.get(segments[1], "")
    )


def _default_message(response: Response) -> str:
    if text := _DEFAULT_MESSAGES.get(response.status):
        return text
    phrase = http.client.responses.get(response.status, "")
    body = response.redacted_text
    excerpt = (
        f": {body[:_MAX_BODY_CHARACTERS]}"
        if body.strip() and not (response.is_html or body.startswith("{"))
        else ""
    )
    return f"the control plane returned {response.status} {phrase}".rstrip() + excerpt


def is_gateway_error(response: Response) -> bool:
    """Return whether a proxy reports that the control plane is unavailable."""
    return response.status in _GATEWAY_STATUSES and "ce-type" not in response.headers and not response.reason


def retry_after_seconds(response: Response) -> float | None:
    """Return the value of the Retry-After header, or None."""
    seconds: float | None = _retry_after.parse_retry_after(response.headers.get("retry-after"), time.time())
    return seconds


def is_temporary(response: Response) -> bool:
    """Return whether the same request may succeed a little later."""
    return is_gateway_error(response) or (
        retry_after_seconds(response) is not None and response.status != 403
    )


class Backoff:
    """Exponential backoff between the attempts of one request, for a limited time."""

    def __init__(self, notify: Callable[[str], None], timeout: float) -> None:
        """`notify` receives the message for the user. `timeout` counts from the first failure."""
        self._timeout = timeout
        self._notify = notify
        self._started_at = self._failed_at = time.monotonic()
        self._has_notified = False
        self.failures = 0
        """Number of failed attempts."""

    def pause(self, reason: str, seconds: float | None = None) -> bool:
        """Sleep before a retry, for `seconds` if given. Return False if the time limit is reached."""
        if not self.failures:  # An attempt that timed out has used a minute by itself.
            self._failed_at = time.monotonic()
        self.failures += 1
        delay = min(_MAX_BACKOFF_SECONDS, 0.1 * 2**self.failures) if seconds is None else seconds
        retry_at = time.monotonic() + delay
        if retry_at - self._failed_at > self._timeout:
            return False
        if not self._has_notified and retry_at - self._started_at > RETRY_NOTICE_SECONDS:
            self._has_notified = True
            self._notify(f"{reason}; retrying for {self._timeout:.0f} s")
        time.sleep(delay)
        return True
