"""Invocation outcomes, and the mapping from exceptions to the platform's error classes.

  class             retryable  HTTP  when
  VALIDATION_ERROR  no         422   ValueError or TypeError in the handler; 400: not an event
  RUNTIME_ERROR     no         422   any other exception; a result that is not JSON
  TRANSIENT_ERROR   yes        500   a network failure, or a temporary error of a server
  SYSTEM_ERROR      yes        500   out of memory; 503: at capacity, or shutting down
  TIMEOUT_ERROR     yes        504   the handler took longer than TIMEOUT_SECONDS

An exception's causes are also classified, because client libraries wrap network errors. A boolean `retryable`
attribute on an exception overrides the classification. Permanent errors use 422, because a Knative Trigger
retries 5xx and sends other statuses to the dead-letter sink immediately.
"""

import enum
import errno
import os
import re
import traceback
from typing import Any, NamedTuple

from .pending_connections import pending_address
from .secret_values import redact_secrets
from .transient_errors import has_transient_code

_NETWORK_ERRNOS = frozenset(
    {errno.ECONNREFUSED, errno.ECONNRESET, errno.ECONNABORTED, errno.EPIPE, errno.ETIMEDOUT, errno.EHOSTDOWN}
    | {errno.EHOSTUNREACH, errno.ENETDOWN, errno.ENETRESET, errno.ENETUNREACH}
)
_NETWORK_CLASS_NAME = re.compile(
    r"(?:(?:Connect(?:ion)?|Disconnected|Network|Reconnect|RemoteProtocol|Tim(?:eo|edO)ut)"
    r"(?:Closed|Lost|Refused|Reset)?(?:Error|Exception|Failure)?|IncompleteRead(?:Error)?|ChunkedEncodingError"
    r"|gaierror|herror)$"
)
"""Matches the names of network error classes, in the standard library or any client."""
_DATABASE_ERRORS = frozenset({"OperationalError", "InterfaceError"})
"""PEP 249 uses these classes for many errors, so lost connections are identified by the message."""
_CONNECTION_LOST = re.compile(
    r"refused|timed out|unreachable|no route|reset by peer|closed the connection|lost connection|gone away"
    r"|too many (?:clients|connections)|connection slots|the database system is|terminating connection"
    r"|connection (?:is|already|has been) (?:closed|lost)|EOF detected|network error"
    r"|(?:can't|could not|failed to) (?:connect|resolve|translate host)",
    re.IGNORECASE,
)
_TIMEOUT_TEXT = re.compile(r"timed? ?out", re.IGNORECASE)
_AUTH_FAILURE = re.compile(r"^[\w.]*Auth\w*Error\b|CERTIFICATE_VERIFY_FAILED")
"""Errors that clients report as connection failures, but that a retry cannot fix."""
_EXHAUSTION_ERRNOS = frozenset({errno.ENOSPC, errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EDQUOT})
_SQLITE_WRITE_ERRORS = ("readonly database", "unable to open database file")
_MISSING_EVENT_ATTRIBUTE = re.compile(
    r"^(?:AttributeError: 'dict' object has no attribute|KeyError:) '(envelope|source|type|subject)'"
)
"""Errors of code that expects the whole event but receives only its data."""
_MISSING_FORMAT_1_FIELD = re.compile(
    r"^KeyError: '(?:httpMethod|multiValueHeaders|multiValueQueryStringParameters)'"
)
_MISSING_AWS_VARIABLE = re.compile(r"^KeyError: '(?:AWS_LAMBDA_(?:FUNCTION|LOG)_\w+|LAMBDA_TASK_ROOT)'")
_RETRIES_ALL = os.environ.get("KNATIVE_LAMBDA_RETRY_ERRORS") == "all"
"""Whether every exception is retryable unless it says otherwise. It keeps its class."""
MAX_MESSAGE_CHARACTERS = 2000
MAX_STACK_CHARACTERS = 16_000


class Code(enum.StrEnum):
    """The platform's error classes."""

    RUNTIME = "RUNTIME_ERROR"
    VALIDATION = "VALIDATION_ERROR"
    TIMEOUT = "TIMEOUT_ERROR"
    TRANSIENT = "TRANSIENT_ERROR"
    SYSTEM = "SYSTEM_ERROR"


