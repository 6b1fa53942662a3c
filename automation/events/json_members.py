"""Reads and changes the members of a JSON object without encoding their values again.

Encoding would change an event's data and its size: it escapes characters, and expands numbers such as 1e9.
"""

import contextlib
import json
import re
from collections.abc import Container, Mapping
from typing import Final

from automation.events.json_text import JsonText, to_json_text

_SEPARATOR: Final = re.compile(r"\s*(?:[{,:]\s*)?")
_NEXT_ITEM: Final = re.compile(r"[^\s,]")
_DECODER: Final = json.JSONDecoder(parse_int=len)
"""It only finds the ends of values. `int` would reject a number with thousands of digits."""
MAX_DECODED_BYTES: Final = 256 * 1024
"""Decoding takes up to 25 times a document's size in memory, so larger ones are only scanned."""
_MAX_MEMBERS: Final = 10_000
_NO_BRACKETS: Final = r'[^"\[\]{}]++|"(?:[^"\\]++|\\.)*+"'
_TO_NEXT_BRACKET: Final = re.compile(rf"(?:{_NO_BRACKETS}|[\[{{](?:{_NO_BRACKETS})*+[\]}}])*+([\[\]{{}}])")
"""It passes over strings, and over arrays and objects that contain no others."""
_STRING: Final = re.compile(r'"(?:[^"\\\x00-\x1f]++|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4})*+"')


def read_members(body: bytes, *, rejects_duplicates: bool = False) -> dict[str, JsonText]:
    """Return an object's members with the original text of their values. Raises ValueError for others."""
    members = find_members(body, rejects_duplicates=rejects_duplicates)
    return {name: JsonText(value) for name, value in members.items()}


def find_members(body: bytes, *, rejects_duplicates: bool = False) -> dict[str, memoryview]:
    """Like `read_members`, but without a copy of the values, which can have megabytes."""
    if (encoding := json.detect_encoding(body)) != "utf-8":
        body = body.decode(encoding, "surrogatepass").encode("utf-8", "surrogatepass")
    # In Latin-1, a position in the text is also a position in the body.
    text, position, members = body.decode("latin-1"), 0, {}
    while not text.startswith("}", start := _skip_separator(text, position)):
        if not text.startswith('"', start):
            raise ValueError("not a JSON object")
        name, position = _DECODER.raw_decode(text, start)
        name = name if name.isascii() else json.loads(body[start:position])
        if rejects_duplicates and name in members:
            raise ValueError("an object has duplicate keys")
        start = _skip_separator(text, position)
        position = _skip_value(text, start)
        members[name] = memoryview(body)[start:position]
        if len(members) > _MAX_MEMBERS and len(body) > MAX_DECODED_BYTES:
            raise ValueError(f"the object has more than {_MAX_MEMBERS} members")
    return members


def find_string(body: bytes, name: str) -> str | None:
    """Return a member of a document if that is an object and the member is a string."""
    with contextlib.suppress(ValueError, KeyError, RecursionError):
        if (text := bytes(find_members(body)[name])).startswith(b'"'):
            return str(json.loads(text))
    return None


def read_items(body: bytes) -> list[bytes]:
    """Return the original text of the items of a valid array in UTF-8."""
    text, position, items = body.decode("latin-1"), body.index(b"[") + 1, []
    while (item := _NEXT_ITEM.search(text, position)) and item[0] != "]":
        position = _skip_value(text, item.start())
        items.append(body[item.start() : position])
    return items


def replace_members(body: bytes, added: Mapping[str, str], removed: Container[str] = ()) -> bytes:
    """Return an object with some members set and others removed. See `read_members`."""
    kept = {name: value for name, value in find_members(body).items() if name not in removed}
    members = kept | {name: memoryview(to_json_text(value)) for name, value in added.items()}
    parts = [part for name, value in members.items() for part in (b",", to_json_text(name), b":", value)]
    return b"".join([b"{", *parts[1:], b"}"])


def _skip_value(text: str, start: int) -> int:
    """Return the end of a value. In a large or very deep document, arrays and objects are not validated."""
    if len(text) > MAX_DECODED_BYTES and (string := _STRING.match(text, start)):
        return string.end()
    if not text.startswith(("[", "{"), start):
        return _DECODER.raw_decode(text, start)[1]
    if len(text) <= MAX_DECODED_BYTES:
        with contextlib.suppress(RecursionError):
            return _DECODER.raw_decode(text, start)[1]
    position, depth = start + 1, 1
    while depth:
        if not (match := _TO_NEXT_BRACKET.match(text, position)):
            raise ValueError("an array or object does not end")
        position, depth = match.end(), depth + (1 if match[1] in "[{" else -1)
    return position


def _skip_separator(text: str, position: int) -> int:
    separator = _SEPARATOR.match(text, position)
    assert separator, "the pattern also matches an empty string"
    return separator.end()
