"""Parses the body of an HTML form."""

import re
from typing import Final
from urllib.parse import unquote_to_bytes

_MAX_FIELDS: Final = 100_000
_PART: Final = re.compile(rb".{1,65536}[^%]*", re.DOTALL)
"""It ends before an escape. `parse_qsl` would unquote all at once, with 50 bytes of memory for each."""


def parse_form(body: bytes) -> dict[str, str]:
    """Return the fields of a URL-encoded form, with CRLF line endings converted to LF."""
    pairs = (field.partition(b"=") for field in body.split(b"&", _MAX_FIELDS) if field)
    return {_decode(name): _decode(value).replace("\r\n", "\n") for name, _, value in pairs}


def _decode(text: bytes) -> str:
    return b"".join(map(unquote_to_bytes, _PART.findall(text.replace(b"+", b" ")))).decode("utf-8", "replace")
