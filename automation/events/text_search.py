"""Finds a user's text in events, results and errors."""

import json
from collections.abc import Iterable


def contains_text(texts: Iterable[str], wanted: str) -> bool:
    """Return whether a text contains `wanted`. Case, surrounding spaces and JSON's spacing are ignored."""
    plain = _normalize(wanted.strip())
    # A sender may have escaped every character outside ASCII.
    escaped = _normalize(
        "".join(char if char.isascii() else json.dumps(char)[1:-1] for char in wanted.strip())
    )
    return any(plain in text or escaped in text for text in map(_normalize, texts))


def _normalize(text: str) -> str:
    return text.casefold().replace('": ', '":').replace(', "', ',"')
