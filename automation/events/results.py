"""Reads the `result` of a response event, which has a handler's return value and its status code."""

import base64
import contextlib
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
"""The keys of an HTTP response, as in the runtime wrappers. An object with any other key is data."""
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

    The response of a durable run, or one whose status is a string, arrives as the body of a status 200.
    """
    body = result.get("body")
    if type(body) is not dict or "statusCode" not in body or result.get("statusCode") != 200:
        return result
    is_response = body.keys() <= _RESPONSE_KEYS and _STATUS.fullmatch(str(body["statusCode"]))
    return {**body, "statusCode": int(body["statusCode"])} if is_response else result


def describe_error_status(status: object) -> str:
    """Return the error for a returned status, or an empty string. It omits the body, which may be secret."""
    is_error = isinstance(status, int) and status >= MIN_ERROR_STATUS
    return f"the handler returned status {status}" if is_error else ""


def decode_body(result: Mapping[str, Any]) -> Any:
    """Return a result's body. If that is a string with JSON, return its value."""
    body = result.get("body")
    if isinstance(body, str):
        with contextlib.suppress(ValueError):
            return untrusted_json.loads(base64.b64decode(body) if result.get("isBase64Encoded") else body)
    return body
