"""Escapes the characters with which text could control a terminal."""

import re
from typing import Final

_CONTROLS: Final = re.compile(
    r"[\x00-\x08\x0b-\x1f\x7f-\x9f\ud800-\udfff\u2028\u2029\u202a-\u202e\u2066-\u2069]"
)
"""Control characters except tabs and line feeds, lone surrogates, separators, and changes of direction.

Other invisible characters are kept, because emoji and many scripts use them as joiners.
"""


def escape_controls(text: str) -> str:
    """Return text for display. Its lines stay lines."""
    return _CONTROLS.sub(lambda match: match[0].encode("unicode_escape").decode(), text.replace("\r\n", "\n"))


def escape_json(text: str) -> str:
    """Return JSON text with the same value that is safe to display."""
    return _CONTROLS.sub(lambda match: f"\\u{ord(match[0]):04x}", text)


def to_one_line(text: object) -> str:
    """Return text for a place in a layout that has one line, where a second could pass for the program's."""
    return escape_controls(str(text)).replace("\n", "\\n")
