"""How calls end, and exceptions to the platform's error classes.

    class             retryable  HTTP  when
    VALIDATION_ERROR  no         422   ValueError, TypeError: not what the parser takes; 400: no event at all
    RUNTIME_ERROR     no         422   any other exception of the parser; a result that is not JSON
    TRANSIENT_ERROR   yes        500   the network failed, or a server said by HTTP that it is busy
    SYSTEM_ERROR      yes        500   no memory; 503: no room, or shutting down
    TIMEOUT_ERROR     yes        504   the parser took longer than TIMEOUT_SECONDS

What an exception was raised from counts as well: clients have classes of their own for what the network does.
One that has a boolean attribute `retryable` decides for itself. Why 422: a Knative trigger retries
5xx and sends other statuses to the dead-letter sink at once.
"""

import enum
import errno
import re
import traceback
from typing import Any, NamedTuple

from .pending_connections import unanswered

_NETWORK = frozenset(
    {errno.ECONNREFUSED, errno.ECONNRESET, errno.ECONNABORTED, errno.EPIPE, errno.ETIMEDOUT, errno.EHOSTDOWN}
    | {errno.EHOSTUNREACH, errno.ENETDOWN, errno.ENETRESET, errno.ENETUNREACH}
)
_NAMES_NETWORK = re.compile(
    r"(?:(?:Connect(?:ion)?|Disconnected|Network|Reconnect|RemoteProtocol|Tim(?:eo|edO)ut)"
    r"(?:Closed|Lost|Refused|Reset)?(?:Error|Exception|Failure)?|IncompleteRead(?:Error)?|ChunkedEncodingError"
    r"|gaierror|herror)$"
)
"""Names of classes, here or in any client, that say that the network failed."""
_OF_DATABASES = frozenset({"OperationalError", "InterfaceError"})
"""PEP 249's classes for lost connections, but also for much else: only the text tells."""
_LOST = re.compile(
    r"refused|timed out|unreachable|no route|reset by peer|closed the connection|lost connection|gone away"
    r"|(?:can't|could not|failed to) (?:connect|resolve|translate host)",
    re.IGNORECASE,
)
_LATE = re.compile(r"timed? ?out", re.IGNORECASE)
_DENIED = re.compile(r"^[\w.]*Auth\w*Error\b|CERTIFICATE_VERIFY_FAILED")
"""What clients count among the failures of connections, and is no better the next time."""
_EXHAUSTED = frozenset({errno.ENOSPC, errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EDQUOT})
_OF_SQLITE = ("readonly database", "unable to open database file")
_OF_EVENT = re.compile(
    r"^(?:AttributeError: 'dict' object has no attribute|KeyError:) '(envelope|source|type|subject)'"
)
"""What code may say that expects the event where it gets the data."""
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
    """Why a call has no result."""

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
    """How a call ended: the result as JSON text, or why there is none; never both."""

    result: str | None
    failure: Failure | None
    duration_seconds: float


class ResultNotJson(Exception):
    """The handler returned a value that JSON cannot hold."""

    __module__ = "builtins"  # errors show the name alone


def from_exception(error: BaseException) -> Failure:
    """Classify what a handler raised."""
    causes = _causes(error)
    code, kind = _classify(error, causes)
    wishes = (_said(each, "retryable") for each in causes)
    wish = next((each for each in wishes if isinstance(each, bool)), None)
    if wish is True and code in (Code.RUNTIME, Code.VALIDATION):
        code = Code.TRANSIENT
    elif wish is False and code not in (Code.RUNTIME, Code.VALIDATION):
        code = Code.RUNTIME
    retryable = code not in (Code.RUNTIME, Code.VALIDATION)
    text = _text(error)
    if kind == "network" and _LATE.search(text) and (address := unanswered()):
        text += f"; {_closed(address)}"
    return Failure(code, text, retryable, 500 if retryable else 422, kind, _format_stack(error))


def _format_stack(error: BaseException) -> str:
    """Return a traceback of limited length. Messages are cut first, so that the last frames remain."""
    parts = (
        part if len(part) <= MAX_MESSAGE_CHARACTERS else f"{part[:MAX_MESSAGE_CHARACTERS]}…\n"
        for part in traceback.format_exception(error)
    )
    stack, half = "".join(parts), MAX_STACK_CHARACTERS // 2
    return stack if len(stack) <= MAX_STACK_CHARACTERS else f"{stack[:half]}\n[…]\n{stack[-half:]}"


def timed_out(seconds: float, limit: str = "spec.timeoutSeconds") -> Failure:
    """Return the failure of a call that took longer than its time, and of what limited that."""
    message = f"the handler did not return within {seconds:.3g} s ({limit})"
    if address := unanswered():
        return Failure(Code.TRANSIENT, f"{message}: {_closed(address)}", True, 500, "network")
    return Failure(Code.TIMEOUT, message, True, 504, "timeout")


def _closed(address: str) -> str:
    return (
        f"it is still trying to connect to {address}; functions can only reach port 443 and their "
        "`connections`"
    )


