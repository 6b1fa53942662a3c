"""Encodes data as a handler's `emit` does. The client cannot import the wrapper, so a test compares them."""

import base64
import datetime
import json
from collections.abc import Mapping
from decimal import Decimal
from typing import Any
from uuid import UUID

from kn_lambda.sdk.errors import InvalidRequest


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
        return {"datacontenttype": "application/octet-stream", "data_base64": base64.b64encode(data).decode()}
    return {"data": data}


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
