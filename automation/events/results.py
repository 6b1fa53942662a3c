"""Reads the `result` of a response event, which has a handler's return value and its status code."""

import base64
import binascii
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from automation.events import untrusted_json
from automation.events.json_members import read_members

MIN_ERROR_STATUS: Final = 400
"""Lowest status that indicates a failed invocation."""
_RESPONSE_KEYS: Final = frozenset(
    ("statusCode", "body", "headers", "multiValueHeaders", "cookies", "isBase64Encoded")
)
"""The keys of an HTTP response, as in the runtime wrappers."""
_REASON_KEYS: Final = frozenset(("error", "errors", "errorMessage", "message", "statusDescription"))
"""The keys with which handlers explain a status. An object with any other key is data."""
_STATUS: Final = re.compile("[0-9]{3}")


@dataclass(frozen=True)
class UnreadableValue:
    """Stands for a value that exceeds the limits of `untrusted_json`."""

    reason: str


def parse_response(text: bytes) -> dict[str, Any]:
    """Parse a response event's data, even if its return value is unreadable. Raises ValueError."""
    members = read_members(text)
    result = read_members(members.pop("result", b"{}"))
    return {**_parse_members(members), "result": _parse_members(result)}


def _parse_members(members: Mapping[str, bytes]) -> dict[str, Any]:
    values = {}
    for name, text in members.items():
        try:
            values[name] = untrusted_json.loads(text)
        except ValueError as error:
            values[name] = UnreadableValue(str(error))
    return values


def unwrap_result(result: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the HTTP response that a handler has returned, or else the result itself.

    A response arrives as the body of a status 200 if it is a durable run's, has a reason, or has its status
    as a string.
    """
    body = result.get("body")
    if type(body) is not dict or "statusCode" not in body or result.get("statusCode") != 200:
        return result
    is_response = body.keys() <= _RESPONSE_KEYS | _REASON_KEYS and _STATUS.fullmatch(str(body["statusCode"]))
    return {**body, "statusCode": int(body["statusCode"])} if is_response else result


def describe_error_status(status: object) -> str:
    """Return the error for a returned status, or an empty string. It omits the body, which may be secret."""
    is_error = isinstance(status, int) and status >= MIN_ERROR_STATUS
    return f"the handler returned status {status}" if is_error else ""


def decode_body(result: Mapping[str, Any]) -> Any:
    """Return a result's body. If that is a string with JSON, return its value or an UnreadableValue."""
    body = result.get("body")
    if not isinstance(body, str):
        return body
    try:
        text = base64.b64decode(body.encode()) if result.get("isBase64Encoded") else body
        return untrusted_json.loads(text)
    except (binascii.Error, json.JSONDecodeError, UnicodeError):
        return body
    except ValueError as error:
        # A long string of digits, such as call data, cannot contain entries.
        return body if body[:1].isdigit() else UnreadableValue(str(error))
