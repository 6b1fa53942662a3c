"""Finds the original text of an event's JSON data, so that a web application gets all digits of fractions."""

import base64
import json
import re
from codecs import BOM_UTF8
from typing import Any

from .events import INVOKE_PREFIX, Invocation
from .http11 import Request

_SEPARATORS = re.compile(r"[\s,:]*")
_decode_value = json.JSONDecoder().raw_decode


class JsonText(bytes):
    """JSON as its sender wrote it."""


def restore_text(request: Request, invocation: Invocation) -> Any:
    """Return a valid event's data as JsonText if it may have numbers. A `payload` stays parsed."""
    data, headers, body = invocation.data, request.headers, request.body.removeprefix(BOM_UTF8)
    is_wrapped = invocation.envelope.type.startswith(INVOKE_PREFIX)
    if not isinstance(data, dict | list | float) or is_wrapped or "content-encoding" in headers:
        return data
    if headers.get("content-type", "").lower().startswith("application/cloudevents"):
        members = _read_members(body.decode())
        encoded = json.loads(members.get("data_base64", "null"))
        body = base64.b64decode(encoded).removeprefix(BOM_UTF8) if encoded else members["data"].encode()
    return JsonText(body)


def _read_members(text: str) -> dict[str, str]:
    position, texts = text.index("{") + 1, []
    while (separators := _SEPARATORS.match(text, position)) and text[separators.end()] != "}":
        position = _decode_value(text, separators.end())[1]
        texts.append(text[separators.end() : position])
    return dict(zip(map(json.loads, texts[::2]), texts[1::2], strict=True))