def past_deadline() -> Failure:
    """Return the failure of an event that came after its own deadline; a retry would come later still."""
    message = "the event arrived after its metadata.deadlineAt; the handler was not called"
    return Failure(Code.TIMEOUT, message, False, 504, "timeout")


def invalid_request(message: str, status: int = 400) -> Failure:
    """Return the failure of a request that holds no event."""
    return Failure(Code.VALIDATION, message, False, status, "request")


def saturated(limit: int) -> Failure:
    """Return the failure of a call that found no free place in time."""
    message = f"{limit} invocations are running (MAX_CONCURRENCY) and none finished in time"
    return Failure(Code.SYSTEM, message, True, 503, "other")


def caller_gone() -> Failure:
    """Return the failure of a call that waited for longer than its caller did."""
    return Failure(Code.SYSTEM, "the client disconnected; the handler was not called", True, 503, "other")


def shutting_down() -> Failure:
    """Return the failure of a call that came while the instance no longer takes any."""
    return Failure(Code.SYSTEM, "the instance is shutting down", True, 503, "other")


def platform_away(why: str) -> Failure:
    """Return the failure of a call for a durable run while the service does not say whether it makes it."""
    return Failure(
        Code.SYSTEM, f"cannot verify this invocation with the control plane: {why}", True, 503, "other"
    )


def too_long(size: int, limit: int) -> Failure:
    """Return the failure of a call whose answer the Broker would not take, however often it is made."""
    message = (
        f"the result is {size} bytes, but at most {limit} are allowed; store the result and return "
        "its location"
    )
    return Failure(Code.RUNTIME, message, False, 422, "runtime")


def bad_answer(message: str) -> Failure:
    """Return the failure of a request of the web whose answer is a server's error, or cannot be sent."""
    return Failure(Code.RUNTIME, message, False, 500, "runtime")


def _causes(error: BaseException) -> list[BaseException]:
    """Return an exception and all that it was raised from; not what was being handled when it was raised."""
    found: dict[int, BaseException] = {}
    waiting: list[object] = [error]
    for each in waiting:
        if isinstance(each, BaseException) and id(each) not in found:
            found[id(each)] = each
            waiting += [each.__cause__, _said(each, "reason")]  # the latter is urllib's and urllib3's
            waiting += each.exceptions if isinstance(each, BaseExceptionGroup) else ()
    return list(found.values())


def _classify(error: BaseException, causes: list[BaseException]) -> tuple[Code, str]:
    numbers = {each.errno for each in causes if isinstance(each, OSError) and isinstance(each.errno, int)}
    if any(isinstance(each, MemoryError) for each in causes):
        return Code.SYSTEM, "memory"
    if numbers & _EXHAUSTED:
        return Code.SYSTEM, "other"
    if any(isinstance(each, ImportError) for each in causes):
        return Code.RUNTIME, "import"
    if errno.EROFS in numbers or any(isinstance(each, PermissionError) for each in causes):
        return Code.RUNTIME, "permission"
    is_of_network = numbers & _NETWORK or any(map(_names_network, causes)) or any(map(_is_busy, causes))
    if is_of_network and not any(_DENIED.search(_described(each)) for each in causes):
        return Code.TRANSIENT, "network"
    if isinstance(error, ValueError | TypeError):
        return Code.VALIDATION, "validation"
    return Code.RUNTIME, "runtime"


def _names_network(error: BaseException) -> bool:
    names = {each.__name__ for each in type(error).__mro__}
    if any(map(_NAMES_NETWORK.search, names)):
        return True
    return not names.isdisjoint(_OF_DATABASES) and _LOST.search(_described(error)) is not None


def _is_busy(error: BaseException) -> bool:
    """Return whether an exception is an answer by HTTP, or holds one, that says to come again."""
    answer = _said(error, "response")
    answer = error if answer is None else answer
    status = _said(answer, "status_code") or _said(answer, "status")
    if not isinstance(status, int) or _said(answer, "headers") is None:
        return False
    return status in (408, 429) or status >= 500


def _said(error: object, name: str) -> Any:
    """Return an attribute that an exception of anybody's may have."""
    try:
        return getattr(error, name, None)
    except Exception:  # a property may do anything
        return None


def _described(error: BaseException) -> str:
    return "".join(traceback.format_exception_only(type(error), error)).strip()


def _text(error: BaseException) -> str:
    if isinstance(error, SystemExit):
        return f"the handler called sys.exit({error.code!r}); return a result or raise an error instead"
    text = _described(error)[:MAX_MESSAGE_CHARACTERS]
    return text + place_to_write(error, text)


def place_to_write(error: BaseException, text: str) -> str:
    """Return a hint on writable folders if a file could not be written, or on the event's attributes."""
    if _OF_EVENT.search(text):
        return "; to read CloudEvent attributes, use context.event or set HANDLER_EVENT to mixed"
    refused = isinstance(error, OSError) and error.filename and error.errno in (errno.EROFS, errno.EACCES)
    told = any(each in text for each in _OF_SQLITE)
    return "; functions can only write files under /tmp" if refused or told else ""