class Failure(NamedTuple):
    """Why an invocation has no result."""

    code: Code
    message: str
    retryable: bool
    status: int
    """The HTTP status of the reply."""
    kind: str
    """The metrics' error_type: runtime, validation, timeout, network, memory, import,
    permission, request or other."""
    stack: str = ""


class Outcome(NamedTuple):
    """An invocation's outcome: its result as JSON or its failure, never both."""

    result: str | None
    failure: Failure | None
    duration_seconds: float


class ResultNotJson(Exception):
    """The handler returned a value that cannot be serialized as JSON."""

    __module__ = "builtins"  # Error messages show only the class name.


def from_exception(error: BaseException) -> Failure:
    """Classify an exception that a handler raised."""
    causes = _causes(error)
    code, kind = _classify(error, causes)
    overrides = (_safe_getattr(cause, "retryable") for cause in causes)
    override = next((value for value in overrides if isinstance(value, bool)), None)
    if override is True and code in (Code.RUNTIME, Code.VALIDATION):
        code = Code.TRANSIENT
    elif override is False and code not in (Code.RUNTIME, Code.VALIDATION):
        code = Code.RUNTIME
    is_opted_in = _RETRIES_ALL and override is None and not isinstance(error, ResultNotJson)
    retryable = is_opted_in or code not in (Code.RUNTIME, Code.VALIDATION)
    text = _error_message(error)
    if kind == "network" and _TIMEOUT_TEXT.search(text) and (address := pending_address()):
        text += f"; {_blocked_connection_hint(address)}"
    return Failure(code, text, retryable, 500 if retryable else 422, kind, _format_stack(error))


def _format_stack(error: BaseException) -> str:
    """Format a traceback of limited length. Messages are truncated first to keep the last frames."""
    parts = (
        part if len(part) <= MAX_MESSAGE_CHARACTERS else f"{part[:MAX_MESSAGE_CHARACTERS]}…\n"
        for part in map(redact_secrets, traceback.format_exception(error))
    )
    stack, half = "".join(parts), MAX_STACK_CHARACTERS // 2
    return stack if len(stack) <= MAX_STACK_CHARACTERS else f"{stack[:half]}\n[…]\n{stack[-half:]}"


def timed_out(seconds: float, limit: str = "spec.timeoutSeconds") -> Failure:
    """Return the failure of an invocation that exceeded its timeout. `limit` names the setting."""
    message = f"the handler did not return within {seconds:.3g} s ({limit})"
    if address := pending_address():
        return Failure(
            Code.TRANSIENT, f"{message}: {_blocked_connection_hint(address)}", True, 500, "network"
        )
    return Failure(Code.TIMEOUT, message, True, 504, "timeout")


def _blocked_connection_hint(address: str) -> str:
    return (
        f"it is still trying to connect to {address}; functions can only reach port 443 and their "
        "`connections`"
    )


def process_ended() -> Failure:
    """Return the failure of an earlier attempt, which its process could not report because it crashed."""
    return Failure(Code.RUNTIME, "the function's process ended during this call", True, 500, "runtime")


def past_deadline() -> Failure:
    """Return the failure for an event that arrived after its deadline. A retry cannot help."""
    message = "the event arrived after its metadata.deadlineAt; the handler was not called"
    return Failure(Code.TIMEOUT, message, False, 504, "timeout")


def invalid_request(message: str, status: int = 400) -> Failure:
    """Return the failure of a request that is not a valid event."""
    return Failure(Code.VALIDATION, message, False, status, "request")


def saturated(limit: int) -> Failure:
    """Return the failure of an invocation that got no concurrency slot in time."""
    message = f"{limit} invocations are running (MAX_CONCURRENCY) and none finished in time"
    return Failure(Code.SYSTEM, message, True, 503, "other")


def client_disconnected() -> Failure:
    """Return the failure of an invocation whose client disconnected while it was queued."""
    return Failure(Code.SYSTEM, "the client disconnected; the handler was not called", True, 503, "other")


def shutting_down() -> Failure:
    """Return the failure of an invocation that arrived during shutdown."""
    return Failure(Code.SYSTEM, "the instance is shutting down", True, 503, "other")


def control_plane_unavailable(reason: str) -> Failure:
    """Return the failure of a durable invocation that the control plane could not verify."""
    return Failure(
        Code.SYSTEM, f"cannot verify this invocation with the control plane: {reason}", True, 503, "other"
    )


