"""Encodes data as a handler's `emit` does. The client cannot import the wrapper, so a test compares them."""

import base64
import datetime
import json
from collections.abc import Mapping
from decimal import Decimal
from typing import Any, Final, TypeVar, cast
from uuid import UUID

from kn_lambda.sdk.errors import InvalidRequest, InvocationFailed

_BINARY: Final = "application/octet-stream"

_Json = TypeVar("_Json")


def encode_json(value: Any) -> bytes:
    """Return a value as compact JSON. Raises InvalidRequest."""
    try:
        text = json.dumps(value, allow_nan=False, ensure_ascii=False, separators=(",", ":"), default=_convert)
    except (TypeError, ValueError, RecursionError) as error:
        raise InvalidRequest(f"cannot send the data as JSON: {error}") from error
    return text.encode("utf-8", "backslashreplace")  # An unpaired surrogate gets its JSON escape.


def build_data_fields(data: Any) -> dict[str, Any]:
    """Return the members of a structured event that hold its data."""
    if isinstance(data, bytes | bytearray):
        return {"datacontenttype": _BINARY, "data_base64": base64.b64encode(data).decode()}
    return {"data": data}


def encode_payload(payload: Any) -> tuple[str, bytes]:
    """Return the content type and the body of an invocation. Raises InvalidRequest."""
    if isinstance(payload, bytes | bytearray):
        return _BINARY, bytes(payload)
    return "application/json", encode_json(payload)


def decode_body(result: Mapping[str, Any]) -> Any:
    """Return the body of an invocation's result, which is bytes if it is binary. Raises InvocationFailed."""
    body = result.get("body")
    if result.get("isBase64Encoded") is not True or not isinstance(body, str):
        return body
    try:
        return base64.b64decode("".join(body.split()), validate=True)
    except ValueError:
        message = "isBase64Encoded is true, but the body of the handler's result is not valid base64"
        raise InvocationFailed(message, code="RUNTIME_ERROR", result=body) from None


def _convert(value: object) -> object:
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, datetime.date | datetime.time):
        return value.isoformat()
    if isinstance(value, Decimal | UUID):
        return str(value)
    if isinstance(value, bytes) and any(base.__name__ == "HexBytes" for base in type(value).__mro__):
        return f"0x{bytes.hex(value)}"
    raise TypeError(f"it contains a {type(value).__qualname__}")


def to_plain(value: _Json) -> _Json:
    """Return a value with ordinary dictionaries. Those of a response raise the transport's errors."""
    return cast("_Json", json.loads(json.dumps(value)))
