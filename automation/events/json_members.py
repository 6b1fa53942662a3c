"""Reads and changes the members of a JSON object without encoding their values again.

Encoding would change an event's data and its size: it escapes characters, and expands numbers such as 1e9.
"""

import json
import re
from collections.abc import Container, Mapping
from typing import Final

from automation.events.model import JsonText, encode

_SEPARATOR: Final = re.compile(r"\s*(?:[{,:]\s*)?")
_DECODER: Final = json.JSONDecoder()


def read_members(body: bytes) -> dict[str, JsonText]:
    """Return an object's members with the original text of their values. Raises ValueError for others."""
    if (encoding := json.detect_encoding(body)) != "utf-8":
        body = body.decode(encoding, "surrogatepass").encode("utf-8", "surrogatepass")
    # In Latin-1, a position in the text is also a position in the body.
    text, position, members = body.decode("latin-1"), 0, {}
    while not text.startswith("}", start := _skip_separator(text, position)):
        name, position = _DECODER.raw_decode(text, start)
        if not isinstance(name, str):
            raise ValueError("not a JSON object")
        name = name if name.isascii() else json.loads(body[start:position])
        start = _skip_separator(text, position)
        position = _DECODER.raw_decode(text, start)[1]
        members[name] = JsonText(body[start:position])
    return members


def replace_members(body: bytes, added: Mapping[str, str], removed: Container[str] = ()) -> bytes:
    """Return an object with some members set and others removed. See `read_members`."""
    kept = {name: value for name, value in read_members(body).items() if name not in removed}
    return bytes(encode({**kept, **added}))


def _skip_separator(text: str, position: int) -> int:
    separator = _SEPARATOR.match(text, position)
    assert separator, "the pattern also matches an empty string"
    return separator.end()
