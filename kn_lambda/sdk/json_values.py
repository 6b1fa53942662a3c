"""Encodes data as a handler's `emit` does. The client cannot import the wrapper, so a test compares them."""

import base64
import datetime
import json
from collections.abc import Mapping
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, Final, TypeVar, cast
from urllib.parse import quote
from uuid import UUID

from kn_lambda.sdk.errors import InvalidRequest, InvocationFailed

_BINARY: Final = "application/octet-stream"

_Json = TypeVar("_Json")


@dataclass(frozen=True)
class JsonText:
    """JSON that is already encoded, such as a node's response. It is sent as it is."""

    text: str | bytes

    def encode(self) -> bytes:
        """Return the text in UTF-8. The platform checks its syntax. Raises InvalidRequest."""
        if not (isinstance(self.text, str | bytes | bytearray) and self.text):
            raise InvalidRequest(
                f"JsonText has {self.text!r:.40}; allowed: JSON in str or bytes; pass other data directly"
            )
        return self.text.encode("utf-8", "backslashreplace") if isinstance(self.text, str) else self.text


def encode_json(value: Any) -> bytes:
    """Return a value as compact JSON. Raises InvalidRequest."""
    try:
        text = json.dumps(value, allow_nan=False, ensure_ascii=False, separators=(",", ":"), default=_convert)
    except (TypeError, ValueError, RecursionError) as error:
        raise InvalidRequest(f"cannot send the data as JSON: {error}") from error
    return text.encode("utf-8", "backslashreplace")  # An unpaired surrogate gets its JSON escape.


def encode_payload(payload: Any) -> tuple[str, bytes]:
    """Return the content type and the body of an event or an invocation. Raises InvalidRequest."""
    if payload is ...:
        return "application/json", b""
    if isinstance(payload, JsonText):
        return "application/json", payload.encode()
    if isinstance(payload, bytes | bytearray):
        return _BINARY, bytes(payload)
    return "application/json", encode_json(payload)


def to_event_headers(event: Mapping[str, Any]) -> dict[str, str]:
    """Return an event's attributes for binary mode, in which no hop reads the data. Raises InvalidRequest."""
    headers = {}
    for name in sorted(event.keys() - {"data", "datacontenttype"}):
        try:
            headers[f"Ce-{name}"] = quote(event[name].encode(), safe=":/")
        except (AttributeError, UnicodeError):
            raise InvalidRequest(
                f"invalid {name} {event[name]!a:.80}; allowed: a string of Unicode"
            ) from None
    return headers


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
