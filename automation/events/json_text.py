"""JSON text that is passed on without being parsed, because it may be large."""

import json
from collections.abc import Mapping
from typing import Any, Final


class JsonText(bytes):
    """A JSON value as text, in UTF-8."""


EMPTY_LIST: Final = JsonText(b"[]")
NULL: Final = JsonText(b"null")
_ENCODER: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"))
"""With options, `json.dumps` creates one for each call."""


def to_json_text(value: Any) -> JsonText:
    """Return a value as compact text. It keeps non-ASCII characters, whose escapes would triple its size."""
    text = _ENCODER.encode(value)
    return JsonText(text.encode("utf-8", "backslashreplace"))  # An unpaired surrogate gets its JSON escape.


def encode(document: Mapping[str, Any]) -> JsonText:
    """Serialize an object as compact JSON. Members that are JsonText are inserted unchanged."""
    members = (
        to_json_text(name) + b":" + (value if isinstance(value, JsonText) else to_json_text(value))
        for name, value in document.items()
    )
    return JsonText(b"{" + b",".join(members) + b"}")