def result_too_large(size: int, limit: int) -> Failure:
    """Return the permanent failure of an invocation whose response is too large for the Broker."""
    message = (
        f"the result is {size} bytes, but at most {limit} are allowed; store the result and return "
        "its location"
    )
    return Failure(Code.RUNTIME, message, False, 422, "runtime")


def bad_response(message: str) -> Failure:
    """Return the failure of an HTTP request whose response is a server error, or cannot be sent."""
    return Failure(Code.RUNTIME, redact_secrets(message), False, 500, "runtime")


def _causes(error: BaseException) -> list[BaseException]:
    """Return an exception and its explicit causes. The implicit `__context__` is not followed."""
    causes: dict[int, BaseException] = {}
    pending: list[object] = [error]
    for candidate in pending:
        if isinstance(candidate, BaseException) and id(candidate) not in causes:
            causes[id(candidate)] = candidate
            pending += [
                candidate.__cause__,
                _safe_getattr(candidate, "reason"),
            ]  # urllib and urllib3 use `reason`.
            pending += candidate.exceptions if isinstance(candidate, BaseExceptionGroup) else ()
    return list(causes.values())


def _classify(error: BaseException, causes: list[BaseException]) -> tuple[Code, str]:
    errnos = {cause.errno for cause in causes if isinstance(cause, OSError) and isinstance(cause.errno, int)}
    if any(isinstance(cause, MemoryError) for cause in causes):
        return Code.SYSTEM, "memory"
    if errnos & _EXHAUSTION_ERRNOS:
        return Code.SYSTEM, "other"
    if any(isinstance(cause, ImportError) for cause in causes):
        return Code.RUNTIME, "import"
    if errno.EROFS in errnos or any(isinstance(cause, PermissionError) for cause in causes):
        return Code.RUNTIME, "permission"
    is_network_error = (
        errnos & _NETWORK_ERRNOS
        or any(map(_is_network_error, causes))
        or any(map(has_transient_code, causes))
    )
    if is_network_error and not any(_AUTH_FAILURE.search(_format_exception(cause)) for cause in causes):
        return Code.TRANSIENT, "network"
    if isinstance(error, ValueError | TypeError):
        return Code.VALIDATION, "validation"
    return Code.RUNTIME, "runtime"


def _is_network_error(error: BaseException) -> bool:
    names = {base.__name__ for base in type(error).__mro__}
    if any(map(_NETWORK_CLASS_NAME.search, names)):
        return True
    return (
        not names.isdisjoint(_DATABASE_ERRORS)
        and _CONNECTION_LOST.search(_format_exception(error)) is not None
    )


def _safe_getattr(error: object, name: str) -> Any:
    """Return an attribute of an arbitrary object, or None if it is missing or raises."""
    try:
        return getattr(error, name, None)
    except Exception:  # A property can raise anything.
        return None


def _format_exception(error: BaseException) -> str:
    return "".join(traceback.format_exception_only(type(error), error)).strip()


def _error_message(error: BaseException) -> str:
    if isinstance(error, SystemExit):
        argument = redact_secrets(repr(error.code))
        return f"the handler called sys.exit({argument}); return a result or raise an error instead"
    text = redact_secrets(_format_exception(error))[:MAX_MESSAGE_CHARACTERS]
    return text + hint_for_error(error, text)


def hint_for_error(error: BaseException, text: str) -> str:
    """Return a hint for a failed file write or for input that needs a setting, or an empty string."""
    if _MISSING_EVENT_ATTRIBUTE.search(text):
        return "; to read CloudEvent attributes, use context.event or set HANDLER_EVENT to mixed"
    if _MISSING_FORMAT_1_FIELD.search(text):
        return "; for the events of an API Gateway REST API, set HANDLER_PAYLOAD_FORMAT to 1.0"
    if _MISSING_AWS_VARIABLE.search(text):
        return "; to get AWS Lambda's environment variables, set HANDLER_AWS_VARIABLES to true"
    is_denied = isinstance(error, OSError) and error.filename and error.errno in (errno.EROFS, errno.EACCES)
    is_sqlite = any(message in text for message in _SQLITE_WRITE_ERRORS)
    return "; functions can only write files under /tmp" if is_denied or is_sqlite else ""
