"""Describes failed HTTP requests in words for users."""

import contextlib
import json
from typing import Final

from urllib3.exceptions import NewConnectionError
from urllib3.exceptions import TimeoutError as RequestTimeout

_DETAIL_CHARACTERS: Final = 256


def describe_connection_error(error: BaseException) -> str:
    """Return the root cause of a request's error. urllib3's own text has the addresses of Python objects."""
    while cause := error.__cause__ or next((arg for arg in error.args if isinstance(arg, Exception)), None):
        error = cause
    if isinstance(error, TimeoutError | RequestTimeout) and not isinstance(error, NewConnectionError):
        return "timed out"
    return getattr(error, "strerror", None) or str(error)


def describe_response(status: int, body: bytes) -> str:
    """Return the status of an error response with its message, or else with the start of its body."""
    text = body[: 16 * _DETAIL_CHARACTERS].decode("utf-8", "replace")
    with contextlib.suppress(ValueError, KeyError, TypeError, RecursionError):
        if isinstance(message := json.loads(text)["error"], str):
            text = message
    return f"{status} {text[:_DETAIL_CHARACTERS]}"
