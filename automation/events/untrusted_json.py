"""Parses JSON from tenants so that the result can safely be serialized and displayed again."""

import json
import math
from typing import Any, Final

MAX_DEPTH: Final = 100
"""Maximum nesting depth. Serializers and templates recurse, with other stack depths than parsing."""


class SentNumber(float):
    """A number that knows the digits with which it was sent."""

    text: str


def loads(text: str | bytes, decoder: json.JSONDecoder | None = None) -> Any:
    """Parse JSON, replacing NaN and infinity with None. Raises ValueError, also for deep nesting."""
    text = text if isinstance(text, str) else text.decode("utf-8-sig", "surrogatepass")
    try:
        value = (decoder or _DECODER).decode(text)
    except RecursionError:
        raise ValueError(_TOO_DEEP) from None
    if text.count("{") + text.count("[") > MAX_DEPTH and is_deeper_than(value, MAX_DEPTH):
        raise ValueError(_TOO_DEEP)
    return value


def loads_or_text(text: str) -> Any:
    """Return a JSON document, or the text itself if `loads` rejects it."""
    try:
        return loads(text)
    except ValueError:
        return text


def loads_for_display(text: str) -> Any:
    """Like `loads_or_text`, but each float is a SentNumber."""
    try:
        return loads(text, _DISPLAY_DECODER)
    except ValueError:
        return text


def is_deeper_than(value: Any, depth: int) -> bool:
    """Return whether a parsed document has more than `depth` levels of objects and lists."""
    level: list[Any] = [(value,)]
    for _ in range(depth + 1):
        # Exact types are faster than isinstance: with many small objects, most of the time is spent here.
        level = [
            item
            for parent in level
            for item in (parent.values() if type(parent) is dict else parent)
            if type(item) is dict or type(item) is list
        ]
        if not level:
            return False
    return True


def _parse_finite(text: str) -> float | None:
    number = float(text)
    return number if math.isfinite(number) else None


def _parse_sent_number(text: str) -> SentNumber | None:
    number = SentNumber(text)
    number.text = text
    return number if math.isfinite(number) else None


_TOO_DEEP: Final = f"nested too deeply; allowed: {MAX_DEPTH} levels"
_DECODER: Final = json.JSONDecoder(parse_constant=_parse_finite, parse_float=_parse_finite)
_DISPLAY_DECODER: Final = json.JSONDecoder(parse_constant=_parse_finite, parse_float=_parse_sent_number)
