"""Validates JSON that has too many arrays and objects to decode at once.

An array takes two bytes as text and about 90 in memory, so 10 MiB of nested arrays would need over 500 MiB.
"""

import re
from collections.abc import Iterator
from typing import Final

from automation.events.json_members import read_members
from automation.events.json_text import encode

MAX_CONTAINERS: Final = 500_000

_STRING: Final = re.compile(rb'"(?:[^"\\]++|\\.)*+"')
_PART: Final = re.compile(rb'(?:(?:[^"\]}]++|%b)*+[\]}]){10000}' % _STRING.pattern)
"""It ends after a closing bracket, where the parser's only state is the brackets that are still open."""
_NOT_BRACKETS: Final = bytes(set(range(256)) - set(b"[]{}"))
_TO_CLOSING: Final = bytes.maketrans(b"[{", b"]}")


def is_dense(text: bytes) -> bool:
    """Return whether a document may have more than MAX_CONTAINERS arrays and objects."""
    return len(text) > MAX_CONTAINERS and text.count(b"[") + text.count(b"{") > MAX_CONTAINERS


def split_document(text: bytes) -> Iterator[bytes]:
    """Yield small documents that are all valid JSON exactly if this one is.

    Each part closes the brackets that are open at its end, and the next part opens them again.
    """
    position, prefix, open_brackets = 0, b"", bytearray()
    while part := _PART.match(text, position):
        for bracket in _STRING.sub(b"", part[0]).translate(None, _NOT_BRACKETS):
            if bracket in b"[{":
                open_brackets.append(bracket)
            elif open_brackets:
                open_brackets.pop()
        yield prefix + part[0] + open_brackets[::-1].translate(_TO_CLOSING)
        position, prefix = part.end(), bytes(open_brackets).replace(b"{", b'{"":') + b"[]"
    yield prefix + text[position:]


def separate_data(body: bytes) -> tuple[bytes, bytes]:
    """Return a valid structured event without its data, and the data. Raises ValueError."""
    members = read_members(body, rejects_duplicates=True)
    data = members.pop("data", b"null")
    if is_dense(envelope := encode(members)):
        raise ValueError("the attributes are too large")
    return envelope, data
